"""Asking the agent of a host, and waiting for what it does.

Must not touch: what a command means.
Tests: tests/cli/.
"""
