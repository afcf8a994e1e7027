"""The agent: one process per address, a program of the supervisord that it serves."""
