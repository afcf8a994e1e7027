"""A program keeps its extra arguments after a restart and after a failover."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import pytest

from supvisors.core.records import DesiredState
from supvisors.storage.table_file import TableFile
from tests.live.cluster import Cluster
from tests.live.harness import wait_for
from tests.live.managed import managed, pid_of, programs, wait_copies

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="app">
    <start_sequence>1</start_sequence>
    <program name="server">
      <start_sequence>1</start_sequence>
      <addresses>gamma, beta</addresses>
      <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    </program>
  </application>
</root>
"""
#: Shows its arguments in the list of processes, and waits.
SERVER: Final = "sh -c 'while true; do sleep 1; done' server"


def arguments(hosts: Cluster, name: str) -> list[str]:
    """Return what the program was started with on a host, after its own command."""
    path = Path(f"/proc/{pid_of(hosts, 'app:server', name)}/cmdline")
    # it counts as RUNNING from its fork on, when it is still a copy of supervisord
    wait_for(lambda: b"\0server" in path.read_bytes(), hosts.logs)
    return path.read_bytes().decode().rstrip("\0").partition("\0server")[2].split("\0")[1:]


def stored_arguments(hosts: Cluster, name: str) -> dict[str, str]:
    """Return the extra arguments that a host has on its disk, by namespec."""
    saved = TableFile(str(hosts.by_name[name].directory / "state")).load()
    desired = (each for each in saved.table.records if isinstance(each, DesiredState))
    return {each.name: each.arguments.arguments for each in desired if each.arguments.arguments}


def test_extra_arguments_survive_a_restart_and_a_failover(tmp_path: Path) -> None:
    written = programs({"app": ("server",)}, {"server": SERVER}, {"server": "stopasgroup = true"})
    with managed(tmp_path, RULES, written=written) as hosts:
        hosts.start()
        wait_copies(hosts, "app:server", ["gamma"])
        rpc = hosts.by_name["alpha"].rpc().supvisors
        assert rpc.restart_process("CONFIG", "app:server", "-v 'one two'", True) is True
        assert arguments(hosts, "gamma") == ["-v", "one two"]
        assert rpc.restart_application("CONFIG", "app", True) is True
        assert arguments(hosts, "gamma") == ["-v", "one two"]
        hosts.wait_consistent()
        hosts.kill_host("gamma")
        wait_copies(hosts, "app:server", ["beta"], "alpha", "beta")
        assert arguments(hosts, "beta") == ["-v", "one two"]
        assert stored_arguments(hosts, "beta") == {"app:server": "-v 'one two'"}
        assert rpc.stop_process("app:server", True) is True
        assert rpc.start_application("CONFIG", "app", True) is True
        assert arguments(hosts, "beta") == []
        hosts.wait_consistent("alpha", "beta")
