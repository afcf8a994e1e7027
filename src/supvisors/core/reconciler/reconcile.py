"""Compares the desired state of one application with what its hosts report.

The result depends on the input alone. A new master therefore continues whatever the previous one
had begun, and any director can explain it. Commands are derived from the assignments on every
call, so the response to a command decides nothing.

One call takes only the steps that are possible now. A restart, for example, needs many calls: each
report of a host leads to the next one. The package's docstring defines the terms.
"""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.core.protocol.records import Cause
from supvisors.core.reconciler import (
    colocation,
    commands,
    conflicts,
    gate,
    halts,
    move_after,
    move_history,
    returns,
    rolling_restarts,
    rounds,
    starts,
    stops,
)
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.draft import Draft
from supvisors.core.reconciler.loaded_rules import with_loaded_requires
from supvisors.core.reconciler.model import Application, Cluster, Result, Slot
from supvisors.core.reconciler.moves import Moves
from supvisors.core.reconciler.observe import observe
from supvisors.domain.immutable import replace


def reconcile(cluster: Cluster, application: Application) -> Result:
    """Decide which programs of an application to start or stop, and on which hosts.

    Return the updated records, the commands to send, and the status of each program or replica.
    If the caller is not the master, the result only describes the slots, and has no commands.
    """
    # Steps 1 and 2: update the known runs, and adopt others. Each slot then gets its own status.
    draft = _first_draft(cluster, application, application.slots)

    # Step 3: stop, restart or move the application as a whole.
    endings: tuple[Cause, ...] = ()
    if cluster.may_act and application.is_managed:
        endings = tuple(halts.cluster_endings(cluster, application, draft.outcomes))
        draft = _apply_halts_and_rounds(draft)
    if cluster.may_act:
        rolling_restarts.end_failed_rolling_restarts(draft)

    # Step 4: apply the effects of the slots on each other.
    occupancy = gate.hold_back_starts(draft)
    rolling_restarts.pause_rolling_restarts(draft)

    # Steps 5 and 6: request stops, and assign new runs.
    loaded_cluster = cluster
    if cluster.may_act:
        conflicts.resolve_conflicts(draft)
        stops.stop_in_order(draft)
        stops.stop_outdated(draft)
        loaded_cluster = starts.assign_runs(draft, occupancy)

    # Reservations are not stored, so every director derives them.
    if application.rule.is_colocated:
        draft.put(*colocation.reserve(loaded_cluster, draft.application, draft.outcomes))

    # Every director can explain why a program keeps its host.
    draft.put(*Moves(loaded_cluster, draft.application, draft.outcomes).staying_outcomes())

    outcomes = draft.outcomes
    if not cluster.may_act:
        return Result(application.record, tuple(outcomes))

    # Step 7: record the home, and send what the reports do not reflect yet.
    record, deadline_s = move_history.updated_record(cluster, draft.application, outcomes)
    outcomes = [commands.with_commands(cluster, outcome) for outcome in outcomes]
    return Result(record, tuple(outcomes), endings, deadline_s)


def _first_draft(cluster: Cluster, application: Application, slots: Iterable[Slot]) -> Draft:
    """Observe the slots, restrict them to the hosts that are open to them, and assess each."""
    observed = [observe(cluster, application, slot) for slot in slots]
    observed = move_after.with_excuses(cluster, observed)
    observed = returns.with_returns(cluster, application, observed)
    draft = Draft(cluster, application)

    if not application.rule.is_colocated:
        observed = [with_loaded_requires(cluster, slot) for slot in observed]
        draft.assess(map(Occupancy(cluster, observed).apply, observed))
        return draft

    confined = colocation.confine(cluster, application, observed)
    draft.assess([with_loaded_requires(cluster, slot) for slot in confined])
    moves = Moves(cluster, application, draft.outcomes)
    draft.put(*moves.home_leaving_outcomes(), *moves.slow_program_outcomes())
    return draft


def _apply_halts_and_rounds(draft: Draft) -> Draft:
    """Record the halts in a draft. Return it, or a new one if the application's record changes."""
    cluster = draft.cluster
    application = draft.application

    _update_halts(draft)
    record = rounds.next_record(cluster, application, draft.outcomes)
    if record == application.record:
        return draft

    # A run that `autostart` has just begun after a reboot joins the round, and is not restarted.
    slots = []
    for before, slot in zip(application.slots, draft.slots, strict=True):
        if slot.run is not None and rounds.is_autostarted(before, slot):
            slot = slot.with_run(replace(slot.run, round=record.round))
        slots.append(replace(slot, unmet=before.unmet))

    # The new round supersedes runs and may choose another home, so every status may change.
    draft = _first_draft(cluster, replace(application, record=record), slots)
    _update_halts(draft)
    return draft


def _update_halts(draft: Draft) -> None:
    for outcome in draft.outcomes:
        draft.put(halts.update_halt(draft.cluster, draft.application, outcome))
