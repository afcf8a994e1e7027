"""NATS servers for tests, and the options by which hosts use them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from supvisors.cli.demo.servers import NatsServers, ServerPlace, find_server
from tests.live.cluster import EVERY_S, Cluster
from tests.live.harness import wait_for
from tests.ports import free_port

SITE = "supvisors"


@contextmanager
def servers(directory: Path, count: int = 3, *, started: bool = True) -> Iterator[NatsServers]:
    """Give some servers on loopback that let everybody in, and end them."""
    program = find_server()
    assert program is not None, "the extra `dev` brings nats-server"
    places = [ServerPlace(free_port(), free_port()) for _ in range(count)]
    made = NatsServers(directory / "nats", places, program)
    try:
        if started:
            made.start()
        yield made
    finally:
        made.kill()


def on_hub(hub: NatsServers, directors: str) -> str:
    """Return the lines of `[supvisors]` for a host on these servers."""
    return f"cluster = {','.join(hub.urls)}\ndirectors = {directors}"


def as_user(hub: NatsServers, name: str) -> str:
    """Return the further line of `[supvisors]` for one host on guarded servers."""
    return f"cluster_credentials = {hub.seed_of(name)}"


def wait_lease(hosts: Cluster, name: str) -> None:
    """Wait until a host shows the lease: a director may obey its holder before it has read it."""
    wait_for(lambda: "lease" in hosts.status(name)["cluster"], hosts.logs, every_s=EVERY_S)
