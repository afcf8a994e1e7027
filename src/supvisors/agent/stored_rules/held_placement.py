"""Keeps the placement options of existing programs unchanged until an update has succeeded.

The cluster's rules change before the first host loads a release. With a new `instances = each`, the
standbys would start the previous release, which may not be made to run twice.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from supvisors.core.rulebook import RuleBook
from supvisors.domain.sections import GROUP_OPTIONS, Section

#: `identifiers` and `loading` are the classic names of two of these.
PLACEMENT_OPTIONS: Final = frozenset(
    {"addresses", "identifiers", "instances", "expected_loading", "loading"}
)


def with_previous_placement(
    written: Sequence[Section], stored: Sequence[Section], existing: Collection[str]
) -> tuple[Section, ...]:
    """Return a group's new sections with the placement options that it has now.

    Args:
        written, stored: its sections in the files and in the cluster's rules, its own one first.
        existing: the names of the processes that it has now. New programs keep their options.
    """
    previous = {section.header: _placement(section) for section in stored}

    # A lone program may have become a group, or the reverse.
    shared = {name: each for name, each in _placement(stored[0]).items() if name in GROUP_OPTIONS}
    previous[written[0].header] = shared | previous.get(written[0].header, {})

    sections = []
    for section in _with_emptied(written, stored):
        if section is written[0] or any(map(section.matches, existing)):
            others = {n: each for n, each in section.options.items() if n not in PLACEMENT_OPTIONS}
            section = section._replace(options=others | previous.get(section.header, {}))
        sections.append(section)
    return tuple(sections)


def with_stronger_fences(
    group: str, sections: Sequence[Section], existing: Collection[str], old: RuleBook, new: RuleBook
) -> tuple[Section, ...]:
    """Return the result of `with_previous_placement` without any weaker `self_fence`."""
    fenced = []
    for section in sections:
        names = existing if section is sections[0] else list(filter(section.matches, existing))
        if section is sections[0]:
            pairs = [(old.application(group).self_fence, new.application(group).self_fence)]
        else:
            pairs = [
                (old.process(group, n).self_fence, new.process(group, n).self_fence) for n in names
            ]

        # 0 switches the fencing off.
        kept_s = [old_s for old_s, new_s in pairs if old_s and not 0 < new_s <= old_s]
        ends_suspension = "self_fence" in section.options and any(
            old.process(group, n).suspends and new.process(group, n).is_unfenced for n in names
        )
        if kept_s or ends_suspension:
            option = str(min(kept_s, default="suspend")), section.line
            section = section._replace(options={**section.options, "self_fence": option})
        fenced.append(section)
    return tuple(each for each in fenced if each.options)


def _placement(section: Section) -> dict[str, tuple[str, int]]:
    return {name: each for name, each in section.options.items() if name in PLACEMENT_OPTIONS}


def _with_emptied(written: Sequence[Section], stored: Sequence[Section]) -> list[Section]:
    """Add the sections of remaining programs that are not listed, having lost their last option."""
    headers = {section.header for section in written}
    remaining = (
        each for each in stored if each.process and any(map(each.matches, written[0].kinds))
    )
    emptied = (each._replace(options={}) for each in remaining if each.header not in headers)
    return [*written, *emptied]
