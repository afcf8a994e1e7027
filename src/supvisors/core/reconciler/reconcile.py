"""Compares the desired state of one application with what its hosts report.

The result depends on the input alone. A new master therefore continues whatever the previous one
had begun, and any director can explain it. Commands are derived from the assignments on every
call, so the response to a command decides nothing.

A slot is a single-instance program, or one replica of a program.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import Assignment, Cause, CauseKind, Key, RunRecord
from supvisors.core.reconciler import rounds
from supvisors.core.reconciler.apart import Occupancy, first_apart
from supvisors.core.reconciler.gate import DOWN_FOR_NOW, apply_start_gate, is_outdated_and_late
from supvisors.core.reconciler.homes import Unit
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    OWN_FAILURES,
    PENDING_MAX,
    PENDING_PER_HOST_MAX,
    Application,
    Cluster,
    Command,
    Outcome,
    Reason,
    Result,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.moves import EVACUATIONS, Moves, all_fit
from supvisors.core.reconciler.observe import (
    as_replaced,
    fenced_s,
    is_moved_away,
    observe,
    restart_cause,
    with_assignment,
    with_self_fence,
    works_elsewhere,
)
from supvisors.core.reconciler.placement import pending_reserve
from supvisors.core.reconciler.status import (
    Attempt,
    drain_of,
    next_attempt,
    own_status,
    while_stopping,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import ConciliationStrategy
from supvisors.domain.runs import ACTIVE_PHASES, HealthState, Phase

#: The conciliation strategies that choose one of the running copies.
_KEEPS_ONE_COPY: Final = (ConciliationStrategy.SENICIDE, ConciliationStrategy.INFANTICIDE)
_PROGRAM_COMMANDS: Final = frozenset({CauseKind.STOP, CauseKind.RESTART, CauseKind.SCALE})


def reconcile(cluster: Cluster, application: Application) -> Result:
    """Decide which programs of an application to start or stop, and on which hosts.

    Return the updated records, the commands to send, and the status of each program or replica.
    """
    # Steps 1 and 2: observe the assigned runs, and adopt others.
    plan = _Plan(cluster, application, application.slots)

    # Step 3: stop, restart or move the application as a whole.
    endings: tuple[Cause, ...] = ()
    if cluster.may_act and application.is_managed:
        endings = tuple(rounds.endings(cluster, application, plan.outcomes))
        plan = plan.in_next_round()
    if cluster.may_act:
        plan.end_rolling_restarts()

    # Step 4: apply the effects of the slots on each other.
    occupancy = plan.hold_back_starts()
    plan.pause_rolling_restarts()

    # Steps 5 and 6: request stops, and assign new runs.
    if cluster.may_act:
        plan.resolve_conflicts()
        plan.stop_in_order()
        plan.stop_outdated()
        plan.start(occupancy)
    if application.rule.is_colocated:
        plan.put(*plan.unit().reserve(plan.outcomes))
    if not cluster.may_act:
        return Result(application.record, tuple(plan.outcomes))
    record, deadline_s = Moves(cluster, plan.application, plan.outcomes).placement()

    # Step 7: send what the reports do not reflect yet.
    outcomes = [_with_commands(cluster, o) if o.slot.assignment else o for o in plan.outcomes]
    return Result(record, tuple(outcomes), endings, deadline_s)


class _Plan:
    """The outcome of each slot during one call of `reconcile()`, whose steps refine it.

    It begins with the observed slots, each with the places that are open to it and its own status.
    """

    def __init__(self, cluster: Cluster, application: Application, slots: Iterable[Slot]) -> None:
        self._cluster = cluster
        self.application = application
        self._outcomes: dict[Key, Outcome] = {}
        slots = [observe(cluster, application, slot) for slot in slots]
        if application.rule.is_colocated:
            self._assess(Unit(cluster, application, slots).confine())
            self.put(*Moves(cluster, application, self.outcomes).departing())
        else:
            self._assess(map(Occupancy(cluster, slots).apply, slots))

    @property
    def outcomes(self) -> list[Outcome]:
        return list(self._outcomes.values())

    @property
    def _slots(self) -> list[Slot]:
        return [outcome.slot for outcome in self._outcomes.values()]

    def unit(self) -> Unit:
        return Unit(self._cluster, self.application, self._slots)

    def put(self, *outcomes: Outcome) -> None:
        for outcome in outcomes:
            self._outcomes[outcome.slot.key] = outcome

    def _assess(self, slots: Iterable[Slot]) -> None:
        for slot in slots:
            status = own_status(self._cluster, self.application, slot)
            self.put(Outcome(slot, status, status))

    def _in_state(self, state: State) -> list[Outcome]:
        return [outcome for outcome in self._outcomes.values() if outcome.status.state is state]

    # --- step 3 ----------------------------------------------------------------------------

    def in_next_round(self) -> _Plan:
        """Return the plan for a new round if one begins now, and otherwise this plan."""
        self._update_halts()
        record = rounds.next_record(self._cluster, self.application, self.outcomes)
        if record == self.application.record:
            return self
        slots = [
            slot.with_run(replace(slot.run, round=record.round))
            if slot.run and rounds.is_autostarted(before, slot)
            else slot
            for before, slot in zip(self.application.slots, self._slots, strict=True)
        ]
        plan = _Plan(self._cluster, replace(self.application, record=record), slots)
        plan._update_halts()
        return plan

    def _update_halts(self) -> None:
        self.put(*(rounds.update_halt(self._cluster, self.application, o) for o in self.outcomes))

    def end_rolling_restarts(self) -> None:
        """Let the remaining runs of a rolling restart satisfy it, once a replacement has failed.

        This is stored, so that no later command for the failed program can resume the restart.
        """
        failed = {
            run.cause: each.slot.namespec
            for each in self.outcomes
            if (run := each.slot.run) and run.cause.at_a_time and _has_failed_to_start(each, run)
        }
        for slot in self._slots if failed else ():
            restart = slot.desired.restart
            run = slot.active_run
            if restart in failed and run and run.generation < restart.timestamp:
                skipped = replace(run, generation=restart.timestamp, skipped_for=failed[restart])
                self._assess([slot.with_run(skipped)])

    # --- step 4 ----------------------------------------------------------------------------

    def hold_back_starts(self) -> Occupancy:
        """Apply a halt and the start gate; return the nodes that programs with `apart` occupy.

        Programs that restart keep their nodes, unless a partner without one would block them.
        """
        self._apply_gate()
        unheld = self.outcomes
        occupancy = Occupancy(self._cluster, self._slots)
        if held := occupancy.hold_for_restarts(self.application, unheld):
            self._assess(map(occupancy.apply, self._slots))
            self._apply_gate()
            if any(each.slot.namespec in held for each in self._in_state(State.BLOCKED)):
                self.put(*unheld)
                return Occupancy(self._cluster, self._slots)
        return occupancy

    def _apply_gate(self) -> None:
        self.put(*_halted(self._cluster, self.outcomes))
        self.put(*apply_start_gate(self._cluster, self.application, self.outcomes))

    def pause_rolling_restarts(self) -> None:
        """Pause a rolling restart while a program that it has stopped is down, or has no host."""
        down = filter(_fails_rolling_restart, self.outcomes)
        failed = {outcome.status.cause: outcome.slot.namespec for outcome in down}
        for outcome in self._in_state(State.OUTDATED):
            if (cause := outcome.status.cause) in failed:
                status = Status(State.READY, Reason.ROLLING_RESTART_FAILED, failed[cause], cause)
                self.put(replace(outcome, status=status))

    # --- step 5 ----------------------------------------------------------------------------

    def _request_stop(self, slot: Slot, runs: Sequence[RunRecord], cause: Cause) -> None:
        """Request the stop of each of a slot's `runs` that is still active."""
        outcome = self._outcomes[slot.key]
        assignment = outcome.slot.assignment
        if assignment is None or not any(run.is_active for run in runs):
            return
        assigned, *others = (
            replace(run, stop_requested=cause) if run.is_active and run in runs else run
            for run in (assignment.run, *assignment.others)
        )
        assignment = replace(assignment, run=assigned, others=tuple(others))
        self.put(replace(outcome, slot=with_assignment(self._cluster, outcome.slot, assignment)))

    def _relocate(self, slot: Slot, runs: Sequence[RunRecord], cause: Cause) -> None:
        self._request_stop(slot, runs, cause)
        self.put(replace(self._outcomes[slot.key], status=Status(State.RELOCATING, cause=cause)))

    def resolve_conflicts(self) -> None:
        """Stop the extra copies of programs, for a command or for the conciliation strategy."""
        unit = self.unit()
        chosen = None
        # Each choice can depend on the earlier ones.
        for outcome in self.outcomes:
            assignment = outcome.slot.assignment
            if not assignment or not assignment.others or outcome.status.state is State.STOPPING:
                continue
            for run in assignment.others:
                if cause := self._duplicate_stop_cause(outcome, run):
                    self._request_stop(outcome.slot, [run], cause)
            cause = self._conciliate(self._outcomes[outcome.slot.key])
            chosen = chosen or cause
        if chosen and self.application.rule.is_colocated:
            kept = [o.slot for o in self.outcomes if o.slot.active_runs and not o.status.is_ending]
            for slot in unit.strays(kept, chosen) if kept else ():
                self._relocate(slot, slot.live_runs, chosen)

    def _duplicate_stop_cause(self, outcome: Outcome, run: RunRecord) -> Cause | None:
        """Return the move, restart or drain that stops an extra copy with any strategy, or None."""
        slot = outcome.slot
        if is_moved_away(slot, run):
            return slot.desired.move
        if restart := restart_cause(self.application, slot, run):
            return restart
        # A drain need not move a duplicate if the assigned run is in service on an allowed host.
        reasons = (Reason.NONE, Reason.ROLLING_RESTART_FAILED)
        is_ready = outcome.status.state is State.READY and outcome.status.reason in reasons
        is_allowed = slot.run is not None and slot.run.address in slot.candidates
        if slot.desired.is_disabled or not (is_ready and is_allowed):
            return None
        return drain_of(self._cluster, run)

    def _conciliate(self, outcome: Outcome) -> Cause | None:
        """Apply the conciliation strategy; return the cause if it has chosen one of the copies."""
        slot = outcome.slot
        reported = (run for run in slot.active_runs if self._cluster.is_reporting(run.address))
        copies = [run for run in reported if run.phase is not Phase.PENDING]
        strategy = self._cluster.conciliation_strategy
        if strategy is None:
            self._stop_replaced_copy(outcome, copies)
        if strategy is None or strategy is ConciliationStrategy.USER or len(copies) < 2:
            return None
        if slot.desired.is_disabled and strategy is not ConciliationStrategy.STOP:
            is_youngest_kept = strategy is ConciliationStrategy.SENICIDE
            strategy = strategy if is_youngest_kept else ConciliationStrategy.INFANTICIDE
        copies.sort(key=lambda run: (slot.started_ms.get(run.address, 0), run.address))
        if self.application.rule.is_colocated:
            copies.sort(key=self.unit().conflict_order)
        if strategy in _KEEPS_ONE_COPY:
            preferred = copies[::-1] if strategy is ConciliationStrategy.SENICIDE else copies
            slots = (each.slot for each in self._outcomes.values())
            copies.remove(first_apart(self._cluster, slot, preferred, slots))
        cause = Cause(kind=CauseKind.CONFLICT, subject=slot.namespec, strategy=strategy.value)
        self._request_stop(slot, copies, cause)
        return cause if strategy in _KEEPS_ONE_COPY else None

    def _stop_replaced_copy(self, outcome: Outcome, copies: list[RunRecord]) -> None:
        """Stop the copies that a master has replaced, or else a replacement that has failed.

        A replacement that is still starting decides nothing yet. It is stopped if a colocated
        application has kept its old home, because it would split that application.
        """
        slot = outcome.slot
        run = slot.run
        replaced = [each for each in copies if each.is_replaced]
        if run is None or not replaced:
            return
        cause = Cause(kind=CauseKind.HOST_RECONNECTED, address=replaced[0].address)
        is_colocated = self.application.rule.is_colocated
        has_moved = is_colocated and works_elsewhere(self._cluster, self.application, cause.address)
        reported = slot.reported(run)
        is_unhealthy = reported is not None and reported.health is HealthState.UNHEALTHY
        has_failed = run in copies and (is_unhealthy or outcome.own_status.state is State.FAILED)
        works = run in copies and run.has_started and not run.awaits_readiness
        may_split = is_colocated and not run.has_started
        if (has_failed or may_split) and not has_moved:
            self._request_stop(slot, [run], cause)
        elif has_failed or works or slot.completed_run:
            self._request_stop(slot, replaced, cause)

    def stop_in_order(self) -> None:
        """Request the stop of the programs that come next in the application's stop order."""
        stopping = sorted(self._in_state(State.STOPPING), key=lambda each: each.slot.stop_order)
        highest = {each.status.cause: each.slot.stop_order for each in stopping}
        for outcome in stopping:
            cause = outcome.status.cause
            stops_all = self._cluster.ending is not None or cause.kind is CauseKind.STOP_ALL
            if stops_all and self.application.earlier_application:
                continue
            # A worker that finishes a long job must not delay the restart of another program.
            is_separate = self.application.rule.failover and cause.kind in _PROGRAM_COMMANDS
            first = highest[cause] if is_separate else stopping[-1].slot.stop_order
            if outcome.slot.stop_order == first:
                self._request_stop(outcome.slot, outcome.slot.live_runs, cause)

    def stop_outdated(self) -> None:
        """Stop the next programs of a rolling restart, drain or move, up to its limit."""
        application = self.application
        busy = [o.slot for o in self.outcomes if o.status.state in IN_PROGRESS or o.is_on_probation]
        # A replica that does not work goes first, so that a failure costs no replica that works.
        outdated = sorted(self._in_state(State.OUTDATED), key=is_outdated_and_late, reverse=True)
        for outcome in sorted(outdated, key=lambda each: each.slot.rule.start_order):
            slot = outcome.slot
            cause = outcome.status.cause
            is_evacuated = cause.kind in EVACUATIONS
            if outcome.status.reason or (is_evacuated and application.moving_application):
                continue
            may_stop = len(busy) < max(1, cause.at_a_time)
            if is_evacuated and application.rule.is_spread and not may_stop:
                moving = [s for s in busy if not (s.active_run or s.desired.is_unwanted)]
                may_stop = not any(_are_related(slot, other) for other in busy)
                may_stop = may_stop and all_fit(self._cluster, application, [*moving, slot], cause)
            if may_stop and slot.run is not None:
                self._relocate(slot, [slot.run], cause)
                busy.append(self._outcomes[slot.key].slot)

    # --- step 6 ----------------------------------------------------------------------------

    def start(self, occupancy: Occupancy) -> None:
        """Choose a host and assign a new run to each program or replica that can start now."""
        if not (startable := self._in_state(State.STARTABLE)):
            return
        loaded = dict(self._cluster.hosts)
        pending = self._cluster.pending
        self._cluster = replace(self._cluster, hosts=loaded)
        for outcome in sorted(startable, key=lambda each: _placement_order(each.slot)):
            slot = occupancy.apply(outcome.slot)
            attempt = next_attempt(self._cluster, self.application, slot)
            if attempt.host is None or self._cluster.now_s < slot.changed_s + attempt.pause_s:
                continue  # another slot has just taken its place, which the next call will show
            host = loaded[attempt.host]
            reserve = pending_reserve(slot, attempt.cause)
            busy = attempt.host if host.pending >= PENDING_PER_HOST_MAX + reserve else ""
            if busy or pending >= PENDING_MAX + reserve:
                status = Status(State.STARTABLE, Reason.THROTTLED, busy, attempt.cause)
                self.put(replace(outcome, status=status))
                continue
            pending += 1
            occupancy.add(slot, attempt.host)
            host = host.with_runs(slot.rule, 0 if slot.reserved_on == attempt.host else 1)
            loaded[attempt.host] = replace(host, pending=host.pending + 1)
            self._assess([self._with_new_run(slot, attempt, attempt.host)])

    def _with_new_run(self, slot: Slot, attempt: Attempt, host: str) -> Slot:
        report = slot.reports.get(host)
        run = RunRecord(
            address=host,
            incarnation=self._cluster.host(host).incarnation,
            run_id=(report.highest_run_id if report is not None else 0) + 1,
            generation=slot.desired.generation,
            round=self.application.record.round,
            cause=attempt.cause,
            failures=attempt.failures,
            is_retry=attempt.is_retry,
            probation_s=0 if slot.rule.wait_exit else attempt.cause.healthy_s,
            previous_address=slot.run.address_left_for(host) if slot.run is not None else "",
        )
        previous = slot.assignment or Assignment(slot.namespec, slot.replica, run)
        assignment = Assignment(
            slot.namespec,
            slot.replica,
            with_self_fence(self._cluster, slot, run, slot.rule.self_fence),
            others=tuple(as_replaced(self._cluster, each) for each in previous.presumed_runs),
            failed_hosts=attempt.failed_hosts,
            restart_attempts=attempt.restart_attempts,
            halted_at=previous.halted_at,
            unhealthy_hosts=attempt.unhealthy_hosts,
        )
        return replace(slot, assignment=assignment, changed_s=self._cluster.now_s, reserved_on="")


