"""Parses the name or number of a signal."""

import signal


def signal_name(given: str | int) -> str:
    """Return the full name of a signal, or raise `ValueError`. Numbers can differ between hosts."""
    for each in signal.Signals:
        if str(given).upper() in (each.name, each.name.removeprefix("SIG"), str(each.value)):
            return each.name
    raise ValueError(f"unknown signal '{given}'. Hint: use a name such as HUP, USR1 or TERM")
