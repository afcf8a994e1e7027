"""A real host whose server is wrong: `status` and the log name the cause, and it supervises."""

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
from tests.cli.harness import run
from tests.live.cluster import Cluster, cluster
from tests.live.harness import wait_for
from tests.live.hub import SITE, as_user, on_hub, servers
from tests.live.hub_probe import HubProbe
from tests.live.hub_site import ROUND_S
from tests.live.managed import programs

pytestmark = pytest.mark.slow

NAME: Final = "alpha"
CURE: Final = (
    "add the output of 'supvisors keys nats' to the NATS servers' configuration, and reload the "
    "servers"
)


@contextmanager
def host_on(hub: NatsServers, directory: Path, more: str = "") -> Iterator[Cluster]:
    """Give one director; its agent and its program must be the same ones at the end."""
    options = f"{on_hub(hub, NAME)}\nlogfile = %(here)s/agent.log\n{more}"
    written = programs({"station": ["radio"]})
    with cluster(directory, names=[NAME], options=options, programs=written) as hosts:
        site = hosts.sites[NAME]
        site.launch()
        hosts.heard[NAME].wait("process", process_name="ntp", statename="RUNNING")
        before = site.agent_pid(), site.info("ntp")["pid"]
        yield hosts
        assert (site.agent_pid(), site.info("ntp")["pid"]) == before


def wait_told(hosts: Cluster, pattern: str) -> None:
    """Wait until `supvisors status` prints a line; then events must still come."""
    wait_for(
        lambda: re.search(pattern, str(hosts.status(NAME)["warnings"])),
        lambda: f"{pattern}: {hosts.status(NAME)['warnings']}",
        every_s=ROUND_S,
    )
    assert re.search(pattern, run("status", "-c", hosts.sites[NAME].conf, COLUMNS="400").stdout)
    hosts.poke(NAME)


def logged(hosts: Cluster, words: str) -> int:
    return (hosts.sites[NAME].directory / "agent.log").read_text().count(words)


def test_a_wrong_credential_and_a_missing_permission_are_mended_at_the_server(
    tmp_path: Path,
) -> None:
    with servers(tmp_path, 1, started=False) as hub:
        as_director = hub.users(SITE, [NAME], [NAME])
        hub.configure(hub.users(SITE, ["other"], ["other"]))
        hub.start()
        with host_on(hub, tmp_path, as_user(hub, NAME)) as hosts:
            wait_told(hosts, f"this host's NATS credential is wrong or revoked. Hint: {CURE}")
            assert logged(hosts, "is wrong or revoked") == 1
            hub.configure(hub.users(SITE, [NAME, "other"], ["other"]))
            hub.reload()
            wait_told(hosts, rf"does not let this host subscribe to sv\.{SITE}\.\S+\. Hint: {CURE}")
            hub.configure(as_director)
            hub.reload()
            hosts.wait_operation()
            wait_told(hosts, "the master lease has 1 of 3 replicas")
            assert logged(hosts, "the master lease has 1 of 3 replicas") == 1


def test_a_credential_is_replaced_and_one_that_others_can_read_is_refused(tmp_path: Path) -> None:
    with servers(tmp_path, 1, started=False) as hub:
        hub.configure(hub.users(SITE, [NAME], [NAME]))
        hub.start()
        options = f"{on_hub(hub, NAME)}\n{as_user(hub, NAME)}"
        seed = hub.seed_of(NAME)
        written = programs({"station": ["radio"]})
        with cluster(tmp_path, names=[NAME], options=options, programs=written) as hosts:
            hosts.start()
            site = hosts.sites[NAME]
            supervisor = site.rpc().supervisor
            pid = site.info("ntp")["pid"]
            seed.unlink()
            line = run("keys", "nats", "--init", "-c", site.conf).stdout
            hub.configure(run("keys", "nats", "-", "-c", site.conf, stdin=line).stdout)
            hub.reload()
            seed.chmod(0o644)
            checked = run("check", "-c", site.conf)
            assert (checked.returncode, f"chmod 600 {seed}" in checked.stdout) == (1, True)
            supervisor.stopProcess("supvisors")
            supervisor.startProcess("supvisors", False)
            wait_for(lambda: f"chmod 600 {seed}" in site.log(), site.log)
            site.wait_state("supvisors", "FATAL")
            seed.chmod(0o600)
            supervisor.startProcess("supvisors", False)
            hosts.wait_operation()
            assert site.info("ntp")["pid"] == pid


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Path]:
    """Give the directory of the first server's streams, as a disk of its own."""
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
    with servers(tmp_path, 1) as hub, host_on(hub, tmp_path) as hosts:
        hosts.wait_operation()
        disk = os.statvfs(store)
        resize(store, (disk.f_blocks - disk.f_bfree) * disk.f_frsize)
        for _ in range(6):  # more than the last page of a file has room for
            hosts.poke(NAME)
        wait_told(hosts, r"\d+ events of this host are not yet stored")
        wait_for(
            lambda: logged(hosts, "are not yet stored in the NATS event stream") == 1,
            every_s=ROUND_S,
        )
        resize(store, "1g")
        hub.kill()  # its log calls the failed write critical
        hub.start()
        probe = HubProbe(hub)

        def of_radio() -> int:
            stored = probe.events(NAME)
            assert [event.number for event in stored] == list(range(1, len(stored) + 1))
            return sum(event.body.name == "radio" for event in stored)

        wait_for(lambda: of_radio() == 7 * 4, lambda: str(of_radio()), every_s=ROUND_S)
        wait_for(
            lambda: "not yet stored" not in str(hosts.status(NAME)["warnings"]), every_s=ROUND_S
        )
