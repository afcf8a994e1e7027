"""The health status while an application starts after a cold start without its former host."""

from __future__ import annotations

import pytest

from supvisors.core.explain.health import assess_health, group_problems
from supvisors.domain.model import HealthLevel
from tests.simulation.pairs.cluster import Cluster
from tests.simulation.pairs.files import WEB, Release
from tests.simulation.pairs.operators import Operator

pytestmark = pytest.mark.slow


def test_application_that_is_down_after_a_cold_start_is_listed_in_a_problem() -> None:
    cluster = Cluster(Release().with_option("group:shop", "failover", "together"))
    cluster.pass_time(1.0)
    assert cluster.wait(lambda: cluster.console.view.is_current, 30.0)
    Operator(cluster).adopt_rules()
    cluster.pass_time(30.0)

    # The hosts lose power, and the one that ran the shop stays off.
    home = cluster.host_of(WEB)
    for name, host in cluster.hosts.items():
        host.reboot(9999.0 if name == home else 5.0)
    cluster.pass_time(10.0)

    levels = []
    for _ in range(600):
        cluster.pass_time(0.1)
        view = cluster.console.core.view()
        levels.append(assess_health(view).applications["shop"])
        if levels[-1] is HealthLevel.DOWN:
            assert any("shop" in each.applications for each in group_problems(view))
    assert HealthLevel.DOWN in levels
    assert levels[-1] is HealthLevel.HEALTHY
