"""Keeps *partners*, the programs of an application with the same `apart`, on different nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

from supvisors.core.protocol.records import RunRecord
from supvisors.core.reconciler.attempts import next_attempt
from supvisors.core.reconciler.model import IN_PROGRESS, Application, Cluster, Slot, SlotOutcome
from supvisors.domain.immutable import replace


class Occupancy:
    """The nodes on which the programs with `apart` are alive, or have been placed."""

    def __init__(self, cluster: Cluster, slots: Iterable[Slot]) -> None:
        self._cluster = cluster
        self._by_name: defaultdict[str, Mapping[str, tuple[str, ...]]] = defaultdict(dict)
        for slot in slots:
            if not slot.rule.apart:
                continue
            for run in slot.live_runs:
                self.add(slot, run.address)

    def add(self, slot: Slot, host: str) -> None:
        """Close the node of a host to the partners of a program."""
        if name := slot.rule.apart:
            nodes = self._by_name[name]
            node = self._cluster.node(host)
            self._by_name[name] = {**nodes, node: (*nodes.get(node, ()), slot.namespec)}

    def apply(self, slot: Slot) -> Slot:
        """Return a slot with its current `occupants`."""
        return replace(slot, occupants=self._by_name[slot.rule.apart]) if slot.rule.apart else slot

    def hold_for_restarts(
        self, application: Application, outcomes: Iterable[SlotOutcome]
    ) -> set[str]:
        """Add the programs that are about to start again on their host; return their namespecs.

        Otherwise a partner that waits for a node would take that of a program that restarts.
        """
        ended = []
        for outcome in outcomes:
            slot = outcome.slot
            is_due = slot.rule.apart and outcome.status.state in IN_PROGRESS
            if is_due and slot.run is not None and not slot.live_runs:
                ended.append((slot, slot.run))

        # If two partners have last run on the same node, the later one keeps it.
        ended.sort(key=lambda each: (-each[1].ended_at, each[0].namespec))

        holders = set()
        for slot, run in ended:
            # Its unmet requirement may be the very partner that needs the node.
            if slot.unmet:
                continue
            if next_attempt(self._cluster, application, self.apply(slot)).host == run.address:
                self.add(slot, run.address)
                holders.add(slot.namespec)
        return holders


def first_apart(
    cluster: Cluster, slot: Slot, copies: Sequence[RunRecord], slots: Iterable[Slot]
) -> RunRecord:
    """Return the first of a program's copies that shares no node with a partner, else the first.

    A partner that has several active copies itself does not count, because it can still give way.
    """
    taken = set()
    for other in slots:
        if other.rule.apart == slot.rule.apart and len(other.active_runs) == 1:
            taken.add(cluster.node(other.active_runs[0].address))
    return min(copies, key=lambda run: cluster.node(run.address) in taken)
