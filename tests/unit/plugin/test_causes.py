"""The recorded cause of a process's last start or stop, and its count of automatic restarts."""

from __future__ import annotations

import pytest
from supervisor.states import ProcessStates, SupervisorStates

from supvisors.domain.runs import (
    BY_AUTORESTART,
    BY_AUTOSTART,
    BY_COMMAND,
    BY_NOTHING,
    BY_RELOAD,
    BY_SHUTDOWN,
    CauseCode,
    ProcessCause,
)
from supvisors.plugin.control.causes import Causes, shutdown_cause

RUNNING = SupervisorStates.RUNNING
RESTARTING = SupervisorStates.RESTARTING
SHUTDOWN = SupervisorStates.SHUTDOWN
A_RULE = ProcessCause(CauseCode.AUTOMATIC, "a rule")
CONCILIATION = ProcessCause(CauseCode.CONFLICT, "conciliation")


def is_automatic(tracked: Causes, state: int) -> None:
    tracked.is_automatic = True
    tracked.record_start(state)
    tracked.is_automatic = False


def test_cause_is_empty_before_the_first_start() -> None:
    assert (Causes().cause, Causes().restarts) == (BY_NOTHING, 0)


def test_start_and_stop_record_the_explicitly_given_cause() -> None:
    tracked = Causes()
    with tracked.attributed_to(A_RULE):
        tracked.record_start(ProcessStates.STOPPED)
    assert tracked.cause == A_RULE
    with tracked.attributed_to(CONCILIATION):
        tracked.record_stop(RUNNING)
    assert tracked.cause == CONCILIATION


def test_cause_defaults_to_a_supervisor_command() -> None:
    tracked = Causes()
    tracked.record_start(ProcessStates.STOPPED)
    assert tracked.cause == BY_COMMAND
    with pytest.raises(ValueError, match="refused"), tracked.attributed_to(A_RULE):
        raise ValueError("refused")
    tracked.record_stop(RUNNING)
    assert tracked.cause == BY_COMMAND, "what is given for one order does not hold for the next"


def test_automatic_start_is_recorded_as_autostart_or_autorestart() -> None:
    tracked = Causes()
    is_automatic(tracked, ProcessStates.STOPPED)
    assert (tracked.cause, tracked.restarts) == (BY_AUTOSTART, 0)
    for count in (1, 2):
        is_automatic(tracked, ProcessStates.EXITED)
        assert (tracked.cause, tracked.restarts) == (BY_AUTORESTART, count)
    with tracked.attributed_to(A_RULE):
        tracked.record_start(ProcessStates.EXITED)
    assert (tracked.cause, tracked.restarts) == (A_RULE, 0)


def test_retry_after_backoff_keeps_the_cause_and_counts_as_a_restart() -> None:
    tracked = Causes()
    with tracked.attributed_to(A_RULE):
        tracked.record_start(ProcessStates.STOPPED)
    is_automatic(tracked, ProcessStates.BACKOFF)
    assert (tracked.cause, tracked.restarts) == (A_RULE, 1)
    is_automatic(tracked, ProcessStates.EXITED)
    is_automatic(tracked, ProcessStates.BACKOFF)
    assert (tracked.cause, tracked.restarts) == (BY_AUTORESTART, 3)


def test_retry_by_the_master_counts_only_where_the_program_has_failed() -> None:
    tracked = Causes()
    for count, state in enumerate(
        (ProcessStates.STOPPED, ProcessStates.EXITED, ProcessStates.FATAL)
    ):
        with tracked.attributed_to(ProcessCause(CauseCode.RECOVERY, "it has crashed")):
            tracked.record_start(state)
        assert tracked.restarts == count


@pytest.mark.parametrize(
    ("mood", "cause"), [(RUNNING, None), (RESTARTING, BY_RELOAD), (SHUTDOWN, BY_SHUTDOWN)]
)
def test_stop_during_reload_or_shutdown_has_that_cause(
    mood: int, cause: ProcessCause | None
) -> None:
    assert shutdown_cause(mood) == cause
    tracked = Causes()
    tracked.record_stop(mood)
    assert tracked.cause == (cause or BY_COMMAND)
