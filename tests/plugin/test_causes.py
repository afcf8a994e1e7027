"""The recorded cause of a process's last start or stop, and its count of automatic restarts."""

from __future__ import annotations

import pytest
from supervisor.states import ProcessStates, SupervisorStates

from supvisors.domain import model
from supvisors.plugin import causes
from supvisors.plugin.causes import (
    BY_AUTORESTART,
    BY_AUTOSTART,
    BY_COMMAND,
    BY_RELOAD,
    BY_SHUTDOWN,
    Causes,
    shutdown_cause,
)

RUNNING = SupervisorStates.RUNNING
RESTARTING = SupervisorStates.RESTARTING
SHUTDOWN = SupervisorStates.SHUTDOWN


def is_automatic(tracked: Causes, state: int) -> None:
    tracked.is_automatic = True
    tracked.record_start(state)
    tracked.is_automatic = False


def test_plugin_and_agent_define_the_same_causes() -> None:
    def words(module: object) -> dict[str, str]:
        return {k: v for k, v in vars(module).items() if k.startswith("BY_")}

    assert words(causes) == words(model)


def test_cause_is_empty_before_the_first_start() -> None:
    assert (Causes().cause, Causes().restarts) == ("", 0)


def test_start_and_stop_record_the_explicitly_given_cause() -> None:
    tracked = Causes()
    with tracked.attributed_to("rule of rank 2"):
        tracked.record_start(ProcessStates.STOPPED)
    assert tracked.cause == "rule of rank 2"
    with tracked.attributed_to("conciliation"):
        tracked.record_stop(RUNNING)
    assert tracked.cause == "conciliation"


def test_cause_defaults_to_a_supervisor_command() -> None:
    tracked = Causes()
    tracked.record_start(ProcessStates.STOPPED)
    assert tracked.cause == BY_COMMAND
    with pytest.raises(ValueError, match="refused"), tracked.attributed_to("a rule"):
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
    with tracked.attributed_to("a rule"):
        tracked.record_start(ProcessStates.EXITED)
    assert (tracked.cause, tracked.restarts) == ("a rule", 0)


def test_retry_after_backoff_keeps_the_cause_and_restart_count() -> None:
    tracked = Causes()
    with tracked.attributed_to("a rule"):
        tracked.record_start(ProcessStates.STOPPED)
    is_automatic(tracked, ProcessStates.BACKOFF)
    assert (tracked.cause, tracked.restarts) == ("a rule", 0)
    is_automatic(tracked, ProcessStates.EXITED)
    is_automatic(tracked, ProcessStates.BACKOFF)
    assert (tracked.cause, tracked.restarts) == (BY_AUTORESTART, 1)


@pytest.mark.parametrize(
    ("mood", "cause"), [(RUNNING, ""), (RESTARTING, BY_RELOAD), (SHUTDOWN, BY_SHUTDOWN)]
)
def test_stop_during_reload_or_shutdown_has_that_cause(mood: int, cause: str) -> None:
    assert shutdown_cause(mood) == cause
    tracked = Causes()
    tracked.record_stop(mood)
    assert tracked.cause == (cause or BY_COMMAND)
