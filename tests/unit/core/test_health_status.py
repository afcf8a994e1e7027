"""Tests the health that the core derives from the hosts' reports, and publishes."""

from __future__ import annotations

import pytest

from supvisors.agent.handlers.queries import metrics
from supvisors.core import Core
from supvisors.core.protocol.inputs import Input
from supvisors.domain.model import ApplicationStatus, Body, HealthStatus
from supvisors.domain.model import HealthState as H
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule
from supvisors.wire import header_of
from tests.support.core.notices import assert_only_warning
from tests.support.core.stage import changed, stage
from tests.support.core.taps import as_received, bodies, started, tap

WEB = "shop:web"


def publish(core: Core, input_: Input) -> list[Body]:
    return bodies(core.handle(0.0, as_received("alpha", input_)))


def flags(core: Core) -> tuple[bool, bool]:
    (shop,) = core.view().applications
    return shop.major_failure, shop.minor_failure


@pytest.mark.parametrize("host", ["alpha", "beta"])
@pytest.mark.parametrize("state", [H.LATE, H.UNHEALTHY])
@pytest.mark.parametrize("required", [True, False])
def test_failed_check_is_a_failure_of_the_application(host: str, state: H, required: bool) -> None:
    taps = {name: tap(name, web="STOPPED") for name in ("alpha", "beta")}
    core = started(*taps.values(), rules={WEB: ProcessRule(required=required)})
    publish(core, taps[host].change("shop", "web", S.RUNNING))
    publish(core, taps[host].health(WEB, H.WAITING))
    assert flags(core) == (False, False)
    last = publish(core, taps[host].health(WEB, state))[-1]
    assert isinstance(last, ApplicationStatus)
    assert (last.major_failure, last.minor_failure) == (required, not required)
    publish(core, taps[host].health(WEB, H.READY))
    assert flags(core) == (False, False)


def test_snapshot_that_changes_only_the_health_is_applied() -> None:
    alpha = tap(web="RUNNING")
    core = started(alpha)
    alpha.health(WEB, H.LATE)
    publish(core, alpha.loaded())
    assert flags(core) == (False, True)


def test_failed_check_of_a_removed_replica_no_longer_counts() -> None:
    beta = tap("beta", web="RUNNING")
    core = started(tap(web="RUNNING"), beta)
    publish(core, beta.health(WEB, H.UNHEALTHY))
    assert flags(core) == (False, True)
    publish(core, beta.remove("shop"))
    assert flags(core) == (False, False)


def test_failed_check_on_a_lost_host_no_longer_counts() -> None:
    cluster = stage("beta", "gamma")
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(cluster.peers["gamma"], "web", S.RUNNING))
    cluster.handle_input(changed(beta, "web", S.RUNNING))
    cluster.handle_input(beta.got(beta.tap.health(WEB, H.LATE)))
    assert flags(cluster.core) == (False, True)
    beta.heartbeats = False
    cluster.seconds(20)
    assert flags(cluster.core) == (False, False)
    assert [b for b in bodies(cluster.outputs) if isinstance(b, HealthStatus)] == [
        HealthStatus("shop", "web", "beta", H.LATE),
        HealthStatus("shop", "web", "beta", H.NONE),
    ]
    beta.heartbeats = True
    cluster.seconds(2)
    cluster.handle_input(beta.fetched())
    assert cluster.core.view().health == (HealthStatus("shop", "web", "beta", H.LATE),)


def test_each_change_is_published_once_between_the_process_and_its_application() -> None:
    alpha = tap(web="RUNNING", db="RUNNING")
    core = started(alpha)
    waiting = HealthStatus("shop", "web", "alpha", H.WAITING, "refused")
    assert publish(core, alpha.health(WEB, H.WAITING, "refused")) == [waiting]
    assert publish(core, alpha.health(WEB, H.WAITING, "refused")) == []
    assert len(publish(core, alpha.health(WEB, H.WAITING, "timed out"))) == 1
    publish(core, alpha.health(WEB, H.LATE))
    published = publish(core, alpha.change("shop", "web", S.STOPPING))
    assert list(map(header_of, published)) == ["event", "process", "health", "application"]
    assert published[2] == waiting.cleared()
    assert core.view().health == ()


def test_only_failed_checks_cause_a_warning() -> None:
    alpha = tap(web="RUNNING")
    core = started(alpha)
    publish(core, alpha.health(WEB, H.WAITING, "refused"))
    assert core.view().warnings == ()
    publish(core, alpha.health(WEB, H.UNHEALTHY, "liveness: refused"))
    assert_only_warning(
        core.view(), "check_failed", "shop:web", "RUNNING (unhealthy)", "alpha", "liveness: refused"
    )


def test_metrics_cover_only_the_local_processes_that_have_checks() -> None:
    alpha = tap(web="RUNNING", db="STOPPED", log="RUNNING")
    beta = tap("beta", web="RUNNING")
    core = started(alpha, beta, rules={"shop:db": ProcessRule(memory_limit_bytes=1)})
    publish(core, alpha.health(WEB, H.READY))
    publish(core, beta.health(WEB, H.LATE))
    assert metrics(core.peer_list("alpha"), core.rules, None, None).health == [
        ("shop", "db", "NONE", 0),
        ("shop", "web", "READY", 0),
    ]
