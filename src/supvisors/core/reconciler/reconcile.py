"""Compares the desired state of one application with what its hosts report.

The result depends on the input alone. A new master therefore continues whatever the previous one
had begun, and any director can explain it. Commands are derived from the assignments on every
call, so the response to a command decides nothing.

A slot is a single-instance program, or one replica of a program. A round is a restart of the whole
application that the master begins by itself.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from supvisors.core.protocol.records import (
    APPLICATION_STARTS,
    Assignment,
    Cause,
    CauseKind,
    RunRecord,
)
from supvisors.core.reconciler import cluster_end, homes, rounds
from supvisors.core.reconciler.apart import Occupancy, first_apart
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    KEEPS_ONE_COPY,
    OWN_FAILURES,
    PENDING_MAX,
    PENDING_PER_HOST_MAX,
    Application,
    Cluster,
    Command,
    HostState,
    Outcome,
    Reason,
    Result,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.observe import (
    as_replaced,
    fenced_s,
    is_moved_away,
    is_superseded,
    observe,
    with_self_fence,
    works_elsewhere,
)
from supvisors.core.reconciler.placement import pending_reserve
from supvisors.core.reconciler.status import drain_of, next_attempt, own_status, while_stopping
from supvisors.domain.immutable import replace
from supvisors.domain.model import ConciliationStrategy, StartingFailureStrategy
from supvisors.domain.runs import ACTIVE_PHASES, HealthState, Phase

#: The starts that follow the start sequence of the applications.
AUTOMATIC_STARTS: Final = frozenset(
    {
        CauseKind.RULES,
        CauseKind.START_ALL,
        CauseKind.COLD_START,
        CauseKind.CLUSTER_END,
        CauseKind.UPDATE_RESTARTS_APPLICATION,
    }
)
_DOWN_FOR_NOW: Final = frozenset({State.FAILED, State.UNSCHEDULABLE, State.DISABLED, State.BLOCKED})


def reconcile(cluster: Cluster, application: Application) -> Result:
    """Decide which programs of an application to start or stop, and on which hosts.

    Return the updated records, the commands to send, and the status of each program or replica.
    """
    # Steps 1 and 2: observe the assigned runs, and adopt others.
    slots = [observe(cluster, application, slot) for slot in application.slots]
    is_colocated = application.rule.is_colocated
    if is_colocated:
        slots = homes.unconfined(slots)
    outcomes = _own_statuses(cluster, application, map(Occupancy(cluster, slots).apply, slots))

    # Step 3: stop or restart the application as a whole.
    endings: tuple[Cause, ...] = ()
    if cluster.may_act and application.is_managed:
        endings = cluster_end.endings(cluster, application, outcomes)
        application, outcomes = _next_round(cluster, application, outcomes)
    if cluster.may_act:
        outcomes = _end_rolling_restarts(cluster, application, outcomes)
    if is_colocated:
        outcomes = homes.confine(cluster, application, outcomes)

    # Step 4: give each slot its status.
    outcomes = _apply_start_order(cluster, application, _apply_halt(cluster, outcomes))
    occupancy, outcomes = _hold_nodes(cluster, application, outcomes)
    outcomes = _apply_rolling_failure(outcomes)
    if not cluster.may_act:
        if is_colocated:
            _, outcomes = homes.reserve(cluster, application, outcomes)
        return Result(application.record, tuple(outcomes))

    # Steps 5 and 6: request stops, and assign new runs.
    outcomes = _resolve_conflicts(cluster, application, outcomes)
    outcomes = _stop_in_order(cluster, application, outcomes)
    outcomes = _stop_outdated(cluster, application, outcomes)
    planned, outcomes = _start(cluster, application, outcomes, occupancy)
    record = application.record
    if is_colocated:
        home, outcomes = homes.reserve(planned, application, outcomes)
        record = replace(record, home=home)

    # Step 7: send what the reports do not reflect yet.
    outcomes = [_with_commands(cluster, o) if o.slot.assignment else o for o in outcomes]
    outcomes = [_with_fence_deadline(cluster, outcome) for outcome in outcomes]
    return Result(record, tuple(outcomes), endings)


def _own_statuses(
    cluster: Cluster, application: Application, slots: Iterable[Slot]
) -> list[Outcome]:
    statuses = ((slot, own_status(cluster, application, slot)) for slot in slots)
    return [Outcome(slot, status, status) for slot, status in statuses]


# --- step 3 --------------------------------------------------------------------------------


def _next_round(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> tuple[Application, list[Outcome]]:
    outcomes = _update_halts(cluster, application, outcomes)
    record = rounds.next_record(cluster, application, outcomes)
    if record == application.record:
        return application, outcomes
    next_application = replace(application, record=record)
    slots = []
    for before, outcome in zip(application.slots, outcomes, strict=True):
        slot = outcome.slot
        if slot.assignment is not None and rounds.is_autostarted(before, slot):
            run = replace(slot.assignment.run, round=record.round)
            slot = replace(slot, assignment=replace(slot.assignment, run=run))
        slots.append(observe(cluster, next_application, slot))
    outcomes = _own_statuses(cluster, next_application, slots)
    return next_application, _update_halts(cluster, next_application, outcomes)


def _update_halts(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    result = []
    for outcome in outcomes:
        slot = rounds.update_halt(cluster, application, outcome)
        result.append(outcome if slot is outcome.slot else replace(outcome, slot=slot))
    return result


def _end_rolling_restarts(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Let the remaining runs of a rolling restart satisfy it, once a replacement fails to start.

    This is stored, so that no later command for the failed program can resume the restart.
    """
    failed = {
        run.cause: outcome.slot.namespec
        for outcome in outcomes
        if (run := outcome.slot.run) and run.cause.at_a_time and _has_failed_to_start(outcome, run)
    }
    result = list(outcomes)
    for index, outcome in enumerate(outcomes if failed else ()):
        slot = outcome.slot
        restart = slot.desired.restart
        if slot.assignment is None or restart not in failed:
            continue
        run = slot.assignment.run
        if run.is_active and run.generation < restart.timestamp:
            run = replace(run, generation=restart.timestamp, skipped_for=failed[restart])
            slot = replace(slot, assignment=replace(slot.assignment, run=run))
            (result[index],) = _own_statuses(cluster, application, [slot])
    return result


