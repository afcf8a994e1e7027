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
from functools import cached_property
from typing import Final

from supvisors.model import ApplicationRule, Check, ProcessRule

HEX_DIGITS: Final = 12
_NO_APPLICATION_RULE: Final = ApplicationRule()
_NO_PROCESS_RULE: Final = ProcessRule()


@dataclass(frozen=True, slots=True)
class Program:
    """A `<program>` rule, which matches a process by its exact name or by a substring.

    Attributes:
        text: the name, or the substring if `is_pattern` is true.
        line, path: the location of the element, for messages.
    """

    text: str
    is_pattern: bool
    rule: ProcessRule
    line: int
    path: str

    def matches(self, name: str) -> bool:
        return self.text in name if self.is_pattern else self.text == name

    @property
    def precedence(self) -> tuple[bool, int]:
        """The sort key among matching rules: an exact name wins, then the longest pattern."""
        return not self.is_pattern, len(self.text)


@dataclass(frozen=True, slots=True)
class ManagedApplication:
    """An application that has an `<application>` element.

    Attributes:
        default_process_rule: the rule for its processes that match none of `programs`.
        line, path: the location of the element, for messages.
    """

    name: str
    rule: ApplicationRule
    default_process_rule: ProcessRule
    programs: tuple[Program, ...]
    line: int
    path: str

    def program_of(self, name: str) -> Program | None:
        """Return the program rule for a process name, or None if no rule matches.

        An exact name wins, then the longest pattern, then the alphabetically first pattern.
        """
        matching = sorted(
            (program for program in self.programs if program.matches(name)),
            key=lambda program: program.text,
        )
        return max(matching, key=lambda program: program.precedence, default=None)


@dataclass(frozen=True)
class ClusterRules:
    """All rules of one file. The default instance has no file and manages no application."""

    file: str = ""
    applications: Mapping[str, ManagedApplication] = field(default_factory=dict)

    def is_managed(self, application: str) -> bool:
        return application in self.applications

    def application(self, name: str) -> ApplicationRule:
        managed = self.applications.get(name)
        return _NO_APPLICATION_RULE if managed is None else managed.rule

    def process(self, application: str, name: str) -> ProcessRule:
        managed = self.applications.get(application)
        if managed is None:
            return _NO_PROCESS_RULE
        program = managed.program_of(name)
        return managed.default_process_rule if program is None else program.rule

    @cached_property
    def host_names(self) -> frozenset[str]:
        """The hosts that are named in program rules."""
        rules = (each.rule for managed in self.applications.values() for each in managed.programs)
        lists = (rule.addresses for rule in rules if isinstance(rule.addresses, tuple))
        return frozenset(name for names in lists for name in names)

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
        for managed in self.applications.values():
            yield [managed.name, *_differences(managed.rule, _NO_APPLICATION_RULE)]
            for program in managed.programs:
                kind = "pattern" if program.is_pattern else "name"
                yield [
                    managed.name,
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
