"""Tests every transition of the Supvisors state."""

from __future__ import annotations

import itertools

import pytest

from supvisors.core.cluster.system_state import (
    LEAVING,
    TRANSITIONS,
    StateTrigger,
    SystemState,
    shortest_path,
)
from supvisors.core.outbox import Outbox
from supvisors.domain.model import SupvisorsState

MOVES = {
    ("INITIALIZATION", "ASSEMBLED"): "DEPLOYMENT",
    ("INITIALIZATION", "SHUTDOWN_BEGAN"): "SHUTTING_DOWN",
    ("INITIALIZATION", "RELOAD_BEGAN"): "RESTARTING",
    ("DEPLOYMENT", "STARTS_DONE"): "OPERATION",
    ("DEPLOYMENT", "MASTER_LOST"): "INITIALIZATION",
    ("OPERATION", "MASTER_LOST"): "INITIALIZATION",
    ("CONCILIATION", "MASTER_LOST"): "INITIALIZATION",
    ("DEPLOYMENT", "SHUTDOWN_BEGAN"): "SHUTTING_DOWN",
    ("DEPLOYMENT", "RELOAD_BEGAN"): "RESTARTING",
    ("OPERATION", "SHUTDOWN_BEGAN"): "SHUTTING_DOWN",
    ("OPERATION", "RELOAD_BEGAN"): "RESTARTING",
    ("CONCILIATION", "SHUTDOWN_BEGAN"): "SHUTTING_DOWN",
    ("CONCILIATION", "RELOAD_BEGAN"): "RESTARTING",
    ("OPERATION", "CONFLICTS"): "CONCILIATION",
    ("CONCILIATION", "CONFLICTS_OVER"): "OPERATION",
    ("DEPLOYMENT", "RESTART_ORDERED"): "RESTARTING",
    ("OPERATION", "RESTART_ORDERED"): "RESTARTING",
    ("CONCILIATION", "RESTART_ORDERED"): "RESTARTING",
    ("DEPLOYMENT", "SHUTDOWN_ORDERED"): "SHUTTING_DOWN",
    ("OPERATION", "SHUTDOWN_ORDERED"): "SHUTTING_DOWN",
    ("CONCILIATION", "SHUTDOWN_ORDERED"): "SHUTTING_DOWN",
    ("RESTARTING", "CALLED_OFF"): "INITIALIZATION",
    ("SHUTTING_DOWN", "CALLED_OFF"): "INITIALIZATION",
    ("RESTARTING", "RELOADED"): "INITIALIZATION",
    ("RESTARTING", "AGENT_LEFT"): "SHUTDOWN",
    ("SHUTTING_DOWN", "AGENT_LEFT"): "SHUTDOWN",
}


def begun() -> SystemState:
    return SystemState(Outbox())


def test_initial_state_is_initialization() -> None:
    assert begun().state is SupvisorsState.INITIALIZATION


@pytest.mark.parametrize(
    ("state", "trigger"), list(itertools.product(SupvisorsState, StateTrigger))
)
def test_system_state_transitions_match_the_table(
    state: SupvisorsState, trigger: StateTrigger
) -> None:
    system = begun()
    system.state = state
    after = MOVES.get((state.name, trigger.name), state.name)

    assert system.move(trigger) == (after != state.name)
    assert system.state.name == after


def test_leave_modes_map_to_the_shutdown_and_reload_triggers() -> None:
    assert LEAVING["shutdown"] is StateTrigger.SHUTDOWN_BEGAN
    assert LEAVING["reload"] is StateTrigger.RELOAD_BEGAN


#: The triggers that lead from a follower's state to its master's. Other pairs have no path.
WAYS = {
    ("INITIALIZATION", "DEPLOYMENT"): ["ASSEMBLED"],
    ("INITIALIZATION", "OPERATION"): ["ASSEMBLED", "STARTS_DONE"],
    ("INITIALIZATION", "CONCILIATION"): ["ASSEMBLED", "STARTS_DONE", "CONFLICTS"],
    ("DEPLOYMENT", "OPERATION"): ["STARTS_DONE"],
    ("DEPLOYMENT", "CONCILIATION"): ["STARTS_DONE", "CONFLICTS"],
    ("DEPLOYMENT", "INITIALIZATION"): ["MASTER_LOST"],
    ("OPERATION", "CONCILIATION"): ["CONFLICTS"],
    ("OPERATION", "INITIALIZATION"): ["MASTER_LOST"],
    ("OPERATION", "DEPLOYMENT"): ["MASTER_LOST", "ASSEMBLED"],
    ("CONCILIATION", "OPERATION"): ["CONFLICTS_OVER"],
    ("CONCILIATION", "INITIALIZATION"): ["MASTER_LOST"],
    ("CONCILIATION", "DEPLOYMENT"): ["MASTER_LOST", "ASSEMBLED"],
    **{(s, "RESTARTING"): ["RESTART_ORDERED"] for s in ("DEPLOYMENT", "OPERATION", "CONCILIATION")},
    **{
        (s, "SHUTTING_DOWN"): ["SHUTDOWN_ORDERED"]
        for s in ("DEPLOYMENT", "OPERATION", "CONCILIATION")
    },
    **{(s, "INITIALIZATION"): ["CALLED_OFF"] for s in ("RESTARTING", "SHUTTING_DOWN")},
    **{(s, "DEPLOYMENT"): ["CALLED_OFF", "ASSEMBLED"] for s in ("RESTARTING", "SHUTTING_DOWN")},
    **{
        (s, "OPERATION"): ["CALLED_OFF", "ASSEMBLED", "STARTS_DONE"]
        for s in ("RESTARTING", "SHUTTING_DOWN")
    },
    **{
        (s, "CONCILIATION"): ["CALLED_OFF", "ASSEMBLED", "STARTS_DONE", "CONFLICTS"]
        for s in ("RESTARTING", "SHUTTING_DOWN")
    },
}


@pytest.mark.parametrize(("state", "goal"), list(itertools.product(SupvisorsState, SupvisorsState)))
def test_follower_reaches_the_masters_state_through_valid_transitions(
    state: SupvisorsState, goal: SupvisorsState
) -> None:
    triggers = shortest_path(state, goal)
    assert [t.name for t in triggers] == WAYS.get((state.name, goal.name), [])
    for trigger in triggers:
        state = TRANSITIONS[state, trigger]
    assert not triggers or state is goal
