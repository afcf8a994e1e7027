"""Supervises the two programs of Supvisors itself: the agent and the HTTP server."""
