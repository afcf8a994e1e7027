"""Starts NATS servers for tests, and builds the options that connect hosts to them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from supvisors.cli.demo.servers import NatsServers, ServerEndpoint, find_server
from tests.support.live.cluster import EVERY_S, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.ports import free_port

CLUSTER_NAME = "supvisors"


@contextmanager
def servers(directory: Path, count: int = 3, *, started: bool = True) -> Iterator[NatsServers]:
    """Yield NATS servers on loopback without authentication, and kill them afterwards."""
    program = find_server()
    assert program is not None, "the extra `dev` brings nats-server"
    places = [ServerEndpoint(free_port(), free_port()) for _ in range(count)]
    made = NatsServers(directory / "nats", places, program)
    try:
        if started:
            made.start()
        yield made
    finally:
        made.kill()


def nats_options(nats_servers: NatsServers, directors: str) -> str:
    """Return the lines of `[supvisors]` for a host on these servers."""
    return f"cluster = {','.join(nats_servers.urls)}\ndirectors = {directors}"


def as_user(nats_servers: NatsServers, name: str) -> str:
    """Return the `[supvisors]` line with a host's credential, for servers with authentication."""
    return f"cluster_credentials = {nats_servers.seed_of(name)}"


def wait_lease(hosts: LiveCluster, name: str) -> None:
    """Wait until a host shows the lease. A director may follow the holder before reading it."""
    wait_for(lambda: "lease" in hosts.status(name)["cluster"], hosts.logs, every_s=EVERY_S)
