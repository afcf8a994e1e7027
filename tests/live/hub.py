"""NATS servers for tests, and the options by which hosts use them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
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


@contextmanager
def guarded_servers(
    directory: Path, names: Sequence[str], directors: Sequence[str], count: int = 3
) -> Iterator[NatsServers]:
    """Give some servers that let in these hosts of `SITE` alone, each with its permissions.

    Another set of hosts: `hub.configure(hub.users(SITE, names, directors))`, then `hub.reload()`.
    """
    with servers(directory, count, started=False) as hub:
        hub.configure(hub.users(SITE, names, directors))
        hub.start()
        yield hub


def as_user(hub: NatsServers, name: str) -> str:
    """Return the further line of `[supvisors]` for one host on guarded servers."""
    return f"cluster_credentials = {hub.seed_of(name)}"
