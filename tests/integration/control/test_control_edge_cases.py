"""Commands on disabled, lost, moved and broken programs, and on new or fenced hosts.

After each step, the status of every host is compared with every supervisord.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import LiveCluster, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import crash, managed, pid_of, programs, wait_changes, wait_copies

RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="loader">
      <start_sequence>1</start_sequence><required>true</required><wait_exit>true</wait_exit>
    </program>
    <program name="db">
      <start_sequence>2</start_sequence><addresses>gamma, beta</addresses>
    </program>
    <program name="web">
      <start_sequence>2</start_sequence>
      <running_failure_strategy>RESTART_APPLICATION</running_failure_strategy>
    </program>
  </application>
</root>
"""
EACH: Final = """
<root>
  <application name="e">
    <start_sequence>1</start_sequence>
    <program name="e"><start_sequence>1</start_sequence><instances>each</instances></program>
  </application>
</root>
"""
#: The defaults: a busy machine shall lose no host.
OPTIONS: Final = ""


def shop(db: str = "") -> str:
    """Return the programs of the shop, with further lines for `db`."""
    lines = {"web": "autorestart = false", "db": db}
    return programs({"shop": ("loader", "db", "web")}, {"web": "%(here)s/web"}, lines)


def runs(hosts: LiveCluster, namespec: str, where: Sequence[str], *asked: str) -> None:
    """Wait until a process runs on these hosts, no plan is left, and every status is correct."""
    wait_copies(hosts, namespec, where, *asked)
    wait_for(lambda: not any(hosts.status(n)["plans"] for n in asked or hosts.names), hosts.logs)
    hosts.wait_consistent(*asked)


@pytest.mark.long("live-long")
def test_commands_handle_broken_disabled_lost_and_moved_programs(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, OPTIONS, shop()) as hosts:
        for name, host in hosts.by_name.items():
            (host.directory / "web").write_text("#!/bin/sh\nexec sleep 1000\n")
            (host.directory / "web").chmod(0o644 if name == "alpha" else 0o755)
        hosts.start()
        a_failed_start_tries_the_next_host(hosts)
        a_disabled_program_runs_on(hosts)
        a_disabled_loader_holds_back_a_start(hosts)
        a_lost_program_is_held_down(hosts)
        an_update_restarts_a_program_that_ran_elsewhere(hosts)


def a_failed_start_tries_the_next_host(hosts: LiveCluster) -> None:
    runs(hosts, "shop:web", ["beta"])
    runs(hosts, "shop:db", ["gamma"])
    why = str(hosts.by_name["gamma"].rpc().supvisors.why("shop:web"))
    assert "failed to run it" in why
    assert "is not executable" in why


def a_disabled_program_runs_on(hosts: LiveCluster) -> None:
    rpc = hosts.by_name["alpha"].rpc().supvisors
    pid = pid_of(hosts, "shop:db", "gamma")
    rpc.disable("shop:db")
    with pytest.raises(Fault, match="shop:db was left running on gamma"):
        rpc.drain("gamma", True)
    rpc.undrain("gamma")
    with pytest.raises(Fault, match="shop:db was left running on gamma"):
        rpc.restart_application("CONFIG", "shop", True)
    runs(hosts, "shop:web", ["beta"])
    begin = now()
    crash(hosts, "shop:web", "beta")
    wait_changes(hosts, "alpha", begin, [("shop:web", "beta", "RUNNING")])
    runs(hosts, "shop:web", ["beta"])
    assert pid_of(hosts, "shop:db", "gamma") == pid
    rpc.enable("shop:db")


def a_disabled_loader_holds_back_a_start(hosts: LiveCluster) -> None:
    rpc = hosts.by_name["alpha"].rpc().supvisors
    with pytest.raises(Fault, match="shop is already running"):
        rpc.start_application("CONFIG", "shop", True)
    assert rpc.stop_application("shop", True) is True
    rpc.disable("shop:loader")
    with pytest.raises(Fault, match="shop:loader is disabled"):
        rpc.start_application("CONFIG", "shop", True)
    pause(3)  # time for a wrong start
    runs(hosts, "shop:db", [])
    rpc.enable("shop:loader")
    runs(hosts, "shop:db", ["gamma"])  # the start that was held back continues
    runs(hosts, "shop:web", ["beta"])


def a_lost_program_is_held_down(hosts: LiveCluster) -> None:
    rpc = hosts.by_name["alpha"].rpc().supvisors
    hosts.kill_host("gamma")
    wait_copies(hosts, "shop:db", [], "alpha", "beta")
    assert rpc.stop_process("shop:db", True) is True
    hosts.start("gamma")
    runs(hosts, "shop:db", [])
    assert rpc.start_process("CONFIG", "shop:db", "", True) is True  # refused, if it ran
    runs(hosts, "shop:db", ["gamma"])


def an_update_restarts_a_program_that_ran_elsewhere(hosts: LiveCluster) -> None:
    beta = hosts.by_name["beta"]
    assert beta.rpc().supvisors.stop_process("shop:db", True) is True
    assert beta.rpc().supvisors.start_args("shop:db", "", True) is True
    runs(hosts, "shop:db", ["beta"])
    hosts.programs = shop(db="stopwaitsecs = 9")
    hosts.write("beta", hosts.names)
    assert "shop: updated process group" in beta.ctl("update")
    runs(hosts, "shop:db", ["beta"])
    runs(hosts, "shop:web", ["beta"])


@pytest.mark.long("live-long")
def test_instances_each_handles_added_replaced_and_fenced_hosts(tmp_path: Path) -> None:
    first = ("alpha", "beta")
    orders = dict.fromkeys(first, first)
    with managed(tmp_path, EACH, OPTIONS, programs({"e": ("e",)}), orders=orders) as hosts:
        hosts.start(*first)
        runs(hosts, "e:e", first, *first)
        a_host_is_added(hosts)
        a_host_is_replaced(hosts)
        a_stop_at_a_fenced_host_concerns_that_host(hosts)


def a_host_is_added(hosts: LiveCluster) -> None:
    hosts.by_name["gamma"].launch()
    for name in hosts.others("gamma"):
        hosts.write(name, hosts.names)
        hosts.by_name[name].ctl("reread")
        hosts.by_name[name].ctl("restart", "supvisors")
    hosts.wait_operation()
    runs(hosts, "e:e", hosts.names)


def a_host_is_replaced(hosts: LiveCluster) -> None:
    hosts.kill_host("gamma")
    shutil.rmtree(hosts.by_name["gamma"].directory / "state")
    hosts.start("gamma")
    runs(hosts, "e:e", hosts.names)


def a_stop_at_a_fenced_host_concerns_that_host(hosts: LiveCluster) -> None:
    rpc, gamma = (hosts.by_name[name].rpc().supvisors for name in ("alpha", "gamma"))
    rpc.fence("gamma")
    wait_for(
        lambda: [*hosts.shows("gamma")["addresses"].values()].count("RUNNING") == 1, hosts.logs
    )
    assert gamma.stop_process("e:e", True) is True
    rpc.unfence("gamma")
    runs(hosts, "e:e", ["alpha", "beta"])
    wait_for(lambda: hosts.status("alpha")["intents"], hosts.logs)
    assert [(i["name"], i["address"]) for i in hosts.status("alpha")["intents"]] == [
        ("e:e", "gamma")
    ]
