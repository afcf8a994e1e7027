"""The requests of operators at this agent: done here, or forwarded to the master.

Must not touch: whether a request is done (`core/orchestration/requests.py`).
Tests: tests/core/operators/.
"""
