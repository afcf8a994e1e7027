"""Finds the host on which a colocated application last worked, for its init jobs."""

from __future__ import annotations

from supvisors.core.protocol.records import Cause, CauseKind, PreviousHost
from supvisors.core.reconciler.model import Application, Cluster, HostState, Slot
from supvisors.core.reconciler.requires import entries_of
from supvisors.domain.runs import MoveReason, ProgramKind

#: After these, the programs have not stopped in order, even if their host responds again.
_LOSSES = (CauseKind.HOST_LOST, CauseKind.SUPERVISORD_DIED, CauseKind.SELF_FENCE)


def previous_host(
    cluster: Cluster, application: Application, job: Slot, cause: Cause, host: str
) -> PreviousHost | None:
    """Return where the application has last worked, or None if that is the job's new `host`."""
    if not job.rule.wait_exit or not application.rule.is_colocated or job.replica:
        return None

    # A drain or a `move` that has failed on one host still comes from its first one. Some programs
    # may have started on the failed host, but the application has not worked there.
    run = job.run
    if run is not None and run.departure and run.departure.timestamp == cause.timestamp != 0:
        found = [run.departure.address] if run.previous_host is None else [run.previous_host.name]
    else:
        found = [each.worked_on for each in _users_of(application, job)]

    if not found or host in found:
        return None
    return PreviousHost(found[0], _reason(cluster, cause, found[0]))


def _users_of(application: Application, job: Slot) -> list[Slot]:
    """Return the services that start first after a job, such as the database that it prepares.

    A dashboard that has been broken since an earlier move knows nothing about the present data.
    """
    services = [
        slot
        for slot in application.slots
        if not slot.rule.wait_exit and not slot.replica and slot.worked_on
        if slot.kind is not ProgramKind.FLOATING_ADDRESS
    ]
    dependents = [each for each in services if job.namespec in entries_of(each.namespec, each.rule)]
    later = (
        dependents or [each for each in services if each.wait_order > job.wait_order] or services
    )
    users = [each for each in later if each.rule.required] or later

    first = min((each.wait_order for each in users), default=None)
    return [each for each in users if each.wait_order == first]


def _reason(cluster: Cluster, cause: Cause, name: str) -> MoveReason:
    host = cluster.host(name)
    if host.state is HostState.SHUT_DOWN or host.is_shutting_down:
        return MoveReason.SHUTDOWN
    if host.state is HostState.LOST or cause.kind in _LOSSES:
        return MoveReason.LOSS
    return MoveReason.SHUTDOWN if cause.kind is CauseKind.HOST_SHUT_DOWN else MoveReason.MOVE
