"""Decides when a whole application moves to other hosts. `next_move()` has all the cases.

A move interrupts healthy programs and leaves their data behind. A program's failure therefore moves
a colocated application in *passes*, each of which tries every other home once.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.homes import Unit
from supvisors.core.reconciler.model import (
    FAILURES,
    IN_PROGRESS,
    Application,
    Cluster,
    Outcome,
    Reason,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.observe import (
    is_final,
    is_stopped_by_operator,
    is_superseded,
    observe,
)
from supvisors.core.reconciler.placement import Obstacle, obstacle, place
from supvisors.core.reconciler.status import (
    BACK_OFF_S,
    HOST_ENDS,
    delayed_replacement,
    has_failed_on_host,
    host_end_cause,
    is_retried,
    next_attempt,
    relocation_cause,
    while_stopping,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import FAILED_HEALTH, START_ALLOWANCE_S
from supvisors.domain.runs import HOST_FAILURES_MAX, SLOW_STOP_S, STABLE_S, Phase, ProgramKind

#: The causes for which all programs leave a host.
EVACUATIONS: Final = frozenset({CauseKind.DRAIN, CauseKind.SUPERVISORD_DIED})
#: A new home is proven for a program that has worked there for this long.
TRIAL_S: Final = 30
#: The first and the longest pause between two passes that interrupt healthy programs.
PASS_PAUSE_S: Final = 600
PASS_PAUSE_MAX_S: Final = 86_400


class Moves:
    """The decisions about the hosts of one application, given the own status of each program.

    Attributes:
        current: the assigned runs that no restart has superseded, each with its outcome.
    """

    def __init__(self, cluster: Cluster, application: Application, outcomes: list[Outcome]) -> None:
        self._cluster = cluster
        self._application = application
        self._record = application.record
        self._outcomes = outcomes
        self._slots = [outcome.slot for outcome in outcomes]
        self._unit = Unit(cluster, application, self._slots)
        runs = ((outcome, run) for outcome in outcomes if (run := outcome.slot.run))
        self.current = [(o, run) for o, run in runs if not is_superseded(application, o.slot, run)]

    def next_move(self, *, is_down: bool) -> ApplicationRecord | None:
        """Return the application's record with the cause for moving it now, or None if it stays.

        If that record has `leaving`, only the slow programs stop for now. `is_down` means that the
        application has no live process, and is not merely between an init job and a program.
        """
        is_colocated = self._application.rule.is_colocated
        is_halted = any(slot.assignment and slot.assignment.halted_at for slot in self._slots)
        if is_halted and not (is_colocated and self._unit.occupied()):
            return None
        if is_colocated and not is_halted and not any(map(_ties_to_home, self._slots)):
            if (leaving := self._leaving()) and not self._slow_programs(leaving):
                return replace(self._record, cause=leaving, leaving=None)
            for failed, run in () if leaving else self._failures():
                is_vital = failed.slot.rule.required or self._has_no_service(failed.slot, run)
                is_on_trial = failed.slot.namespec in self._record.unproven
                if not is_vital and not is_on_trial:
                    continue  # it is retried in place
                if moved := self._leave_home(failed, run, is_vital=is_vital):
                    return moved
            cause = None if leaving else self._evacuation()
            if cause and cause.kind in EVACUATIONS and self._slow_programs(cause):
                return replace(self._record, cause=cause, leaving=cause)
        cause = (is_down and self._lost_host()) or self._evacuation() or self._job_left_behind()
        return replace(self._record, cause=cause, leaving=None) if cause else None

    def _leaving(self) -> Cause | None:
        """Return the cause for which the slow programs are stopping, unless the move is cancelled.

        An evacuation is cancelled if the host recovers or is undrained, or the next home is lost.
        """
        cause = self._record.leaving
        if cause is None or any(map(_ties_to_home, self._slots)):
            return None
        if cause.kind not in EVACUATIONS:
            return cause
        if not any(slot.active_run for slot in self._slots):
            host = self._cluster.host(cause.address)
            return cause if host.drain or not host.accepts_starts else None
        departure = self._departure()
        is_possible = departure is not None and departure.state is State.OUTDATED
        return cause if is_possible else None

    # --- failures of programs --------------------------------------------------------------

    def _failures(self) -> Iterator[tuple[Outcome, RunRecord]]:
        """Yield the programs that have failed in the home, and that the master would retry."""
        for outcome, run in self.current:
            slot = outcome.slot
            status = outcome.own_status
            is_old = self._cluster.predates_rules(run) or run.generation < slot.desired.generation
            if is_old or run.address not in (slot.home or ()):
                continue
            if (status.cause.at_a_time and not run.is_retry) or not is_retried(slot, status.cause):
                continue
            # A failed start has no back-off while there is another home to try.
            cannot_start = run.phase is Phase.START_FAILED and status.state is State.FAILED
            if (cannot_start or _is_due(status)) and has_failed_on_host(slot, run):
                # `failed_hosts` is empty once all hosts of a node have been tried.
                if not next_attempt(self._cluster, self._application, slot).failed_hosts:
                    yield outcome, run
            elif status.reason is Reason.NOT_READY and slot.namespec in self._record.unproven:
                yield outcome, run
            elif status.state is State.UNSCHEDULABLE and self._cluster.host(run.address).is_stalled:
                yield outcome, run
            elif slot.is_left_unhealthy(self._cluster.now_s) and self._has_untried_host(slot):
                yield outcome, run

    def _has_untried_host(self, slot: Slot) -> bool:
        """Return whether a host is available on which a program's check has not failed yet."""
        tried = slot.assignment.unhealthy_hosts if slot.assignment else ()
        obstacles = (obstacle(self._cluster, slot, name, tried) for name in slot.candidates)
        return Obstacle.NOT_HOME in obstacles

    def _has_no_service(self, failed: Slot, run: RunRecord) -> bool:
        """Return whether no service works because of a failure, and not of an operator's stop."""
        attempts = failed.assignment.restart_attempts if failed.assignment else 0
        was_working = run.has_started or run.cause.kind is CauseKind.CRASH
        is_new = self._unit.failed_homes() or (was_working and attempts < HOST_FAILURES_MAX)
        has_stopped = any(_is_stopped(s) for s in self._slots if s.rule.start_order < math.inf)
        return not any(map(_may_work, self._outcomes)) and bool(is_new or not has_stopped)

    def _leave_home(
        self, failed: Outcome, run: RunRecord, *, is_vital: bool
    ) -> ApplicationRecord | None:
        """Return the record for a move to the next home of a pass, or None to retry in place.

        Only for a vital program does the application return to its fallback, or begin another pass.
        """
        name = failed.slot.namespec
        cause = Cause(kind=CauseKind.HOME_FAILED, subject=name, address=run.address)
        home = self._unit.place_of(run.address)
        starts = {s.namespec: cause for s in self._slots if s.live_runs or s is failed.slot}
        has_worked = name not in self._record.unproven or (not is_vital and self._works())
        record = replace(
            self._record,
            cause=cause,
            leaving=cause if self._slow_programs(cause) else None,
            failed_homes=tuple(dict.fromkeys((*self._unit.failed_homes(), home))),
            failed_at=self._cluster.timestamp,
            fallback=home if has_worked else self._record.fallback,
        )
        options = [record]
        if is_vital and _is_due(failed.own_status) and (pause_s := self._paused_s()):
            options.append(replace(record, failed_homes=(home,), pause_s=pause_s))
        for each in options:
            moved = replace(self._application, record=replace(each, round=record.round + 1))
            layout = Unit(self._cluster, moved, self._slots).choose(starts)
            if name not in layout or (not is_vital and starts.keys() - layout.keys()):
                continue  # that home would omit the failed program, or a healthy one
            target = self._unit.place_of(layout[name])
            if target not in each.failed_homes or (is_vital and home != target == each.fallback):
                return each
        return None

    def _slow_programs(self, cause: Cause) -> list[Slot]:
        """Return the slow programs that come first in the stop order, while any of them is alive.

        They stop before the move begins, so that a failed program is retried in the meantime, and
        an evacuation can still be cancelled.
        """
        quick = [s for s in self._slots if s.live_runs and s.stop_wait_s <= SLOW_STOP_S]
        quick += (slot for slot in self._slots if slot.namespec == cause.subject)
        limit = max((slot.stop_order for slot in quick), default=())
        slow = [slot for slot in self._slots if slot.stop_order > limit and slot.rule.has_failover]
        return slow if any(slot.live_runs for slot in slow) else []

    def _works(self) -> bool:
        return all(_is_healthy(each) for each in self._outcomes if each.slot.rule.required)

    def _paused_s(self) -> int:
        """Return the pause before the next pass once it is over, and until then 0."""
        one_shots = (slot for slot in self._slots if slot.rule.is_service and slot.completed_run)
        since_s = [slot.changed_s for slot in (*filter(_is_serving, self._slots), *one_shots)]
        if not since_s:  # a move disturbs nothing, so the program's back-off was the pause
            return min(max(2 * self._record.pause_s, 2), int(BACK_OFF_S[-1]))
        pause_s = min(max(2 * self._record.pause_s, PASS_PAUSE_S), PASS_PAUSE_MAX_S)
        return pause_s if self._cluster.now_s >= min(since_s) + pause_s else 0

    # --- the memory of moves ---------------------------------------------------------------

    def placement(self) -> tuple[ApplicationRecord, float | None]:
        """Return the record without the trials and passes that are over, and its next change."""
        record = self._with_home() if self._application.rule.is_colocated else self._record
        if record.leaving:
            record = replace(record, leaving=self._leaving())
        if not record.fallback:
            return record, None
        now_s = self._cluster.now_s
        healthy = [each.slot for each in self._outcomes if _is_healthy(each)]
        stable_s = math.inf
        if any(map(_is_just_updated, self._application.slots, self._slots)):
            stable_s = now_s
        elif self._works():
            first_s = min((s.changed_s for s in healthy if _is_serving(s)), default=math.inf)
            stable_s = max([first_s, *(s.changed_s for s in healthy if s.rule.required)]) + STABLE_S
        trial_ends_s = {slot.namespec: slot.changed_s + _trial_s(slot) for slot in healthy}
        proven_s = {n: min(stable_s, trial_ends_s.get(n, math.inf)) for n in record.unproven}
        record = replace(record, unproven=tuple(n for n, s in proven_s.items() if now_s < s))
        if record.failed_homes and (now_s >= stable_s or not self._unit.failed_homes()):
            record = replace(record, failed_homes=(), failed_at=0, pause_s=0, leaving=None)
        if not record.failed_homes and not record.unproven:
            return replace(record, fallback=""), None
        times_s = (stable_s, *proven_s.values())
        return record, min((s for s in times_s if now_s < s < math.inf), default=None)

    def _with_home(self) -> ApplicationRecord:
        """Store a new home together with its first run, and begin the trial that follows a move."""
        record = self._record
        is_active = any(slot.active_run for slot in self._slots)
        if not is_active or (home := self._unit.occupied()[0]) == record.home:
            return record

        def is_tested(slot: Slot) -> bool:
            last = observe(self._cluster, self._application, slot).assignment
            was_failing = last and (last.restart_attempts or has_failed_on_host(slot, last.run))
            is_excused = was_failing and slot.namespec not in record.unproven
            return slot.rule.required or (slot.rule.infers_required and not is_excused)

        fallback = record.fallback if record.failed_homes else record.home
        is_new = record.home and home != fallback
        before = (slot for slot in self._application.slots if is_new and slot.rule.is_restarted)
        unproven = tuple(slot.namespec for slot in before if is_tested(slot))
        return replace(record, home=home, unproven=unproven, fallback=fallback)

    # --- hosts that are lost or drained ----------------------------------------------------

    def _lost_host(self) -> Cause | None:
        """Return the cause for an ordered failover, if a host has ended the last live process."""
        if any(_restarts_in_place(self._cluster, outcome, run) for outcome, run in self.current):
            return None
        for outcome, run in self.current:
            is_ended_by_host = run.phase in HOST_ENDS and run.stop_requested is None
            is_startable = outcome.own_status.state is State.STARTABLE
            if is_ended_by_host and is_startable and is_final(outcome.slot, run):
                return host_end_cause(self._cluster, outcome.slot, run)
        return None

    def _job_left_behind(self) -> Cause | None:
        """Return a cause if a colocated application would start away from a completed init job."""
        homes = (o.slot.home for o in self._outcomes if o.own_status.state is State.STARTABLE)
        if (home := next(homes, None)) and not self._unit.occupied():
            for job in self._unit.completed_jobs():
                if self._unit.place_of(job.address) != self._unit.place_of(home[0]):
                    return Cause(kind=CauseKind.HOME_CHANGED, address=job.address)
        return None

    def _evacuation(self) -> Cause | None:
        """Return the drain, move or dead supervisord for which all running programs leave now."""
        application = self._application
        live = [outcome.own_status for outcome in self._outcomes if outcome.slot.live_runs]
        is_busy = application.moving_application or any(each.state in IN_PROGRESS for each in live)
        if is_busy or not live or application.rule.is_spread:
            return None
        if application.rule.is_colocated:
            return next((s.cause for s in live if s.reason is Reason.APPLICATION_MOVES), None)
        is_all = all(s.state is State.OUTDATED and s.cause.kind in EVACUATIONS for s in live)
        if not is_all or any(each.own_status.state in IN_PROGRESS for each in self._outcomes):
            return None
        moved = [
            each.slot
            for each in self._outcomes
            if each.slot.live_runs
            or (each.own_status.reason is Reason.COMPLETED and each.slot.rule.start_sequence > 0)
        ]
        return live[0].cause if all_fit(self._cluster, application, moved, live[0].cause) else None

    def departing(self) -> Iterator[Outcome]:
        """Yield new outcomes for the programs of a colocated application that must leave."""
        if status := self._departure():
            fits = status.reason is not Reason.NO_HOST_FITS
            slots = self._slots if fits else self._unit.in_layout({})
            for slot, each in zip(slots, self._outcomes, strict=True):
                is_late = each.status.reason is Reason.NOT_READY and status.state is State.OUTDATED
                is_running = slot.live_runs and each.status.state in (State.READY, State.OUTDATED)
                yield Outcome(slot, status, status) if is_running or is_late else each
        if (cause := self._leaving()) and (slow := self._slow_programs(cause)):
            awaited = next(slot.namespec for slot in slow if slot.live_runs)
            waiting = Status(State.WAITING, Reason.PROGRAM_STOPPING, awaited, cause)
            for each in self._outcomes:
                state = each.status.state
                is_up = each.slot.live_runs and state not in (State.STOPPING, State.WAITING)
                if (is_up or state is State.STARTABLE) and each.slot in slow:
                    status = while_stopping(self._cluster, each.slot, waiting)
                    yield Outcome(each.slot, status, status)

    def _departure(self) -> Status | None:
        """Return OUTDATED if an application must leave its home and can, or READY if it cannot."""
        cluster = self._cluster
        live = [(slot, run) for slot in self._slots if (run := slot.active_run)]
        # A start by hand must not strand the programs that a drain has already stopped.
        stranded = {o.status.cause for o in self._outcomes if o.status.state is State.UNSCHEDULABLE}
        drains = (cluster.host(run.address).drain for slot, run in live if slot.rule.has_failover)
        causes = [drain for drain in drains if drain and drain in stranded]
        for slot, run in live:
            if cause := relocation_cause(cluster, self._application, slot, run):
                is_within = self._unit.place_of(run.address) == self._unit.place_of(cause.address)
                causes += [] if cause.kind is CauseKind.MOVE and is_within else [cause]
        cause = max(causes, default=None)
        # Without a command, a program whose failure strategy does not move it keeps the others.
        if cause is None or (cause.kind is CauseKind.SUPERVISORD_DIED and len(causes) < len(live)):
            return None
        for slot, _ in live:
            if slot.desired.is_disabled:
                return Status(State.READY, Reason.OTHER_DISABLED, slot.namespec, cause)
        hosts = self._unit.choose({slot.namespec: cause for slot, _ in live}).values()
        # A host that is only late delays a move, but does not cancel one that has begun.
        is_late = not all(cluster.host(name).accepts_starts for name in hosts)
        is_ready = hosts and (self._record.leaving or not is_late)
        if not is_ready or (cause.kind is CauseKind.MOVE and cause.address not in hosts):
            return Status(State.READY, Reason.NO_HOST_FITS, cause=cause)
        delays = filter(None, (delayed_replacement(cluster, s, run, cause) for s, run in live))
        moving = Status(State.OUTDATED, Reason.APPLICATION_MOVES, cause=cause)
        return min(delays, key=lambda s: (s.state is State.OUTDATED, s.reason), default=moving)


