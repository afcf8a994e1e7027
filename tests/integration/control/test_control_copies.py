"""Programs with `<instances>each</instances>` keep one copy per host, and restart per copy."""

from __future__ import annotations

from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import (
    PLAIN,
    changes,
    managed,
    pid_of,
    programs,
    wait_changes,
    wait_copies,
)

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="e">
    <start_sequence>1</start_sequence>
    <program name="e">
      <instances>each</instances>
      <start_sequence>1</start_sequence>
    </program>
  </application>
</root>
"""


@pytest.mark.timers({"api.table.HEALTHY_TIME_S": 1})
def test_instances_each_keeps_one_copy_per_host_through_changes(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs({"e": ("e",)})) as hosts:
        hosts.start("alpha", "beta")
        hosts.by_name["beta"].ctl("stop", "e:e")
        wait_copies(hosts, "e:e", ["alpha"], "alpha", "beta")
        hosts.start("gamma")  # late
        wait_copies(hosts, "e:e", ["alpha", "gamma"])
        for step in (
            two_hosts_come_back,
            the_group_of_one_host_is_updated,
            other_rules_want_one_copy,
        ):
            step(hosts)
            hosts.wait_consistent()
        for name in ("e:e", f"{PLAIN}:{PLAIN}"):
            copies_restart(hosts, name)
            hosts.wait_consistent()


def two_hosts_come_back(hosts: LiveCluster) -> None:
    """Restart a host whose copy was stopped manually, and a host that is drained."""
    rpc = hosts.by_name["alpha"].rpc().supvisors
    assert rpc.drain("gamma", True)
    wait_copies(hosts, "e:e", ["alpha", "gamma"])
    begin = now()
    hosts.kill_host("gamma")
    hosts.by_name["beta"].stop()
    for name in ("beta", "gamma"):
        hosts.wait_address(name, "SILENT", "alpha", since=begin)
    hosts.start("beta", "gamma")
    hosts.wait_consistent()
    wait_copies(hosts, "e:e", ["alpha"])
    assert rpc.undrain("gamma") is True
    wait_copies(hosts, "e:e", ["alpha", "gamma"])
    assert rpc.start_application("CONFIG", "e", True) is True
    wait_copies(hosts, "e:e", hosts.names)
    with pytest.raises(Fault, match="e is already running"):
        rpc.start_application("CONFIG", "e", True)


def the_group_of_one_host_is_updated(hosts: LiveCluster) -> None:
    """Its copy starts again, and the others run on."""
    before = {host: pid_of(hosts, "e:e", host) for host in hosts.names}
    hosts.programs = programs({"e": ("e",)}, lines={"e": "stopwaitsecs = 9"})
    hosts.write("beta", hosts.names)
    assert "e: updated process group" in hosts.by_name["beta"].ctl("update")
    wait_copies(hosts, "e:e", hosts.names)
    after = {host: pid_of(hosts, "e:e", host) for host in hosts.names}
    assert [host for host in hosts.names if before[host] != after[host]] == ["beta"]


def other_rules_want_one_copy(hosts: LiveCluster) -> None:
    """Check that rules with one instance cause a conflict, and that the old rules undo it."""
    rpc = hosts.by_name["gamma"].rpc().supvisors
    file = hosts.directory / "rules.xml"
    file.write_text(RULES.replace("each", "one"))
    rpc.apply_rules()
    wait_copies(hosts, "e:e", hosts.names)
    wait_for(lambda: hosts.status("gamma")["supvisors"]["statename"] == "CONCILIATION", hosts.logs)
    assert rpc.conciliate("SENICIDE") is True
    wait_copies(hosts, "e:e", ["beta"])
    file.write_text(RULES)
    rpc.apply_rules()
    wait_copies(hosts, "e:e", hosts.names)


def copies_restart(hosts: LiveCluster, name: str) -> None:
    """Check that a restart replaces every copy, and a rolling restart one at a time."""
    rpc = hosts.by_name["beta"].rpc().supvisors
    before = [pid_of(hosts, name, host) for host in hosts.names]
    master = hosts.status("alpha")["master"]
    begin = now()
    assert rpc.restart_process("CONFIG", name, "", True) is True
    wait_changes(hosts, master, begin, [(name, host, "RUNNING") for host in hosts.names])
    wait_copies(hosts, name, hosts.names)
    after = [pid_of(hosts, name, host) for host in hosts.names]
    assert not {*before} & {*after}
    begin = now()
    assert rpc.restart_programs(name, "", "", "", 1, True, 0)["changed"]
    wait_changes(hosts, master, begin, [(name, host, "RUNNING") for host in hosts.names])
    ends = [
        (host, state)
        for _, host, state in changes(hosts, master, begin)
        if state in ("STOPPING", "RUNNING")
    ]
    assert ends == [(host, state) for host in hosts.names for state in ("STOPPING", "RUNNING")]
