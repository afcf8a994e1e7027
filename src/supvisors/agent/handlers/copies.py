"""Counts the running and the expected instances of each process, for the status and summary."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Final

from supvisors.agent.handlers.clocks import clock_offsets_ms, local_date_ms
from supvisors.agent.handlers.context import CommandContext
from supvisors.agent.handlers.lookup import name_of
from supvisors.agent.handlers.targets import AGENT, HTTP_SERVER
from supvisors.api.results import CopiesBody, CopyBody, CopyCountsBody
from supvisors.core.rulebook import RuleBook
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import HELD, ClusterView
from supvisors.domain.model import PRESENT_STATES, ProcessState, process_index
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import StartMode

#: A process with more copies is only counted, which keeps the status of a large cluster small.
LISTED_MAX: Final = 5


def copies(context: CommandContext) -> dict[str, CopiesBody]:
    """Return, by namespec, how many instances of each process run and should run, and where."""
    offsets_ms = clock_offsets_ms(context)
    expectation = _Expectation(context.view, context.rules)

    found: dict[str, CopiesBody] = {}
    for name, group in groupby(context.view.infos, lambda each: each.info.namespec):
        reports = list(group)
        present = [each for each in reports if each.info.state in PRESENT_STATES]
        listed = present if len(present) <= LISTED_MAX else []
        found[name] = {
            "running": sum(each.info.state is ProcessState.RUNNING for each in present),
            "hosts": [_copy(each, offsets_ms) for each in listed],
        }
        expected = expectation.of(reports, {each.address for each in present})
        if expected is not None:
            found[name]["expected"] = expected

    if context.view.is_partial:  # the copies on other hosts cannot be counted
        here = (context.view.local,)
        names = (name_of(each) for each in context.view.processes if each.addresses == here)
        return {name: found[name] for name in names if name in found}
    return found


def copy_counts(view: ClusterView, rules: RuleBook) -> dict[str, CopyCountsBody]:
    """Return those numbers of `copies` that a client cannot derive from the process statuses.

    A managed process is left out if all its copies are RUNNING and expected, or if it has none and
    no number is expected. Any other is left out unless only some of its copies are RUNNING. A host
    that sees only a part of the cluster returns nothing.
    """
    if view.is_partial:
        return {}

    expectation = _Expectation(view, rules)
    found: dict[str, CopyCountsBody] = {}
    for name, group in groupby(view.infos, lambda each: each.info.namespec):
        reports = list(group)
        present = {e.address: e.info.state for e in reports if e.info.state in PRESENT_STATES}
        running = sum(state is ProcessState.RUNNING for state in present.values())

        is_mixed = 0 < running < len(present)
        is_managed = rules.is_managed(reports[0].info.group)
        expected = expectation.of(reports, set(present)) if is_managed else None
        is_usual = running == len(present) and expected == (running or None)

        if is_mixed or (is_managed and not is_usual):
            found[name] = {"running": running}
            if expected is not None:
                found[name]["expected"] = expected
    return found


def application_copies(
    view: ClusterView, rules: RuleBook, counts: Mapping[str, CopyCountsBody]
) -> dict[str, CopyCountsBody]:
    """Return the sums for each application, given the result of `copies` or `copy_counts`."""
    if view.is_partial:
        return {}
    expected = Counter(view.running)
    for name, each in counts.items():
        expected[name.partition(":")[0]] += each.get("expected", each["running"]) - each["running"]
    return {
        name: {"running": running, "expected": expected[name]}
        if rules.is_managed(name)
        else {"running": running}
        for name, running in view.running.items()
    }


def _copy(report: ProcessOnAddress, offsets_ms: Mapping[str, int]) -> CopyBody:
    info = report.info
    started_ms = 0
    if info.state in (ProcessState.STARTING, ProcessState.RUNNING):
        started_ms = local_date_ms(info.event_ns, offsets_ms.get(report.address, 0))
    # A process becomes RUNNING `startsecs` after its start.
    if started_ms and info.state is ProcessState.RUNNING:
        started_ms -= round(info.timing.startsecs * 1000)
    return {
        "address": report.address,
        "statename": info.state.name,
        "pid": info.pid,
        "started_ms": started_ms,
    }


class _Expectation:
    """Computes how many instances of a process should run, from rules and operator commands."""

    def __init__(self, view: ClusterView, rules: RuleBook) -> None:
        self._rules = rules
        self._hosts = [each.address_name for each in view.addresses]
        self._labelled = view.labelled
        self._up = view.running_hosts
        self._desired_states = {
            (each.name, each.address): each.wanted
            for each in view.intents
            if each.kind == "process"
        }
        self._unused = {each.address for each in view.absences if each.absent}
        self._unused |= {
            each.name for each in view.intents if (each.kind, each.wanted) == ("address", "drained")
        }

    def of(self, reports: Sequence[ProcessOnAddress], present: set[str]) -> int | None:
        """Return how many copies of one process should run, or None if that is not determined.

        Args:
            reports: the reports from all hosts that have the program.
            present: the hosts on which it is running, starting or stopping.
        """
        info = max((each.info for each in reports), key=lambda each: each.event_ns)
        name = info.namespec

        # Our own programs have no rules, and run on every host that is up.
        if name in (AGENT, HTTP_SERVER):
            return sum(each.address in self._up for each in reports)

        # The cluster does not keep an unmanaged program, an init job or a scheduled job running.
        rule = self._rules.process(info.group, info.name)
        rule = rule.for_sections(each.info for each in reports)
        if not self._rules.is_managed(info.group) or rule.wait_exit or rule.schedule:
            return None

        # An operator has stopped it, or has scaled its program down.
        desired = self._desired_states.get((name, ""), "auto")
        if desired in ("stopped", "surplus"):
            return 0

        # Disabling a program prevents its starts, but does not stop a running copy.
        if desired in HELD and not present:
            return 0

        # It has completed, or it starts only on command and has not been started.
        if not present and not self._should_start(info, rule, desired):
            return None

        if rule.single:
            return 1
        return self._count_replicas(info, rule, reports, present)

    def _should_start(self, info: ProcessInfo, rule: ProcessRule, desired: str) -> bool:
        """Return whether a process that runs nowhere is expected to start."""
        if info.state is ProcessState.EXITED and info.expected:
            return False
        if rule.start_mode is StartMode.BY_COMMAND:
            return False  # after a failover, no host shows that a restore has completed
        application = self._rules.application(info.group)
        is_automatic = rule.start_sequence > 0 and application.start_sequence > 0
        return is_automatic or desired == "started"

    def _count_replicas(
        self,
        info: ProcessInfo,
        rule: ProcessRule,
        reports: Sequence[ProcessOnAddress],
        present: set[str],
    ) -> int:
        """Return the number of hosts that should each run a copy of a process."""
        index = next((each.info.index for each in reports if each.info.index is not None), None)
        allowed = rule.allowed_hosts(process_index(info.name, index), self._hosts, self._labelled)

        count = 0
        for host in {each.address for each in reports}.intersection(allowed):
            if self._desired_states.get((info.namespec, host)) in HELD:
                continue  # an operator has stopped or disabled this replica
            if host in self._unused and host not in present:
                continue  # the host is drained or absent, and its copy has stopped
            count += 1
        return count
