"""Logging, tasks, resource limits and atomic writes for the agent and the HTTP server."""
