"""Tests the commands that return rules, process facts and explanations."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from supvisors.agent.handlers import CommandRejectedError, perform
from supvisors.core.reconciler.model import State
from supvisors.core.state.process import LostHostState, ProcessOnAddress
from supvisors.core.view import Intent, ProcessExplanation, SlotStatus
from supvisors.domain.model import AddressState, ExitFacts, ProcessState
from supvisors.domain.process_info import ProcessInfo, Transition
from supvisors.domain.rules import (
    ApplicationRule,
    Check,
    CheckKind,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import CauseCode, ProcessCause
from supvisors.rules.checks import CHECK_ELEMENTS
from supvisors.rules.table import APPLICATION_ELEMENTS, PROGRAM_ELEMENTS
from tests.support.agent.contexts import ALPHA, BETA, VIEW, WEB_1, context_for
from tests.support.core.fixed_rules import FixedRules

MS = 1_000_000
RULE = ProcessRule(
    required=True,
    start_sequence=2,
    expected_loading=30,
    single=False,
    addresses=("alpha", "beta"),
    stop_sequence=5,
    wait_exit=True,
    starting_failure_strategy=StartingFailureStrategy.STOP,
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    restart_limit=0,
    self_fence=30,
    readiness=Check(CheckKind.NOTIFY, within_s=120),
    liveness=Check(CheckKind.WATCHDOG, period_s=30, within_s=0),
    memory_limit_bytes=2 * 1024**3,
    apart="pair",
    requires=("store",),
)
APPLICATION_RULE = ApplicationRule(1, 7, StartingStrategy.LESS_LOADED)
CONTEXT = context_for(
    VIEW,
    FixedRules(
        {"web:web_1": RULE, "web:web_2": ProcessRule(addresses=("#",))},
        {"web": APPLICATION_RULE},
    ),
)
RULE_WORDS = {
    "addresses": ["alpha", "beta"],
    "instances": "each",
    "required": True,
    "start_sequence": 2,
    "stop_sequence": 5,
    "wait_exit": True,
    "expected_loading": 30,
    "starting_failure_strategy": "STOP",
    "running_failure_strategy": "RESTART_PROCESS",
    "extra_args": "all",
    "restart_limit": 0,
    "self_fence": 30,
    "readiness": {"notify": True, "period": 1, "timeout": 5, "within": 120},
    "liveness": {"watchdog": 30},
    "memory_limit": "2GB",
    "apart": "pair",
    "schedule": "",
    "timezone": "UTC",
    "suspends": False,
    "requires": ["store"],
}
APPLICATION_WORDS = {
    "start_sequence": 1,
    "stop_sequence": 7,
    "starting_strategy": "LESS_LOADED",
    "starting_failure_strategy": "ABORT",
    "running_failure_strategy": "CONTINUE",
    "restart_limit": -1,
    "self_fence": 0,
    "distribution": "ALL_INSTANCES",
    "addresses": ["*"],
    "operational_status": "",
    "failover": "",
    "move_after": 0,
    "requires": [],
}


def listed(answer: object) -> list[Any]:
    assert isinstance(answer, list)
    return answer


def test_get_application_rules_returns_the_configured_rule() -> None:
    assert perform(CONTEXT, "get_application_rules", ["web"]) == {
        "application_name": "web",
        "managed": True,
        "source": "",
        **APPLICATION_WORDS,
    }


def test_unmanaged_application_has_the_default_rule() -> None:
    assert perform(CONTEXT, "get_application_rules", ["cron"]) == {
        "application_name": "cron",
        "managed": False,
        "source": "",
        "start_sequence": 0,
        "stop_sequence": 0,
        "starting_strategy": "CONFIG",
        "starting_failure_strategy": "ABORT",
        "running_failure_strategy": "CONTINUE",
        "restart_limit": -1,
        "self_fence": 0,
        "distribution": "ALL_INSTANCES",
        "addresses": ["*"],
        "operational_status": "",
        "failover": "",
        "move_after": 0,
        "requires": [],
    }


def test_get_process_rules_returns_one_rule_per_process_of_a_group() -> None:
    first, second = listed(perform(CONTEXT, "get_process_rules", ["web:*"]))
    assert first == {
        "application_name": "web",
        "process_name": "web_1",
        "managed": True,
        **RULE_WORDS,
    }
    assert (second["process_name"], second["addresses"]) == ("web_2", ["#"])
    assert second["instances"] == "one"


def test_rule_keys_match_the_element_names_of_the_rules_file() -> None:
    assert {row.field for row in APPLICATION_ELEMENTS} == set(APPLICATION_WORDS)
    elements = {row.field for row in PROGRAM_ELEMENTS}.union(CHECK_ELEMENTS)
    # `self_fence` is published as a number, so its value `suspend` has a key of its own.
    assert (elements - {"reference"}) | {"suspends"} == set(RULE_WORDS)


INFOS = (
    ProcessOnAddress("beta", ProcessInfo("cron", "cron", ProcessState.STOPPED)),
    ProcessOnAddress(
        "alpha",
        ProcessInfo(
            "web",
            "web_1",
            ProcessState.EXITED,
            expected=False,
            event_ns=1_769_860_800_123 * MS,
            exit=ExitFacts(code=3, run_time_ms=1200),
            restarts=4,
        ),
        cause=ProcessCause(CauseCode.OPERATOR, "rule: rank 2", "request 3", "gamma"),
    ),
    ProcessOnAddress("beta", ProcessInfo("web", "web_1", ProcessState.RUNNING, pid=77)),
)


def test_get_process_facts_returns_one_entry_per_host() -> None:
    facts = perform(context_for(VIEW, infos=INFOS), "get_process_facts", ["web:web_1"])
    exited, running = listed(facts)
    assert exited == {
        "application_name": "web",
        "process_name": "web_1",
        "address": "alpha",
        "statecode": 100,
        "statename": "EXITED",
        "expected": False,
        "pid": 0,
        "event_time_ms": 1_769_860_800_123,
        "exit_code": 3,
        "signal": None,
        "run_time_ms": 1200,
        "spawn_error": "",
        "restarts": 4,
        "cause": "rule: rank 2",
        "cause_code": "operator",
        "cause_details": "request 3",
        "previous_address": "gamma",
        "decided": "",
        "health": "NONE",
        "health_reason": "",
        "wanted": "auto",
    }
    assert (running["address"], running["pid"], running["exit_code"]) == ("beta", 77, None)


def test_process_facts_include_host_loss_decision_and_intent() -> None:
    """The timestamp of a loss must not come from the lost host's clock."""
    lost = LostHostState(ProcessState.FATAL, 9 * MS, 7 * MS, "host beta stopped responding")
    infos = (
        replace(INFOS[2], lost=lost, decided="no address fits", cause=ProcessCause(text=lost.why)),
    )
    view = replace(VIEW, intents=(Intent("process", "web:web_1", "disabled", 5, "beta"),))
    (fact,) = listed(perform(context_for(view, infos=infos), "get_process_facts", ["web:web_1"]))
    assert (fact["event_time_ms"], fact["cause"]) == (7, "host beta stopped responding")
    assert (fact["decided"], fact["wanted"]) == ("no address fits", "disabled")


