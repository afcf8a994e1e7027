"""Finds the events to which a failure strategy applies, and those that restart an application."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from supvisors.domain.rules import START_ALLOWANCE_S, ConciliationStrategy, RunningFailureStrategy
from tests.support.checker.history import NEVER, Action, Ending, FaultKind, Origin, Run
from tests.support.checker.report import Exemption
from tests.support.checker.slots import HistoryView, Slot

RESTARTING: Final = (
    RunningFailureStrategy.RESTART_PROCESS,
    RunningFailureStrategy.RESTART_APPLICATION,
)
HOST_ENDINGS: Final = (Ending.POWER_LOST, Ending.SHUT_DOWN)
#: A program that has worked for this long has shown that it can work on its host.
WORKED_S: Final = 30.0


@dataclass(frozen=True)
class Failure:
    """An event after which the master may apply the running failure strategy of a slot.

    Attributes:
        is_loss: the host failed, and not the program.
        exemption: set if the run had really ended in another way, which the master did not know.
    """

    slot: Slot
    run: Run
    at_s: float
    is_loss: bool
    exemption: Exemption | None = None
    strategy: RunningFailureStrategy = RunningFailureStrategy.CONTINUE


def may_restart(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether a slot may have a restarting strategy when the master sees an event."""
    known_s = cluster.timeline.calm_after(at_s)
    return not cluster.strategies(slot, at_s, known_s).isdisjoint(RESTARTING)


