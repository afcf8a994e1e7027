"""Reconciles the scheduled jobs of an application apart from its other programs.

A job runs in the home of its application, and waits only for its own `requires`. Its only effect on
the application is that a drain waits for its run. It is therefore reconciled like an unmanaged
program, for which the master makes one start on request and nothing else.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.records import (
    NO_CAUSE,
    ApplicationRecord,
    Cause,
    CauseKind,
    DesiredState,
)
from supvisors.core.reconciler.model import (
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
from supvisors.core.reconciler.placement import host_for
from supvisors.core.reconciler.reconcile import reconcile
from supvisors.core.reconciler.runs import drain_of
from supvisors.core.reconciler.status import own_status
from supvisors.domain.immutable import replace
from supvisors.domain.rules import ApplicationRule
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

    running_jobs = tuple(job for job in application.slots if job.rule.schedule and job.live_runs)
    result = reconcile(cluster, replace(application, slots=services, running_jobs=running_jobs))
    home = next((each.slot.home for each in result.outcomes if each.slot.home), None)

    # The outcomes must be in the order of the slots.
    service_outcomes = iter(result.outcomes)
    outcomes = []
    for slot in application.slots:
        if slot.rule.schedule:
            outcomes.append(_reconcile_job(cluster, application, replace(slot, home=home)))
        else:
            outcomes.append(next(service_outcomes))
    return replace(result, outcomes=tuple(outcomes))


def was_rejected(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a host has certainly not begun a job's last run, as without a permit."""
    run = slot.run
    if run is None or run.phase is not Phase.CANCELLED or run.address not in slot.reports:
        return False
    is_same_supervisord = cluster.host(run.address).incarnation == run.incarnation
    return is_same_supervisord and slot.reports[run.address].highest_run_id == run.run_id


def was_made(cluster: Cluster, slot: Slot, start: Cause) -> bool:
    """Return whether a run has served a start of a job.

    A start that was sent counts as made, because its host may have died before it could report.
    """
    if slot.run is None or was_rejected(cluster, slot):
        return False
    return slot.run.generation >= start.timestamp


def is_due(cluster: Cluster, slot: Slot, start: Cause) -> bool:
    """Return whether a start of a job has neither been made nor been called off."""
    called_off_at = max(slot.desired.stop.timestamp, slot.desired.disable.timestamp)
    return start.timestamp > called_off_at and not was_made(cluster, slot, start)


def is_requested(cluster: Cluster, slot: Slot) -> bool:
    """Return whether an operator has asked for a run of a job that has not begun yet."""
    requests = _requests(slot.desired, NO_CAUSE)
    return is_due(cluster, slot, max(requests.start, requests.restart))


def _reconcile_job(cluster: Cluster, application: Application, job: Slot) -> SlotOutcome:
    desired = job.desired
    rule = ApplicationRule(starting_strategy=application.rule.starting_strategy)
    known = application.record
    record = ApplicationRecord(
        known.name, prepared=known.prepared, release_paths=known.release_paths
    )
    alone = Application(record, rule, (), is_managed=False)

    requests = _requests(desired, application.record.job(job.namespec).start)
    slot = observe(cluster, alone, replace(job, desired=requests))

    start = max(requests.start, requests.restart)
    if slot.live_runs:
        status = None
    elif desired.is_unwanted or desired.is_disabled:
        status = own_status(cluster, application, replace(slot, desired=desired, assignment=None))
    elif not is_due(cluster, replace(slot, desired=desired), start):
        status = Status(State.STOPPED, Reason.NOT_REQUESTED)
    else:
        status = None
        if application.rule.is_spread and (
            host := _host_after_failure(cluster, alone, slot, start)
        ):
            slot = replace(slot, candidates=(host,))

    if status is None:
        (outcome,) = reconcile(cluster, replace(alone, slots=(slot,))).outcomes
    else:
        outcome = SlotOutcome(slot, status, status)

    slot = replace(outcome.slot, desired=desired, candidates=job.candidates)
    return _with_drain(cluster, replace(outcome, slot=slot))


def _host_after_failure(cluster: Cluster, alone: Application, slot: Slot, start: Cause) -> str:
    """Return another host for a job whose last run has failed, or '' for the usual choice.

    The hosts take turns, so that a backup finds the only one whose disk is not full.
    """
    run = slot.run
    if run is None or run.address not in slot.candidates or slot.desired.is_paused:
        return ""
    if run.phase not in (Phase.CRASHED, Phase.START_FAILED):
        return ""

    # An operator has chosen the host or the strategy.
    if start.address or start.strategy:
        return ""

    position = slot.candidates.index(run.address)
    for name in (*slot.candidates[position + 1 :], *slot.candidates[:position]):
        if host_for(cluster, alone, replace(slot, candidates=(name,)), start):
            return name
    return ""


def _with_drain(cluster: Cluster, outcome: SlotOutcome) -> SlotOutcome:
    """Return the outcome of a job with a status that shows if a drain waits for its run."""
    run = outcome.slot.active_run
    drain = drain_of(cluster, run) if run is not None else None
    if drain is None or outcome.status.state is not State.READY:
        return outcome

    status = Status(State.OUTDATED, Reason.RUNNING_JOB, outcome.slot.namespec, drain)
    return replace(outcome, own_status=status, status=status)


def _requests(desired: DesiredState, scheduled: Cause) -> DesiredState:
    """Return a job's desired state with only the starts and restarts that ask for a run."""
    asks_for_run = desired.start.kind in _RUN_NOW and not desired.start.is_from_supervisorctl
    start = desired.start if asks_for_run else NO_CAUSE
    restart = desired.restart if desired.restart.kind in _RUN_NOW else NO_CAUSE
    requests = replace(desired, start=start, restart=restart, move=NO_CAUSE)
    if desired.is_stopped:  # even if the stop has reached the master after a scheduled start
        return requests
    return replace(requests, start=max(start, scheduled), stop=NO_CAUSE)
