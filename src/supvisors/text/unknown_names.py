"""The message for a name that does not exist, with a suggestion."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches
from typing import Final

#: The maximum number of names that an error message lists.
KNOWN_MAX: Final = 8
#: A name is compared only with this many of its neighbours on each side in alphabetical order,
#: and only up to this length, so that a typing error cannot stall the agent of a large cluster.
COMPARED_MAX: Final = 100


def unknown_name(
    what: str, name: str, known: Iterable[str], short_names: Mapping[str, str] | None = None
) -> str:
    """Return a message with the closest known name, or else with a list of the known ones.

    Args:
        what: its kind, such as 'host'.
        short_names: further names to compare, each with the full name to suggest for it.
    """
    names = sorted(known)
    choices = {**(short_names or {}), **{each: each for each in names}}
    ordered = sorted(choices)
    index = bisect(ordered, name)
    neighbours = ordered[max(0, index - COMPARED_MAX) : index + COMPARED_MAX]
    if closest := get_close_matches(name[:COMPARED_MAX], neighbours, n=1):
        hint = f". Did you mean '{choices[closest[0]]}'?"
    else:
        hint = f"; known: {listed(names) or 'none'}"
    return f"no {what} is named '{name}'{hint}"


def listed(names: Sequence[str]) -> str:
    """Return the first few names, for a message."""
    return ", ".join(names[:KNOWN_MAX]) + (" …" if len(names) > KNOWN_MAX else "")
