"""The configuration as `supvisors check` and other commands see it.

Must not touch: the running system.
Tests: tests/cli/.
"""
