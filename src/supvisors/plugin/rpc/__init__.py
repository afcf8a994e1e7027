"""The namespace `supvisors` on supervisord's HTTP servers.

Must not touch: what a command means.
Tests: tests/plugin/, tests/live/test_rpc.py.
"""
