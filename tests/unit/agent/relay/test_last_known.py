"""Tests what a member publishes while its feed lacks the reports of some hosts."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import pytest

from supvisors.agent.relay.messages import FeedItem, decode, encode_item
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.core.protocol.outputs import EventOutput, Publish
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    Body,
    HealthState,
    HealthStatus,
    ProcessState,
    ProcessStatus,
)
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.agent.relay import RelayCluster, run_scenario
from tests.support.core.fixed_rules import FixedRules
from tests.support.journal.harness import until

RULES = FixedRules(
    {
        "shop:db": ProcessRule(required=True),
        "shop:web": ProcessRule(required=True),
        "shop:pinned": ProcessRule(addresses=("m",)),
    },
    {"shop": ApplicationRule(1)},
)
SHOP = ApplicationStatus("shop", ApplicationState.RUNNING)
SHOP_STOPPED = ApplicationStatus("shop", ApplicationState.STOPPED)


def host(name: str, state: AddressState = AddressState.RUNNING) -> AddressStatus:
    return AddressStatus(name, state)


def running(name: str, *hosts: str) -> ProcessStatus:
    return ProcessStatus("shop", name, ProcessState.RUNNING, True, 10, hosts)


def ended(name: str, state: ProcessState = ProcessState.STOPPED, at_s: int = 0) -> ProcessStatus:
    return ProcessStatus("shop", name, state, True, at_s)


def send(mirror: ClusterMirror, *bodies: Body, ends_snapshot: bool = False) -> list[Body]:
    """Pass a batch of a partial feed to the mirror, and return what is published."""
    outputs: list[EventOutput] = []
    for body in bodies:
        outputs += mirror.apply(decode(encode_item(Publish(body)), FeedItem))
    return published([*outputs, *mirror.end_batch(ends_snapshot=ends_snapshot, is_partial=True)])


def published(outputs: Iterable[EventOutput]) -> list[Body]:
    return [each.body for each in outputs if isinstance(each, Publish)]


def alone(known: Iterable[Body], *own: Body) -> tuple[ClusterMirror, list[Body]]:
    previous = ClusterMirror("m", lambda: RULES, None)
    previous.begin_snapshot(is_partial=False, is_own=False)
    for body in known:
        previous.apply(decode(encode_item(Publish(body)), FeedItem))
    previous.end_batch(ends_snapshot=True, is_partial=False)
    mirror = ClusterMirror("m", lambda: RULES, previous.to_save())
    mirror.begin_snapshot(is_partial=True, is_own=True)
    return mirror, send(mirror, host("m"), *own, ends_snapshot=True)


@pytest.mark.parametrize(
    ("known", "own", "shown"),
    [
        (running("db", "far"), ended("db"), running("db", "far")),
        (running("db", "far"), running("db", "m"), running("db", "far", "m")),
        (running("db", "far", "m"), ended("db"), running("db", "far")),
        (running("db", "m"), ended("db", at_s=20), ended("db", at_s=20)),
        (ended("db", ProcessState.FATAL, 10), ended("db"), ended("db", ProcessState.FATAL, 10)),
        (ended("db"), ended("db", ProcessState.FATAL, 20), ended("db", ProcessState.FATAL, 20)),
        (None, ended("db"), ended("db", ProcessState.UNKNOWN)),
        (None, running("db", "m"), running("db", "m")),
        (None, ended("pinned"), ended("pinned")),
    ],
)
def test_a_process_combines_the_local_and_the_last_known_state(
    known: ProcessStatus | None, own: ProcessStatus, shown: ProcessStatus
) -> None:
    _, bodies = alone([known] if known else [], own)
    assert [body for body in bodies if isinstance(body, ProcessStatus)] == [shown]


def test_an_application_that_may_run_elsewhere_is_not_published_as_stopped() -> None:
    mirror, bodies = alone([], ended("db"), ended("web"), SHOP_STOPPED)
    assert SHOP_STOPPED not in bodies
    assert send(mirror, running("web", "m")) == [running("web", "m"), SHOP]


def test_local_process_failure_updates_the_last_known_application_status() -> None:
    known: list[Body] = [running("db", "far"), running("web", "m"), SHOP]
    failed = ApplicationStatus("shop", ApplicationState.RUNNING, major_failure=True)
    mirror, bodies = alone(known, ended("db"), running("web", "m"), failed)
    assert SHOP in bodies
    crash = ended("web", ProcessState.FATAL, 20)
    assert send(mirror, crash, SHOP_STOPPED) == [crash, failed]


@pytest.mark.slow
def test_partial_state_from_a_starting_director_does_not_show_a_program_as_stopped(
    tmp_path: Path,
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        def publish_all(director: str, *bodies: Body) -> None:
            cluster.sources[director].publish_all(*map(Publish, bodies))

        publish_all("d1", host("far"), running("db", "far"))
        await cluster.follow("d1")
        cluster.outputs_seen.clear()
        d2 = cluster.sources["d2"]
        d2.is_partial = True
        publish_all("d2", host("far", AddressState.UNKNOWN), ended("db"), SHOP_STOPPED)
        await cluster.follow("d2")
        assert published(cluster.outputs_seen) == [host("far", AddressState.SILENT)]
        publish_all("d2", running("db", "far"), SHOP, host("far"))
        await until(lambda: len(cluster.outputs_seen) > 1)
        assert published(cluster.outputs_seen[1:]) == [host("far")]
        # Once the director has all reports, its state also applies to a silent host.
        lost = ended("db", ProcessState.FATAL, 20), SHOP_STOPPED, host("far", AddressState.SILENT)
        d2.is_partial = False
        publish_all("d2", *lost)
        await until(lambda: len(cluster.outputs_seen) >= 2 + len(lost))
        assert set(published(cluster.outputs_seen[2:])) == set(lost)

    run_scenario(scenario, tmp_path)


def test_health_on_other_hosts_is_last_known_and_local_health_is_current() -> None:
    far = HealthStatus("shop", "db", "far", HealthState.READY)
    stale = HealthStatus("shop", "web", "m", HealthState.WAITING)
    known: list[Body] = [running("db", "far"), running("web", "m"), far, stale, SHOP]
    mirror, bodies = alone(known, ended("db"), running("web", "m"), SHOP)
    assert [body for body in bodies if isinstance(body, HealthStatus)] == [far]
    late = HealthStatus("shop", "web", "m", HealthState.LATE)
    failed = ApplicationStatus("shop", ApplicationState.RUNNING, major_failure=True)
    assert send(mirror, late) == [late, failed]
    assert send(mirror, late.cleared()) == [late.cleared(), SHOP]


def test_health_that_a_new_director_lacks_is_published_as_none() -> None:
    far = HealthStatus("shop", "db", "far", HealthState.UNHEALTHY, "liveness")
    mirror, _ = alone([running("db", "far"), far])
    mirror.begin_snapshot(is_partial=False, is_own=False)
    assert far.cleared() in published(mirror.end_batch(ends_snapshot=True, is_partial=False))
    assert mirror.last_known() == []


def test_a_process_that_was_down_in_a_healthy_application_does_not_become_a_failure() -> None:
    known: list[Body] = [running("db", "far"), ended("web"), ended("pinned"), SHOP]
    _, bodies = alone(known, ended("db"), ended("web"), running("pinned", "m"))
    assert [body for body in bodies if isinstance(body, ApplicationStatus)] == [SHOP]
