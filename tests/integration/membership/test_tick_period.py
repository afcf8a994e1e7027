"""`tick_period` can be changed on a running cluster, as docs/configuration.md describes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_copies

pytestmark = pytest.mark.slow

WEB = "shop:web"
RULES = '<root><application name="shop"><failover>together</failover></application></root>'
BEFORE = "inactivity_ticks = 15"
AFTER = "tick_period = 0.25\ninactivity_ticks = 60"


def test_rolling_change_is_reported_until_it_is_complete_and_moves_nothing(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, BEFORE, programs({"shop": ["web"]})) as hosts:
        hosts.start()
        (home,) = wait_for(lambda: copies(hosts, WEB), hosts.logs)
        wait_copies(hosts, WEB, [home])
        pid = pid_of(hosts, WEB, home)

        def warnings() -> str:
            return str(hosts.status("gamma")["warnings"])

        for name, host in hosts.by_name.items():
            hosts.write(name, hosts.names, hosts.options.replace(BEFORE, AFTER))
            host.ctl("reread")
            host.ctl("restart", "supvisors")
            host.wait_ready()
            hosts.wait_agreement()
            if name == "alpha":
                wait_for(lambda: "tick_period = 0.25" in warnings(), warnings)
                assert "make the [supvisors] section the same" in warnings()
        wait_for(lambda: "differ" not in warnings(), warnings)
        assert (copies(hosts, WEB), pid_of(hosts, WEB, home)) == ([home], pid)
