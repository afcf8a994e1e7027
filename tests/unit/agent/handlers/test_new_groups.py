"""Commands for a group that has been loaded with rule options which the cluster has not stored."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from supvisors.agent.handlers import CommandContext, CommandRejectedError, Verified, perform
from supvisors.api.table import SPECS
from supvisors.core.state.process import ProcessOnAddress
from supvisors.domain.model import AddressState, ProcessState
from supvisors.domain.notice import RULE_OPTIONS_INVALID, Notice
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import LoadedRules
from tests.support.agent.contexts import ALPHA, BETA, VIEW, context_for
from tests.support.messages import assert_mentions

INVALID = Notice(RULE_OPTIONS_INVALID, "cron.conf:3: bad schedule", "correct it", "cron")
VALUES = {"address": "alpha", "count": 1, "at_a_time": 1, "strategy": "CONFIG"}


def loaded(host: str, group: str = "cron", *, has_options: bool = True) -> ProcessOnAddress:
    rules = LoadedRules() if has_options else None
    info = ProcessInfo(group, group, ProcessState.STOPPED, program=group, rules=rules)
    return ProcessOnAddress(host, info)


def cluster(*infos: ProcessOnAddress, **changes: Any) -> CommandContext:
    """Return a cluster without rules, in which `web` runs and `cron` does not."""
    changes.setdefault("addresses", (ALPHA, replace(BETA, state=AddressState.RUNNING)))
    return context_for(VIEW, infos=infos, **changes)


def submit(context: CommandContext, command: str, group: str = "cron") -> None:
    names = dict.fromkeys(("name", "namespec", "applications", "pattern"), group)
    params = [
        names.get(each.name, VALUES.get(each.name) if each.default is None else each.default)
        for each in SPECS[command].parameters
    ]
    result = perform(context, command, params)
    if isinstance(result, Verified):
        result.request()


def rejection(context: CommandContext, command: str = "start_programs") -> CommandRejectedError:
    with pytest.raises(CommandRejectedError) as raised:
        submit(context, command)
    return raised.value


@pytest.mark.parametrize(
    "command",
    [
        *(
            f"{action}_{kind}"
            for action in ("start", "stop", "restart")
            for kind in ("programs", "application", "process")
        ),
        "start_args",
        "start_any_process",
        "move_process",
        "scale",
        "pause",
    ],
)
def test_command_waits_for_the_rules_that_another_host_has_loaded(command: str) -> None:
    error = rejection(cluster(loaded("beta")), command)
    assert error.not_yet
    assert_mentions(error.text, "cron", "not stored them yet")


def test_start_fails_at_once_if_the_options_are_invalid() -> None:
    error = rejection(cluster(loaded("beta"), notices=(INVALID.reported_by("beta"),)))
    assert not error.not_yet
    assert_mentions(error.text, "cron.conf:3: bad schedule", "Hint: correct it")


def test_start_names_the_directors_if_only_a_member_has_the_group() -> None:
    error = rejection(cluster(loaded("beta"), directors=("alpha",)))
    assert_mentions(error.text, "no director", "supvisors cluster update")


def test_start_needs_an_update_if_one_has_removed_the_rules() -> None:
    checker = Mock(has_removed=lambda group: group == "cron")
    error = rejection(replace(cluster(loaded("beta")), rules_checker=checker))
    assert not error.not_yet
    assert_mentions(error.text, "removed", "supvisors cluster update")

    outdated_beta = cluster(loaded("alpha", has_options=False), loaded("beta"))
    submit(replace(outdated_beta, rules_checker=checker), "start_programs")


def test_options_of_a_lost_host_delay_nothing() -> None:
    infos = loaded("alpha", has_options=False), loaded("beta")
    submit(cluster(*infos, addresses=(ALPHA, BETA)), "start_programs")


def test_stop_of_a_running_group_does_not_wait() -> None:
    submit(cluster(loaded("beta", "web")), "stop_programs", "web")


def test_stop_of_a_group_with_invalid_options_finds_it_stopped() -> None:
    context = cluster(loaded("beta"), notices=(INVALID.reported_by("beta"),))
    assert rejection(context, "stop_programs").fault == "NOT_RUNNING"
