"""Updates what an application's record remembers about its moves. `moves.py` has the terms.

The record gets a new home together with the first run there. The unproven programs, the failed
homes and the fallback are forgotten once the application has worked for long enough.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from supvisors.core.protocol.records import ApplicationRecord
from supvisors.core.reconciler.failures import has_failed_on_host
from supvisors.core.reconciler.homes import Homes
from supvisors.core.reconciler.model import Application, Cluster, Slot, SlotOutcome
from supvisors.core.reconciler.moves import Moves, required_programs_work
from supvisors.core.reconciler.observe import observe
from supvisors.domain.immutable import replace
from supvisors.domain.runs import STABLE_S, Phase


def updated_record(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> tuple[ApplicationRecord, float | None]:
    """Return the application's record after all other steps, and when it next changes by itself."""
    record = application.record
    if application.rule.is_colocated:
        record = _with_home(cluster, application, outcomes)
    if record.leaving:
        record = replace(record, leaving=Moves(cluster, application, outcomes).delayed_cause())

    # Without a fallback, there is no recent move to forget.
    if not record.fallback:
        return record, None

    stable_s = _stable_s(cluster, application, outcomes)
    slots = [outcome.slot for outcome in outcomes]
    homes = Homes(cluster, application, slots)
    proven = {slot.namespec for slot in slots if homes.place_of(slot.worked_on) == record.home}
    unproven = tuple(name for name in record.unproven if name not in proven)
    record = replace(record, unproven=unproven if cluster.now_s < stable_s else ())

    # The pass is over if the application is stable, or if an operator has started it since.
    if record.failed_homes and (cluster.now_s >= stable_s or not homes.failed_homes()):
        record = replace(record, failed_homes=(), failed_at=0, pause_s=0, leaving=None)

    if not record.failed_homes and not record.unproven:
        return replace(record, fallback=""), None

    return record, stable_s if cluster.now_s < stable_s < math.inf else None


def _with_home(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> ApplicationRecord:
    """Return the record with the place of the active runs as its home."""
    record = application.record
    slots = [outcome.slot for outcome in outcomes]
    if not any(slot.active_run for slot in slots):
        return record

    home = Homes(cluster, application, slots).occupied()[0]
    if home == record.home:
        return record

    # During a pass, the move itself has chosen the fallback.
    fallback = record.fallback if record.failed_homes else record.home

    # Nothing needs proof at the very first start, or after the return to the fallback.
    unproven = []
    if record.home and home != fallback:
        for slot in application.slots:
            if _needs_proof(cluster, application, slot):
                unproven.append(slot.namespec)
    return replace(record, home=home, unproven=tuple(unproven), fallback=fallback)


def _needs_proof(cluster: Cluster, application: Application, before: Slot) -> bool:
    """Return whether a failure of a program directly after a move counts against the new home.

    Args:
        before: the slot as it was before this call of `reconcile()` started it in the new home.
    """
    rule = before.rule
    if not rule.is_restarted:
        return False
    if rule.required:
        return True

    # Under `failover`, the application may need a program whose rule does not say so.
    if not rule.infers_required:
        return False

    # It is still unproven from the previous move, so the search for a home that suits it goes on.
    if before.namespec in application.record.unproven:
        return True

    # A dashboard that was already failing must not take the application to every other host. Its
    # failure may have been reported in this very call, so the stored assignment is not enough.
    last = observe(cluster, application, before).assignment
    if last is None:
        return True
    return not last.restart_attempts and not has_failed_on_host(before, last.run)


def _stable_s(cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]) -> float:
    """Return when the application will have worked for ten minutes, or infinity if it does not."""
    # The failures of the previous release say nothing about the hosts.
    for before, outcome in zip(application.slots, outcomes, strict=True):
        run = outcome.slot.run
        if run is not None and run.phase is Phase.STOPPED_BY_UPDATE and run != before.run:
            return cluster.now_s

    if not required_programs_work(outcomes):
        return math.inf

    # All required programs, and at least one service, must have worked for that long.
    healthy = [outcome.slot for outcome in outcomes if outcome.is_healthy]
    serving_s = [slot.working_since_s for slot in healthy if slot.is_serving]
    first_service_s = min(serving_s, default=math.inf)
    required_s = [slot.working_since_s for slot in healthy if slot.rule.required]
    return max([first_service_s, *required_s]) + STABLE_S
