"""Small phrases that `status` and `why` share.

`status` must start quickly and does not import `domain/`, so these repeat a few of its helpers.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

#: A phrase lists at most this many names.
NAMES_MAX: Final = 3
#: The units for showing an age: the minimum age in seconds, the seconds per unit, and the name.
_AGE_UNITS: Final = ((172_800, 86_400, "days"), (7200, 3600, "h"), (120, 60, "min"), (0, 1, "s"))


def listed(names: Iterable[str], conjunction: str = "and") -> str:
    """Return distinct names as in "alpha, beta and gamma", which is short for any number."""
    distinct = list(dict.fromkeys(names))
    if len(distinct) > NAMES_MAX + 1:
        distinct[NAMES_MAX:] = [f"{len(distinct) - NAMES_MAX} more"]
    if len(distinct) < 2:
        return "".join(distinct)
    return f"{', '.join(distinct[:-1])} {conjunction} {distinct[-1]}"


def with_verb(names: Iterable[str], singular: str, plural: str) -> str:
    """Return names followed by the form of a verb that fits their number."""
    distinct = list(dict.fromkeys(names))
    return f"{listed(distinct)} {singular if len(distinct) == 1 else plural}"


def ago(timestamp_ms: int, now_ms: int) -> str:
    """Return the age of a POSIX time, such as "5 min ago"."""
    age_s = max(0, now_ms - timestamp_ms) / 1000
    unit_s, unit = next((unit_s, unit) for least_s, unit_s, unit in _AGE_UNITS if age_s >= least_s)
    return f"{age_s / unit_s:.0f} {unit} ago"


def application_of(namespec: str) -> str:
    """Return the part of a namespec before its colon."""
    return namespec.partition(":")[0]
