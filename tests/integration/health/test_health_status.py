"""The health of a program on one member of a star, as seen through every interface."""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.http_servers import NAMES, serve_http
from tests.support.live.managed import managed, programs, received_bodies
from tests.support.web.harness import Caller, receiving, until

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="db">
      <addresses>far</addresses>
      <start_sequence>1</start_sequence>
      <required>true</required>
      <readiness exec="ready" within="3"/>
      <liveness exec="alive" period="1" failures="1" within="1"/>
    </program>
  </application>
</root>
"""
#: Readiness passes while the file `ready` exists. Liveness fails once after `sick` was created.
CHECKS: Final = """
[supvisors_check:ready]
command = test -e %(here)s/ready
[supvisors_check:alive]
command = sh -c '! rm %(here)s/sick'
"""


def wait_health(hosts: LiveCluster, state: str, *observers: str) -> None:
    """Wait until the last health message of each host's client has this state."""

    def last_states() -> list[list[str]]:
        received = (received_bodies(hosts, name, "health")[-1:] for name in observers or NAMES)
        return [[body["statename"] for _, body in last] for last in received]

    wait_for(lambda: all(last == [state] for last in last_states()), hosts.logs, every_s=0.1)


def check_late(hosts: LiveCluster, desk: Caller) -> None:
    status = hosts.status("desk")
    (health,) = status["health"]
    assert (health["address"], health["statecode"]) == ("far", 3)
    assert health["reason"]
    assert [
        a["major_failure"] for a in status["applications"] if a["application_name"] == "shop"
    ] == [True]
    facts = hosts.by_name["desk"].rpc().supvisors.get_process_facts("shop:db")
    assert {each["address"]: each["health"] for each in facts} == {
        "director": "NONE",
        "desk": "NONE",
        "far": "LATE",
    }
    lines = run("status", "--failed", "-c", hosts.by_name["desk"].conf).stdout.splitlines()
    (row,) = (line for line in lines if line.startswith("shop:db"))
    assert "RUNNING (late)" in row
    assert health["reason"] in row
    assert sum(line.startswith("warning: shop:db") for line in lines) == 1
    with desk.stream() as messages:
        assert until(messages, "snapshot")[-1]["data"]["health"] == [health]
    recording = hosts.directory / "recording"
    run("debug", "record", recording, "--count", "1", "-c", hosts.by_name["desk"].conf)
    entries = map(json.loads, recording.read_text().splitlines())
    assert [each["body"] for each in entries if each.get("header") == "health"] == [health]


def test_health_reaches_every_interface_until_its_host_is_lost(tmp_path: Path) -> None:
    with receiving() as receiver:
        hook = f"[supvisors_hook:h]\nurl = {receiver.url}/h\non = health\nstate = LATE, UNHEALTHY"
        written = "\n".join([programs({"shop": ("db",)}), CHECKS, hook])
        options = "cluster = star\ndirectors = director"
        with managed(tmp_path, RULES, options, written, names=NAMES) as hosts:
            _, desk, far = (serve_http(hosts, name) for name in NAMES)
            hosts.start()
            wait_health(hosts, "LATE")
            desk.wait_ready()
            check_late(hosts, desk)
            labels = {"application": "shop", "process": "db"}
            wait_for(lambda: far.metric("process_health", state="LATE", **labels) == 1)
            assert far.metric("process_health", state="READY", **labels) == 0

            with desk.stream("events?header=health") as messages:
                until(messages, "snapshot")
                (tmp_path / "far/ready").touch()
                until(messages, "health", statename="READY")
                (tmp_path / "far/sick").touch()
                until(messages, "health", statename="UNHEALTHY")
                until(messages, "health", statename="READY")
            assert far.metric("process_health_restarts_total", **labels) == 1
            wait_for(lambda: "UNHEALTHY" in [each["state"] for each in receiver.bodies("/h")])
            assert receiver.bodies("/h")[-1]["text"].startswith("shop:db is UNHEALTHY on far (")

            count = len(received_bodies(hosts, "desk", "health"))
            hosts.signal_agent("desk", signal.SIGKILL)
            wait_for(lambda: len(received_bodies(hosts, "desk", "health")) > count, hosts.logs)
            wait_health(hosts, "READY")

            hosts.kill_host("far")
            wait_health(hosts, "NONE", "director", "desk")
            assert hosts.status("desk")["health"] == []
