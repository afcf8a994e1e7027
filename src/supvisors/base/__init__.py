"""Helpers for files, paths and text, which need only the standard library."""