def _is_due(status: Status) -> bool:
    is_placed = status.state in (State.STARTABLE, State.UNSCHEDULABLE)
    return is_placed or status.reason is Reason.APPLICATION_RESTARTS


def _is_stopped(slot: Slot) -> bool:
    return slot.desired.is_stopped or bool(slot.run and is_stopped_by_operator(slot, slot.run))


def _ties_to_home(slot: Slot) -> bool:
    """Return whether a program is required but was stopped, or runs but could not start again."""
    is_held = slot.desired.is_disabled or slot.unmet_outside
    return bool((slot.rule.required and _is_stopped(slot)) or (slot.live_runs and is_held))


def _is_serving(slot: Slot) -> bool:
    return slot.active_run is not None and slot.kind is not ProgramKind.FLOATING_ADDRESS


def _may_work(outcome: Outcome) -> bool:
    """Return whether a program runs, or is about to start and has not failed on its host."""
    slot = outcome.slot
    has_failed = slot.run is not None and has_failed_on_host(slot, slot.run)
    is_coming = outcome.own_status.state in IN_PROGRESS and not has_failed and not slot.unmet
    return _is_serving(slot) or is_coming


def _is_healthy(outcome: Outcome) -> bool:
    """Return whether a program works, or is not meant to run."""
    slot = outcome.slot
    reported = slot.run and slot.reported(slot.run)
    has_failed_check = reported and reported.health in FAILED_HEALTH
    return outcome.own_status.state not in FAILURES | IN_PROGRESS and not has_failed_check


