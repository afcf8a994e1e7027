"""Three realistic clusters, from their rules to the loss of a host.

The first has three fixed nodes that wait for a late mount. The second balances items over servers
that share a message bus. The third has servers, and consoles that are switched off and on.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import (
    changes,
    check_stages,
    copies,
    managed,
    pid_of,
    programs,
    wait_copies,
)

pytestmark = pytest.mark.slow

# --- three fixed nodes, and a mount that comes late ------------------------------------------

STATION: Final = """
<root>
  <application name="station">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>CONTINUE</running_failure_strategy>
    <program name="mount">
      <instances>each</instances><required>true</required>
      <start_sequence>1</start_sequence><wait_exit>true</wait_exit>
    </program>
    <program name="archive">
      <addresses>alpha</addresses><required>true</required><start_sequence>2</start_sequence>
    </program>
    <program name="radar">
      <addresses>beta</addresses><required>true</required><start_sequence>2</start_sequence>
    </program>
    <program name="display">
      <addresses>gamma</addresses><start_sequence>3</start_sequence>
    </program>
  </application>
</root>
"""
NODES: Final = {"station:archive": "alpha", "station:radar": "beta", "station:display": "gamma"}


def test_programs_pinned_to_hosts_wait_for_a_mount_and_do_not_move(tmp_path: Path) -> None:
    mounted = tmp_path / "mounted"
    waits = f"sh -c 'until [ -e {mounted} ]; do sleep 0.05; done'"
    written = programs(
        {"station": ("mount", "archive", "radar", "display")},
        {"mount": waits},
        {"mount": "autorestart = false"},
    )
    with managed(tmp_path, STATION, written=written) as hosts:
        for name in hosts.names:
            hosts.by_name[name].launch()
        wait_for(lambda: "station:mount" in started_since(hosts, 0.0, 3), hosts.logs)
        assert not any(copies(hosts, name) for name in NODES)
        mounted.touch()
        hosts.wait_operation()
        wait_nodes(hosts)
        stages = [["station:mount"], ["station:archive", "station:radar"], ["station:display"]]
        check_stages(changes(hosts, master(hosts)), stages, "STARTING", ("RUNNING", "EXITED"))
        a_node_is_lost_and_comes_back(hosts)
        begin = now()
        rpc = hosts.by_name["gamma"].rpc().supvisors
        assert rpc.restart_application("CONFIG", "station", True) is True
        wait_nodes(hosts)
        assert set(NODES) <= started_since(hosts, begin)


def a_node_is_lost_and_comes_back(hosts: LiveCluster) -> None:
    """Check that the program stays down with a major failure, and restarts when its host does."""
    begin = now()
    hosts.kill_host("beta")
    hosts.wait_address("beta", "SILENT", since=begin)
    wait_for(lambda: station(hosts)["major_failure"], hosts.logs)
    hosts.start("beta")
    wait_nodes(hosts)
    wait_for(lambda: not station(hosts)["major_failure"], hosts.logs)
    started = {change[:2] for change in changes(hosts, "gamma", begin) if change[2] == "STARTING"}
    assert {where for name, where in started if name == "station:radar"} == {"beta"}
    assert not started & {("station:archive", "alpha"), ("station:display", "gamma")}


def station(hosts: LiveCluster) -> dict[str, Any]:
    found: dict[str, Any] = hosts.by_name["gamma"].rpc().supvisors.get_application_info("station")
    return found


def wait_nodes(hosts: LiveCluster) -> None:
    for name, node in NODES.items():
        wait_copies(hosts, name, [node])
    hosts.wait_consistent()


def started_since(hosts: LiveCluster, since: float, count: int = 1) -> set[str]:
    """Return the processes that have started on at least `count` hosts since a time."""
    found = {c[:2] for w in hosts.names for c in changes(hosts, w, since) if c[2] == "STARTING"}
    names = [name for name, _ in found]
    return {name for name in names if names.count(name) >= count}


def master(hosts: LiveCluster) -> str:
    return str(hosts.status("gamma")["master"])


# --- items over three servers, with a common bus ---------------------------------------------

ITEMS: Final = [f"item_{number}" for number in range(6)]
FACTORY: Final = """
<root>
  <application name="bus">
    <start_sequence>1</start_sequence>
    <program name="broker"><instances>each</instances><start_sequence>1</start_sequence></program>
  </application>
  <application name="factory">
    <start_sequence>2</start_sequence>
    <starting_strategy>LESS_LOADED</starting_strategy>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program pattern="item_">
      <start_sequence>1</start_sequence><expected_loading>30</expected_loading>
    </program>
  </application>
