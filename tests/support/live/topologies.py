"""Creates a cluster with rules in any topology, and runs commands on its hosts."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

from tests.support.cli import harness
from tests.support.live.cluster import EVERY_S, QUICK, LiveCluster, cluster
from tests.support.live.harness import wait_for
from tests.support.live.nats_setup import nats_options, servers

DIRECTORS: Final = ("alpha", "beta", "gamma")


def run(hosts: LiveCluster, name: str, *arguments: object) -> subprocess.CompletedProcess[str]:
    """Run the command line on a host."""
    return harness.run(*map(str, arguments), "-c", hosts.by_name[name].conf)


def wait_digest(hosts: LiveCluster, digest: str, *names: str) -> None:
    """Wait until these hosts, or all, report a digest in their heartbeats."""
    expected = dict.fromkeys(names or hosts.names, digest)

    def is_reported() -> bool:
        try:
            return bool(hosts.status(next(iter(expected)))["rules"] == expected)
        except Fault:
            return False

    wait_for(is_reported, hosts.logs, every_s=EVERY_S)


def warnings(hosts: LiveCluster, name: str) -> str:
    return "\n".join(hosts.status(name)["warnings"])


@contextmanager
def in_topology(
    directory: Path, topology: str, written: str, options: str = ""
) -> Iterator[LiveCluster]:
    """Make three directors and, except in a mesh, the member `far`. None is started yet."""
    directors = ", ".join(DIRECTORS)
    with servers(directory, 1, started=topology == "nats") as nats_servers:
        lines = {
            "mesh": "",
            "star": f"cluster = star\ndirectors = {directors}",
            "nats": nats_options(nats_servers, directors),
        }
        names = DIRECTORS if topology == "mesh" else (*DIRECTORS, "far")
        options = f"{QUICK}\n{lines[topology]}\nstate_dir = %(here)s/state\n{options}"
        with cluster(directory, names=names, options=options, programs=written) as hosts:
            yield hosts
