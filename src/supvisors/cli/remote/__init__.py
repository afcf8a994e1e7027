"""Asking the agent of a host, and waiting for what it does."""
