"""The order in which a drain or a `move` takes programs that require each other."""

from __future__ import annotations

import cProfile
import pstats
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import accumulate
from typing import Any

import pytest

from supvisors.core.reconciler.model import State
from supvisors.core.reconciler.move_order import MOVES_MAX
from supvisors.domain.model import ProcessState as S
from supvisors.domain.model import application_of
from supvisors.domain.process_info import DEFAULT_TIMING
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    Failover,
    ProcessRule,
    RunningFailureStrategy,
)
from tests.support.core.commands import command_for, preview
from tests.support.core.managed import ManagedCluster

TOGETHER = ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE, failover=Failover.TOGETHER)
SPREAD = ApplicationRule(1, failover=Failover.SPREAD)
KINDS = pytest.mark.parametrize(
    "kind", [TOGETHER, SPREAD, ApplicationRule(1)], ids=["together", "spread", "classic"]
)


def service(*requires: str, **options: Any) -> ProcessRule:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta", "gamma"),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        requires=requires,
    )
    return replace(rule, **options)


def running(
    rules: Mapping[str, ProcessRule], kind: ApplicationRule = TOGETHER, slow: tuple[str, ...] = ()
) -> ManagedCluster:
    """Return a cluster that has started the programs. The `slow` ones may take an hour to stop."""
    has_failover = kind.failover is not None
    rules = {name: replace(rule, has_failover=has_failover) for name, rule in rules.items()}
    cluster = ManagedCluster(rules, {application_of(name): kind for name in rules}, waits=True)
    for peer in cluster.peers.values():
        for key, info in peer.tap.known.items():
            if info.namespec in slow:
                timing = replace(DEFAULT_TIMING, stopwaitsecs=3600)
                peer.tap.known[key] = replace(info, timing=timing)
    cluster.meet()
    cluster.run_for(2)
    return cluster


def drain(cluster: ManagedCluster) -> list[str]:
    """Drain beta, check that the preview was right, and return the starts and stops."""
    outcome = preview(cluster.core, command_for("drain", ("beta",)))
    request = cluster.ask_master("drain", "beta")
    done = cluster.run_for(2)

    assert [f"{each.action} {each.namespec} at {each.address}" for each in outcome.commands] == done
    response = cluster.response(request)
    assert response is not None
    assert bool(response.fault) == bool(outcome.problems)
    return done


def stops(*names: str) -> list[str]:
    return [f"stop {name} at beta" for name in names]


def starts(*names: str) -> list[str]:
    return [f"start {name} at gamma" for name in names]


@KINDS
@pytest.mark.parametrize("client", ["shop:web", "zoo:web"])
@pytest.mark.parametrize("entry", ["store", "store:db"])
def test_drain_stops_a_client_first_and_starts_it_last(
    kind: ApplicationRule, client: str, entry: str
) -> None:
    cluster = running({client: service(entry), "store:db": service()}, kind)
    assert drain(cluster) == stops(client, "store:db") + starts("store:db", client)


@KINDS
def test_drain_follows_requires_within_and_between_applications(kind: ApplicationRule) -> None:
    rules = {
        "a:store": service(),
        "b:ingest": service("a"),
        "c:decode": service("a", "b"),
        "c:calibrate": service("a", "b", ":decode"),
    }
    assert drain(running(rules, kind)) == stops(*reversed(rules)) + starts(*rules)


@KINDS
def test_move_stops_a_client_that_it_names_first(kind: ApplicationRule) -> None:
    cluster = running({"store:db": service(), "zoo:web": service("store")}, kind)
    cluster.ask_master("move", "store:db", "zoo:web", address="gamma")
    assert cluster.run_for(2) == stops("zoo:web", "store:db") + starts("store:db", "zoo:web")


def test_move_leaves_a_client_alone_that_it_does_not_name() -> None:
    cluster = running({"store:db": service(), "zoo:web": service("store")})
    cluster.ask_master("move", "store:db", address="gamma")
    assert cluster.run_for(2) == stops("store:db") + starts("store:db")


def test_unrelated_chains_move_together_and_each_keeps_its_order() -> None:
    rules = {"a:db": service(), "m:mail": service("x"), "x:relay": service(), "z:web": service("a")}
    cluster = running(rules)
    cluster.ask_master("drain", "beta")
    done = cluster.run_for(2)
    assert done[:2] == stops("m:mail", "z:web")
    for client, entry in (("z:web", "a:db"), ("m:mail", "x:relay")):
        own = [each for each in done if each.split()[1] in (client, entry)]
        assert own == stops(client, entry) + starts(entry, client)


