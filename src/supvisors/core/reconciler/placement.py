"""Chooses the host on which a program or replica starts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from enum import StrEnum
from typing import Final

from supvisors.core.protocol.records import START_REQUESTS, Cause, CauseKind
from supvisors.core.reconciler.model import (
    PENDING_RESERVE,
    Application,
    Cluster,
    Host,
    HostState,
    Slot,
)
from supvisors.domain.model import Distribution, StartingStrategy
from supvisors.domain.runs import Phase

LOADING_MAX: Final = 100

#: The starts that replace a process after a crash or the loss of its host.
_RECOVERIES: Final = frozenset(
    {
        CauseKind.CRASH,
        CauseKind.AUTORESTART,
        CauseKind.HOST_LOST,
        CauseKind.HOST_SHUT_DOWN,
        CauseKind.HOST_RETURNED,
        CauseKind.HOME_FAILED,
        CauseKind.SUPERVISORD_DIED,
        CauseKind.SELF_FENCE,
        CauseKind.FAILURE_RESTARTS_APPLICATION,
        CauseKind.FAILURE_STOPS_APPLICATION,
    }
)
_LEAST_LOADED: Final = (StartingStrategy.LESS_LOADED, StartingStrategy.LESS_LOADED_NODE)
_BY_NODE: Final = (StartingStrategy.LESS_LOADED_NODE, StartingStrategy.MOST_LOADED_NODE)


class Obstacle(StrEnum):
    """Why a program cannot start on a host, although the host has it and its rule allows it."""

    FAILED = "failed"
    DRAINED = "drained"
    UNAVAILABLE = "unavailable"
    PARTNER = "partner"
    OVERLOADED = "overloaded"
    #: The program's application is colocated, and the host is not part of its home.
    NOT_HOME = "not_home"
    #: The host would fit, and will probably be available in a moment.
    LATE = "late"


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
    if slot.occupants and slot.partner_on(cluster.node(name)):
        return Obstacle.PARTNER
    if host.loading + slot.rule.expected_loading > LOADING_MAX:
        is_counted = name == slot.reserved_on or any(run.address == name for run in slot.live_runs)
        if not is_counted or host.loading > LOADING_MAX:
            return Obstacle.OVERLOADED
    if slot.home is not None and name not in slot.home:
        return Obstacle.NOT_HOME
    return None if host.accepts_starts else Obstacle.LATE


def _stays_when_drained(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a replica may restart on a drained host, because the drain left it running."""
    run = slot.run
    if not slot.replica or run is None or run.generation < slot.desired.stop.timestamp:
        return False
    # A run that a new supervisord has adopted keeps the incarnation of the old one.
    is_restarting = run.is_alive or run.stop_requested == slot.desired.restart
    return is_restarting or run.incarnation == cluster.host(run.address).incarnation


def pending_reserve(slot: Slot, cause: Cause) -> int:
    """Return by how many runs a start may exceed the limits on pending runs.

    Only a single-instance program that has failed or is moving may do so, because no other copy
    serves its clients.
    """
    is_urgent = cause.kind in _RECOVERIES or cause.kind in (CauseKind.DRAIN, CauseKind.MOVE)
    return PENDING_RESERVE if is_urgent and not slot.replica else 0


def unreported_start(slot: Slot) -> str | None:
    """Return the host of a `supervisorctl start` whose run has not been reported yet, or None."""
    start = slot.desired.start
    is_known = slot.run is not None and slot.run.generation >= start.timestamp
    return start.address if start.kind is CauseKind.MANUAL_START and not is_known else None


def pending_move(slot: Slot) -> Cause | None:
    """Return the command that names a host for a program, unless a run has served it."""
    move = slot.desired.move
    return move if move.timestamp > (slot.run.generation if slot.run is not None else 0) else None


def strategy_of(cluster: Cluster, application: Application, cause: Cause) -> StartingStrategy:
    """Return the starting strategy of a command, else of the application, else of the cluster."""
    if cause.strategy in StartingStrategy.__members__:
        return StartingStrategy(cause.strategy)
    return application.rule.starting_strategy or cluster.starting_strategy


def place_of(cluster: Cluster, application: Application, host: str) -> str:
    """Return the node of a host if an application is kept on one node, and otherwise the host."""
    is_by_node = application.rule.distribution is Distribution.SINGLE_NODE
    return cluster.node(host) if is_by_node else host


