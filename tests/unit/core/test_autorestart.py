"""Tests that a crashed process counts as running while Supervisor is about to restart it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL

DB = "shop:db"
WEB = "shop:web"


def crashed(rules: dict[str, ProcessRule] | None = None, name: str = WEB) -> ManagedCluster:
    """Return shop with one crashed process that its supervisord is about to restart."""
    cluster = ManagedCluster(rules or ranks(db=1, web=2))
    cluster.execute_all()
    cluster.report_states(name, LOCAL, S.EXITED, expected=False, again=True)
    return cluster


STOP_WEB = f"stop {WEB} at alpha"
STOP_DB = f"stop {DB} at alpha"
START_DB = f"start {DB} at alpha"
START_WEB = f"start {WEB} at alpha"


@pytest.mark.parametrize(
    ("action", "name", "commands"),
    [
        ("stop_application", "shop", [STOP_WEB, STOP_DB]),
        ("restart_application", "shop", [STOP_WEB, STOP_DB, START_DB, START_WEB]),
        ("restart_process", WEB, [STOP_WEB, START_WEB]),
        ("rolling_restart", WEB, [STOP_WEB, START_WEB]),
        ("start_process", WEB, []),
        ("start_application", "shop", []),
        ("drain", LOCAL, [STOP_WEB, STOP_DB, f"start {DB} at beta", f"start {WEB} at beta"]),
    ],
)
def test_commands_treat_a_process_awaiting_autorestart_as_running(
    action: str, name: str, commands: list[str]
) -> None:
    cluster = crashed()
    request = cluster.ask_master(action, name)
    assert cluster.run_for(2) == commands
    response = cluster.response(request)
    assert response is not None
    assert response.fault in ("", "ALREADY_STARTED")
    if action == "stop_application":
        assert cluster.where(WEB) == ()


@pytest.mark.parametrize("action", ["restart", "shutdown"])
def test_cluster_shutdown_stops_a_process_awaiting_autorestart_in_order(
    action: str,
) -> None:
    cluster = crashed()
    cluster.ask_master(action)
    cluster.seconds(1)
    assert cluster.execute_all()[:2] == [STOP_WEB, STOP_DB]


@pytest.mark.parametrize(
    ("strategy", "commands"),
    [
        (RunningFailureStrategy.STOP_APPLICATION, [STOP_WEB]),
        (RunningFailureStrategy.RESTART_APPLICATION, [STOP_WEB, START_DB, START_WEB]),
    ],
)
def test_running_failure_strategy_stops_a_process_awaiting_autorestart(
    strategy: RunningFailureStrategy, commands: list[str]
) -> None:
    rules = ranks(db=1, web=2)
    rules[DB] = replace(rules[DB], running_failure_strategy=strategy)
    cluster = crashed(rules)
    cluster.report_states(DB, LOCAL, S.EXITED, expected=False)
    assert cluster.run_for(2) == commands


def test_process_awaiting_autorestart_counts_in_a_conflict() -> None:
    cluster = ManagedCluster(ranks(web=1), policy=Policy(conciliation=ConciliationStrategy.STOP))
    cluster.execute_all()
    cluster.report_states(WEB, LOCAL, S.EXITED, expected=False, again=True)
    cluster.report_states(WEB, "beta", S.STARTING, S.RUNNING)
    assert cluster.run_for(2) == [STOP_WEB, f"stop {WEB} at beta"]


def test_starting_failure_strategy_stops_a_process_awaiting_autorestart() -> None:
    rules = ranks(db=1, web=2)
    rules[WEB] = replace(
        rules[WEB], addresses=(LOCAL,), starting_failure_strategy=StartingFailureStrategy.STOP
    )
    cluster = ManagedCluster(rules)
    cluster.execute_first()
    cluster.answers[WEB] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.report_states(DB, LOCAL, S.EXITED, expected=False, again=True)
    assert cluster.execute_all() == [START_WEB, STOP_DB]


def test_process_awaiting_autorestart_fails_over_when_its_host_is_lost() -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta", "gamma"),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    cluster = ManagedCluster({WEB: rule})
    cluster.execute_all()
    cluster.report_states(WEB, "beta", S.EXITED, expected=False, again=True)
    cluster.lose("beta")
    assert cluster.run_for(2) == [f"start {WEB} at gamma"]
