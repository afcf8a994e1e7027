"""A damaged table file and a lost majority, on real hosts."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import EVERY_S, cluster
from tests.support.live.harness import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]


def test_cluster_survives_a_damaged_table_and_recovers_its_quorum(tmp_path: Path) -> None:
    with cluster(tmp_path) as hosts:

        def warns(name: str, text: str) -> bool:
            return any(text in warning for warning in hosts.status(name)["warnings"])

        hosts.start("alpha", "beta", "gamma")
        conf = hosts.by_name["gamma"].conf
        assert run("cluster", "recover", "--yes", "-c", conf).returncode == 1
        (table,) = wait_for(lambda: list(conf.parent.rglob("table.bin")), hosts.logs)
        hosts.kill_host("gamma")
        table.write_bytes(table.read_bytes()[:-5])
        hosts.start("gamma")
        wait_for(lambda: warns("alpha", "table.bin is damaged"), hosts.logs, every_s=EVERY_S)
        wait_for(table.exists, hosts.logs)

        hosts.kill_host("alpha", "beta")
        wait_for(lambda: warns("gamma", "no quorum"), hosts.logs, every_s=EVERY_S)
        assert run("cluster", "recover", "-c", conf).returncode == 2, "it asks for confirmation"
        assert run("cluster", "recover", "--yes", "-c", conf).returncode == 0
        wait_for(lambda: warns("gamma", "changes may be lost"), hosts.logs, every_s=EVERY_S)
        hosts.wait_operation("gamma")
