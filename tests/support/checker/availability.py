"""Checks the promise that a service comes back without an operator.

If a service is wanted, a quorum exists, and the service can work on an allowed host, then exactly
one copy works within a bounded time. This also holds while a host stays off or sick. On a
sick host, that time includes `move_after`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from supvisors.domain.rules import ConciliationStrategy, StartingStrategy
from tests.support.checker.causes import Causes, Kind, stops_application
from tests.support.checker.convergence import follows_unfinished_update, is_held_up
from tests.support.checker.failures import RESTARTING, conciliations, may_be_given_up
from tests.support.checker.health import HEALTH_RESTART_WINDOW_S
from tests.support.checker.history import Action, Ending, FaultKind, Origin
from tests.support.checker.move_after import longest_wait_s, may_stay_for_good
from tests.support.checker.no_harm import PEACE_S
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.slots import HistoryView, Slot

_UPDATES: Final = {Ending.UPDATED, Ending.UNFINISHED_UPDATE}


def check_availability(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check every service in every period in which nothing new happens to the cluster."""
    for start_s, end_s in _steady_periods(cluster):
        moments_s = sorted({start_s, end_s, *_changes_s(cluster, start_s, end_s)})
        for slot in cluster.slots:
            if not slot.rule.wait_exit and cluster.strategies(slot, end_s) <= set(RESTARTING):
                _check_service(cluster, causes, slot, moments_s, report)


def _steady_periods(cluster: HistoryView) -> Iterator[tuple[float, float]]:
    """Yield the periods between injected events in which a quorum of hosts is up and in contact."""
    history = cluster.history
    events_s = {0.0, cluster.now_s}
    events_s.update(command.issued_s for command in history.commands)
    events_s.update(change.at_s for change in history.rules_changes)
    events_s.update(run.start_s for run in history.runs if run.origin is not Origin.AGENT)
    for periods in (history.faults, history.breakdowns, history.installations):
        events_s.update(at_s for each in periods for at_s in (each.start_s, each.end_s))
    for start_s, end_s in pairwise(sorted(at_s for at_s in events_s if at_s <= cluster.now_s)):
        faults = [fault for fault in history.faults if fault.start_s <= start_s < fault.end_s]
        voters = history.voters_at(start_s)
        up = set(voters).difference(*(fault.hosts for fault in faults))
        if (
            (end_s == cluster.now_s or end_s - start_s > cluster.deadlines.settle_s)
            and all(fault.kind is FaultKind.HOST_DOWN for fault in faults)
            and len(up) >= cluster.configuration.quorum_of(voters)
        ):
            yield start_s, end_s


def _changes_s(cluster: HistoryView, start_s: float, end_s: float) -> Iterator[float]:
    for run in cluster.history.runs:
        times_s = [run.start_s, run.running_s, run.passed_s, run.stopping_s, run.end_s]
        times_s += [at_s for lapse in run.lapses for at_s in (lapse.start_s, lapse.end_s)]
        yield from (at_s for at_s in times_s if start_s < at_s < end_s)


def _check_service(
    cluster: HistoryView, causes: Causes, slot: Slot, moments_s: list[float], report: Report
) -> None:
    since_s = moments_s[0]
    for at_s, next_s in pairwise(moments_s):
        working = (run for run in slot.alive(at_s) if cluster.works(slot, run, at_s))
        copies = [run for run in working if at_s < run.stopping_s]
        is_owed = len(copies) != 1 and _is_owed(cluster, causes, slot, at_s)
        hosts = _usable_hosts(cluster, slot, at_s) if is_owed else []
        if not hosts:
            since_s = next_s
            continue
        due_s = since_s + _bound_s(cluster, slot, hosts, since_s, at_s)
        if next_s > due_s or next_s == cluster.now_s:
            detail = f"{len(copies)} copies of {slot} have worked since {since_s:.2f} s"
            detail += f", although it can work on {', '.join(hosts)}"
            kind = "several-copies" if copies else "down"
            violation = Violation(
                Property.AVAILABILITY, kind, min(due_s, next_s), detail, is_open=next_s <= due_s
            )
            report.add(violation, _exemption(cluster, slot, at_s))
            return


