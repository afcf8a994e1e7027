"""The parsed rules of a cluster, and the lookup of the rule for a process.

The lookup depends only on names, not on their order in the file. The same rules must have the same
digest on every host, in every process and in every release with the same defaults.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from supvisors.domain.model import application_index
from supvisors.domain.patterns import OWN_GROUPS, Matcher, compile_pattern
from supvisors.domain.rules import ApplicationRule, Check, Distribution, ProcessRule, is_label
from supvisors.domain.runs import GroupRule
from supvisors.rules.addresses import is_name
from supvisors.rules.self_fence import AUTO, DEFAULT_AUTO_S

HEX_DIGITS: Final = 12
_NO_APPLICATION_RULE: Final = ApplicationRule()
_NO_PROCESS_RULE: Final = ProcessRule()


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
    def entries(self) -> frozenset[str]:
        """The entries of `requires` in the rules of all its programs."""
        rules = (self.default_process_rule, *(each.rule for each in self.programs))
        return frozenset(entry for rule in rules for entry in rule.requires)

    @cached_property
    def _named(self) -> dict[str, Program]:
        return {each.text: each for each in self.programs if not each.is_pattern}

    @cached_property
    def _matcher(self) -> Matcher[Program]:
        return Matcher({each.text: each for each in self.programs if each.is_pattern})


@dataclass(frozen=True, slots=True)
class FloatingAddress:
    """The option `floating_address` of a group.

    Attributes:
        ip: the address in its shortest form, without a prefix length.
        line, path: the location of the option, for messages.
    """

    ip: str
    line: int
    path: str


@dataclass(frozen=True)
class ClusterRules:
    """All rules of a cluster. The default instance has no file and manages no application.

    Attributes:
        file: the names of the files, for messages.
        applications: the `<application>` elements that have a name, by that name.
        patterns: the `<application>` elements that have a pattern, by that pattern.
        text: one rules file that gives these rules on any host; see `rule_set.py`.
        auto_fence_s: what `application` and `process` return for the `self_fence` `auto`.
        overridden: the applications in `text` that are ignored, because they have rule options.
        floating_addresses: the options `floating_address`. They are no part of the digest.
    """

    file: str = ""
    applications: Mapping[str, ManagedApplication] = field(default_factory=dict)
    patterns: Mapping[str, ManagedApplication] = field(default_factory=dict)
    text: bytes = field(default=b"", repr=False, compare=False)
    auto_fence_s: int = DEFAULT_AUTO_S
    overridden: frozenset[str] = field(default=frozenset(), compare=False)
    floating_addresses: tuple[FloatingAddress, ...] = field(default=(), compare=False)

    @property
    def declared(self) -> tuple[ManagedApplication, ...]:
        """All `<application>` elements: those with a name, then those with a pattern."""
        return (*self.applications.values(), *self.patterns.values())

    @property
    def group_rules(self) -> list[GroupRule]:
        return [GroupRule(a.name, a.is_pattern, bool(a.rule.failover)) for a in self.declared]

    @property
    def has_fencing(self) -> bool:
        """Whether any rule has `failover` or `self_fence`."""
        return any(
            each.rule.failover
            or each.default_process_rule.self_fence
            or any(program.rule.self_fence for program in each.programs)
            for each in self.declared
        )

    def application_of(self, name: str) -> ManagedApplication | None:
        """Return the element that applies to a group, or None. A name wins over all patterns."""
        if name in OWN_GROUPS:
            return None
        return self.applications.get(name) or self._matcher.find(name)

    def is_managed(self, application: str) -> bool:
        return self.application_of(application) is not None

    def application(self, name: str) -> ApplicationRule:
        managed = self.application_of(name)
        rule = _NO_APPLICATION_RULE if managed is None else managed.rule
        if rule.self_fence == AUTO:
            return dataclasses.replace(rule, self_fence=self.auto_fence_s)
        return rule

    def process(self, application: str, name: str) -> ProcessRule:
        managed = self.application_of(application)
        if managed is None:
            return _NO_PROCESS_RULE
        program = managed.program_of(name)
        rule = managed.default_process_rule if program is None else program.rule
        if rule.self_fence == AUTO:
            rule = dataclasses.replace(rule, self_fence=self.auto_fence_s)

        written = program.lines if program is not None else {}
        is_explicitly_required = rule.required and "required" in written
        if rule.has_failover and ("start_sequence" in written or is_explicitly_required):
            rule = dataclasses.replace(rule, overrides_autostart=True)

        if rule.has_failover and self._entries:
            namespec = f"{application}:{name}"
            has_dependents = f":{name}" in managed.entries or namespec in managed.entries
            if has_dependents or namespec in self._entries:
                is_required = rule.required or rule.infers_required
                rule = dataclasses.replace(
                    rule,
                    required=is_required,
                    overrides_autostart=True,
                    lacks_wait_exit="wait_exit" not in written,
                )
            elif name == application and application in self._entries:
                # A program without a group is required by its bare name.
                rule = dataclasses.replace(rule, lacks_wait_exit="wait_exit" not in written)
            if managed.entries and not has_dependents:
                rule = dataclasses.replace(rule, has_no_dependents=True)
        if managed.rule.distribution is not Distribution.ALL_INSTANCES and rule.is_by_index:
            return dataclasses.replace(rule, address_index=application_index(application))
        return rule

    @cached_property
    def _matcher(self) -> Matcher[ManagedApplication]:
        return Matcher(self.patterns)

    @cached_property
    def _entries(self) -> frozenset[str]:
        return frozenset(entry for managed in self.declared for entry in managed.entries)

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

        It ignores comments, the order of elements, and whether a value comes from a model or an
        alias. A written default counts only where it has an effect, as with `move_after`.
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