def _halted(cluster: Cluster, outcomes: list[Outcome]) -> Iterator[Outcome]:
    """Stop the programs that have not been started since a failure stopped their application."""
    cause = rounds.latest_halt(outcomes)
    if cause is None:
        return
    halted = Status(State.STOPPED, Reason.HALTED, cause.subject, cause)
    for outcome in outcomes:
        slot = outcome.slot
        # The failed program keeps its status, unless that awaits a restart which will not come.
        is_waiting = outcome.status.reason is Reason.APPLICATION_RESTARTS
        shows_failure = rounds.halt_cause(slot) is not None and not is_waiting
        is_stopped = outcome.status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR)
        if slot.desired.generation <= cause.timestamp and not shows_failure and not is_stopped:
            yield replace(outcome, status=while_stopping(cluster, slot, halted))


def _has_failed_to_start(outcome: Outcome, run: RunRecord) -> bool:
    has_failed = outcome.status.reason in OWN_FAILURES and not outcome.slot.is_ready(run)
    return has_failed or run.was_late or run.has_failed_probation


def _fails_rolling_restart(outcome: Outcome) -> bool:
    run = outcome.slot.run
    status = outcome.status
    if run is None or status.cause not in (run.stop_requested, run.cause):
        return False
    is_without_host = status.state is State.ABSENT and status.reason is Reason.HOST_UNREACHABLE
    return status.cause.at_a_time > 0 and (status.state in DOWN_FOR_NOW or is_without_host)


