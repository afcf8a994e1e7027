"""Checks that a failing service waits for `move_after`, and tells other checks how long it may.

Terms:

    stay      The consecutive runs of a service on one host.
    uptime    A period in which one process was ready, and passed its checks.
    excuse    A stopped required program, a pause or an update. The wait begins only after it.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from supvisors.domain.rules import RunningFailureStrategy
from tests.support.checker.failures import RESTARTING, WORKED_S, is_new_place, proof_time_s
from tests.support.checker.history import NEVER, Ending, Run
from tests.support.checker.report import Property, Report, Violation
from tests.support.checker.slots import HistoryView, Slot
from tests.support.checker.timeline import Period

#: At most this much of the time between two attempts counts for the wait.
BETWEEN_ATTEMPTS_MAX_S: Final = 30.0


# --- a service does not leave too early -------------------------------------------------------


def check_move_after(cluster: HistoryView, report: Report) -> None:
    """Check every change of a service's host that only its own failure can explain."""
    for slot in cluster.slots:
        for before, run in pairwise(slot.runs):
            if run.host == before.host or not _must_wait(cluster, slot, before, run.start_s):
                continue
            if _has_other_reason(cluster, slot, before, run):
                continue

            failing_s = _longest_failing_s(cluster, slot, before, run.start_s)
            wait = "never" if slot.rule.move_after is None else f"{slot.rule.move_after} s"
            detail = f"{run} has left {before.host} after failing there for {failing_s:.2f} s"
            detail += f", although move_after is {wait}"
            report.add(Violation(Property.NO_HARM, "moved-early", run.start_s, detail))


def leaves_after_wait(cluster: HistoryView, slot: Slot, before: Run, run: Run) -> bool:
    """Return whether a run may be the move at the end of a wait, which needs no back-off."""
    wait_s = slot.rule.move_after
    if not wait_s or run.host == before.host:
        return False

    for each in cluster.members(slot.application) if cluster.is_colocated(slot) else [slot]:
        last = _last_on(each, before.host, run.start_s)
        if last is not None and _failures_s(each, last, run.start_s):
            failing_s = _longest_failing_s(cluster, each, last, run.start_s)
            if failing_s + cluster.deadlines.message_s >= wait_s:
                return True
    return False


def _must_wait(cluster: HistoryView, slot: Slot, last: Run, at_s: float) -> bool:
    """Return whether the failures of a service certainly do not allow it to leave its host yet."""
    is_service = cluster.strategies(slot, 0.0, at_s) <= set(RESTARTING) and not slot.runs_once
    if not is_service or not _failures_s(slot, last, at_s):
        return False

    wait_s = slot.rule.move_after
    if wait_s is None:
        return True
    return (
        has_worked_there(cluster, slot, last)
        and _longest_failing_s(cluster, slot, last, at_s) + cluster.deadlines.message_s < wait_s
    )


def has_worked_there(cluster: HistoryView, slot: Slot, last: Run) -> bool:
    """Return whether a service has certainly worked during the stay that ends with a run."""
    stay = _stay(slot, last)

    # At its first start, or without a liveness check, it only has to be ready.
    was_ready = any(cluster.reported_s(run, slot.ready_s(run)) < run.end_s for run in stay)
    if was_ready and (stay[0] is slot.runs[0] or not slot.rule.liveness):
        return True
    return any(_proven_uptimes(cluster, slot, last))


def _longest_failing_s(cluster: HistoryView, slot: Slot, last: Run, at_s: float) -> float:
    """Return the time since the first failure of a stay, without the uptimes that prove it."""
    first_s = min(_failures_s(slot, last, at_s))
    uptimes = _proven_uptimes(cluster, slot, last)
    return at_s - first_s - sum(end_s - start_s for start_s, end_s in uptimes if start_s > first_s)


def _proven_uptimes(cluster: HistoryView, slot: Slot, last: Run) -> Iterator[Period]:
    """Yield the parts of a stay's uptimes that a master has seen, and that reach the proof time."""
    needed_s = proof_time_s(slot) + cluster.deadlines.message_s
    for start_s, end_s in _uptimes(slot, last):
        seen_s = cluster.timeline.calm_after(start_s, last.host, lasting_s=needed_s) - needed_s
        if seen_s + needed_s < end_s:
            # A later fault may bring a new master, which has not seen the beginning.
            is_calm = cluster.timeline.is_calm(seen_s, end_s)
            yield seen_s, end_s if is_calm else seen_s + needed_s


