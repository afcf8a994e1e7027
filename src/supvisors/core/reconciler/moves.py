"""Decides when a whole application moves to other hosts. `next_move()` has all the cases.

A move interrupts healthy programs and leaves their data behind. A program's failure therefore moves
a colocated application in *passes*, each of which tries every other home once.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import (
    ApplicationRecord,
    Cause,
    CauseKind,
    RunRecord,
)
from supvisors.core.reconciler import homes
from supvisors.core.reconciler.apart import Occupancy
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
from supvisors.core.reconciler.observe import is_final, is_stopped_by_operator, is_superseded
from supvisors.core.reconciler.placement import (
    place,
    place_of,
)
from supvisors.core.reconciler.status import (
    BACK_OFF_S,
    HOST_ENDS,
    delayed_replacement,
    has_failed_on_host,
    host_end_cause,
    is_retried,
    next_attempt,
    relocation_cause,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import (
    FAILED_HEALTH,
    START_ALLOWANCE_S,
)
from supvisors.domain.runs import STABLE_S, Phase, ProgramKind

#: The causes for which all programs leave a host.
EVACUATIONS: Final = frozenset({CauseKind.DRAIN, CauseKind.SUPERVISORD_DIED})
#: A new home is proven for a program that has worked there for this long.
TRIAL_S: Final = 30
#: The first and the longest pause between two passes that interrupt healthy programs.
PASS_PAUSE_S: Final = 600
PASS_PAUSE_MAX_S: Final = 86_400


def next_move(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome], *, is_down: bool
) -> ApplicationRecord | None:
    """Return an application's record with the cause for moving it now, or None if it stays.

    Args:
        is_down: it has no live process, and is not merely between an init job and the next program.
    """
    record = application.record
    is_halted = any(each.slot.assignment and each.slot.assignment.halted_at for each in outcomes)
    if is_halted and not (
        application.rule.is_colocated and any(o.slot.live_runs for o in outcomes)
    ):
        return None
    for failed in () if is_halted else _failures(cluster, application, outcomes):
        is_vital = failed.slot.rule.required or not any(map(_may_work, outcomes))
        is_on_trial = failed.slot.namespec in record.unproven
        if (is_vital or is_on_trial) and (
            moved := _leave_home(cluster, application, outcomes, failed, is_vital=is_vital)
        ):
            return moved
    cause = (
        (_lost_host(cluster, application, outcomes) if is_down else None)
        or _evacuation(cluster, application, outcomes)
        or _job_left_behind(cluster, application, outcomes)
    )
    return replace(record, cause=cause) if cause else None


# --- failures of programs ------------------------------------------------------------------


def _failures(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Iterator[Outcome]:
    """Yield the programs that have failed in the home, if their application is free to leave it."""
    if not application.rule.is_colocated or any(_ties_to_home(application, o) for o in outcomes):
        return
    for outcome in outcomes:
        slot = outcome.slot
        run = slot.run
        status = outcome.own_status
        if run is None or run.address not in (slot.home or ()) or cluster.predates_rules(run):
            continue
        if is_superseded(application, slot, run) or run.generation < slot.desired.generation:
            continue
        if (status.cause.at_a_time and not run.is_retry) or not is_retried(slot, status.cause):
            continue
        # A failed start has no back-off while there is another home to try.
        cannot_start = run.phase is Phase.START_FAILED and status.state is State.FAILED
        has_failed = (cannot_start or _is_due(status)) and has_failed_on_host(slot, run)
        is_late = status.reason is Reason.NOT_READY and slot.namespec in application.record.unproven
        # `failed_hosts` is empty once all hosts of a node have been tried.
        if is_late or (has_failed and not next_attempt(cluster, application, slot).failed_hosts):
            yield outcome


def _is_due(status: Status) -> bool:
    is_placed = status.state in (State.STARTABLE, State.UNSCHEDULABLE)
    return is_placed or status.reason is Reason.APPLICATION_RESTARTS


def _ties_to_home(application: Application, outcome: Outcome) -> bool:
    """Return whether a program is required but was stopped, or runs but could not start again."""
    slot = outcome.slot
    is_stopped = slot.desired.is_stopped or (slot.run and is_stopped_by_operator(slot, slot.run))
    is_unmet = any(each.entry.partition(":")[0] != application.record.name for each in slot.unmet)
    is_held = slot.desired.is_disabled or is_unmet
    return bool((slot.rule.required and is_stopped) or (slot.live_runs and is_held))


def _is_serving(slot: Slot) -> bool:
    return slot.active_run is not None and slot.kind is not ProgramKind.FLOATING_ADDRESS


def _may_work(outcome: Outcome) -> bool:
    """Return whether a program runs, or is about to start and has not failed on its host."""
    slot = outcome.slot
    has_failed = slot.run is not None and has_failed_on_host(slot, slot.run)
    is_coming = outcome.own_status.state in IN_PROGRESS and not has_failed and not slot.unmet
    return _is_serving(slot) or is_coming


def _leave_home(
    cluster: Cluster,
    application: Application,
    outcomes: Sequence[Outcome],
    failed: Outcome,
    *,
    is_vital: bool,
) -> ApplicationRecord | None:
    """Return the record for a move to the next home of a pass, or None to retry a program alone.

    Only for a vital program does the application return to its fallback, and begin another pass.
    """
    record = application.record
    name = failed.slot.namespec
    assert failed.slot.run is not None, "it has failed"
    cause = Cause(kind=CauseKind.HOME_FAILED, subject=name, address=failed.slot.run.address)
    home = place_of(cluster, application, cause.address)
    slots = [outcome.slot for outcome in outcomes]
    starts = {slot.namespec: cause for slot in slots if slot.live_runs or slot is failed.slot}
    required = (each for each in outcomes if each.slot.rule.required)
    has_worked = name not in record.unproven or (not is_vital and all(map(_is_healthy, required)))
    record = replace(
        record,
        cause=cause,
        failed_homes=tuple(dict.fromkeys((*homes.failed_homes(record, slots), home))),
        failed_at=cluster.timestamp,
        fallback=home if has_worked else record.fallback,
    )
    options = [record]
    if is_vital and _is_due(failed.own_status) and (pause_s := _paused_s(cluster, record, slots)):
        options.append(replace(record, failed_homes=(home,), pause_s=pause_s))
    for option in options:
        moved = replace(application, record=replace(option, round=record.round + 1))
        host = homes.choose(cluster, moved, slots, starts).get(name, cause.address)
        target = place_of(cluster, application, host)
        if target not in option.failed_homes or (is_vital and home != target == option.fallback):
            return option
    return None


def _paused_s(cluster: Cluster, record: ApplicationRecord, slots: Sequence[Slot]) -> int:
    """Return the pause before the next pass once it is over, and until then 0."""
    one_shots = (s for s in slots if s.rule.is_service and s.run and s.run.phase is Phase.COMPLETED)
    since_s = [slot.changed_s for slot in (*filter(_is_serving, slots), *one_shots)]
    if not since_s:  # a move disturbs nothing, so the program's back-off was the pause
        return min(max(2 * record.pause_s, 2), int(BACK_OFF_S[-1]))
    pause_s = min(max(2 * record.pause_s, PASS_PAUSE_S), PASS_PAUSE_MAX_S)
    return pause_s if cluster.now_s >= min(since_s) + pause_s else 0


# --- the memory of moves -------------------------------------------------------------------


def with_home(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Application:
    """Store a new home together with its first run, and begin the trial that follows a move."""
    record = application.record
    places = homes.occupied(cluster, application, [o.slot for o in outcomes if o.slot.active_run])
    if not places or places[0] == record.home:
        return application

    def is_tested(slot: Slot) -> bool:
        last = slot.assignment
        was_failing = last and (last.restart_attempts or has_failed_on_host(slot, last.run))
        is_sought = record.failed_homes and slot.namespec == record.cause.subject
        is_excused = was_failing and not is_sought and slot.namespec not in record.unproven
        return slot.rule.required or (slot.rule.infers_required and not is_excused)

    fallback = record.fallback if record.failed_homes else record.home
    is_new = record.home and places[0] != fallback
    slots = (slot for slot in application.slots if is_new and slot.rule.is_restarted)
    unproven = tuple(slot.namespec for slot in slots if is_tested(slot))
    record = replace(record, home=places[0], unproven=unproven, fallback=fallback)
    return replace(application, record=record)


def forget(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> tuple[ApplicationRecord, float | None]:
    """End the trials and the pass that are over; return the record, and when it next changes."""
    record = application.record
    if not record.fallback:
        return record, None
    slots = [outcome.slot for outcome in outcomes]
    healthy = [each.slot for each in outcomes if _is_healthy(each)]
    stable_s = math.inf
    if all(_is_healthy(each) for each in outcomes if each.slot.rule.required):
        first_s = min((slot.changed_s for slot in healthy if _is_serving(slot)), default=math.inf)
        stable_s = max([first_s, *(s.changed_s for s in healthy if s.rule.required)]) + STABLE_S
    if any(map(_is_just_updated, application.slots, slots)):
        stable_s = cluster.now_s
    proven_s = dict.fromkeys(record.unproven, stable_s)
    for slot in healthy:
        if slot.namespec in proven_s:
            proven_s[slot.namespec] = min(stable_s, slot.changed_s + _trial_s(slot))
    record = replace(record, unproven=tuple(n for n, s in proven_s.items() if cluster.now_s < s))
    if cluster.now_s >= stable_s or not homes.failed_homes(record, slots):
        record = replace(record, failed_homes=(), failed_at=0, pause_s=0)
    if not record.failed_homes and not record.unproven:
        return replace(record, fallback=""), None
    times_s = (stable_s, *proven_s.values())
    return record, min((s for s in times_s if cluster.now_s < s < math.inf), default=None)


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


# --- hosts that are lost or drained --------------------------------------------------------


def _lost_host(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Cause | None:
    """Return the cause for an ordered failover, if a host has ended the last live process."""
    runs = current_runs(application, outcomes)
    if any(_restarts_in_place(cluster, outcome, run) for outcome, run in runs):
        return None
    for outcome, run in runs:
        is_ended_by_host = run.phase in HOST_ENDS and run.stop_requested is None
        is_restarted = outcome.own_status.state is State.STARTABLE and is_final(outcome.slot, run)
        if is_ended_by_host and is_restarted:
            return host_end_cause(cluster, outcome.slot, run)
    return None


def current_runs(
    application: Application, outcomes: Sequence[Outcome]
) -> list[tuple[Outcome, RunRecord]]:
    """Return the assigned runs that no restart has superseded, each with its outcome."""
    runs = ((outcome, run) for outcome in outcomes if (run := outcome.slot.run) is not None)
    return [(each, run) for each, run in runs if not is_superseded(application, each.slot, run)]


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


def _job_left_behind(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Cause | None:
    """Return a cause if a colocated application would start away from its completed init job."""
    slots = [outcome.slot for outcome in outcomes]
    home = next((o.slot.home for o in outcomes if o.own_status.state is State.STARTABLE), None)
    if home and not any(slot.live_runs for slot in slots):
        for job in homes.completed_jobs(application, slots):
            if not _is_same_place(cluster, application, job.address, home[0]):
                return Cause(kind=CauseKind.HOME_CHANGED, address=job.address)
    return None


def _is_same_place(cluster: Cluster, application: Application, one: str, other: str) -> bool:
    return place_of(cluster, application, one) == place_of(cluster, application, other)


def _evacuation(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Cause | None:
    """Return the drain, move or dead supervisord for which all running programs leave now."""
    live = [outcome.own_status for outcome in outcomes if outcome.slot.live_runs]
    is_busy = application.moving_application or any(each.state in IN_PROGRESS for each in live)
    if is_busy or not live or application.rule.is_spread:
        return None
    if application.rule.is_colocated:
        return next((each.cause for each in live if each.reason is Reason.APPLICATION_MOVES), None)
    is_all = all(each.state is State.OUTDATED and each.cause.kind in EVACUATIONS for each in live)
    if not is_all or any(outcome.own_status.state in IN_PROGRESS for outcome in outcomes):
        return None
    moved = [
        each.slot
        for each in outcomes
        if each.slot.live_runs
        or (each.own_status.reason is Reason.COMPLETED and each.slot.rule.start_sequence > 0)
    ]
    return live[0].cause if all_fit(cluster, application, moved, live[0].cause) else None


def all_fit(
    cluster: Cluster, application: Application, slots: Sequence[Slot], cause: Cause
) -> bool:
    """Return whether there are hosts for all of these programs at once."""
    occupancy = Occupancy(cluster, application.slots)
    for slot in slots:
        name = place(cluster, application, occupancy.apply(slot), cause)
        if name is None or slot.desired.is_disabled:
            return False
        if not (slot.run and slot.run.phase is Phase.COMPLETED):
            cluster = cluster.with_runs(name, slot.rule, 1)
            occupancy.add(slot, name)
    return True


def with_departure(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> list[Outcome]:
    """Give the running programs one status if their colocated application must leave its home."""
    slots = [outcome.slot for outcome in outcomes]
    status = _departure(cluster, application, slots)
    if status is None:
        return outcomes
    if status.reason is Reason.NO_HOST_FITS:
        slots = homes.in_layout(cluster, application, slots, {})
    result = []
    for slot, outcome in zip(slots, outcomes, strict=True):
        is_late = outcome.status.reason is Reason.NOT_READY and status.state is State.OUTDATED
        is_running = slot.live_runs and outcome.status.state in (State.READY, State.OUTDATED)
        result.append(Outcome(slot, status, status) if is_running or is_late else outcome)
    return result


def _departure(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> Status | None:
    """Return OUTDATED if an application must leave its home and can, or READY if it cannot."""
    live = [(slot, run) for slot in slots if (run := slot.active_run)]
    causes = []
    for slot, run in live:
        if cause := relocation_cause(cluster, application, slot, run):
            is_within = _is_same_place(cluster, application, run.address, cause.address)
            causes += [] if cause.kind is CauseKind.MOVE and is_within else [cause]
    cause = max(causes, default=None)
    # Without a command, a program whose failure strategy does not move it keeps the others there.
    if cause is None or (cause.kind is CauseKind.SUPERVISORD_DIED and len(causes) < len(live)):
        return None
    for slot, _ in live:
        if slot.desired.is_disabled:
            return Status(State.READY, Reason.OTHER_DISABLED, slot.namespec, cause)
    hosts = homes.choose(cluster, application, slots, {s.namespec: cause for s, _ in live}).values()
    is_ready = hosts and all(cluster.host(name).accepts_starts for name in hosts)
    if not is_ready or (cause.kind is CauseKind.MOVE and cause.address not in hosts):
        return Status(State.READY, Reason.NO_HOST_FITS, cause=cause)
    delays = filter(None, (delayed_replacement(cluster, slot, run, cause) for slot, run in live))
    return next(delays, Status(State.OUTDATED, Reason.APPLICATION_MOVES, cause=cause))
