"""Tests the health that the core derives from the hosts' reports, and publishes."""

from __future__ import annotations

import pytest

from supvisors.core import Core
from supvisors.core.inputs import Input
from supvisors.model import ApplicationStatus, Body, ProcessRule
from supvisors.model import HealthState as H
from supvisors.model import ProcessState as S
from tests.core.stage import changed, stage
from tests.core.taps import as_received, bodies, started, tap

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
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    it.handle_input(changed(it.peers["gamma"], "web", S.RUNNING))
    it.handle_input(changed(beta, "web", S.RUNNING))
    it.handle_input(beta.got(beta.tap.health(WEB, H.LATE)))
    assert flags(it.core) == (False, True)
    beta.heartbeats = False
    it.seconds(20)
    assert flags(it.core) == (False, False)
