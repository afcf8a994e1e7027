"""A cluster loses all its state directories, and is restored from `supvisors cluster backup`."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any, Final

import pytest

from tests.support.live.cluster import LiveCluster, pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, programs, wait_copies
from tests.support.live.topologies import in_topology, run, wait_digest

pytestmark = pytest.mark.slow

RULES: Final = """<root>
  <model name="any"><addresses>alpha</addresses></model>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="migrate">
      <reference>any</reference><start_sequence>1</start_sequence><wait_exit>true</wait_exit>
    </program>
    <program name="db"><addresses>beta,alpha</addresses><start_sequence>2</start_sequence></program>
    <program name="cache"><reference>any</reference><start_sequence>2</start_sequence></program>
  </application>
  <application name="tools">
    <program name="report"><reference>any</reference><wait_exit>true</wait_exit></program>
    <program pattern="t_"><reference>any</reference></program>
  </application>
</root>
"""
TOOLS: Final = ("t_manual", "t_stopped_later", "t_stopped_locally", "t_started_later")


def written(directory: Path) -> str:
    jobs = {name: f"sh -c 'echo {name} >> {directory}/jobs'" for name in ("migrate", "report")}
    lines = dict.fromkeys(jobs, "autorestart = false")
    return programs({"shop": ("migrate", "db", "cache"), "tools": ("report", *TOOLS)}, jobs, lines)


def running(hosts: LiveCluster) -> dict[tuple[str, str], int]:
    """Return the PID of each running process of the two applications, by name and host."""
    return {
        (info["name"], host): info["pid"]
        for host in hosts.names
        for info in hosts.by_name[host].rpc().supervisor.getAllProcessInfo()
        if info["group"] in ("shop", "tools") and info["pid"]
    }


def operate(hosts: LiveCluster, file: Path) -> str:
    """Give commands before and after a backup, and return the digest of the rules."""
    api: Any = hosts.by_name["alpha"].rpc().supvisors
    digest: str = api.apply_rules(RULES)["digest"]
    wait_copies(hosts, "shop:db", ["beta"])
    api.restart_application("", "shop", True)
    for name in ("report", *TOOLS):
        api.start_process("", f"tools:{name}", "", True)
    api.stop_process("tools:t_started_later", True)
    api.stop_process("shop:cache", True)
    api.disable("shop:cache")
    api.drain("gamma", True)
    done = run(hosts, "gamma", "cluster", "backup", file)
    assert done.returncode == 0, done.stderr

    api.stop_process("tools:t_stopped_later", True)
    hosts.by_name["alpha"].rpc().supervisor.stopProcess("tools:t_stopped_locally")
    api.start_process("", "tools:t_started_later", "", True)
    return digest


def lose_state(hosts: LiveCluster) -> None:
    """Delete every state directory while the programs keep running."""
    for host in hosts.by_name.values():
        host.ctl("stop", "supvisors")
    for name, host in hosts.by_name.items():
        shutil.rmtree(hosts.directory / name / "state")
        host.rpc().supervisor.startProcess("supvisors", False)
    hosts.wait_operation()


def restore(hosts: LiveCluster, file: Path) -> str:
    done = run(hosts, "beta", "cluster", "restore", file, "--yes")
    assert done.returncode == 0, done.stderr
    return done.stdout


def intents(hosts: LiveCluster) -> dict[str, str]:
    return {each["name"]: each["wanted"] for each in hosts.status("alpha")["intents"]}


@pytest.mark.long("live-long")
@pytest.mark.parametrize("topology", ["mesh", "star", "nats"])
def test_a_restore_leaves_running_programs_newer_stops_and_jobs_alone(
    tmp_path: Path, topology: str
) -> None:
    file = tmp_path / "backup.json"
    # In the mesh, the new cluster adopts the programs before the restore. NATS keeps its table.
    (tmp_path / "rules.xml").write_text(RULES)
    options = f"rules_file = {tmp_path}/rules.xml" if topology == "mesh" else ""
    with in_topology(tmp_path, topology, written(tmp_path), options) as hosts:
        hosts.start()
        digest = operate(hosts, file)
        before = running(hosts)
        assert {name for name, _ in before} == {"db", "t_manual", "t_started_later"}
        lose_state(hosts)

        output = restore(hosts, file)
        wait_digest(hosts, digest)
        wait_copies(hosts, "shop:cache", [])
        pause(3.0)  # nothing else may happen
        assert running(hosts) == before, output
        assert (tmp_path / "jobs").read_text().split() == ["migrate", "migrate", "report"]
        assert intents(hosts)["shop:cache"] == "disabled"
        assert intents(hosts)["gamma"] == "drained"
        assert "nothing to change" in restore(hosts, file)


@pytest.mark.long("live-long")
def test_restore_recovers_the_state_after_all_hosts_were_rebuilt(tmp_path: Path) -> None:
    file = tmp_path / "backup.json"
    with in_topology(tmp_path, "star", written(tmp_path)) as hosts:
        hosts.start()
        api = hosts.by_name["alpha"].rpc().supvisors
        api.add_address("new", "127.0.0.1", 1234, "")
        operate(hosts, file)
        api.fence("far")
        file.write_text(api.get_backup())
        hosts.kill_host(*hosts.names)
        for name in hosts.names:
            shutil.rmtree(tmp_path / name / "state")
        hosts.start()

        truncated = tmp_path / "truncated.json"
        truncated.write_text(file.read_text()[:-20])
        rejected = run(hosts, "beta", "cluster", "restore", truncated, "--yes")
        assert (rejected.returncode, "truncated" in rejected.stderr) == (1, True)
        assert intents(hosts) == {}

        assert "apply the rules of the backup" in restore(hosts, file)
        wait_copies(hosts, "shop:db", ["beta"], "alpha", "beta")
        wait_copies(hosts, "tools:t_manual", ["alpha"], "alpha", "beta")
        assert copies(hosts, "shop:cache", "alpha") == []
        assert copies(hosts, "tools:t_stopped_locally", "alpha") == []
        assert (tmp_path / "jobs").read_text().split() == ["migrate", "migrate", "report"]
        hosts.wait_address("far", "ISOLATED", "alpha")
        wait_for(lambda: "new" in hosts.status("gamma")["absent"], hosts.logs)
