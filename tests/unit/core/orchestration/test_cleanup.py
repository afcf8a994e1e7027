"""The records of removed programs are deleted, but a stop holds while its program may return."""

from __future__ import annotations

import pytest

from supvisors.core.orchestration.cleanup import MISSING_S, PERIOD_S
from supvisors.core.protocol.inputs import ReportsChanged
from supvisors.core.protocol.records import Key
from supvisors.core.replication import replica
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import ProgramReport
from tests.support.core.executing import ExecutingCluster

HOSTS = ("alpha", "beta", "gamma")
WEB = "shop:web"
LONG_S = round(MISSING_S + 2 * PERIOD_S + 5)


def make_cluster(
    *, is_star: bool = False, has_patterns: bool = True, single: bool = True
) -> ExecutingCluster:
    """Return three hosts, of which gamma runs `WEB`. In a star, gamma is a member."""
    rule = ProcessRule(start_sequence=1, addresses=("gamma",), single=single)
    directors = ["alpha"] * is_star
    cluster = ExecutingCluster(
        *HOSTS, rules={WEB: rule}, is_star=is_star, directors=directors, has_patterns=has_patterns
    )
    cluster.seconds(3)
    assert cluster.where(WEB) == ["gamma"]
    return cluster


def stop(cluster: ExecutingCluster) -> None:
    cluster.request("alpha", "stop_application", "shop")
    cluster.request("alpha", "disable", WEB)
    cluster.seconds(2)
    assert cluster.where(WEB) == []


def remove(cluster: ExecutingCluster, *hosts: str) -> None:
    for host in hosts or HOSTS:
        cluster.handle_input(host, cluster.nodes[host].tap.remove("shop"))


def add(cluster: ExecutingCluster, *hosts: str) -> None:
    infos = [ProcessInfo("shop", "web", S.STOPPED)]
    for host in hosts or HOSTS:
        cluster.handle_input(host, cluster.nodes[host].tap.add("shop", infos))
    cluster.seconds(5)


def records(cluster: ExecutingCluster, host: str = "alpha") -> list[Key]:
    return sorted(key for key in cluster.nodes[host].core.table.stored if key[1])


@pytest.mark.slow
@pytest.mark.parametrize("single", [True, False])
@pytest.mark.parametrize("is_star", [False, True])
def test_removed_program_is_forgotten_and_starts_like_a_new_one(
    is_star: bool, single: bool
) -> None:
    cluster = make_cluster(is_star=is_star, single=single)
    stop(cluster)
    assert len(records(cluster)) >= 3
    remove(cluster)
    cluster.seconds(LONG_S)
    assert [records(cluster, host) for host in HOSTS] == [[], [], []]
    cluster.start("alpha" if is_star else "beta")  # it receives the hosts' old reports again
    cluster.seconds(10)
    assert records(cluster) == []
    add(cluster)
    assert cluster.where(WEB) == ["gamma"]


@pytest.mark.slow
def test_director_that_receives_a_whole_table_does_not_bring_a_deleted_stop_back(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(replica, "HISTORY_SIZE_MAX", 0)
    cluster = make_cluster()
    stop(cluster)
    remove(cluster)
    cluster.nodes["beta"].receives_table = False
    cluster.seconds(LONG_S)
    add(cluster)
    assert ("desired", "shop", "") in records(cluster, "beta")
    cluster.nodes["beta"].receives_table = True
    cluster.seconds(10)
    assert records(cluster, "beta") == records(cluster)
    assert cluster.where(WEB) == ["gamma"]


@pytest.mark.slow
@pytest.mark.parametrize("is_star", [False, True])
def test_stop_holds_through_repeated_updates(is_star: bool) -> None:
    cluster = make_cluster(is_star=is_star)
    stop(cluster)
    for _ in range(3):
        remove(cluster)
        cluster.seconds(round(MISSING_S) - 5)
        add(cluster)
    assert cluster.where(WEB) == []


@pytest.mark.slow
def test_stop_holds_while_a_host_that_may_have_the_program_is_off() -> None:
    cluster = make_cluster()
    stop(cluster)
    remove(cluster)  # the update of gamma is interrupted
    cluster.nodes["gamma"].is_up = False
    cluster.seconds(2 * LONG_S)
    cluster.start("gamma")
    cluster.seconds(round(MISSING_S) - 10)
    add(cluster)
    assert cluster.where(WEB) == []


@pytest.mark.slow
def test_host_that_is_often_silent_only_delays_the_deletion() -> None:
    cluster = make_cluster()
    remove(cluster)
    for _ in range(4):
        cluster.seconds(60)
        cluster.nodes["beta"].is_up = False
        cluster.seconds(8)
        cluster.nodes["beta"].is_up = True
    assert records(cluster) == []


@pytest.mark.slow
def test_stop_holds_while_the_rules_name_the_missing_application() -> None:
    cluster = make_cluster(has_patterns=False)
    stop(cluster)
    remove(cluster)
    cluster.seconds(2 * LONG_S)
    add(cluster)
    assert cluster.where(WEB) == []


@pytest.mark.slow
def test_application_stays_stopped_after_the_host_whose_loss_stopped_it_is_removed() -> None:
    strategy = RunningFailureStrategy.STOP_APPLICATION
    db = ProcessRule(start_sequence=1, addresses=("gamma",), running_failure_strategy=strategy)
    cluster = ExecutingCluster(*HOSTS, rules={"shop:db": db, WEB: ProcessRule(start_sequence=2)})
    cluster.seconds(3)
    remove(cluster, "alpha", "beta")
    add(cluster, "alpha", "beta")
    assert cluster.where(WEB) == ["alpha"]
    cluster.nodes["gamma"].is_up = False
    cluster.seconds(10)
    assert cluster.remove("alpha", "gamma") == ""
    cluster.seconds(LONG_S)
    assert cluster.where(WEB) == []


def test_directors_drop_a_report_that_its_host_has_forgotten() -> None:
    cluster = make_cluster()
    remove(cluster)
    tap = cluster.nodes["gamma"].tap
    forgotten = ReportsChanged("gamma", tap.boot, tap.next(), (ProgramReport(WEB),))
    cluster.handle_input("gamma", forgotten)
    snapshot = cluster.nodes["alpha"].core.peer_list("gamma")
    assert snapshot is not None
    assert snapshot.reports == ()
