"""Tests the query, fence and absence commands.

A query returns JSON values built from the cluster view, and a command produces one core input. An
invalid command is rejected with a Supervisor fault and a message that lists the valid names.
"""

from __future__ import annotations

import dataclasses
import json
from unittest.mock import ANY

import pytest
from supervisor.xmlrpc import Faults

from supvisors.agent.handlers import API_VERSION, CommandRejectedError, Immediate, perform
from supvisors.core import ClusterView
from supvisors.core.protocol.inputs import SetAbsence, SetFence
from supvisors.core.protocol.messages import Absence, Fence
from supvisors.core.view import Intent, PlanStatus
from supvisors.domain.model import AddressState, AddressStatus
from supvisors.wire import body_as_dict
from tests.support.agent.contexts import (
    ALPHA,
    BETA,
    CRON,
    CRON_CRON,
    DELTA,
    EMPTY,
    GAMMA,
    VIEW,
    WEB,
    WEB_1,
    WEB_2,
    context_for,
)

#: gamma is fenced, delta fences us, and beta was fenced once.
FENCED = dataclasses.replace(
    VIEW,
    addresses=(ALPHA, BETA, GAMMA, DELTA),
    fences=(
        Fence("alpha", 0, True, "delta"),
        Fence("beta", 1, False, "alpha"),
        Fence("gamma", 0, True, "alpha"),
    ),
)


def body(*statuses: object) -> list[object]:
    return [body_as_dict(status) for status in statuses]  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("name", "params", "expected"),
    [
        ("get_api_version", [], API_VERSION),
        ("get_supvisors_state", [], {"statecode": 2, "statename": "OPERATION"}),
        ("get_master_address", [], "alpha"),
        ("get_address_info", ["alpha"], body_as_dict(ALPHA)),
        ("get_address_info", ["beta"], body_as_dict(BETA)),
        ("get_all_addresses_info", [], body(ALPHA, BETA)),
        ("get_application_info", ["web"], body_as_dict(WEB)),
        ("get_all_applications_info", [], body(CRON, WEB)),
        ("get_process_info", ["web:web_1"], body(WEB_1)),
        ("get_process_info", ["web:*"], body(WEB_1, WEB_2)),
        ("get_process_info", ["web:"], body(WEB_1, WEB_2)),
        ("get_process_info", ["cron:cron"], body(CRON_CRON)),
        ("get_process_info", ["cron"], body(CRON_CRON)),
        ("get_all_process_info", [], body(CRON_CRON, WEB_1, WEB_2)),
        ("get_conflicts", [], []),
        ("get_plans", [], []),
        (
            "get_strategies",
            [],
            {
                "auto_fence": False,
                "starting_strategy": "CONFIG",
                "conciliation_strategy": "USER",
                "conciliation_strategy_is_set": True,
                "starting_strategies": [
                    "CONFIG",
                    "LESS_LOADED",
                    "MOST_LOADED",
                    "LOCAL",
                    "LESS_LOADED_NODE",
                    "MOST_LOADED_NODE",
                ],
                "conciliation_strategies": [
                    "SENICIDE",
                    "INFANTICIDE",
                    "USER",
                    "STOP",
                    "RESTART",
                    "RUNNING_FAILURE",
                ],
            },
        ),
        (
            "get_status",
            [],
            {
                "supvisors": {"statecode": 2, "statename": "OPERATION"},
                "master": "alpha",
                "addresses": body(ALPHA, BETA),
                "applications": body(CRON, WEB),
                "processes": body(CRON_CRON, WEB_1, WEB_2),
                "health": [],
                "plans": [],
                "jobs": [],
                "intents": [],
                "absent": [],
                "notes": [],
                "rules": {},
                "warnings": ["delta is unreachable: check its network"],
                "cluster_health": ANY,
                "application_health": ANY,
                "problems": [ANY],
                "warning_details": [{"id": ANY, "code": "host_silent", "subject": ""}],
                "copies": ANY,
                "application_copies": {},
                "now_ms": ANY,
            },
        ),
    ],
)
def test_query_returns_json_values_from_the_view(
    name: str, params: list[object], expected: object
) -> None:
    result = perform(context_for(VIEW), name, params)
    assert result == expected
    assert json.loads(json.dumps(result)) == expected


