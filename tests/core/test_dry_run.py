"""A dry run says what the living master then does."""

from __future__ import annotations

import random
from typing import Any

import pytest

from supvisors.core import Core, Policy
from supvisors.core.dry_run import DryRunOutcome, try_loss, try_request
from supvisors.core.inputs import Input
from supvisors.core.messages import Request, RequestVerb
from supvisors.core.outputs import Output
from supvisors.core.rulebook import RuleBook
from supvisors.model import (
    ApplicationRule,
    ProcessRule,
    ProcessState,
    RunningFailureStrategy,
    StartingStrategy,
)
from tests.core.fixed_rules import FixedRules
from tests.core.managed import Managed
from tests.sim.faults import storm
from tests.sim.world import World

PEERS = ("beta", "gamma", "delta")


def words(outcome: DryRunOutcome) -> list[str]:
    return [f"{each.verb} {each.namespec} at {each.address}" for each in outcome.orders]


@pytest.mark.parametrize("seed", range(40))
def test_orders_and_losses_go_as_predicted(seed: int) -> None:
    chance = random.Random(seed)
    rules = {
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
    applications = {"shop": ApplicationRule(0)}
    book, policy = FixedRules(rules, applications), Policy(chance.choice(list(StartingStrategy)))
    site = Managed(rules, applications, peers=PEERS, policy=policy, quorum=chance.choice((1, 1, 3)))
    site.answers["shop:p0"] = (ProcessState.STARTING, ProcessState.RUNNING, ProcessState.EXITED)

    def request(verb: RequestVerb, *names: str) -> None:
        outcome = try_request(site.core.view(), book, policy, Request(verb, names))
        number = site.ask_master(verb, *names)
        assert site.live(2) == words(outcome)
        response = site.response(number)
        assert response is not None
        assert response.text == "".join(outcome.problems)

    def lose(name: str) -> None:
        outcome = try_loss(site.core.view(), book, policy, name)
        running = [each for each in rules if site.where(each)]
        site.lose(name)
        assert site.live(5) == words(outcome)
        # without a quorum the last known place stays shown
        assert outcome.down == tuple(each for each in running if set(site.where(each)) <= {name})

    request("start_application", "shop")
    request("stop_application", "shop")
    request("start_application", "shop")
    site.wish("disabled", chance.choice(list(rules)))
    request("rolling_restart", *rules)
    request("restart_application", "shop")
    request("drain", chance.choice(("alpha", *PEERS)))
    lose("beta")
    request("start_application", "shop")
    lose("gamma")


def test_without_a_director_nothing_is_repaired() -> None:
    view = Managed({}, directors=["alpha"]).core.view()
    assert "no director" in try_loss(view, FixedRules({}, {}), Policy(), "alpha").problems[0]


@pytest.mark.parametrize("seed", range(1, 4))
def test_no_state_of_a_stormy_site_breaks_a_dry_run(seed: int) -> None:
    chance, outcomes = random.Random(seed), []

    class Curious(Core):
        def __init__(self, *args: Any, rules: RuleBook, **options: Any) -> None:
            super().__init__(*args, rules=rules, **options)
            self.rules = rules

        def handle(self, now: float, input_: Input) -> list[Output]:
            outputs = super().handle(now, input_)
            if outputs and chance.random() < 0.02 and (view := self.view()).infos:
                one, given = chance.choice(view.infos), (view, self.rules, Policy())
                outcomes.append(try_loss(*given, one.address))
                outcomes.append(try_request(*given, Request("drain", (one.address,))))
                outcomes.append(try_request(*given, Request("start_process", (one.info.namespec,))))
                for verb in ("start_application", "stop_application", "restart_application"):
                    outcomes.append(try_request(*given, Request(verb, (one.info.group,))))
                for strategy in ("SENICIDE", "RESTART", "RUNNING_FAILURE"):
                    outcomes.append(try_request(*given, Request("conciliate", strategy=strategy)))
            return outputs

    World(seed, make_core=Curious, plans=storm).run()
    assert any(outcome.orders for outcome in outcomes)
