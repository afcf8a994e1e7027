"""Lists of names in messages, which must stay short in a cluster of any size.

`supvisors status` imports this module, and no other one of `domain/`, to start quickly.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final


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


def listed(names: Iterable[str], conjunction: str = "and", *, shown: int = 3) -> str:
    """Return distinct names as in "alpha, beta and gamma", which is short for any number."""
    distinct = list(dict.fromkeys(names))

    # "1 more" is no shorter than the last name.
    is_long = len(distinct) > shown + 1
    return in_words(abridged(distinct, shown) if is_long else distinct, conjunction)


def with_verb(
    names: Iterable[str],
    singular: str = "is",
    plural: str = "are",
    *,
    join: Callable[[list[str]], str] = listed,
) -> str:
    """Return distinct names followed by the form of a verb that fits their number."""
    distinct = list(dict.fromkeys(names))
    return f"{join(distinct)} {singular if len(distinct) == 1 else plural}"


#: Repeats all names of a command, as in "alpha, beta are".
names_are: Final = partial(with_verb, join=", ".join)