def test_status_lists_plans_and_only_restrictive_intents() -> None:
    status = perform(
        context_for(
            VIEW,
            plans=(
                PlanStatus("p1", "start", "web", ("web:web_2",), ("web:web_1",), "an operator"),
            ),
            intents=(
                Intent("address", "beta", "drained", 1_769_860_800_123_456_789, "alpha", "repair"),
                Intent("process", "cron:cron", "auto", 3, "alpha"),
                Intent("process", "web:web_1", "started", 3, "alpha"),
                Intent("process", "web:web_2", "disabled", 4, "beta"),
            ),
        ),
        "get_status",
        [],
    )
    assert isinstance(status, dict)
    assert status["plans"] == [
        {
            "plan_id": "p1",
            "cause": "",
            "waits": [],
            "address": "",
            "verb": "start",
            "application_name": "web",
            "active": ["web:web_1"],
            "waiting": ["web:web_2"],
            "why": "an operator",
        }
    ]
    assert status["intents"] == [
        {
            "kind": "address",
            "name": "beta",
            "address": "",
            "wanted": "drained",
            "by": "alpha",
            "why": "repair",
            "date_ms": 1_769_860_800_123,
        },
        {
            "kind": "process",
            "name": "web:web_2",
            "address": "",
            "wanted": "disabled",
            "by": "beta",
            "why": "",
            "date_ms": 0,
        },
    ]


def test_get_conflicts_returns_process_statuses() -> None:
    assert perform(context_for(VIEW, conflicts=("web:web_1",)), "get_conflicts", []) == body(WEB_1)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("get_supvisors_state", {"statecode": 0, "statename": "INITIALIZATION"}),
        ("get_master_address", ""),
        ("get_all_addresses_info", []),
        ("get_all_applications_info", []),
        ("get_all_process_info", []),
        (
            "get_status",
            {
                "supvisors": {"statecode": 0, "statename": "INITIALIZATION"},
                "master": "",
                "addresses": [],
                "applications": [],
                "processes": [],
                "plans": [],
                "jobs": [],
                "intents": [],
                "absent": [],
                "notes": [],
                "rules": {},
                "warnings": [],
                "cluster_health": "Down",
                "application_health": {},
                "problems": [],
                "warning_details": [],
                "copies": {},
                "application_copies": {},
                "health": [],
                "now_ms": ANY,
            },
        ),
    ],
)
def test_query_returns_defaults_when_the_view_is_empty(name: str, expected: object) -> None:
    assert perform(context_for(EMPTY), name, []) == expected


@pytest.mark.parametrize(
    ("name", "address", "input_"),
    [
        ("fence", "beta", SetFence("beta", fenced=True)),
        ("fence", "delta", SetFence("delta", fenced=True)),
        ("unfence", "gamma", SetFence("gamma", fenced=False)),
        ("absent", "beta", SetAbsence("beta")),
    ],
)
def test_fence_and_absent_commands_produce_one_core_input(
    name: str, address: str, input_: SetFence | SetAbsence
) -> None:
    act = perform(context_for(FENCED), name, [address])
    assert isinstance(act, Immediate)
    assert act.input_ == input_
    assert act.result(FENCED) is True