def _has_other_reason(cluster: HistoryView, slot: Slot, before: Run, run: Run) -> bool:
    """Return whether anything but its own failure may have taken a service to another host."""
    # It was working, or the master has not chosen between these two hosts.
    if not before.has_failed and cluster.works(slot, before, before.stopping_s):
        return True
    if cluster.is_manual(slot, run) or any(map(slot.duplicates, _stay(slot, before))):
        return True

    # A colocated application may have begun to stop for its move minutes earlier.
    members = cluster.members(slot.application) if cluster.is_colocated(slot) else [slot]
    lasts = [(each, last) for each in members if (last := _last_on(each, before.host, run.start_s))]
    stops_s = [last.stopping_s for _, last in lasts if last.ending is Ending.STOPPED_BY_AGENT]
    since_s = min(before.stopping_s, before.end_s, *stops_s)
    if not _can_take_start(cluster, slot, before.host, since_s, run.start_s):
        return True

    # An operator has named a host or a starting strategy.
    for command in (command for each in members for command in each.commands):
        is_recent = cluster.timeline.calm_after(command.issued_s) >= before.start_s
        if (command.is_move or command.starting) and is_recent and command.issued_s < run.start_s:
            return True

    # It was started by hand away from its colocated application, and now joins the others.
    if cluster.is_manual(slot, before):
        others = (each for other in members for each in other.alive(before.end_s))
        if any(
            cluster.place(slot, each.host) != cluster.place(slot, before.host) for each in others
        ):
            return True

    # The application follows a program that was started by hand, or that need not wait.
    for other in members:
        elsewhere = (each for each in other.alive(run.start_s) if each.host != before.host)
        if any(cluster.is_manual(other, each) or other.duplicates(each) for each in elsewhere):
            return True
    return any(
        _failures_s(other, last, run.start_s) and not _must_wait(cluster, other, last, run.start_s)
        for other, last in lasts
    )


def _can_take_start(
    cluster: HistoryView, slot: Slot, host: str, since_s: float, until_s: float
) -> bool:
    """Return whether a host could certainly have started a service again throughout a period."""
    timeline = cluster.timeline
    if not timeline.is_calm(since_s, until_s) or timeline.is_disturbed(host, since_s, until_s):
        return False
    if cluster.drained[host].possibly_set(since_s, until_s):
        return False

    # The master also counts the loading of the starts that are on their way.
    hosts_at = cluster.new_homes if cluster.is_colocated(slot) else cluster.fitting_hosts
    moments_s = (since_s, until_s, until_s + cluster.deadlines.message_s)
    return all(host in hosts_at(slot, at_s) for at_s in moments_s)


def _last_on(slot: Slot, host: str, at_s: float) -> Run | None:
    runs = [run for run in slot.runs if run.host == host and run.start_s < at_s]
    return runs[-1] if runs else None


# --- for how long it may stay -----------------------------------------------------------------


