"""Chooses the host on which a program or replica starts."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from enum import StrEnum
from typing import Final

from supvisors.core.reconciler.model import Application, Cluster, HostState, Slot
from supvisors.core.records import Cause, CauseKind
from supvisors.model import ProcessRule, StartingStrategy, process_index
from supvisors.runs import Phase

LOADING_MAX: Final = 100


class Obstacle(StrEnum):
    """Why a program cannot start on a host, although the host has it and its rule allows it."""

    FAILED = "failed"
    DRAINED = "drained"
    UNAVAILABLE = "unavailable"
    OVERLOADED = "overloaded"
    #: The host would fit, and will probably be available in a moment.
    LATE = "late"


def allowed(rule: ProcessRule, process_name: str, hosts: Sequence[str]) -> tuple[str, ...]:
    """Return those of the cluster's hosts that a rule allows, in its order of preference."""
    return rule.allowed_hosts(process_index(process_name), hosts, {})


def obstacle(
    cluster: Cluster, slot: Slot, name: str, failed_hosts: Collection[str] = ()
) -> Obstacle | None:
    """Return why a program cannot start on one of its candidate hosts, or None if it can."""
    host = cluster.host(name)
    if not host.accepts_starts and host.state is not HostState.LATE:
        return Obstacle.UNAVAILABLE
    if name in failed_hosts:
        return Obstacle.FAILED
    if host.drain is not None and not _stays_when_drained(cluster, slot):
        return Obstacle.DRAINED
    is_counted = any(run.address == name for run in slot.live_runs)
    if host.loading + (0 if is_counted else slot.rule.expected_loading) > LOADING_MAX:
        return Obstacle.OVERLOADED
    return None if host.accepts_starts else Obstacle.LATE


def _stays_when_drained(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a replica may restart on a drained host, because the drain left it running."""
    run = slot.run
    if not slot.replica or run is None or run.generation < slot.desired.stop.timestamp:
        return False
    # A run that a new supervisord has adopted keeps the incarnation of the old one.
    is_restarting = run.is_alive or run.stop_requested == slot.desired.restart
    return is_restarting or run.incarnation == cluster.host(run.address).incarnation


def unreported_start(slot: Slot) -> str | None:
    """Return the host of a `supervisorctl start` whose run has not been reported yet, or None."""
    start = slot.desired.start
    is_known = slot.run is not None and slot.run.generation >= start.timestamp
    return start.address if start.kind is CauseKind.MANUAL_START and not is_known else None


def place(
    cluster: Cluster,
    application: Application,
    slot: Slot,
    cause: Cause,
    failed_hosts: Collection[str] = (),
) -> str | None:
    """Return the host on which a program should start, or None if no host can run it.

    The host of an unreported manual start comes first, then the target of a move. Next comes the
    previous host, unless the start failed there or the operator has chosen a strategy. Otherwise
    the starting strategy decides, and ties go to the first candidate.
    """
    run = slot.run
    move = slot.desired.move
    # If the report of that run is on its way, only its own host would reject a second one.
    manual = unreported_start(slot)
    if manual and manual in slot.candidates and cluster.host(manual).accepts_starts:
        found = obstacle(cluster, slot, manual, failed_hosts)
        if found in (None, Obstacle.OVERLOADED):  # a manual start ignores the loading
            return manual
    preferred = []
    if move.timestamp > (run.generation if run is not None else 0):
        preferred.append(move.address)
    strategy = application.rule.starting_strategy or cluster.starting_strategy
    if cause.strategy in StartingStrategy.__members__:
        strategy = StartingStrategy(cause.strategy)
    elif run is not None and run.phase is not Phase.START_FAILED:
        preferred.append(run.address)

    def fits(name: str) -> bool:
        return obstacle(cluster, slot, name, failed_hosts) is None

    for name in preferred:
        if name in slot.candidates and fits(name):
            return name
    fitting = filter(fits, slot.candidates)
    if strategy is StartingStrategy.CONFIG:
        chosen = next(fitting, None)
    else:
        sign = 1 if strategy is StartingStrategy.LESS_LOADED else -1
        chosen = min(fitting, key=lambda name: sign * cluster.host(name).loading, default=None)
    return chosen or _drained_origin(cluster, slot, cause, failed_hosts)


def _drained_origin(
    cluster: Cluster, slot: Slot, cause: Cause, failed_hosts: Collection[str]
) -> str | None:
    """Return the drained host to which a program returns after failing everywhere else."""
    is_return = cause.kind is CauseKind.DRAIN and failed_hosts and not slot.live_runs
    if is_return and cause.address in slot.candidates:
        found = obstacle(cluster, slot, cause.address, failed_hosts)
        return cause.address if found is Obstacle.DRAINED else None
    return None
