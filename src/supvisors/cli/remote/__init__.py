"""Helpers for commands that call the agent of a host and wait for the result."""
