"""The HTTP door: a process beside the agent, for everything that does not speak ZeroMQ.

Must not touch: the core; the door knows the agent by its event port and its desk alone.
Tests: tests/web/.
"""
