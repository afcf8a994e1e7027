"""Repeats the published state codes and strategy names, so that any change fails a test."""

from __future__ import annotations

from enum import IntEnum, StrEnum

import pytest

from supvisors.domain.model import (
    PID_STATES,
    PRESENT_STATES,
    AddressState,
    ApplicationState,
    ProcessState,
    SupvisorsState,
)
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import (
    ConciliationStrategy,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
)

CODES: list[tuple[type[IntEnum], dict[str, int]]] = [
    (
        SupvisorsState,
        {
            "INITIALIZATION": 0,
            "DEPLOYMENT": 1,
            "OPERATION": 2,
            "CONCILIATION": 3,
            "RESTARTING": 4,
            "SHUTTING_DOWN": 5,
            "SHUTDOWN": 6,
        },
    ),
    (
        AddressState,
        {"UNKNOWN": 0, "CHECKING": 1, "RUNNING": 2, "SILENT": 3, "ISOLATING": 4, "ISOLATED": 5},
    ),
    (ApplicationState, {"STOPPED": 0, "STARTING": 1, "RUNNING": 2, "STOPPING": 3}),
    (
        ProcessState,
        {
            "STOPPED": 0,
            "STARTING": 10,
            "RUNNING": 20,
            "BACKOFF": 30,
            "STOPPING": 40,
            "EXITED": 100,
            "FATAL": 200,
            "UNKNOWN": 1000,
        },
    ),
]


@pytest.mark.parametrize(("states", "codes"), CODES)
def test_state_codes_match_the_published_values(
    states: type[IntEnum], codes: dict[str, int]
) -> None:
    assert {state.name: state.value for state in states} == codes


WORDS: list[tuple[type[StrEnum], str]] = [
    (StartingStrategy, "CONFIG LESS_LOADED MOST_LOADED LOCAL LESS_LOADED_NODE MOST_LOADED_NODE"),
    (StartingFailureStrategy, "ABORT STOP CONTINUE"),
    (
        RunningFailureStrategy,
        "CONTINUE RESTART_PROCESS STOP_APPLICATION RESTART_APPLICATION SHUTDOWN RESTART",
    ),
    (ConciliationStrategy, "SENICIDE INFANTICIDE USER STOP RESTART RUNNING_FAILURE"),
]


@pytest.mark.parametrize(("strategies", "words"), WORDS)
def test_strategy_names_and_order_match_the_published_ones(
    strategies: type[StrEnum], words: str
) -> None:
    """A strategy's position is its number in the API."""
    assert [(each.name, each.value) for each in strategies] == [
        (word, word) for word in words.split()
    ]


def test_present_and_pid_state_sets_have_the_expected_members() -> None:
    assert {state.name for state in PRESENT_STATES} == {
        "STARTING",
        "RUNNING",
        "BACKOFF",
        "STOPPING",
    }
    assert {state.name for state in PID_STATES} == {"RUNNING", "STOPPING"}


def test_namespec_joins_group_and_process_name() -> None:
    assert ProcessInfo("shop", "web", ProcessState.STOPPED).namespec == "shop:web"
