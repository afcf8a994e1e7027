"""Tests `scale` together with other commands, updates, failures and backups."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.explain.health import assess_health
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import ApplicationStatus, HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster
from tests.support.core.steps import restore, succeed
from tests.support.messages import assert_mentions

#: The alphabetical order differs from that of the indexes.
NAMES = [f"shop:w{number}" for number in range(8, 14)]
RULE = ProcessRule(
    required=True, start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)


def install(cluster: ManagedCluster, host: str, numprocs: int, first: int = 0) -> None:
    infos = [
        ProcessInfo("shop", name.removeprefix("shop:"), S.STOPPED, index=index, program="w")
        for index, name in enumerate(NAMES[first : first + numprocs])
    ]
    cluster.deliver(host, cluster.taps[host].add("shop", infos))


def shop(rule: ProcessRule = RULE, formula: str = "") -> ManagedCluster:
    """Return a cluster in which beta and gamma have four workers, scaled to two."""
    rules = dict.fromkeys(NAMES, rule) | {"front:web": ProcessRule(requires=("shop",))}
    applications = {"shop": ApplicationRule(1, operational_status=formula)}
    cluster = ManagedCluster(rules, applications, only=dict.fromkeys(NAMES, ()))
    install(cluster, "beta", 4)
    install(cluster, "gamma", 4)
    cluster.run_for(1)
    scale(cluster, 2)
    return cluster


def scale(cluster: ManagedCluster, count: int) -> list[str]:
    return succeed(cluster, "scale", "shop:w", count=count)


def running(cluster: ManagedCluster) -> list[str]:
    return [name for name in NAMES if cluster.core.why(name) and cluster.where(name)]


def test_rolling_restart_responds_after_a_scale_has_stopped_all_that_it_restarts() -> None:
    cluster = shop()
    cluster.ask_master("disable", NAMES[0])
    request = cluster.ask_master("rolling_restart", *NAMES[:2])
    cluster.ask_master("scale", "shop:w", count=1)
    cluster.run_for(2)
    response = cluster.response(request)
    assert response is not None
    assert_mentions(response.text, NAMES[0], "disabled")


@pytest.mark.slow
@pytest.mark.parametrize("formula", ["", "all('w.*')"])
@pytest.mark.parametrize("single", [True, False])
def test_scaling_never_publishes_a_failure(single: bool, formula: str) -> None:
    cluster = shop(replace(RULE, single=single), formula)
    cluster.outputs.clear()
    # The formula is rightly false until the first worker runs.
    for count in (4, 1, 3, 0) if formula else (4, 1, 3, 0, 2):
        scale(cluster, count)
        assert running(cluster) == NAMES[:count]
        assert assess_health(cluster.core.view()).cluster is HealthLevel.HEALTHY
    bodies = [each.body for each in cluster.outputs if isinstance(each, Publish)]
    statuses = [each for each in bodies if isinstance(each, ApplicationStatus)]
    assert statuses
    assert not any(each.major_failure or each.minor_failure for each in statuses)


def test_replica_for_which_no_host_is_left_is_a_failure_only_until_it_is_scaled_away() -> None:
    cluster = shop(replace(RULE, single=False, addresses=("@", "beta", "gamma")))

    def has_failure() -> bool:
        (status,) = (s for s in cluster.core.view().applications if s.application_name == "shop")
        return status.major_failure or status.minor_failure

    assert running(cluster) == NAMES[:2]
    assert not has_failure()
    cluster.ask_master("scale", "shop:w", count=3)
    cluster.run_for(2)
    assert has_failure()


@pytest.mark.parametrize(
    ("action", "names"),
    [
        ("start_application", ["shop"]),
        ("restart_application", ["shop"]),
        ("restart_sequence", []),
        ("start_process", NAMES[:4]),
        ("restart_process", NAMES[:4]),
    ],
)
def test_a_count_given_while_stopped_applies_to_the_next_start(
    action: str, names: list[str]
) -> None:
    cluster = shop()
    succeed(cluster, "stop_application", "shop")
    assert scale(cluster, 3) == []
    succeed(cluster, action, *names)
    assert running(cluster) == NAMES[:3]
    assert scale(cluster, 4) == ["start shop:w11 at beta"]


def test_scale_and_disable_are_independent() -> None:
    cluster = shop()
    succeed(cluster, "disable", *NAMES[2:4])
    assert scale(cluster, 3) == []
    assert succeed(cluster, "enable", *NAMES[2:4]) == ["start shop:w10 at beta"]


def test_the_count_survives_a_failover_and_blocks_no_dependent() -> None:
    cluster = shop()
    cluster.lose("beta")
    assert cluster.run_for(2) == ["start shop:w8 at gamma", "start shop:w9 at gamma"]
    assert succeed(cluster, "start_process", "front:web") == ["start front:web at alpha"]


def test_the_count_applies_to_processes_that_one_host_adds_later() -> None:
    cluster = shop()
    install(cluster, "alpha", 6)
    assert cluster.run_for(2) == []
    scale(cluster, 5)
    assert running(cluster) == NAMES[:5]


@pytest.mark.slow
def test_the_count_follows_a_change_of_numprocs_start() -> None:
    cluster = shop()
    for first in (1, 0):
        succeed(cluster, "stop_application", "shop")
        for host in ("beta", "gamma"):
            cluster.deliver(host, cluster.taps[host].remove("shop"))
            install(cluster, host, 4, first)
            cluster.run_for(1)
        succeed(cluster, "start_application", "shop")
        assert running(cluster) == NAMES[first : first + 2]


@pytest.mark.slow
def test_a_backup_restores_the_count_unless_it_was_changed_since() -> None:
    lost = shop()
    lost.seconds(5)
    scale(lost, 1)
    desired = lost.core.backups.make().desired
    cluster = shop()
    restore(cluster, desired=desired)
    cluster.run_for(1)
    assert running(cluster) == NAMES[:1]
    scale(cluster, 3)
    restore(cluster, desired=desired)
    cluster.run_for(1)
    assert running(cluster) == NAMES[:3]


def test_a_program_that_loses_its_rules_is_no_longer_limited() -> None:
    cluster = shop()
    cluster.apply_rules(FixedRules({}, {}))
    assert succeed(cluster, "start_process", NAMES[3]) == ["start shop:w11 at beta"]
