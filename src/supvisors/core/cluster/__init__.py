"""Membership, election and failure detection; the desired state.

Must not touch: starts, stops and repairs (`core/orchestration/`).
Tests: tests/core/cluster/.
"""
