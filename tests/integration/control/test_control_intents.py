"""Operators' stops and disables survive a change of master and a restart of all hosts."""

from __future__ import annotations

from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import (
    changes,
    copies,
    managed,
    programs,
    stop_all,
    wait_changes,
    wait_copies,
)

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <model name="spread">
    <addresses>beta, gamma</addresses>
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  </model>
  <application name="app">
    <start_sequence>1</start_sequence>
    <program name="ours"><reference>spread</reference></program>
    <program name="plain"><reference>spread</reference></program>
    <program name="off"><reference>spread</reference></program>
    <program name="stays"><reference>spread</reference></program>
    <program name="moves">
      <reference>spread</reference>
      <addresses>*</addresses>
    </program>
    <program name="loader">
      <reference>spread</reference>
      <wait_exit>true</wait_exit>
    </program>
  </application>
  <application name="eager">
    <program name="selfish"><instances>each</instances></program>
  </application>
</root>
"""
#: `selfish` is one that supervisord itself starts.
PROGRAMS: Final = programs(
    {"app": ("ours", "plain", "off", "stays", "moves", "loader"), "eager": ("selfish",)},
    lines={"selfish": "autostart = true"},
)
HELD: Final = ("app:ours", "app:plain", "app:off", "eager:selfish")


def test_stops_and_disables_survive_master_change_and_full_restart(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=PROGRAMS) as hosts:
        hosts.start()
        wait_copies(hosts, "app:stays", ["beta"])
        stop_and_disable(hosts)
        the_master_is_lost(hosts)
        hosts.start("alpha")
        hosts.wait_consistent()
        check_held(hosts, 0.0)
        stop_all(hosts)
        everything_starts_again(hosts)
        lifted(hosts)


def stop_and_disable(hosts: LiveCluster) -> None:
    """Stop programs through Supvisors and through supervisorctl, and disable two."""
    rpc = hosts.by_name["gamma"].rpc().supvisors
    assert rpc.stop_process("app:ours", True) is True
    hosts.by_name["beta"].ctl("stop", "app:plain")
    assert rpc.stop_process("eager:selfish", True) is True
    for name in ("app:off", "eager:selfish"):
        assert rpc.disable(name) is True
    wait_copies(hosts, "app:off", ["beta"])  # disabling does not stop it
    with pytest.raises(Fault, match="is disabled"):
        rpc.start_process("CONFIG", "app:off", "", True)
    assert rpc.stop_process("app:off", True) is True
    for name in HELD:
        wait_copies(hosts, name, [])


def check_held(hosts: LiveCluster, since: float, *names: str) -> None:
    """Assert that no program of `HELD` is running, or has started since a time."""
    for name in HELD:
        assert copies(hosts, name, *names) == []
    if since:
        for observer in names or hosts.names:
            started = {
                name for name, _, state in changes(hosts, observer, since) if state != "STOPPED"
            }
            assert not started & set(HELD), observer


def the_master_is_lost(hosts: LiveCluster) -> None:
    begin = now()
    assert hosts.status("beta")["master"] == "alpha"
    hosts.kill_host("alpha")
    hosts.wait_address("alpha", "SILENT", since=begin)
    wait_for(lambda: hosts.status("gamma")["master"] == "beta", hosts.logs)
    wait_copies(hosts, "app:moves", ["beta"], "beta", "gamma")
    hosts.wait_operation("beta", "gamma")
    check_held(hosts, begin, "beta", "gamma")
    # The new master does not run the completed init job again.
    for observer in ("beta", "gamma"):
        received = {name for name, _, _ in changes(hosts, observer, begin)}
        assert received <= {"app:moves", "supvisors:supvisors"}, observer


def everything_starts_again(hosts: LiveCluster) -> None:
    begin = now()
    hosts.start()
    hosts.wait_consistent()
    wait_copies(hosts, "app:stays", ["beta"])
    check_held(hosts, begin)
    wait_changes(hosts, "alpha", begin, [("app:loader", "beta", "EXITED")])  # it runs again


def lifted(hosts: LiveCluster) -> None:
    """Check that a start clears a manual stop, and that only `enable` clears a disable."""
    rpc = hosts.by_name["gamma"].rpc().supvisors
    assert rpc.start_application("CONFIG", "app", True) is True
    wait_copies(hosts, "app:ours", ["beta"])
    wait_copies(hosts, "app:plain", ["beta"])
    wait_copies(hosts, "app:off", [])
    for name in ("app:off", "eager:selfish"):
        assert rpc.enable(name) is True
    # A program with a start sequence starts again. The other one waits for a command.
    wait_copies(hosts, "app:off", ["beta"])
    assert rpc.start_process("CONFIG", "eager:selfish", "", True) is True
    wait_copies(hosts, "eager:selfish", hosts.names)
