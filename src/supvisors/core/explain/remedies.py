"""Chooses the commands that would help a process, and that the master would accept.

Whether the cluster has a master is checked later, when the problems are grouped.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.explain import host_texts
from supvisors.core.findings import Action, action
from supvisors.core.reconciler.model import IN_PROGRESS, Cluster, Reason, Slot, SlotOutcome, State
from supvisors.core.reconciler.placement import obstacle
from supvisors.core.state.process import Process
from supvisors.core.view import Intent
from supvisors.domain.patterns import OWN_GROUPS

#: In these states a program starts by itself as soon as it can.
_WAITING: Final = IN_PROGRESS | {State.BLOCKED, State.ABSENT, State.UNSCHEDULABLE}
#: For these reasons a program may still be running, so it is not started again.
_MAY_RUN: Final = frozenset({Reason.HOST_UNREACHABLE, Reason.START_OVERDUE, Reason.STOP_OVERDUE})


def for_conflict(cluster: Cluster, process: Process) -> list[Action]:
    """Return a command for each copy in whose favour a conflict can be resolved."""
    return [
        action(f"Keep the copy on {host}", "keep_copy", namespec=process.namespec, address=host)
        for host in (address.name for address in process.awake)
        if _is_open(cluster, host)
    ]


def for_failed_check(
    cluster: Cluster, process: Process, host: str, outcomes: Sequence[SlotOutcome]
) -> list[Action]:
    """Return the command that restarts a process on a host, if it could start there again."""
    name = process.namespec
    slots = (each.slot for each in outcomes if each.slot.replica in ("", host))
    if not _is_open(cluster, host) or any(
        slot.desired.is_disabled or _missing_entry(slot) for slot in slots
    ):
        return []
    return [action(f"Restart {name} on {host}", "restart_programs", name=name, address=host)]


def for_crash_loop(process: Process, host: str) -> list[Action]:
    """Return the command that ends a crash loop on a host until the program is repaired."""
    name = process.namespec
    if process.group in OWN_GROUPS:
        return []
    if process.managed and process.rule.single:
        return [action(f"Stop {name}", "stop_programs", name=name)]
    return [action(f"Stop {name} on {host}", "stop_programs", name=name, address=host)]


def for_copy(
    cluster: Cluster, process: Process, host: str, outcome: SlotOutcome | None
) -> list[Action]:
    """Return the command that starts the copy of a process on one host, if that would work."""
    name = process.namespec
    if process.group in OWN_GROUPS or not cluster.host(host).accepts_starts:
        return []
    if cluster.host(host).drain is not None:
        return [_undrain(host)]
    if process.managed and (
        outcome is None
        or not _needs_start(outcome)
        or _missing_entry(outcome.slot)
        or not _fits(cluster, outcome.slot)
    ):
        return []
    return [action(f"Start {name} on {host}", "start_programs", name=name, address=host)]


def for_outage(
    cluster: Cluster, process: Process, outcomes: Sequence[SlotOutcome], held: Intent | None
) -> tuple[list[Action], str]:
    """Return the commands for a process that runs nowhere, and why a start would fail, or ''.

    Args:
        held: the command that has stopped or disabled it.
    """
    name = process.namespec
    if held is not None and held.wanted == "disabled":
        return [action(f"Enable {name}", "enable", namespec=name)], ""

    start = action(f"Start {name}", "start_programs", name=name)
    if not process.managed:
        has_host = any(_is_open(cluster, address.name) for address in process.infos)
        if has_host and process.group not in OWN_GROUPS:
            return [start], ""
        return [], ""

    # Another program's failure has stopped the whole application.
    if any(each.status.reason is Reason.HALTED for each in outcomes):
        return [action(f"Start {process.group}", "start_programs", name=process.group)], ""

    idle = [each.slot for each in outcomes if _needs_start(each)]
    for slot in idle:
        if entry := _missing_entry(slot):
            return [], f"it requires {entry}"
    if any(_fits(cluster, slot) for slot in idle):
        return [start], ""

    # No host fits, so only the end of a drain could help.
    unplaced = [each.slot for each in outcomes if _lacks_host(each)]
    why_not = host_texts.no_host(cluster, idle[0]) if idle else ""
    return _undrains(cluster, [*idle, *unplaced]), why_not


def _lacks_host(outcome: SlotOutcome) -> bool:
    status = outcome.status
    return status.state is State.UNSCHEDULABLE or status.reason is Reason.HOST_DRAINED


def _undrains(cluster: Cluster, slots: Sequence[Slot]) -> list[Action]:
    """Return the command `undrain` for each drained host that could run one of these programs."""
    return [
        _undrain(host)
        for slot in slots
        for host in slot.candidates
        if cluster.host(host).drain is not None and cluster.host(host).accepts_starts
    ]


def _undrain(host: str) -> Action:
    return action(f"Undrain {host}", "undrain", name=host)


def _is_open(cluster: Cluster, host: str) -> bool:
    """Return whether an operator's command may place a program on a host."""
    return cluster.host(host).accepts_starts and cluster.host(host).drain is None


def _needs_start(outcome: SlotOutcome) -> bool:
    """Return whether a program or replica is down and stays down until an operator starts it."""
    status = outcome.status
    is_disabled = outcome.slot.desired.is_disabled
    return not (status.state in _WAITING or status.reason in _MAY_RUN or is_disabled)


def _missing_entry(slot: Slot) -> str:
    """Return an entry of a program's `requires` that is down and not starting, or ''."""
    unmet = slot.first_unmet
    return unmet.entry if unmet is not None and not unmet.is_expected else ""


def _fits(cluster: Cluster, slot: Slot) -> bool:
    hosts = (host for host in slot.candidates if _is_open(cluster, host))
    return any(obstacle(cluster, slot, host) is None for host in hosts)
