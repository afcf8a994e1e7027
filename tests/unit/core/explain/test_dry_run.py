"""Tests that a dry run predicts what the real master then does."""

from __future__ import annotations

import cProfile
import random
from contextlib import suppress
from dataclasses import replace

import pytest

from supvisors.core import Core, Policy
from supvisors.core.explain import dry_run
from supvisors.core.explain.dry_run import DryRunOutcome, try_loss
from supvisors.core.protocol.inputs import Input
from supvisors.core.protocol.outputs import Output
from supvisors.core.reconciler.observe import observe
from supvisors.core.rejections import RequestRejectedError
from supvisors.domain.model import ProcessState
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
    StartingStrategy,
)
from tests.support.core.commands import command_for, preview
from tests.support.core.dump import read_dump
from tests.support.core.large import PROCESSES, CoreWithManyPeers
from tests.support.core.managed import ManagedCluster
from tests.support.sim.faults import storm
from tests.support.sim.generator import workload_for
from tests.support.sim.world import World
from tests.support.tree import ROOT

CASES = ROOT / "tests/simulation/golden/cases"

PEERS = ("beta", "gamma", "delta")


def words(outcome: DryRunOutcome) -> list[str]:
    return [f"{each.action} {each.namespec} at {each.address}" for each in outcome.commands]


def request(cluster: ManagedCluster, action: str, *names: str) -> None:
    """Check that a request has the predicted effect."""
    rejection = ""
    try:
        outcome = preview(cluster.core, command_for(action, names))
    except RequestRejectedError as rejected:
        outcome = DryRunOutcome()
        rejection = str(rejected)
    number = cluster.ask_master(action, *names)
    assert cluster.run_for(2) == words(outcome)
    response = cluster.response(number)
    assert response is not None
    assert rejection in ("", response.text)
    assert bool(response.fault) == bool(rejection or outcome.problems), response.text


def lose(cluster: ManagedCluster, name: str, namespecs: list[str]) -> None:
    """Check that the loss of a host has the predicted effect."""
    outcome = try_loss(cluster.core.view(), cluster.core.snapshot, name)
    running = [each for each in namespecs if cluster.where(each)]
    cluster.lose(name)
    assert cluster.run_for(5) == words(outcome)
    # Without a quorum, the last known host is still shown.
    assert outcome.down == tuple(each for each in running if set(cluster.where(each)) <= {name})


def random_rules(chance: random.Random) -> dict[str, ProcessRule]:
    return {
        f"shop:p{number}": ProcessRule(
            required=chance.random() < 0.3,
            start_sequence=chance.randint(1, 3),
            wait_exit=number == 0,
            single=number != 1,
            expected_loading=chance.choice((0, 20, 40)),
            running_failure_strategy=chance.choice(list(RunningFailureStrategy)),
        )
        for number in range(8)
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [
        *range(8),
        *(pytest.param(seed, marks=pytest.mark.long("live-long")) for seed in range(8, 40)),
    ],
)
def test_dry_run_predicts_the_effect_of_commands_and_host_losses(seed: int) -> None:
    chance = random.Random(seed)
    rules = random_rules(chance)
    applications = {"shop": ApplicationRule(0)}
    if seed % 4 == 3:
        applications = {"shop": ApplicationRule(0, distribution=Distribution.SINGLE_INSTANCE)}
        rules = {n: replace(rule, single=True, expected_loading=10) for n, rule in rules.items()}
    policy = Policy(chance.choice([each for each in StartingStrategy if each != "LOCAL"]))
    cluster = ManagedCluster(
        rules, applications, peers=PEERS, policy=policy, quorum=chance.choice((1, 1, 3))
    )
    cluster.answers["shop:p0"] = (ProcessState.STARTING, ProcessState.RUNNING, ProcessState.EXITED)

    request(cluster, "start_application", "shop")
    request(cluster, "stop_application", "shop")
    request(cluster, "start_application", "shop")
    cluster.set_intent("disabled", chance.choice(list(rules)))
    request(cluster, "rolling_restart", *rules)
    request(cluster, "restart_application", "shop")
    request(cluster, "drain", chance.choice(("alpha", *PEERS)))
    lose(cluster, "beta", list(rules))
    request(cluster, "start_application", "shop")
    lose(cluster, "gamma", list(rules))


def test_dry_run_reports_that_losing_the_only_director_prevents_repairs() -> None:
    core = ManagedCluster({}, directors=["alpha"]).core
    assert "no director" in try_loss(core.view(), core.snapshot, "alpha").problems[0]


def test_host_loss_dry_run_explains_why_a_program_would_stay_down() -> None:
    cluster = ManagedCluster(
        {"shop:web": ProcessRule(start_sequence=1, addresses=("beta", "gamma"))}
    )
    cluster.execute_all()
    outcome = try_loss(cluster.core.view(), cluster.core.snapshot, "beta")
    assert (outcome.commands, outcome.down) == ((), ("shop:web",))
    assert "running_failure_strategy is CONTINUE (the default)" in outcome.notes[0]


