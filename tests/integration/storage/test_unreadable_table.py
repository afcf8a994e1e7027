"""Real hosts that cannot read their assignment tables start nothing that was stopped."""

from __future__ import annotations

import os
import signal
from pathlib import Path

from tests.support.cli.harness import run
from tests.support.live.cluster import EVERY_S, LiveCluster, cluster
from tests.support.live.harness import wait_for

PROGRAMS = "".join(
    f"[program:{name}]\ncommand = sleep 1000\nstartsecs = 0\nautorestart = true\n"
    "failover = together\n"
    for name in ("web", "batch", "mail")
)


def running(hosts: LiveCluster) -> dict[str, list[int]]:
    """Return the PIDs of each of the programs that runs."""
    found: dict[str, list[int]] = {}
    for host in hosts.by_name.values():
        for info in host.rpc().supervisor.getAllProcessInfo():
            if info["pid"] and not info["name"].startswith("supvisors"):
                found.setdefault(info["name"], []).append(info["pid"])
    return found


def succeed(hosts: LiveCluster, host: str, *words: str | Path) -> None:
    done = run(*words, "-c", hosts.by_name[host].conf)
    assert done.returncode == 0, done.stderr


def start_all_but_batch(hosts: LiveCluster) -> None:
    hosts.start(*hosts.names)
    wait_for(lambda: len(running(hosts)) == 3, hosts.logs, every_s=EVERY_S)
    succeed(hosts, "alpha", "stop", "batch")


def damage_tables(hosts: LiveCluster) -> None:
    """Overwrite every table while the agents are stopped and the programs keep running."""
    for host in hosts.by_name.values():
        host.ctl("stop", "supvisors")
    for table in hosts.directory.glob("*/supervisord.state/table.bin"):
        table.write_bytes(b"rubbish")
    for host in hosts.by_name.values():
        host.rpc().supervisor.startProcess("supvisors", False)


def wait_warning(hosts: LiveCluster, code: str) -> None:
    def all_warn() -> bool:
        return all(hosts.warnings_with(name, code) for name in hosts.names)

    wait_for(lambda: run("status", "-c", hosts.by_name["alpha"].conf).returncode == 0, hosts.logs)
    wait_for(all_warn, hosts.logs, every_s=EVERY_S)


def test_cluster_only_restarts_in_place_until_a_restore_or_a_recovery(tmp_path: Path) -> None:
    with cluster(tmp_path, programs=PROGRAMS) as hosts:
        conf = hosts.by_name["gamma"].conf
        start_all_but_batch(hosts)
        succeed(hosts, "alpha", "cluster", "backup", tmp_path / "backup.json")
        before = running(hosts)

        damage_tables(hosts)
        wait_warning(hosts, "table_incomplete")
        assert running(hosts) == before
        os.kill(before["web"][0], signal.SIGKILL)
        wait_for(lambda: running(hosts).get("web") not in (None, before["web"]), hosts.logs)
        for words in ("start", "batch"), ("cluster", "backup", str(tmp_path / "backup.json")):
            assert "supvisors cluster restore" in run(*words, "-c", conf).stderr
        succeed(hosts, "gamma", "stop", "mail")
        assert running(hosts).keys() == {"web"}

        succeed(hosts, "gamma", "cluster", "restore", tmp_path / "backup.json", "--yes")
        hosts.wait_operation()
        assert not hosts.warnings_with("gamma", "table_incomplete")
        assert running(hosts).keys() == {"web"}

        damage_tables(hosts)
        wait_warning(hosts, "table_incomplete")
        web = running(hosts)["web"]
        succeed(hosts, "gamma", "stop", "mail")
        succeed(hosts, "gamma", "cluster", "recover", "--yes")
        wait_for(lambda: "batch" in running(hosts), hosts.logs, every_s=EVERY_S)
        hosts.wait_operation()
        assert running(hosts).keys() == {"web", "batch"}
        assert running(hosts)["web"] == web


def test_restore_after_a_power_cut_starts_each_program_on_its_last_host(tmp_path: Path) -> None:
    spread = "[program:cache]\ncommand = sleep 1000\nstartsecs = 0\nfailover = spread\n"
    with cluster(tmp_path, programs=PROGRAMS + spread) as hosts:
        conf = hosts.by_name["beta"].conf
        hosts.start(*hosts.names)
        wait_for(lambda: len(running(hosts)) == 4, hosts.logs, every_s=EVERY_S)
        for name in "web", "cache":
            succeed(hosts, "alpha", "move", name, "gamma", "--yes")
        succeed(hosts, "alpha", "cluster", "backup", tmp_path / "backup.json")

        hosts.kill_host(*hosts.names)
        for table in tmp_path.glob("*/supervisord.state/table.bin"):
            table.write_bytes(b"rubbish")
        for host in hosts.by_name.values():
            host.launch()
        wait_warning(hosts, "table_incomplete")
        status = run("status", "-c", conf).stdout
        assert "too few hosts could read" in status.splitlines()[0]
        assert "Progressing" not in status
        why = run("why", "web", "-c", conf).stdout
        assert "supvisors cluster restore" in why
        assert "by itself" not in why
        assert running(hosts) == {}

        succeed(hosts, "beta", "cluster", "restore", tmp_path / "backup.json", "--yes")
        wait_for(lambda: len(running(hosts)) == 4, hosts.logs, every_s=EVERY_S)
        on_gamma = hosts.by_name["gamma"].rpc().supervisor
        assert [name for name in ("web", "cache") if not on_gamma.getProcessInfo(name)["pid"]] == []


def test_single_host_starts_what_its_saved_stops_allow_and_warns(tmp_path: Path) -> None:
    with cluster(tmp_path, names=["alpha"], programs=PROGRAMS) as hosts:
        start_all_but_batch(hosts)
        saved = tmp_path / "alpha/supervisord.state/instructions.json"
        hosts.by_name["alpha"].ctl("stop", "supvisors")
        assert "batch" in saved.read_text()
        hosts.kill_host("alpha")
        saved.with_name("table.bin").write_bytes(b"rubbish")

        hosts.start("alpha")
        wait_warning(hosts, "table_lost")
        wait_for(lambda: len(running(hosts)) >= 2, hosts.logs, every_s=EVERY_S)
        hosts.wait_operation()
        assert running(hosts).keys() == {"web", "mail"}
