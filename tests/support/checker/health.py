"""Checks `requires`, the pace of a drain, and the restarts of unhealthy processes by their host."""

from __future__ import annotations

from typing import Final

from supvisors.domain.rules import ProcessRule
from tests.support.checker.causes import Causes, Kind
from tests.support.checker.failures import may_restart
from tests.support.checker.history import (
    NEVER,
    Action,
    Command,
    Ending,
    FaultKind,
    Origin,
    Run,
    application_of,
)
from tests.support.checker.move_after import may_be_waiting
from tests.support.checker.report import Property, Report, Violation
from tests.support.checker.safety import agent_starts, partition
from tests.support.checker.slots import HistoryView, Slot, ready_s

#: A host restarts an unhealthy process this many times within the window (docs/health-checks.md).
HEALTH_RESTARTS_MAX: Final = 5
HEALTH_RESTART_WINDOW_S: Final = 600.0
#: It leaves an unhealthy service running after this many restarts in a row.
SERVICE_RESTARTS_MAX: Final = 3
#: A host measures that window with its own clock, which can be fast by this fraction.
CLOCK_DRIFT: Final = 0.01


def check_health(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check everything that depends on `requires` or on a liveness check, and every drain."""
    for slot, run in agent_starts(cluster):
        if not cluster.is_manual(slot, run):
            _check_requires(cluster, slot, run, report)
    for slot in cluster.slots:
        for run in slot.runs:
            _check_drain_waits(cluster, causes, slot, run, report)
            _check_restart_limit(cluster, causes, slot, run, report)
            _check_stop_wins(cluster, slot, run, report)


def has_requirements_met(cluster: HistoryView, causes: Causes, slot: Slot, at_s: float) -> bool:
    """Return whether all entries of a slot are certainly met at a time."""
    names = set(cluster.required_programs(slot))
    surplus = {each.program for each in cluster.slots if each.is_surplus(at_s)}
    counted = {application_of(name) for name in names - surplus if not _is_named(slot, name)}
    return all(
        application_of(name) in counted and not _is_named(slot, name)
        if name in surplus
        else _is_met(cluster, causes, name, at_s)
        for name in names
    )


def _is_named(slot: Slot, program: str) -> bool:
    """Return whether a slot requires a program by its name, and not through its application."""
    return not {program, program.removeprefix(slot.application)}.isdisjoint(slot.rule.requires)


def _is_met(cluster: HistoryView, causes: Causes, program: str, at_s: float) -> bool:
    rule = cluster.configuration.programs.get(program, ProcessRule())
    if rule.wait_exit:
        return any(
            (last := slot.last_ended(at_s)) is not None
            and last.ending is Ending.COMPLETED
            and not slot.alive(at_s)
            and not causes.unused(slot, at_s)
            for slot in cluster.slots
            if slot.program == program
        )
    return cluster.was_met(program, at_s, at_s)


def _check_requires(cluster: HistoryView, slot: Slot, run: Run, report: Report) -> None:
    at_s = run.start_s
    for name in cluster.required_programs(slot):
        others = (each for each in cluster.slots if each.program == name)
        if not _is_named(slot, name) and any(each.surplus.possibly_set(at_s) for each in others):
            continue  # an application is met without its surplus processes
        rule = cluster.configuration.programs.get(name, ProcessRule())
        runs = [each for each in cluster.history.runs if each.program == name]
        if not any(_may_seem_met(cluster, rule, each, runs, at_s) for each in runs):
            detail = f"{run} did not wait for {name}, which it requires"
            violation = Violation(Property.ORDER, "requires", at_s, detail)
            report.add(violation, partition(cluster, at_s, run.host))


def _may_seem_met(
    cluster: HistoryView, rule: ProcessRule, run: Run, runs: list[Run], at_s: float
) -> bool:
    """Return whether a run was ready, and the master did not have to know better by a time."""

    def is_known(of: Run, event_s: float) -> bool:
        lasting_s = cluster.deadlines.message_s  # a start may already be on its way
        hosts = (of.host,) if cluster.timeline.is_back(of.host, event_s) else ()
        return cluster.timeline.calm_after(event_s, *hosts, lasting_s=lasting_s) <= at_s

    if ready_s(rule, run) > at_s:
        return False
    if rule.wait_exit:
        repeats = (each for each in runs if each.start_s > run.end_s and rule.single)
        return not any(r.origin is Origin.AGENT and is_known(r, r.start_s) for r in repeats)
    return not is_known(run, min(run.stopping_s, run.end_s)) and not any(
        at_s < lapse.end_s and is_known(run, lapse.start_s) for lapse in run.lapses
    )


def _check_drain_waits(
    cluster: HistoryView, causes: Causes, slot: Slot, stopped: Run, report: Report
) -> None:
    """Check that a drain stops a program only when the one that it moved before is ready."""
    if not _is_drained(causes, slot, stopped) or cluster.is_colocated(slot):
        return
    at_s = stopped.stopping_s
    is_spread = cluster.configuration.applications[slot.application].is_spread
    if is_spread and slot.program not in cluster.configuration.indexes:
        return  # only the processes of a program with `numprocs` wait for each other
    for other in cluster.members(slot.application):
        for run in other.alive(at_s):
            moved = other.last_ended(run.start_s)
            if (
                moved is not None
                and _is_drained(causes, other, moved)
                and run is not stopped
                and (other.section.name == slot.section.name or not is_spread)
                and not cluster.is_manual(other, run)
                and run.start_s + cluster.deadlines.message_s < at_s
                and at_s < min(other.ready_s(run), other.overdue_s(run), run.stopping_s)
                and not cluster.timeline.has_fault(stopped.host, run.start_s, at_s)
            ):
                detail = f"a drain stopped {stopped} before {run} was ready"
                violation = Violation(Property.ORDER, "drain", at_s, detail)
                report.add(violation, partition(cluster, at_s, run.host, stopped.host))


def _is_drained(causes: Causes, slot: Slot, run: Run) -> bool:
    kinds = {cause.kind for cause in causes.of_stop.get(run, [])}
    return kinds == {Kind.DRAIN} and not slot.duplicates(run)


def _check_restart_limit(
    cluster: HistoryView, causes: Causes, slot: Slot, run: Run, report: Report
) -> None:
    """Check the number of health restarts of a program by one supervisord.

    The count of a service begins again with each start that is not a retry, and after the crash of
    a process that its host had stopped restarting. While it waits for `move_after`, it is restarted
    each time, and these restarts are not counted.
    """
    if not run.health_restarts:
        return

    earlier = [each for each in slot.runs if each.start_s <= run.start_s]
    fresh_s = [each.start_s for each in earlier if not causes.is_retry(each)]
    fresh_s += [each.end_s for each in earlier if each is not run and _crashed_when_left(each)]
    resets_s = [at_s for at_s in fresh_s if may_restart(cluster, slot, at_s)]
    counted_s = [
        restart.start_s
        for each in slot.runs
        if each.host == run.host
        for restart in each.health_restarts
        if run.start_s - HEALTH_RESTART_WINDOW_S < restart.start_s <= run.end_s
        if not may_be_waiting(cluster, slot, each, restart.start_s)
    ]

    for restart in run.health_restarts:
        at_s = restart.start_s
        boots_s = [
            fault.end_s
            for kind in (FaultKind.HOST_DOWN, FaultKind.ORPHANED)
            for fault in cluster.timeline.faults(kind, run.host)
            if fault.end_s <= at_s
        ]
        since_s = max([at_s - HEALTH_RESTART_WINDOW_S * (1 - CLOCK_DRIFT), *boots_s, *resets_s])
        if sum(since_s < each_s <= at_s for each_s in counted_s) > HEALTH_RESTARTS_MAX:
            detail = f"{run} was restarted by its host beyond the limit"
            report.add(Violation(Property.HEALTH, "restart-limit", at_s, detail))


def _crashed_when_left(run: Run) -> bool:
    """Return whether a run crashed by itself, after its host had used up its health restarts."""
    completed = [each for each in run.health_restarts if each.end_s < NEVER]
    was_left = len(completed) == len(run.health_restarts) >= SERVICE_RESTARTS_MAX
    return was_left and run.ending is Ending.CRASHED


def _check_stop_wins(cluster: HistoryView, slot: Slot, run: Run, report: Report) -> None:
    """Check that a health restart spawns no process once its host knows of a stop or `disable`."""
    for at_s in (restart.end_s for restart in run.health_restarts if restart.end_s < NEVER):
        if run.stopping_s < at_s or _has_received_stop(cluster, slot, run, at_s):
            detail = f"{run} was spawned again by its host, although it was stopped or disabled"
            report.add(Violation(Property.HEALTH, "after-stop", at_s, detail))


def _has_received_stop(cluster: HistoryView, slot: Slot, run: Run, at_s: float) -> bool:
    # The stop of an application does not count, because it waits for its turn in the sequence.
    message_s = cluster.deadlines.message_s
    return any(
        isinstance(write.source, Command)
        and write.source.action in (Action.STOP, Action.DISABLE)
        and cluster.timeline.calm_after(write.issued_s, run.host, lasting_s=message_s) < at_s
        and (winner := switch.certainly_set(max(at_s, write.acknowledged_s))) is not None
        and winner.source is write.source
        and winner.exemption is None
        for switch in (slot.stopped, slot.disabled)
        for write in switch.sets
    )