def _trial_s(slot: Slot) -> int:
    """Return the length of a program's trial, in which its liveness check has time to fail."""
    if (check := slot.rule.liveness) is None:
        return TRIAL_S
    attempts_s = check.failures * (check.period_s + check.timeout_s)
    return TRIAL_S + (check.within_s or START_ALLOWANCE_S) + attempts_s


def _is_just_updated(before: Slot, slot: Slot) -> bool:
    return bool(slot.run and slot.run.phase is Phase.STOPPED_BY_UPDATE and slot.run != before.run)


def _restarts_in_place(cluster: Cluster, outcome: Outcome, run: RunRecord) -> bool:
    """Return whether a crashed program will start again on a host that has not been lost.

    Such a program is only down for a moment, so its application has not lost its last process.
    """
    host = cluster.host(run.address)
    status = outcome.own_status
    is_due = status.state in IN_PROGRESS or status.reason is Reason.BACK_OFF
    is_repaired = is_due and status.cause.kind in (CauseKind.CRASH, CauseKind.AUTORESTART)
    is_available = host.accepts_starts and host.drain is None
    return is_repaired and is_available and host.incarnation == run.incarnation


def all_fit(
    cluster: Cluster, application: Application, slots: Sequence[Slot], cause: Cause
) -> bool:
    """Return whether there are hosts for all of these programs at once."""
    occupancy = Occupancy(cluster, application.slots)
    for slot in slots:
        name = place(cluster, application, occupancy.apply(slot), cause)
        if name is None or slot.desired.is_disabled:
            return False
        if not slot.completed_run:
            cluster = cluster.with_runs(name, slot.rule, 1)
            occupancy.add(slot, name)
    return True
