"""The outages in the history of a host with an HTTP server, which samples the health more often."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from tests.support.live.harness import wait_for
from tests.support.web.harness import Host, hosted

pytestmark = pytest.mark.slow

#: The database is not ready for as long as the file `gate` exists.
PROGRAMS = """
[program:database]
command = sh -c 'while test -e %(here)s/gate; do sleep 0.1; done; echo ready; exec sleep 1000'
startsecs = 0
autorestart = true
readiness = log=ready

[group:shop]
programs = database
failover = together
"""


def wait_until_healthy(host: Host) -> None:
    def health() -> object:
        return host.alice.get("summary").json["application_health"].get("shop")

    wait_for(lambda: health() == "Healthy", host.supervisord.agent_log)


def wait_until_sampled_as_down(host: Host) -> None:
    """Wait until the samples count time as Down. They can miss a status that a request returns."""

    def down_ms() -> int:
        # Just after a boot, the agent does not know the application yet, and returns an error.
        periods = host.alice.get("applications/shop/availability").json.get("periods", [])
        return sum(each["down_ms"] for each in periods)

    before_ms = down_ms()
    wait_for(lambda: down_ms() > before_ms, host.supervisord.agent_log)


def problems(host: Host) -> str:
    return str(host.alice.get("summary").json["problems"])


def outages(host: Host) -> list[str]:
    entries = host.alice.get("cluster/history?seconds=600").json
    return [each["who"] for each in entries if each["kind"] == "outage"]


def test_crash_is_an_outage_but_a_slow_start_after_a_boot_is_not(tmp_path: Path) -> None:
    gate = tmp_path / "gate"
    with hosted(tmp_path) as host:
        host.write(PROGRAMS)
        host.start()
        host.supervisord.wait_state("shop:database", "RUNNING")
        wait_until_healthy(host)

        host.supervisord.stop()
        gate.touch()
        host.supervisord.start(ready=False)
        host.anonymous.wait_ready()
        wait_until_sampled_as_down(host)
        wait_for(lambda: "but is not ready yet" in problems(host), lambda: problems(host))
        assert "has failed" not in problems(host)
        gate.unlink()
        wait_until_healthy(host)
        host.supervisord.wait_ready()
        assert outages(host) == []

        gate.touch()
        os.kill(host.pid("shop:database"), signal.SIGKILL)
        wait_until_sampled_as_down(host)
        gate.unlink()
        assert wait_for(lambda: outages(host)) == ["shop"]
