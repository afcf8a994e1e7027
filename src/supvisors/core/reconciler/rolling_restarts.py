"""Ends or pauses a rolling restart that would otherwise take down more programs than its limit.

`stops.py` advances a rolling restart, which is a restart whose cause has `at_a_time`.
"""

from __future__ import annotations

from supvisors.core.protocol.records import RunRecord
from supvisors.core.reconciler.draft import Draft
from supvisors.core.reconciler.model import (
    DOWN_FOR_NOW,
    OWN_FAILURES,
    Reason,
    SlotOutcome,
    State,
    Status,
)
from supvisors.domain.immutable import replace


def end_failed_rolling_restarts(draft: Draft) -> None:
    """Let the remaining runs of a rolling restart satisfy it, once a replacement has failed.

    This is stored, so that no later command for the failed program can resume the restart.
    """
    failed_by_restart = {}
    for outcome in draft.outcomes:
        run = outcome.slot.run
        if run is not None and run.cause.at_a_time and _has_failed_to_start(outcome, run):
            failed_by_restart[run.cause] = outcome.slot.namespec
    if not failed_by_restart:
        return

    for slot in draft.slots:
        restart = slot.desired.restart
        run = slot.active_run
        if restart in failed_by_restart and run is not None and run.generation < restart.timestamp:
            run = replace(run, generation=restart.timestamp, skipped_for=failed_by_restart[restart])
            draft.assess([slot.with_run(run)])


def _has_failed_to_start(outcome: SlotOutcome, run: RunRecord) -> bool:
    # These count even if the program has recovered since.
    if run.was_late or run.has_failed_probation:
        return True
    return outcome.status.reason in OWN_FAILURES and not outcome.slot.is_ready(run)


def pause_rolling_restarts(draft: Draft) -> None:
    """Pause a rolling restart while a program that it has stopped is down, or has no host."""
    outdated = draft.in_state(State.OUTDATED)
    if not outdated:
        return

    down_by_restart = {
        outcome.status.cause: outcome.slot.namespec
        for outcome in draft.outcomes
        if _is_down_for_rolling_restart(outcome)
    }
    for outcome in outdated:
        restart = outcome.status.cause
        if restart in down_by_restart:
            down = down_by_restart[restart]
            status = Status(State.READY, Reason.ROLLING_RESTART_FAILED, down, restart)
            draft.put(replace(outcome, status=status))


def _is_down_for_rolling_restart(outcome: SlotOutcome) -> bool:
    run = outcome.slot.run
    status = outcome.status
    if run is None or not status.cause.at_a_time:
        return False

    # A program that was down before the restart does not hold it up.
    if status.cause not in (run.stop_requested, run.cause):
        return False

    is_without_host = status.state is State.ABSENT and status.reason is Reason.HOST_UNREACHABLE
    return status.state in DOWN_FOR_NOW or is_without_host
