"""`supvisors version`."""

from __future__ import annotations

from supvisors import __version__


def version() -> None:
    """Show the installed version of Supvisors.

    To see the versions that are running on all hosts, use 'supvisors cluster versions'.
    """
    print(f"supvisors {__version__}")
