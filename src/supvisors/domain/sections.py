"""Rules as options of Supervisor's `[group:…]` and `[program:…]` sections.

The plugin collects them without validation, and `rules/sections.py` reads them.
"""

from __future__ import annotations

import functools
import itertools
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from typing import Final, NamedTuple

from supvisors.domain.runs import ProgramKind, StartMode

#: The elements of an application in `rules/table.py`, and `floating_address`.
GROUP_OPTIONS: Final = frozenset(
    "addresses distributed distribution failover floating_address identifiers move_after "
    "operational_status requires restart_limit running_failure_strategy self_fence start_sequence "
    "starting_failure_strategy starting_strategy stop_sequence".split()
)
#: The elements of a program in `rules/table.py` and `rules/checks.py`.
PROGRAM_OPTIONS: Final = frozenset(
    "addresses apart expected_loading extra_args identifiers instances liveness loading "
    "memory_limit readiness reference required requires restart_limit running_failure_strategy "
    "schedule self_fence start_sequence starting_failure_strategy stop_sequence timezone "
    "wait_exit".split()
)
RULE_OPTIONS: Final = GROUP_OPTIONS | PROGRAM_OPTIONS
#: The options that act on one host alone. They need no `failover`, and may differ between hosts.
CHECK_OPTIONS: Final = frozenset({"readiness", "liveness", "memory_limit"})
ENVIRONMENT_FILE: Final = "environment_file"
LOG_TIMESTAMPS: Final = "log_timestamps"
#: The options of groups and programs that are no rules, because only the plugin acts on them.
HOST_OPTIONS: Final = frozenset({ENVIRONMENT_FILE, LOG_TIMESTAMPS})
#: The names that users know from other tools.
_OTHER_NAMES: Final = {
    "floating_ip": "floating_address",
    "env_file": ENVIRONMENT_FILE,
    "envfile": ENVIRONMENT_FILE,
}
#: Everyday names for our options. Another plugin or another Supervisor may well read them.
EVERYDAY_NAMES: Final = {
    **dict.fromkeys(("host", "hosts", "node", "nodes", "run_on", "servers"), "addresses"),
    **dict.fromkeys(("cron", "crontab", "on_calendar"), "schedule"),
    **dict.fromkeys(("after", "depends", "depends_on", "needs", "wait_for"), "requires"),
    **dict.fromkeys(("health_check", "healthcheck", "liveness_probe"), "liveness"),
    **dict.fromkeys(("max_memory", "mem_limit", "memory_max"), "memory_limit"),
    **dict.fromkeys(("dotenv", "env_files", "envfiles"), ENVIRONMENT_FILE),
    **dict.fromkeys(("vip", "virtual_ip"), "floating_address"),
    "readiness_probe": "readiness",
    "timestamps": LOG_TIMESTAMPS,
    "tz": "timezone",
}
_OPTION_LINE: Final = re.compile(r"([a-z_]+)\s*=\s*(.*)")
#: A valid or invalid cron expression: a word such as `@daily`, or the minutes and further fields.
_LIKE_CRON: Final = re.compile(r"@\w|[\d*][\d*/,-]*\s+[\d*]")
_BARE_URL: Final = re.compile(r"(?i)https?://")
#: Stands in the cluster's rules for a part of a check that comes from a host's environment. It is
#: valid wherever a check allows a text, so these rules need no parser of their own.
HIDDEN_TEXT: Final = "__hidden__"
#: The process that `floating_address` adds to its group.
ADDRESS_PROCESS: Final = "floating_address"
ADDRESS_SECTION: Final = f"program:{ADDRESS_PROCESS}"


def check_arguments(value: str) -> list[str]:
    """Split the value of `readiness` or `liveness` into `name=value` words with lower-case names.

    A bare URL becomes `http=URL`.

    Raises:
        ValueError: the quoting is invalid.
    """
    words = (f"http={word}" if _BARE_URL.match(word) else word for word in shlex.split(value))
    parts = (word.partition("=") for word in words)
    return [(name.lower() if sign else name) + sign + text for name, sign, text in parts]


