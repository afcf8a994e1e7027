"""Programs stopped by an update or a reload start again. Manually stopped programs do not."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, programs, wait_changes, wait_copies

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <model name="there">
    <addresses>beta, gamma</addresses>
    <start_sequence>1</start_sequence>
    <required>true</required>
  </model>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="loader"><reference>there</reference><wait_exit>true</wait_exit></program>
    <program name="db"><reference>there</reference><start_sequence>2</start_sequence></program>
  </application>
  <application name="office">
    <start_sequence>1</start_sequence>
    <program name="mail"><reference>there</reference></program>
  </application>
</root>
"""
SHOP: Final = {"shop": ("loader", "db")}
BOTH: Final = {**SHOP, "office": ("mail",)}


def test_update_and_reload_restart_programs_unless_stopped_manually(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs(BOTH)) as hosts:
        hosts.start()
        wait_copies(hosts, "shop:db", ["beta"])
        wait_copies(hosts, "office:mail", ["beta"])
        for step in (updated, reloaded, stopped_and_removed):
            step(hosts)
            hosts.wait_consistent()


def updated(hosts: LiveCluster) -> None:
    """The whole application starts again, in order; the one beside it runs on."""
    begin = now()
    pid = hosts.by_name["beta"].info("office:mail")["pid"]
    write(hosts, programs(BOTH, lines={"db": "stopwaitsecs = 9"}))
    assert "shop: updated process group" in hosts.by_name["beta"].ctl("update")
    starts_as_a_whole(hosts, begin)
    assert hosts.by_name["beta"].info("office:mail")["pid"] == pid


def reloaded(hosts: LiveCluster) -> None:
    begin = now()
    hosts.by_name["beta"].ctl("reload")
    starts_as_a_whole(hosts, begin)
    wait_copies(hosts, "office:mail", ["beta"])


def starts_as_a_whole(hosts: LiveCluster, begin: float) -> None:
    done = ("shop:loader", "beta", "EXITED")
    runs = ("shop:db", "beta", "RUNNING")
    received = wait_changes(hosts, "alpha", begin, [done, runs])
    assert received.index(done) < received.index(runs)
    wait_copies(hosts, "shop:db", ["beta"])
    wait_for(lambda: not any(failures(hosts)), lambda: f"{failures(hosts)}\n{hosts.logs()}")


def failures(hosts: LiveCluster) -> list[bool]:
    applications = [a for name in hosts.names for a in hosts.status(name)["applications"]]
    return [a["major_failure"] or a["minor_failure"] for a in applications]


def stopped_and_removed(hosts: LiveCluster) -> None:
    """Check that a manual stop survives the removal of its group, unlike a stop by an update."""
    beta = hosts.by_name["beta"]
    assert "shop:db: stopped" in beta.ctl("stop", "shop:*")
    assert "removed process group" in beta.ctl("remove", "shop")
    write(hosts, programs(SHOP))
    assert "office: removed process group" in beta.ctl("update", "office")
    wait_copies(hosts, "office:mail", ["gamma"], "alpha", "gamma")
    assert "shop: added process group" in beta.ctl("add", "shop")
    facts = hosts.by_name["alpha"].rpc().supvisors.get_process_facts
    wait_for(lambda: "beta" in [fact["address"] for fact in facts("shop:db")], hosts.logs)
    assert copies(hosts, "shop:db") == []
    assert hosts.by_name["alpha"].rpc().supvisors.start_application("CONFIG", "shop", True) is True
    wait_copies(hosts, "shop:db", ["beta"])


def write(hosts: LiveCluster, written: str) -> None:
    hosts.programs = written
    hosts.write("beta", hosts.names)
