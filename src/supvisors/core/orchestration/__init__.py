"""Starts, stops and repairs, with their places and their order.

Must not touch: election and failure detection (`core/cluster/`).
Tests: tests/core/orchestration/, tests/sim/.
"""
