"""Recordings of what clients are told."""