def _has_failed_to_start(outcome: Outcome, run: RunRecord) -> bool:
    has_failed = outcome.status.reason in OWN_FAILURES and not outcome.slot.is_ready(run)
    return has_failed or run.was_late


# --- step 4 --------------------------------------------------------------------------------


def _apply_halt(cluster: Cluster, outcomes: list[Outcome]) -> list[Outcome]:
    """Stop the programs that have not been started since a failure stopped their application."""
    cause = rounds.latest_halt(outcomes)
    if cause is None:
        return outcomes
    halted = Status(State.STOPPED, Reason.HALTED, cause.subject, cause)
    return [
        replace(outcome, status=while_stopping(cluster, outcome.slot, halted))
        if outcome.slot.desired.generation <= cause.timestamp
        and not _shows_own_failure(outcome)
        and outcome.status.state not in (State.STOPPED, State.STOPPED_BY_OPERATOR)
        else outcome
        for outcome in outcomes
    ]


def _shows_own_failure(outcome: Outcome) -> bool:
    """Return whether a program keeps its status, because its failure has stopped the application.

    A crash after that failure does not restart the application, so nothing may wait for that.
    """
    is_waiting = outcome.status.reason is Reason.APPLICATION_RESTARTS
    return rounds.halt_cause(outcome.slot) is not None and not is_waiting


def _start_order(outcome: Outcome) -> float:
    """Return a program's start sequence as a sort key. Programs without one come last."""
    sequence = outcome.slot.rule.start_sequence
    return sequence if sequence > 0 else math.inf


@dataclass(slots=True)
class _Others:
    """The programs that can delay or block later starts. Each is the first such in start order.

    Attributes:
        shutting_down: a live one, if all of those are on hosts that shut down.
        failed: a required one that is down.
        failed_job: the same among the init jobs. Only this one blocks an ordered failover.
        last_in_service: the highest start sequence of a program that is running.
    """

    stopping: Outcome | None
    shutting_down: Outcome | None
    last_in_service: float
    in_progress: Outcome | None = None
    failed: Outcome | None = None
    failed_job: Outcome | None = None