@pytest.mark.parametrize(
    ("view", "name", "params", "fault", "text"),
    [
        (VIEW, "get_everything", [], "UNKNOWN_METHOD", "get_everything"),
        (
            VIEW,
            "get_address_info",
            ["gamma"],
            "BAD_NAME",
            "no host is named 'gamma'; known: alpha, beta",
        ),
        (
            VIEW,
            "get_application_info",
            ["web:web_1"],
            "BAD_NAME",
            "no application is named 'web:web_1'; known: cron, web",
        ),
        (
            VIEW,
            "get_process_info",
            ["web_1"],
            "BAD_NAME",
            "no program or application is named 'web_1'. Did you mean 'web:web_1'?",
        ),
        (
            VIEW,
            "get_process_info",
            ["gone:*"],
            "BAD_NAME",
            "no program or application is named 'gone'; known: cron, web",
        ),
        (
            EMPTY,
            "get_process_info",
            [""],
            "BAD_NAME",
            "no program or application is named ''; known: none",
        ),
        (
            VIEW,
            "get_master_address",
            ["x"],
            "INCORRECT_PARAMETERS",
            "wrong parameters: get_master_address takes no parameters",
        ),
        (
            VIEW,
            "get_address_info",
            [],
            "INCORRECT_PARAMETERS",
            "wrong parameters: get_address_info takes string",
        ),
        (
            VIEW,
            "get_address_info",
            [1],
            "INCORRECT_PARAMETERS",
            "wrong parameters: get_address_info takes string",
        ),
        (
            VIEW,
            "get_address_info",
            [["alpha"]],
            "INCORRECT_PARAMETERS",
            "wrong parameters: get_address_info takes string",
        ),
        (
            FENCED,
            "fence",
            ["omega"],
            "BAD_NAME",
            "no host is named 'omega'; known: alpha, beta, delta, gamma",
        ),
        (
            FENCED,
            "unfence",
            ["omega"],
            "BAD_NAME",
            "no host is named 'omega'; known: alpha, beta, delta, gamma",
        ),
        (
            FENCED,
            "fence",
            ["alpha"],
            "BAD_NAME",
            "alpha is this host, and a host cannot fence itself. Hint: run 'supvisors fence alpha' "
            "on another host",
        ),
        (
            FENCED,
            "unfence",
            ["alpha"],
            "BAD_NAME",
            "alpha is this host, and a host cannot unfence itself. Hint: run 'supvisors unfence "
            "alpha' on another host",
        ),
        (
            FENCED,
            "fence",
            ["gamma"],
            "FAILED",
            "gamma is already fenced. Hint: run 'supvisors unfence gamma' to undo that",
        ),
        (
            FENCED,
            "unfence",
            ["beta"],
            "FAILED",
            "beta is not fenced (it is SILENT): there is nothing to undo",
        ),
        (
            FENCED,
            "unfence",
            ["delta"],
            "FAILED",
            "delta is not fenced by this host: it is ISOLATED because it has fenced alpha. Hint: "
            "run 'supvisors unfence alpha' on delta",
        ),
        (FENCED, "fence", [], "INCORRECT_PARAMETERS", "wrong parameters: fence takes string"),
        (
            FENCED,
            "absent",
            ["alpha"],
            "FAILED",
            "alpha is RUNNING: only a host that is down can be marked as absent",
        ),
        (
            dataclasses.replace(FENCED, absences=(Absence("beta", True, 7, "alpha"),)),
            "absent",
            ["beta"],
            "FAILED",
            "beta is already marked as absent: the mark is removed when the host comes back",
        ),
        (
            VIEW,
            "start_process",
            [True, "web:web_1", "", True],
            "INCORRECT_PARAMETERS",
            "wrong parameters: start_process takes string or int, string, string, boolean",
        ),
        (
            VIEW,
            "restart_programs",
            ["web:*", "", "", "", "2", True],
            "INCORRECT_PARAMETERS",
            "wrong parameters: restart_programs takes "
            "string, string or int, string, string, int, boolean, int",
        ),
        (EMPTY, "fence", ["beta"], "BAD_NAME", "no host is named 'beta'; known: none"),
    ],
)
def test_invalid_command_is_rejected_with_a_supervisor_fault(
    view: ClusterView, name: str, params: list[object], fault: str, text: str
) -> None:
    with pytest.raises(CommandRejectedError) as error:
        perform(context_for(view), name, params)
    assert (error.value.fault, error.value.text) == (fault, text)
    assert hasattr(Faults, fault), "supervisorctl ends at a fault that it does not know"


def test_unknown_host_error_truncates_the_list_of_known_hosts() -> None:
    addresses = tuple(AddressStatus(f"host_{n:02}", AddressState.RUNNING) for n in range(50))
    with pytest.raises(CommandRejectedError) as error:
        perform(context_for(VIEW, addresses=addresses), "get_address_info", ["x"])
    known = ", ".join(f"host_{n:02}" for n in range(8))
    assert error.value.text == f"no host is named 'x'; known: {known} …"
