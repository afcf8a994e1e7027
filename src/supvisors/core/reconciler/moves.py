"""Decides every move: when a running program leaves its host, or an application leaves its home.

A move leaves the programs' data behind, and often interrupts healthy ones, so it needs one of the
following reasons. Other modules carry out these decisions, and add no reason of their own.

One running program moves (`replacement_status`):

1. An operator has moved it, its host is drained, or its supervisord has died.
2. It is a service that stays UNHEALTHY, and an untried host has become available. Or case 1 has
   taken it to a host on which it does not become ready; see `returns.py`.

The whole application moves, in a new round that repeats its init jobs (`Moves.next_move`):

3. It is colocated, and a program that is needed or unproven keeps failing in the home.
4. It is colocated, and one program must leave for case 1; or it is not, and all must evacuate.
5. The loss, shutdown or reboot of a host has ended its last process; see also `is_lingering`.
6. It is colocated, and would start on another host than its completed init job.

A colocated application that is down gets a new choice of its home (`keeps_home_while_down`):

7. Its home has become unusable or full, or a new start has not begun there yet.

Some programs of a colocated application follow the others:

8. A conciliation strategy has kept the others' copies elsewhere (`strays_after_conflict`).
9. They have survived on a lost host, and the others have failed over (`after_survival`).

A reason is not enough. Nothing moves that could not start again: it must have a next host, must not
be disabled, and must have its `requires` met. Case 5 does not repeat an init job that has only just
completed. The drain of a colocated application waits for a scheduled job that runs on its host.
A paused application never moves; see `pauses.py`.

Cases 2 and 3 apply only when the program has kept failing for `move_after`; see `move_after.py`.
Unless that option is written, case 3 also stops no service that works; see `bystanders.py`.

A decision against a move is a `Stay` with a named reason, which `why` shows to the operator. None
means that nothing asks for a move.

Three things change the host of a program without being moves. If it is down anyway, as after a
crash or the loss of its host, `attempts.py` chooses where it starts. If it runs twice,
`conflicts.py` chooses the copy to keep. And if a colocated application that is down gets started
elsewhere, by hand or by `autostart`, that place simply becomes its home.

Terms:

    evacuation     A move for a drain or a dead supervisord. It is cancelled if that cause goes away
                   before the round begins.
    needed         A program that is required, or without which no service of the application works.
                   So is one that a drain or a `move` has stopped, until it works again.
    unproven       A program that has not worked yet in the home to which it has just moved.
    pass           One series of moves for case 3, which tries every other home once.
    fallback       The home in which the application last worked.
    standby        A host outside the home on which a program could run.
    slow programs  Under `failover`, those that stop first and have a `stopwaitsecs` above 10 s,
                   such as a busy worker. For case 3, and for the evacuation of a colocated
                   application, they stop before the round begins, while its record has `leaving`.

A move for case 3 writes its pass and the fallback into that record. `move_history.py` adds the
unproven programs, and later forgets all three.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterable, Sequence
from functools import cached_property
from typing import Final

from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.attempts import BACK_OFF_S, hosts_to_avoid, next_attempt
from supvisors.core.reconciler.bystanders import Bystanders
from supvisors.core.reconciler.failures import (
    has_failed_on_host,
    host_end_cause,
    is_ended_by_host,
    is_retried,
)
from supvisors.core.reconciler.homes import Homes, Starts
from supvisors.core.reconciler.model import (
    AWAITS_HOST,
    IN_PROGRESS,
    RETRIES,
    Application,
    Cluster,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
    Stay,
    StayReason,
)
from supvisors.core.reconciler.move_after import (
    has_recent_failure,
    has_waited,
    reason_to_wait,
    works,
)
from supvisors.core.reconciler.placement import (
    Obstacle,
    host_for,
    local_host,
    obstacle,
    place_of,
    reason_to_retry_in_place,
)
from supvisors.core.reconciler.returns import is_arriving
from supvisors.core.reconciler.runs import (
    current_runs,
    drain_of,
    has_ended_by_itself,
    is_final,
    is_lingering,
    is_moved_away,
    is_stopped,
    is_superseded,
    restart_cause,
    stopped_at,
    while_stopping,
)
from supvisors.domain.immutable import immutable, replace
from supvisors.domain.rules import ConciliationStrategy
from supvisors.domain.runs import SLOW_STOP_S, HealthState, Phase

#: The causes for which all programs leave a host.
EVACUATIONS: Final = frozenset({CauseKind.DRAIN, CauseKind.SUPERVISORD_DIED})
#: The causes of the rounds that follow the loss, shutdown or reboot of a host.
_FAILOVERS: Final = (CauseKind.HOST_LOST, CauseKind.HOST_SHUT_DOWN, CauseKind.HOST_RETURNED)
#: The first and the longest pause between two passes that interrupt healthy programs.
PASS_PAUSE_S: Final = 600
PASS_PAUSE_MAX_S: Final = 86_400


def is_planned(cause: Cause) -> bool:
    """Return whether a cause is an evacuation or a `move`, or continues one in another home."""
    is_continued = cause.kind is CauseKind.HOME_FAILED and cause.timestamp > 0
    return cause.kind in EVACUATIONS or cause.kind is CauseKind.MOVE or is_continued


# --- one running program (cases 1 and 2) ---------------------------------------------------


def replacement_status(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Status | None:
    """Return the status of an active run that should be replaced, or None if it can stay.

    The status is OUTDATED if the run stops when its turn comes, and READY with a reason if it
    cannot be replaced. A rolling restart replaces a run in the same way as a move does.
    """
    cause = restart_cause(application, slot, run) or _cause_to_leave_host(
        cluster, application, slot, run
    )
    if not isinstance(cause, Cause):
        cause = _cause_for_late_arrival(cluster, application, slot, run) or _cause_for_unhealthy(
            cluster, application, slot, run
        )
        if not isinstance(cause, Cause):
            return None
    elif not _has_next_host(cluster, application, slot, cause):
        only_host = local_host(cluster, application, slot, cause)
        return Status(State.READY, Reason.NO_HOST_FITS, only_host, cause)

    return _postponed_status(cluster, slot, run, cause) or Status(State.OUTDATED, cause=cause)


def is_further_attempt(slot: Slot) -> bool:
    """Return whether a service is starting again after a failure, which a move need not await.

    An attempt that hangs can take minutes, and the operator has asked to leave that host now.
    """
    run = slot.active_run
    if run is None or run.phase is Phase.PENDING or slot.is_ready(run):
        return False
    return slot.rule.is_service and has_recent_failure(slot)


def _cause_to_leave_host(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Cause | Stay | None:
    """Return the move, drain or dead supervisord for which a run must leave its host (case 1)."""
    is_moved = is_moved_away(slot, run)
    drain = drain_of(cluster, run, even_if_manual=True)
    is_abandoned = cluster.host(run.address).is_abandoned
    if not (is_moved or drain or is_abandoned):
        return None

    # A replica belongs to its host. An unmanaged or disabled program would not start again.
    if not application.is_managed:
        return Stay(StayReason.UNMANAGED)
    if slot.replica:
        return Stay(StayReason.REPLICA)
    if slot.desired.is_disabled:
        return Stay(StayReason.DISABLED)
    if slot.desired.is_paused:
        return Stay(StayReason.PAUSED)

    if is_moved:
        return slot.desired.move
    return _cause_to_evacuate(cluster, application, slot, run)


def _cause_to_evacuate(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Cause | Stay:
    """Return why a run leaves or keeps a host that is drained, or whose supervisord has died."""
    drain = drain_of(cluster, run, even_if_manual=True)
    is_abandoned = cluster.host(run.address).is_abandoned

    # It has just failed on every other host.
    if run.address == slot.returned_to and not is_abandoned:
        return Stay(StayReason.DRAIN_FAILED)

    # A program that was started by hand on a drained host may stay, but not a service that has
    # failed once: the count of a drained host stops at 1, so it would restart the service forever.
    # An optional service must still not take a colocated application with it.
    is_failing_service = slot.rule.is_service and run.failures > 0
    may_take_others = slot.rule.required or not application.rule.is_colocated
    must_leave = (is_failing_service and may_take_others) or _prevents_failover(application)
    if drain and (must_leave or drain_of(cluster, run)):
        return drain
    if not is_abandoned:
        return Stay(StayReason.STARTED_BY_HAND)

    # Its supervisord has died, so nothing would restart it there.
    if not slot.rule.is_restarted:
        return Stay(StayReason.NOT_RESTARTED)
    return Cause(kind=CauseKind.SUPERVISORD_DIED, address=run.address)


def _prevents_failover(application: Application) -> bool:
    """Return whether a colocated application has lost a required program with its previous home.

    A worker that was started by hand on a drained host then makes that host the home, where the
    web server could never start.
    """
    if not application.rule.is_colocated:
        return False
    return any(
        slot.rule.required and not slot.desired.is_unwanted and is_ended_by_host(slot.run)
        for slot in application.slots
        if slot.run is not None
    )


def _cause_for_late_arrival(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Cause | None:
    """Return the drain or `move` that goes on, if its new run has missed its readiness deadline."""
    if not (run.was_late and is_arriving(slot, run)) or application.rule.is_colocated:
        return None
    if slot.desired.is_disabled:
        return None
    next_host = host_for(cluster, application, slot, run.cause, hosts_to_avoid(slot, run.cause))
    return run.cause if next_host else None


def _cause_for_unhealthy(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Cause | Stay | None:
    """Return a cause if a service was left UNHEALTHY, and another host can now take it (case 2)."""
    assignment = slot.assignment
    if assignment is None or not slot.is_left_unhealthy(cluster.now_s):
        return None
    if slot.desired.is_disabled:
        return Stay(StayReason.DISABLED)

    # A standby that cannot start it must neither interrupt it repeatedly nor leave it down.
    if assignment.restart_attempts or slot.rule.restart_limit == 0:
        return Stay(StayReason.MIGHT_NOT_START)

    if reason := reason_to_retry_in_place(cluster, slot):
        return Stay(reason)

    cause = Cause(kind=CauseKind.CRASH, subject=slot.namespec, address=run.address)
    tried = (run.address, *assignment.unhealthy_hosts)
    if host_for(cluster, application, slot, cause, tried) is None:
        return Stay(StayReason.NO_OTHER_HOST)
    return cause


def _stay_of_program(
    cluster: Cluster, application: Application, outcome: SlotOutcome, run: RunRecord
) -> Stay | None:
    """Return why `attempts.py` retries a program in place, if its application is not colocated."""
    slot = outcome.slot
    if isinstance(unhealthy := _cause_for_unhealthy(cluster, application, slot, run), Stay):
        return unhealthy

    wait = reason_to_retry_in_place(cluster, slot)
    if wait is not None and wait is not StayReason.WAITING:
        return Stay(wait)
    if _only_misses_readiness(slot, run):
        return Stay(StayReason.MAY_BE_SLOW)

    # The next host is the one that it would get if it had never worked here, and had no wait.
    free = replace(slot, assignment=slot.assignment and replace(slot.assignment, worked_on=""))
    cause = Cause(kind=CauseKind.CRASH, subject=slot.namespec, address=run.address)
    next_host = host_for(cluster, application, free, cause, (run.address,))
    if next_host is None:
        return Stay(StayReason.NO_OTHER_HOST)

    if wait is not None:
        return Stay(wait, next_host)
    return Stay(StayReason.FEW_FAILURES, next_host) if run.is_active else None


def _only_misses_readiness(slot: Slot, run: RunRecord) -> bool:
    """Return whether a process is LATE, and has no liveness check that would restart it."""
    reported = slot.reported(run)
    is_late = reported is not None and reported.health is HealthState.LATE
    return is_late and slot.rule.liveness is None


def _has_next_host(cluster: Cluster, application: Application, slot: Slot, cause: Cause) -> bool:
    """Return whether a program could start again. For `move`, only the named host will do."""
    host = host_for(cluster, application, slot, cause, hosts_to_avoid(slot, cause))
    if cause.kind is CauseKind.MOVE:
        return host == cause.address
    return host is not None


def _postponed_status(cluster: Cluster, slot: Slot, run: RunRecord, cause: Cause) -> Status | None:
    """Return the status of a run that should be replaced but cannot be stopped now, or None."""
    # It could not start again without its requirement. A command waits only for one that is coming.
    if (unmet := slot.first_unmet) is not None:
        state = State.OUTDATED if unmet.is_expected else State.READY
        return Status(state, Reason.REQUIREMENT, unmet.entry, cause)

    if not cluster.is_reporting(run.address):
        return Status(State.OUTDATED, Reason.HOST_UNREACHABLE, run.address, cause)
    return None


def all_fit(
    cluster: Cluster, application: Application, slots: Sequence[Slot], cause: Cause
) -> bool:
    """Return whether there are hosts for all of these programs at once."""
    # The partners count where the input has them, before this call has applied the reports.
    occupancy = Occupancy(cluster, application.slots)
    for slot in slots:
        host = host_for(cluster, application, occupancy.apply(slot), cause)
        if host is None or slot.desired.is_disabled:
            return False

        # A job needs a host too, but has released its capacity when the later programs start.
        if not slot.completed_run:
            cluster = cluster.with_runs(host, slot.rule, 1)
            occupancy.add(slot, host)
    return True


# --- the whole application (cases 3 to 6) --------------------------------------------------


@immutable
class Move:
    """The decision that an application moves.

    Attributes:
        record: the application's record, with what it remembers about a failed home.
        awaits_slow_programs: only these stop for now. Otherwise the round begins at once.
    """

    cause: Cause
    record: ApplicationRecord
    awaits_slow_programs: bool = False


@immutable
class _Plan:
    """The move that a failure would cause, and the host that the failed program would get."""

    move: Move
    next_host: str
    begins_pass: bool


class Moves:
    """The decisions about the hosts of one application, given the own status of each program."""

    def __init__(
        self, cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
    ) -> None:
        self._cluster = cluster
        self._application = application
        self._record = application.record
        self._outcomes = outcomes
        self._slots = [outcome.slot for outcome in outcomes]
        self._homes = Homes(cluster, application, self._slots)
        self._bystanders = Bystanders(cluster, application, self._slots)
        #: The results of `_next_host`.
        self._next_hosts: dict[Hashable, str] = {}

    def next_move(self, *, is_interrupted: bool, is_restarting: bool) -> Move | None:
        """Return the move that begins now, or None if the application stays.

        Args:
            is_interrupted: it is down, and is neither halted nor between an init job and the next
                program; see `rounds.py`.
            is_restarting: a round begins anyway, for example for RESTART_APPLICATION.
        """
        if self._reason_to_stay_down():
            return None

        move = self._first_move(is_interrupted=is_interrupted)
        if move is None or not is_restarting:
            return move

        # A restart chooses the hosts again by itself, but would not avoid a failed home. It stops
        # all programs anyway, so the move need not wait for the slow ones.
        if move.cause.kind is CauseKind.HOME_FAILED:
            return replace(move, awaits_slow_programs=False)
        return None

    def _reason_to_stay_down(self) -> StayReason | None:
        if self._cluster.ending is not None:
            return StayReason.CLUSTER_ENDING

        # Only programs that still run in a home can be evacuated.
        is_colocated = self._application.rule.is_colocated
        if self._is_halted() and not (is_colocated and self._homes.occupied()):
            return StayReason.HALTED
        return None

    def _is_halted(self) -> bool:
        return any(slot.assignment and slot.assignment.halted_at for slot in self._slots)

    def _first_move(self, *, is_interrupted: bool) -> Move | None:
        """Return the move for the first case that applies. They are tested by their precedence."""
        is_colocated = self._application.rule.is_colocated

        # Case 3, or the stop of the slow programs that precedes it or an evacuation.
        if is_colocated and not self._is_halted() and (move := self._move_of_colocated()):
            return move

        # Case 5: the loss of a host has ended its last process.
        if is_interrupted and (cause := self._lost_host()):
            return Move(cause, self._record)

        # Case 4: its host was drained, its supervisord has died, or an operator has moved it.
        if isinstance(leaving := self._cause_to_move_all(), Cause):
            return Move(leaving, self._record)

        # Case 6: it would start on another host than its completed init job.
        if cause := self._job_left_behind():
            return Move(cause, self._record)
        return None

    def _move_of_colocated(self) -> Move | None:
        """Return those moves of a colocated application that begin with its slow programs."""
        if self._tie_to_home:
            return None

        # A move that was decided earlier goes ahead once the slow programs have ended.
        if cause := self.delayed_cause():
            awaits_turn = cause.kind in EVACUATIONS and self._awaits_turn()
            return None if awaits_turn or self._slow_programs(cause) else Move(cause, self._record)

        # Case 3: a program keeps failing.
        for outcome, run in current_runs(self._application, self._outcomes):
            # The search for a next home is costly, and most programs work or have to wait.
            if reason_to_retry_in_place(self._cluster, outcome.slot):
                continue
            if self._reason_to_retry(outcome, run, begins_pass=False):
                continue
            decision = self._decide_after_failure(outcome, run)
            if isinstance(decision, Move):
                return decision

        # Case 4: during a drain, the server keeps serving while a worker finishes its job.
        leaving = self._cause_to_move_all()
        if not isinstance(leaving, Cause) or leaving.kind not in EVACUATIONS:
            return None
        if self._slow_programs(leaving):
            return Move(leaving, self._record, awaits_slow_programs=True)
        return None

    @cached_property
    def _tie_to_home(self) -> StayReason | None:
        """What forbids case 3, and the early stop of the slow programs, or None."""
        slots = self._slots
        if any(slot.desired.is_paused for slot in slots):
            return StayReason.PAUSED

        # An operator has stopped the database, so the host is not to blame if the server fails.
        if any(slot.rule.required and is_stopped(slot) for slot in slots):
            return StayReason.REQUIRED_STOPPED

        # A program runs, but could not start in the next home.
        if any(slot.live_runs and slot.desired.is_disabled for slot in slots):
            return StayReason.DISABLED
        if any(slot.live_runs and slot.unmet_outside for slot in slots):
            return StayReason.UNMET_REQUIREMENT
        return None

    # --- the reasons to stay ---------------------------------------------------------------

    def staying_outcomes(self) -> list[SlotOutcome]:
        """Return new outcomes, with their `stay`, for the programs that are refused a move."""
        changed = []
        for outcome in self._outcomes:
            run = outcome.slot.run
            if run is None or is_superseded(self._application, outcome.slot, run):
                continue
            if stay := self._stay_despite_cause(outcome) or self._stay_after_failure(outcome, run):
                changed.append(replace(outcome, stay=stay))
        return changed

    def _stay_despite_cause(self, outcome: SlotOutcome) -> Stay | None:
        """Return why a drain, a `move` or a dead supervisord does not move a running program."""
        run = outcome.slot.active_run
        if run is None:
            return None

        if outcome.status.reason is Reason.APPLICATION_MOVES:
            decision = self._cause_to_move_all()
        else:
            decision = _cause_to_leave_host(self._cluster, self._application, outcome.slot, run)
        return decision if isinstance(decision, Stay) else None

    def _stay_after_failure(self, outcome: SlotOutcome, run: RunRecord) -> Stay | None:
        """Return why a program that has failed keeps its host, or None if it is leaving."""
        if not has_recent_failure(outcome.slot) or self._record.leaving:
            return None
        if reason := self._reason_to_stay_down():
            return Stay(reason)

        decision: Move | Stay | None
        if self._application.rule.is_colocated:
            decision = self._decide_after_failure(outcome, run)
        else:
            decision = _stay_of_program(self._cluster, self._application, outcome, run)
        return decision if isinstance(decision, Stay) else None

    # --- slow programs ---------------------------------------------------------------------

    def delayed_cause(self) -> Cause | None:
        """Return why the slow programs are stopping, or None if that move is cancelled."""
        cause = self._record.leaving
        if cause is None or self._tie_to_home:
            return None

        # A move for a failure goes ahead, even if a retry has succeeded in the meantime.
        if cause.kind not in EVACUATIONS:
            return cause

        # An evacuation is cancelled if its host has recovered or was undrained.
        if not any(slot.active_run for slot in self._slots):
            host = self._cluster.host(cause.address)
            return cause if host.drain or not host.accepts_starts else None

        # While programs still run, it is also cancelled if the next home is lost.
        status = self._status_for_leaving_home()
        return cause if status is not None and status.state is State.OUTDATED else None

    def _slow_programs(self, cause: Cause) -> list[Slot]:
        """Return those of `stopped_first` that are still alive, and that the round waits for."""
        alive = [slot for slot in stopped_first(self._slots, cause) if slot.live_runs]
        return [slot for slot in alive if not is_lingering(self._cluster, slot)]

    def slow_program_outcomes(self) -> list[SlotOutcome]:
        """Return new outcomes that stop the slow programs before a move, and keep them down."""
        cause = self.delayed_cause()
        if cause is None:
            return []

        # The other hosts receive the end of the last slow program before the master's new round.
        alive = self._slow_programs(cause) or [slot for slot in self._slots if slot.live_runs]
        if not alive:
            return []
        waiting = Status(State.WAITING, Reason.PROGRAM_STOPPING, alive[0].namespec, cause)
        slow = {slot.key for slot in stopped_first(self._slots, cause)}

        changed = []
        for outcome in self._outcomes:
            slot = outcome.slot
            state = outcome.status.state
            is_up = slot.live_runs and state not in (State.STOPPING, State.WAITING)

            # A worker that has ended fits nowhere while the others keep the drained host as home.
            is_due = state in (State.STARTABLE, State.UNSCHEDULABLE)
            if (is_up or is_due) and slot.key in slow:
                status = while_stopping(self._cluster, slot, waiting)
                changed.append(SlotOutcome(slot, status, status))
        return changed

    # --- case 3: a program keeps failing ---------------------------------------------------

    def _decide_after_failure(self, failed: SlotOutcome, run: RunRecord) -> Move | Stay:
        """Return the move for a program that has failed, or why it is retried in the home.

        The lasting reasons come first, so that a `Stay` with a next host is a true forecast.
        """
        if reason := self._tie_to_home or self._reason_to_ignore(failed, run):
            return Stay(reason)

        wait = reason_to_retry_in_place(self._cluster, failed.slot)
        if wait is not None and wait is not StayReason.WAITING:
            return Stay(wait)

        # The stops would arrive only when that agent is back, and the host may be fine by then.
        if self._has_run_without_agent:
            return Stay(StayReason.AGENT_DOWN)

        plan = self._plan_for(failed.slot, run)
        if isinstance(plan, Stay):
            return plan

        if bystander := self._bystanders.of(failed.slot, begins_pass=plan.begins_pass):
            return Stay(StayReason.BYSTANDER, bystander=bystander, offered_host=plan.next_host)

        # The mailer has been broken for days, but the web server has only just begun to fail.
        is_own_move = failed.slot.rule.required or self._is_unproven(failed.slot, run)
        if not is_own_move and any(map(_is_waiting, self._outcomes)):
            wait = StayReason.WAITING

        if reason := wait or self._reason_to_retry(failed, run, begins_pass=plan.begins_pass):
            return Stay(reason, plan.next_host)
        return plan.move

    @cached_property
    def _has_run_without_agent(self) -> bool:
        hosts = {run.address for slot in self._slots for run in slot.live_runs}
        return any(self._cluster.host(name).lacks_agent for name in hosts)

    def _is_unproven(self, slot: Slot, run: RunRecord) -> bool:
        return slot.namespec in self._record.unproven or is_arriving(slot, run)

    def _reason_to_ignore(self, failed: SlotOutcome, run: RunRecord) -> StayReason | None:
        """Return why the last failure of a program says nothing about the home, or None."""
        slot = failed.slot
        cause = failed.own_status.cause
        if self._cluster.predates_rules(run) or run.generation < slot.desired.generation:
            return StayReason.OLD_FAILURE
        if run.address not in (slot.home or ()):
            return StayReason.OUTSIDE_HOME

        # With `autorestart = false`, only a replacement that cannot start blames its new host.
        if slot.is_exit_final:
            may_blame_home = not has_ended_by_itself(slot, run)
        else:
            may_blame_home = is_retried(slot, cause) or is_arriving(slot, run)
        if not may_blame_home:
            return StayReason.NOT_RETRIED

        # A rolling restart keeps the home. Only the retries after its failure may leave it.
        if cause.at_a_time and not run.is_retry:
            return StayReason.ROLLING_RESTART

        # A database may need long for its recovery. Only a new home must be ready in time.
        if _only_misses_readiness(slot, run) and not self._is_unproven(slot, run):
            return StayReason.MAY_BE_SLOW
        return None

    def _reason_to_retry(
        self, failed: SlotOutcome, run: RunRecord, *, begins_pass: bool
    ) -> StayReason | None:
        """Return why a program that need not wait gets another attempt in the home, or None."""
        slot = failed.slot
        status = failed.own_status

        # It is down, and its supervisord hangs, so it cannot start there.
        if status.state is State.UNSCHEDULABLE and self._cluster.host(run.address).is_stalled:
            return None

        # It has missed its readiness deadline directly after a move. It may only be slow, so it
        # tries each home once.
        if status.reason is Reason.NOT_READY and self._is_unproven(slot, run):
            return StayReason.MAY_BE_SLOW if begins_pass else None

        # It has stayed UNHEALTHY for lack of a standby, and one may have become available.
        if slot.is_left_unhealthy(self._cluster.now_s):
            is_untried = self._has_untried_standby(slot) and not begins_pass
            return None if is_untried else StayReason.NO_OTHER_HOST

        # It must have been unable to start, or have failed three times in a row.
        if not has_failed_on_host(slot, run):
            return StayReason.FEW_FAILURES

        # After a failed start or a long wait, the back-off would only prolong the outage. Between
        # two passes, it is the shortest pause.
        is_urgent = (run.phase is Phase.START_FAILED or has_waited(slot)) and not begins_pass
        if not _has_no_back_off_to_await(status) and not (is_urgent and _is_pausing(status, run)):
            return StayReason.BACK_OFF

        # A home that is a node has failed only when the program's cycle through its hosts is over.
        if next_attempt(self._cluster, self._application, slot).continues_cycle:
            return StayReason.UNTRIED_HOST_IN_HOME
        return None

    def _has_untried_standby(self, slot: Slot) -> bool:
        """Return whether a host is available on which a program's check has not failed yet."""
        tried = slot.assignment.unhealthy_hosts if slot.assignment else ()

        # NOT_HOME is the obstacle of a host that has no other one.
        obstacles = (obstacle(self._cluster, slot, name, tried) for name in slot.candidates)
        return Obstacle.NOT_HOME in obstacles

    def _plan_for(self, failed: Slot, run: RunRecord) -> _Plan | Stay:
        """Return how the application would leave its home for a program, or why it would not.

        A needed program tries every other home, returns to the fallback, and after a pause begins
        another pass. A program that is only unproven tries every other home once. Any other, such
        as a mailer that keeps crashing, must not take the healthy shop around the hosts.
        """
        departure = run.departure if is_arriving(failed, run) else None
        is_needed = bool(departure) or failed.rule.required or self._has_no_working_service(failed)
        if not is_needed and failed.namespec not in self._record.unproven:
            return Stay(StayReason.NOT_NEEDED)

        home = self._homes.place_of(run.address)
        record = self._record
        failed_homes = self._homes.failed_homes()
        cause = Cause(kind=CauseKind.HOME_FAILED, subject=failed.namespec, address=run.address)

        if departure is not None:
            cause = replace(cause, timestamp=departure.timestamp)
            record = replace(record, fallback=self._homes.place_of(departure.address))

            # The operator may have repaired the standbys since the last drain has failed.
            if record.failed_at < departure.timestamp:
                failed_homes = ()
        elif self._has_worked_in_home(failed, is_needed=is_needed):
            record = replace(record, fallback=home)

        record = replace(
            record,
            failed_homes=tuple(dict.fromkeys((*failed_homes, home))),
            failed_at=self._cluster.timestamp,
        )
        move = Move(cause, record, awaits_slow_programs=bool(self._slow_programs(cause)))

        # The current pass has another home.
        if next_host := self._next_host(failed, move, is_needed=is_needed):
            return _Plan(move, next_host, begins_pass=False)

        # It has none. Only a needed program begins another pass.
        record = replace(record, failed_homes=(home,))
        next_host = self._next_host(failed, replace(move, record=record), is_needed=is_needed)
        if not is_needed or not next_host:
            return Stay(StayReason.NO_OTHER_HOST)

        # A supervisord that hangs makes no retries in place, so the pause would be an outage.
        is_stalled = self._cluster.host(run.address).is_stalled
        pause_s = record.pause_s if is_stalled else self._elapsed_pause_s(failed)
        if pause_s is None:
            return Stay(StayReason.BETWEEN_PASSES)
        move = replace(move, record=replace(record, pause_s=pause_s))
        return _Plan(move, next_host, begins_pass=True)

    def _has_worked_in_home(self, failed: Slot, *, is_needed: bool) -> bool:
        """Return whether the home that a program has failed in is good enough as a fallback."""
        # The program has worked here before it failed.
        if failed.namespec not in self._record.unproven:
            return True

        # It never has, but the application does its work without it.
        return not is_needed and required_programs_work(self._outcomes)

    def _has_no_working_service(self, failed: Slot) -> bool:
        """Return whether no service works because of a failure, and not of an operator's stop."""
        others = (each for each in self._outcomes if each.slot.key != failed.key)
        if any(_may_work(each) and not _is_waiting(each) for each in others):
            return False

        # Suppose that a mailer has been crashing for days, and an operator stops the web server.
        # No service works then, but only a failure that has begun since moves the application.
        sequenced = (slot for slot in self._slots if slot.rule.start_order < math.inf)
        last_stop_at = max(map(stopped_at, sequenced), default=0)
        return failed.assignment is not None and failed.assignment.failed_at >= last_stop_at

    def _next_host(self, failed: Slot, move: Move, *, is_needed: bool) -> str:
        """Return the failed program's host after a move, or '' if no home would be better."""
        # Forty workers fail together if their database is down, and one search will do for all.
        record = move.record
        homes = move.cause.address, move.cause.timestamp, record.failed_homes, record.fallback
        key = failed.pool, failed.candidates, homes, is_needed
        if key not in self._next_hosts:
            self._next_hosts[key] = self._find_next_host(move, is_needed=is_needed)
        return self._next_hosts[key]

    def _find_next_host(self, move: Move, *, is_needed: bool) -> str:
        failed_name = move.cause.subject
        record = move.record

        starts = {
            slot.namespec: move.cause
            for slot in self._slots
            if slot.live_runs or slot.namespec == failed_name
        }
        moved = replace(self._application, record=replace(record, round=record.round + 1))
        layout = Homes(self._cluster, moved, self._slots).choose(starts)
        if failed_name not in layout:
            return ""

        # A failing worker must not take the application to a host that lacks the healthy store.
        if not is_needed and starts.keys() - layout.keys():
            return ""

        target = self._homes.place_of(layout[failed_name])
        is_untried = target not in record.failed_homes
        is_elsewhere = target != self._homes.place_of(move.cause.address)
        returns_to_fallback = is_elsewhere and target == record.fallback
        return layout[failed_name] if is_untried or (is_needed and returns_to_fallback) else ""

    def _elapsed_pause_s(self, failed: Slot) -> int | None:
        """Return the pause before the next pass if it is over, or None while it lasts."""
        doubled_s = 2 * self._record.pause_s

        # A move interrupts the programs that run, and repeats completed one-shot programs.
        interrupted = [
            slot
            for slot in self._slots
            if slot.key != failed.key
            if slot.is_serving or (slot.rule.is_service and slot.completed_run)
        ]

        # If there are none, the back-off of the failed program was the pause.
        if not interrupted:
            return min(max(doubled_s, 2), int(BACK_OFF_S[-1]))

        pause_s = min(max(doubled_s, PASS_PAUSE_S), PASS_PAUSE_MAX_S)
        working_since_s = min(slot.working_since_s for slot in interrupted)
        return pause_s if self._cluster.now_s >= working_since_s + pause_s else None

    # --- case 4: drains, dead supervisords and the command `move` --------------------------

    def _cause_to_move_all(self) -> Cause | Stay | None:
        """Return the drain, move or dead supervisord for which all running programs leave now."""
        application = self._application
        live = [outcome.own_status for outcome in self._outcomes if outcome.slot.live_runs]

        # The programs of a `spread` application move one by one.
        if not live or application.rule.is_spread:
            return None

        # A drain lets a related application, a start or a stop finish first.
        if application.moving_application or any(status.state in IN_PROGRESS for status in live):
            return Stay(StayReason.NOT_ITS_TURN)
        if self._awaits_turn():
            return Stay(StayReason.NOT_ITS_TURN)

        # Before step 3, `home_leaving_outcomes()` has decided whether it must leave and can. That
        # decision is in the statuses, because hosts that are not the master show it too.
        if application.rule.is_colocated:
            causes = (status.cause for status in live if status.reason is Reason.APPLICATION_MOVES)
            return next(causes, None)

        # Any other application moves as a whole if nothing of it stays behind, so that its init
        # jobs run first. Otherwise its programs move one by one, as far as they fit.
        for status in live:
            if status.state is not State.OUTDATED or status.cause.kind not in EVACUATIONS:
                return None
        if any(outcome.own_status.state in IN_PROGRESS for outcome in self._outcomes):
            return None

        cause = live[0].cause
        restarted = [outcome.slot for outcome in self._outcomes if _runs_in_next_round(outcome)]
        return cause if all_fit(self._cluster, application, restarted, cause) else None

    def _awaits_turn(self) -> bool:
        """Return whether all running programs wait for their place in the order of `requires`."""
        live = [slot for slot in self._slots if slot.live_runs]
        return bool(live) and not any(map(self._application.lets_leave, live))

    def home_leaving_outcomes(self) -> list[SlotOutcome]:
        """Return new outcomes for the programs of a colocated application that must leave its home.

        This is the first half of case 4. Taken alone, each of these programs has NO_HOST_FITS,
        because it is restricted to the home. They all get the application's status instead, which
        is OUTDATED with APPLICATION_MOVES if it can leave. They keep running until `next_move()`
        finds that status and begins the round.
        """
        status = self._status_for_leaving_home()
        if status is None:
            return []

        # The slots record what each other host lacks, so that `why` can explain it.
        slots = self._slots
        if status.reason is Reason.NO_HOST_FITS:
            slots = self._homes.without_home()

        changed = []
        for slot, outcome in zip(slots, self._outcomes, strict=True):
            is_running = slot.live_runs and outcome.status.state in (State.READY, State.OUTDATED)
            is_trying = is_further_attempt(slot) and not outcome.status.is_ending
            has_failed = outcome.status.reason is Reason.NOT_READY or is_trying
            if is_running or (has_failed and status.state is State.OUTDATED):
                changed.append(SlotOutcome(slot, status, status))
        return changed

    def _status_for_leaving_home(self) -> Status | None:
        """Return OUTDATED if it must leave its home and can, READY if it cannot, otherwise None."""
        active = [(slot, run) for slot in self._slots if (run := slot.active_run)]
        cause = self._latest_cause_of_programs(active)
        if cause is None:
            return None

        # A disabled program could not start in the next home.
        for slot, _ in active:
            if slot.desired.is_disabled:
                return Status(State.READY, Reason.OTHER_DISABLED, slot.namespec, cause)

        if not self._has_home_for(cause, [slot for slot, _ in active]):
            return Status(State.READY, Reason.NO_HOST_FITS, cause=cause)

        # If several programs postpone the move, the status must not depend on their order.
        postponed = []
        for slot, run in active:
            if slot.unmet:
                slot = self._in_next_home(slot)
            if status := _postponed_status(self._cluster, slot, run, cause):
                postponed.append(status)
        if postponed:
            return min(postponed, key=lambda each: (each.state is State.OUTDATED, each.reason))

        if job := self._awaited_job(cause):
            return Status(State.OUTDATED, Reason.RUNNING_JOB, job, cause)
        return Status(State.OUTDATED, Reason.APPLICATION_MOVES, cause=cause)

    def _in_next_home(self, slot: Slot) -> Slot:
        """Return a program without the unmet entries that a move of its application may meet.

        A database that fails is retried in place for a time. If its host is to blame, the web
        server that requires it must not hold up the operator's move.
        """
        coming = may_recover_by_move(self._outcomes)
        return replace(slot, unmet=tuple(each for each in slot.unmet if each.entry not in coming))

    def _awaited_job(self, cause: Cause) -> str:
        """Return a scheduled job that must end before a drain moves the application, or ''.

        A backup may be reading from the database of its application on 127.0.0.1.
        """
        if cause.kind is not CauseKind.DRAIN:
            return ""

        # A supervisord that has died or hangs would never report the end of the job.
        host = self._cluster.host(cause.address)
        if host.is_abandoned or host.is_stalled:
            return ""

        # A web server that has crashed cannot start on the drained host. It must not stay down for
        # the hours that a backup may take.
        if any(is_down_without_host(outcome) for outcome in self._outcomes):
            return ""

        for job in self._application.running_jobs:
            if any(drain_of(self._cluster, run) == cause for run in job.live_runs):
                return job.namespec
        return ""

    def _latest_cause_of_programs(self, active: Sequence[tuple[Slot, RunRecord]]) -> Cause | None:
        """Return the latest cause for which one of the active runs must leave the home, or None."""
        causes = []
        for slot, run in active:
            # A program that was started by hand after a drain may normally stay. It must not keep
            # the application there while the programs that the drain has stopped cannot start.
            drain = self._cluster.host(run.address).drain
            may_stay = not slot.rule.has_failover or run.address == slot.returned_to
            if drain and not may_stay and self._has_stranded_program(drain):
                causes.append(drain)

            cause = _cause_to_leave_host(self._cluster, self._application, slot, run)
            if not isinstance(cause, Cause):
                continue

            # A move to another host of the same node concerns only that program.
            is_within = self._homes.place_of(run.address) == self._homes.place_of(cause.address)
            if cause.kind is CauseKind.MOVE and is_within:
                continue
            causes.append(cause)

        if not causes:
            return None

        # A drain or a `move` takes all programs along, and as a command it is later than a dead
        # supervisord. That alone moves only restarted programs, so one with CONTINUE keeps the
        # whole application where it is.
        latest = max(causes)
        do_all_leave = len(causes) >= len(active)
        if latest.kind is CauseKind.SUPERVISORD_DIED and not do_all_leave:
            return None
        return latest

    def _has_stranded_program(self, drain: Cause) -> bool:
        statuses = (outcome.status for outcome in self._outcomes)
        return any(each.state is State.UNSCHEDULABLE and each.cause == drain for each in statuses)

    def _has_home_for(self, cause: Cause, slots: Sequence[Slot]) -> bool:
        """Return whether these running programs could start in another home now."""
        hosts = self._homes.choose({slot.namespec: cause for slot in slots}).values()
        if not hosts:
            return False
        if cause.kind is CauseKind.MOVE and cause.address not in hosts:
            return False

        # A host that is only late delays a move, but does not cancel one that has begun.
        has_begun = self._record.leaving is not None
        return has_begun or all(self._cluster.host(name).accepts_starts for name in hosts)

    # --- cases 5 and 6: the application is down --------------------------------------------

    def _lost_host(self) -> Cause | None:
        """Return the cause for a failover in start order, if a host has ended a program."""
        current = current_runs(self._application, self._outcomes)
        if any(_restarts_in_place(self._cluster, outcome, run) for outcome, run in current):
            return None

        # At least one program must be able to start again, or the init jobs would run for nothing.
        for outcome, run in current:
            is_startable = outcome.own_status.state is State.STARTABLE
            if is_ended_by_host(run) and is_startable and is_final(outcome.slot, run):
                return host_end_cause(self._cluster, outcome.slot, run)
        return None

    def _job_left_behind(self) -> Cause | None:
        """Return a cause if a colocated application would start away from a completed init job."""
        startable = (each for each in self._outcomes if each.own_status.state is State.STARTABLE)
        first = next(startable, None)
        if first is None or not first.slot.home or self._homes.occupied():
            return None

        next_home = self._homes.place_of(first.slot.home[0])
        for job in self._homes.completed_jobs():
            if self._homes.place_of(job.address) != next_home:
                return Cause(kind=CauseKind.HOME_CHANGED, address=job.address)
        return None


