"""Applies the `requires` and `schedule` of the release that a program's host has loaded.

The cluster's rules change before the first host of a deployment. A host that has reverted, or has
yet to load the release, must not wait for a program that only the new release has.

A file decides only for its own host. While a program could start on hosts with different options,
the cluster's rules therefore apply.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from supvisors.core.reconciler.model import Cluster, Slot
from supvisors.core.reconciler.requires import entries_of
from supvisors.domain.immutable import replace
from supvisors.domain.runs import LoadedRules


def with_loaded_requires(cluster: Cluster, slot: Slot) -> Slot:
    """Return a slot without the unmet entries that none of its possible hosts has loaded."""
    if not slot.unmet or not (loaded := _rules_of_hosts(cluster, slot)):
        return slot
    entries = {entry for rules in loaded for entry in rules.requires}
    return replace(slot, unmet=tuple(each for each in slot.unmet if each.entry in entries))


def is_of_other_release(slot: Slot, siblings: Iterable[Slot], hosts: Collection[str]) -> bool:
    """Return whether some hosts have loaded all dependents of a program without that entry."""
    loaded = [
        each.other_rules.get(host)
        for each in siblings
        if slot.namespec in entries_of(each.namespec, each.rule)
        for host in hosts
        if host in each.candidates
    ]
    return bool(loaded) and all(rules and slot.namespec not in rules.requires for rules in loaded)


def loaded_schedule(cluster: Cluster, slot: Slot) -> tuple[str, str] | None:
    """Return the schedule and time zone that all possible hosts of a job have loaded, or None."""
    found = {(rules.schedule, rules.timezone) for rules in _rules_of_hosts(cluster, slot)}
    return found.pop() if len(found) == 1 else None


def _rules_of_hosts(cluster: Cluster, slot: Slot) -> list[LoadedRules]:
    """Return the options of each possible host, or none if one of them uses the cluster's rules."""
    if not slot.other_rules:
        return []
    hosts = _possible_hosts(cluster, slot)
    if not all(host in slot.other_rules for host in hosts):
        return []
    return [slot.other_rules[host] for host in hosts]


def _possible_hosts(cluster: Cluster, slot: Slot) -> Sequence[str]:
    """Return the host on which a service runs, or else those on which a program can start next."""
    if slot.active_run is not None and not slot.rule.schedule:
        return [slot.active_run.address]

    # During a deployment, it is retried on its host.
    if slot.update and slot.run is not None and not slot.rule.schedule:
        return [slot.run.address]

    return [host for host in slot.home or slot.candidates if cluster.host(host).accepts_starts]
