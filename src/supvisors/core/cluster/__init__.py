"""Membership, election and failure detection; the intents of operators.

Must not touch: starts, stops and repairs (`core/orchestration/`).
Tests: tests/core/cluster/.
"""
