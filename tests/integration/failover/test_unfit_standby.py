"""A standby that loses the directory of a program, on real supervisords."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.api.control_socket import ClusterSummary
from supvisors.web.routes.metrics import cluster_samples, exposition
from supvisors.wire.sync.cluster import Cluster
from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, wait_copies
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow

PROGRAMS = """
[group:shop]
programs = prepare, web, worker
failover = together
addresses = alpha, beta
[program:prepare]
command = mkdir -p %(here)s/data
startsecs = 0
wait_exit = true
[program:web]
command = env PASSWORD=hunter2 sleep 1000
directory = %(here)s/release
startsecs = 0
[program:worker]
command = sleep 1000
directory = %(here)s/data
requires = :prepare
startsecs = 0
"""


def test_drain_examines_the_only_standby_and_waits_for_its_repair(tmp_path: Path) -> None:
    with managed(tmp_path, "<root/>", QUICK, PROGRAMS) as hosts:
        releases = {
            name: Path(host.conf).parent / "release" for name, host in hosts.by_name.items()
        }
        for name in ("alpha", "beta"):
            releases[name].mkdir()
        hosts.start()
        wait_copies(hosts, "shop:worker", ["alpha"])
        conf = hosts.by_name["gamma"].conf

        # beta lacks `data`, but so did alpha before its init job.
        wait_for(lambda: hosts.status("gamma")["standbys"]["shop"]["ready"] == ["beta"], hosts.logs)
        assert "beta (gamma is excluded by the rules)" in run("status", "-c", conf).stdout
        assert hosts.status("gamma")["warnings"] == []

        releases["beta"].rmdir()
        rejected = run("drain", "alpha", "-c", conf)
        assert rejected.returncode == 1
        assert_mentions(rejected.stderr, "shop:web", "beta", "directory", "--yes")

        status = hosts.status("gamma")
        assert [each["code"] for each in status["warning_details"]] == ["host_unfit"]
        assert "hunter2" not in str(status)
        preview = run("what-if", "loss", "alpha", "-c", conf).stdout
        assert_mentions(preview, "ready standbys of shop: none", "beta cannot start shop:web")
        summary = ClusterSummary(standbys=status["standbys"])
        metrics = exposition(cluster_samples(Cluster(), summary)).decode()
        assert 'supvisors_application_standbys{application="shop"} 0.0' in metrics
        assert 'address="beta",application="shop",reason="unfit"} 1.0' in metrics

        releases["beta"].mkdir()
        wait_for(lambda: not hosts.status("gamma")["warnings"], hosts.logs)
        assert run("drain", "alpha", "-c", conf).returncode == 0
        wait_copies(hosts, "shop:web", ["beta"])
