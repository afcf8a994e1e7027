"""A host follows the `requires` and `schedule` of the release that it has loaded."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import pytest

from supvisors.core.reconciler.model import State
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    Failover,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.runs import LoadedRules
from tests.support.core.managed import ManagedCluster

TOGETHER = ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE, failover=Failover.TOGETHER)
SPREAD = ApplicationRule(1, failover=Failover.SPREAD)
SERVICE = ProcessRule(
    required=True,
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    has_failover=True,
)
WEB = replace(SERVICE, requires=(":cache",))
JOB = ProcessRule(has_failover=True, schedule="0 0 29 2 *")
NEW = {"web": LoadedRules(("shop:cache",)), "cache": LoadedRules()}
OLD = {"web": LoadedRules()}


def shop(
    rules: Mapping[str, ProcessRule],
    application: ApplicationRule,
    **hosts: Mapping[str, LoadedRules],
) -> ManagedCluster:
    cluster = ManagedCluster(rules, {"shop": application}, only=dict.fromkeys(rules, ()))
    for host, release in hosts.items():
        infos = [ProcessInfo("shop", name, S.STOPPED, rules=release[name]) for name in release]
        cluster.deliver(host, cluster.taps[host].add("shop", infos))
    return cluster


@pytest.mark.parametrize("application", [TOGETHER, SPREAD])
def test_an_entry_delays_only_the_release_that_has_it(application: ApplicationRule) -> None:
    cluster = shop({"shop:web": WEB, "shop:cache": SERVICE}, application, beta=NEW, gamma=OLD)
    cluster.answers["shop:cache"] = (S.STARTING,)
    assert cluster.run_for(2) == ["start shop:cache at beta"]
    assert cluster.why("shop:web").slots[0].state is State.WAITING
    cluster.report_states("shop:cache", "beta", S.RUNNING)
    assert cluster.run_for(2) == ["start shop:web at beta"]

    cluster.lose("beta")
    assert cluster.run_for(5) == ["start shop:web at gamma"]


def test_an_entry_of_another_release_does_not_excuse_liveness_failures() -> None:
    rules = {"shop:web": replace(WEB, addresses=("alpha",))}
    cluster = shop(rules, TOGETHER, alpha=OLD)
    assert cluster.run_for(2) == ["start shop:web at alpha"]
    assert not cluster.core.has_unmet_requires("shop:web")
    assert "requirement_unknown" not in [each.code for each in cluster.core.view().notices]


@pytest.mark.parametrize(
    ("beta", "gamma", "runs"),
    [
        ("* * * * *", "* * * * *", True),
        ("* * * * *", JOB.schedule, False),
        ("61 * * * *", "61 * * * *", False),
    ],
)
def test_a_job_follows_the_valid_schedule_of_its_hosts(beta: str, gamma: str, runs: bool) -> None:
    cluster = shop(
        {"shop:report": JOB},
        SPREAD,
        beta={"report": LoadedRules(schedule=beta)},
        gamma={"report": LoadedRules(schedule=gamma)},
    )
    assert bool(cluster.run_for(65)) is runs
