"""Step 5 of `reconcile()`: stops the extra copies of a program that runs on several hosts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler.apart import first_apart
from supvisors.core.reconciler.draft import Draft
from supvisors.core.reconciler.homes import Homes
from supvisors.core.reconciler.model import Reason, Slot, SlotOutcome, State
from supvisors.core.reconciler.moves import strays_after_conflict, works_elsewhere
from supvisors.core.reconciler.observe import assigned_runs
from supvisors.core.reconciler.runs import drain_of, is_moved_away, restart_cause
from supvisors.domain.rules import ConciliationStrategy
from supvisors.domain.runs import HealthState, Phase

#: The conciliation strategies that choose one of the running copies.
_KEEPS_ONE_COPY: Final = (ConciliationStrategy.SENICIDE, ConciliationStrategy.INFANTICIDE)


def resolve_conflicts(draft: Draft) -> None:
    """Stop the extra copies of programs, for a command or for the conciliation strategy."""
    slots_before = draft.slots
    first_choice = None

    # The programs are handled in turn, because each choice can depend on the earlier ones.
    for outcome in draft.outcomes:
        slot = outcome.slot
        duplicates = slot.assignment.others if slot.assignment is not None else ()
        if not duplicates or outcome.status.state is State.STOPPING:
            continue

        for run in duplicates:
            if cause := _cause_to_stop_anyway(draft, outcome, run):
                draft.request_stop(slot, [run], cause)

        choice = _conciliate(draft, draft.outcome_of(slot))
        first_choice = first_choice or choice

    if first_choice is not None and draft.application.rule.is_colocated:
        _reunite(draft, slots_before, first_choice)


def _cause_to_stop_anyway(draft: Draft, outcome: SlotOutcome, duplicate: RunRecord) -> Cause | None:
    """Return why an extra copy stops whatever the conciliation strategy is, or None."""
    slot = outcome.slot
    status = outcome.status
    if is_moved_away(slot, duplicate):
        return slot.desired.move

    # It is from before a restart or a round, like an old copy of an application that has moved.
    if restart := restart_cause(draft.application, slot, duplicate):
        return restart

    # A drain need not move a duplicate if the assigned run is in service on an allowed host.
    is_staying = status.reason in (Reason.NONE, Reason.ROLLING_RESTART_FAILED)
    is_in_service = status.state is State.READY and is_staying
    is_allowed = slot.run is not None and slot.run.address in slot.candidates
    if is_in_service and is_allowed and not slot.desired.is_disabled:
        return drain_of(draft.cluster, duplicate)
    return None


def _conciliate(draft: Draft, outcome: SlotOutcome) -> Cause | None:
    """Apply the conciliation strategy; return the cause if it has chosen one of the copies."""
    slot = outcome.slot
    copies = [
        run
        for run in slot.active_runs
        if draft.cluster.is_reporting(run.address) and run.phase is not Phase.PENDING
    ]

    strategy = draft.cluster.conciliation_strategy
    if strategy is None:
        _stop_replaced_copy(draft, outcome, copies)
        return None
    if strategy is ConciliationStrategy.USER or len(copies) < 2:
        return None

    # A disabled program could not start again, so a strategy that would restart it keeps a copy.
    restarts = strategy is not ConciliationStrategy.STOP and strategy not in _KEEPS_ONE_COPY
    if restarts and slot.desired.is_disabled:
        strategy = ConciliationStrategy.INFANTICIDE

    cause = Cause(kind=CauseKind.CONFLICT, subject=slot.namespec, strategy=strategy.value)
    if strategy not in _KEEPS_ONE_COPY:
        draft.request_stop(slot, copies, cause)
        return None

    copies.remove(_kept_copy(draft, slot, copies, strategy))
    draft.request_stop(slot, copies, cause)
    return cause


def _kept_copy(
    draft: Draft, slot: Slot, copies: Sequence[RunRecord], strategy: ConciliationStrategy
) -> RunRecord:
    """Return the oldest copy for INFANTICIDE, or the youngest for SENICIDE, as the rules allow."""
    ordered = sorted(copies, key=lambda run: (slot.started_ms.get(run.address, 0), run.address))

    # The programs of a colocated application must all keep their copy in the same place.
    if draft.application.rule.is_colocated:
        ordered.sort(key=Homes(draft.cluster, draft.application, draft.slots).conflict_order)

    if strategy is ConciliationStrategy.SENICIDE:
        ordered.reverse()
    if not slot.rule.apart:
        return ordered[0]
    return first_apart(draft.cluster, slot, ordered, draft.slots)


def _stop_replaced_copy(draft: Draft, outcome: SlotOutcome, copies: Sequence[RunRecord]) -> None:
    """Apply the default: after a lost host has returned, keep the old copy or its replacement."""
    slot = outcome.slot
    replacement = slot.run
    old_copies = [run for run in copies if run.is_replaced]
    if replacement is None or not old_copies:
        return

    cause = Cause(kind=CauseKind.HOST_RECONNECTED, address=old_copies[0].address)
    is_running = replacement in copies
    has_failed = is_running and _is_failing(outcome, replacement)
    is_colocated = draft.application.rule.is_colocated

    # The old copy wins over a replacement that has failed. It also wins over one that has not
    # started yet and would split a colocated application. Once such an application works in its
    # new home, however, it stays there.
    would_split = is_colocated and not replacement.has_started
    if (has_failed or would_split) and not _has_moved_from(draft, cause.address):
        draft.request_stop(slot, [replacement], cause)
        return

    # Otherwise the old copy keeps running only until the start of its replacement is over.
    is_ready = is_running and replacement.has_started and not replacement.awaits_readiness
    if is_ready or has_failed or slot.completed_run:
        draft.request_stop(slot, old_copies, cause)


def _has_moved_from(draft: Draft, host: str) -> bool:
    """Return whether the application is colocated, and works in another place than a host's."""
    if not draft.application.rule.is_colocated:
        return False

    assigned = assigned_runs(draft.cluster, draft.application)
    return works_elsewhere(draft.cluster, draft.application, host, assigned)


def _is_failing(outcome: SlotOutcome, run: RunRecord) -> bool:
    reported = outcome.slot.reported(run)
    is_unhealthy = reported is not None and reported.health is HealthState.UNHEALTHY
    return is_unhealthy or outcome.own_status.state is State.FAILED


def _reunite(draft: Draft, slots_before: Sequence[Slot], cause: Cause) -> None:
    """Restart the programs of a colocated application that the strategy has left elsewhere."""
    homes = Homes(draft.cluster, draft.application, slots_before)
    kept = [
        outcome.slot
        for outcome in draft.outcomes
        if outcome.slot.active_runs and not outcome.status.is_ending
    ]
    for slot in strays_after_conflict(draft.cluster, draft.application, homes, kept, cause):
        draft.relocate(slot, slot.live_runs, cause)
