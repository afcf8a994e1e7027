"""`cluster restart` proceeds only if every running host could start again."""

from __future__ import annotations

import json

import pytest

from supvisors.agent.handlers import CommandRejectedError, Deferred, Survey, perform
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.domain.model import AddressState
from tests.support.agent.contexts import VIEW, context_for
from tests.support.core.commands import command_for
from tests.support.core.fixed_rules import FixedRules
from tests.support.messages import assert_mentions

CONTEXT = context_for(VIEW, FixedRules())
FAULT = {"file": "s.conf", "ok": False, "findings": [{"severity": "fault", "text": "no /logs"}]}


def restart(check: dict[str, object], **errors: str) -> object:
    survey = perform(CONTEXT, "restart", [])
    assert isinstance(survey, Survey)
    running = [each.address_name for each in VIEW.addresses if each.state is AddressState.RUNNING]
    assert list(survey.queries) == running
    return survey.proceed(CONTEXT, {"alpha": json.dumps(check)}, errors)


def test_error_that_prevents_no_start_does_not_prevent_the_restart() -> None:
    request = restart(FAULT | {"start_errors": []})
    assert isinstance(request, Deferred)
    assert request.make_input(5) == MasterRequest(5, command_for("restart", ()), wait=False)


@pytest.mark.parametrize("check", [FAULT | {"start_errors": ["no /logs"]}, FAULT])
def test_restart_is_refused_if_a_new_or_an_old_host_would_not_start(
    check: dict[str, object],
) -> None:
    with pytest.raises(CommandRejectedError) as error:
        restart(check)
    assert_mentions(error.value.text, "nothing was restarted", "alpha", "no /logs")


def test_restart_is_refused_if_a_running_host_cannot_check_its_files() -> None:
    with pytest.raises(CommandRejectedError) as error:
        restart(FAULT | {"start_errors": []}, beta="timed out")
    assert_mentions(error.value.text, "nothing was restarted", "beta", "timed out")
