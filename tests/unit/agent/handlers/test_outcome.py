"""The agent checks the states of the processes before it reports that there was nothing to do."""

from __future__ import annotations

import pytest

from supvisors.agent.handlers import CommandContext, CommandRejectedError, outcome
from supvisors.agent.handlers.programs import start_programs, stop_programs
from supvisors.core.state.process import ProcessOnAddress
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from tests.support.agent.contexts import VIEW, context_for


def cron_is(state: str) -> CommandContext:
    info = ProcessInfo("cron", "cron", ProcessState[state])
    return context_for(VIEW, infos=(ProcessOnAddress("alpha", info),))


def test_start_waits_for_a_process_in_backoff() -> None:
    check = start_programs(cron_is("BACKOFF"), "cron", "", "", "", False, True).check
    assert check(cron_is("BACKOFF"), False) is None
    assert check(cron_is("STARTING"), False) is None
    result = check(cron_is("RUNNING"), False)
    assert result is not None
    assert not result["changed"]


@pytest.mark.parametrize(("first", "last"), [("BACKOFF", "FATAL"), ("STOPPING", "RUNNING")])
def test_a_wrong_state_that_lasts_fails_the_command(
    first: str, last: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outcome, "LAG_S", 0)
    start = start_programs(cron_is(first), "cron", "", "", "", False, True)
    check = (start if first == "BACKOFF" else stop_programs(cron_is(first), "cron", "", True)).check
    assert check(cron_is(first), False) is None
    assert check(cron_is(last), False) is None
    with pytest.raises(CommandRejectedError, match=f"{last} on alpha") as error:
        check(cron_is(last), False)
    assert error.value.fault == "ABNORMAL_TERMINATION"