def stopped_first(slots: Sequence[Slot], cause: Cause) -> list[Slot]:
    """Return the slow programs that come first in the stop order.

    They stop before the round begins, so that a failed program is retried in the meantime, and
    an evacuation can still be cancelled.
    """
    # The round itself stops the quick programs, and ends the retries of the failed one. Only a
    # program that comes before all of these in the stop order can stop early. An empty tuple is
    # lower than any `stop_order`.
    first_in_round: tuple[float, ...] = ()
    for slot in slots:
        is_quick = slot.live_runs and slot.stop_wait_s <= SLOW_STOP_S
        if is_quick or slot.namespec == cause.subject:
            first_in_round = max(first_in_round, slot.stop_order)

    return [slot for slot in slots if slot.rule.has_failover and slot.stop_order > first_in_round]


def required_programs_work(outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether each required program works, or is not meant to run."""
    return all(outcome.is_healthy for outcome in outcomes if outcome.slot.rule.required)


def may_recover_by_move(outcomes: Sequence[SlotOutcome]) -> set[str]:
    """Return the programs of a colocated application that its next home may get to work again.

    These are the programs that are being retried, and those that only wait for such programs.
    """
    candidates = [
        outcome.slot
        for outcome in outcomes
        if _is_being_retried(outcome)
        or (outcome.own_status.state is State.STARTABLE and outcome.slot.unmet)
    ]

    names: set[str] = set()
    while True:
        found = {
            slot.namespec
            for slot in candidates
            if all(unmet.entry in names for unmet in slot.unmet)
        }
        if found == names:
            return names
        names = found


def _is_being_retried(outcome: SlotOutcome) -> bool:
    """Return whether a program has failed recently, and runs or will be started again."""
    slot = outcome.slot
    if not has_recent_failure(slot) or is_stopped(slot) or slot.desired.is_disabled:
        return False

    status = outcome.own_status
    return slot.active_run is not None or status.reason in RETRIES or status.state in IN_PROGRESS


def _is_waiting(outcome: SlotOutcome) -> bool:
    """Return whether a program does not work, and is retried until `move_after` is over."""
    is_early = reason_to_wait(outcome.slot) is StayReason.WAITING
    return is_early and _is_being_retried(outcome) and not works(outcome.slot)


def _is_pausing(status: Status, run: RunRecord) -> bool:
    """Return whether a program is down until its next attempt, or after its last failed start."""
    has_failed_start = run.phase is Phase.START_FAILED and status.state is State.FAILED
    return has_failed_start or status.reason is Reason.BACK_OFF


def _has_no_back_off_to_await(status: Status) -> bool:
    """Return whether a failed program would start now if it could, so that a move may follow."""
    # Its home has no room for it any more, so a retry there would not happen anyway.
    if status.state is State.UNSCHEDULABLE:
        return True
    return status.state is State.STARTABLE or status.reason is Reason.APPLICATION_RESTARTS


def _may_work(outcome: SlotOutcome) -> bool:
    """Return whether a program runs, or is about to start and has not failed on its host."""
    slot = outcome.slot
    if slot.is_serving:
        return True

    has_failed = slot.run is not None and has_failed_on_host(slot, slot.run)
    return outcome.own_status.state in IN_PROGRESS and not has_failed and not slot.unmet


def is_down_without_host(outcome: SlotOutcome) -> bool:
    """Return whether a program that was not in a crash loop is down, and fits on no host."""
    run = outcome.slot.run
    was_working = run is not None and run.has_started and not run.is_retry
    return was_working and outcome.own_status.state is State.UNSCHEDULABLE


def _runs_in_next_round(outcome: SlotOutcome) -> bool:
    slot = outcome.slot
    has_exited = slot.run is not None and has_ended_by_itself(slot, slot.run)
    is_over = has_exited or outcome.own_status.reason is Reason.COMPLETED
    return bool(slot.live_runs) or (is_over and slot.rule.start_sequence > 0)


def _restarts_in_place(cluster: Cluster, outcome: SlotOutcome, run: RunRecord) -> bool:
    """Return whether a crashed program will start again on a host that has not been lost.

    Such a program is only down for a moment, so its application has not lost its last process.
    """
    status = outcome.own_status
    is_coming = status.state in IN_PROGRESS or status.reason is Reason.BACK_OFF
    if not is_coming or status.cause.kind not in (CauseKind.CRASH, CauseKind.AUTORESTART):
        return False

    host = cluster.host(run.address)
    return host.accepts_starts and host.drain is None and host.incarnation == run.incarnation


# --- a colocated application that is down (case 7) -----------------------------------------


def keeps_home_while_down(
    application: Application,
    homes: Homes,
    slots: Sequence[Slot],
    *,
    starts: Starts,
    statuses: Sequence[Status],
) -> bool:
    """Return whether a colocated application without a running program keeps its stored home.

    Otherwise a home is chosen for its next start. That choice prefers the same home if it fits.

    Args:
        starts: the programs whose start is due, or in a back-off.
        statuses: those of all other programs.
    """
    # A round or an operator's start has yet to begin.
    if not homes.has_begun_in_home():
        return False

    # Nothing is due, or a program waits for an update or a report of that host.
    if not starts or any(status.reason in AWAITS_HOST for status in statuses):
        return True

    # The home was lost or drained, for example during a back-off.
    hosts = homes.usable(homes.hosts_at(application.record.home))
    if not hosts:
        return False

    # The usual case, as after a crash or between two programs of a start sequence.
    due = [slot for slot in slots if slot.namespec in starts]
    if homes.lay_out(due, starts, hosts):
        return True

    # The home has become full. If a start has failed there, and the master would retry none of the
    # programs, the start of the application is over, and does not go on in a second home.
    has_failed_start = any(slot.run and slot.run.phase is Phase.START_FAILED for slot in due)
    is_any_retried = any(is_retried(slot, starts[slot.namespec]) for slot in due)
    if has_failed_start and not is_any_retried:
        return True

    # Otherwise it leaves the full home if another one has room.
    return not homes.choose_for_start(starts)


# --- programs that follow the others (cases 8 and 9) ---------------------------------------


def strays_after_conflict(
    cluster: Cluster, application: Application, homes: Homes, kept: Sequence[Slot], cause: Cause
) -> list[Slot]:
    """Return the programs whose only copy is outside the place that a strategy has chosen.

    They restart there if all of them can, because one that stays would keep the application split.

    Args:
        homes: of the programs as they were before the stops of the duplicates.
        kept: the programs that still run after these stops.
        cause: of these stops, with the strategy SENICIDE or INFANTICIDE.
    """
    if not kept:
        return []

    places = [homes.conflict_order(run) for slot in kept for run in slot.active_runs]
    *_, home = max(places) if cause.strategy == ConciliationStrategy.SENICIDE else min(places)
    hosts = homes.hosts_at(home)

    strays = [slot for slot in kept if not any(run.address in hosts for run in slot.active_runs)]
    if not all(_can_restart(cluster, slot) for slot in strays):
        return []

    starts = {slot.namespec: cause for slot in strays}
    layout = Homes(cluster, application, strays).lay_out(strays, starts, hosts)
    return strays if len(layout) == len(strays) else []


def _can_restart(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a running program can be stopped now, and would be started again."""
    if slot.desired.is_disabled or slot.unmet or slot.rule.wait_exit:
        return False
    return all(cluster.is_reporting(run.address) for run in slot.live_runs)


def after_survival(
    cluster: Cluster, application: Application, run: RunRecord, assigned: Iterable[RunRecord]
) -> RunRecord:
    """Return a run that was presumed lost, and that its returning host reports as active.

    The failover of its application has begun a round, which would stop the run and start the
    program elsewhere. Normally the run joins that round instead, and stays. If it has already been
    replaced, `conflicts.py` then chooses one of the two copies.

    Args:
        assigned: the assigned runs of the whole application, updated from the reports.
    """
    record = application.record

    # The other hosts have booted without this one, and have held the program for it.
    if run.is_fence_suspended and record.cause.kind is CauseKind.COLD_START:
        return replace(run, round=record.round)

    # The application has restarted for another reason, which applies to this run too.
    if run.round < record.retry_round or record.cause.kind not in _FAILOVERS:
        return run

    # Case 9: a colocated application already works in its new home, and must not be split.
    is_kept_together = application.rule.is_colocated and cluster.conciliation_strategy is None
    if is_kept_together and works_elsewhere(cluster, application, run.address, assigned):
        return run

    return replace(run, round=record.round)


def works_elsewhere(
    cluster: Cluster, application: Application, host: str, assigned: Iterable[RunRecord]
) -> bool:
    """Return whether one of an application's assigned runs has started outside a host's place."""
    place = place_of(cluster, application, host)
    for run in assigned:
        is_working = run.is_active and run.has_started and not run.was_late
        if is_working and place_of(cluster, application, run.address) != place:
            return True
    return False
