"""The known state: addresses, processes, applications.

Must not touch: what follows from a change.
Tests: tests/core/state/.
"""
