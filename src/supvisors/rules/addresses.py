"""Expands the aliases in a list of addresses."""

from __future__ import annotations

import graphlib
from collections.abc import Iterator, Mapping, Sequence

from supvisors.domain.rules import ALL_ADDRESSES, SELECTORS, Addresses, is_label

#: The entries of each alias, as they are written in the file.
Aliases = Mapping[str, Sequence[str]]


def is_name(entry: str) -> bool:
    """Return whether an entry names a host or an alias, unlike a label, `*`, `#` and `@`."""
    return entry not in (*ALL_ADDRESSES, *SELECTORS) and not is_label(entry)


def expand(entries: Sequence[str], aliases: Aliases) -> list[str]:
    """Replace aliases with their entries, at any depth, keeping the first of duplicate entries."""
    seen: dict[str, None] = {}
    pending = list(reversed(entries))
    while pending:
        entry = pending.pop()
        if entry not in seen:
            seen[entry] = None
            pending += reversed(aliases.get(entry, ()))
    return [entry for entry in seen if entry not in aliases]


def normalize(entries: Sequence[str]) -> Addresses:
    """Return expanded entries in the form of a rule, so that equivalent lists are equal."""
    selectors = tuple(entry for entry in entries if entry in SELECTORS)
    if ALL_ADDRESSES[0] in entries:
        return selectors or ALL_ADDRESSES
    return tuple(dict.fromkeys((*selectors, *entries)))


def cycles(aliases: Aliases) -> Iterator[list[str]]:
    """Yield the cycles among aliases. Each begins and ends with the same alias."""
    remaining = dict(aliases)
    while True:
        try:
            graphlib.TopologicalSorter(remaining).prepare()
        except graphlib.CycleError as error:
            cycle: list[str] = error.args[1][::-1]
        else:
            return
        yield cycle
        for name in cycle[1:]:
            del remaining[name]
