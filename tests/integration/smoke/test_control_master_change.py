"""The master is lost during an application start. The next master completes the command."""

from __future__ import annotations

from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import changes, copies, managed, programs, wait_changes, wait_copies

pytestmark = pytest.mark.slow

#: Nothing starts by itself: an operator at gamma starts both, and waits.
RULES: Final = """
<root>
  <model name="loader">
    <start_sequence>1</start_sequence>
    <required>true</required>
    <wait_exit>true</wait_exit>
  </model>
  <model name="server"><start_sequence>2</start_sequence></model>
  <application name="app">
    <program name="load"><reference>loader</reference></program>
    <program name="serve"><reference>server</reference></program>
  </application>
  <application name="depot">
    <program name="fill"><reference>loader</reference><addresses>gamma</addresses></program>
    <program name="hand"><reference>server</reference></program>
  </application>
</root>
"""


def until(file: Path) -> str:
    """Return the command of an init job that exits once a file exists."""
    return f"sh -c 'while [ ! -e {file} ]; do sleep 0.1; done'"


def test_application_start_continues_after_the_master_is_lost(tmp_path: Path) -> None:
    loaded = tmp_path / "loaded"
    filled = tmp_path / "filled"
    written = programs(
        {"app": ("load", "serve"), "depot": ("fill", "hand")},
        {"load": until(loaded), "fill": until(filled)},
        dict.fromkeys(("load", "fill"), "autorestart = false"),
    )
    with managed(tmp_path, RULES, written=written) as hosts, ThreadPoolExecutor(1) as operator:
        hosts.start()
        hosts.wait_operation()
        a_loader_is_lost_with_the_master(hosts, operator, loaded)
        hosts.start("alpha")
        hosts.wait_consistent()
        a_loader_outlives_the_master(hosts, operator, filled)


def start(hosts: LiveCluster, operator: ThreadPoolExecutor, application: str) -> Future[bool]:
    """Let an operator at gamma start an application, and wait for it."""
    rpc = hosts.by_name["gamma"].rpc().supvisors
    return operator.submit(rpc.start_application, "CONFIG", application, True)


def lose_master(hosts: LiveCluster) -> list[str]:
    """Kill the master's host, wait for the next master, and return the remaining hosts."""
    master = hosts.status("gamma")["master"]
    hosts.kill_host(master)
    others = hosts.others(master)
    wait_for(lambda: hosts.status("gamma")["master"] in others, hosts.logs)
    return others


def a_loader_is_lost_with_the_master(
    hosts: LiveCluster, operator: ThreadPoolExecutor, loaded: Path
) -> None:
    response = start(hosts, operator, "app")
    wait_copies(hosts, "app:load", ["alpha"])
    others = lose_master(hosts)
    wait_copies(hosts, "app:load", ["beta"], *others)
    assert copies(hosts, "app:serve", *others) == []
    loaded.touch()
    assert response.result() is True
    wait_copies(hosts, "app:serve", ["beta"], *others)


def a_loader_outlives_the_master(
    hosts: LiveCluster, operator: ThreadPoolExecutor, filled: Path
) -> None:
    begin = now()
    response = start(hosts, operator, "depot")
    wait_copies(hosts, "depot:fill", ["gamma"])
    others = lose_master(hosts)
    hosts.wait_operation(*others)
    assert copies(hosts, "depot:hand", *others) == []
    filled.touch()
    assert response.result() is True
    wait_changes(hosts, "gamma", begin, [("depot:fill", "gamma", "EXITED")])
    received = [each for each in changes(hosts, "gamma", begin) if each[0] == "depot:fill"]
    assert [state for _, _, state in received] == ["STARTING", "RUNNING", "EXITED"]
