"""Chooses the host on which a program or replica starts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from enum import IntEnum, StrEnum
from typing import Final

from supvisors.core.protocol.records import START_REQUESTS, Cause, CauseKind
from supvisors.core.reconciler.failures import is_ended_by_host
from supvisors.core.reconciler.model import (
    PENDING_RESERVE,
    Application,
    Cluster,
    Host,
    HostState,
    Slot,
    StayReason,
)
from supvisors.core.reconciler.move_after import reason_to_wait, wait_end_s
from supvisors.core.reconciler.pauses import held_host
from supvisors.core.reconciler.returns import departure_for, drained_origin
from supvisors.domain.rules import Distribution, StartingStrategy
from supvisors.domain.runs import Defect, Doubt, DoubtKind, Phase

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
_STARTING_STRATEGIES: Final = frozenset(StartingStrategy.__members__)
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


class Drawback(IntEnum):
    """Why a host is chosen only if no better one fits. A higher value is worse.

    A drawback never moves a program, nor keeps it from its previous host, which may have its data.
    """

    NONE = 0
    #: It would run an old release, which is usually better than none.
    OUTDATED = 1
    #: The start would probably fail.
    UNFIT = 2


def obstacle(
    cluster: Cluster, slot: Slot, name: str, failed_hosts: Collection[str] = ()
) -> Obstacle | None:
    """Return why a program cannot start on one of its candidate hosts, or None if it can.

    The first obstacle that applies is returned. NOT_HOME and LATE come last, so that a caller can
    conclude from either that the host would fit otherwise.
    """
    host = cluster.host(name)
    if not host.accepts_starts and host.state is not HostState.LATE:
        return Obstacle.UNAVAILABLE
    if name in failed_hosts:
        return Obstacle.FAILED

    # A drain leaves a program running if it fits nowhere else, but a start avoids that host.
    if host.drain is not None and not _stays_when_drained(cluster, slot, name):
        return Obstacle.DRAINED
    if slot.occupants and slot.partner_on(cluster.node(name)):
        return Obstacle.PARTNER

    # The loading of the host on which a program runs, or has a reservation, already includes it.
    if host.loading + slot.rule.expected_loading > LOADING_MAX:
        is_counted = name == slot.reserved_on or any(run.address == name for run in slot.live_runs)
        if not is_counted or host.loading > LOADING_MAX:
            return Obstacle.OVERLOADED

    if slot.home is not None and name not in slot.home:
        return Obstacle.NOT_HOME
    return None if host.accepts_starts else Obstacle.LATE


def _stays_when_drained(cluster: Cluster, slot: Slot, name: str) -> bool:
    """Return whether a program may restart on a drained host, because the drain left it there."""
    run = slot.run
    if name == slot.returned_to:
        return True

    # `held_host` or the home of its application keeps it from any other drained host.
    if slot.desired.is_paused:
        return run is not None or slot.home is not None

    if not slot.replica or run is None or run.generation < slot.desired.stop.timestamp:
        return False

    # A restart replaces it, even if a new supervisord has adopted its run from the previous one.
    if run.is_alive or run.stop_requested == slot.desired.restart:
        return True

    # It has ended, as in a crash, and its host has not rebooted since.
    return run.incarnation == cluster.host(run.address).incarnation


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
    if start.kind is not CauseKind.MANUAL_START:
        return None

    is_reported = slot.run is not None and slot.run.generation >= start.timestamp
    return None if is_reported else start.address


def pending_move(slot: Slot) -> Cause | None:
    """Return the command that names a host for a program, unless a run has served it."""
    move = slot.desired.move
    served_at = slot.run.generation if slot.run is not None else 0
    return move if move.timestamp > served_at else None


def strategy_of(cluster: Cluster, application: Application, cause: Cause) -> StartingStrategy:
    """Return the starting strategy of a command, else of the application, else of the cluster."""
    if _names_strategy(cause):
        return StartingStrategy(cause.strategy)
    return application.rule.starting_strategy or cluster.starting_strategy


def _names_strategy(cause: Cause) -> bool:
    """Return whether a cause has a starting strategy. The field also holds other strategies."""
    return cause.strategy in _STARTING_STRATEGIES


def place_of(cluster: Cluster, application: Application, host: str) -> str:
    """Return the node of a host if an application is kept on one node, and otherwise the host."""
    is_by_node = application.rule.distribution is Distribution.SINGLE_NODE
    return cluster.node(host) if is_by_node else host


def is_removed(cluster: Cluster, slot: Slot) -> bool:
    """Return whether no host defines a program. Under `failover`, a lost host does not count."""
    if slot.rule.has_failover and slot.candidates:
        return all(cluster.host(name).is_gone for name in slot.candidates)
    return not slot.candidates and not slot.is_only_on_excluded_hosts


def local_host(cluster: Cluster, application: Application, slot: Slot, cause: Cause) -> str:
    """Return the only host that a pause, an update, LOCAL or `autorestart` allows, or ''."""
    if held := held_host(application, slot):
        return held
    run = slot.run

    # A release that fails must not spread to the standbys, so a program stays on the host that is
    # being updated. Only an operator's new choice of a host or strategy overrides that.
    if slot.update and run is not None and run.address in (slot.home or slot.candidates):
        is_chosen = cause.kind is CauseKind.MOVE or _names_strategy(cause)
        if not is_chosen or cause == run.cause:
            return run.address

    if slot.replica or not _is_local_start(cluster, application, slot, cause):
        return ""

    # For a command, LOCAL means the host that it names, or else the one at which it was given.
    if cause.kind in START_REQUESTS:
        named = cause.address or cause.issued_at
        if run is None or run.cause != cause or not application.rule.is_colocated:
            return named

        # A dashboard that never starts is retried for that command for ever. It must not hold its
        # application on that host when the others have to leave.
        has_moved = run.round < application.record.round or run.address != named
        host = cluster.host(named)
        return "" if has_moved or host.is_gone or host.is_shutting_down else named

    # After a failure, it means the previous host, unless the program's application has moved.
    if run is None or cause.kind not in _RECOVERIES:
        return ""
    if slot.home and run.address not in slot.home:
        return ""
    return run.address


def _is_local_start(cluster: Cluster, application: Application, slot: Slot, cause: Cause) -> bool:
    if strategy_of(cluster, application, cause) is StartingStrategy.LOCAL:
        return True

    # The master performs `autorestart` for a program with `requires`. Without a failure strategy
    # that moves the program, only a drain takes it to another host.
    is_plain_autorestart = cause.kind is CauseKind.AUTORESTART and not slot.rule.is_restarted
    return is_plain_autorestart and cluster.host(cause.address).drain is None


def eligible(
    cluster: Cluster, application: Application, slot: Slot, cause: Cause
) -> tuple[str, ...]:
    """Return those of a program's candidate hosts that the starting strategy and the wait allow."""
    if local := local_host(cluster, application, slot, cause):
        return (local,) if local in slot.candidates else ()
    if kept := kept_host(cluster, slot, cause):
        return (kept,)
    return slot.candidates