def must_restart(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether a slot has a restarting strategy from a time on."""
    return cluster.strategies(slot, at_s, NEVER).issubset(RESTARTING)


def is_new_place(cluster: HistoryView, slot: Slot, run: Run) -> bool:
    """Return whether a run's fault may be that of a place to which its application has just moved.

    An explicit `required = false` means that the application does without the program anywhere.
    """
    at_s = min(slot.overdue_s(run), run.end_s)
    arrived_s = _arrival_s(cluster, slot, run.host, at_s)
    if arrived_s == NEVER or has_worked(cluster, slot, arrived_s, at_s):
        return False
    return slot.rule.required or (
        slot.rule.infers_required and not _was_failing(cluster, slot, arrived_s)
    )


def _arrival_s(cluster: HistoryView, slot: Slot, host: str, at_s: float) -> float:
    """Return when a slot's application came to a host from another place, or `NEVER`."""
    place = cluster.place(slot, host)
    members = cluster.members(slot.application)
    runs = [each for member in members for each in member.runs if each.start_s <= at_s]
    away_s = [each.start_s for each in runs if cluster.place(slot, each.host) != place]
    if not away_s:
        return NEVER
    return min((each.start_s for each in runs if each.start_s > max(away_s)), default=at_s)


def proof_time_s(slot: Slot) -> float:
    """Return for how long a process must work to show that it can work on its host."""
    needed_s = WORKED_S
    if check := slot.rule.liveness:  # it takes this long to show that a process does not work
        needed_s += check.within_s or START_ALLOWANCE_S
        needed_s += check.failures * (check.period_s + check.timeout_s)
    return needed_s


def has_worked(cluster: HistoryView, slot: Slot, since_s: float, until_s: float) -> bool:
    """Return whether a process that began in a period has worked for the proof time in it."""
    needed_s = proof_time_s(slot) + cluster.deadlines.message_s
    for run in (run for run in slot.runs if run.start_s >= since_s):
        ready_s = slot.ready_s(run)
        ends_s = [until_s, run.stopping_s, run.end_s, *(lapse.start_s for lapse in run.lapses)]
        ends_s += [at_s for at_s in run.respawns_s if at_s > ready_s]
        if cluster.timeline.calm_after(ready_s, run.host, lasting_s=needed_s) < min(ends_s):
            return True
    return False


def _was_failing(cluster: HistoryView, slot: Slot, moved_s: float) -> bool:
    """Return whether a program was known to fail before a move, and no new place was to blame."""
    runs = [run for run in slot.runs if run.start_s < moved_s]
    failed = [
        run
        for run in runs
        if run.ending is Ending.START_FAILED or (run.has_failed and run is not runs[-1])
        if run.end_s < moved_s and not run.health_restarts
        if not cluster.timeline.has_fault(
            run.host, run.end_s, min(moved_s, cluster.reported_s(run, run.end_s))
        )
    ]
    if not failed or is_new_place(cluster, slot, failed[-1]):
        return False
    # An operator's start or an update may follow a repair.
    since_s = failed[-1].start_s
    requests_s = [command.issued_s for command in slot.commands]
    requests_s += [run.start_s for run in runs if run.origin is not Origin.AGENT]
    requests_s += updates_s(cluster, failed[-1])
    return failed[-1].host in cluster.sick_hosts(slot, moved_s) and not any(
        at_s <= moved_s and since_s <= cluster.timeline.calm_after(at_s) for at_s in requests_s
    )


def departures(cluster: HistoryView, application: str) -> Iterator[Failure]:
    """Yield the failures for which a colocated application may leave its home."""
    for slot in filter(cluster.is_colocated, cluster.members(application)):
        for run in slot.runs:
            if not (run.has_failed and may_restart(cluster, slot, run.end_s)):
                continue
            if slot.rule.required or is_new_place(cluster, slot, run):
                yield Failure(slot, run, min(run.stopping_s, run.end_s), is_loss=False)


def late_arrivals(cluster: HistoryView, application: str) -> Iterator[Failure]:
    """Yield the missed readiness deadlines for which an application may leave a new home."""
    for slot in filter(cluster.is_colocated, cluster.members(application)):
        for run in slot.runs:
            at_s = slot.overdue_s(run)
            is_late = at_s < run.end_s and may_restart(cluster, slot, at_s)
            if is_late and is_new_place(cluster, slot, run):
                yield Failure(slot, run, at_s, is_loss=False)


def lasting_hangs(cluster: HistoryView, application: str) -> Iterator[Failure]:
    """Yield the lasting hangs for which a whole application may move or restart."""
    for slot in cluster.members(application):
        is_vital = cluster.is_colocated(slot) and slot.rule.required
        for run in (run for run in slot.runs if leaves_hung(cluster, slot, run)):
            # The programs before it in the stop order have stopped first.
            began_s = max(run.start_s, run.stopping_s - cluster.deadlines.recovery_s)
            for strategy in sorted(cluster.strategies(slot, run.stopping_s)):
                if is_vital or strategy is RunningFailureStrategy.RESTART_APPLICATION:
                    yield Failure(slot, run, began_s, is_loss=False, strategy=strategy)


def leaves_hung(cluster: HistoryView, slot: Slot, run: Run) -> bool:
    """Return whether a run was stopped for another host, after health restarts had not helped.

    This can happen at any later time, because that host may have been unavailable.
    """
    at_s = run.stopping_s
    is_hung = any(lapse.start_s < at_s <= lapse.end_s for lapse in run.lapses)
    is_hung |= slot.overdue_s(run) < at_s < slot.ready_s(run)  # it has hung from its start
    if run.ending is not Ending.STOPPED_BY_AGENT or not is_hung:
        return False
    here = [each for each in slot.runs if each.host == run.host and each.start_s < at_s]
    if sum(len(each.respawns_s) + each.has_failed for each in here) < 2:
        return False  # this hang must be at least the third failure on the host
    successor = next((each for each in slot.runs if each.start_s > at_s), None)
    is_futile = (
        successor is not None
        and successor.host == run.host
        and cluster.timeline.is_calm(at_s, successor.start_s)
    )
    return not is_futile and any(each.health_restarts for each in here)


def failures_of(cluster: HistoryView, slot: Slot) -> Iterator[Failure]:
    """Yield the crashes and losses of a slot, once for each strategy that may apply to them."""
    for failure in _events(cluster, slot):
        known_s = cluster.timeline.calm_after(failure.at_s)
        for strategy in sorted(cluster.strategies(slot, failure.at_s, known_s)):
            yield replace(failure, strategy=strategy)


def _events(cluster: HistoryView, slot: Slot) -> Iterator[Failure]:
    for run in slot.runs:
        if run.ending is Ending.SHUT_DOWN and may_restart(cluster, slot, run.end_s):
            yield Failure(slot, run, min(run.stopping_s, run.end_s), is_loss=True)
        if run.ending is Ending.CRASHED and not slot.section.is_exit_final:
            yield Failure(slot, run, run.end_s, is_loss=False)
        if _is_treated_as_crash(cluster, slot, run):
            yield Failure(slot, run, run.stopping_s, is_loss=False)
        if run.ending is Ending.FENCED:
            yield Failure(slot, run, run.stopping_s, is_loss=True)
        for lost_s in _losses_s(cluster, run):
            had_ended = run.end_s < lost_s and run.ending not in (*HOST_ENDINGS, Ending.FENCED)
            yield Failure(slot, run, lost_s, True, Exemption.UNREPORTED_END if had_ended else None)


def _losses_s(cluster: HistoryView, run: Run) -> list[float]:
    """Return the times at which the master may consider a run lost with its host.

    A run that survives one loss, for example in a partition, can be lost again.
    """
    timeline = cluster.timeline
    times_s = timeline.losses_s(run.host)
    if any(at_s < run.start_s for at_s in times_s) and timeline.is_partitioned(
        run.host, run.start_s
    ):
        times_s.append(run.start_s)  # a command that was delayed beyond the declaration
    times_s += [fault.start_s for fault in timeline.faults(FaultKind.ORPHANED, run.host)]
    times_s += [
        each.end_s
        for each in cluster.history.installations
        if (each.host, each.program, each.ending) == (run.host, run.program, Ending.POWER_LOST)
    ]
    reported_s = cluster.reported_s(run, run.end_s)
    times_s = sorted({at_s for at_s in times_s if run.start_s <= at_s <= reported_s})
    return times_s[:1] + [at_s for at_s in times_s[1:] if at_s <= run.end_s]


def rivals(cluster: HistoryView, slot: Slot, run: Run) -> list[Run]:
    """Return the other copies that may have seemed alive when the stop of a run began."""
    calm_after = cluster.timeline.calm_after
    at_s = run.stopping_s
    # A copy whose host has just lost its power seems alive until that host is declared lost.
    undetected = [
        other
        for other in slot.runs
        if other.ending is Ending.POWER_LOST
        and other.end_s <= run.start_s <= at_s < cluster.timeline.next_boot(other.host, other.end_s)
        and not any(
            loss.host == other.host and other.end_s <= loss.at_s <= at_s
            for loss in cluster.history.losses
        )
    ]
    copies = (*slot.duplicates(run), *undetected)
    return [other for other in copies if other.start_s <= at_s <= calm_after(other.end_s)]


def conciliations(cluster: HistoryView, slot: Slot, run: Run) -> set[ConciliationStrategy]:
    """Return the strategies by which the master may have stopped a run as a duplicate."""
    at_s = run.stopping_s
    calm_after = cluster.timeline.calm_after
    if not rivals(cluster, slot, run):
        return set()
    strategies = {
        command.strategy
        for command in cluster.history.commands
        if command.action is Action.CONCILIATE
        and command.strategy is not None
        and command.issued_s <= at_s
        and run.start_s <= calm_after(command.issued_s)
    }
    strategies.add(cluster.configuration.conciliation or ConciliationStrategy.USER)
    return strategies - {ConciliationStrategy.USER}


def may_be_given_up(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether a slot has a `restart_limit`, and has failed more often than that."""
    limit = slot.rule.restart_limit
    if limit is None:
        return False
    # Both copies are stopped, but a conflict is one failure, so only the later copy counts.
    conflict_count = sum(
        run.end_s <= at_s
        and _is_treated_as_crash(cluster, slot, run)
        and any(other.start_s < run.start_s for other in slot.duplicates(run))
        for run in slot.runs
    )
    return slot.failure_count(at_s) + conflict_count > limit


def _is_treated_as_crash(cluster: HistoryView, slot: Slot, run: Run) -> bool:
    """Return whether the strategy RUNNING_FAILURE may have stopped a run as a duplicate."""
    return run.ending is Ending.STOPPED_BY_AGENT and (
        ConciliationStrategy.RUNNING_FAILURE in conciliations(cluster, slot, run)
    )


def cleared_s(cluster: HistoryView, failure: Failure) -> float:
    """Return from when a STOP_APPLICATION failure may no longer keep its application stopped."""
    run = failure.run
    times_s = [other.start_s for other in failure.slot.runs if other.start_s > run.start_s]
    times_s += [
        write.issued_s
        for write in failure.slot.stopped.clears
        if write.applied_s > run.start_s and write.source is not run
    ]
    times_s += updates_s(cluster, run)
    times_s += rules_changes_s(cluster, failure.slot, run)
    if failure.is_loss:
        is_down = run.ending in HOST_ENDINGS
        times_s.append(cluster.timeline.next_boot(run.host, run.end_s) if is_down else failure.at_s)
    return max(failure.at_s, min(times_s, default=NEVER))


def rules_changes_s(cluster: HistoryView, slot: Slot, run: Run) -> list[float]:
    """Return when the strategy of a slot was changed, after the end of one of its runs."""
    changes = cluster.history.rules_changes
    return [c.at_s for c in changes if slot.program in c.programs and c.at_s >= run.end_s]


def updates_s(cluster: HistoryView, run: Run) -> list[float]:
    """Return when an update or a reload replaced a run's program on its host, after its start."""
    return [
        each.end_s
        for each in cluster.history.installations
        if (each.host, each.program, each.ending) == (run.host, run.program, Ending.UPDATED)
        and each.end_s >= run.start_s
    ]


def idle_s(cluster: HistoryView, application: str, start_s: float, end_s: float) -> float:
    """Return the first time in a period at which an application may seem to have no process.

    Processes on partitioned or drained hosts do not count, nor do those that are still stopping
    on a host that shuts down. The result is `NEVER` if there is no such time.
    """
    timeline = cluster.timeline
    runs = [run for slot in cluster.members(application) for run in slot.runs]
    moments_s = [start_s, *(run.end_s for run in runs), *(x.at_s for x in cluster.history.losses)]
    for at_s in sorted(at_s for at_s in moments_s if start_s <= at_s <= min(end_s, cluster.now_s)):
        if all(
            timeline.is_partitioned(run.host, at_s)
            or cluster.drained[run.host].possibly_set(at_s)
            or cluster.is_unknown(run, at_s)
            or (run.stopping_s <= at_s and _is_left_behind(runs, run, at_s))
            for run in runs
            if run.is_alive(at_s)
        ):
            return at_s
    return NEVER


def _is_left_behind(runs: Iterable[Run], run: Run, at_s: float) -> bool:
    """Return whether a shutdown of the host began while a run was alive, and before a time."""
    return any(
        (each.host, each.ending) == (run.host, Ending.SHUT_DOWN)
        and run.start_s <= each.stopping_s <= at_s
        for each in runs
    )
