"""The shutdown of a drained host is planned maintenance. Its death is still a failure."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK
from tests.support.live.harness import wait_for
from tests.support.live.http_servers import NAMES, serve_http
from tests.support.live.managed import managed, programs, received_bodies, wait_copies

pytestmark = pytest.mark.slow

RULES: Final = (
    '<root><application name="shop"><failover>together</failover>'
    "<addresses>far, desk</addresses></application></root>"
)
PROGRAMS: Final = programs({"shop": ("web",)})


def test_drained_host_that_shuts_down_raises_no_alert_while_a_quorum_remains(
    tmp_path: Path,
) -> None:
    with managed(tmp_path, RULES, QUICK, PROGRAMS, names=NAMES) as hosts:
        caller = serve_http(hosts, "director")
        hosts.start()
        caller.wait_ready()
        wait_copies(hosts, "shop:web", ["far"])
        hosts.by_name["director"].rpc().supvisors.drain("far")
        hosts.by_name["far"].rpc().supervisor.shutdown()
        hosts.wait_address("far", "SILENT")
        for name in hosts.others("far"):
            done = run("status", "--check", "-c", hosts.by_name[name].conf)
            assert done.returncode == 0, done.stdout
            status = hosts.status(name)
            assert (status["cluster_health"], status["problems"]) == ("Healthy", [])
            assert received_bodies(hosts, name, "alarm") == []
        wait_for(lambda: caller.metric("address_off", address="far") == 1, hosts.logs)

        hosts.kill_host("desk")
        wait_for(lambda: hosts.warnings_with("director", "host_shut_down"), hosts.logs)
        wait_for(lambda: caller.metric("address_off", address="far") == 0, hosts.logs)


def test_drained_host_that_dies_degrades_the_cluster(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, QUICK, PROGRAMS, names=NAMES) as hosts:
        hosts.start()
        wait_copies(hosts, "shop:web", ["far"])
        hosts.by_name["director"].rpc().supvisors.drain("far")
        hosts.kill_host("far")
        hosts.wait_address("far", "SILENT")
        status = hosts.status("director")
        assert status["cluster_health"] == "Degraded"
        assert "host:far" in [each["subject"] for each in status["warning_details"]]


@pytest.mark.parametrize(
    "drained",
    [pytest.param("alpha", marks=pytest.mark.long("live-long")), "delta"],
    ids=["director", "member"],
)
def test_no_host_of_a_star_warns_about_a_drained_host_that_shuts_down(
    tmp_path: Path, drained: str
) -> None:
    options = f"{QUICK}\ncluster = star\ndirectors = alpha, beta, gamma"
    names = ("alpha", "beta", "gamma", "delta")
    with managed(tmp_path, "<root/>", options, PROGRAMS, names=names) as hosts:
        hosts.start()
        hosts.by_name["beta"].rpc().supvisors.drain(drained)
        hosts.by_name[drained].rpc().supervisor.shutdown()
        hosts.wait_address(drained, "SILENT")

        def warnings() -> list[list[str]]:
            return [hosts.status(name)["warnings"] for name in hosts.others(drained)]

        wait_for(lambda: not any(warnings()), lambda: str(warnings()))
