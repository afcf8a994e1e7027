"""With a faulty NATS server, a host keeps its programs, and `status` and the log give the cause."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import pytest

from supvisors.cli.demo.servers import NatsServers
from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster, cluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import programs
from tests.support.live.nats_cluster import ROUND_S
from tests.support.live.nats_probe import NatsProbe
from tests.support.live.nats_setup import CLUSTER_NAME, as_user, nats_options, servers

pytestmark = pytest.mark.slow

NAME: Final = "alpha"
HINT: Final = (
    "add the output of 'supvisors keys nats' to the NATS servers' configuration, and reload the "
    "servers"
)


@contextmanager
def host_on(nats_servers: NatsServers, directory: Path, more: str = "") -> Iterator[LiveCluster]:
    """Run one director, and check afterwards that its agent and its program were not restarted."""
    options = f"{nats_options(nats_servers, NAME)}\nlogfile = %(here)s/agent.log\n{more}"
    written = programs({"station": ["radio"]})
    with cluster(directory, names=[NAME], options=options, programs=written) as hosts:
        host = hosts.by_name[NAME]
        host.launch()
        hosts.received[NAME].wait("process", process_name="ntp", statename="RUNNING")
        before = host.agent_pid(), host.info("ntp")["pid"]
        yield hosts
        assert (host.agent_pid(), host.info("ntp")["pid"]) == before


def wait_reported(hosts: LiveCluster, pattern: str) -> None:
    """Wait until `supvisors status` shows a warning, then check that events still arrive."""
    wait_for(
        lambda: re.search(pattern, str(hosts.status(NAME)["warnings"])),
        lambda: f"{pattern}: {hosts.status(NAME)['warnings']}",
        every_s=ROUND_S,
    )
    assert re.search(pattern, run("status", "-c", hosts.by_name[NAME].conf, COLUMNS="400").stdout)
    hosts.cause_events(NAME)


def logged(hosts: LiveCluster, fragment: str) -> int:
    return (hosts.by_name[NAME].directory / "agent.log").read_text().count(fragment)


def test_wrong_credential_and_missing_permission_warn_until_fixed(
    tmp_path: Path,
) -> None:
    with servers(tmp_path, 1, started=False) as nats_servers:
        as_director = nats_servers.users(CLUSTER_NAME, [NAME], [NAME])
        nats_servers.configure(nats_servers.users(CLUSTER_NAME, ["other"], ["other"]))
        nats_servers.start()
        with host_on(nats_servers, tmp_path, as_user(nats_servers, NAME)) as hosts:
            wait_reported(hosts, f"this host's NATS credential is wrong or revoked. Hint: {HINT}")
            assert wait_for(lambda: logged(hosts, "is wrong or revoked")) == 1
            nats_servers.configure(nats_servers.users(CLUSTER_NAME, [NAME, "other"], ["other"]))
            nats_servers.reload()
            wait_reported(
                hosts,
                rf"does not let this host subscribe to sv\.{CLUSTER_NAME}\.\S+\. Hint: {HINT}",
            )
            nats_servers.configure(as_director)
            nats_servers.reload()
            hosts.wait_operation()
            wait_reported(hosts, "the master lease has 1 of 3 replicas")
            assert wait_for(lambda: logged(hosts, "the master lease has 1 of 3 replicas")) == 1


def test_agent_rejects_a_new_credential_file_while_others_can_read_it(tmp_path: Path) -> None:
    with servers(tmp_path, 1, started=False) as nats_servers:
        nats_servers.configure(nats_servers.users(CLUSTER_NAME, [NAME], [NAME]))
        nats_servers.start()
        options = f"{nats_options(nats_servers, NAME)}\n{as_user(nats_servers, NAME)}"
        seed = nats_servers.seed_of(NAME)
        written = programs({"station": ["radio"]})
        with cluster(tmp_path, names=[NAME], options=options, programs=written) as hosts:
            hosts.start()
            host = hosts.by_name[NAME]
            supervisor = host.rpc().supervisor
            pid = host.info("ntp")["pid"]
            seed.unlink()
            line = run("keys", "nats", "--init", "-c", host.conf).stdout
            nats_servers.configure(run("keys", "nats", "-", "-c", host.conf, stdin=line).stdout)
            nats_servers.reload()
            seed.chmod(0o644)
            checked = run("check", "-c", host.conf)
            assert (checked.returncode, f"chmod 600 {seed}" in checked.stdout) == (1, True)
            supervisor.stopProcess("supvisors")
            supervisor.startProcess("supvisors", False)
            wait_for(lambda: f"chmod 600 {seed}" in host.log(), host.log)
            host.wait_state("supvisors", "FATAL")
            seed.chmod(0o600)
            supervisor.startProcess("supvisors", False)
            hosts.wait_operation()
            assert host.info("ntp")["pid"] == pid


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Path]:
    """The data directory of the first server, mounted as a separate file system."""
    path = tmp_path / "nats/n0"
    path.mkdir(parents=True)
    mount = ["mount", "-t", "tmpfs", "-o", "size=1g", "tmpfs", str(path)]
    subprocess.run(mount, check=True)
    yield path
    subprocess.run(["umount", "--lazy", str(path)], check=True)


def resize(disk: Path, size: int | str) -> None:
    subprocess.run(["mount", "-o", f"remount,size={size}", str(disk)], check=True)


@pytest.mark.long("live-long")
@pytest.mark.needs("mount")
def test_the_stream_catches_up_after_a_full_disk(tmp_path: Path, store: Path) -> None:
    with servers(tmp_path, 1) as nats_servers, host_on(nats_servers, tmp_path) as hosts:
        hosts.wait_operation()
        disk = os.statvfs(store)
        resize(store, (disk.f_blocks - disk.f_bfree) * disk.f_frsize)
        for _ in range(6):  # more than fits in the last page of a file
            hosts.cause_events(NAME)
        wait_reported(hosts, r"\d+ events of this host are not yet stored")
        wait_for(
            lambda: logged(hosts, "are not yet stored in the NATS event stream") == 1,
            every_s=ROUND_S,
        )
        resize(store, "1g")
        nats_servers.kill()  # its log calls the failed write critical
        nats_servers.start()
        probe = NatsProbe(nats_servers)

        def of_radio() -> int:
            stored = probe.events(NAME)
            assert [event.number for event in stored] == list(range(1, len(stored) + 1))
            return sum(event.body.name == "radio" for event in stored)

        wait_for(lambda: of_radio() == 7 * 4, lambda: str(of_radio()), every_s=ROUND_S)
        wait_for(lambda: not hosts.warnings_with(NAME, "nats_events_delayed"), every_s=ROUND_S)
