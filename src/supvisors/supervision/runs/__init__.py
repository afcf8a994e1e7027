"""Tracks the runs on one host without any I/O. Read `tracker.py` first."""
