"""Distinguishes the URL of a supervisord from the path of its configuration file.

The command line needs this before it loads Supervisor's modules, which are slow to import.
"""

from __future__ import annotations


def is_url(location: str) -> bool:
    """Return whether a text has the form `http://host:port` or `unix:///path`."""
    return location.startswith(("http://", "unix://"))
