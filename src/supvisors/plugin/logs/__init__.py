"""Reads the log files of programs for callers who may have fewer privileges than supervisord."""
