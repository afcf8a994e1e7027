"""Rules as options of Supervisor's `[group:…]` and `[program:…]` sections.

The plugin collects them without validation, and `rules/sections.py` reads them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from supvisors.domain.runs import ProgramKind

#: The names of the elements in `rules/table.py` and `rules/checks.py`, and `floating_address`.
RULE_OPTIONS: Final = frozenset(
    "addresses apart distributed distribution expected_loading extra_args failover "
    "floating_address identifiers instances liveness loading memory_limit operational_status "
    "readiness reference required requires restart_limit running_failure_strategy schedule "
    "self_fence start_sequence starting_failure_strategy starting_strategy stop_sequence timezone "
    "wait_exit".split()
)
#: The process that `floating_address` adds to its group.
ADDRESS_PROCESS: Final = "floating_address"


class Section(NamedTuple):
    """The rule options of one section. It is encoded as a JSON array.

    Attributes:
        header: such as `program:web`.
        options: the value of each option, with its line.
        process: the name of a program's process, or '' for a group.
        is_pattern: `process` is a regular expression, as for a program with `numprocs`.
        kinds: in a group's own section, the kind of each of its processes, for previews.
    """

    header: str
    file: str
    line: int
    options: dict[str, tuple[str, int]]
    process: str = ""
    is_pattern: bool = False
    kinds: Mapping[str, ProgramKind] = {}

    def matches(self, name: str) -> bool:
        """Return whether this program's section applies to the process with a name."""
        return bool(re.search(self.process, name)) if self.is_pattern else name == self.process


#: By group, its own section and then those of its programs. Without `failover` there are none.
GroupSections = Mapping[str, tuple[Section, ...]]
NO_SECTIONS: Final[GroupSections] = {}


def written_values(sections: tuple[Section, ...]) -> dict[tuple[str, str], str]:
    """Return the values of a group's options by process and option, without their locations."""
    return {
        (section.process, option): " ".join(value.split())
        for section in sections
        for option, (value, _) in section.options.items()
    }
