"""`supvisors demo`: real hosts on one machine.

Must not touch: anything outside the demo's directory.
Tests: tests/live/test_demo.py, tests/cli/test_script.py.
"""
