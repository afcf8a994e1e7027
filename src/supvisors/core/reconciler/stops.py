"""Step 5 of `reconcile()`: requests the stops whose turn has come."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.core.reconciler.draft import Draft
from supvisors.core.reconciler.model import IN_PROGRESS, Slot, State
from supvisors.core.reconciler.moves import EVACUATIONS, all_fit, is_planned
from supvisors.core.reconciler.requires import entries_of

#: The commands that name programs, and not their whole application.
_PROGRAM_COMMANDS: Final = frozenset({CauseKind.STOP, CauseKind.RESTART, CauseKind.SCALE})


def stop_in_order(draft: Draft) -> None:
    """Request the stop of the STOPPING programs that have the highest place in the stop order."""
    application = draft.application
    stopping = sorted(draft.in_state(State.STOPPING), key=lambda each: each.slot.stop_order)
    highest_by_cause = {outcome.status.cause: outcome.slot.stop_order for outcome in stopping}

    for outcome in stopping:
        slot = outcome.slot
        cause = outcome.status.cause

        # When everything stops, the applications have a stop sequence too.
        stops_everything = draft.cluster.ending is not None or cause.kind is CauseKind.STOP_ALL
        if stops_everything and application.earlier_application:
            continue

        # A worker that finishes a long job must not delay the restart of another program, so under
        # `failover` each command for programs has a stop sequence of its own.
        if application.rule.failover and cause.kind in _PROGRAM_COMMANDS:
            highest = highest_by_cause[cause]
        else:
            highest = stopping[-1].slot.stop_order

        if slot.stop_order == highest:
            draft.request_stop(slot, slot.live_runs, cause)


def stop_outdated(draft: Draft) -> None:
    """Stop the next OUTDATED programs of a rolling restart, drain or move, up to its limit."""
    outdated = draft.in_state(State.OUTDATED)
    if not outdated:
        return

    # A replica that does not work goes first, so that a failure costs no replica that works.
    outdated.sort(key=lambda each: (each.slot.rule.start_order, not each.is_outdated_and_late))
    busy = [
        outcome.slot
        for outcome in draft.outcomes
        if outcome.status.state in IN_PROGRESS or outcome.is_on_probation
    ]

    for outcome in outdated:
        slot = outcome.slot
        cause = outcome.status.cause

        # A reason means that it waits, as for a requirement or for the move of its application.
        if outcome.status.reason or slot.run is None:
            continue

        if _has_turn(draft, slot, cause, busy):
            draft.relocate(slot, [slot.run], cause)
            busy.append(draft.outcome_of(slot).slot)


def _has_turn(draft: Draft, slot: Slot, cause: Cause, busy: Sequence[Slot]) -> bool:
    """Return whether an outdated program may stop while the `busy` ones start or stop."""
    application = draft.application
    is_evacuation = cause.kind in EVACUATIONS

    if is_evacuation and application.moving_application:
        return False
    if is_planned(cause) and not application.lets_leave(slot):
        return False

    if is_planned(cause) and _is_awaited(draft, slot, busy):
        return True

    # A rolling restart has its own limit. Everything else replaces one program at a time.
    if len(busy) < max(1, cause.at_a_time):
        return True

    # Under `spread`, a busy worker must not delay the drain of an unrelated program.
    if not is_evacuation or not application.rule.is_spread:
        return False
    if any(_are_related(slot, other) for other in busy):
        return False

    # It must not take the room of the programs that were stopped before it.
    moving = [other for other in busy if not other.active_run and not other.desired.is_unwanted]
    return all_fit(draft.cluster, application, [*moving, slot], cause)


def _is_awaited(draft: Draft, slot: Slot, busy: Sequence[Slot]) -> bool:
    """Return whether a program must stop before the clients that have stopped can start again.

    An entry moves only when all its clients are down, so they cannot be replaced one at a time.
    """
    leaving = draft.application.leaving_entries
    if any(entry in leaving for entry in entries_of(slot.namespec, slot.rule)):
        return True

    states = (draft.outcome_of(other).status.state for other in busy)
    return slot.namespec in leaving and all(state is State.WAITING for state in states)


def _are_related(one: Slot, other: Slot) -> bool:
    """Return whether two programs do the same work, or one may wait for the other to start."""
    if one.pool == other.pool:
        return True

    first, second = sorted((one, other), key=lambda slot: slot.wait_order)
    is_ordered = first.rule.start_order < second.rule.start_order or second.requires_depth > 0
    return is_ordered and first.rule.required
