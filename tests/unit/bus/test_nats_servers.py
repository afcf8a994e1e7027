"""Agents use the servers that the NATS cluster announces, and leave a server that shuts down."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.bus.nats import connection
from supvisors.bus.nats.server_pool import ServerPool
from supvisors.cli.demo.servers import NatsServers
from supvisors.core.protocol.inputs import HeartbeatReceived
from tests.support.bus.nats_hosts import NatsHost, NatsHosts
from tests.support.live.nats_setup import servers

pytestmark = pytest.mark.slow  # the tests wait for servers


@pytest.fixture
def nats_servers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[NatsServers]:
    """Return two servers that do not run yet."""
    monkeypatch.setattr(connection, "LAME_DUCK_S", 0.05)
    with servers(tmp_path, 2, started=False) as made:
        made.configure("", has_jetstream=False)
        yield made


def wait_for_heartbeat(hosts: NatsHosts, receiver: NatsHost, sender: NatsHost) -> None:
    receiver.facts.clear()
    hosts.until(lambda: receiver.of(HeartbeatReceived, sender.name), sender.tick)


@pytest.mark.parametrize("joins_later", [False, True])
def test_agents_move_to_an_announced_server_when_the_configured_one_fails(
    hosts: NatsHosts, nats_servers: NatsServers, joins_later: bool
) -> None:
    nats_servers.start(*([0] if joins_later else [0, 1]))
    alpha = hosts.up("alpha", nats_servers.urls[:1])
    if joins_later:
        nats_servers.start(1)
    member = hosts.up("m", nats_servers.urls[1:])
    wait_for_heartbeat(hosts, alpha, member)
    hosts.until(lambda: alpha.engine.bus.connection.server_count == 2)
    nats_servers.kill(0)
    hosts.until(lambda: alpha.engine.server == nats_servers.urls[1])
    wait_for_heartbeat(hosts, alpha, member)


def test_agents_leave_a_server_in_lame_duck_mode_before_it_disconnects_them(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    nats_servers.start()
    alpha = hosts.up("alpha", nats_servers.urls[:1])
    member = hosts.up("m", nats_servers.urls[:1])
    hosts.until(lambda: all(h.engine.bus.connection.server_count == 2 for h in (alpha, member)))
    nats_servers.processes[0].send_signal(signal.SIGUSR2)
    hosts.until(lambda: alpha.engine.server == member.engine.server == nats_servers.urls[1])
    for host in (alpha, member):
        assert [link.is_up for link in host.links] == [True, False, True]
        assert "lame-duck" in host.links[1].why
    wait_for_heartbeat(hosts, alpha, member)


def test_an_agent_stays_on_a_server_in_lame_duck_mode_until_another_one_is_available(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    nats_servers.start(0)
    alpha = hosts.up("alpha", nats_servers.urls)
    member = hosts.up("m", nats_servers.urls)
    nats_servers.processes[0].send_signal(signal.SIGUSR2)
    hosts.until(lambda: "lame duck" in (nats_servers.directory / "n0.log").read_text())
    end_s = hosts.loop.time() + 10 * connection.LAME_DUCK_S
    hosts.until(lambda: hosts.loop.time() > end_s)
    wait_for_heartbeat(hosts, alpha, member)
    assert len(alpha.links) == len(member.links) == 1
    nats_servers.start(1)
    hosts.until(lambda: alpha.engine.server == member.engine.server == nats_servers.urls[1])
    assert "lame-duck" in alpha.links[1].why


def test_announced_servers_are_tried_after_the_other_configured_servers() -> None:
    pool = ServerPool(["a", "b", "c"])
    first = pool.choose()
    pool.connected(first)
    pool.announce(first, ["x", "b"])
    attempts = [pool.choose() for _ in range(4)]
    assert set(attempts[:2]) == {"a", "b", "c"} - {first}
    assert attempts[2:] == ["x", first]


def test_a_server_that_is_no_longer_announced_is_forgotten() -> None:
    pool = ServerPool(["a"])
    pool.announce("a", ["x", "y"])
    pool.announce("x", ["z"])
    assert sorted(pool) == ["a", "x", "z"]