WHY = ProcessExplanation(
    status=WEB_1,
    managed=True,
    rule=RULE,
    application_rule=APPLICATION_RULE,
    wanted=Intent("process", "web:web_1", "stopped", 5, "beta", "an operator, request 3"),
    decided="no address fits",
    places=(("alpha", "already runs it"), ("beta", "")),
    restarts=2,
    transitions=(
        Transition(5 * MS, "alpha", None, ProcessState.STARTING, "rank 1"),
        Transition(7 * MS, "alpha", ProcessState.STARTING, ProcessState.RUNNING, ""),
    ),
    slots=(SlotStatus("beta", State.FAILED, "crashed", "it crashed", "start it"),),
)


def test_why_returns_rules_intent_slots_and_transitions() -> None:
    result = perform(context_for(VIEW, why=WHY), "why", ["web:web_1"])
    assert json.loads(json.dumps(result)) == result
    assert result == {
        "namespec": "web:web_1",
        "statecode": 20,
        "statename": "RUNNING",
        "expected_exit": True,
        "addresses": ["alpha"],
        "managed": True,
        "rule": RULE_WORDS,
        "application_rule": APPLICATION_WORDS,
        "wanted": "stopped",
        "wanted_by": "beta",
        "wanted_why": "an operator, request 3",
        "arguments": "",
        "decided": "no address fits",
        "slots": [
            {
                "replica": "beta",
                "state": "failed",
                "reason": "crashed",
                "why": "it crashed",
                "details": "",
                "unmet": [],
                "hint": "start it",
            }
        ],
        "places": [
            {"address": "alpha", "refused": "already runs it"},
            {"address": "beta", "refused": ""},
        ],
        "restarts": 2,
        "transitions": [
            {
                "date_ms": 5,
                "address": "alpha",
                "from": "",
                "to": "STARTING",
                "why": "rank 1",
                "details": "",
            },
            {
                "date_ms": 7,
                "address": "alpha",
                "from": "STARTING",
                "to": "RUNNING",
                "why": "",
                "details": "",
            },
        ],
    }


def test_remote_timestamps_are_converted_to_the_local_clock() -> None:
    """Beta's clock is two hours ahead, but its events must not appear to be in the future."""
    hour_ms = 3_600_000
    now_ms = ALPHA.local_time_ms
    beta = replace(
        BETA, remote_time_ms=now_ms + 2 * hour_ms, local_time_ms=now_ms, state=AddressState.RUNNING
    )
    info = replace(INFOS[2].info, event_ns=(now_ms + 2 * hour_ms - 5) * MS)
    seen = context_for(
        VIEW,
        why=replace(WHY, transitions=(Transition(info.event_ns, "beta", None, info.state, ""),)),
        addresses=(ALPHA, beta),
        infos=(ProcessOnAddress("beta", info),),
    )
    (fact,) = listed(perform(seen, "get_process_facts", ["web:web_1"]))
    assert fact["event_time_ms"] == now_ms - 5
    result: Any = perform(seen, "why", ["web:web_1"])
    assert result["transitions"][0]["date_ms"] == now_ms - 5


@pytest.mark.parametrize("name", ["why", "get_process_facts", "get_process_rules"])
def test_unknown_process_is_rejected_with_bad_name(name: str) -> None:
    with pytest.raises(
        CommandRejectedError, match=r"no process .*'web:web_9'.*Did you mean"
    ) as error:
        perform(CONTEXT, name, ["web:web_9"])
    assert error.value.fault == "BAD_NAME"


def test_why_rejects_a_group_name() -> None:
    with pytest.raises(CommandRejectedError, match="'web:\\*' is a group"):
        perform(CONTEXT, "why", ["web:*"])


def test_why_rejects_a_process_that_was_just_removed() -> None:
    with pytest.raises(CommandRejectedError, match="no process is named 'web:web_1'"):
        perform(context_for(VIEW, why=None), "why", ["web:web_1"])


@pytest.mark.parametrize("command", ["get_application_rules", "why_application"])
def test_unknown_application_is_rejected_with_the_known_names(command: str) -> None:
    with pytest.raises(CommandRejectedError, match=r"no application .*'wep'.*mean 'web'"):
        perform(CONTEXT, command, ["wep"])
