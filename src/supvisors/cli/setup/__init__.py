"""Reads, checks and edits Supervisor configurations, for `supvisors check` and other commands."""