def indented_options(option: str, value: str) -> Iterator[tuple[str, str]]:
    """Yield the name and value of each further line of an option that looks like another option."""
    for above, line in itertools.pairwise(value.split("\n")):
        is_next_variable = option == "environment" and (not above or above.endswith(","))
        if (found := _OPTION_LINE.fullmatch(line)) and not is_next_variable:
            yield found[1], found[2]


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


class LoadedChecks(NamedTuple):
    """The health checks in the section from which a host has loaded a process, without validation.

    They may hold secrets, so they pass only between the plugin and its own agent.

    Attributes:
        section: it has only `CHECK_OPTIONS`.
        is_complete: the process has no other checks. Otherwise the cluster's rules supply those
            that the section lacks, as for an application with XML rules.
        has_private_readiness: its readiness check has a text from the environment.
    """

    section: Section = Section("", "", 0, {})
    is_complete: bool = False
    has_private_readiness: bool = False

    @property
    def values(self) -> dict[str, str]:
        """The value of each option, without its location."""
        return {option: value for (_, option), value in written_values((self.section,)).items()}

    def decides(self, option: str) -> bool:
        """Return whether the section, and not the cluster's rules, gives or omits a check."""
        return self.is_complete or option in self.section.options


#: For a process whose checks all come from the cluster's rules.
NO_LOADED_CHECKS: Final = LoadedChecks()


class UnreadOption(NamedTuple):
    """An option that has no effect, although it has or resembles the name of a Supvisors option.

    Attributes:
        value: it may be a secret, so no message shows it.
        has_failover: its section belongs to an application with `failover`.
        continues: the option of whose value an indent has made it a part, or ''.
    """

    header: str
    file: str
    line: int
    name: str
    value: str
    has_failover: bool
    continues: str = ""


#: By group, its own section and then those of its programs. Without `failover` there are none.
GroupSections = Mapping[str, tuple[Section, ...]]
NO_SECTIONS: Final[GroupSections] = {}
#: By group and process name.
StartModes = Mapping[str, Mapping[str, StartMode]]


@functools.lru_cache(maxsize=256)
def similar_option(name: str) -> str:
    """Return the Supvisors option of which an unknown option may be a misspelling, or ''."""
    known = RULE_OPTIONS | HOST_OPTIONS
    if name in known:
        return ""
    if other := _OTHER_NAMES.get(name) or EVERYDAY_NAMES.get(name):
        return other

    closest = get_close_matches(name, known, n=1, cutoff=0.85)
    return closest[0] if closest else ""


def may_be_other_word(name: str) -> bool:
    """Return whether a name differs from its `similar_option` only in the ending.

    Another plugin may read `scheduler` or `address`, but none reads `shedule` or `readyness`.
    """
    intended = similar_option(name)
    return name.startswith(intended) or intended.startswith(name)


def is_schedule(name: str, value: str) -> bool:
    """Return whether an option is `schedule`, or a misspelling of it such as `shedule`."""
    if name == "schedule":
        return True
    if similar_option(name) != "schedule" or name in EVERYDAY_NAMES:
        return False
    return not may_be_other_word(name) or is_like_cron(value)


def is_like_cron(value: str) -> bool:
    """Return whether a value is meant as a cron expression, whether it is valid or not."""
    return bool(_LIKE_CRON.match(value.strip()))


def written_values(sections: Iterable[Section]) -> dict[tuple[str, str], str]:
    """Return the values of a group's options by process and option, without their locations."""
    return {
        (section.process, option): " ".join(value.split())
        for section in sections
        for option, (value, _) in section.options.items()
    }


def shared_values(sections: Iterable[Section]) -> dict[tuple[str, str], str]:
    """Return those of the `written_values` on which all hosts must agree."""
    values = written_values(sections).items()
    return {
        (process, name): value for (process, name), value in values if name not in CHECK_OPTIONS
    }
