"""Runs NATS servers in their own network namespaces, with nkey authentication."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from supvisors.cli.demo.servers import NatsServers, ServerEndpoint, find_server
from tests.support.live.nats_setup import as_user, nats_options
from tests.support.live.netns import NetCluster

#: The namespaces of the servers. Pass them to `net_cluster` as `guests`.
SERVERS: Final = ("n0", "n1", "n2")
PORT = 4222
ROUTE_PORT = 6222
_ESTABLISHED: Final = "01"


@contextmanager
def net_servers(
    hosts: NetCluster, directors: Sequence[str], may_direct: Sequence[str] = ()
) -> Iterator[NatsServers]:
    """Configure the hosts for the servers, start the servers, and kill them afterwards.

    Args:
        may_direct: further hosts with the permissions of a director, so that they can be promoted.
    """
    net = hosts.net
    program = find_server()
    assert program is not None, "the extra `dev` brings nats-server"
    places = [
        ServerEndpoint(PORT, ROUTE_PORT, net.ip(name), ("ip", "netns", "exec", net.space(name)))
        for name in SERVERS
    ]
    made = NatsServers(hosts.directory / "nats", places, program)
    options = f"{hosts.options}\n{nats_options(made, ', '.join(directors))}"
    for name in hosts.names:
        hosts.write(name, hosts.names, f"{options}\n{as_user(made, name)}")
    made.configure(made.users("supvisors", hosts.names, (*directors, *may_direct)))
    try:
        made.start()
        yield made
    finally:
        made.kill()


def are_routed(servers: NatsServers) -> bool:
    """Return whether all servers are connected to each other without TCP retransmissions."""
    for index, process in servers.processes.items():
        lines = Path(f"/proc/{process.pid}/net/tcp").read_text().splitlines()[1:]
        peers = set()
        for _, local, remote, state, _, _, repeats, *_ in map(str.split, lines):
            if state == _ESTABLISHED and f":{ROUTE_PORT:04X}" in local + remote:
                if int(repeats, 16):
                    return False
                peers.add(socket.inet_ntoa(struct.pack("=I", int(remote[:8], 16))))
        if peers != {place.host for n, place in enumerate(servers.places) if n != index}:
            return False
    return True