def local_host(cluster: Cluster, application: Application, slot: Slot, cause: Cause) -> str:
    """Return the only host that LOCAL, `autorestart` or an update allows, or '' for any."""
    if slot.update and slot.run and slot.run.address in (slot.home or slot.candidates):
        is_chosen = cause.kind is CauseKind.MOVE or cause.strategy in StartingStrategy.__members__
        if not is_chosen or cause == slot.run.cause:
            return slot.run.address
    is_local = strategy_of(cluster, application, cause) is StartingStrategy.LOCAL
    if cause.kind is CauseKind.AUTORESTART and not slot.rule.is_restarted:
        is_local |= cluster.host(cause.address).drain is None  # no failure strategy moves it
    if slot.replica or not is_local:
        return ""
    if cause.kind in START_REQUESTS:
        return cause.address or cause.issued_at
    if slot.run is None or (slot.home and slot.run.address not in slot.home):
        return ""  # it follows its application
    return slot.run.address if cause.kind in _RECOVERIES else ""


def eligible(
    cluster: Cluster, application: Application, slot: Slot, cause: Cause
) -> tuple[str, ...]:
    """Return those of a program's candidate hosts that the starting strategy allows."""
    if local := local_host(cluster, application, slot, cause):
        return (local,) if local in slot.candidates else ()
    return slot.candidates


def best_host(cluster: Cluster, strategy: StartingStrategy, names: Iterable[str]) -> str | None:
    """Return the host that a strategy chooses, or None if there is none. Ties go to the first."""
    if strategy in (StartingStrategy.CONFIG, StartingStrategy.LOCAL):
        return next(iter(names), None)

    def rank(*hosts: Host) -> tuple[int, int]:
        loading = runs = 0
        for host in hosts:
            loading += host.loading
            runs += host.runs
        return (loading, runs) if strategy in _LEAST_LOADED else (-loading, 0)

    if strategy in _BY_NODE:
        names = list(names)
        nodes: defaultdict[str, list[Host]] = defaultdict(list)
        for name, host in cluster.hosts.items():
            nodes[cluster.node(name)].append(host)
        node = min(map(cluster.node, names), key=lambda each: rank(*nodes[each]), default="")
        names = [name for name in names if cluster.node(name) == node]
    return min(names, key=lambda name: rank(cluster.host(name)), default=None)


def place(
    cluster: Cluster,
    application: Application,
    slot: Slot,
    cause: Cause,
    failed_hosts: Collection[str] = (),
) -> str | None:
    """Return the host on which a program should start, or None if no host can run it.

    The host of an unreported manual start comes first, then the target of a move, and then a
    reservation. Next comes the previous host, unless the start failed there or the operator has
    chosen a strategy. Otherwise the starting strategy decides.
    """
    run = slot.run
    # If the report of that run is on its way, only its own host would reject a second one.
    manual = unreported_start(slot)
    if manual and manual in slot.candidates and cluster.host(manual).accepts_starts:
        found = obstacle(cluster, slot, manual, failed_hosts)
        # A manual start ignores `apart`, the loading and the home.
        if found in (None, Obstacle.PARTNER, Obstacle.OVERLOADED, Obstacle.NOT_HOME):
            return manual
    move = pending_move(slot)
    preferred = [move.address, slot.reserved_on] if move else [slot.reserved_on]
    is_chosen = cause.strategy in StartingStrategy.__members__
    if not is_chosen and run is not None and run.phase is not Phase.START_FAILED:
        preferred.append(run.address)

    def fits(name: str) -> bool:
        return obstacle(cluster, slot, name, failed_hosts) is None

    names = eligible(cluster, application, slot, cause)
    for name in preferred:
        if name in names and fits(name):
            return name
    fitting: Iterable[str] = filter(fits, names)
    if cause.kind in _RECOVERIES and slot.assignment and (left := slot.assignment.unhealthy_hosts):
        # Such a host would not restart the program for ten minutes.
        fitting = [name for name in names if fits(name) and name not in left] or fitting
    chosen = best_host(cluster, strategy_of(cluster, application, cause), fitting)
    is_in_place = run is not None and run.address == cause.address and cause.address in names
    if chosen is None and cause.kind is CauseKind.AUTORESTART and is_in_place:
        # Supervisor's own restart would ignore the loading and the home too.
        found = obstacle(cluster, slot, cause.address, failed_hosts)
        is_ignored = found is Obstacle.OVERLOADED or found is Obstacle.NOT_HOME
        return cause.address if is_ignored and cluster.host(cause.address).accepts_starts else None
    return chosen or _drained_origin(cluster, slot, cause, failed_hosts)


def _drained_origin(
    cluster: Cluster, slot: Slot, cause: Cause, failed_hosts: Collection[str]
) -> str | None:
    """Return the drained host to which a program returns after failing everywhere else."""
    is_return = cause.kind is CauseKind.DRAIN and failed_hosts and not slot.live_runs
    if is_return and cause.address in slot.candidates and slot.home is None:
        found = obstacle(cluster, slot, cause.address, failed_hosts)
        return cause.address if found is Obstacle.DRAINED else None
    return None
