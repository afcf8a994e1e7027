"""The tap: changes of supervisord's processes, as records for the agent.

Holds: `tap.py`, the records; `process_hooks.py`, their source; `ring.py` and `server.py`, their way
to the agent.
Must not touch: decisions.
Tests: tests/plugin/, tests/live/test_tap.py.
"""
