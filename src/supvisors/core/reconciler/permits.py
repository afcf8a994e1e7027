"""Keeps the suspended copy of a program and its replacement from ever working at the same time.

`core/orchestration/revocations.py` finds out when the permit of a lost host ends.
"""

from __future__ import annotations

from supvisors.core.protocol.records import RunRecord
from supvisors.core.reconciler.model import Cluster, LostPermit, Slot, SlotOutcome
from supvisors.domain.immutable import replace
from supvisors.domain.runs import Run


def awaited_permit(cluster: Cluster, slot: Slot, run: RunRecord) -> LostPermit | None:
    """Return the permit with which a lost host may still continue a live run, or None.

    For a run that is stopped instead of suspended, its `end_s` is when that run is certainly over.
    """
    permit = cluster.host(run.address).permit
    if permit is None:
        return None

    if run.self_fence_s and cluster.has_permits:
        permit = replace(permit, end_s=permit.acknowledged_s + run.fence_wait_s)
    elif not slot.rule.suspends:
        return None
    if cluster.now_s >= permit.end_s:
        return None

    resume = slot.desired.resume
    is_confirmed_off = resume.address == run.address and resume.timestamp > permit.lost_at > 0
    return None if is_confirmed_off else permit


def depends_on_master(cluster: Cluster, run: RunRecord) -> bool:
    """Return whether a run is stopped without a master, because no director renews its permit."""
    return run.self_fence_s > 0 and not (
        cluster.has_permits and cluster.host(run.address).has_guard
    )


def is_suspended_old_copy(slot: Slot, run: RunRecord) -> bool:
    """Return whether a host has come back with a suspended copy that another one has outlasted.

    That includes a duplicate from `start --here`, or its host would never get a permit again.
    """
    reported = slot.reported(run)
    is_duplicate = slot.run is not None and slot.run.address != run.address
    return (run.is_replaced or is_duplicate) and reported is not None and reported.suspended_ns > 0


def must_not_continue(outcome: SlotOutcome, host: str, reported: Run) -> bool:
    """Return whether a run on a host that is back keeps that host from getting a permit."""
    slot = outcome.slot
    if not reported.is_alive or not (slot.rule.suspends or reported.suspended_ns):
        return False

    run = slot.active_run
    is_assigned = run is not None and run.address == host and slot.reported(run) == reported

    # Its colocated application may work elsewhere, although this program has no replacement yet.
    return not is_assigned or len(slot.live_runs) > 1 or outcome.status.is_ending
