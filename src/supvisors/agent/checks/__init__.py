"""Runs the health checks of this host's processes. It is imported only if a process has checks."""
