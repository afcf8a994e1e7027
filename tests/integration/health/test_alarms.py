"""A dead application raises an alarm on every host and in Prometheus; a stopped one does not."""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.http_servers import NAMES, serve_http
from tests.support.live.managed import PLAIN, crash, managed, programs, received_bodies, wait_copies
from tests.support.tree import ROOT
from tests.support.web.alerts import FIRED, check_queries
from tests.support.web.harness import Caller, receiving, until

pytestmark = pytest.mark.slow

PLACES: Final = {"shop": "desk", "mail": "desk", "idle": "desk", "remote": "far"}
RULES: Final = "<root>{}</root>".format(
    "".join(
        f'<application name="{name}"><start_sequence>1</start_sequence>'
        f'<program name="{name}_main"><addresses>{host}</addresses>'
        "<start_sequence>1</start_sequence><required>true</required></program></application>"
        for name, host in PLACES.items()
    )
)
PROGRAMS: Final = programs(
    {name: (f"{name}_main",) for name in PLACES},
    lines={f"{name}_main": "autorestart = false" for name in PLACES},
)


def wait_alarms(hosts: LiveCluster, expected: list[str], *observers: str) -> None:
    """Wait until the plain subscriber of each host has received exactly these alarms."""

    def received() -> list[list[str]]:
        found = (received_bodies(hosts, name, "alarm") for name in observers or NAMES)
        return [[f"{b['application_name']} {b['statename']}" for _, b in each] for each in found]

    wait_for(
        lambda: all(each == expected for each in received()),
        lambda: f"{received()}\n{hosts.logs()}",
        every_s=0.1,
    )


def restart_agent(hosts: LiveCluster, name: str) -> None:
    """Restart an agent, and wait until its subscriber receives messages from the new one."""

    def count() -> int:
        bodies = received_bodies(hosts, name, "application")
        return sum(body["application_name"] == "idle" for _, body in bodies)

    before = count()
    hosts.signal_agent(name, signal.SIGTERM)
    wait_for(lambda: count() > before, hosts.logs)
    hosts.wait_operation()


def recorded_alarms(hosts: LiveCluster, name: str) -> list[str]:
    """Return the applications with an alarm in the snapshot of a synchronised client."""
    recording = hosts.directory / "recording"
    recording.unlink(missing_ok=True)
    run("debug", "record", recording, "--count", "1", "-c", hosts.by_name[name].conf)
    entries = map(json.loads, recording.read_text().splitlines())
    return [each["body"]["application_name"] for each in entries if each.get("header") == "alarm"]


def check_prometheus(directory: Path, caller: Caller) -> None:
    """Evaluate the alerts and the dashboard as if the current metrics had lasted 12 minutes."""
    wait_for(lambda: caller.metric("application_health", application="shop", status="Down") == 1)
    for name in ("shop", "idle"):
        assert caller.metric("application_state", application=name, state="STOPPED") == 1
    lines = caller.get("/metrics").body.decode().splitlines()
    samples = (line.rpartition(" ") for line in lines if line.startswith("supvisors_"))
    panels = json.loads((ROOT / "examples/http/grafana.json").read_text())["panels"]
    queries = {panel["title"]: panel["targets"][0]["expr"].replace("$job", "") for panel in panels}
    expected = {
        FIRED % "alertname, application": [
            '{alertname="SupvisorsApplicationFailed",application="shop"}'
        ],
        queries["Applications down"]: ["{}"],
        queries["Failed applications"]: ['{application="shop",status="Down"}'],
    }
    check_queries(directory, {name: f"{value}+0x12" for name, _, value in samples}, expected)


@pytest.mark.needs("prometheus")
def test_dead_application_fires_the_alert_and_the_hook_but_a_stopped_one_does_not(
    tmp_path: Path,
) -> None:
    with receiving() as receiver:
        hook = f"[supvisors_hook:h]\nurl = {receiver.url}/h\non = alarm"
        with managed(tmp_path, RULES, QUICK, f"{PROGRAMS}\n{hook}", names=NAMES) as hosts:
            caller, *_ = [serve_http(hosts, name) for name in NAMES]
            hosts.start()
            caller.wait_ready()
            wait_copies(hosts, "shop:shop_main", ["desk"])
            commands = hosts.by_name["far"].rpc().supvisors
            commands.stop_application("idle")
            with caller.stream("events?header=alarm&application=shop") as messages:
                assert until(messages, "snapshot")[-1]["data"]["alarm"] == []
                crash(hosts, "shop:shop_main", "desk")
                until(messages, "alarm", statename="DOWN")
                check_prometheus(tmp_path, caller)
                commands.stop_application("shop")
                until(messages, "alarm", statename="HEALTHY")
            wait_for(lambda: len(receiver.bodies("/h")) >= 2, hosts.logs)
            down, healthy = receiver.bodies("/h")
            assert down["text"].startswith("shop is down: shop:shop_main ")
            assert healthy["text"] == "shop is healthy"
            assert down["alert"] == healthy["alert"] == "alarm:shop"


@pytest.mark.parametrize(
    "topology",
    ["", pytest.param("cluster = star\ndirectors = director", marks=pytest.mark.long("live-long"))],
    ids=["mesh", "star"],
)
def test_plain_subscribers_receive_only_failures_and_recoveries(
    tmp_path: Path, topology: str
) -> None:
    with managed(tmp_path, RULES, topology, PROGRAMS, names=NAMES) as hosts:
        hosts.start()
        for name, host in PLACES.items():
            wait_copies(hosts, f"{name}:{name}_main", [host])
        commands = hosts.by_name["director"].rpc().supvisors
        commands.stop_application("idle")
        commands.restart_application(0, "mail")
        crash(hosts, "shop:shop_main", "desk")
        expected = ["shop DOWN"]
        wait_alarms(hosts, expected)

        restart_agent(hosts, "desk")
        assert recorded_alarms(hosts, "desk") == ["shop"]
        restart_agent(hosts, "director")
        assert recorded_alarms(hosts, "director") == ["shop"]

        hosts.by_name["director"].rpc().supvisors.stop_application("shop")
        expected.append("shop HEALTHY")
        wait_alarms(hosts, expected)
        assert recorded_alarms(hosts, "desk") == []

        hosts.kill_host("far")
        observers = hosts.others("far")

        def latest(name: str) -> dict[str, str]:
            later = received_bodies(hosts, name, "alarm")[len(expected) :]
            return {body["application_name"]: body["statename"] for _, body in later}

        lost = {"remote": "DOWN", PLAIN: "DEGRADED"}
        wait_for(lambda: all(latest(name) == lost for name in observers), hosts.logs)


def test_member_without_a_director_raises_the_alarm_for_its_own_application(tmp_path: Path) -> None:
    star = "cluster = star\ndirectors = director"
    with managed(tmp_path, RULES, f"{QUICK}\n{star}", PROGRAMS, names=NAMES) as hosts:
        hosts.start()
        wait_copies(hosts, "shop:shop_main", ["desk"])
        hosts.kill_host("director")
        crash(hosts, "shop:shop_main", "desk")

        def latest() -> dict[str, str]:
            bodies = received_bodies(hosts, "desk", "alarm")
            return {body["application_name"]: body["statename"] for _, body in bodies}

        wait_for(lambda: latest().get("shop") == "DOWN", lambda: f"{latest()}\n{hosts.logs()}")
        assert "mail" not in latest()
