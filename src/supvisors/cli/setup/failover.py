"""Finds the managed programs that would not start again elsewhere after the loss of their host.

The analysis follows `core/reconciler/`, and tests/integration/rules/test_rules_examples.py compares
it with real hosts that are killed. It sees only this host's configuration, so it assumes that the
other hosts have the same programs. Capacity and the effects of other programs are left to
`supvisors what-if loss`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from supvisors.cli.setup.places import problem_at
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem, Settings
from supvisors.domain.name_lists import first_names
from supvisors.domain.rules import ALL_ADDRESSES, RunningFailureStrategy, StartingStrategy, is_label
from supvisors.plugin.config.config_hook import SECTION
from supvisors.rules import ClusterRules
from supvisors.rules.cluster_rules import ManagedApplication
from supvisors.rules.diagnostics import Diagnostics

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
    ONE_PER_HOST = "one_per_host"
    ONE_ALLOWED_HOST = "one_allowed_host"
    LOCAL = "local"
    CONTINUE = "continue"
    STOP_APPLICATION = "stop_application"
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
        names = first_names(namespecs, _NAMES_SHOWN_MAX)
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
    for application in applications:
        gaps += application.gaps(rules.file)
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

    def gaps(self, file: str) -> Iterator[FailoverGap]:
        """Yield the programs that would not fail over, grouped by reason."""
        by_cause: dict[_Cause, list[str]] = {}
        for name in self.services:
            for cause in self._causes(name):
                by_cause.setdefault(cause, []).append(name)
        for cause, names in by_cause.items():
            namespecs = tuple(f"{self.name}:{name}" for name in names)
            line = (self._programs[names[0]] or self._managed).line
            note = Diagnostics(file).make_problem(line, "", cause.describe(namespecs), cause.fix)
            yield FailoverGap(namespecs, cause.reason, note)

    def _causes(self, name: str) -> Iterator[_Cause]:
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
        yield from own
        if self._has_autostart and not own and not rule.has_failover:
            problem = (
                f"{self.name} has a program with autostart = true: every host starts its own copy, "
                "and Supvisors treats the extra copies as a conflict, not as standbys"
            )
            yield _Cause(Reason.AUTOSTART, problem, "Set autostart = false", is_certain=False)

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
        if rule.running_failure_strategy in _IGNORE_LOSS and not rule.schedule:
            problem = "running_failure_strategy is CONTINUE (the default), which restarts nothing"
            if (strategy := rule.running_failure_strategy) is not RunningFailureStrategy.CONTINUE:
                problem = f"running_failure_strategy is {strategy}, which acts only on a crash"
            yield _Cause(Reason.CONTINUE, problem, f"Set it to {_RESTARTS}")
        if rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION:
            problem = "running_failure_strategy is STOP_APPLICATION, which stops the application"
            yield _Cause(Reason.STOP_APPLICATION, problem, f"Set it to {_RESTARTS}")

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
