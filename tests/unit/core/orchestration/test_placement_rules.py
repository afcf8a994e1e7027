"""Colocated applications, the strategy LOCAL, and the failure strategies that end the cluster."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.explain.dry_run import try_loss
from supvisors.core.protocol.inputs import MasterRequest, Started
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.records import ClusterRecord
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import BY_COMMAND, CauseCode, ProcessCause
from tests.support.core.commands import command_for, preview
from tests.support.core.managed import ManagedCluster
from tests.support.core.steps import failure_of
from tests.support.messages import assert_mentions

DB = "shop:db"
WEB = "shop:web"
TOOL = "lab:tool"
TOGETHER = ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE)
SERVICE = ProcessRule(
    start_sequence=1,
    expected_loading=40,
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)
SHOP = {DB: SERVICE, WEB: replace(SERVICE, start_sequence=2)}


def running_shop() -> ManagedCluster:
    """Return a cluster whose colocated application runs on beta, the first of its addresses."""
    rules = {name: replace(rule, addresses=("beta", "gamma")) for name, rule in SHOP.items()}
    cluster = ManagedCluster(rules, {"shop": TOGETHER})
    assert cluster.run_for(2) == [f"start {DB} at beta", f"start {WEB} at beta"]
    return cluster


def test_rolling_restart_is_rejected_in_a_drained_home_that_the_application_cannot_leave() -> None:
    cluster = running_shop()
    cluster.set_intent("disabled", WEB)
    cluster.set_intent("drained", "beta")
    request = cluster.ask_master("rolling_restart", DB, wait=False)
    assert cluster.run_for(2) == []
    assert "beta is drained" in failure_of(cluster, request)


def test_another_application_cannot_take_the_room_reserved_for_a_colocated_start() -> None:
    rules = {**SHOP, TOOL: ProcessRule(expected_loading=40)}
    cluster = ManagedCluster(rules, {"shop": TOGETHER})
    assert cluster.pending() == [f"start {DB} at alpha"]
    cluster.ask_master("start_process", TOOL)
    cluster.run_for(2)
    assert [cluster.where(name) for name in (DB, WEB, TOOL)] == [("alpha",), ("alpha",), ("beta",)]


def test_a_stop_releases_the_reserved_room() -> None:
    rules = {**SHOP, TOOL: ProcessRule(expected_loading=100, addresses=("alpha",))}
    cluster = ManagedCluster(rules, {"shop": TOGETHER})
    cluster.ask_master("stop_application", "shop")
    cluster.run_for(2)
    cluster.ask_master("start_process", TOOL)
    assert cluster.run_for(2) == [f"start {TOOL} at alpha"]


def test_a_colocated_application_starts_when_a_host_has_room_for_all_of_it() -> None:
    rules = {**SHOP, TOOL: ProcessRule(start_sequence=1, expected_loading=30)}
    applications = {"shop": replace(TOGETHER, start_sequence=2)}
    cluster = ManagedCluster(rules, applications, peers=())
    assert cluster.run_for(2) == [f"start {TOOL} at alpha"]
    assert "alpha cannot take its whole colocated application" in cluster.why(DB).slots[0].text
    cluster.ask_master("stop_process", TOOL)
    assert cluster.run_for(2)[-2:] == [f"start {DB} at alpha", f"start {WEB} at alpha"]


def test_single_node_groups_hosts_by_their_host_string_in_the_roster() -> None:
    machines = {"alpha": "10.0.0.1", "beta": "10.0.0.2", "gamma": "10.0.0.2"}
    roster = tuple(
        RosterEntry(name, slot, host, 65001 + 10 * slot)
        for slot, (name, host) in enumerate(machines.items())
    )
    cluster = ManagedCluster(
        {name: replace(rule, expected_loading=60) for name, rule in SHOP.items()},
        {"shop": ApplicationRule(1, distribution=Distribution.SINGLE_NODE)},
        started=Started(roster=roster),
    )
    assert cluster.run_for(2) == [f"start {DB} at beta", f"start {WEB} at gamma"]


def test_a_move_of_one_colocated_program_is_rejected_and_a_move_of_all_succeeds() -> None:
    cluster = running_shop()
    text = failure_of(cluster, cluster.ask_master("move", WEB, address="gamma"))
    assert_mentions(text, "split", "on beta")
    request = cluster.ask_master("move", DB, WEB, address="gamma")
    assert cluster.run_for(2) == [
        f"stop {WEB} at beta",
        f"stop {DB} at beta",
        f"start {DB} at gamma",
        f"start {WEB} at gamma",
    ]
    response = cluster.response(request)
    assert response is not None
    assert not response.fault


def test_dry_runs_predict_that_a_colocated_application_moves_as_a_whole() -> None:
    cluster = running_shop()
    view = cluster.core.view()
    drain = preview(cluster.core, command_for("drain", ("beta",)))
    loss = try_loss(view, cluster.core.snapshot, "beta")
    request = cluster.ask_master("drain", "beta")
    assert cluster.response(request) is None
    predicted = [f"{each.action} {each.namespec} at {each.address}" for each in drain.commands]
    assert cluster.run_for(2) == predicted
    assert [(each.namespec, each.address) for each in loss.commands] == [
        (DB, "gamma"),
        (WEB, "gamma"),
    ]
    assert not drain.problems


def test_status_warns_about_an_application_that_a_manual_start_has_split() -> None:
    cluster = running_shop()
    cluster.ask_master("stop_process", WEB)
    cluster.run_for(1)
    assert "its application, which is on beta" in dict(cluster.why(WEB).places)["gamma"]
    cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    assert cluster.run_for(2) == []
    (warning,) = cluster.core.view().warnings
    assert "shop is split over beta and gamma" in warning
    cluster.ask_master("restart_application", "shop")
    cluster.run_for(2)
    assert cluster.where(DB) == cluster.where(WEB) == ("beta",)
    assert not cluster.core.view().warnings


def test_local_uses_the_member_whose_command_a_director_has_relayed() -> None:
    cluster = ManagedCluster(SHOP, {"shop": ApplicationRule(0)})
    wanted = command_for("start_application", ("shop",), strategy="LOCAL", console="gamma")
    cluster.handle_input(MasterRequest(99, wanted))
    assert cluster.run_for(2) == [f"start {DB} at gamma", f"start {WEB} at gamma"]


@pytest.mark.parametrize("rule", [ApplicationRule(1), TOGETHER], ids=["spread", "colocated"])
def test_a_restart_with_local_on_an_ineligible_host_stops_nothing(rule: ApplicationRule) -> None:
    cluster = ManagedCluster(
        {DB: replace(SERVICE, addresses=("beta",))},
        {"shop": rule},
        policy=Policy(StartingStrategy.LOCAL),
    )
    assert cluster.run_for(2) == [f"start {DB} at beta"]
    text = failure_of(cluster, cluster.ask_master("restart_application", "shop"))
    assert_mentions(text, "LOCAL", "only alpha", "addresses")
    assert cluster.run_for(2) == []


def test_why_blames_local_and_not_the_capacity_of_a_host_that_could_take_the_application() -> None:
    rules = {name: replace(rule, addresses=("beta",)) for name, rule in SHOP.items()}
    cluster = ManagedCluster(rules, {"shop": replace(TOGETHER, start_sequence=0)})
    request = cluster.ask_master("start_application", "shop", strategy="LOCAL")
    assert cluster.run_for(2) == []
    assert "give the command on another host" in failure_of(cluster, request)
    places = dict(cluster.why(DB).places)
    assert "LOCAL" in places["beta"]
    assert "%" not in places["beta"]


def with_strategies(*strategies: RunningFailureStrategy) -> ManagedCluster:
    rules = {
        name: replace(rule, running_failure_strategy=strategy)
        for (name, rule), strategy in zip(SHOP.items(), strategies, strict=True)
    }
    cluster = ManagedCluster(rules)
    cluster.run_for(2)
    return cluster


@pytest.mark.parametrize(
    ("strategy", "state"), [("SHUTDOWN", "SHUTTING_DOWN"), ("RESTART", "RESTARTING")]
)
def test_a_crash_ends_the_cluster_in_spite_of_autorestart(strategy: str, state: str) -> None:
    cluster = with_strategies(RunningFailureStrategy(strategy), RunningFailureStrategy.CONTINUE)
    assert cluster.taps["alpha"].runs.instruction(DB).reports_crashes
    cluster.report_states(DB, "alpha", S.EXITED, expected=False)
    assert cluster.supvisors == state
    done = cluster.run_for(5)
    assert done[0] == f"stop {WEB} at alpha"
    assert done[-1] == f"{strategy.lower()}  at alpha"
    assert cluster.done[-1].cause == ProcessCause(
        CauseCode.SHUTDOWN, f"the cluster stops because {DB} failed on alpha", strategy
    )


def test_a_program_keeps_its_autorestart_on_a_host_that_its_index_does_not_select() -> None:
    rule = ProcessRule(addresses=("#",), running_failure_strategy=RunningFailureStrategy.SHUTDOWN)
    names = ("shop:disk_0", "shop:disk_1")
    cluster = ManagedCluster(dict.fromkeys(names, rule))
    cluster.run_for(2)
    runs = cluster.taps["alpha"].runs
    assert [runs.instruction(name).reports_crashes for name in names] == [True, False]


@pytest.mark.parametrize(("age_s", "state"), [(590, "OPERATION"), (610, "RESTARTING")])
def test_restart_acts_at_most_once_in_ten_minutes(age_s: int, state: str) -> None:
    cluster = with_strategies(RunningFailureStrategy.RESTART, RunningFailureStrategy.CONTINUE)
    table = cluster.core._coordinator.table
    now_ns = cluster.core._clock.wall_ns
    table.write(ClusterRecord(restarted_ns=now_ns - age_s * 10**9))
    cluster.report_states(DB, "alpha", S.EXITED, expected=False)
    assert cluster.supvisors == state
    if state == "OPERATION":
        assert cluster.run_for(30) == [], "the crash must not act when the ten minutes are over"
        assert any("at most once in 10 minutes" in each for each in cluster.core.view().warnings)
    else:
        assert table.get(ClusterRecord().key) == ClusterRecord(restarted_ns=now_ns)