def _are_related(*slots: Slot) -> bool:
    """Return whether two programs do the same work, or one may wait for the other to start."""
    first, second = sorted(slots, key=lambda slot: slot.wait_order)
    is_ordered = first.rule.start_order < second.rule.start_order or second.requires_depth > 0
    return first.pool == second.pool or (is_ordered and first.rule.required)


def _placement_order(slot: Slot) -> int:
    """Return a sort key that places the partner with the fewest hosts first."""
    return len(slot.candidates) if slot.rule.apart else 0


# --- step 7 --------------------------------------------------------------------------------


def _with_commands(cluster: Cluster, outcome: Outcome) -> Outcome:
    """Return an outcome with its commands, and with a deadline for the runs that await fencing."""
    status = outcome.status
    for run in outcome.slot.live_runs:
        at_s = fenced_s(cluster, run)
        if at_s is not None and (status.deadline_s is None or at_s < status.deadline_s):
            status = replace(status, deadline_s=at_s)
    commands = (*_commands(cluster, outcome), *_stops_of_excluded_copies(cluster, outcome.slot))
    return Outcome(outcome.slot, outcome.own_status, status, commands)


def _stops_of_excluded_copies(cluster: Cluster, slot: Slot) -> Iterator[Command]:
    """Yield a stop for each duplicate on an excluded member, if conflicts are to be resolved.

    Every strategy keeps the copy that the rule allows.
    """
    strategy = cluster.conciliation_strategy
    cause = slot.desired.move
    if not slot.excluded_runs or not slot.active_runs:
        return
    if strategy is not None and strategy is not ConciliationStrategy.USER:
        cause = Cause(kind=CauseKind.CONFLICT, subject=slot.namespec, strategy=strategy.value)
    for run in slot.excluded_runs:
        if cause.kind and cluster.is_reporting(run.address):
            yield Command("stop", replace(run, stop_requested=cause))


def _commands(cluster: Cluster, outcome: Outcome) -> Iterator[Command]:
    slot = outcome.slot
    runs = slot.live_runs
    for run in runs:
        drain = cluster.host(run.address).drain
        if not cluster.is_reporting(run.address):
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
                and (drain is None or bool(slot.replica) or run.cause == drain)
            )
            yield Command("start" if should_start else "cancel", run)
