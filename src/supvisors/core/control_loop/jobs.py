"""Reconciles the scheduled jobs of an application apart from its other programs.

A job follows its application, but has no effect on it. It is therefore reconciled like an unmanaged
program, for which the master makes one start on request and nothing else.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import (
    NO_CAUSE,
    ApplicationRecord,
    Cause,
    CauseKind,
    DesiredState,
)
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    Application,
    Cluster,
    Reason,
    Result,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.observe import observe
from supvisors.core.reconciler.reconcile import reconcile
from supvisors.core.reconciler.status import own_status
from supvisors.domain.immutable import replace
from supvisors.domain.model import ApplicationRule
from supvisors.domain.runs import Phase

#: The commands that run a job now. The start of its application only resumes its schedule.
_RUN_NOW: Final = frozenset(
    {CauseKind.START, CauseKind.RESTART, CauseKind.ROLLING_RESTART, CauseKind.MANUAL_START}
)


def reconcile_with_jobs(cluster: Cluster, application: Application) -> Result:
    """Return the result of `reconcile()` for an application that may have scheduled jobs."""
    services = tuple(slot for slot in application.slots if not slot.rule.schedule)
    if len(services) == len(application.slots):
        return reconcile(cluster, application)
    result = reconcile(cluster, replace(application, slots=services))
    others = iter(result.outcomes)
    outcomes = (
        _reconcile_job(cluster, application, slot, result.outcomes)
        if slot.rule.schedule
        else next(others)
        for slot in application.slots
    )
    return replace(result, outcomes=tuple(outcomes))


def was_rejected(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a host has certainly not begun a job's last run, as without a permit."""
    run = slot.run
    if run is None or run.phase is not Phase.CANCELLED or run.address not in slot.reports:
        return False
    is_same_supervisord = cluster.host(run.address).incarnation == run.incarnation
    return is_same_supervisord and slot.reports[run.address].highest_run_id == run.run_id


def is_due(cluster: Cluster, slot: Slot, start: Cause) -> bool:
    """Return whether a start of a job has neither been made nor been called off.

    A start that was sent counts as made, because its host may have died before it could report.
    """
    desired = slot.desired
    made = slot.run.generation if slot.run and not was_rejected(cluster, slot) else 0
    return start.timestamp > max(made, desired.stop.timestamp, desired.disable.timestamp)


def _reconcile_job(
    cluster: Cluster, application: Application, slot: Slot, services: Sequence[SlotOutcome]
) -> SlotOutcome:
    desired = slot.desired
    rule = ApplicationRule(starting_strategy=application.rule.starting_strategy)
    alone = Application(ApplicationRecord(application.record.name), rule, (), is_managed=False)

    requests = _requests(desired, application.record.job(slot.namespec).start)
    home = next((each.slot.home for each in services if each.slot.home), None)
    slot = observe(cluster, alone, replace(slot, desired=requests, home=home))

    start = max(requests.start, requests.restart)
    if slot.live_runs:
        status = None
    elif desired.is_unwanted or desired.is_disabled:
        status = own_status(cluster, application, replace(slot, desired=desired, assignment=None))
    elif not is_due(cluster, replace(slot, desired=desired), start):
        status = Status(State.STOPPED, Reason.NOT_REQUESTED)
    elif awaited := next(filter(_is_on_its_way, services), None):
        status = Status(State.WAITING, Reason.EARLIER_PROGRAM, awaited.slot.namespec, start)
    else:
        status = None

    if status is None:
        (outcome,) = reconcile(cluster, replace(alone, slots=(slot,))).outcomes
    else:
        outcome = SlotOutcome(slot, status, status)
    return replace(outcome, slot=replace(outcome.slot, desired=desired))


def _requests(desired: DesiredState, scheduled: Cause) -> DesiredState:
    """Return a job's desired state with only the starts and restarts that ask for a run."""
    start = desired.start if desired.start.kind in _RUN_NOW else NO_CAUSE
    restart = desired.restart if desired.restart.kind in _RUN_NOW else NO_CAUSE
    requests = replace(desired, start=start, restart=restart, move=NO_CAUSE)
    if desired.is_stopped:  # even if the stop has reached the master after a scheduled start
        return requests
    return replace(requests, start=max(start, scheduled), stop=NO_CAUSE)


def _is_on_its_way(service: SlotOutcome) -> bool:
    """Return whether a program of a colocated application is starting, as after a failover."""
    is_starting = service.status.state in IN_PROGRESS and not service.status.is_ending
    return service.slot.home is not None and is_starting
