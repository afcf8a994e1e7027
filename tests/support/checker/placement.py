"""Checks colocated applications, `apart`, LOCAL, and the strategies that end the cluster."""

from __future__ import annotations

from supvisors.domain.rules import RunningFailureStrategy, StartingStrategy
from tests.support.checker.causes import Causes, Kind
from tests.support.checker.history import NEVER, Action, Command, Ending, Run
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.safety import agent_starts, partition
from tests.support.checker.slots import HistoryView, Slot


def check_placement(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check the host of every start by the master, and that a crash has ended the cluster."""
    for slot, run in agent_starts(cluster):
        if slot.rule.single and not cluster.is_manual(slot, run):
            if not _repeats_manual_start(cluster, slot, run):
                _check_home(cluster, slot, run, report)
                _check_apart(cluster, slot, run, report)
            _check_local(cluster, causes, slot, run, report)
    for slot in cluster.slots:
        if slot.rule.running_failure_strategy is RunningFailureStrategy.SHUTDOWN:
            for run in slot.runs:
                _check_shutdown(cluster, slot, run, report)


def _repeats_manual_start(cluster: HistoryView, slot: Slot, run: Run) -> bool:
    """Return whether a run replaces a manual one on the same host, which no master had recorded.

    The operator has chosen that host, and a manual start ignores the home and `apart`.
    """
    earlier = [each for each in slot.runs if each.start_s < run.start_s]
    if not earlier or earlier[-1].host != run.host or not cluster.is_manual(slot, earlier[-1]):
        return False
    return earlier[-1].end_s < cluster.timeline.calm_after(earlier[-1].start_s)


def _finishes_during_shutdown(cluster: HistoryView, slot: Slot, run: Run, at_s: float) -> bool:
    """Return whether a run is a busy, optional worker that is stopping during a shutdown."""
    is_slow = slot.section.stop_wait_s > cluster.deadlines.stop_timeout_s
    is_optional = slot.rule.has_failover and not (slot.rule.required or slot.rule.wait_exit)
    if not (is_slow and is_optional and run.stopping_s <= at_s):
        return False

    # Its stop may have begun for another reason, before the shutdown.
    neighbours = (each for other in cluster.slots for each in other.runs if each.host == run.host)
    return any(
        each.ending is Ending.SHUT_DOWN and run.start_s <= each.stopping_s <= at_s
        for each in neighbours
    )


def _check_home(cluster: HistoryView, slot: Slot, run: Run, report: Report) -> None:
    """Check that a colocated program starts where another program of its application is alive."""
    if not cluster.is_colocated(slot):
        return
    at_s = run.start_s
    others = [
        (member, other)
        for member in cluster.members(slot.application)
        for other in member.runs
        if member is not slot and other.start_s <= at_s
    ]
    alive = [
        (member, other)
        for member, other in others
        if other.is_alive(at_s) and not _finishes_during_shutdown(cluster, member, other, at_s)
    ]
    place = cluster.place(slot, run.host)
    # The start may have been decided while a program that has just ended was still there.
    recent = (other for _, other in others if cluster.reported_s(other, other.end_s) >= at_s)
    if not alive or any(cluster.place(slot, other.host) == place for other in recent):
        return
    hosts = [other.host for _, other in alive]
    is_unknown = all(
        cluster.is_manual(member, other)
        and at_s < cluster.reported_s(other, other.start_s) + cluster.deadlines.message_s
        for member, other in alive
    )
    exemption = Exemption.MANUAL_START if is_unknown else partition(cluster, at_s, run.host, *hosts)
    detail = f"{run} was started away from {alive[0][1]}"
    report.add(Violation(Property.PLACEMENT, "split", at_s, detail), exemption)


def _check_apart(cluster: HistoryView, slot: Slot, run: Run, report: Report) -> None:
    """Check that a program does not start on a node on which a partner is alive."""
    at_s = run.start_s
    for partner in cluster.partners(slot):
        for other in partner.alive(at_s):
            if cluster.node(other.host) != cluster.node(run.host):
                continue
            exemption = partition(cluster, at_s, run.host, other.host)
            known_s = cluster.reported_s(other, other.start_s) + cluster.deadlines.message_s
            if cluster.is_manual(partner, other) and at_s < known_s:
                exemption = Exemption.MANUAL_START
            detail = f"{run} was started on the node of {other}"
            report.add(Violation(Property.PLACEMENT, "not-apart", at_s, detail), exemption)


def _check_local(
    cluster: HistoryView, causes: Causes, slot: Slot, run: Run, report: Report
) -> None:
    """Check that LOCAL uses the operator's host for a command, and the same host for a recovery."""
    is_local = cluster.starting_strategy(slot) is StartingStrategy.LOCAL
    hosts = set()
    for cause in causes.current(slot, run.start_s):
        source = cause.source
        if isinstance(source, Command) and cluster.is_local(slot, source):
            hosts.add(source.host)
        elif cause.kind is Kind.REPLACEMENT and is_local and _has_failed(cluster, slot, source):
            assert isinstance(source, Run)
            hosts.update(each.host for each in (source, *slot.duplicates(source)))
        else:
            return  # this cause allows any host
    if hosts and run.host not in hosts:
        detail = f"LOCAL allows only {', '.join(sorted(hosts))} for {run}"
        violation = Violation(Property.PLACEMENT, "not-local", run.start_s, detail)
        report.add(violation, partition(cluster, run.start_s, run.host, *hosts))


def _has_failed(cluster: HistoryView, slot: Slot, source: Command | Run | None) -> bool:
    """Return whether the source of a cause is a run that was known to work, and then failed."""
    return (
        isinstance(source, Run)
        and source.ending in (Ending.CRASHED, Ending.POWER_LOST)
        and cluster.reported_s(source, slot.ready_s(source)) <= source.end_s
        and not any(  # the start after an update is not a recovery
            each.host == source.host and each.ending is Ending.UPDATED
            for each in cluster.history.installations
            if each.end_s >= source.start_s
        )
    )


def _check_shutdown(cluster: HistoryView, slot: Slot, run: Run, report: Report) -> None:
    """Check that a crash has ended every supervisord."""
    at_s = run.end_s
    since_s = at_s - cluster.deadlines.stop_s
    commands = (c for c in slot.commands if c.action is not Action.END_CLUSTER)
    if (
        run.ending is not Ending.CRASHED
        or run.host not in slot.hosts
        or slot.rule.wait_exit
        or slot.duplicates(run)
        or slot.stopped.possibly_set(at_s)
        or slot.may_be_held(at_s)
        or any(since_s <= each.issued_s <= at_s + cluster.deadlines.message_s for each in commands)
    ):
        return
    installations = cluster.history.installations
    if all(each.end_s == NEVER for each in installations if each.start_s <= at_s < each.end_s):
        detail = f"SHUTDOWN of {run} has not ended the cluster"
        report.add(cluster.overdue(Property.CONVERGENCE, "strategy-ignored", detail))