def test_host_loss_dry_run_omits_a_program_whose_start_had_already_failed() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule()})
    cluster.refuses = {"shop:web": "NO_FILE"}
    cluster.ask_master("start_process", "shop:web", address="beta")
    cluster.execute_all()
    assert try_loss(cluster.core.view(), cluster.core.snapshot, "beta") == DryRunOutcome()


def test_host_loss_dry_run_predicts_the_failover_of_a_self_fenced_program_on_any_host() -> None:
    text = (CASES / "self_fence_host_lost.txt").read_text().partition("--- expected ---")[0]
    dump = read_dump(text[text.index("[cluster]") :])
    run = dump.applications[0].slots[0].run
    assert run is not None
    as_follower = replace(dump.cluster, inherited_s=None)
    view = ManagedCluster({}).core.view()
    outcome = try_loss(view, lambda: (as_follower, dump.applications), run.address)
    assert [order.action for order in outcome.commands] == ["start"]
    assert (outcome.down, outcome.problems) == ((), ())
    assert "self_fence is 20 s" in outcome.notes[0]
    assert f"about {(20 + run.stop_wait_s) * 4 / 3:.0f} s" in outcome.notes[0]


def test_host_loss_dry_run_has_one_note_for_programs_with_the_same_self_fence() -> None:
    text = (CASES / "self_fence_host_lost.txt").read_text().partition("--- expected ---")[0]
    dump = read_dump(text[text.index("[cluster]") :])
    slot = dump.applications[0].slots[0]
    assert slot.run is not None
    both = replace(dump.applications[0], slots=(slot, replace(slot, namespec="shop:worker")))
    view = ManagedCluster({}).core.view()
    (note,) = try_loss(view, lambda: (dump.cluster, [both]), slot.run.address).notes
    assert note.startswith(f"{slot.namespec}, shop:worker: a failover would take")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 4))
def test_dry_run_never_crashes_during_a_simulated_fault_storm(seed: int) -> None:
    chance = random.Random(seed)
    outcomes = []

    class Curious(Core):
        def handle(self, now: float, input_: Input) -> list[Output]:
            outputs = super().handle(now, input_)
            if outputs and chance.random() < 0.02 and (view := self.view()).infos:
                one = chance.choice(view.infos)
                outcomes.append(try_loss(view, self.snapshot, one.address))
                actions: list[str] = [
                    "start_application",
                    "stop_application",
                    "restart_application",
                ]
                requests = [
                    command_for("drain", (one.address,)),
                    command_for("start_process", (one.info.namespec,)),
                    *(command_for(action, (one.info.group,)) for action in actions),
                    *(
                        command_for("conciliate", strategy=name)
                        for name in ("SENICIDE", "RESTART", "RUNNING_FAILURE")
                    ),
                ]
                for request in requests:
                    with suppress(RequestRejectedError):
                        outcomes.append(preview(self, request))
            return outputs

    plan = replace(storm(chance), is_storm=True)
    World(plan, workload_for(plan, chance), seed=seed, make_core=Curious).run()
    assert any(outcome.commands for outcome in outcomes)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_sampling_of_idle_slots_does_not_change_a_prediction(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    kinds = list(random_rules(random.Random(seed)).items())[:4]
    rules = {
        f"{name}_{copy}": replace(rule, expected_loading=rule.expected_loading // 3)
        for name, rule in kinds
        for copy in range(1 if rule.wait_exit else 5)
    }
    cluster = ManagedCluster(
        rules,
        {"shop": ApplicationRule(0)},
        peers=PEERS,
        policy=Policy(StartingStrategy.LESS_LOADED),
    )
    cluster.answers["shop:p0_0"] = (
        ProcessState.STARTING,
        ProcessState.RUNNING,
        ProcessState.EXITED,
    )
    cluster.ask_master("start_application", "shop")
    cluster.run_for(2)
    view, snapshot = cluster.core.view(), cluster.core.snapshot
    requests = (
        command_for("rolling_restart", tuple(rules), at_a_time=1 + seed % 3),
        command_for("restart_application", ("shop",)),
        command_for("drain", ("beta",)),
    )

    def predictions() -> list[DryRunOutcome]:
        return [
            try_loss(view, snapshot, "beta"),
            *(preview(cluster.core, r) for r in requests),
        ]

    complete = predictions()
    assert any(each.commands for each in complete)
    monkeypatch.setattr(dry_run, "ORDERED_SLOTS_MAX", 0)
    assert predictions() == complete


@pytest.mark.slow
def test_dry_run_of_a_rolling_restart_does_not_evaluate_every_slot_at_each_step() -> None:
    core = CoreWithManyPeers(20, lambda _name, step: step(), is_same=True, director_count=3).core
    rolling = command_for("rolling_restart", ("app0:p0",), at_a_time=1)
    with cProfile.Profile() as profile:
        outcome = preview(core, rolling)
    assert len(outcome.commands) == 2 * 20
    (evaluations,) = (e.callcount for e in profile.getstats() if e.code is observe.__code__)
    assert evaluations <= 3 * 20 * PROCESSES
