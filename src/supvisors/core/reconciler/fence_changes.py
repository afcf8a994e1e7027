"""Gives a running program the `self_fence` of new rules or of a pause, without a restart.

A master replaces the run of a silent host after the stored `RunRecord.self_fence_s`. That time must
never be shorter than one which the host has, or can still receive. A change therefore has three
steps:

1. The master stores the new time, and increments the number `fence_change`. A failover would now
   be delayed by the longer of the old and the new time.
2. Once that is committed, `commands.py` sends both to the host, which accepts only a higher number.
3. When the host reports that number, no earlier command can take effect any more. From then on,
   only the new time delays a failover.

The value 0 counts as the longest, because the host never stops such a run. The master treats it as
any run without self-fencing, unless a pause is the reason; see `pauses.py`.
`tests/simulation/model/fence_changes.pml` is a model of these steps.
"""

from __future__ import annotations

from supvisors.core.protocol.records import RunRecord
from supvisors.core.reconciler.model import Cluster, Slot
from supvisors.domain.immutable import replace
from supvisors.domain.runs import Run


def with_fence_change(cluster: Cluster, slot: Slot, record: RunRecord, reported: Run) -> RunRecord:
    """Return the record of a run on a reporting host after steps 3 and 1, if they are due."""
    record = _with_confirmation(record, reported)

    # Without stored rules, a new master may simply have an old rules file, or an invalid one.
    is_deliberate = cluster.rules_at or slot.desired.is_paused or record.is_fence_suspended
    if not (cluster.may_act and is_deliberate and record.is_active):
        return record

    wanted_s = slot.wanted_self_fence_s
    if wanted_s == record.latest_self_fence_s:
        return record
    return replace(
        record,
        self_fence_s=_longer_s(record.self_fence_s, wanted_s),
        next_self_fence_s=wanted_s,
        fence_change=record.fence_change + 1,
    )


def _with_confirmation(record: RunRecord, reported: Run) -> RunRecord:
    # The host is ahead of the record if the table was lost, or if the run has just been adopted.
    is_ahead = reported.fence_change > record.fence_change
    is_awaited = record.next_self_fence_s is not None
    if not (is_ahead or (is_awaited and reported.fence_change == record.fence_change)):
        return record

    return replace(
        record,
        self_fence_s=reported.self_fence_s,
        next_self_fence_s=None,
        fence_change=reported.fence_change,
    )


def _longer_s(one_s: int, other_s: int) -> int:
    if not one_s or not other_s:
        return 0
    return max(one_s, other_s)