@KINDS
def test_unrelated_applications_move_together_up_to_a_limit(kind: ApplicationRule) -> None:
    names = [f"app{number:02}:web" for number in range(MOVES_MAX + 3)]
    cluster = running(dict.fromkeys(names, service()), kind)
    cluster.ask_master("drain", "beta")

    down = list(accumulate(1 if each.startswith("stop") else -1 for each in cluster.run_for(3)))
    assert max(down) == MOVES_MAX
    assert {cluster.where(name) for name in names} == {("gamma",)}


def test_slow_application_does_not_hold_up_those_that_wait_for_the_limit() -> None:
    slow, *others = [f"app{number:02}:web" for number in range(MOVES_MAX + 3)]
    cluster = running(dict.fromkeys([slow, *others], service()), slow=(slow,))
    cluster.mute.add(slow)
    cluster.ask_master("drain", "beta")
    cluster.run_for(3)
    assert {cluster.where(name) for name in others} == {("gamma",)}


@KINDS
def test_applications_that_need_room_do_not_stop_for_the_same_room(kind: ApplicationRule) -> None:
    rules = dict.fromkeys(("a:web", "b:web"), service(expected_loading=40))
    cluster = running(
        rules | {"base:load": service(addresses=("gamma",), expected_loading=40)}, kind
    )
    assert drain(cluster) == stops("a:web") + starts("a:web")


def test_applications_with_different_start_sequences_move_in_turn() -> None:
    rules = {"db:db": service(), "shop:web": service()}
    cluster = ManagedCluster(rules, {"shop": ApplicationRule(2)})
    cluster.run_for(2)
    assert drain(cluster) == [
        *stops("db:db"),
        *starts("db:db"),
        *stops("shop:web"),
        *starts("shop:web"),
    ]


