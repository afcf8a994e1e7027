"""Tests which problem explains a failure, and that every interface begins with that one."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.agent.handlers import perform
from supvisors.agent.handlers.queries import cluster_summary
from supvisors.cli.show.causes import awaiting_master, headline
from supvisors.core.explain.health import group_problems
from supvisors.core.protocol.messages import Absence
from supvisors.domain.model import AlarmState, AlarmStatus
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_SHUTDOWN
from supvisors.web.hooks.conditions import alarm_condition
from tests.support.agent.contexts import context_for
from tests.support.core.managed import ManagedCluster

DATABASE = "store:db"


def service(*requires: str) -> ProcessRule:
    return ProcessRule(
        start_sequence=1,
        required=True,
        addresses=("beta",),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        requires=requires,
    )


def status_of(cluster: ManagedCluster) -> Any:
    return perform(context_for(cluster.core.view(), cluster.core.rules), "get_status", [])


def causes(cluster: ManagedCluster) -> list[tuple[str, str]]:
    return [(each["id"], each.get("caused_by", "")) for each in status_of(cluster)["problems"]]


def alarm_text(cluster: ManagedCluster, application: str) -> str:
    summary = cluster_summary(cluster.core.brief_view(), cluster.core.rules, "")
    return alarm_condition(AlarmStatus(application, AlarmState.DOWN), summary).text


def with_failed_database(entry: str) -> ManagedCluster:
    """Return a cluster whose database keeps failing. Its clients come first in the alphabet."""
    clients = {"chain:calibrate": service(":decode"), "chain:decode": service(entry)}
    cluster = ManagedCluster({**clients, DATABASE: service()})
    cluster.execute_all()
    cluster.answers[DATABASE] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.report_states(DATABASE, "beta", S.EXITED, expected=False)
    cluster.run_for(20)
    return cluster


@pytest.mark.parametrize("entry", ["store", DATABASE])
def test_clients_that_wait_for_a_failed_database_belong_to_its_problem(entry: str) -> None:
    cluster = with_failed_database(entry)
    for name in ("chain:decode", "chain:calibrate"):
        cluster.report_states(name, "beta", S.EXITED, expected=False)
    cluster.run_for(3)

    status = status_of(cluster)
    assert [each["id"] for each in status["problems"]] == [f"process_failed:{DATABASE}"]
    assert status["problems"][0]["applications"] == ["chain", "store"]
    assert status["warnings"][0].startswith(DATABASE)
    assert headline(status, status).startswith(f"chain and store are down: {DATABASE} ")
    assert alarm_text(cluster, "chain").startswith(f"chain is down: {DATABASE} is down")


def test_client_that_has_failed_without_its_database_follows_it() -> None:
    client = replace(service("store"), running_failure_strategy=RunningFailureStrategy.CONTINUE)
    cluster = ManagedCluster({"chain:decode": client, DATABASE: replace(client, requires=())})
    cluster.execute_all()
    for name in (DATABASE, "chain:decode"):
        cluster.report_states(name, "beta", S.EXITED, expected=False)
    cluster.run_for(3)

    database = f"process_failed:{DATABASE}"
    assert causes(cluster) == [(database, ""), ("process_failed:chain:decode", database)]
    assert status_of(cluster)["warnings"][0].startswith(DATABASE)


def test_programs_that_fail_and_require_each_other_are_both_listed() -> None:
    cluster = ManagedCluster({"a:a": service(), "b:b": service()})
    cluster.execute_all()
    for name in ("a:a", "b:b"):
        cluster.answers[name] = (S.STARTING, S.BACKOFF, S.FATAL)
        cluster.report_states(name, "beta", S.EXITED, expected=False)
    cluster.run_for(20)

    view = cluster.core.view()
    a, b = view.findings
    cycle = a._replace(lacks=("b:b",)), b._replace(lacks=("a:a",))
    problems = group_problems(replace(view, findings=cycle))
    assert [(each.key, each.caused_by) for each in problems] == [
        ("process_failed:b:b", ""),
        ("process_failed:a:a", "process_failed:b:b"),
    ]


def shop_on_two_hosts() -> ManagedCluster:
    """Return a cluster with the required shop:db on gamma, and the optional shop:web on beta."""
    web = replace(service(), required=False, addresses=("beta", "alpha"), start_sequence=2)
    cluster = ManagedCluster({"shop:db": replace(service(), addresses=("gamma",)), "shop:web": web})
    assert cluster.execute_all() == ["start shop:db at gamma", "start shop:web at beta"]
    return cluster


def restart_database_slowly(cluster: ManagedCluster) -> None:
    cluster.answers["shop:db"] = (S.STARTING,)
    cluster.report_states("shop:db", "gamma", S.EXITED, expected=False)
    cluster.run_for(1)


def test_stalled_supervisord_explains_a_restart_in_its_application() -> None:
    cluster = shop_on_two_hosts()
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, stall="it is stopped")
    restart_database_slowly(cluster)

    stall = "supervisord_died:beta"
    assert causes(cluster) == [(stall, ""), ("process_failed:shop:db", stall)]
    status = status_of(cluster)
    assert headline(status, status) == "shop is down: the supervisord on beta does not respond."


def test_lost_host_explains_a_restart_during_its_failover() -> None:
    cluster = shop_on_two_hosts()
    cluster.answers["shop:web"] = (S.STARTING,)
    cluster.lose("beta")
    restart_database_slowly(cluster)

    assert causes(cluster) == [("host_down:beta", ""), ("process_failed:shop:db", "host_down:beta")]
    assert alarm_text(cluster, "shop").startswith("shop is down: beta stopped responding; moving")


def test_shutdown_explains_a_process_that_has_stopped_with_its_host() -> None:
    cluster = shop_on_two_hosts()
    cluster.report_states("shop:db", "gamma", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    absence = Absence("gamma", True, 1, "gamma")
    cluster.handle_input(
        cluster.peers["gamma"].ticked(1, leaving="supervisord", absences=(absence,))
    )
    cluster.lose("gamma")

    assert causes(cluster) == [
        ("host_down:gamma", ""),
        ("process_failed:shop:db", "host_down:gamma"),
    ]
    assert alarm_text(cluster, "shop").startswith("shop is down: gamma was shut down; ")


def test_missing_master_explains_only_the_processes_that_have_not_failed() -> None:
    local = replace(service(), addresses=("alpha",))
    later = replace(local, start_sequence=2)
    cluster = ManagedCluster({"a:crashed": local, "b:slow": local, "b:unstarted": later})
    cluster.answers["b:slow"] = (S.STARTING,)
    cluster.execute_all()
    cluster.lose("beta")
    cluster.lose("gamma")
    cluster.report_states("b:slow", "alpha", S.RUNNING)
    cluster.report_states("a:crashed", "alpha", S.EXITED, expected=False)
    cluster.run_for(10)

    assert ("process_failed:a:crashed", "") in causes(cluster)
    assert ("process_failed:b:unstarted", "no_master") in causes(cluster)
    assert awaiting_master(status_of(cluster)) == ["b:unstarted"]
