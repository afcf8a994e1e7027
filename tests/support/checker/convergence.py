"""Checks that, once faults and commands cease, everything runs that should, and nothing changes."""

from __future__ import annotations

from supvisors.domain.rules import (
    ConciliationStrategy,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from tests.support.checker.causes import ORDERED, Causes, Kind, stops_application
from tests.support.checker.desired import Write
from tests.support.checker.failures import (
    HOST_ENDINGS,
    Failure,
    cleared_s,
    conciliations,
    may_be_given_up,
    may_restart,
    must_restart,
    updates_s,
)
from tests.support.checker.health import has_requirements_met
from tests.support.checker.history import (
    NEVER,
    Action,
    Command,
    Ending,
    FaultKind,
    Origin,
    Result,
    Run,
)
from tests.support.checker.ordering import is_blocking
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.slots import RESTART_ACTIONS, HistoryView, Slot


def check_convergence(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check the state of the cluster at the end of the history."""
    for slot in cluster.slots:
        alive = slot.alive(cluster.now_s)
        if not alive:
            _check_is_rightly_down(cluster, causes, slot, report)
        if len(alive) > 1 and _must_conciliate(cluster, slot, alive):
            detail = f"{slot} still runs on {', '.join(run.host for run in alive)}"
            report.add(cluster.overdue(Property.ONE_COPY, "unresolved", detail))
        for failure in causes.failures[slot]:
            _check_application_strategy(cluster, causes, failure, report)
    _check_nothing_changes(cluster, report)


def _must_conciliate(cluster: HistoryView, slot: Slot, copies: list[Run]) -> bool:
    is_set = cluster.configuration.conciliation not in (None, ConciliationStrategy.USER)
    youngest = copies[-1]
    return (
        is_set
        or cluster.resolves_by_default(slot, copies)
        or any(
            command.action is Action.CONCILIATE
            and command.result is Result.SUCCEEDED
            and cluster.reported_s(youngest, youngest.start_s) <= command.issued_s
            and cluster.timeline.is_calm(command.issued_s, cluster.now_s)
            for command in cluster.history.commands
        )
    )


def _check_is_rightly_down(
    cluster: HistoryView, causes: Causes, slot: Slot, report: Report
) -> None:
    now_s = cluster.now_s
    request = slot.stopped.certainly_cleared(now_s)
    if request is None or slot.may_be_held(now_s):
        return
    if is_held_up(cluster, causes, slot, now_s):
        return
    last = slot.last_ended(now_s)
    avoid: set[str] = set()
    if last is not None and (newer := _newer_request(cluster, slot, last)):
        request = newer
    elif last is not None:
        runs = cluster.last_runs(slot, now_s)
        if not all(_needs_replacement(cluster, causes, slot, run) for run in runs):
            return
        avoid = slot.failed_hosts | _timed_out_hosts(causes, runs)
    if not cluster.fitting_hosts(slot, now_s, avoid):
        return
    exemption = request.exemption
    if last is not None and follows_unfinished_update(cluster, slot, last):
        exemption = Exemption.UNFINISHED_UPDATE
    elif last is not None and _has_completed_elsewhere(cluster, slot, last):
        exemption = Exemption.PARTITION
    report.add(_left_down(cluster, causes, slot, last, request), exemption)


def follows_unfinished_update(cluster: HistoryView, slot: Slot, last: Run) -> bool:
    """Return whether a run has ended for an interrupted update, which looks like a manual stop."""
    # The group was removed on a disconnected host, which has died before it could report that.
    if last.was_stopped_for_removal:
        timeline = cluster.timeline
        is_hidden = timeline.has_fault(last.host, last.end_s, last.end_s)
        return is_hidden and not timeline.is_back(last.host, last.end_s)

    if last.ending is not Ending.STOPPED_BY_AGENT:
        return last.ending is Ending.UNFINISHED_UPDATE

    # A stop on a disconnected host also stops the copy that has replaced the stopped one.
    earlier = [run for run in slot.runs if run.start_s < last.start_s]
    return any(
        run.ending is Ending.UNFINISHED_UPDATE
        and cluster.timeline.is_partitioned(run.host, last.start_s)
        for run in earlier[-1:]
    )


def _has_completed_elsewhere(cluster: HistoryView, slot: Slot, last: Run) -> bool:
    """Return whether a run only repeated a job that had completed behind a partition."""
    return any(
        run.ending is Ending.COMPLETED
        and cluster.timeline.is_concurrent(last, run)
        and cluster.timeline.is_partitioned(run.host, last.start_s)
        and all(command.issued_s < run.start_s for command in slot.commands)
        for run in slot.runs
    )


def _left_down(
    cluster: HistoryView, causes: Causes, slot: Slot, last: Run | None, request: Write
) -> Violation:
    detail = f"{slot} is down, although it is wanted by {request} and fits on a host"
    if last is None or last.ending is None:
        kind = "still-blocked" if slot.rule.requires else "never-started"
        return cluster.overdue(Property.CONVERGENCE, kind, detail)
    detail += f"; its last run: {last.ending.name.lower()} on {last.host} at {last.end_s:.2f} s"
    if last.ending is Ending.COMPLETED:
        return cluster.overdue(Property.JOB_ONCE, "not-run", detail)
    sources = [cause.source for cause in causes.of_stop.get(last, [])]
    if any(
        isinstance(s, Command) and s.action in (*RESTART_ACTIONS, Action.DRAIN) for s in sources
    ):
        return cluster.overdue(Property.COMMANDS, "left-down", detail)
    if last.ending in HOST_ENDINGS:
        return cluster.overdue(Property.CONVERGENCE, "not-failed-over", detail)
    if last.ending in (Ending.UPDATED, Ending.UNFINISHED_UPDATE):
        return cluster.overdue(Property.CONVERGENCE, "down-after-update", detail)
    return cluster.overdue(Property.CONVERGENCE, "not-restarted", detail)


def _newer_request(cluster: HistoryView, slot: Slot, last: Run) -> Write | None:
    """Return a successful request that came when the end of the last run was known."""
    known_s = cluster.timeline.calm_after(last.end_s)
    for write in slot.stopped.clearing_writes(cluster.now_s):
        command = write.source
        if isinstance(command, Command) and command.issued_s >= known_s:
            # Starting an application that is in service does not repeat its jobs.
            is_done = last.ending is Ending.COMPLETED
            is_whole = command.action is Action.START_APPLICATION
            if not (is_done and is_whole) or cluster.finds_all_down(command, slot.application):
                return write
    return None


def _needs_replacement(cluster: HistoryView, causes: Causes, slot: Slot, run: Run) -> bool:
    """Return whether the way in which a run ended obliges the cluster to start another at once.

    The retries of a service, which have a back-off, belong to the property `availability`.
    """
    is_restarting = must_restart(cluster, slot, run.end_s)
    is_rolling = any(command.action is Action.ROLLING_RESTART for command in slot.commands)
    is_back = cluster.timeline.is_back(run.host, run.end_s)
    must_move = is_restarting or slot.ready_s(run) == NEVER
    match run.ending:
        case Ending.COMPLETED:
            return False
        case Ending.CRASHED if slot.rule.wait_exit:
            is_final = stops_application(slot) or may_be_given_up(cluster, slot, cluster.now_s)
            is_requested = any(write.source for write in slot.stopped.clears)
            is_sick = cluster.sick_hosts(slot, cluster.now_s)
            return is_restarting and not (is_final or is_requested or is_sick)
        case Ending.CRASHED:
            # A wrong liveness check must not leave a service stopped.
            is_checked = is_restarting and run.was_stopped_unhealthy and not stops_application(slot)
            return is_checked or _is_updated_in_place(cluster, run)
        case Ending.START_FAILED:
            return not (slot.rule.wait_exit or is_rolling or may_restart(cluster, slot, run.end_s))
        case Ending.POWER_LOST | Ending.SHUT_DOWN:
            return is_back or (run.ending is Ending.POWER_LOST and must_move)
        case Ending.UPDATED | Ending.UNFINISHED_UPDATE | Ending.FENCED | Ending.RESTART_DUE:
            return is_back or must_move  # without a report, the run was lost with its host
        case Ending.STOPPED_BY_AGENT:
            final = {ConciliationStrategy.STOP, ConciliationStrategy.RUNNING_FAILURE}
            is_stuck = is_rolling and run.host not in cluster.fitting_hosts(slot, cluster.now_s)
            return not (is_stuck or final & conciliations(cluster, slot, run))
    return True


def _is_updated_in_place(cluster: HistoryView, run: Run) -> bool:
    reboot_s = cluster.timeline.next_boot(run.host, run.end_s)
    times_s = [at_s for at_s in updates_s(cluster, run) if run.end_s <= at_s < reboot_s]
    return any(cluster.timeline.is_back(run.host, at_s) for at_s in times_s)


def _timed_out_hosts(causes: Causes, runs: list[Run]) -> set[str]:
    stops = ((run, cause) for run in runs for cause in causes.of_stop.get(run, []))
    return {run.host for run, cause in stops if cause.kind is Kind.START_TIMEOUT}


def is_held_up(cluster: HistoryView, causes: Causes, slot: Slot, at_s: float) -> bool:
    """Return whether a failure of another program may keep a slot down."""
    if not has_requirements_met(cluster, causes, slot, at_s):
        return True
    starts_s = [write.issued_s for write in slot.stopped.clearing_writes(at_s)]
    for failure in causes.application_failures(slot, RunningFailureStrategy.STOP_APPLICATION):
        is_back = failure.is_loss and cluster.timeline.is_back(failure.run.host, failure.at_s)
        outages = cluster.timeline.faults(FaultKind.HOST_DOWN, failure.run.host)
        is_still_down = any(each.start_s <= failure.at_s <= at_s < each.end_s for each in outages)
        is_back = is_back and not is_still_down and _can_start(cluster, failure.slot, at_s)
        if (
            failure.at_s <= at_s
            and not is_back
            and max(starts_s) < cluster.timeline.calm_after(failure.at_s)
        ):
            return True
    last = slot.last_ended(at_s)
    is_first_start = (
        last is None
        or slot.ready_s(last) == NEVER
        or any(c.kind in (*ORDERED, Kind.ORDERED_FAILOVER) for c in causes.current(slot, at_s))
        or any(last.start_s <= each.known_s for each in causes.failovers[slot.application])
    )
    for other in cluster.members(slot.application):
        if other is slot or not is_blocking(other) or _is_satisfied(cluster, causes, other, at_s):
            continue
        if other.rule.starting_failure_strategy is StartingFailureStrategy.STOP:
            return True
        if is_first_start and other in cluster.earlier(slot):
            return True
    return False


def _can_start(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    is_forbidden = slot.stopped.possibly_set(at_s) or slot.may_be_held(at_s)
    return not is_forbidden and bool(cluster.fitting_hosts(slot, at_s))


def _is_satisfied(cluster: HistoryView, causes: Causes, slot: Slot, at_s: float) -> bool:
    """Return whether a required slot certainly blocks nothing at a time."""
    if slot.is_surplus(at_s) and not stops_application(slot):  # scaling does not end a halt
        return True
    if alive := slot.alive(at_s):
        return all(slot.rule.readiness is None or run.passed_s <= at_s for run in alive)
    last = slot.last_ended(at_s)
    if last is None or last.ending is not Ending.COMPLETED:
        return False
    can_start = _can_start(cluster, slot, at_s) and has_requirements_met(
        cluster, causes, slot, at_s
    )
    return can_start or not causes.unused(slot, at_s)


def _check_application_strategy(
    cluster: HistoryView, causes: Causes, failure: Failure, report: Report
) -> None:
    """Check that STOP_APPLICATION and RESTART_APPLICATION have stopped the other programs."""
    slot = failure.slot
    run = failure.run
    if failure.strategy is RunningFailureStrategy.STOP_APPLICATION:
        is_due = cleared_s(cluster, failure) == NEVER
    else:
        is_due = failure.strategy is RunningFailureStrategy.RESTART_APPLICATION
        is_due = is_due and not (slot.rule.wait_exit or may_be_given_up(cluster, slot, run.end_s))
        is_due = is_due and run.end_s + slot.longest_pause_s(run.end_s) < cluster.now_s
        if slot.rule.apart and not slot.alive(cluster.now_s):  # it waits without a restart
            is_due = is_due and bool(cluster.fitting_hosts(slot, cluster.now_s))
    has_failed = run.ending is (Ending.POWER_LOST if failure.is_loss else Ending.CRASHED)
    if (
        not (is_due and has_failed and slot.rule.single and run.origin is Origin.AGENT)
        or (failure.is_loss and cluster.timeline.next_boot(run.host, run.end_s) < NEVER)
        or slot.duplicates(run)
        or len(cluster.strategies(slot, failure.at_s, NEVER)) > 1
        or cluster.reported_s(run, slot.ready_s(run)) > run.end_s
        or (not failure.is_loss and cluster.down_before_report_s(run, run.end_s) < NEVER)
        or not _is_left_alone(cluster, slot, run.start_s)
        or _may_be_superseded(cluster, slot, run)
    ):
        return
    for other in cluster.members(slot.application):
        for survivor in other.alive(cluster.now_s):
            if survivor.start_s < run.end_s and _is_left_alone(cluster, other, run.start_s):
                detail = f"{failure.strategy} of {run} has not stopped {survivor}"
                report.add(cluster.overdue(Property.CONVERGENCE, "strategy-ignored", detail))


def _may_be_superseded(cluster: HistoryView, slot: Slot, run: Run) -> bool:
    """Return whether a restart or an update may have replaced a run before its failure was seen."""
    reported_s = cluster.reported_s(run, run.end_s)
    return any(at_s <= reported_s for at_s in updates_s(cluster, run)) or any(
        command.action is Action.ROLLING_RESTART and run in cluster.possibly_alive(slot, command)
        for command in slot.commands
    )


def _is_left_alone(cluster: HistoryView, slot: Slot, since_s: float) -> bool:
    """Return whether no operator has touched a slot since a time."""
    writes = slot.stopped.sets + slot.stopped.clears
    return (
        all(write.applied_s < since_s + cluster.deadlines.message_s for write in writes)
        and not slot.stopped.possibly_set(since_s, NEVER)
        and not slot.may_be_held(since_s, NEVER)
    )


def _check_nothing_changes(cluster: HistoryView, report: Report) -> None:
    for run in cluster.history.runs:
        times_s = [run.start_s] if run.origin is Origin.AGENT else []
        times_s += [run.stopping_s] if run.ending is Ending.STOPPED_BY_AGENT else []
        for at_s in times_s:
            if at_s > cluster.quiet_since_s(at_s) + cluster.settle_s(at_s):
                detail = f"{run} was started or stopped after the cluster had to be settled"
                report.add(Violation(Property.CONVERGENCE, "unsettled", at_s, detail))
