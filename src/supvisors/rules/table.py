"""The table of elements in a rules file, and the parsers for their values.

The parsers must accept exactly the values that `rules.xsd` accepts.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from supvisors.config.table import OptionKind
from supvisors.domain.formula import parse_formula
from supvisors.domain.name_lists import in_words
from supvisors.domain.patterns import PatternError, compile_pattern
from supvisors.domain.rules import (
    SELECTORS,
    Distribution,
    ExtraArgs,
    Failover,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import SELF_FENCE_MAX_S
from supvisors.domain.schedule import next_due_s
from supvisors.rules.self_fence import AUTO, SUSPEND

#: Maximum size of a rules file, far more than any cluster needs.
BYTES_MAX: Final = 1024 * 1024
SEQUENCE_MAX: Final = 9999
PERCENT_MAX: Final = 100
RESTART_LIMIT_MAX: Final = 1000
MOVE_AFTER_MAX_S: Final = 86_400
#: The value of `move_after` that is None in a rule.
NEVER: Final = "never"
#: The units of `memory_limit`, which are those of Supervisor's own sizes.
_UNIT_BYTES: Final = {"GB": 1024**3, "MB": 1024**2}

#: Names of groups and processes, as Supervisor allows them.
NAME: Final = re.compile(r"[^ \t\r\n:/]+")
NAME_PROBLEM: Final = "not a valid name"
NAME_HINT: Final = "Use a name without spaces, colons or slashes"
BOTH_SELECTORS_PROBLEM: Final = "# and @ cannot be used in the same list"


@dataclass(frozen=True, slots=True)
class ElementRow:
    """The definition of one element.

    Attributes:
        alias_of: the element for which this one is an alternative name, or ''.
    """

    name: str
    kind: OptionKind
    alias_of: str = ""

    @property
    def field(self) -> str:
        return self.alias_of or self.name

    @property
    def hint(self) -> str:
        """The hint that is shown for an invalid value."""
        example = f"<{self.name}>{self.kind.example}</{self.name}>"
        return f"Use {self.kind.allowed}, for example: {example}"


# --- Kinds of values -----------------------------------------------------------------------


def integer(low: int, high: int, example: int) -> OptionKind:
    """Return the kind of a whole number from `low` to `high`."""

    def read(text: str) -> int:
        match = re.fullmatch(r"([+-]?)0*([0-9]{1,9})", text)
        if match is None and not re.fullmatch(r"[+-]?[0-9]+", text):
            raise ValueError("not a whole number")
        if match is None or not low <= int(match[1] + match[2]) <= high:
            raise ValueError(f"not in the range from {low} to {high}")
        return int(match[1] + match[2])

    return OptionKind(read, f"a whole number from {low} to {high}", str(example))


def _one_of(words: dict[str, Any], example: str, synonyms: Mapping[str, str] = {}) -> OptionKind:
    def read(text: str) -> Any:
        text = synonyms.get(text, text)
        if text not in words:
            raise ValueError("not an allowed value")
        return words[text]

    return OptionKind(read, in_words(list(words), "or"), example)


def _member_of(strategies: type[StrEnum], example: StrEnum) -> OptionKind:
    return _one_of(dict(strategies.__members__), example.name)


def _read_addresses(text: str) -> tuple[str, ...]:
    """Return the entries of a list of addresses, without empty ones and duplicates."""
    entries = (re.sub(r"[ \t\r\n]+", " ", word).strip(" ") for word in text.split(","))
    words = tuple(dict.fromkeys(filter(None, entries)))
    if not words:
        raise ValueError("the list has no entry")
    if any(" " in word for word in words):
        raise ValueError("a comma is missing between two names")
    if any(len(word) > 1 and ("*" in word or "#" in word) for word in words):
        raise ValueError("* and # cannot be part of a name")
    if all(selector in words for selector in SELECTORS):
        raise ValueError(BOTH_SELECTORS_PROBLEM)
    return words


def _read_name(text: str) -> str:
    if not NAME.fullmatch(text):
        raise ValueError(NAME_PROBLEM)
    return text


def _read_size(text: str) -> int:
    match = re.fullmatch(r"0*([1-9][0-9]{0,8})(MB|GB)", text)
    if match is None:
        raise ValueError("not a whole number above 0 with the unit MB or GB")
    return int(match[1]) * _UNIT_BYTES[match[2]]


def size_text(size_bytes: int) -> str:
    """Return a memory limit as it is written in a rules file, such as `512MB`."""
    unit = "MB" if size_bytes % _UNIT_BYTES["GB"] else "GB"
    return f"{size_bytes // _UNIT_BYTES[unit]}{unit}"


def _read_requires(text: str) -> tuple[str, ...]:
    entries = [entry.strip(" \t\r\n") for entry in text.split(",")]
    for entry in entries:
        if not entry:
            raise ValueError("the list has an empty entry")
        if not re.fullmatch(r"([^ \t\r\n:/*]*:)?[^ \t\r\n:/*]+", entry):
            raise ValueError(f"{entry!r} is not the name of one application or process")
    return tuple(dict.fromkeys(entries))


def _read_formula(text: str) -> str:
    for operand in parse_formula(text).operands:
        try:
            compile_pattern(operand)
        except PatternError as error:
            raise ValueError(f"the operand '{operand}' is rejected: {error}") from error
    return re.sub(r"[ \t\r\n]+", " ", text)


def _read_schedule(text: str) -> str:
    if not next_due_s(text, "UTC", 0):
        raise ValueError("this time never occurs")
    return " ".join(text.split())


def _read_timezone(text: str) -> str:
    if text == "localtime":
        raise ValueError("this time zone would depend on which host is the master")
    next_due_s("* * * * *", text, 0)
    return text


_SCHEDULE = OptionKind(_read_schedule, "the minute, hour, day, month and weekday", "30 2 * * *")
_TIMEZONE = OptionKind(_read_timezone, "a name from the IANA time zone database", "Europe/Paris")
SEQUENCE = integer(-SEQUENCE_MAX, SEQUENCE_MAX, 1)
_PERCENT = integer(0, PERCENT_MAX, 25)
_RESTART_LIMIT = integer(0, RESTART_LIMIT_MAX, 5)
_SECONDS = integer(0, SELF_FENCE_MAX_S, 30)
_SELF_FENCE = OptionKind(
    lambda text: {"auto": AUTO, "suspend": SUSPEND}.get(text) or _SECONDS.read(text),
    f"suspend, auto or {_SECONDS.allowed}",
    "auto",
)
_WAIT = integer(0, MOVE_AFTER_MAX_S, 60)
_MOVE_AFTER = OptionKind(
    lambda text: NEVER if text == NEVER else _WAIT.read(text),
    f"never or a whole number of seconds from 0 to {MOVE_AFTER_MAX_S}",
    _WAIT.example,
)
#: The other spellings of a boolean, which classic Supvisors accepts.
BOOLEAN_DIGITS: Final = {"1": "true", "0": "false"}
_BOOLEAN = _one_of({"true": True, "false": False}, "true", BOOLEAN_DIGITS)
_INSTANCES = _one_of({"one": "one", "each": "each"}, "each")
_EXTRA_ARGS = _one_of({each.value: each for each in ExtraArgs}, "none")
_FAILOVER = _one_of({each.value: each for each in Failover}, "together")
_ADDRESSES = OptionKind(
    _read_addresses,
    "hosts, aliases or @labels separated by commas, or * for all hosts; add either # or @ to "
    "select one of them by index",
    "alpha, beta",
)
_REFERENCE = OptionKind(_read_name, "the name of a <model> element", "small")
_STARTING = _member_of(StartingStrategy, StartingStrategy.LESS_LOADED)
_STARTING_FAILURE = _member_of(StartingFailureStrategy, StartingFailureStrategy.STOP)
_RUNNING_FAILURE = _member_of(RunningFailureStrategy, RunningFailureStrategy.RESTART_PROCESS)
_DISTRIBUTION = _member_of(Distribution, Distribution.SINGLE_INSTANCE)
DISTRIBUTED = _one_of(
    {"true": Distribution.ALL_INSTANCES, "false": Distribution.SINGLE_INSTANCE},
    "false",
    BOOLEAN_DIGITS,
)
_SIZE = OptionKind(_read_size, "a whole number directly followed by MB or GB", "512MB")
_REQUIRES = OptionKind(
    _read_requires,
    "entries separated by commas: an application, a process as group:name, or :name for a process "
    "of the same application",
    "store, mail:queue, :init",
)
_FORMULA = OptionKind(
    _read_formula,
    "quoted process names or patterns, combined with all(…), any(…), not, and, or and parentheses",
    "'db' and any('web_.*')",
)

# --- The table -----------------------------------------------------------------------------

APPLICATION_ELEMENTS: Final = (
    ElementRow("start_sequence", SEQUENCE),
    ElementRow("stop_sequence", SEQUENCE),
    ElementRow("starting_strategy", _STARTING),
    ElementRow("starting_failure_strategy", _STARTING_FAILURE),
    ElementRow("running_failure_strategy", _RUNNING_FAILURE),
    ElementRow("restart_limit", _RESTART_LIMIT),
    ElementRow("self_fence", _SELF_FENCE),
    ElementRow("addresses", _ADDRESSES),
    ElementRow("identifiers", _ADDRESSES, "addresses"),
    ElementRow("distribution", _DISTRIBUTION),
    ElementRow("distributed", DISTRIBUTED, "distribution"),
    ElementRow("operational_status", _FORMULA),
    ElementRow("requires", _REQUIRES),
    ElementRow("failover", _FAILOVER),
    ElementRow("move_after", _MOVE_AFTER),
)
#: The children of `<program>` and of `<model>`, apart from those in `checks.CHECK_ELEMENTS`.
PROGRAM_ELEMENTS: Final = (
    ElementRow("addresses", _ADDRESSES),
    ElementRow("identifiers", _ADDRESSES, "addresses"),
    ElementRow("instances", _INSTANCES),
    ElementRow("required", _BOOLEAN),
    ElementRow("start_sequence", SEQUENCE),
    ElementRow("stop_sequence", SEQUENCE),
    ElementRow("wait_exit", _BOOLEAN),
    ElementRow("expected_loading", _PERCENT),
    ElementRow("loading", _PERCENT, "expected_loading"),
    ElementRow("starting_failure_strategy", _STARTING_FAILURE),
    ElementRow("running_failure_strategy", _RUNNING_FAILURE),
    ElementRow("restart_limit", _RESTART_LIMIT),
    ElementRow("extra_args", _EXTRA_ARGS),
    ElementRow("self_fence", _SELF_FENCE),
    ElementRow("memory_limit", _SIZE),
    ElementRow("requires", _REQUIRES),
    ElementRow("apart", OptionKind(_read_name, "a name without spaces, colons or slashes", "db")),
    ElementRow("schedule", _SCHEDULE),
    ElementRow("timezone", _TIMEZONE),
    ElementRow("reference", _REFERENCE),
)
#: The content of an `<alias>` element.
ADDRESS_LIST: Final = ElementRow("alias", _ADDRESSES)