def _apply_start_order(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Make programs wait while earlier programs in the start sequence are not ready."""
    result = list(outcomes)
    others = _Others(
        stopping=next(filter(_is_stopping, outcomes), None),
        shutting_down=_last_to_stop(outcomes),
        last_in_service=max(map(_start_order, filter(_is_in_service, outcomes)), default=0),
    )
    # After a move, the later programs were stopped for the next attempt, so they start after it.
    unfinished = (each.status for each in outcomes if each.status.state is not State.READY)
    is_moving = any(status.cause.kind is CauseKind.HOME_FAILED for status in unfinished)
    for index in sorted(range(len(outcomes)), key=lambda each: _start_order(outcomes[each])):
        outcome = outcomes[index]
        status = (
            _held_back(application, outcome, others)
            or _awaiting_requirement(outcome)
            or _awaiting_retry(cluster, application, outcome)
        )
        if status is not None:
            outcome = replace(outcome, status=status)
            result[index] = outcome
        is_retried_after_move = is_moving and outcome.status.reason is Reason.RETRYING
        if outcome.status.state in IN_PROGRESS or is_retried_after_move:
            others.in_progress = others.in_progress or outcome
        elif _blocks_later_programs(outcome):
            others.failed = others.failed or outcome
            if outcome.slot.rule.wait_exit and not _is_switched_off_job(outcome):
                others.failed_job = others.failed_job or outcome
    return result


def _hold_nodes(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> tuple[Occupancy, list[Outcome]]:
    """Let restarting programs keep their nodes, unless a partner without one would block them."""
    slots = [outcome.slot for outcome in outcomes]
    occupancy = Occupancy(cluster, slots)
    if not (held := occupancy.hold_for_restarts(application, outcomes)):
        return occupancy, outcomes
    result = _own_statuses(cluster, application, map(occupancy.apply, slots))
    result = _apply_start_order(cluster, application, _apply_halt(cluster, result))
    if any(each.status.state is State.BLOCKED and each.slot.namespec in held for each in result):
        return Occupancy(cluster, slots), outcomes
    return occupancy, result


def _is_stopping(outcome: Outcome) -> bool:
    # Waiting for a run that is in doubt lets an application that was lost start again in order.
    state = outcome.status.state
    return state is State.STOPPING or (state is State.WAITING and bool(outcome.slot.live_runs))


def _last_to_stop(outcomes: list[Outcome]) -> Outcome | None:
    """Return a live program if all of them are on hosts that shut down.

    Waiting for their end lets the application start again in order.
    """
    live = [outcome for outcome in outcomes if outcome.slot.live_runs]
    is_all = all(outcome.own_status.reason is Reason.HOST_SHUT_DOWN for outcome in live)
    return live[0] if live and is_all else None


def _held_back(application: Application, outcome: Outcome, others: _Others) -> Status | None:
    """Return the status of a program that must wait before it starts, or None if it can start."""
    status = outcome.status
    is_first = status.cause.kind in APPLICATION_STARTS or status.cause.kind is CauseKind.SCALE
    if status.state is not State.STARTABLE and not (
        status.state is State.UNSCHEDULABLE and is_first
    ):
        return None
    order = _start_order(outcome)
    if _is_late_replica(outcome) and order < others.last_in_service:
        return Status(State.ABSENT, Reason.HOST_JOINED_LATE, outcome.slot.replica)
    is_failover = _is_due_to_round(application, outcome)
    blocker = others.failed if is_first else others.failed_job if is_failover else None
    if blocker is not None and _start_order(blocker) < order < math.inf:
        return _behind(status, State.BLOCKED, Reason.EARLIER_PROGRAM, blocker)
    if others.stopping is not None:
        if others.stopping.status.reason is Reason.HOST_UNREACHABLE:
            return replace(others.stopping.status, cause=status.cause)
        return _behind(status, State.WAITING, Reason.PROGRAM_STOPPING, others.stopping)
    if others.shutting_down is not None and status.cause.kind is not CauseKind.START:
        return _behind(status, State.WAITING, Reason.PROGRAM_STOPPING, others.shutting_down)
    if others.in_progress is not None and _start_order(others.in_progress) < order:
        return _behind(status, State.WAITING, Reason.EARLIER_PROGRAM, others.in_progress)
    if application.earlier_application and status.cause.kind in AUTOMATIC_STARTS:
        earlier = application.earlier_application
        return Status(State.WAITING, Reason.EARLIER_APPLICATION, earlier, status.cause)
    return None


def _awaiting_requirement(outcome: Outcome) -> Status | None:
    """Return the status of a program that could start if its `requires` were met, or None."""
    unmet = outcome.slot.first_unmet
    if unmet is None or outcome.status.state is not State.STARTABLE:
        return None
    state = State.WAITING if unmet.is_expected else State.BLOCKED
    return Status(state, Reason.REQUIREMENT, unmet.entry, outcome.status.cause)


def _awaiting_retry(cluster: Cluster, application: Application, outcome: Outcome) -> Status | None:
    """Return the status of a retry that is due on a host that is not the master, or None.

    Only the master ends a back-off. Other hosts would show a start in progress for a moment.
    """
    status = outcome.status
    run = outcome.slot.run
    is_due = status.state is State.STARTABLE or status.reason is Reason.APPLICATION_RESTARTS
    if cluster.may_act or not is_due or run is None:
        return None
    is_retry = next_attempt(cluster, application, outcome.slot).is_retry
    return Status(State.FAILED, Reason.BACK_OFF, run.address, status.cause) if is_retry else None


def _is_due_to_round(application: Application, outcome: Outcome) -> bool:
    """Return whether a program starts for an automatic application restart, not for a command."""
    slot = outcome.slot
    run = slot.run
    if outcome.status.cause == application.record.cause:
        return True
    # A start that the round interrupted keeps its own cause.
    return (
        run is not None
        and run.round < application.record.round
        and run.generation >= slot.desired.generation
    )


def _behind(status: Status, state: State, reason: Reason, other: Outcome) -> Status:
    return Status(state, reason, other.slot.namespec, status.cause)


def _is_in_service(outcome: Outcome) -> bool:
    run = outcome.slot.run
    if run is None or not run.is_active or run.cause.kind is CauseKind.AUTOSTART:
        return False
    return outcome.status.state is State.READY and outcome.slot.rule.start_sequence > 0


def _is_late_replica(outcome: Outcome) -> bool:
    """Return whether a replica of a `wait_exit` job would start without a command naming it.

    This happens when its host joins after the application has started.
    """
    slot = outcome.slot
    is_named = outcome.status.cause.kind in (CauseKind.START, CauseKind.RESTART)
    return slot.replica != "" and slot.rule.wait_exit and not is_named


def _blocks_later_programs(outcome: Outcome) -> bool:
    rule = outcome.slot.rule
    if not rule.required or rule.starting_failure_strategy is StartingFailureStrategy.CONTINUE:
        return False
    status = outcome.status
    if status.state is State.STOPPED_BY_OPERATOR and status.cause.kind is CauseKind.CONFLICT:
        return True  # no operator has decided that the application can do without it
    if status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR):
        is_stopped = status.reason is Reason.NONE
        return rule.wait_exit and is_stopped and not _is_switched_off_job(outcome)
    return status.state in _DOWN_FOR_NOW or _is_outdated_and_late(outcome)


def _is_outdated_and_late(outcome: Outcome) -> bool:
    """Return whether a run that waits to be replaced has never become ready."""
    run = outcome.slot.run
    is_outdated = outcome.status.state is State.OUTDATED
    return is_outdated and run is not None and not outcome.slot.is_ready(run)


def _is_switched_off_job(outcome: Outcome) -> bool:
    """Return whether an operator has stopped or disabled a job that had completed."""
    run = outcome.slot.run
    is_complete = run is not None and run.phase is Phase.COMPLETED
    return is_complete and outcome.status.state in (State.STOPPED, State.DISABLED)


def _apply_rolling_failure(outcomes: list[Outcome]) -> list[Outcome]:
    """Pause a rolling restart while a program that it has stopped is down, or has no host."""
    failed = {outcome.status.cause: outcome for outcome in filter(_fails_rolling_restart, outcomes)}
    return [
        replace(
            outcome,
            status=_behind(
                outcome.status,
                State.READY,
                Reason.ROLLING_RESTART_FAILED,
                failed[outcome.status.cause],
            ),
        )
        if outcome.status.state is State.OUTDATED and outcome.status.cause in failed
        else outcome
        for outcome in outcomes
    ]


def _fails_rolling_restart(outcome: Outcome) -> bool:
    run = outcome.slot.run
    status = outcome.status
    if run is None or status.cause not in (run.stop_requested, run.cause):
        return False
    is_without_host = status.state is State.ABSENT and status.reason is Reason.HOST_UNREACHABLE
    return status.cause.at_a_time > 0 and (status.state in _DOWN_FOR_NOW or is_without_host)


# --- step 5 --------------------------------------------------------------------------------


def _request_stop(
    cluster: Cluster, outcome: Outcome, runs: Sequence[RunRecord], cause: Cause
) -> Outcome:
    """Return the outcome with a stop requested for each of `runs` that is still active."""
    assignment = outcome.slot.assignment
    if assignment is None or not any(run.is_active for run in runs):
        return outcome
    assigned, *others = (
        replace(run, stop_requested=cause) if run.is_active and run in runs else run
        for run in (assignment.run, *assignment.others)
    )
    assignment = replace(assignment, run=assigned, others=tuple(others))
    slot = replace(outcome.slot, assignment=assignment, changed_s=cluster.now_s)
    return replace(outcome, slot=slot)


def _resolve_conflicts(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Resolve the conflicts one by one, because each choice can depend on the earlier ones."""
    result = list(outcomes)
    for index, outcome in enumerate(outcomes):
        result[index] = _resolve_conflict(cluster, application, outcome, result)
    if application.rule.is_colocated:
        for index, cause in homes.left_behind(cluster, application, outcomes, result):
            outcome = _request_stop(cluster, result[index], result[index].slot.live_runs, cause)
            result[index] = replace(outcome, status=Status(State.RELOCATING, cause=cause))
    return result


def _resolve_conflict(
    cluster: Cluster, application: Application, outcome: Outcome, outcomes: Sequence[Outcome]
) -> Outcome:
    """Stop a program's extra copies, as required by a command or the conciliation strategy."""
    slot = outcome.slot
    is_stopping = outcome.status.state is State.STOPPING
    if slot.assignment is None or not slot.assignment.others or is_stopping:
        return outcome
    for run in slot.assignment.others:
        if (cause := _duplicate_stop_cause(cluster, application, outcome, run)) is not None:
            outcome = _request_stop(cluster, outcome, [run], cause)

    copies = [
        run
        for run in outcome.slot.live_runs
        if run.is_active
        and run.phase is not Phase.PENDING
        and cluster.host(run.address).state is HostState.REPORTING
    ]
    strategy = cluster.conciliation_strategy
    if strategy is None:
        return _stop_replaced_copy(cluster, application, outcome, copies)
    if len(copies) < 2 or strategy is ConciliationStrategy.USER:
        return outcome
    if slot.desired.is_disabled and strategy is not ConciliationStrategy.STOP:
        is_youngest_kept = strategy is ConciliationStrategy.SENICIDE
        strategy = strategy if is_youngest_kept else ConciliationStrategy.INFANTICIDE
    copies.sort(key=lambda run: (slot.started_ms.get(run.address, 0), run.address))
    if application.rule.is_colocated:
        copies.sort(key=lambda run: homes.conflict_order(cluster, application, outcomes, run))
    if strategy in KEEPS_ONE_COPY:
        preferred = copies[::-1] if strategy is ConciliationStrategy.SENICIDE else copies
        copies.remove(first_apart(cluster, slot, preferred, (each.slot for each in outcomes)))
    cause = Cause(kind=CauseKind.CONFLICT, subject=slot.namespec, strategy=strategy.value)
    return _request_stop(cluster, outcome, copies, cause)


def _stop_replaced_copy(
    cluster: Cluster, application: Application, outcome: Outcome, copies: list[RunRecord]
) -> Outcome:
    """Stop the copies that a master has replaced, or else a replacement that has failed.

    A replacement that is still starting decides nothing yet. It is stopped if a colocated
    application has kept its old home, because it would split that application.
    """
    slot = outcome.slot
    run = slot.run
    replaced = [each for each in copies if each.is_replaced]
    if run is None or not replaced:
        return outcome
    cause = Cause(kind=CauseKind.HOST_RECONNECTED, address=replaced[0].address)
    is_colocated = application.rule.is_colocated
    has_moved = is_colocated and works_elsewhere(cluster, application, cause.address)
    may_split = is_colocated and not run.has_started
    if may_split and not has_moved:
        return _request_stop(cluster, outcome, [run], cause)
    reported = slot.reported(run)
    is_unhealthy = reported is not None and reported.health is HealthState.UNHEALTHY
    if run in copies and (is_unhealthy or outcome.own_status.state is State.FAILED):
        return _request_stop(cluster, outcome, replaced if has_moved else [run], cause)
    works = run in copies and run.has_started and not run.awaits_readiness
    if works or run.phase is Phase.COMPLETED:
        return _request_stop(cluster, outcome, replaced, cause)
    return outcome


def _duplicate_stop_cause(
    cluster: Cluster, application: Application, outcome: Outcome, run: RunRecord
) -> Cause | None:
    """Return the move, restart or drain that stops an extra copy of a program, or None.

    Such a stop does not depend on the conciliation strategy.
    """
    slot = outcome.slot
    if is_moved_away(slot, run):
        return slot.desired.move
    if is_superseded(application, slot, run):
        is_earlier_round = run.round < application.record.round
        return application.record.cause if is_earlier_round else slot.desired.restart
    # A drain need not move a duplicate if the assigned run is in service on an allowed host.
    reasons = (Reason.NONE, Reason.ROLLING_RESTART_FAILED)
    is_ready = outcome.status.state is State.READY and outcome.status.reason in reasons
    is_allowed = slot.run is not None and slot.run.address in slot.candidates
    if slot.desired.is_disabled or not (is_ready and is_allowed):
        return None
    return drain_of(cluster, run)


def _stop_in_order(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Request the stop of the programs that come next in the application's stop order."""
    if cluster.ending is not None and application.earlier_application:
        return outcomes
    ranks = [each.slot.stop_order for each in outcomes if each.status.state is State.STOPPING]
    highest = max(ranks, default=None)
    waiting_kinds = (CauseKind.STOP_ALL,) if application.earlier_application else ()
    return [
        _request_stop(cluster, outcome, outcome.slot.live_runs, outcome.status.cause)
        if outcome.status.state is State.STOPPING
        and outcome.slot.stop_order == highest
        and outcome.status.cause.kind not in waiting_kinds
        else outcome
        for outcome in outcomes
    ]


def _stop_outdated(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Stop the next programs of a rolling restart, drain or move, up to its concurrency limit."""
    result = list(outcomes)
    in_progress = sum(outcome.status.state in IN_PROGRESS for outcome in outcomes)
    outdated = [i for i, outcome in enumerate(outcomes) if outcome.status.state is State.OUTDATED]
    # A replica that does not work goes first, so that a failure costs no replica that works.
    outdated.sort(key=lambda each: not _is_outdated_and_late(outcomes[each]))
    for index in sorted(outdated, key=lambda each: _start_order(outcomes[each])):
        outcome = outcomes[index]
        run = outcome.slot.run
        cause = outcome.status.cause
        if (
            run is not None
            and in_progress < max(1, cause.at_a_time)
            and outcome.status.reason is not Reason.HOST_UNREACHABLE
            and outcome.status.reason is not Reason.REQUIREMENT
            and outcome.status.reason is not Reason.APPLICATION_MOVES
            and not (cause.kind in rounds.EVACUATIONS and application.moving_application)
        ):
            outcome = _request_stop(cluster, outcome, [run], cause)
            result[index] = replace(outcome, status=Status(State.RELOCATING, cause=cause))
            in_progress += 1
    return result


# --- steps 6 and 7 -------------------------------------------------------------------------


def _placement_order(slot: Slot) -> int:
    """Return a sort key that places the partner with the fewest hosts first."""
    return len(slot.candidates) if slot.rule.apart else 0


def _start(
    cluster: Cluster, application: Application, outcomes: list[Outcome], occupancy: Occupancy
) -> tuple[Cluster, list[Outcome]]:
    """Choose a host and assign a new run to each program or replica that can start now.

    Return the cluster with the loading of these runs, and the outcomes.
    """
    startable = [each for each in enumerate(outcomes) if each[1].status.state is State.STARTABLE]
    if not startable:
        return cluster, outcomes
    result = list(outcomes)
    loaded = dict(cluster.hosts)
    pending = cluster.pending
    planned = replace(cluster, hosts=loaded)
    for index, outcome in sorted(startable, key=lambda each: _placement_order(each[1].slot)):
        slot = occupancy.apply(outcome.slot)
        attempt = next_attempt(planned, application, slot)
        if attempt.host is None:
            continue  # another slot has just taken its place, which the next call will show
        host = planned.host(attempt.host)
        reserve = pending_reserve(slot, attempt.cause)
        busy = attempt.host if host.pending >= PENDING_PER_HOST_MAX + reserve else ""
        if busy or pending >= PENDING_MAX + reserve:
            status = Status(State.STARTABLE, Reason.THROTTLED, busy, attempt.cause)
            result[index] = Outcome(outcome.slot, outcome.own_status, status)
            continue
        pending += 1
        occupancy.add(slot, attempt.host)
        host = host.with_runs(slot.rule, 0 if slot.reserved_on == attempt.host else 1)
        loaded[attempt.host] = replace(host, pending=host.pending + 1)

        report = slot.reports.get(attempt.host)
        run = RunRecord(
            address=attempt.host,
            incarnation=host.incarnation,
            run_id=(report.highest_run_id if report is not None else 0) + 1,
            generation=slot.desired.generation,
            round=application.record.round,
            cause=attempt.cause,
            failures=attempt.failures,
            is_retry=attempt.is_retry,
        )
        previous = slot.assignment
        earlier = (previous.run, *previous.others) if previous is not None else ()
        assignment = Assignment(
            slot.namespec,
            slot.replica,
            with_self_fence(slot, run, slot.rule.self_fence),
            others=tuple(as_replaced(cluster, each) for each in earlier if each.is_presumed),
            failed_hosts=attempt.failed_hosts,
            restart_attempts=attempt.restart_attempts,
            halted_at=previous.halted_at if previous is not None else 0,
            unhealthy_hosts=attempt.unhealthy_hosts,
        )
        slot = replace(slot, assignment=assignment, changed_s=cluster.now_s, reserved_on="")
        status = own_status(cluster, application, slot)
        result[index] = Outcome(slot, status, status)
    return planned, result


def _with_fence_deadline(cluster: Cluster, outcome: Outcome) -> Outcome:
    status = outcome.status
    for run in outcome.slot.live_runs:
        at_s = fenced_s(cluster, run)
        if at_s is not None and (status.deadline_s is None or at_s < status.deadline_s):
            status = replace(status, deadline_s=at_s)
    return outcome if status is outcome.status else replace(outcome, status=status)


def _with_commands(cluster: Cluster, outcome: Outcome) -> Outcome:
    commands = (*_commands(cluster, outcome), *_stops_of_excluded_copies(cluster, outcome.slot))
    return replace(outcome, commands=commands) if commands else outcome


def _stops_of_excluded_copies(cluster: Cluster, slot: Slot) -> Iterator[Command]:
    """Yield a stop for each duplicate on an excluded member, if conflicts are to be resolved.

    Every strategy keeps the copy that the rule allows.
    """
    strategy = cluster.conciliation_strategy
    cause = slot.desired.move
    if not slot.excluded_runs or not any(run.is_active for run in slot.live_runs):
        return
    if strategy is not None and strategy is not ConciliationStrategy.USER:
        cause = Cause(kind=CauseKind.CONFLICT, subject=slot.namespec, strategy=strategy.value)
    for run in slot.excluded_runs:
        if cause.kind and cluster.host(run.address).state is HostState.REPORTING:
            yield Command("stop", replace(run, stop_requested=cause))


def _commands(cluster: Cluster, outcome: Outcome) -> Iterator[Command]:
    slot = outcome.slot
    runs = slot.live_runs
    for run in runs:
        host = cluster.host(run.address)
        if host.state is not HostState.REPORTING:
            continue
        if run.phase not in ACTIVE_PHASES:
            # A supervisord that adopts a process cannot know that the agent was stopping it.
            if (reported := slot.reported(run)) and reported.phase in ACTIVE_PHASES:
                yield Command("stop", run)
        elif run.stop_requested is not None:
            yield Command("stop", run)
        elif run.phase is Phase.PENDING:
            status = outcome.status
            is_due = status.reason in (Reason.START_OVERDUE, Reason.RETRYING)
            partner = slot.partner_on(cluster.node(run.address))
            should_start = (
                (status.state is State.STARTING or is_due)
                and runs == [slot.run]
                and not slot.desired.is_disabled
                and not slot.unmet
                and (not partner or run.cause.kind is CauseKind.MANUAL_START)
                and (host.drain is None or bool(slot.replica) or run.cause == host.drain)
            )
            yield Command("start" if should_start else "cancel", run)
