"""Compares the desired state of one application with what its hosts report.

The result depends on the input alone. A new master therefore continues whatever the previous one
had begun, and any director can explain it. Commands are derived from the assignments on every
call, so the response to a command decides nothing.

A slot is a single-instance program, or one replica of a program. A round is a restart of the whole
application that the master begins by itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import (
    Assignment,
    Cause,
    CauseKind,
    RunRecord,
)
from supvisors.core.reconciler import cluster_end, homes, moves, rounds
from supvisors.core.reconciler.apart import Occupancy, first_apart
from supvisors.core.reconciler.gate import DOWN_FOR_NOW, apply_start_gate, is_outdated_and_late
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
    with_assignment,
    with_self_fence,
    works_elsewhere,
)
from supvisors.core.reconciler.placement import pending_reserve
from supvisors.core.reconciler.status import drain_of, next_attempt, own_status, while_stopping
from supvisors.domain.immutable import replace
from supvisors.domain.model import ConciliationStrategy
from supvisors.domain.runs import ACTIVE_PHASES, HealthState, Phase

_PROGRAM_COMMANDS: Final = frozenset({CauseKind.STOP, CauseKind.RESTART, CauseKind.SCALE})


def reconcile(cluster: Cluster, application: Application) -> Result:
    """Decide which programs of an application to start or stop, and on which hosts.

    Return the updated records, the commands to send, and the status of each program or replica.
    """
    # Steps 1 and 2: observe the assigned runs, and adopt others.
    slots = [observe(cluster, application, slot) for slot in application.slots]
    outcomes = _assess(cluster, application, slots)

    # Step 3: stop, restart or move the application as a whole.
    endings: tuple[Cause, ...] = ()
    if cluster.may_act and application.is_managed:
        endings = cluster_end.endings(cluster, application, outcomes)
        application, outcomes = _next_round(cluster, application, outcomes)
    if cluster.may_act:
        outcomes = _end_rolling_restarts(cluster, application, outcomes)

    # Step 4: apply the effects of the slots on each other.
    outcomes = apply_start_gate(cluster, application, _apply_halt(cluster, outcomes))
    occupancy, outcomes = _hold_nodes(cluster, application, outcomes)
    outcomes = _apply_rolling_failure(outcomes)
    if not cluster.may_act:
        if application.rule.is_colocated:
            outcomes = homes.reserve(cluster, application, outcomes)
        return Result(application.record, tuple(outcomes))

    # Steps 5 and 6: request stops, and assign new runs.
    outcomes = _resolve_conflicts(cluster, application, outcomes)
    outcomes = _stop_in_order(cluster, application, outcomes)
    outcomes = _stop_outdated(cluster, application, outcomes)
    planned, outcomes = _start(cluster, application, outcomes, occupancy)
    if application.rule.is_colocated:
        outcomes = homes.reserve(planned, application, outcomes)
        application = moves.with_home(cluster, application, outcomes)
    record, deadline_s = moves.forget(cluster, application, outcomes)

    # Step 7: send what the reports do not reflect yet.
    outcomes = [_with_commands(cluster, o) if o.slot.assignment else o for o in outcomes]
    outcomes = [_with_fence_deadline(cluster, outcome) for outcome in outcomes]
    return Result(record, tuple(outcomes), endings, deadline_s)


def _assess(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[Outcome]:
    """Restrict the slots to the places that are open to them, and give each its own status."""
    if not application.rule.is_colocated:
        return _own_statuses(cluster, application, map(Occupancy(cluster, slots).apply, slots))
    outcomes = _own_statuses(cluster, application, homes.confine(cluster, application, slots))
    return moves.with_departure(cluster, application, outcomes)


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
    outcomes = _assess(cluster, next_application, slots)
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


def _hold_nodes(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> tuple[Occupancy, list[Outcome]]:
    """Let restarting programs keep their nodes, unless a partner without one would block them."""
    slots = [outcome.slot for outcome in outcomes]
    occupancy = Occupancy(cluster, slots)
    if not (held := occupancy.hold_for_restarts(application, outcomes)):
        return occupancy, outcomes
    result = _own_statuses(cluster, application, map(occupancy.apply, slots))
    result = apply_start_gate(cluster, application, _apply_halt(cluster, result))
    if any(each.status.state is State.BLOCKED and each.slot.namespec in held for each in result):
        return Occupancy(cluster, slots), outcomes
    return occupancy, result


def _apply_rolling_failure(outcomes: list[Outcome]) -> list[Outcome]:
    """Pause a rolling restart while a program that it has stopped is down, or has no host."""
    failed = {o.status.cause: o.slot.namespec for o in filter(_fails_rolling_restart, outcomes)}
    result = list(outcomes)
    for index, outcome in enumerate(outcomes):
        cause = outcome.status.cause
        if outcome.status.state is State.OUTDATED and cause in failed:
            status = Status(State.READY, Reason.ROLLING_RESTART_FAILED, failed[cause], cause)
            result[index] = replace(outcome, status=status)
    return result


def _fails_rolling_restart(outcome: Outcome) -> bool:
    run = outcome.slot.run
    status = outcome.status
    if run is None or status.cause not in (run.stop_requested, run.cause):
        return False
    is_without_host = status.state is State.ABSENT and status.reason is Reason.HOST_UNREACHABLE
    return status.cause.at_a_time > 0 and (status.state in DOWN_FOR_NOW or is_without_host)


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
    return replace(outcome, slot=with_assignment(cluster, outcome.slot, assignment))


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
    stopping = [each for each in outcomes if each.status.state is State.STOPPING]
    stopping.sort(key=lambda each: each.slot.stop_order)
    highest = {each.status.cause: each.slot.stop_order for each in stopping}

    def is_next(outcome: Outcome) -> bool:
        cause = outcome.status.cause
        if cause.kind is CauseKind.STOP_ALL and application.earlier_application:
            return False
        # A worker that finishes a long job must not delay the restart of another program.
        is_separate = application.rule.failover and cause.kind in _PROGRAM_COMMANDS
        first = highest[cause] if is_separate else stopping[-1].slot.stop_order
        return outcome.slot.stop_order == first

    return [
        _request_stop(cluster, outcome, outcome.slot.live_runs, outcome.status.cause)
        if outcome.status.state is State.STOPPING and is_next(outcome)
        else outcome
        for outcome in outcomes
    ]


def _stop_outdated(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Stop the next programs of a rolling restart, drain or move, up to its concurrency limit."""
    result = list(outcomes)
    busy = [outcome.slot for outcome in outcomes if outcome.status.state in IN_PROGRESS]
    outdated = [i for i, outcome in enumerate(outcomes) if outcome.status.state is State.OUTDATED]
    # A replica that does not work goes first, so that a failure costs no replica that works.
    outdated.sort(key=lambda each: not is_outdated_and_late(outcomes[each]))
    for index in sorted(outdated, key=lambda each: outcomes[each].slot.start_order):
        outcome = outcomes[index]
        slot = outcome.slot
        cause = outcome.status.cause
        is_evacuated = cause.kind in moves.EVACUATIONS
        if outcome.status.reason or (is_evacuated and application.moving_application):
            continue
        has_turn = len(busy) < max(1, cause.at_a_time)
        if is_evacuated and application.rule.is_spread and not has_turn:
            unplaced = [each for each in busy if not (each.active_run or each.desired.is_unwanted)]
            has_turn = not any(_are_related(slot, other) for other in busy)
            has_turn = has_turn and moves.all_fit(cluster, application, [*unplaced, slot], cause)
        if has_turn and slot.run is not None:
            outcome = _request_stop(cluster, outcome, [slot.run], cause)
            result[index] = replace(outcome, status=Status(State.RELOCATING, cause=cause))
            busy.append(outcome.slot)
    return result


def _are_related(*slots: Slot) -> bool:
    """Return whether two programs do the same work, or one may wait for the other to start."""
    first, second = sorted(slots, key=lambda slot: (slot.start_order, slot.requires_depth))
    is_ordered = first.start_order < second.start_order or second.requires_depth > 0
    return first.pool == second.pool or (is_ordered and first.rule.required)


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
        if attempt.host is None or cluster.now_s < slot.changed_s + attempt.pause_s:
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
