"""Tests failure strategies, restart limits and conflict resolution."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.protocol.outputs import SendHeartbeat
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ConciliationStrategy, ProcessRule, RunningFailureStrategy
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of

F = RunningFailureStrategy
C = ConciliationStrategy


def shop(strategy: F, *, limit: int | None = None, **numbers: int) -> ManagedCluster:
    rules = {
        name: replace(rule, running_failure_strategy=strategy, restart_limit=limit)
        for name, rule in ranks(**numbers).items()
    }
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    cluster.forget()
    return cluster


def crash(cluster: ManagedCluster, name: str, address: str = LOCAL) -> None:
    cluster.report_states(name, address, S.EXITED, expected=False)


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
    cluster = shop(strategy, db=1, web=2)
    crash(cluster, "shop:web")
    assert cluster.execute_all() == commands


@pytest.mark.parametrize("address", [LOCAL, "beta"])
def test_crash_of_a_process_that_predates_the_agent_is_repaired(address: str) -> None:
    rule = ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS)
    cluster = ManagedCluster({"shop:web": rule}, waits=True)
    runs = cluster.taps[address].change("shop", "web", S.RUNNING, pid=7, wall_ns=9)
    if address == LOCAL:
        cluster.handle_input(runs)
    cluster.meet()
    assert cluster.execute_all() == []
    crash(cluster, "shop:web", address)
    assert cluster.execute_all() == [f"start shop:web at {address}"]


def test_crash_that_supervisor_autorestarts_is_not_a_failure() -> None:
    cluster = shop(F.RESTART_PROCESS, web=1)
    cluster.report_states("shop:web", LOCAL, S.EXITED, expected=False, again=True)
    cluster.report_states("shop:web", LOCAL, S.STARTING, S.RUNNING)
    assert cluster.pending() == []


def test_program_fails_over_when_its_host_is_lost() -> None:
    rules = {
        "shop:web": ProcessRule(
            start_sequence=1,
            addresses=("beta", "gamma"),
            running_failure_strategy=F.RESTART_PROCESS,
        )
    }
    cluster = ManagedCluster(rules)
    assert cluster.execute_all() == ["start shop:web at beta"]
    cluster.lose("beta")
    assert cluster.execute_all() == ["start shop:web at gamma"]


def test_strongest_strategy_applies_when_programs_fail_together() -> None:
    rules = ranks(db=1, web=1, log=1)
    for name, strategy in (("shop:db", F.RESTART_PROCESS), ("shop:web", F.STOP_APPLICATION)):
        rules[name] = replace(
            rules[name], running_failure_strategy=strategy, addresses=("beta", "gamma")
        )
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    assert cluster.where("shop:db") == ("beta",)
    cluster.lose("beta")
    assert cluster.execute_all() == ["stop shop:log at alpha"]


@pytest.mark.parametrize("limit", [0, 5])
def test_restart_limit_ends_the_restarts(limit: int) -> None:
    cluster = shop(F.RESTART_PROCESS, limit=limit, web=1)
    tries = 0
    for _ in range(limit + 3):
        for host in cluster.where("shop:web"):
            crash(cluster, "shop:web", host)
        tries += len(cluster.run_for(20))
    assert tries == limit
    assert cluster.status("shop:web").state is S.FATAL
    assert f"given up because its restart_limit is {limit}" in cluster.why("shop:web").decided


@pytest.mark.parametrize("strategy", [F.RESTART_PROCESS, F.RESTART_APPLICATION])
def test_restart_limit_does_not_apply_to_failovers_from_lost_hosts(strategy: F) -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta", "gamma"),
        running_failure_strategy=strategy,
        restart_limit=1,
    )
    cluster = ManagedCluster({"shop:web": rule})
    cluster.execute_all()
    for number in range(3):
        (home,) = cluster.where("shop:web")
        cluster.lose(home)
        assert len(cluster.execute_all()) == 1
        assert cluster.where("shop:web") not in ((), (home,))
        cluster.come_back(home, f"boot{number}")


def test_manual_start_resets_the_restart_limit() -> None:
    cluster = shop(F.RESTART_PROCESS, limit=1, web=1)
    for _ in range(2):
        crash(cluster, "shop:web")
        cluster.run_for(20)
    assert cluster.where("shop:web") == ()
    cluster.ask_master("start_process", "shop:web")
    assert cluster.execute_all() == ["start shop:web at alpha"]
    crash(cluster, "shop:web")
    assert cluster.execute_all() == ["start shop:web at alpha"]


def test_restart_after_a_crash_waits_until_an_allowed_host_is_available() -> None:
    rules = {
        "shop:web": ProcessRule(
            start_sequence=1, addresses=("beta",), running_failure_strategy=F.RESTART_PROCESS
        )
    }
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    cluster.set_intent("drained", "beta")
    crash(cluster, "shop:web", "beta")
    cluster.seconds(2)
    assert cluster.pending() == []
    assert "beta is drained" in cluster.why("shop:web").decided
    cluster.set_intent("auto", "beta")
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_program_that_an_operator_stopped_is_not_repaired() -> None:
    cluster = shop(F.RESTART_PROCESS, web=1)
    cluster.set_intent("stopped", "shop:web")
    crash(cluster, "shop:web")
    cluster.seconds(5)
    assert set(cluster.execute_all()) == {"stop shop:web at alpha"}
    assert cluster.run_for(5) == []


def test_unmanaged_program_is_neither_repaired_nor_in_conflict() -> None:
    cluster = ManagedCluster(ranks(db=1), plain=["free:tool"])
    cluster.execute_all()
    for address in (LOCAL, "beta"):
        cluster.report_states("free:tool", address, S.STARTING, S.RUNNING)
    crash(cluster, "free:tool")
    cluster.seconds(5)
    assert cluster.pending() == []
    assert cluster.core.view().conflicts == ()
    assert cluster.supvisors == "OPERATION"


# --- conflicts ---------------------------------------------------------------------------------


def twins(option: C = C.USER, strategy: F = F.CONTINUE) -> ManagedCluster:
    """Return a cluster where web runs twice: the older copy on alpha, the newer on beta."""
    rules = {"shop:web": replace(ranks(web=1)["shop:web"], running_failure_strategy=strategy)}
    cluster = ManagedCluster(rules, policy=Policy(conciliation=option))
    cluster.execute_all()
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    return cluster


def test_conciliation_state_lasts_until_a_heartbeat_has_published_it() -> None:
    cluster = twins(C.SENICIDE)
    cluster.execute_all()
    assert cluster.supvisors == "CONCILIATION"
    (sent,) = {
        heartbeat.heartbeat.state.name for heartbeat in of(SendHeartbeat, cluster.seconds(1))
    }
    assert sent == "CONCILIATION"
    cluster.seconds(1)
    assert cluster.supvisors == "OPERATION"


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
    cluster = twins(strategy)
    assert cluster.supvisors == "CONCILIATION"
    assert cluster.execute_all() == commands
    cluster.seconds(2)
    assert cluster.supvisors == "OPERATION"


@pytest.mark.parametrize(("strategy", "commands"), RESOLVED)
def test_conciliate_command_resolves_conflicts(strategy: C, commands: list[str]) -> None:
    cluster = twins()
    cluster.seconds(60)
    assert (cluster.supvisors, cluster.pending()) == ("CONCILIATION", [])
    request = cluster.ask_master("conciliate", strategy=strategy.value)
    assert cluster.execute_all() == commands
    cluster.seconds(2)
    assert cluster.supvisors == "OPERATION"
    response = cluster.response(request)
    assert response is not None
    assert response.fault == ""


def test_running_failure_conciliation_stops_all_copies_and_then_restarts_one() -> None:
    cluster = twins(C.RUNNING_FAILURE, F.RESTART_PROCESS)
    assert cluster.execute_all() == [
        "stop shop:web at alpha",
        "stop shop:web at beta",
        "start shop:web at alpha",
    ]


def test_repair_goes_on_while_a_conflict_waits_for_an_operator() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "shop:db": ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS),
    }
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    assert cluster.supvisors == "CONCILIATION"
    crash(cluster, "shop:db")
    assert cluster.execute_all() == ["start shop:db at alpha"]


def test_application_restart_after_a_crash_includes_running_on_demand_programs() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "shop:tool": ProcessRule(),
        "shop:spare": ProcessRule(),
        "shop:probe": ProcessRule(running_failure_strategy=F.RESTART_APPLICATION),
    }
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    cluster.ask_master("start_process", "shop:tool")
    cluster.ask_master("start_process", "shop:probe")
    cluster.execute_all()
    crash(cluster, "shop:probe")
    assert sorted(cluster.execute_all()[:2]) == [
        "stop shop:tool at alpha",
        "stop shop:web at alpha",
    ]
    started = [sent.namespec for sent in cluster.done[-3:]]
    assert (started[0], sorted(started[1:])) == ("shop:web", ["shop:probe", "shop:tool"])


@pytest.mark.slow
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
    cluster = ManagedCluster({"shop:web": web}, waits=not was_known)
    beta = cluster.peers["beta"]
    if was_known:
        cluster.lose("beta")
        beta.heartbeats = True
    for state in (S.STARTING, S.RUNNING, S.EXITED):
        beta.tap.change("shop", "web", state, wall_ns=10**9, expected=state is not S.EXITED)
    if was_known:
        cluster.seconds(1)
        cluster.handle_input(beta.fetched())
    else:
        cluster.meet()
    cluster.seconds(3)
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_lost_repair_command_is_sent_again_in_the_next_epoch() -> None:
    web = ProcessRule(start_sequence=1, running_failure_strategy=F.RESTART_PROCESS)
    cluster = ManagedCluster({"shop:web": replace(web, addresses=("beta",))})
    cluster.execute_all()
    crash(cluster, "shop:web", "beta")
    assert cluster.pending() == ["start shop:web at beta"]
    cluster.drop_commands()
    for peer in cluster.peers.values():  # they have followed another master in the meantime
        peer.heartbeat = replace(peer.heartbeat, followed_epoch=5)
    cluster.seconds(3)
    vote = of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote
    assert vote is not None
    assert vote.epoch > 5
    for peer in cluster.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=vote)
    assert cluster.run_for(10) == ["start shop:web at beta"]
