"""NATS servers for tests, and the options by which hosts use them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from supvisors.cli.demo.servers import NatsServers, ServerPlace, find_server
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