</root>
"""


def test_programs_are_spread_evenly_over_the_servers_and_move_when_a_server_fails(
    tmp_path: Path,
) -> None:
    written = programs({"bus": ("broker",), "factory": ITEMS})
    with managed(tmp_path, FACTORY, written=written) as hosts:
        hosts.start()
        hosts.wait_consistent()
        items = [f"factory:{name}" for name in ITEMS]
        check_stages(changes(hosts, master(hosts)), [["bus:broker"], items], "STARTING", RUNNING)
        assert held(hosts) == {"alpha": 2, "beta": 2, "gamma": 2}
        begin = now()
        hosts.kill_host("alpha")
        hosts.wait_address("alpha", "SILENT", since=begin)
        wait_for(lambda: held(hosts, "beta", "gamma") == {"beta": 3, "gamma": 3}, hosts.logs)
        hosts.wait_consistent("beta", "gamma")
        moved = {c for c in changes(hosts, "gamma", begin) if c[2] == "STARTING"}
        assert len(moved) == 2, "running items are not moved"


RUNNING: Final = ("RUNNING",)


def held(hosts: LiveCluster, *names: str) -> dict[str, int]:
    """Return how many items each server runs, by its supervisord."""
    return {
        name: sum(bool(copies(hosts, f"factory:{item}", name)) for item in ITEMS)
        for name in names or hosts.names
    }


# --- a server, and consoles that come and go -------------------------------------------------

SERVERS: Final = ("server1", "server2")
CONSOLES: Final = ("console1", "console2")
SERVICES: Final = [f"service_{number}" for number in range(4)]
OFFICE: Final = """
<root>
  <application name="server">
    <start_sequence>1</start_sequence>
    <starting_strategy>LESS_LOADED</starting_strategy>
    <program pattern="service_">
      <addresses>server1, server2</addresses><required>true</required>
      <start_sequence>1</start_sequence><expected_loading>10</expected_loading>
    </program>
  </application>
  <application name="console">
    <start_sequence>2</start_sequence>
    <program name="screen">
      <addresses>console1, console2</addresses><instances>each</instances>
      <start_sequence>1</start_sequence>
    </program>
  </application>
</root>
"""


@pytest.mark.long("live-long")
def test_restarting_console_hosts_does_not_affect_the_servers(tmp_path: Path) -> None:
    written = programs({"server": SERVICES, "console": ("screen",)})
    with managed(tmp_path, OFFICE, written=written, names=(*SERVERS, *CONSOLES)) as hosts:
        hosts.start()
        wait_screens(hosts, CONSOLES)
        services = {name: pids(hosts, name) for name in SERVERS}
        assert [len(found) for found in services.values()] == [2, 2]
        begin = now()
        hosts.by_name["console1"].ctl("stop", "console:screen")
        hosts.by_name["console1"].stop()
        hosts.kill_host("console2")  # switched off without a shutdown
        for name in CONSOLES:
            hosts.wait_address(name, "SILENT", *SERVERS)
        hosts.start(*CONSOLES)
        wait_screens(hosts, ["console2"])
        hosts.wait_consistent()
        hosts.by_name["console1"].ctl("start", "console:screen")
        wait_screens(hosts, CONSOLES)
        assert {name: pids(hosts, name) for name in SERVERS} == services
        assert {*hosts.supvisors_states("server1", begin)} <= {"OPERATION"}
        wait_for(
            lambda: not hosts.status("server1")["warnings"], lambda: str(hosts.status("server1"))
        )


def wait_screens(hosts: LiveCluster, expected: Sequence[str]) -> None:
    """Wait until supervisords run the console program on these hosts alone."""
    wait_for(lambda: copies(hosts, "console:screen") == [*expected], hosts.logs)


def pids(hosts: LiveCluster, name: str) -> dict[str, int]:
    """Return the services that a server runs, by its supervisord, with their process ids."""
    found = {service: pid_of(hosts, f"server:{service}", name) for service in SERVICES}
    return {service: pid for service, pid in found.items() if pid}
