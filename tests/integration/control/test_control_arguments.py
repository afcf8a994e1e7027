"""A program keeps its extra arguments after a restart and after a failover."""

from __future__ import annotations

from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from supvisors.core.protocol.records import DesiredState
from supvisors.storage.table_file import TableFile
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, pid_of, programs, wait_copies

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


def arguments(hosts: LiveCluster, name: str, namespec: str = "app:server") -> list[str]:
    """Return what the program was started with on a host, after its own command."""
    path = Path(f"/proc/{pid_of(hosts, namespec, name)}/cmdline")
    # it counts as RUNNING from its fork on, when it is still a copy of supervisord
    wait_for(lambda: b"\0server" in path.read_bytes(), hosts.logs)
    return path.read_bytes().decode().rstrip("\0").partition("\0server")[2].split("\0")[1:]


def stored_arguments(hosts: LiveCluster, name: str) -> dict[str, str]:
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


LOCAL_RULES: Final = """
<root>
  <application name="app">
    <program name="server"><extra_args>local</extra_args></program>
    <program name="pinned"><extra_args>local</extra_args><addresses>beta</addresses></program>
  </application>
</root>
"""


def test_local_extra_arguments_are_accepted_only_for_a_start_on_the_callers_host(
    tmp_path: Path,
) -> None:
    names = ("server", "pinned")
    stop = dict.fromkeys(names, "stopasgroup = true")
    written = programs({"app": names}, dict.fromkeys(names, SERVER), stop)
    with managed(tmp_path, LOCAL_RULES, written=written) as hosts:
        hosts.start()
        alpha, beta = (hosts.by_name[name].rpc().supvisors for name in ("alpha", "beta"))
        assert alpha.get_master_address() == "alpha"
        for name, rpc in ("alpha", alpha), ("beta", beta):
            assert rpc.start_process("LOCAL", "app:server", "one", True)
            assert arguments(hosts, name) == ["one"]
            with pytest.raises(Fault, match="ALREADY_STARTED"):
                rpc.start_process("LOCAL", "app:server", "rejected", True)
            assert rpc.restart_process("LOCAL", "app:server", "", True)
            assert arguments(hosts, name) == ["one"]
            assert rpc.restart_programs("app:server", "", name, "two")["changed"]
            assert arguments(hosts, name) == ["two"]
            assert rpc.stop_process("app:server", True)
            assert rpc.start_any_process("LOCAL", "app:s.*", "three", True) == "app:server"
            assert arguments(hosts, name) == ["three"]
            assert rpc.stop_process("app:server", True)

        for method, *params in (
            (beta.start_process, "CONFIG", "app:server"),
            (beta.start_programs, "app:server", "", "alpha"),
            (alpha.start_process, "CONFIG", "app:pinned"),
        ):
            with pytest.raises(Fault, match="only on the host where it starts"):
                method(*params, "elsewhere")
        assert beta.start_process("CONFIG", "app:pinned", "four", True)
        assert arguments(hosts, "beta", "app:pinned") == ["four"]
        assert stored_arguments(hosts, "alpha") == stored_arguments(hosts, "gamma") == {}
