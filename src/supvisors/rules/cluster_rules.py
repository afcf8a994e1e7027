"""The parsed rules of a cluster, and the lookup of the rule for a process.

The lookup depends only on names, not on their order in the file. The same rules must have the same
digest on every host, in every process and in every release.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from typing import Final, Generic, TypeVar

from supvisors.domain.model import (
    ApplicationRule,
    Check,
    Distribution,
    ProcessRule,
    application_index,
    is_label,
)
from supvisors.domain.patterns import OWN_GROUPS, compile_pattern
from supvisors.rules.addresses import is_name

HEX_DIGITS: Final = 12
#: The most names whose best pattern is remembered. Other hosts can report any number of names.
CACHED_NAMES_MAX: Final = 50_000
_NO_APPLICATION_RULE: Final = ApplicationRule()
_NO_PROCESS_RULE: Final = ProcessRule()
_Value = TypeVar("_Value")


class _Matcher(Generic[_Value]):
    """Finds the pattern that matches the longest text in a name, and caches the result.

    Of patterns that match equally long texts, the first in alphabetical order wins.
    """

    def __init__(self, values: Mapping[str, _Value]) -> None:
        self._patterns = [(compile_pattern(text), values[text]) for text in sorted(values)]
        self._cached = lru_cache(maxsize=CACHED_NAMES_MAX)(self._search)

    def find(self, name: str) -> _Value | None:
        """Return the value of the best pattern for a name, or None if no pattern matches."""
        return self._cached(name) if self._patterns else None

    def _search(self, name: str) -> _Value | None:
        best = None
        longest = -1
        for pattern, value in self._patterns:
            length = pattern.matched_length(name)
            if length is not None and length > longest:
                best = value
                longest = length
        return best


@dataclass(frozen=True, slots=True)
class Program:
    """A `<program>` rule, which matches a process by its exact name or by a regular expression.

    Attributes:
        text: the name, or the regular expression if `is_pattern` is true.
        line, path: the location of the element, for messages.
        lines: the line of each of its settings, which can be in a model, by element name.
    """

    text: str
    is_pattern: bool
    rule: ProcessRule
    line: int
    path: str
    lines: Mapping[str, int] = field(default_factory=dict)

    def matches(self, name: str) -> bool:
        return compile_pattern(self.text).matches(name) if self.is_pattern else self.text == name


@dataclass(frozen=True)
class ManagedApplication:
    """An `<application>` rule, which matches a group by its exact name or by a regular expression.

    Attributes:
        name: the name, or the regular expression if `is_pattern` is true.
        default_process_rule: the rule for its processes that match none of `programs`.
        line, path: the location of the element, for messages.
        lines: the line of each of its settings, by element name.
    """

    name: str
    rule: ApplicationRule
    default_process_rule: ProcessRule
    programs: tuple[Program, ...]
    line: int
    path: str
    is_pattern: bool = False
    lines: Mapping[str, int] = field(default_factory=dict)

    def program_of(self, name: str) -> Program | None:
        """Return the program rule for a process name, or None. A name wins over all patterns."""
        return self._named.get(name) or self._matcher.find(name)

    @cached_property
    def _named(self) -> dict[str, Program]:
        return {each.text: each for each in self.programs if not each.is_pattern}

    @cached_property
    def _matcher(self) -> _Matcher[Program]:
        return _Matcher({each.text: each for each in self.programs if each.is_pattern})


@dataclass(frozen=True)
class ClusterRules:
    """All rules of a cluster. The default instance has no file and manages no application.

    Attributes:
        file: the names of the files, for messages.
        applications: the `<application>` elements that have a name, by that name.
        patterns: the `<application>` elements that have a pattern, by that pattern.
        text: one rules file that gives these rules on any host; see `rule_set.py`.
    """

    file: str = ""
    applications: Mapping[str, ManagedApplication] = field(default_factory=dict)
    patterns: Mapping[str, ManagedApplication] = field(default_factory=dict)
    text: bytes = field(default=b"", repr=False, compare=False)

    @property
    def declared(self) -> tuple[ManagedApplication, ...]:
        """All `<application>` elements: those with a name, then those with a pattern."""
        return (*self.applications.values(), *self.patterns.values())

    def application_of(self, name: str) -> ManagedApplication | None:
        """Return the element that applies to a group, or None. A name wins over all patterns."""
        if name in OWN_GROUPS:
            return None
        return self.applications.get(name) or self._matcher.find(name)

    def is_managed(self, application: str) -> bool:
        return self.application_of(application) is not None

    def application(self, name: str) -> ApplicationRule:
        managed = self.application_of(name)
        return _NO_APPLICATION_RULE if managed is None else managed.rule

    def process(self, application: str, name: str) -> ProcessRule:
        managed = self.application_of(application)
        if managed is None:
            return _NO_PROCESS_RULE
        program = managed.program_of(name)
        rule = managed.default_process_rule if program is None else program.rule
        if managed.rule.distribution is not Distribution.ALL_INSTANCES and rule.is_by_index:
            return dataclasses.replace(rule, address_index=application_index(application))
        return rule

    @cached_property
    def _matcher(self) -> _Matcher[ManagedApplication]:
        return _Matcher(self.patterns)

    @cached_property
    def address_entries(self) -> frozenset[str]:
        """Every entry of the effective `addresses` of all applications and programs."""
        lists = [managed.rule.addresses for managed in self.declared]
        lists += [each.rule.addresses for managed in self.declared for each in managed.programs]
        return frozenset(entry for entries in lists for entry in entries)

    @property
    def labels(self) -> list[str]:
        """The labels that the rules use, sorted and without `@`."""
        return sorted(entry[1:] for entry in self.address_entries if is_label(entry))

    @property
    def host_names(self) -> frozenset[str]:
        """The hosts that the rules name."""
        return frozenset(filter(is_name, self.address_entries))

    @cached_property
    def digest(self) -> str:
        """A hash of the effective rules, or '' if there is no rules file.

        It ignores comments, the order of elements, and whether a value is explicit or comes from a
        default, a model or an alias.
        """
        if not self.file:
            return ""
        lines = sorted(json.dumps(line) for line in self._lines())
        return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:HEX_DIGITS]

    def _lines(self) -> Iterator[list[object]]:
        for managed in self.declared:
            name = ["pattern", managed.name] if managed.is_pattern else managed.name
            yield [name, *_differences(managed.rule, _NO_APPLICATION_RULE)]
            for program in managed.programs:
                kind = "pattern" if program.is_pattern else "name"
                yield [
                    name,
                    kind,
                    program.text,
                    *_differences(program.rule, _NO_PROCESS_RULE),
                ]


def _differences(
    rule: ApplicationRule | ProcessRule, default: ApplicationRule | ProcessRule
) -> Iterator[tuple[str, object]]:
    """Yield the name and value of each field that differs from its default.

    Omitting defaults keeps digests stable when a later release adds a field.
    """
    for each in sorted(each.name for each in dataclasses.fields(rule)):
        value = getattr(rule, each)
        if value != getattr(default, each):
            yield each, dataclasses.astuple(value) if isinstance(value, Check) else value
