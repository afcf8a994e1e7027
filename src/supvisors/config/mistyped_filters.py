"""Recognises the names in a filter of events that select nothing, and suggests the likely ones."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from supvisors.domain.model import application_of, filter_names
from supvisors.text.unknown_names import unknown_name

_SEPARATORS: Final = re.compile(r"""[\s,;"'“”]+""")
_NOUNS: Final = {"application": "application", "process": "process", "address": "host"}


class UnknownName(NamedTuple):
    """A name in a filter that selects nothing at present.

    Attributes:
        is_mistyped: apart from case, quotes and separators, it consists of known names. Any other
            may belong to an application that has yet to be deployed.
    """

    option: str
    text: str
    is_mistyped: bool


def unknown_names(
    filters: Mapping[str, Collection[str]], namespecs: Collection[str], hosts: Collection[str]
) -> Iterator[UnknownName]:
    """Yield the unknown names of the filters `application`, `process` and `address`."""
    for option, names in filters.items():
        known = _known(option, namespecs, hosts) if names else set()
        for name in sorted(set(names) - known):
            by_case = {each.casefold(): each for each in known}
            meant = [by_case.get(each.casefold()) for each in _SEPARATORS.split(name) if each]
            if meant and all(meant):
                likely = " and ".join(f"'{each}'" for each in meant)
                text = f"no {_NOUNS[option]} is named '{name}'. Did you mean {likely}?"
                yield UnknownName(option, text, is_mistyped=True)
            else:
                text = unknown_name(_NOUNS[option], name, known)
                yield UnknownName(option, text, is_mistyped=False)


def _known(option: str, namespecs: Collection[str], hosts: Collection[str]) -> set[str]:
    if option == "address":
        return set(hosts)
    if option == "application":
        return set(map(application_of, namespecs))
    return {name for each in namespecs for name in filter_names(each)}
