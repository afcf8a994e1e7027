"""Checks the promise that the cluster is never worse than plain Supervisor.

A fault of one program does not interrupt another, unless the rules say that the application depends
on it and have a `move_after`, or the application has yet to come up on a new host. Even then, the
cluster tries each other host only once before it leaves the healthy programs alone.
"""

from __future__ import annotations

from typing import Final

from supvisors.domain.rules import RunningFailureStrategy
from tests.support.checker.causes import Cause, Causes, Kind
from tests.support.checker.failures import has_worked, is_new_place, lasting_hangs
from tests.support.checker.history import Ending, Origin, Run, application_of
from tests.support.checker.move_after import bystanders, has_worked_there
from tests.support.checker.report import Property, Report, Violation
from tests.support.checker.slots import HistoryView, Slot

#: A program is driven from the same host at most once in this time.
PEACE_S: Final = 600.0
#: With these, the rules ask for an interruption after every fault.
_INTERRUPTING: Final = {
    RunningFailureStrategy.RESTART_APPLICATION,
    RunningFailureStrategy.STOP_APPLICATION,
}


def check_no_harm(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check every stop of a healthy program that only the fault of another can explain."""
    for slot in cluster.slots:
        left_s: dict[str, float] = {}
        for run in slot.runs:
            faults = _faults_behind(cluster, causes, slot, run)
            if not faults:
                continue
            at_s = run.stopping_s
            detail = f"{run} was stopped for a fault of {faults[-1][1]}"
            if not any(_may_interrupt(cluster, *fault, at_s) for fault in faults):
                report.add(Violation(Property.NO_HARM, "interrupted", at_s, detail))
            elif all(_must_spare(cluster, *fault, slot, run) for fault in faults):
                report.add(Violation(Property.NO_HARM, "bystander", at_s, detail))
            before_s = left_s.get(run.host, -PEACE_S)
            if at_s < before_s + PEACE_S and not _is_fresh_start(cluster, slot, before_s, at_s):
                detail += f", although it had already left that host at {before_s:.2f} s"
                report.add(Violation(Property.NO_HARM, "repeated", at_s, detail))
            left_s[run.host] = at_s


def _may_interrupt(cluster: HistoryView, slot: Slot, faulty: Run, at_s: float) -> bool:
    """Return whether a fault still lasts, and is that of a required program or of a new place."""
    if not cluster.is_colocated(slot) or has_worked(cluster, slot, faulty.end_s, at_s):
        return False
    return slot.rule.required or is_new_place(cluster, slot, faulty)


def _must_spare(cluster: HistoryView, slot: Slot, faulty: Run, other: Slot, stopped: Run) -> bool:
    """Return whether a program without a written `move_after` had to leave another one alone."""
    if other not in bystanders(cluster, slot) or not has_worked_there(cluster, slot, faulty):
        return False

    # The other one may have been failing too, or the host may have been to blame.
    at_s = stopped.stopping_s
    is_sound = not other.failure_count(at_s) and not stopped.crashes_s and not stopped.lapses
    is_sound |= has_worked(cluster, other, stopped.start_s, at_s) and not stopped.lapses
    failed_s = min(faulty.end_s, at_s)
    return is_sound and not cluster.timeline.is_disturbed(stopped.host, failed_s, at_s)


def _faults_behind(
    cluster: HistoryView, causes: Causes, slot: Slot, run: Run
) -> list[tuple[Slot, Run]]:
    """Return the faulty runs of other programs, if nothing else explains a healthy run's stop."""
    at_s = run.stopping_s
    if run.ending is not Ending.STOPPED_BY_AGENT or not cluster.works(slot, run, at_s):
        return []
    members = cluster.members(slot.application)
    found = [cause for cause in causes.of_stop[run] if not _is_over(cluster, slot, run, cause)]
    sources = [cause.source for cause in found]
    if any(slow in sources for slow in cluster.history.slow_stops(at_s) if slow.end_s <= at_s):
        return []  # the move began with that stop, which is checked instead
    failures = [failure for member in members for failure in causes.failures[member]]
    failures += lasting_hangs(cluster, slot.application)
    if any(cause.kind is not Kind.APPLICATION_STRATEGY for cause in found) or any(
        failure.run in sources and failure.strategy in _INTERRUPTING for failure in failures
    ):
        return []
    return [
        (other, each)
        for other in members
        for each in other.runs
        if each in sources or (each.has_failed and run.start_s <= each.end_s <= at_s)
        if other is not slot
    ]


def _is_over(cluster: HistoryView, slot: Slot, run: Run, cause: Cause) -> bool:
    """Return whether a cause is a failover that has started a run, and so cannot also stop it."""
    return (
        cause.kind is Kind.ORDERED_FAILOVER
        and cause.at_s < run.start_s
        and not cluster.is_manual(slot, run)
        and not cluster.timeline.is_disturbed(run.host, run.start_s, run.stopping_s)
    )


def _is_fresh_start(cluster: HistoryView, slot: Slot, since_s: float, until_s: float) -> bool:
    """Return whether an operator or a host's fault has changed the situation in a period."""
    members = cluster.members(slot.application)
    times_s = [command.issued_s for member in members for command in member.commands]
    times_s += [
        r.start_s for member in members for r in member.runs if r.origin is not Origin.AGENT
    ]
    for each in cluster.history.installations:
        if application_of(each.program) == slot.application:
            times_s += [each.start_s, each.end_s]
    times_s += [w.issued_s for each in cluster.drained.values() for w in each.sets + each.clears]
    times_s += [loss.at_s for loss in cluster.history.losses]
    return any(at_s <= until_s and since_s <= cluster.timeline.calm_after(at_s) for at_s in times_s)