def may_stay_for_good(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether a service is on a sick host that no failure of its own makes it leave."""
    runs = [run for run in slot.runs if run.start_s <= at_s]
    if not runs or runs[-1].host not in cluster.sick_hosts(slot, at_s):
        return False

    # A drain or the loss of the host still moves it.
    host = runs[-1].host
    is_drained = cluster.drained[host].certainly_set(cluster.timeline.calm_after(at_s))
    if is_drained or not cluster.defines(host, slot, at_s):
        return False

    # Only a new home must be ready in time.
    was_ready_there = any(run.host == host and slot.ready_s(run) <= at_s for run in runs)
    is_new_home = not was_ready_there and is_new_place(cluster, slot, runs[-1])
    if _only_misses_readiness(runs[-1], at_s) and not is_new_home:
        return True
    if slot.rule.move_after is None or _may_have_bystander(cluster, slot, host, at_s):
        return True
    return _is_required_stopped(cluster, slot, at_s, at_s)


def bystanders(cluster: HistoryView, slot: Slot) -> list[Slot]:
    """Return the services that the failure of a program must not stop while they work."""
    if not slot.rule.spares_others or not cluster.is_colocated(slot):
        return []

    members = cluster.members(slot.application)
    dependents = {slot.program}
    for _ in members:
        dependents |= {e.program for e in members if dependents & {*cluster.required_programs(e)}}
    return [each for each in members if each.program not in dependents and not each.rule.wait_exit]


def _may_have_bystander(cluster: HistoryView, slot: Slot, host: str, at_s: float) -> bool:
    for other in bystanders(cluster, slot):
        last = _last_on(other, host, at_s)
        if last is None:
            continue

        # One that fails there too counts only until its own wait is over.
        if host in cluster.sick_hosts(other, at_s) and _failures_s(other, last, at_s):
            wait_s = (other.rule.move_after or 0) + cluster.settle_s(at_s)
            if _longest_failing_s(cluster, other, last, at_s) > wait_s:
                continue

        has_ended = last.ending is Ending.COMPLETED or other.section.is_exit_final
        if last.is_alive(at_s) or not has_ended:
            return True
    return False


def _only_misses_readiness(run: Run, at_s: float) -> bool:
    """Return whether a process is left to become ready, like a database during a long recovery."""
    is_late = run.late_s < NEVER and at_s < run.passed_s
    return is_late and run.is_alive(at_s) and not run.health_restarts and not run.crashes_s


def longest_wait_s(cluster: HistoryView, slot: Slot, at_s: float) -> float:
    """Return for how long `move_after` may keep a service on a sick host."""
    ready_on = {run.host for run in slot.runs if slot.ready_s(run) <= at_s}
    if not ready_on & cluster.sick_hosts(slot, at_s):
        return 0.0

    # Only a part of a long back-off counts.
    slowdown = max(1.0, slot.longest_pause_s(at_s) / BETWEEN_ATTEMPTS_MAX_S)
    is_slowed = RunningFailureStrategy.RESTART_APPLICATION in cluster.strategies(slot, at_s)
    return (slot.rule.move_after or 0.0) * (slowdown if is_slowed else 1.0)


def may_be_waiting(cluster: HistoryView, slot: Slot, run: Run, at_s: float) -> bool:
    """Return whether a service that fails at a time may still have to be retried in place."""
    if not slot.rule.single or cluster.strategies(slot, 0.0, at_s).isdisjoint(RESTARTING):
        return False
    if slot.rule.move_after is None or _may_have_bystander(cluster, slot, run.host, at_s):
        return True

    # The wait is certainly over if the service has done nothing but fail for that long.
    since_s = at_s - slot.rule.move_after
    if _may_be_excused(cluster, slot, min(since_s, run.start_s), at_s):
        return True
    if not slot.rule.move_after:
        return False

    gaps = ((a.end_s, b.start_s) for a, b in pairwise(_stay(slot, run)))
    breaks_s = [end_s for start_s, end_s in gaps if end_s - start_s > BETWEEN_ATTEMPTS_MAX_S]
    breaks_s += [end_s for start_s, end_s in _uptimes(slot, run) if end_s - start_s >= WORKED_S]
    known_s = min(_failures_s(slot, run, at_s), default=NEVER) + cluster.deadlines.message_s
    return since_s < known_s or any(since_s < each_s <= at_s for each_s in breaks_s)


def _may_be_excused(cluster: HistoryView, slot: Slot, since_s: float, until_s: float) -> bool:
    history = cluster.history
    periods = [(each.began_s, each.ended_s) for each in history.deployments]
    for pause in history.pauses:
        if pause.application == slot.application:
            periods.append((pause.period.start_s, pause.period.end_s))
    if any(start_s <= until_s and since_s <= end_s for start_s, end_s in periods):
        return True
    return _is_required_stopped(cluster, slot, since_s, until_s)


def _is_required_stopped(cluster: HistoryView, slot: Slot, since_s: float, until_s: float) -> bool:
    """Return whether another program of the application is required, and may be stopped."""
    others = (each for each in cluster.members(slot.application) if each is not slot)
    return any(
        each.rule.required and each.stopped.possibly_set(since_s, until_s) for each in others
    )


# --- what a service has done on its host ------------------------------------------------------


def _stay(slot: Slot, last: Run) -> list[Run]:
    """Return the consecutive runs on one host that end with a run.

    A second copy elsewhere does not interrupt them, if it has ended before the copy on this host.
    """
    stay: list[Run] = []
    for run in slot.runs[: slot.runs.index(last) + 1]:
        if run.host == last.host:
            stay.append(run)
        elif stay and run.end_s >= stay[-1].end_s:
            stay = []
    return stay


def _failures_s(slot: Slot, last: Run, until_s: float) -> list[float]:
    """Return when a process of a stay has crashed, failed to start or failed a check."""
    times_s = []
    for run in _stay(slot, last):
        times_s += [*run.crashes_s, slot.overdue_s(run)]
        times_s += [each.start_s for each in run.health_restarts]

        # A process is not ready either while it is being stopped.
        times_s += [each.start_s for each in run.lapses if each.start_s < run.stopping_s]
        if run.has_failed:
            times_s.append(run.end_s)
    return [at_s for at_s in times_s if at_s <= until_s]


def _uptimes(slot: Slot, last: Run) -> Iterator[Period]:
    for run in _stay(slot, last):
        ready_s = slot.ready_s(run)
        over_s = min(run.stopping_s, run.end_s)
        ends_s = [over_s, *run.crashes_s, *run.respawns_s, *(each.start_s for each in run.lapses)]

        # Without a check, the history does not show when a later process became ready.
        has_check = slot.rule.readiness or slot.rule.liveness
        later_s = [each.end_s for each in run.lapses] if has_check else run.respawns_s
        for start_s in (each_s for each_s in (ready_s, *later_s) if ready_s <= each_s < over_s):
            yield start_s, min(end_s for end_s in ends_s if end_s > start_s)
