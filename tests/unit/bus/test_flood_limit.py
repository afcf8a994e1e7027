"""A director stops receiving from a member that floods it or is fenced, and from no other."""

from __future__ import annotations

import json
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import zmq

from supvisors.bus import Interest, flood_limit
from supvisors.bus.codec import HeartbeatEnvelope
from supvisors.bus.flood_limit import MESSAGES_MAX, MUTE_MAX_S, WINDOW_S, FloodLimit
from supvisors.bus.network_transport import FLOODED
from supvisors.cli.demo.servers import NatsServers
from supvisors.core.protocol.inputs import HeartbeatReceived
from supvisors.core.protocol.messages import Heartbeat
from supvisors.domain.model import SupvisorsState
from tests.support.bus.drivers import CODEC, MeshDriver, MeshPuppet
from tests.support.bus.nats_hosts import DIRECTORS, NatsHost, NatsHosts
from tests.support.bus.raw_user import RawUser
from tests.support.live.cluster import pause
from tests.support.live.nats_flooder import allowed_subjects
from tests.support.live.nats_setup import servers
from tests.support.ports import free_port


def exceed(limit: FloodLimit, now_s: float) -> int:
    """Send messages until the sender is muted; return for how long."""
    return next(filter(None, (limit.count("m", 0, 1, now_s) for _ in range(MESSAGES_MAX + 1))))


def test_messages_and_bytes_count_towards_the_limit_of_their_sender() -> None:
    limit = FloodLimit()
    for now_s in (0, WINDOW_S):
        assert not any(limit.count("m", 0, 1, now_s) for _ in range(MESSAGES_MAX))
    assert not any(limit.count("other", 1_000_000, 1, WINDOW_S) for _ in range(63))
    assert not limit.muted
    assert limit.count("m", 0, 1, WINDOW_S)
    assert limit.count("other", 1_000_000, 1, WINDOW_S)
    assert limit.muted == {"m", "other"}


def test_time_for_which_a_flooding_host_is_ignored_doubles_and_resets_after_the_flood() -> None:
    limit = FloodLimit()
    now_s = 0
    durations_s = []
    for _ in range(8):
        durations_s.append(exceed(limit, now_s))
        now_s += durations_s[-1]
    assert durations_s == [1, 2, 4, 8, 16, 32, 60, 60]
    assert exceed(limit, now_s + MUTE_MAX_S) == 1


