"""LESS_LOADED without loadings, and programs that must stay apart."""

from __future__ import annotations

from dataclasses import replace
from itertools import product

import pytest

from supvisors.core import Policy
from supvisors.core.explain.dry_run import DryRunOutcome, try_loss
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.commands import command_for, preview
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster
from tests.support.core.steps import failure_of, succeed

PRIMARY = "shop:primary"
STANDBY = "shop:standby"
LESS_LOADED = Policy(StartingStrategy.LESS_LOADED)
SERVICE = ProcessRule(
    required=True, start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)
APART = replace(SERVICE, apart="db", addresses=("beta", "gamma"))


def predicted(outcome: DryRunOutcome) -> list[str]:
    return [f"{each.action} {each.namespec} at {each.address}" for each in outcome.commands]


def running_pair(rule: ProcessRule = APART) -> ManagedCluster:
    cluster = ManagedCluster({PRIMARY: rule, STANDBY: rule})
    assert cluster.run_for(2) == [f"start {PRIMARY} at beta", f"start {STANDBY} at gamma"]
    return cluster


def test_less_loaded_spreads_a_start_and_a_failover_as_the_dry_runs_predict() -> None:
    rules = {f"shop:w{n}": replace(SERVICE, start_sequence=1 + n // 2) for n in range(6)}
    cluster = ManagedCluster(rules, {"shop": ApplicationRule()}, policy=LESS_LOADED, plain=["a:b"])
    cluster.report_states("a:b", "alpha", S.STARTING, S.RUNNING)  # it is not managed
    core = cluster.core
    start = preview(core, command_for("start_application", ("shop",)))
    cluster.ask_master("start_application", "shop")
    assert cluster.run_for(2) == predicted(start)
    assert [cluster.where(name) for name in rules] == [("alpha",), ("beta",), ("gamma",)] * 2
    loss = try_loss(core.view(), core.snapshot, "gamma")
    cluster.lose("gamma")
    assert (
        cluster.run_for(2) == predicted(loss) == ["start shop:w2 at alpha", "start shop:w5 at beta"]
    )


def test_less_loaded_counts_the_reservations_of_colocated_applications() -> None:
    names = ("a:1", "a:2", "a:3", "b:1", "c:1")
    rules = {name: replace(SERVICE, start_sequence=int(name[-1])) for name in names}
    together = dict.fromkeys("abc", ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE))
    cluster = ManagedCluster(rules, together, peers=("beta",), policy=LESS_LOADED)
    cluster.run_for(2)
    assert [cluster.where(name) for name in names] == [("alpha",)] * 3 + [("beta",)] * 2


@pytest.mark.parametrize("strategy", ["RESTART_PROCESS", "RESTART_APPLICATION"])
def test_lost_program_waits_for_a_free_machine_and_leaves_its_partner_alone(strategy: str) -> None:
    cluster = running_pair(
        replace(APART, running_failure_strategy=RunningFailureStrategy[strategy])
    )
    loss = try_loss(cluster.core.view(), cluster.core.snapshot, "beta")
    assert (loss.commands, loss.down) == ((), (PRIMARY,))
    cluster.lose("beta")
    assert cluster.run_for(5) == []
    warnings = " ".join(cluster.core.view().warnings)
    for text in (loss.problems[0], cluster.why(PRIMARY).slots[0].text, warnings):
        assert f"gamma is the machine of {STANDBY}" in text
    cluster.come_back("beta")
    assert cluster.run_for(1) == [f"start {PRIMARY} at beta"]


@pytest.mark.parametrize("action", ["restart_process", "rolling_restart", "restart_application"])
def test_waiting_program_gets_its_partners_machine_after_a_stop_but_not_in_a_restart(
    action: str,
) -> None:
    cluster = running_pair()
    cluster.lose("beta")
    cluster.ask_master(action, "shop" if action == "restart_application" else STANDBY)
    assert cluster.run_for(2) == [f"stop {STANDBY} at gamma", f"start {STANDBY} at gamma"]
    cluster.report_states(STANDBY, "gamma", S.EXITED, expected=False)
    assert cluster.run_for(2) == [f"start {STANDBY} at gamma"]
    cluster.ask_master("stop_process", STANDBY)
    assert cluster.run_for(1) == [f"stop {STANDBY} at gamma", f"start {PRIMARY} at gamma"]


def test_commands_that_would_put_partners_on_one_machine_are_rejected() -> None:
    cluster = running_pair(replace(APART, addresses=("beta", "gamma", "alpha")))
    for request in (
        cluster.ask_master("move", PRIMARY, address="gamma"),
        cluster.ask_master("move", PRIMARY, STANDBY, address="alpha"),
        cluster.ask_master("restart_application", "shop", strategy="LOCAL"),
    ):
        assert "apart" in failure_of(cluster, request)
    cluster.ask_master("stop_process", PRIMARY)
    assert cluster.run_for(2) == [f"stop {PRIMARY} at beta"]
    start = cluster.ask_master("start_process", PRIMARY, address="gamma")
    assert "apart" in failure_of(cluster, start)


def test_drain_leaves_a_program_running_if_only_its_partners_machine_remains() -> None:
    cluster = running_pair()
    request = cluster.ask_master("drain", "beta")
    assert cluster.run_for(2) == []
    assert "apart" in failure_of(cluster, request)


@pytest.mark.parametrize("is_manual", [True, False])
def test_partners_on_one_machine_keep_running_with_a_warning_until_a_restart(
    is_manual: bool,
) -> None:
    names = (PRIMARY, STANDBY)
    cluster = ManagedCluster(dict.fromkeys(names, APART if is_manual else replace(APART, apart="")))
    cluster.run_for(2)
    if is_manual:
        cluster.ask_master("stop_process", STANDBY)
        cluster.run_for(1)
        cluster.report_states(STANDBY, "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    else:
        cluster.apply_rules(FixedRules(dict.fromkeys(names, APART), {"shop": ApplicationRule(1)}))
    assert cluster.run_for(2) == []
    shared = f"shares the machine of beta with {PRIMARY}"
    assert shared in cluster.why(STANDBY).slots[0].text
    assert shared in " ".join(cluster.core.view().warnings)
    cluster.ask_master("restart_process", STANDBY)
    assert cluster.run_for(2) == [f"stop {STANDBY} at beta", f"start {STANDBY} at gamma"]
    assert "shares" not in " ".join(cluster.core.view().warnings)


def test_failover_avoids_every_partner_in_an_application_that_is_evaluated_by_samples() -> None:
    rules = {f"shop:db_{n}": replace(SERVICE, apart="db") for n in range(4)}
    rules |= {f"shop:idle_{n}": ProcessRule() for n in range(70)}
    cluster = ManagedCluster(rules, peers=("b", "c", "d", "e"))
    cluster.run_for(2)
    cluster.lose("d")
    assert cluster.run_for(2) == ["start shop:db_3 at e"]


def duplicated(rules: dict[str, ProcessRule]) -> ManagedCluster:
    """Return a cluster whose hosts all ran these programs before they got their rules."""
    cluster = ManagedCluster({}, plain=list(rules))
    for name, host in product(rules, cluster.taps):
        cluster.report_states(name, host, S.STARTING, S.RUNNING)
    cluster.apply_rules(FixedRules(rules, {"shop": ApplicationRule(1)}))
    assert cluster.run_for(1) == []
    return cluster


def test_keep_without_a_host_ends_spread_and_apart_without_a_restart() -> None:
    worker = replace(SERVICE, expected_loading=30)
    rules = {f"shop:w{n}": worker for n in range(4)} | {PRIMARY: APART, STANDBY: APART}
    cluster = duplicated(rules)
    assert all(each.startswith("stop") for each in succeed(cluster, "keep", *rules))
    assert sorted(map(cluster.where, rules)) == sorted([("alpha",), ("beta",), ("gamma",)] * 2)
    assert {cluster.where(PRIMARY), cluster.where(STANDBY)} == {("beta",), ("gamma",)}


def test_keep_on_the_machine_of_a_partner_is_rejected() -> None:
    cluster = duplicated({PRIMARY: APART, STANDBY: APART})
    for action in ("keep", "move"):
        both = cluster.ask_master(action, PRIMARY, STANDBY, address="beta")
        assert "apart" in failure_of(cluster, both)
    cluster.ask_master("keep", PRIMARY, address="beta")
    cluster.run_for(1)
    assert "apart" in failure_of(cluster, cluster.ask_master("keep", STANDBY, address="beta"))
    succeed(cluster, "keep", STANDBY)
    assert (cluster.where(PRIMARY), cluster.where(STANDBY)) == (("beta",), ("gamma",))


def test_rolling_restart_with_a_strategy_spreads_workers_one_at_a_time() -> None:
    rules = {f"shop:w{n}": SERVICE for n in range(6)}
    cluster = ManagedCluster(rules, only=dict.fromkeys(rules, ()), policy=LESS_LOADED)
    for host in cluster.taps:
        cluster.update(host, [name.removeprefix("shop:") for name in rules])
        cluster.run_for(1)
    assert set(map(cluster.where, rules)) == {("alpha",)}
    cluster.ask_master("rolling_restart", *rules, strategy="LESS_LOADED")
    assert [each.split()[0] for each in cluster.run_for(2)] == ["stop", "start"] * 6
    assert sorted(map(cluster.where, rules)) == sorted([("alpha",), ("beta",), ("gamma",)] * 2)
