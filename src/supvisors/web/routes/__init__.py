"""The routes of the door.

Must not touch: connections; the decisions of the agent.
Tests: tests/web/.
"""