@pytest.mark.slow
@pytest.mark.parametrize("port", ["broadcasts", "requests"])
def test_a_director_of_a_star_disconnects_a_flooding_member_for_a_while(
    port: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(flood_limit, "MESSAGES_MAX", 100)
    with closing(MeshDriver()) as driver:
        alpha = driver.agent("alpha", interest=Interest.DIRECTOR)
        beta = driver.puppet("beta", alpha)
        assert isinstance(beta, MeshPuppet)
        with (
            driver.context.socket(zmq.DEALER) as dealer,
            dealer.get_monitor_socket(zmq.EVENT_DISCONNECTED) as disconnections,
        ):
            dealer.setsockopt(zmq.LINGER, 0)
            dealer.setsockopt(zmq.ROUTING_ID, b"beta")
            dealer.connect(f"tcp://127.0.0.1:{driver.ends['alpha'].request_port}")
            for _ in range(150):
                if port == "requests":
                    dealer.send(b"")
                else:
                    beta.broadcast(b"{")
            driver.until(lambda: not beta.subscribers)
            assert alpha.bus.counts["beta", FLOODED] == 1
            assert alpha.bus.counts["beta", "invalid message format"] <= 100
            if port == "requests":
                driver.until(lambda: disconnections.poll(0))
            dealer.disable_monitor()
        gamma = driver.agent("gamma", interest=Interest.MEMBER)
        driver.until(lambda: alpha.of(HeartbeatReceived, "gamma"), gamma.tick)
        driver.until(lambda: alpha.of(HeartbeatReceived, "beta"), beta.tick)


@dataclass
class FloodedDirector:
    """A director, a member that keeps the limit, and a connection with the credential of `m`."""

    hosts: NatsHosts
    nats_servers: NatsServers
    monitor_port: int
    alpha: NatsHost
    other: NatsHost
    flooder: RawUser

    def start(self, name: str) -> NatsHost:
        return self.hosts.up(
            name, self.nats_servers.urls, credentials=str(self.nats_servers.seed_of(name))
        )

    def connections(self) -> dict[str, Any]:
        """Return what the server reports about each connection, by name."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.monitor_port}/connz?subs=1") as response:
            return {each.get("name"): each for each in json.load(response)["connections"]}

    def delivered(self) -> int:
        """Return how many messages of members the server has sent on the current connection."""
        return int(self.connections()["alpha (members)"]["out_msgs"])

    def wait_for_subscription(self, name: str) -> None:
        def subjects() -> list[str]:
            return list(self.connections().get("alpha (members)", {}).get("subscriptions_list", ()))

        self.hosts.until(lambda: self.hosts.subjects.response("alpha", name) in subjects())

    def wait_for_heartbeat(self, member: NatsHost) -> None:
        self.alpha.facts.clear()
        self.hosts.until(lambda: self.alpha.of(HeartbeatReceived, member.name), member.tick)

    def send(self, subjects: list[str], count: int, data: bytes = b"") -> None:
        """Publish on each subject, while the agents do not run."""
        messages = (b"PUB %b %d\r\n%b\r\n" % (s.encode(), len(data), data) for s in subjects)
        self.flooder.send(b"".join(messages) * count)
        self.flooder.settle()
        assert not self.flooder.errors

    @property
    def subjects(self) -> list[str]:
        return allowed_subjects(self.hosts.subjects.cluster_name, "m", DIRECTORS)


@pytest.fixture
def cluster(hosts: NatsHosts, tmp_path: Path) -> Iterator[FloodedDirector]:
    with servers(tmp_path, 1, started=False) as nats_servers:
        port = free_port()
        users = nats_servers.users(
            hosts.subjects.cluster_name, (*DIRECTORS, "m", "other", "new"), DIRECTORS
        )
        nats_servers.configure(f"{users}\nhttp: 127.0.0.1:{port}")
        nats_servers.start()
        alpha, other = (
            hosts.up(name, nats_servers.urls, credentials=str(nats_servers.seed_of(name)))
            for name in ("alpha", "other")
        )
        with closing(RawUser(nats_servers.urls[0], nats_servers.seed_of("m"))) as flooder:
            made = FloodedDirector(hosts, nats_servers, port, alpha, other, flooder)
            made.wait_for_heartbeat(other)
            yield made


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limit", "data"),
    [(MESSAGES_MAX, b""), (100, b'{"type":')],
    ids=["empty", "imitation of a server response"],
)
def test_nats_server_stops_delivering_messages_of_a_host_that_exceeds_the_rate_limit(
    cluster: FloodedDirector, monkeypatch: pytest.MonkeyPatch, limit: int, data: bytes
) -> None:
    monkeypatch.setattr(flood_limit, "MUTE_MIN_S", 600)
    monkeypatch.setattr(flood_limit, "MESSAGES_MAX", limit)
    hosts = cluster.hosts
    alpha = cluster.alpha
    revision = hosts.read(alpha).revision
    main_connection = cluster.connections()["alpha"]["cid"]
    cluster.send(cluster.subjects, 2000, data)
    assert hosts.lease(alpha, revision).outcome == "done"
    cluster.wait_for_subscription("other")
    (warning,) = alpha.logged("ignoring a host that exceeded the rate limit")
    assert "peer=m " in warning
    cluster.send(cluster.subjects, 100, data)
    assert cluster.delivered() == 0
    cluster.wait_for_heartbeat(cluster.other)
    assert cluster.connections()["alpha"]["cid"] == main_connection
    assert all(link.is_up for link in alpha.links)


@pytest.mark.slow
def test_a_member_is_received_again_after_a_single_burst(cluster: FloodedDirector) -> None:
    cluster.send([cluster.hosts.subjects.broadcast("m", "rec")], MESSAGES_MAX + 1)
    cluster.hosts.until(lambda: ("m", FLOODED) in cluster.alpha.bus.counts)
    cluster.wait_for_heartbeat(cluster.start("m"))


@pytest.mark.slow
def test_the_server_delivers_nothing_of_a_fenced_member_until_it_is_unfenced(
    cluster: FloodedDirector,
) -> None:
    hosts = cluster.hosts
    alpha = cluster.alpha
    member = cluster.start("m")
    cluster.wait_for_heartbeat(member)
    hosts.run(lambda: alpha.bus.disconnect("m"))
    member.tick()
    cluster.wait_for_subscription("other")
    before = cluster.delivered()
    cluster.send([each for each in cluster.subjects if not each.endswith(".hello")], 100)
    assert cluster.delivered() == before
    cluster.wait_for_heartbeat(cluster.other)
    cluster.wait_for_heartbeat(cluster.start("new"))
    hosts.run(lambda: alpha.bus.join("m"))
    cluster.wait_for_heartbeat(member)


@pytest.mark.slow
def test_director_heartbeats_and_lease_writes_are_not_delayed_by_a_member_backlog(
    cluster: FloodedDirector, monkeypatch: pytest.MonkeyPatch
) -> None:
    backlog = 100_000
    monkeypatch.setattr(flood_limit, "MESSAGES_MAX", 2 * backlog)
    hosts = cluster.hosts
    alpha = cluster.alpha
    beta = cluster.start("beta")
    hosts.read(alpha)
    cluster.send([hosts.subjects.broadcast("m", "rec")], backlog)
    cluster.wait_for_heartbeat(beta)
    assert hosts.lease(alpha).outcome == "done"
    assert sum(alpha.bus.counts.values()) < backlog


@pytest.mark.slow
def test_silence_is_not_timed_while_a_backlog_delays_the_heartbeats_of_members(
    cluster: FloodedDirector, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The lease is renewed meanwhile, so the master could otherwise declare the members lost."""
    hosts = cluster.hosts
    seed = str(cluster.nats_servers.seed_of("beta"))
    cluster.alpha.close()
    beta = hosts.up("beta", cluster.nats_servers.urls, credentials=seed, inactivity_s=2)
    monkeypatch.setattr(beta, "facts", SlowList())
    for number in range(1, 301):
        heartbeat = HeartbeatEnvelope("b1", 0, number, Heartbeat(number, SupvisorsState.OPERATION))
        cluster.flooder.publish(hosts.subjects.broadcast("m", "beat"), CODEC.encode(heartbeat))
    hosts.until(lambda: len(beta.links) > 1)
    assert all(link.is_up for link in beta.links)
    assert len(beta.of(HeartbeatReceived, "m")) < 300


class SlowList(list[Any]):
    """Makes an agent as slow as one that is starved of CPU."""

    def append(self, fact: Any) -> None:
        pause(0.01)
        super().append(fact)


@pytest.mark.slow
@pytest.mark.long("live-long")
def test_director_reports_and_reopens_its_lost_nats_connection_for_member_traffic(
    cluster: FloodedDirector, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server disconnects a slow consumer. No member may become SILENT because of that."""
    monkeypatch.setattr(flood_limit, "MESSAGES_MAX", 10**9)
    hosts = cluster.hosts
    alpha = cluster.alpha
    main_connection = cluster.connections()["alpha"]["cid"]
    while "alpha (members)" in cluster.connections():
        cluster.send([hosts.subjects.broadcast("m", "rec")], 40, bytes(1_000_000))
    hosts.until(lambda: len(alpha.links) == 3)
    assert [link.is_up for link in alpha.links] == [True, False, True]
    cluster.wait_for_heartbeat(cluster.other)
    assert cluster.connections()["alpha"]["cid"] == main_connection
