"""Keeps a `supervisorctl stop` when the table that has recorded it is lost.

Such a stop is normally only the end of the assigned run, because `supervisorctl update` sends the
same call, and withdraws it a moment later. It becomes a desired state in a backup, and when two
masters meet and the other one's table is kept.
"""

from __future__ import annotations

from supvisors.core.protocol.records import Assignment, Cause, CauseKind, DesiredState, RunRecord
from supvisors.core.reconciler.model import Slot, SlotOutcome, State
from supvisors.core.reconciler.runs import is_same_run, is_stopped_by_operator
from supvisors.domain.runs import Phase, ProgramReport


def local_stop(outcome: SlotOutcome) -> DesiredState | None:
    """Return a stop record for a program that was stopped with `supervisorctl`, or None."""
    slot = outcome.slot
    if outcome.own_status.state is not State.STOPPED_BY_OPERATOR or slot.run is None:
        return None
    return _stop_record(slot, slot.run)


def missed_stop(
    before: Slot, assignment: Assignment, own_report: ProgramReport
) -> DesiredState | None:
    """Return a record for a stop on this host that a new assignment ignores, or None.

    Only the host of the stop can decide this, because the others may receive a new assignment
    before the report with which an update has withdrawn the stop.
    """
    stopped = before.run
    if stopped is None or not is_stopped_by_operator(before, stopped):
        return None

    # `supervisorctl stop` ends one run of a job, whereas a stop record would suspend its schedule.
    if before.rule.schedule:
        return None

    # `before` has an older report. Since then, an update may have withdrawn the stop, or an
    # operator may have started another run.
    own_run = own_report.run
    if own_run is None or own_run.phase is not Phase.STOPPED_LOCALLY:
        return None
    if (own_run.incarnation, own_run.run_id) != (stopped.incarnation, stopped.run_id):
        return None

    # The master knows the run, so it decides whether the operator has only stopped an old copy.
    if any(is_same_run(each, stopped) for each in (assignment.run, *assignment.others)):
        return None

    # An operator has started the program again.
    run = assignment.run
    if run.generation > stopped.ended_at or run.cause.kind is CauseKind.MANUAL_START:
        return None
    return _stop_record(before, stopped)


def _stop_record(slot: Slot, run: RunRecord) -> DesiredState:
    timestamp = max(run.ended_at, run.generation, slot.desired.start.timestamp) + 1
    stop = Cause(timestamp, CauseKind.MANUAL_STOP, address=run.address)
    return DesiredState(slot.namespec, slot.replica, stop=stop)
