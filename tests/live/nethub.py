"""NATS servers in network namespaces of their own, which let in the hosts by their nkeys."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import nkeys

from supvisors.bus.nats.server_conf import account
from supvisors.cli.demo.servers import NatsServers, ServerPlace, find_server
from tests.live.hub import on_hub
from tests.live.netns import NetCluster

#: The namespaces of the servers, which are guests of the net.
SERVERS: Final = ("n0", "n1", "n2")
PORT, ROUTE_PORT = 4222, 6222


@contextmanager
def net_servers(hosts: NetCluster, directors: Sequence[str]) -> Iterator[NatsServers]:
    """Start the servers, and write the configurations of the hosts for them; end them."""
    net, program = hosts.net, find_server()
    assert program is not None, "the extra `dev` brings nats-server"
    places = [
        ServerPlace(PORT, ROUTE_PORT, net.ip(name), ("ip", "netns", "exec", net.space(name)))
        for name in SERVERS
    ]
    made = NatsServers(hosts.directory / "nats", places, program)
    hosts.options += f"\n{on_hub(made, ', '.join(directors))}"
    hosts.options += "\ncluster_credentials = %(here)s/nats.nk"
    users = {}
    for name, site in hosts.sites.items():
        seed = nkeys.encode_seed(os.urandom(32), nkeys.PREFIX_BYTE_USER)
        (site.directory / "nats.nk").touch(0o600)
        (site.directory / "nats.nk").write_bytes(seed)
        users[name] = nkeys.from_seed(bytearray(seed)).public_key.decode()
        hosts.write(name, hosts.names)
    made.configure(account("supvisors", users, directors))
    try:
        made.start()
        yield made
    finally:
        made.kill()
