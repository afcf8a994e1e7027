"""Lists of names in messages, which must stay short in a cluster of any size."""

from __future__ import annotations

from collections.abc import Sequence


def abridged(names: Sequence[str], shown: int) -> list[str]:
    """Return the first `shown` names, followed by an item such as "3 more" if there are others."""
    more = len(names) - shown
    return [*names[:shown], f"{more} more"] if more > 0 else list(names)


def in_words(names: Sequence[str], conjunction: str = "and") -> str:
    """Return all names, as in "a, b and c"."""
    if len(names) < 2:
        return "".join(names)
    return f"{', '.join(names[:-1])} {conjunction} {names[-1]}"


def first_names(names: Sequence[str], shown: int) -> str:
    """Return "a, b, c", or "a, b and 3 more" if there are more than `shown` names."""
    return in_words(abridged(names, shown)) if len(names) > shown else ", ".join(names)


def names_are(names: Sequence[str]) -> str:
    """Return "alpha is" or "alpha, beta are"."""
    return f"{', '.join(names)} {'is' if len(names) == 1 else 'are'}"