def reason_to_retry_in_place(cluster: Cluster, slot: Slot) -> StayReason | None:
    """Return `reason_to_wait`, unless the program's host cannot take its next start."""
    reason = reason_to_wait(slot)
    run = slot.run
    if reason is None or run is None or run.address not in slot.candidates:
        return None

    # A host whose permit has expired is only late at first. The failover must not wait for it.
    host = cluster.host(run.address)
    if is_ended_by_host(run) and not host.accepts_starts:
        return None

    # Only its agent is down, as during an upgrade. No attempt fails meanwhile, so the time decides.
    if host.state is HostState.UNREACHABLE and host.drain is None:
        end_s = wait_end_s(slot)
        is_home = slot.home is None or run.address in slot.home
        return reason if is_home and (end_s is None or cluster.now_s < end_s) else None

    # The host is lost, drained or full, its supervisord has died or hangs, or the application has
    # left it for another reason.
    return reason if obstacle(cluster, slot, run.address) in (None, Obstacle.LATE) else None


def kept_host(cluster: Cluster, slot: Slot, cause: Cause) -> str:
    """Return the host on which a program that has failed must be retried, or '' for any."""
    run = slot.run
    if run is None or not reason_to_retry_in_place(cluster, slot):
        return ""

    # An operator has since named a host or a strategy.
    if pending_move(slot) or (_names_strategy(cause) and cause != run.cause):
        return ""
    return run.address


