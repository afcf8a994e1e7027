"""Tests failure strategies, restart limits and conflict resolution."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.protocol.outputs import SendHeartbeat
from supvisors.domain.model import ConciliationStrategy, ProcessRule, RunningFailureStrategy
from supvisors.domain.model import ProcessState as S
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of

F = RunningFailureStrategy
C = ConciliationStrategy


def shop(strategy: F, *, limit: int | None = None, **numbers: int) -> ManagedCluster:
    rules = {
        name: replace(rule, running_failure_strategy=strategy, restart_limit=limit)
        for name, rule in ranks(**numbers).items()
    }
    it = ManagedCluster(rules)
    it.execute_all()
    it.forget()
    return it


def crash(it: ManagedCluster, name: str, address: str = LOCAL) -> None:
    it.report_states(name, address, S.EXITED, expected=False)


@pytest.mark.parametrize(
    ("strategy", "commands"),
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
def test_crash_triggers_the_running_failure_strategy(strategy: F, commands: list[str]) -> None:
    it = shop(strategy, db=1, web=2)
    crash(it, "shop:web")
    assert it.execute_all() == commands


@pytest.mark.parametrize("address", [LOCAL, "beta"])
def test_crash_of_a_process_that_predates_the_agent_is_repaired(address: str) -> None:
    rule = ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS)
    it = ManagedCluster({"shop:web": rule}, waits=True)
    runs = it.taps[address].change("shop", "web", S.RUNNING, pid=7, wall_ns=9)
    if address == LOCAL:
        it.handle_input(runs)
    it.meet()
    assert it.execute_all() == []
    crash(it, "shop:web", address)
    assert it.execute_all() == [f"start shop:web at {address}"]


def test_crash_that_supervisor_autorestarts_is_not_a_failure() -> None:
    it = shop(F.RESTART_PROCESS, web=1)
    it.report_states("shop:web", LOCAL, S.EXITED, expected=False, again=True)
    it.report_states("shop:web", LOCAL, S.STARTING, S.RUNNING)
    assert it.pending() == []


def test_program_fails_over_when_its_host_is_lost() -> None:
    rules = {
        "shop:web": ProcessRule(
            start_sequence=1,
            addresses=("beta", "gamma"),
            running_failure_strategy=F.RESTART_PROCESS,
        )
    }
    it = ManagedCluster(rules)
    assert it.execute_all() == ["start shop:web at beta"]
    it.lose("beta")
    assert it.execute_all() == ["start shop:web at gamma"]


def test_strongest_strategy_applies_when_programs_fail_together() -> None:
    rules = ranks(db=1, web=1, log=1)
    for name, strategy in (("shop:db", F.RESTART_PROCESS), ("shop:web", F.STOP_APPLICATION)):
        rules[name] = replace(
            rules[name], running_failure_strategy=strategy, addresses=("beta", "gamma")
        )
    it = ManagedCluster(rules)
    it.execute_all()
    assert it.where("shop:db") == ("beta",)
    it.lose("beta")
    assert it.execute_all() == ["stop shop:log at alpha"]


@pytest.mark.parametrize("limit", [0, 5])
def test_restart_limit_ends_the_restarts(limit: int) -> None:
    it = shop(F.RESTART_PROCESS, limit=limit, web=1)
    tries = 0
    for _ in range(limit + 3):
        for host in it.where("shop:web"):
            crash(it, "shop:web", host)
        tries += len(it.run_for(20))
    assert tries == limit
    assert it.status("shop:web").state is S.FATAL
    assert f"Given up because its restart_limit is {limit}" in it.why("shop:web").decided


@pytest.mark.parametrize("strategy", [F.RESTART_PROCESS, F.RESTART_APPLICATION])
def test_restart_limit_does_not_apply_to_failovers_from_lost_hosts(strategy: F) -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta", "gamma"),
        running_failure_strategy=strategy,
        restart_limit=1,
    )
    it = ManagedCluster({"shop:web": rule})
    it.execute_all()
    for number in range(3):
        (home,) = it.where("shop:web")
        it.lose(home)
        assert len(it.execute_all()) == 1
        assert it.where("shop:web") not in ((), (home,))
        it.come_back(home, f"boot{number}")


def test_manual_start_resets_the_restart_limit() -> None:
    it = shop(F.RESTART_PROCESS, limit=1, web=1)
    for _ in range(2):
        crash(it, "shop:web")
        it.run_for(20)
    assert it.where("shop:web") == ()
    it.ask_master("start_process", "shop:web")
    assert it.execute_all() == ["start shop:web at alpha"]
    crash(it, "shop:web")
    assert it.execute_all() == ["start shop:web at alpha"]


def test_restart_after_a_crash_waits_until_an_allowed_host_is_available() -> None:
    rules = {
        "shop:web": ProcessRule(
            start_sequence=1, addresses=("beta",), running_failure_strategy=F.RESTART_PROCESS
        )
    }
    it = ManagedCluster(rules)
    it.execute_all()
    it.set_intent("drained", "beta")
    crash(it, "shop:web", "beta")
    it.seconds(2)
    assert it.pending() == []
    assert "beta is drained" in it.why("shop:web").decided
    it.set_intent("auto", "beta")
    it.seconds(1)
    assert it.execute_all() == ["start shop:web at beta"]


def test_program_that_an_operator_stopped_is_not_repaired() -> None:
    it = shop(F.RESTART_PROCESS, web=1)
    it.set_intent("stopped", "shop:web")
    crash(it, "shop:web")
    it.seconds(5)
    assert set(it.execute_all()) == {"stop shop:web at alpha"}
    assert it.run_for(5) == []


def test_unmanaged_program_is_neither_repaired_nor_in_conflict() -> None:
    it = ManagedCluster(ranks(db=1), plain=["free:tool"])
    it.execute_all()
    for address in (LOCAL, "beta"):
        it.report_states("free:tool", address, S.STARTING, S.RUNNING)
    crash(it, "free:tool")
    it.seconds(5)
    assert it.pending() == []
    assert it.core.view().conflicts == ()
    assert it.supvisors == "OPERATION"


# --- conflicts ---------------------------------------------------------------------------------


def twins(option: C = C.USER, strategy: F = F.CONTINUE) -> ManagedCluster:
    """Return a cluster where web runs twice: the older copy on alpha, the newer on beta."""
    rules = {"shop:web": replace(ranks(web=1)["shop:web"], running_failure_strategy=strategy)}
    it = ManagedCluster(rules, policy=Policy(conciliation=option))
    it.execute_all()
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    return it


def test_conciliation_state_lasts_until_a_heartbeat_has_published_it() -> None:
    it = twins(C.SENICIDE)
    it.execute_all()
    assert it.supvisors == "CONCILIATION"
    (sent,) = {heartbeat.heartbeat.state.name for heartbeat in of(SendHeartbeat, it.seconds(1))}
    assert sent == "CONCILIATION"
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


@pytest.mark.parametrize(("strategy", "commands"), RESOLVED)
def test_configured_strategy_resolves_conflicts_automatically(
    strategy: C, commands: list[str]
) -> None:
    it = twins(strategy)
    assert it.supvisors == "CONCILIATION"
    assert it.execute_all() == commands
    it.seconds(2)
    assert it.supvisors == "OPERATION"


@pytest.mark.parametrize(("strategy", "commands"), RESOLVED)
def test_conciliate_command_resolves_conflicts(strategy: C, commands: list[str]) -> None:
    it = twins()
    it.seconds(60)
    assert (it.supvisors, it.pending()) == ("CONCILIATION", [])
    request = it.ask_master("conciliate", strategy=strategy.value)
    assert it.execute_all() == commands
    it.seconds(2)
    assert it.supvisors == "OPERATION"
    response = it.response(request)
    assert response is not None
    assert response.fault == ""


def test_running_failure_conciliation_stops_all_copies_and_then_restarts_one() -> None:
    it = twins(C.RUNNING_FAILURE, F.RESTART_PROCESS)
    assert it.execute_all() == [
        "stop shop:web at alpha",
        "stop shop:web at beta",
        "start shop:web at alpha",
    ]


def test_repair_goes_on_while_a_conflict_waits_for_an_operator() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "shop:db": ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS),
    }
    it = ManagedCluster(rules)
    it.execute_all()
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    assert it.supvisors == "CONCILIATION"
    crash(it, "shop:db")
    assert it.execute_all() == ["start shop:db at alpha"]


def test_application_restart_after_a_crash_includes_running_on_demand_programs() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "shop:tool": ProcessRule(),
        "shop:spare": ProcessRule(),
        "shop:probe": ProcessRule(running_failure_strategy=F.RESTART_APPLICATION),
    }
    it = ManagedCluster(rules)
    it.execute_all()
    it.ask_master("start_process", "shop:tool")
    it.ask_master("start_process", "shop:probe")
    it.execute_all()
    crash(it, "shop:probe")
    assert sorted(it.execute_all()[:2]) == ["stop shop:tool at alpha", "stop shop:web at alpha"]
    started = [sent.namespec for sent in it.done[-3:]]
    assert (started[0], sorted(started[1:])) == ("shop:web", ["shop:probe", "shop:tool"])


def test_failover_waits_for_a_running_init_job() -> None:
    """Regression test: a manual start, an update of the init job, then a power failure."""
    restarts = RunningFailureStrategy.RESTART_PROCESS
    rules = {
        "data:load": ProcessRule(required=True, start_sequence=1, wait_exit=True),
        "data:serve": ProcessRule(start_sequence=2, running_failure_strategy=restarts),
    }
    cluster = ManagedCluster(rules, waits=True)
    cluster.taps["beta"].change("data", "serve", S.RUNNING, wall_ns=1)
    cluster.set_intent("stopped", "data:load")
    cluster.meet()
    assert (cluster.run_for(2), cluster.supvisors) == (
        [],
        "OPERATION",
    )  # DEPLOYMENT repairs nothing
    cluster.ask_master("start_process", "data:load")
    assert cluster.run_for(2) == ["start data:load at alpha"]
    cluster.lose("beta")
    assert cluster.run_for(3) == []
    cluster.report_states("data:load", "alpha", S.EXITED)
    assert cluster.run_for(1) == ["start data:serve at alpha"]


@pytest.mark.parametrize("was_known", [True, False])
def test_crashed_program_is_restarted_even_if_its_start_was_never_reported(was_known: bool) -> None:
    web = ProcessRule(running_failure_strategy=F.RESTART_PROCESS, addresses=("beta",))
    it = ManagedCluster({"shop:web": web}, waits=not was_known)
    beta = it.peers["beta"]
    if was_known:
        it.lose("beta")
        beta.heartbeats = True
    for state in (S.STARTING, S.RUNNING, S.EXITED):
        beta.tap.change("shop", "web", state, wall_ns=10**9, expected=state is not S.EXITED)
    if was_known:
        it.seconds(1)
        it.handle_input(beta.fetched())
    else:
        it.meet()
    it.seconds(3)
    assert it.execute_all() == ["start shop:web at beta"]


def test_lost_repair_command_is_sent_again_in_the_next_epoch() -> None:
    web = ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS)
    it = ManagedCluster({"shop:web": replace(web, addresses=("beta",))})
    it.execute_all()
    crash(it, "shop:web", "beta")
    assert it.pending() == ["start shop:web at beta"]
    it.drop_commands()
    for peer in it.peers.values():  # they have followed another master in the meantime
        peer.heartbeat = replace(peer.heartbeat, followed_epoch=5)
    it.seconds(3)
    vote = of(SendHeartbeat, it.outputs)[-1].heartbeat.vote
    assert vote is not None
    assert vote.epoch > 5
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=vote)
    assert it.run_for(10) == ["start shop:web at beta"]
