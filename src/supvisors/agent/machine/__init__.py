"""Examines the machine that the agent runs on: its identity, its limits and its resource usage."""