def best_host(cluster: Cluster, strategy: StartingStrategy, names: Iterable[str]) -> str | None:
    """Return the host that a strategy chooses, or None if there is none. Ties go to the first."""
    if strategy in (StartingStrategy.CONFIG, StartingStrategy.LOCAL):
        return next(iter(names), None)

    def rank(*hosts: Host) -> tuple[int, int]:
        loading = runs = 0
        for host in hosts:
            loading += host.loading
            runs += host.runs

        # The number of runs spreads the programs that have no `expected_loading`.
        return (loading, runs) if strategy in _LEAST_LOADED else (-loading, 0)

    # The node is chosen first, by the sum over all its hosts.
    if strategy in _BY_NODE:
        names = list(names)
        nodes: defaultdict[str, list[Host]] = defaultdict(list)
        for name, host in cluster.hosts.items():
            nodes[cluster.node(name)].append(host)
        node = min(map(cluster.node, names), key=lambda each: rank(*nodes[each]), default="")
        names = [name for name in names if cluster.node(name) == node]

    return min(names, key=lambda name: rank(cluster.host(name)), default=None)


def drawbacks_of(application: Application, slot: Slot) -> dict[str, Drawback]:
    """Return the hosts that are the last choice for a program, each with its worst drawback."""
    drawbacks = dict.fromkeys(slot.outdated_hosts, Drawback.OUTDATED)
    return drawbacks | dict.fromkeys(unfit_hosts(application, slot), Drawback.UNFIT)


def unfit_hosts(application: Application, slot: Slot) -> dict[str, Defect | Doubt]:
    """Return what would keep a program from working on each unfit host, according to that host."""
    found: dict[str, Defect | Doubt] = {}
    for host, report in slot.reports.items():
        # The init job will create the file there, as it did on the host that has run the program.
        if report.defect and (slot.namespec, report.defect) not in application.record.prepared:
            found[host] = report.defect
        elif doubts := [each for each in report.doubts if _counts(application, slot, each)]:
            found[host] = doubts[0]
    return found


def _counts(application: Application, slot: Slot, doubt: Doubt) -> bool:
    """Return whether a host's doubt shows that it differs from the one where the program works."""
    if doubt.kind is DoubtKind.MISSING_PATH:
        return doubt.subject in application.record.release_paths
    if doubt.kind is DoubtKind.PORT_TAKEN:
        report = slot.reports.get(slot.worked_on)
        return report is not None and report.run is not None and report.run.had_free_port
    return True


def most_ready(drawbacks: Mapping[str, Drawback]) -> list[str]:
    """Return the hosts or places that have the least drawback, in their given order."""
    least = min(drawbacks.values(), default=Drawback.NONE)
    return [name for name, drawback in drawbacks.items() if drawback is least]


def host_for(
    cluster: Cluster,
    application: Application,
    slot: Slot,
    cause: Cause,
    failed_hosts: Collection[str] = (),
) -> str | None:
    """Return the host on which a program should start, or None if no host can run it."""
    if manual_host := _host_of_manual_start(cluster, slot, failed_hosts):
        return manual_host

    def fits(name: str) -> bool:
        return obstacle(cluster, slot, name, failed_hosts) is None

    names = eligible(cluster, application, slot, cause)
    for name in _preferred_hosts(application, slot, cause):
        if name in names and fits(name):
            return name

    fitting = _first_choices(application, slot, cause, filter(fits, names))
    if chosen := best_host(cluster, strategy_of(cluster, application, cause), fitting):
        return chosen

    # No host fits. In two situations, the program still returns to the host that it came from.
    if cause.kind is CauseKind.AUTORESTART and cause.address in names:
        return _host_of_autorestart(cluster, slot, cause, failed_hosts)
    if cause.kind is CauseKind.DRAIN:
        return _host_of_failed_drain(cluster, application, slot, cause, failed_hosts)
    return None