def _is_owed(cluster: HistoryView, causes: Causes, slot: Slot, at_s: float) -> bool:
    """Return whether a service is wanted, and nothing that takes precedence applies to it."""
    if not slot.stopped.certainly_cleared(at_s) or slot.may_be_held(at_s):
        return False
    alive = slot.alive(at_s)
    if _awaits_slow_stop(cluster, causes, slot, at_s) or _awaits_confirm_off(cluster, slot, at_s):
        return False
    if len(alive) > 1:
        return cluster.resolves_by_default(slot, alive)
    for run in [] if alive else cluster.last_runs(slot, at_s):
        final = {ConciliationStrategy.STOP} & conciliations(cluster, slot, run)
        if run.ending is Ending.COMPLETED or (run.ending is Ending.STOPPED_BY_AGENT and final):
            return False
        if slot.section.is_exit_final and run.has_failed:
            return False
        if stops_application(slot) and run.has_failed and slot.ready_s(run) > run.end_s:
            return False
    if may_stay_for_good(cluster, slot, at_s):
        return False
    return not may_be_given_up(cluster, slot, at_s) and not is_held_up(cluster, causes, slot, at_s)


def _awaits_confirm_off(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether an application's host vanished after a shutdown had broken the quorum.

    The host then had a standing permit, so only `resume --confirm-off` replaces its programs.
    """
    history = cluster.history
    members = cluster.members(slot.application) if cluster.is_colocated(slot) else [slot]
    for run in filter(None, (each.last_ended(at_s) for each in members)):
        faults = [each for each in history.faults if each.start_s <= run.end_s < each.end_s]
        if not any(f.hosts == (run.host,) and at_s < f.end_s for f in faults):
            continue

        voters = history.voters_at(run.end_s)
        others = [each for each in faults if each.hosts != (run.host,)]
        away = {f.hosts[0] for f in others if len(f.hosts) == 1}
        has_shut_down = any(
            each.ending is Ending.SHUT_DOWN and (each.host,) == f.hosts and each.end_s == f.start_s
            for each in history.installations
            for f in others
            if each.host in voters
        )
        is_broken = len(set(voters) - away) < cluster.configuration.quorum_of(voters)
        if run.ending is Ending.POWER_LOST and has_shut_down and is_broken:
            return True
    return False


def _awaits_slow_stop(cluster: HistoryView, causes: Causes, slot: Slot, at_s: float) -> bool:
    """Return whether a slot waits for its old copy, or for a stop of its own restart or move."""
    runs = [run for each in cluster.members(slot.application) for run in each.alive(at_s)]
    last = slot.last_ended(at_s)
    commands = cluster.history.commands
    cluster_stops_s = [each.issued_s for each in commands if each.action is Action.END_CLUSTER]
    for slow in (run for run in cluster.history.slow_stops(at_s) if run.is_alive(at_s)):
        found = causes.of_stop.get(slow, [])
        if slow in slot.runs or any(c.restarts and c.source in slot.commands for c in found):
            return True
        # A restart of the cluster also waits for the stops that began before it.
        if any(slow.stopping_s <= issued_s <= at_s for issued_s in cluster_stops_s):
            return True
        if slow not in runs:
            continue
        # Supervisor replaces a group only after all its processes have ended.
        is_updated = (
            last is not None
            and last.host == slow.host
            and last.ending in _UPDATES
            and (slow.ending in _UPDATES or slow.stopping_s <= last.stopping_s)
        )
        is_restarted = any(c.restarts and c.kind is not Kind.PROGRAM_COMMAND for c in found)
        # A colocated application changes its home only after all its processes have ended.
        is_leaving = cluster.is_colocated(slot) and (
            cluster.drained[slow.host].possibly_set(slow.stopping_s, at_s)
            or slow.host in cluster.sick_hosts(slot, at_s)
            or all(run.stopping_s <= at_s for run in runs)
        )
        if is_updated or is_restarted or is_leaving:
            return True
    return False


def _usable_hosts(cluster: HistoryView, slot: Slot, at_s: float) -> list[str]:
    """Return the allowed hosts on which a service can work."""
    sick = cluster.sick_hosts(slot, at_s)
    hosts = cluster.fitting_hosts(slot, at_s, sick)
    is_local = cluster.starting_strategy(slot) is StartingStrategy.LOCAL  # it never moves
    is_local |= bool(cluster.local_hosts(slot, at_s))  # nor does a start that is still due
    if is_local or not (sick and cluster.is_colocated(slot)):
        return hosts
    members = cluster.members(slot.application)
    is_alone = not any(each.alive(at_s) for each in members if each is not slot)
    is_tied = any(each.rule.required and each.stopped.possibly_set(at_s) for each in members)
    is_needed = slot.rule.required or (is_alone and not _predates_a_stop(cluster, slot, at_s))
    if is_tied or not is_needed:  # its application does not move for it
        return [] if is_alone else hosts
    sick = sick.union(*(cluster.sick_hosts(each, at_s) for each in members if each.rule.required))
    homes = cluster.new_homes(slot, at_s)
    return [host for host in homes if host not in sick and cluster.defines(host, slot, at_s)]


def _predates_a_stop(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether a service has been failing since before an operator stopped another one.

    See the second situation under "Colocated applications" in docs/behaviour.md.
    """
    for member in cluster.members(slot.application):
        stopped = member.last_ended(at_s)
        if member is slot or stopped is None or not member.stopped.possibly_set(at_s):
            continue

        had_failed = any(run.has_failed and run.end_s < stopped.stopping_s for run in slot.runs)
        later = (r for r in slot.runs if slot.ready_s(r) <= at_s and r.end_s > stopped.stopping_s)
        if had_failed and not any(cluster.works(slot, run, slot.ready_s(run)) for run in later):
            return True
    return False


def _bound_s(
    cluster: HistoryView, slot: Slot, hosts: list[str], since_s: float, at_s: float
) -> float:
    """Return how long the cluster may take. It can find a sick host only by trying that host."""
    bound_s = cluster.settle_s(at_s) + longest_wait_s(cluster, slot, at_s)
    bound_s += cluster.deadlines.sick_host_s * len(cluster.sick_hosts(slot, at_s))
    bound_s += _peace_s(cluster, slot, hosts, since_s)
    # A check that has failed on every host may be wrong, so the cluster tries only rarely.
    unhealthy = {run.host for run in slot.runs if run.health_restarts and run.start_s <= at_s}
    failed = {r.host for r in slot.runs if r.ending is Ending.START_FAILED and r.end_s <= at_s}
    is_left_running = any(run.host in unhealthy for run in slot.alive(since_s))
    tried = unhealthy | failed if is_left_running else unhealthy
    return bound_s + (HEALTH_RESTART_WINDOW_S if tried.issuperset(hosts) else 0.0)


def _peace_s(cluster: HistoryView, slot: Slot, hosts: list[str], since_s: float) -> float:
    """Return how long an application may stay on a sick host, after it has tried the others."""
    if not (cluster.is_colocated(slot) and cluster.sick_hosts(slot, since_s)):
        return 0.0
    members = cluster.members(slot.application)
    failed = [r for s in members for r in s.runs if r.has_failed or s.overdue_s(r) < r.end_s]
    tried = {cluster.place(slot, run.host) for run in failed}
    is_disruptive = any(
        run.end_s > since_s or (each.section.is_one_shot and run.ending is Ending.COMPLETED)
        for each in members
        for run in each.runs
        if each is not slot and not run.has_failed
    )
    if not is_disruptive or any(cluster.place(slot, host) not in tried for host in hosts):
        return 0.0
    # A pause that doubles exceeds the sum of the earlier ones by its first length.
    return PEACE_S + max(0.0, since_s - min(run.start_s for run in failed))


def _exemption(cluster: HistoryView, slot: Slot, at_s: float) -> Exemption | None:
    last = slot.last_ended(at_s)
    if last is not None and follows_unfinished_update(cluster, slot, last) and not slot.alive(at_s):
        return Exemption.UNFINISHED_UPDATE
    request = slot.stopped.certainly_cleared(at_s)
    return request.exemption if request else None
