"""Failures and conflicts: strategies, limits, and what is left alone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.outputs import SendHeartbeat
from supvisors.core.reconciler.status import RESTARTS_MAX
from supvisors.model import ConciliationStrategy, ProcessRule, RunningFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, of

F = RunningFailureStrategy
C = ConciliationStrategy


def shop(strategy: F, **numbers: int) -> Managed:
    rules = {
        name: replace(rule, running_failure_strategy=strategy)
        for name, rule in ranks(**numbers).items()
    }
    it = Managed(rules)
    it.obey()
    it.forget()
    return it


def crash(it: Managed, name: str, address: str = LOCAL) -> None:
    it.tell(name, address, S.EXITED, expected=False)


@pytest.mark.parametrize(
    ("strategy", "orders"),
    [
        (F.CONTINUE, []),
        (F.RESTART_PROCESS, ["start shop:web at alpha"]),
        (F.STOP_APPLICATION, ["stop shop:db at alpha"]),
        (
            F.RESTART_APPLICATION,
            ["stop shop:db at alpha", "start shop:db at alpha", "start shop:web at alpha"],
        ),
    ],
)
def test_a_crash(strategy: F, orders: list[str]) -> None:
    it = shop(strategy, db=1, web=2)
    crash(it, "shop:web")
    assert it.obey() == orders


@pytest.mark.parametrize("address", [LOCAL, "beta"])
def test_a_crash_of_what_ran_before_this_agent_did(address: str) -> None:
    rule = ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS)
    it = Managed({"shop:web": rule}, waits=True)
    runs = it.taps[address].change("shop", "web", S.RUNNING, pid=7, wall_ns=9)
    if address == LOCAL:
        it.turn(runs)
    it.meet()
    assert it.obey() == []
    crash(it, "shop:web", address)
    assert it.obey() == [f"start shop:web at {address}"]


def test_a_crash_that_supervisor_mends_itself_is_no_failure() -> None:
    it = shop(F.RESTART_PROCESS, web=1)
    it.tell("shop:web", LOCAL, S.EXITED, expected=False, again=True)
    it.tell("shop:web", LOCAL, S.STARTING, S.RUNNING)
    assert it.pending() == []


def test_a_host_that_is_lost() -> None:
    rules = {
        "shop:web": ProcessRule(
            start_sequence=1,
            addresses=("beta", "gamma"),
            running_failure_strategy=F.RESTART_PROCESS,
        )
    }
    it = Managed(rules)
    assert it.obey() == ["start shop:web at beta"]
    it.lose("beta")
    assert it.obey() == ["start shop:web at gamma"]


def test_of_what_fails_together_the_strongest_strategy_counts() -> None:
    rules = ranks(db=1, web=1, log=1)
    for name, strategy in (("shop:db", F.RESTART_PROCESS), ("shop:web", F.STOP_APPLICATION)):
        rules[name] = replace(
            rules[name], running_failure_strategy=strategy, addresses=("beta", "gamma")
        )
    it = Managed(rules)
    it.obey()
    assert it.where("shop:db") == ("beta",)
    it.lose("beta")
    assert it.obey() == ["stop shop:log at alpha"]


def test_restarts_have_a_back_off_and_a_limit() -> None:
    it = shop(F.RESTART_PROCESS, web=1)
    tries = 0
    for _ in range(RESTARTS_MAX + 3):
        crash(it, "shop:web") if it.where("shop:web") else None
        tries += len(it.live(20))
    assert tries == RESTARTS_MAX
    assert it.status("shop:web").state is S.FATAL
    assert "given up" in it.why("shop:web").decided


@pytest.mark.parametrize("strategy", [F.RESTART_PROCESS, F.RESTART_APPLICATION])
def test_moves_from_lost_hosts_have_no_limit(strategy: F) -> None:
    rule = ProcessRule(
        start_sequence=1, addresses=("beta", "gamma"), running_failure_strategy=strategy
    )
    it = Managed({"shop:web": rule})
    it.obey()
    for number in range(RESTARTS_MAX + 1):
        (home,) = it.where("shop:web")
        it.lose(home)
        assert len(it.obey()) == 1
        assert it.where("shop:web") not in ((), (home,))
        it.come_back(home, f"boot{number}")


def test_after_the_limit_an_operator_starts_it_and_the_tries_begin_anew() -> None:
    it = shop(F.RESTART_PROCESS, web=1)
    for _ in range(RESTARTS_MAX + 1):
        crash(it, "shop:web")
        it.live(20)
    it.ask_master("start_process", "shop:web")
    assert it.obey() == ["start shop:web at alpha"]
    crash(it, "shop:web")
    assert it.obey() == ["start shop:web at alpha"]


def test_a_restart_that_finds_no_address_waits_for_one() -> None:
    rules = {
        "shop:web": ProcessRule(
            start_sequence=1, addresses=("beta",), running_failure_strategy=F.RESTART_PROCESS
        )
    }
    it = Managed(rules)
    it.obey()
    it.wish("drained", "beta")
    crash(it, "shop:web", "beta")
    it.seconds(2)
    assert it.pending() == []
    assert "beta is drained" in it.why("shop:web").decided
    it.wish("auto", "beta")
    it.seconds(1)
    assert it.obey() == ["start shop:web at beta"]


def test_what_an_operator_stopped_is_not_repaired() -> None:
    it = shop(F.RESTART_PROCESS, web=1)
    it.wish("stopped", "shop:web")
    crash(it, "shop:web")
    it.seconds(5)
    assert set(it.obey()) == {"stop shop:web at alpha"}
    assert it.live(5) == []


def test_what_no_rule_names_is_left_alone() -> None:
    it = Managed(ranks(db=1), plain=["free:tool"])
    it.obey()
    for address in (LOCAL, "beta"):
        it.tell("free:tool", address, S.STARTING, S.RUNNING)
    crash(it, "free:tool")
    it.seconds(5)
    assert it.pending() == []
    assert it.core.view().conflicts == ()
    assert it.supvisors == "OPERATION"


# --- conflicts ---------------------------------------------------------------------------------


def twins(option: C = C.USER, strategy: F = F.CONTINUE) -> Managed:
    """Return web on alpha, which began first, and on beta."""
    rules = {"shop:web": replace(ranks(web=1)["shop:web"], running_failure_strategy=strategy)}
    it = Managed(rules, policy=Policy(conciliation=option))
    it.obey()
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING)
    return it


def test_a_conflict_lasts_until_followers_have_heard_of_it() -> None:
    it = twins(C.SENICIDE)
    it.obey()
    assert it.supvisors == "CONCILIATION"
    (told,) = {heartbeat.heartbeat.state.name for heartbeat in of(SendHeartbeat, it.seconds(1))}
    assert told == "CONCILIATION"
    it.seconds(1)
    assert it.supvisors == "OPERATION"


RESOLVED = [
    (C.SENICIDE, ["stop shop:web at alpha"]),
    (C.INFANTICIDE, ["stop shop:web at beta"]),
    (C.STOP, ["stop shop:web at alpha", "stop shop:web at beta"]),
    (
        C.RESTART,
        ["stop shop:web at alpha", "stop shop:web at beta", "start shop:web at alpha"],
    ),
]


@pytest.mark.parametrize(("strategy", "orders"), RESOLVED)
def test_the_option_resolves_conflicts(strategy: C, orders: list[str]) -> None:
    it = twins(strategy)
    assert it.supvisors == "CONCILIATION"
    assert it.obey() == orders
    it.seconds(2)
    assert it.supvisors == "OPERATION"


@pytest.mark.parametrize(("strategy", "orders"), RESOLVED)
def test_an_operator_resolves_conflicts(strategy: C, orders: list[str]) -> None:
    it = twins()
    it.seconds(60)
    assert (it.supvisors, it.pending()) == ("CONCILIATION", [])
    request = it.ask_master("conciliate", strategy=strategy.value)
    assert it.obey() == orders
    it.seconds(2)
    assert it.supvisors == "OPERATION"
    response = it.response(request)
    assert response is not None
    assert response.fault == ""


def test_the_running_failure_strategy_is_applied_after_the_stop() -> None:
    it = twins(C.RUNNING_FAILURE, F.RESTART_PROCESS)
    assert it.obey() == [
        "stop shop:web at alpha",
        "stop shop:web at beta",
        "start shop:web at alpha",
    ]


def test_repair_goes_on_while_a_conflict_waits_for_an_operator() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "shop:db": ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS),
    }
    it = Managed(rules)
    it.obey()
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING)
    assert it.supvisors == "CONCILIATION"
    crash(it, "shop:db")
    assert it.obey() == ["start shop:db at alpha"]


def test_a_restart_of_all_starts_what_ran_without_a_rank_too() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "shop:tool": ProcessRule(),
        "shop:spare": ProcessRule(),
        "shop:probe": ProcessRule(running_failure_strategy=F.RESTART_APPLICATION),
    }
    it = Managed(rules)
    it.obey()
    it.ask_master("start_process", "shop:tool")
    it.ask_master("start_process", "shop:probe")
    it.obey()
    crash(it, "shop:probe")
    assert sorted(it.obey()[:2]) == ["stop shop:tool at alpha", "stop shop:web at alpha"]
    started = [told.namespec for told in it.done[-3:]]
    assert (started[0], sorted(started[1:])) == ("shop:web", ["shop:probe", "shop:tool"])


def test_a_failover_waits_for_the_loader_that_a_plan_runs() -> None:
    """`make chaos` found it: a start by hand, an update of the loader, then a power cut."""
    restarts = RunningFailureStrategy.RESTART_PROCESS
    rules = {
        "data:load": ProcessRule(required=True, start_sequence=1, wait_exit=True),
        "data:serve": ProcessRule(start_sequence=2, running_failure_strategy=restarts),
    }
    site = Managed(rules, waits=True)
    site.taps["beta"].change("data", "serve", S.RUNNING, wall_ns=1)
    site.wish("stopped", "data:load")
    site.meet()
    assert (site.live(2), site.supvisors) == ([], "OPERATION")  # DEPLOYMENT repairs nothing
    site.ask_master("start_process", "data:load")
    assert site.live(2) == ["start data:load at alpha"]
    site.lose("beta")
    assert site.live(3) == []
    site.tell("data:load", "alpha", S.EXITED)
    assert site.live(1) == ["start data:serve at alpha"]


@pytest.mark.parametrize("was_known", [True, False])
def test_a_run_that_began_and_crashed_unreported_is_repaired(was_known: bool) -> None:
    web = ProcessRule(running_failure_strategy=F.RESTART_PROCESS, addresses=("beta",))
    it = Managed({"shop:web": web}, waits=not was_known)
    beta = it.peers["beta"]
    if was_known:
        it.lose("beta")
        beta.heartbeats = True
    for state in (S.STARTING, S.RUNNING, S.EXITED):
        beta.tap.change("shop", "web", state, wall_ns=10**9, expected=state is not S.EXITED)
    if was_known:
        it.seconds(1)
        it.turn(beta.fetched())
    else:
        it.meet()
    it.seconds(3)
    assert it.obey() == ["start shop:web at beta"]


def test_a_repair_whose_order_is_lost_with_the_term_is_made_in_the_next_one() -> None:
    web = ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS)
    it = Managed({"shop:web": replace(web, addresses=("beta",))})
    it.obey()
    crash(it, "shop:web", "beta")
    assert it.pending() == ["start shop:web at beta"]
    it.drop_orders()
    for peer in it.peers.values():  # they have obeyed another master meanwhile
        peer.heartbeat = replace(peer.heartbeat, obeyed=5)
    it.seconds(3)
    vote = of(SendHeartbeat, it.outputs)[-1].heartbeat.vote
    assert vote is not None
    assert vote.epoch > 5
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=vote)
    assert it.live(10) == ["start shop:web at beta"]