def test_application_that_fails_on_its_new_host_returns_while_the_others_stay() -> None:
    cluster = running(dict.fromkeys(("a:web", "b:web", "c:web"), service(required=True)))
    cluster.answers["b:web at gamma"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.ask_master("drain", "beta")
    cluster.run_for(5)
    assert [cluster.where(f"{name}:web") for name in "abc"] == [("gamma",), ("beta",), ("gamma",)]


def test_drained_host_to_which_an_application_has_returned_is_reported_until_the_undrain() -> None:
    def warnings() -> list[str]:
        return [each.title for each in cluster.core.view().notices if each.code == "drain_failed"]

    cluster = running(dict.fromkeys(("a:web", "b:web"), service(required=True)))
    cluster.answers["b:web at gamma"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.ask_master("drain", "beta")
    assert warnings() == []

    cluster.run_for(5)
    cluster.run_for(700)
    assert warnings() == ["beta is drained, but runs b again after a failed move"]

    cluster.ask_master("undrain", "beta")
    assert warnings() == []


def test_client_moves_alone_if_its_entry_fits_nowhere_else() -> None:
    cluster = running({"shop:web": service("store"), "store:db": service(addresses=("beta",))})
    assert drain(cluster) == stops("shop:web") + starts("shop:web")


def test_entry_moves_if_its_client_fits_nowhere_else() -> None:
    cluster = running({"shop:web": service("store", addresses=("beta",)), "store:db": service()})
    assert drain(cluster) == stops("store:db") + starts("store:db")


@KINDS
def test_client_returns_if_its_entry_has_taken_the_only_room(kind: ApplicationRule) -> None:
    rules = {
        "base:load": service(addresses=("gamma",), expected_loading=40),
        "shop:web": service("store", expected_loading=40),
        "store:db": service(expected_loading=40),
    }
    cluster = running(rules, kind)
    cluster.ask_master("drain", "beta")
    cluster.run_for(5)
    assert {cluster.where("shop:web"), cluster.where("store:db")} == {("beta",), ("gamma",)}


def test_slow_worker_returns_if_a_client_has_taken_the_room_of_its_application() -> None:
    rules = {
        "base:load": service(addresses=("gamma",), expected_loading=40),
        "shop:cache": service(expected_loading=40),
        "shop:web": service("store:db"),
        "store:db": service(expected_loading=40),
        "store:worker": service(),
    }
    cluster = running(rules, slow=("store:worker",))
    request = cluster.ask_master("drain", "beta")
    cluster.run_for(5)
    assert all(map(cluster.where, rules))
    response = cluster.response(request)
    assert response is not None
    assert response.fault


def test_client_starts_when_its_entry_has_returned_from_a_failed_drain() -> None:
    cluster = running({"shop:web": service("store"), "store:db": service()})
    cluster.answers["store:db at gamma"] = (S.STARTING, S.BACKOFF, S.FATAL)
    request = cluster.ask_master("drain", "beta")
    assert cluster.run_for(5)[-2:] == ["start store:db at beta", "start shop:web at gamma"]
    response = cluster.response(request)
    assert response is not None
    assert response.fault


def test_undrain_starts_a_client_that_waits_for_its_entry_to_move() -> None:
    cluster = running({"a:web": service("store"), "b:web": service("store"), "store:db": service()})
    cluster.mute.add("b:web")
    cluster.ask_master("drain", "beta")
    assert cluster.run_for(2) == stops("a:web")
    assert cluster.why("a:web").slots[0].state is State.WAITING
    assert any("a:web requires store" in plan.why for plan in cluster.core.view().plans)

    cluster.ask_master("undrain", "beta")
    assert cluster.run_for(2) == ["start a:web at beta"]


@pytest.mark.parametrize(
    ("kind", "web", "worker"),
    [
        (TOGETHER, "shop:web", "zoo:worker"),
        (TOGETHER, "shop:web", "shop:worker"),
        (SPREAD, "shop:web", "shop:worker"),
    ],
)
def test_quick_client_serves_until_a_slow_one_has_stopped(
    kind: ApplicationRule, web: str, worker: str
) -> None:
    rules = {web: service("store"), worker: service("store"), "store:db": service()}
    cluster = running(rules | {"a:web": service("store")}, kind, slow=(worker, "store:db"))
    cluster.ask_master("drain", "beta")
    assert cluster.pending() == stops(worker)

    done = cluster.run_for(2)
    assert done[:5] == stops(worker, "a:web", web, "store:db") + starts("store:db")
    assert sorted(done[5:]) == starts("a:web", web, worker)


def test_client_serves_while_a_slow_worker_of_its_entry_stops() -> None:
    rules = {"shop:web": service("store:db"), "store:db": service(), "store:worker": service()}
    cluster = running(rules, slow=("store:worker",))
    cluster.ask_master("drain", "beta")
    assert cluster.pending() == stops("store:worker")
    assert cluster.run_for(2)[:3] == stops("store:worker", "shop:web", "store:db")


def test_client_serves_while_its_entry_waits_for_a_scheduled_job() -> None:
    job = service(start_sequence=0, schedule="0 0 1 1 *")
    cluster = running({"shop:web": service("store"), "store:db": service(), "store:backup": job})
    cluster.ask_master("start_process", "store:backup")
    assert cluster.run_for(2) == ["start store:backup at beta"]

    cluster.ask_master("drain", "beta")
    assert cluster.run_for(30) == []
    cluster.report_states("store:backup", "beta", S.EXITED)
    assert cluster.run_for(2) == stops("shop:web", "store:db") + starts("store:db", "shop:web")


def test_client_does_not_wait_for_a_replica_of_its_entry() -> None:
    cluster = running({"shop:web": service("store"), "store:db": service(single=False)}, SPREAD)
    assert drain(cluster) == stops("shop:web") + starts("shop:web")


def test_applications_that_require_each_other_move_one_after_the_other() -> None:
    rules = {"a:db": service(), "a:web": service("b:db"), "b:db": service()}
    cluster = running(rules | {"b:web": service("a:db")})
    drain(cluster)
    assert {cluster.where(name) for name in (*rules, "b:web")} == {("gamma",)}


def _reconciliations(work: Callable[[], object]) -> int:
    """Return how often some work calls `reconcile()`."""
    profile = cProfile.Profile()
    profile.runcall(work)
    calls = pstats.Stats(profile).get_stats_profile().func_profiles
    return int(calls["reconcile"].ncalls)


def _databases_with_workers(count: int) -> ManagedCluster:
    rules = {f"g{n}:db": service() for n in range(count)}
    return running(rules | {f"g{n}:worker": service(":db") for n in range(count)})


@pytest.mark.slow
def test_cost_of_a_preview_is_linear_in_the_number_of_applications() -> None:
    def cost(count: int) -> int:
        core = _databases_with_workers(count).core
        return _reconciliations(lambda: preview(core, command_for("drain", ("beta",))))

    assert cost(12) <= 7 * cost(2)


@pytest.mark.slow
def test_cost_of_a_drain_is_linear_in_the_number_of_clients() -> None:
    def cost(count: int) -> int:
        clients = {f"g{n}:web": service("store") for n in range(count)}
        cluster = running(clients | {"store:db": service()})
        return _reconciliations(lambda: (cluster.ask_master("drain", "beta"), cluster.run_for(1)))

    assert cost(40) <= 9 * cost(5)


def test_drain_is_accepted_after_a_few_evaluations_of_each_application() -> None:
    cluster = _databases_with_workers(4)
    assert _reconciliations(lambda: cluster.ask_master("drain", "beta")) <= 8 * 4


def test_prediction_of_an_application_with_its_own_entries_serves_as_its_evaluation() -> None:
    cluster = _databases_with_workers(1)
    assert _reconciliations(lambda: cluster.report_states("g0:worker", "beta", S.STOPPING)) == 2
