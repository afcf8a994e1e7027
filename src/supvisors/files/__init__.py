"""Reads files safely and examines paths, with the standard library only."""