def _first_choices(
    application: Application, slot: Slot, cause: Cause, hosts: Iterable[str]
) -> Iterable[str]:
    """Return those of the fitting hosts among which the starting strategy chooses."""
    # A failover avoids the hosts that the program has left as UNHEALTHY, if it can, because they
    # would not restart it for ten minutes.
    unhealthy_hosts = slot.assignment.unhealthy_hosts if slot.assignment is not None else ()
    if unhealthy_hosts and cause.kind in _RECOVERIES:
        hosts = list(hosts)
        hosts = [name for name in hosts if name not in unhealthy_hosts] or hosts

    if drawbacks := drawbacks_of(application, slot):
        return most_ready({name: drawbacks.get(name, Drawback.NONE) for name in hosts})
    return hosts


def _host_of_manual_start(
    cluster: Cluster, slot: Slot, failed_hosts: Collection[str]
) -> str | None:
    """Return the host of a `supervisorctl start` whose run is not reported yet, if it is usable.

    If that report is on its way, only this host would reject a second run.
    """
    name = unreported_start(slot)
    if not name or name not in slot.candidates or not cluster.host(name).accepts_starts:
        return None

    # A manual start ignores `apart`, the loading and the home.
    ignored = (None, Obstacle.PARTNER, Obstacle.OVERLOADED, Obstacle.NOT_HOME)
    return name if obstacle(cluster, slot, name, failed_hosts) in ignored else None


def _preferred_hosts(application: Application, slot: Slot, cause: Cause) -> list[str]:
    """Return the hosts that take precedence over the starting strategy, the best first."""
    preferred = []
    if move := pending_move(slot):
        preferred.append(move.address)

    # It cannot start on the host that the operator has named.
    if cause.kind is CauseKind.MOVE and (departure := departure_for(application, slot, cause)):
        preferred.append(departure.address)

    if slot.reserved_on:
        preferred.append(slot.reserved_on)

    # A program may have local data, so it returns to its previous host. It does not if its start
    # has failed there, or if the operator has named a strategy.
    run = slot.run
    if run is not None and run.phase is not Phase.START_FAILED and not _names_strategy(cause):
        preferred.append(run.address)
    return preferred


def _host_of_autorestart(
    cluster: Cluster, slot: Slot, cause: Cause, failed_hosts: Collection[str]
) -> str | None:
    """Return the program's own host if only its loading or the application's home is in the way.

    Supervisor's own `autorestart` would ignore these too.
    """
    name = cause.address
    if slot.run is None or slot.run.address != name or not cluster.host(name).accepts_starts:
        return None

    ignored = (Obstacle.OVERLOADED, Obstacle.NOT_HOME)
    return name if obstacle(cluster, slot, name, failed_hosts) in ignored else None


def _host_of_failed_drain(
    cluster: Cluster,
    application: Application,
    slot: Slot,
    drain: Cause,
    failed_hosts: Collection[str],
) -> str | None:
    """Return the drained host to which a program returns if no other is left, or None."""
    # `homes.py` brings a colocated application back as a whole.
    origin = drained_origin(cluster, application, slot, drain)
    if origin not in slot.candidates or slot.home is not None:
        return None

    obstacles = {name: obstacle(cluster, slot, name, failed_hosts) for name in slot.candidates}
    if Obstacle.LATE in obstacles.values():
        return None
    return origin if obstacles[origin] is Obstacle.DRAINED else None
