"""Lets a program return to its host if a drain or a `move` cannot start it anywhere else.

Terms:

    departure  The host on which a program worked when such a command stopped it. The runs that the
               command causes keep it, and a program that did not work has none.
    arriving   A run with a departure, on another host, that has not been ready yet. If it fails,
               the program or its colocated application does not wait for `move_after`. After a
               `move` it returns at once, and after a drain it tries the other hosts first.
    returned   A program is back on the drained host. The drain has failed, so it no longer applies
               to that program, or to its colocated application.

Once the program has been ready elsewhere, the operator may have begun to work on the drained host,
so later failures never lead back there.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, Departure, RunRecord
from supvisors.core.reconciler.model import Application, Cluster, Host, Slot
from supvisors.domain.immutable import replace
from supvisors.domain.runs import Phase

#: A move out of a failed home has the timestamp of the command that it continues, or else 0.
_PLANNED: Final = (CauseKind.DRAIN, CauseKind.MOVE, CauseKind.HOME_FAILED)


def departure_for(application: Application, slot: Slot, cause: Cause) -> Departure | None:
    """Return the host to which a program may return if its start for a cause fails, or None."""
    run = slot.run
    if run is None or cause.kind not in _PLANNED or not cause.timestamp:
        return None

    # The command has already started it on another host.
    if run.cause.timestamp == cause.timestamp:
        return run.departure

    # A script with `autorestart = false` may fail because it has already done its work.
    is_repeated = run.phase is Phase.COMPLETED and run.round < application.record.round
    is_repeated_job = is_repeated and not slot.is_exit_final
    has_worked = slot.is_ready(run) and not run.is_failing
    if is_repeated_job or (has_worked and run.stop_requested is not None):
        return Departure(run.address, cause.timestamp)
    return None


def drained_origin(cluster: Cluster, application: Application, slot: Slot, cause: Cause) -> str:
    """Return the host to which a program may return although that is drained, or ''."""
    departure = departure_for(application, slot, cause)
    if departure is None:
        return ""

    # After another drain, the operator may already be working on that host.
    drain = cluster.host(departure.address).drain
    return departure.address if drain and drain.timestamp == departure.timestamp else ""


def next_departure(
    cluster: Cluster, application: Application, slot: Slot, cause: Cause, host: str
) -> Departure | None:
    """Return the departure of a program's next run, which starts on `host`."""
    # The drain remains failed for every later run there, as after a crash or an update.
    drain = cluster.host(host).drain
    if drain is not None and host == slot.returned_to:
        return Departure(host, drain.timestamp)
    return departure_for(application, slot, cause)


def needs_free_port(
    cluster: Cluster,
    application: Application,
    slot: Slot,
    cause: Cause,
    host: str,
    *,
    is_retry: bool,
) -> bool:
    """Return whether a program's start on `host` must fail if its port already has a server.

    That server would pass the health check, and the drain or `move` would seem to succeed. If
    the port had a server where the program last worked too, the check is meant to reach it.
    """
    assignment = slot.assignment
    if assignment is None or cause.kind not in _PLANNED or not cause.timestamp:
        return False

    departure = departure_for(application, slot, cause)
    origin = departure.address if departure is not None else assignment.worked_on
    report = slot.reports.get(origin)
    if origin == host or report is None or report.run is None or not report.run.had_free_port:
        return False

    # The server may be a proxy that had merely started late on the other host. A program that has
    # tried all hosts and cannot return must therefore not stay down for it.
    can_return = departure is not None and cluster.host(origin).accepts_starts
    return can_return or not is_retry or assignment.run.cause.timestamp != cause.timestamp


def is_arriving(slot: Slot, run: RunRecord) -> bool:
    """Return whether a drain or a `move` has yet to get a program to work on a run's host."""
    departure = run.departure
    if departure is None or departure.address == run.address:
        return False
    return not slot.is_ready(run)


def has_returned(slot: Slot, host: Host) -> bool:
    """Return whether a program has returned to the host of its run, and that host is drained."""
    run = slot.run
    if run is None or host.drain is None:
        return False
    if run.departure != Departure(run.address, host.drain.timestamp):
        return False

    # An operator has stopped the program or rebooted the host, and may be working there now.
    if run.is_alive:
        return True
    is_stopped = run.generation < slot.desired.stop.timestamp or run.phase is Phase.STOPPED_LOCALLY
    return not is_stopped and run.incarnation == host.incarnation


def with_returns(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[Slot]:
    """Return the observed slots of an application, each with its `returned_to`."""
    hosts = {
        slot.key: slot.run.address
        for slot in slots
        if slot.run is not None and has_returned(slot, cluster.host(slot.run.address))
    }
    shared_host = min(hosts.values(), default="") if application.rule.is_colocated else ""

    updated = []
    for slot in slots:
        host = hosts.get(slot.key, shared_host)
        updated.append(slot if host == slot.returned_to else replace(slot, returned_to=host))
    return updated
