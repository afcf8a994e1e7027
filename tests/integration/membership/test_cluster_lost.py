"""A host is killed together with its programs, and rejoins later."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import QUICK, LiveCluster, cluster, now
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow


def process(shown: dict[str, Any], name: str) -> tuple[str, list[str]]:
    """Return state and addresses of a process of the group `station`."""
    (found,) = (p for p in shown["processes"] if p["process_name"] == name)
    return found["statename"], found["addresses"]


def kill(hosts: LiveCluster, name: str) -> float:
    """Kill a host that runs the only copy of a process, and return the time of the kill."""
    hosts.by_name[name].rpc().supervisor.startProcess("station:radio")
    for observer in hosts.names:
        hosts.received[observer].wait("process", process_name="radio", addresses=[name])
    killed = now()
    hosts.kill_host(name)
    return killed


@pytest.mark.parametrize(
    ("name", "master"),
    [pytest.param("beta", "alpha", marks=pytest.mark.long("live-long")), ("alpha", "beta")],
)
def test_killed_host_becomes_silent_and_rejoins_after_a_restart(
    tmp_path: Path, name: str, master: str
) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        killed = kill(hosts, name)
        others = hosts.others(name)
        silent = hosts.wait_address(name, "SILENT", since=killed)
        print(f"{name} is SILENT after", {n: round(at - killed, 2) for n, at in silent.items()})
        hosts.wait_operation(*others)
        print("OPERATION after", round(now() - killed, 2))
        hosts.received[master].wait("process", process_name="radio", statename="FATAL")
        shown = hosts.wait_agreement(*others)
        assert shown["master"] == master
        assert process(shown, "camera") == ("RUNNING", others)
        assert process(shown, "radio") == ("FATAL", [])
        for other in others:
            assert hosts.supvisors_states(other)[-1] == "OPERATION"
        hosts.start(name)
        shown = hosts.wait_consistent()
        assert shown["master"] == master
        assert process(shown, "radio") == ("STOPPED", [])
        assert shown["addresses"] == dict.fromkeys(hosts.names, "RUNNING")


@pytest.mark.parametrize(
    "name", ["beta", pytest.param("alpha", marks=pytest.mark.long("live-long"))]
)
def test_a_lost_host_is_fenced_until_it_is_unfenced(tmp_path: Path, name: str) -> None:
    with cluster(tmp_path, options=f"{QUICK}\nauto_fence = true") as hosts:
        hosts.start()
        killed = kill(hosts, name)
        others = hosts.others(name)
        hosts.wait_address(name, "ISOLATED", since=killed)
        for other in others:
            assert hosts.states_of(name, other, killed)[-2:] == ["ISOLATING", "ISOLATED"]
        hosts.wait_operation(*others)
        hosts.received[others[0]].wait("process", process_name="radio", statename="FATAL")
        assert process(hosts.wait_agreement(*others), "radio") == ("FATAL", [])

        back = now()
        hosts.by_name[name].launch()  # isolated, it has no quorum and does not operate
        for other in others:  # isolation is mutual
            wait_for(lambda other=other: other in _isolated(hosts, name), hosts.logs)  # type: ignore[misc]
            assert set(hosts.states_of(name, other, back)) <= {"ISOLATED"}
        assert hosts.by_name[others[1]].rpc().supvisors.unfence(name)
        hosts.wait_address(name, "RUNNING", since=back)
        shown = hosts.wait_consistent()
        assert shown["addresses"] == dict.fromkeys(hosts.names, "RUNNING")
        hosts.cause_events(name)


def _isolated(hosts: LiveCluster, name: str) -> list[str]:
    try:
        states = hosts.shows(name)["addresses"]
    except (OSError, Fault):  # it is not there yet
        return []
    return [other for other, state in states.items() if state == "ISOLATED"]
