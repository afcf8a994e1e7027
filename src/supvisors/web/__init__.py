"""The HTTP door: a process beside the agent, for everything that does not speak ZeroMQ."""
