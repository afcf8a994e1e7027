"""Finds the managed programs that would not start again elsewhere after the loss of their host.

The analysis follows `core/reconciler/`, and tests/live/test_rules_examples.py compares
it with real hosts that are killed. It sees only this host's configuration, so it assumes that the
other hosts have the same programs.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from supvisors.cli.setup.places import problem_at
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem, Settings
from supvisors.domain.model import (
    ALL_ADDRESSES,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
    is_label,
)
from supvisors.plugin.config_hook import SECTION
from supvisors.rules import ClusterRules
from supvisors.rules.cluster_rules import ManagedApplication
from supvisors.rules.diagnostics import file_of
from supvisors.rules.table import PERCENT_MAX

_NAMES_SHOWN_MAX: Final = 10
_RESTARTS: Final = "RESTART_PROCESS or RESTART_APPLICATION"
_IGNORE_LOSS: Final = (
    RunningFailureStrategy.CONTINUE,
    RunningFailureStrategy.SHUTDOWN,
    RunningFailureStrategy.RESTART,
)


class Reason(StrEnum):
    """Why a program would not fail over. The values appear in the JSON output of `check`."""

    SINGLE_HOST = "single_host"
    QUORUM = "quorum"
    SINGLE_DIRECTOR = "single_director"
    LOADING = "loading"
    ONE_PER_HOST = "one_per_host"
    ONE_ALLOWED_HOST = "one_allowed_host"
    LOCAL = "local"
    CONTINUE = "continue"
    STOP_APPLICATION = "stop_application"
    STOPPED_WITH_ANOTHER = "stopped_with_another"
    NEEDS_ANOTHER = "needs_another"
    AUTOSTART = "autostart"


@dataclass(frozen=True)
class FailoverGap:
    """Programs that would not fail over for the same reason.

    Attributes:
        processes: their namespecs.
        note: names them, and gives the location, the cause and the fix.
    """

    processes: tuple[str, ...]
    reason: Reason
    note: ConfigProblem


@dataclass(frozen=True)
class _Cause:
    reason: Reason
    problem: str
    fix: str
    is_certain: bool = True

    def describe(self, namespecs: Sequence[str]) -> str:
        names = ", ".join(namespecs[:_NAMES_SHOWN_MAX])
        if len(namespecs) > _NAMES_SHOWN_MAX:
            names += f" and {len(namespecs) - _NAMES_SHOWN_MAX} more"
        likelihood = "would" if self.is_certain else "might"
        return f"{names} {likelihood} not fail over, because {self.problem}"


def failover_gaps(
    reading: ParsedConf, settings: Settings, rules: ClusterRules
) -> list[FailoverGap]:
    """Return the programs that would not fail over, grouped by cause; cluster-wide causes first."""
    hosts = None if settings.rule_names is None else [entry.name for entry in settings.addresses]
    applications = [
        _Application(rules, managed, name, reading, hosts, starting=settings.starting_strategy)
        for managed in rules.declared
        for name in reading.processes
        if rules.application_of(name) is managed
    ]
    services = [f"{each.name}:{name}" for each in applications for name in each.services]
    gaps = []
    if services and (found := _cluster_cause(settings, hosts)):
        option, cause = found
        note = problem_at(reading, SECTION, option, cause.describe(services), cause.fix)
        gaps.append(FailoverGap(tuple(services), cause.reason, note))
    capacity = _Capacity(hosts or (), (load for each in applications for load in each.loads()))
    for application in applications:
        gaps += application.gaps(rules.file, capacity)
    return gaps


def _cluster_cause(settings: Settings, hosts: Sequence[str] | None) -> tuple[str, _Cause] | None:
    """Return the option that prevents all programs from failing over and why, or None."""
    if hosts is not None and len(hosts) == 1:
        fix = "Add hosts with 'supvisors cluster invite'; a cluster should have at least three"
        return "address_list", _Cause(Reason.SINGLE_HOST, "the cluster has only one host", fix)
    if (
        hosts is not None
        and not settings.quorum_follows
        and settings.quorum >= len(settings.voters or hosts)
    ):
        problem = f"quorum = {settings.quorum} leaves no master once any host is lost"
        return "quorum", _Cause(Reason.QUORUM, problem, "Add a host, or remove this option")
    if len(settings.voters) == 1:
        option = "core" if settings.core else "directors"
        problem = (
            f"only {settings.voters[0]} can be the master, and no program is moved while that "
            "host is down"
        )
        cause = _Cause(
            Reason.SINGLE_DIRECTOR,
            problem,
            f"Name three directors (hosts that can become master) in the '{option}' option",
            is_certain=False,
        )
        return option, cause
    return None


class _Capacity:
    """Estimates whether, after a host fails, the remaining hosts may lack capacity for a program.

    Args:
        loads: for every managed program, its rule and its allowed hosts (None for all hosts).
    """

    def __init__(
        self, hosts: Sequence[str], loads: Iterable[tuple[ProcessRule, frozenset[str] | None]]
    ) -> None:
        self._hosts = frozenset(hosts)
        self._loads = [(rule, self._resolve(allowed)) for rule, allowed in loads]
        self._worst: dict[frozenset[str], int] = {}

    def may_be_full(self, rule: ProcessRule, allowed: frozenset[str] | None) -> bool:
        hosts = self._resolve(allowed)
        if not rule.expected_loading or len(hosts) < 2:
            return False
        if hosts not in self._worst:
            self._worst[hosts] = self._worst_loading(hosts)
        others = self._worst[hosts] - rule.expected_loading
        return others > (PERCENT_MAX - rule.expected_loading) * (len(hosts) - 1)

    def _resolve(self, allowed: frozenset[str] | None) -> frozenset[str]:
        return self._hosts if allowed is None else allowed

    def _worst_loading(self, hosts: frozenset[str]) -> int:
        """Return the worst-case total load of `hosts`, in percent, after one of them fails."""
        movable = 0
        fixed = dict.fromkeys(hosts, 0)
        for rule, allowed in self._loads:
            shared = hosts & allowed if rule.expected_loading else frozenset()
            if rule.single and len(shared) > 1:
                movable += rule.expected_loading
            else:
                for host in shared:
                    fixed[host] += rule.expected_loading
        return movable + sum(fixed.values()) - min(fixed.values())


class _Application:
    """The rules of one managed application, applied to its processes on this host.

    Args:
        hosts: the names of all hosts, or None if this host cannot know them.
        starting: the option `starting_strategy`.

    Attributes:
        services: the rules by process name, without programs that are meant to exit (`wait_exit`).
    """

    def __init__(
        self,
        rules: ClusterRules,
        managed: ManagedApplication,
        group: str,
        reading: ParsedConf,
        hosts: Sequence[str] | None,
        *,
        starting: StartingStrategy,
    ) -> None:
        names = reading.processes[group]
        self.name = group
        self._managed = managed
        self._hosts = hosts
        self._starting = rules.application(group).starting_strategy or starting
        self._indexes = reading.indexes
        self._has_autostart = any(each == group for _, each in reading.autostarted)
        self._programs = {name: managed.program_of(name) for name in names}
        self._rules = {name: rules.process(group, name) for name in names}
        self.services = {name: rule for name, rule in self._rules.items() if not rule.wait_exit}

    def loads(self) -> list[tuple[ProcessRule, frozenset[str] | None]]:
        """Return the rule and the allowed hosts of each program that is meant to keep running."""
        return [(rule, self._allowed_hosts(name)) for name, rule in self.services.items()]

    def gaps(self, file: str, capacity: _Capacity) -> Iterator[FailoverGap]:
        """Yield the programs that would not fail over, grouped by reason."""
        by_cause: dict[_Cause, list[str]] = {}
        for name in self.services:
            for cause in self._causes(name, capacity):
                by_cause.setdefault(cause, []).append(name)
        for cause, names in by_cause.items():
            namespecs = tuple(f"{self.name}:{name}" for name in names)
            line = (self._programs[names[0]] or self._managed).line
            note = ConfigProblem(
                file_of(line, file), line, "", "", cause.describe(namespecs), cause.fix, ""
            )
            yield FailoverGap(namespecs, cause.reason, note)

    def _causes(self, name: str, capacity: _Capacity) -> Iterator[_Cause]:
        rule = self._rules[name]
        if not rule.single:
            problem = (
                "<instances> is 'each', so every host has its own copy, and the copy of a lost "
                "host is not replaced"
            )
            fix = "To run one copy that moves between hosts, remove the instances element"
            yield _Cause(Reason.ONE_PER_HOST, problem, fix)
            return
        own = [*self._own_causes(name)]
        yield from own or self._causes_in_other_programs(name)
        if not own and capacity.may_be_full(rule, self._allowed_hosts(name)):
            problem = (
                "other programs can fill the remaining allowed hosts, so that none has room for "
                f"this program (expected_loading {rule.expected_loading}%)"
            )
            fix = (
                "Allow more hosts, lower the expected_loading values, or keep other programs off "
                "those hosts"
            )
            yield _Cause(Reason.LOADING, problem, fix, is_certain=False)

    def _own_causes(self, name: str) -> Iterator[_Cause]:
        rule = self._rules[name]
        if self._is_pinned(name):
            value = ", ".join(rule.addresses)
            problem = f"<addresses>{value}</addresses> allows no second host"
            fix = "List at least two hosts in <addresses>, or remove the element"
            if rule.is_by_index:
                fix = f"Remove {rule.addresses[0]} from <addresses>, or remove the element"
            yield _Cause(Reason.ONE_ALLOWED_HOST, problem, fix)
        if self._starting is StartingStrategy.LOCAL:
            problem = "starting_strategy is LOCAL, which restarts a program only where it ran"
            yield _Cause(Reason.LOCAL, problem, "Choose another starting_strategy")
        if rule.running_failure_strategy in _IGNORE_LOSS:
            problem = "running_failure_strategy is CONTINUE (the default), which restarts nothing"
            if (strategy := rule.running_failure_strategy) is not RunningFailureStrategy.CONTINUE:
                problem = f"running_failure_strategy is {strategy}, which acts only on a crash"
            restarts = self._lost_with(name, RunningFailureStrategy.RESTART_APPLICATION)
            if restarts:
                problem += (
                    f", unless {restarts} is lost too, in which case the whole application restarts"
                )
            yield _Cause(Reason.CONTINUE, problem, f"Set it to {_RESTARTS}", not restarts)
        if rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION:
            problem = "running_failure_strategy is STOP_APPLICATION, which stops the application"
            yield _Cause(Reason.STOP_APPLICATION, problem, f"Set it to {_RESTARTS}")

    def _causes_in_other_programs(self, name: str) -> Iterator[_Cause]:
        if stops := self._lost_with(name, RunningFailureStrategy.STOP_APPLICATION):
            problem = f"losing {stops} stops the whole application (STOP_APPLICATION)"
            fix = f"Set the running_failure_strategy of {stops} to {_RESTARTS}"
            yield _Cause(Reason.STOPPED_WITH_ANOTHER, problem, fix, is_certain=False)
        restarts_all = any(
            rule.running_failure_strategy is RunningFailureStrategy.RESTART_APPLICATION
            for rule in self.services.values()
        )
        for other in self._rules:
            # An application that is lost as a whole repeats its init jobs with any strategy.
            is_repeated = restarts_all or self._rules[other].wait_exit
            if is_repeated and self._is_pinned(other) and self._is_blocked_by(name, other):
                problem = (
                    f"restarting the application needs the required program {other}, which can "
                    "run on only one host"
                )
                fix = f"List at least two hosts in the <addresses> element of {other}"
                yield _Cause(Reason.NEEDS_ANOTHER, problem, fix, is_certain=False)
        if self._has_autostart:
            problem = (
                f"{self.name} has a program with autostart = true: every host starts its own copy, "
                "and Supvisors treats the extra copies as a conflict, not as standbys"
            )
            yield _Cause(Reason.AUTOSTART, problem, "Set autostart = false", is_certain=False)

    def _allowed_hosts(self, name: str) -> frozenset[str] | None:
        """Return the hosts on which a process may run, or None if that is any host or unknown."""
        rule = self._rules[name]
        if rule.addresses == ALL_ADDRESSES or any(map(is_label, rule.addresses)):
            return None
        if self._hosts is None:
            return None if rule.is_by_index else frozenset(rule.addresses)
        return frozenset(rule.allowed_hosts(self._indexes[f"{self.name}:{name}"], self._hosts, {}))

    def _is_pinned(self, name: str) -> bool:
        allowed = self._allowed_hosts(name)
        return self._rules[name].is_by_index or (allowed is not None and len(allowed) < 2)

    def _lost_with(self, name: str, strategy: RunningFailureStrategy) -> str:
        """Return a program that could be lost together with `name` when a host fails, or ''.

        Only single-copy programs whose `running_failure_strategy` is `strategy` are considered.
        """
        own = self._allowed_hosts(name)
        for other, rule in self.services.items():
            theirs = self._allowed_hosts(other)
            can_share = own is None or theirs is None or not own.isdisjoint(theirs)
            if rule.single and rule.running_failure_strategy is strategy and can_share:
                return other
        return ""

    def _is_blocked_by(self, name: str, other: str) -> bool:
        """Return whether a failed start of `other` aborts the application's start before `name`."""
        rule = self._rules[other]
        own_sequence = self._rules[name].start_sequence
        if not rule.required or rule.starting_failure_strategy is StartingFailureStrategy.CONTINUE:
            return False
        return own_sequence > rule.start_sequence
