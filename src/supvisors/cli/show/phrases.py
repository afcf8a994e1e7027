"""Small phrases that `status` and `why` share."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supvisors.domain.name_lists import abridged, in_words
from supvisors.domain.notice import format_duration

#: A phrase lists at most this many names.
NAMES_MAX: Final = 3


def listed(names: Iterable[str], conjunction: str = "and") -> str:
    """Return distinct names as in "alpha, beta and gamma", which is short for any number."""
    distinct = list(dict.fromkeys(names))
    if len(distinct) > NAMES_MAX + 1:
        distinct = abridged(distinct, NAMES_MAX)
    return in_words(distinct, conjunction)


def with_verb(names: Iterable[str], singular: str, plural: str) -> str:
    """Return names followed by the form of a verb that fits their number."""
    distinct = list(dict.fromkeys(names))
    return f"{listed(distinct)} {singular if len(distinct) == 1 else plural}"


def ago(timestamp_ms: int, now_ms: int) -> str:
    """Return the age of a POSIX time, such as "5 min ago"."""
    return f"{format_duration((now_ms - timestamp_ms) / 1000)} ago"


def application_of(namespec: str) -> str:
    """Return the part of a namespec before its colon."""
    return namespec.partition(":")[0]
