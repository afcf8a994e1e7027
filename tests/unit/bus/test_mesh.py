"""Behaviour that is specific to the ZeroMQ transport: binding, name resolution and fair reading."""

from __future__ import annotations

import asyncio
import socket
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest
import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.codec import STREAM_BYTES_MAX, HeartbeatEnvelope, NothingYet, StreamRequest
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.engine import ZmqEngine
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.sockets import BATCH, BusPortInUseError, SocketReader, SocketSecurity
from supvisors.bus.zmq.transport import NotLoopbackError, ZmqTransport
from supvisors.core.protocol.inputs import (
    GroupsReset,
    HeartbeatReceived,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import Heartbeat, RosterEntry
from supvisors.daemon.log import Log, line
from supvisors.daemon.tasks import READ_SLICE_S
from supvisors.domain.model import ProcessState, SupvisorsState
from supvisors.domain.process_info import ProcessInfo
from tests.support.bus.drivers import CODEC, TIMEOUT_S, MeshDriver, make_snapshot
from tests.support.bus.links import TICK, Linked, Open

pytestmark = pytest.mark.slow  # handshakes take their time


class Lines(Log):
    """A log that keeps its lines."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []

    def write(self, level: str, reason: str, facts: Any = ()) -> None:
        self.lines.append(f"{level} {line(reason, facts)}")


@pytest.fixture
def driver() -> Iterator[MeshDriver]:
    driver = MeshDriver()
    driver.log = Lines()
    yield driver
    driver.close()


def made(
    driver: MeshDriver,
    own: Endpoint,
    peers: list[Endpoint],
    security: SocketSecurity | None = None,
    **how: Any,
) -> ZmqTransport:
    """Create a transport inside the driver's event loop."""

    async def make() -> ZmqTransport:
        return ZmqTransport(
            LocalLinkConfig(driver.context, own, security),
            peers,
            LocalAgent("b1", lambda *_: None, lambda _: None),
            driver.log,
            **how,
        )

    return driver.loop.run_until_complete(make())


@pytest.mark.parametrize(
    ("own", "peer", "hosts"),
    [
        ("10.1.2.3", "127.0.0.1", ("10.1.2.3",)),
        ("127.0.0.1", "10.1.2.3", ("10.1.2.3",)),
        ("alpha", "beta", ("alpha", "beta")),
    ],
)
def test_transport_without_keys_rejects_hosts_outside_the_loopback_network(
    driver: MeshDriver, own: str, peer: str, hosts: tuple[str, ...]
) -> None:
    with pytest.raises(NotLoopbackError, match="keys") as caught:
        made(driver, Endpoint("alpha", own, 21000), [Endpoint("beta", peer, 21000)])
    assert caught.value.hosts == hosts


def test_host_without_peers_opens_no_port(driver: MeshDriver) -> None:
    end = driver.ends["alpha"]
    mesh = made(driver, Endpoint("alpha", "some-host", end.port), [])
    driver.run(lambda: mesh.send_heartbeat(Heartbeat(1, SupvisorsState.OPERATION)))
    with socket.socket() as probe:
        assert probe.connect_ex((end.host, end.port)) != 0
    driver.run(mesh.rebind_publisher)
    driver.run(mesh.close)


@pytest.mark.parametrize("offset", [0, 2])
def test_host_connects_to_its_first_peer_once_its_own_port_is_free(
    driver: MeshDriver, offset: int
) -> None:
    own = driver.ends["alpha"]
    beta = driver.ends["beta"]
    taken: list[Any] = []

    async def make() -> ZmqEngine:
        agent = LocalAgent("b1", lambda *_: None, taken.append)
        return ZmqEngine(driver.context, own, [], None, agent, driver.log)

    engine = driver.loop.run_until_complete(make())
    puppet = driver.puppet("beta")

    def tick() -> None:
        driver.run(engine.poll)
        driver.run(lambda: engine.bus.send_heartbeat(Heartbeat(1, SupvisorsState.OPERATION)))
        puppet.tick()

    try:
        with socket.create_server((own.host, own.port + offset)):
            driver.run(lambda: engine.update_roster([RosterEntry("beta", 1, beta.host, beta.port)]))
            tick()
            (warning,) = map(str, engine.shared_warnings())
            assert f"port {own.port + offset} (retrying" in warning
        driver.until(lambda: taken, tick)
        assert engine.shared_warnings() == []
    finally:
        driver.run(engine.close)


@pytest.mark.parametrize("offset", [0, 2])
def test_bind_error_names_the_port_in_use(driver: MeshDriver, offset: int) -> None:
    end = driver.ends["alpha"]
    with socket.socket() as other:
        other.bind((end.host, end.port + offset))
        other.listen()
        with pytest.raises(BusPortInUseError) as caught:
            made(driver, end, [driver.ends["beta"]])
        assert (caught.value.host, caught.value.port) == (end.host, end.port + offset)
        assert (
            str(caught.value) == f"port {end.port + offset} of {end.host} is in use by another "
            "process"
        )
    with socket.socket() as probe:  # and nothing was left open
        driver.until(lambda: probe.connect_ex((end.host, end.port)) != 0)


def test_host_name_lookup_is_retried_until_it_succeeds(driver: MeshDriver) -> None:
    answers: list[list[str] | None] = [None, []]
    asked: list[str] = []

    def lookup(host: str) -> list[str]:
        asked.append(host)
        answer = answers.pop(0) if answers else ["127.0.0.1"]
        if answer is None:
            raise OSError("no such host")
        return answer

    taken: list[Any] = []
    beta = driver.puppet("beta")
    security = Open()
    peer = Endpoint("beta", "beta.example.org", driver.ends["beta"].port)

    async def make() -> ZmqTransport:
        return ZmqTransport(
            LocalLinkConfig(driver.context, driver.ends["alpha"], security),
            [peer],
            LocalAgent("b1", lambda *_: None, taken.append),
            driver.log,
            lookup,
        )

    mesh = driver.loop.run_until_complete(make())
    driver.until(mesh.lookup_warnings)
    assert (
        "beta.example.org does not resolve (no such host)" in mesh.lookup_warnings()["beta"].title
    )
    driver.until(lambda: taken, beta.tick)
    assert mesh.lookup_warnings() == {}
    assert isinstance(taken[0], HeartbeatReceived)
    facts = "address=beta host=beta.example.org"
    assert asked == ["beta.example.org"] * 3
    assert security.clients == ["beta", "beta"]
    assert security.servers == 2
    assert isinstance(driver.log, Lines)
    assert driver.log.lines == [
        f'warn cannot resolve another host\'s name {facts} why="no such host"',
        f'warn cannot resolve another host\'s name {facts} why="it has no IP address"',
        f"info resolved another host's name {facts} ip=127.0.0.1",
    ]
    driver.run(mesh.close)


def test_next_ip_address_is_tried_when_a_peer_is_silent(driver: MeshDriver) -> None:
    beta = driver.puppet("beta")
    linked = Linked(driver, "127.0.0.2", "127.0.0.1")
    driver.until(lambda: linked.received, lambda: beta.broadcast(TICK))
    assert linked.received[0] == TICK
    assert isinstance(driver.log, Lines)
    ips = [text.rpartition("=")[2] for text in driver.log.lines]
    assert ips[:2] == ["127.0.0.2", "127.0.0.1"]
    driver.run(linked.link.close)


def test_oversized_message_is_dropped_and_the_link_reconnects(
    driver: MeshDriver,
) -> None:
    beta = driver.puppet("beta")
    linked = Linked(driver, "127.0.0.1")
    driver.until(lambda: linked.received, lambda: beta.broadcast(TICK))
    beta.broadcast(b"x" * (STREAM_BYTES_MAX * 2))
    beta.broadcast(b"behind it")
    driver.until(lambda: linked.received[-1] == b"after it", lambda: beta.broadcast(b"after it"))
    assert set(linked.received) == {TICK, b"after it"}
    driver.run(linked.link.close)


def test_sender_is_identified_by_its_key_and_not_its_routing_id(driver: MeshDriver) -> None:
    asked: list[str] = []
    security = Open("gamma")

    async def make() -> ZmqTransport:
        peers = [driver.ends["beta"], driver.ends["gamma"]]
        return ZmqTransport(
            LocalLinkConfig(driver.context, driver.ends["alpha"], security),
            peers,
            LocalAgent("b1", lambda address, _=None: asked.append(address), lambda _: None),
            driver.log,
        )

    mesh = driver.loop.run_until_complete(make())
    beta = driver.puppet("beta")
    driver.run(lambda: mesh.disconnect("beta"))
    beta.ask("alpha", CODEC.encode(StreamRequest(1, "alpha", "b1")))
    driver.until(lambda: beta.answers)  # gamma is not cut
    security.name = None
    beta.ask("alpha", CODEC.encode(StreamRequest(2, "alpha", "b1")))
    driver.until(lambda: mesh.counts.get(("", "unknown sender")))
    assert asked == ["alpha"]
    driver.run(mesh.close)


def test_restarted_agent_is_served_while_its_old_connection_is_still_open(
    driver: MeshDriver,
) -> None:
    driver.agent("alpha")
    with driver.context.socket(zmq.DEALER) as dead, driver.context.socket(zmq.DEALER) as alive:
        for number, dealer in enumerate((dead, alive)):
            dealer.setsockopt(zmq.ROUTING_ID, b"beta")
            dealer.connect(f"tcp://127.0.0.1:{driver.ends['alpha'].request_port}")
            dealer.send(CODEC.encode(StreamRequest(number, "alpha", "b1")))
            driver.until(lambda dealer=dealer: dealer.poll(0))  # type: ignore[misc]
            assert CODEC.decode(dealer.recv()) == NothingYet(number, "alpha")


def test_multipart_message_is_dropped_and_counted(driver: MeshDriver) -> None:
    alpha = driver.agent("alpha")
    beta = driver.puppet("beta", alpha)
    beta._publisher.send_multipart([TICK, TICK])  # type: ignore[attr-defined]
    driver.until(lambda: alpha.bus.counts == {("beta", "invalid message format"): 1})
    with driver.context.socket(zmq.DEALER) as dealer:
        dealer.setsockopt(zmq.ROUTING_ID, b"beta")
        dealer.connect(f"tcp://127.0.0.1:{driver.ends['alpha'].request_port}")
        dealer.send_multipart([TICK, TICK])
        driver.until(lambda: alpha.bus.counts.get(("", "invalid message format")))


def test_oversized_record_causes_a_gap_that_a_fetch_fills(driver: MeshDriver) -> None:
    alpha = driver.agent("alpha")
    beta = driver.agent("beta")
    beta.lists["beta"] = make_snapshot(0)
    driver.until(lambda: alpha.of(HeartbeatReceived), beta.tick)
    driver.until(lambda: alpha.of(SnapshotReceived), lambda: alpha.fetch("beta", "b1"))
    info = ProcessInfo("g", "n" * 1000, ProcessState.RUNNING)
    beta.send_records(GroupsReset("beta", "tap", 1, (info,) * (STREAM_BYTES_MAX // 1000)))
    assert beta.bus.counts == {("beta", "record too long"): 1}
    driver.until(lambda: alpha.of(StreamGap), beta.tick)
    driver.until(lambda: alpha.of(StreamRecordReceived), lambda: alpha.fetch("beta", "b1"))


def test_dropped_messages_are_logged_at_powers_of_ten(driver: MeshDriver) -> None:
    alpha = driver.agent("alpha")
    beta = driver.puppet("beta", alpha)
    for number in range(1, 121):
        beta.record(number, boot="b9")
    driver.until(lambda: alpha.bus.counts.get(("beta", "from an unknown agent process")) == 120)
    assert isinstance(driver.log, Lines)
    for logged, total in zip(driver.log.lines, (1, 10, 100), strict=True):
        assert logged.startswith("info ")
        assert logged.endswith(f' peer=beta why="from an unknown agent process" total={total}')


def test_rebinding_the_publisher_disconnects_existing_subscribers(driver: MeshDriver) -> None:
    alpha = driver.agent("alpha")
    beta = driver.agent("beta")
    with driver.context.socket(zmq.SUB) as outsider:
        outsider.setsockopt(zmq.RECONNECT_IVL, -1)  # it does not come back
        outsider.subscribe(b"")
        outsider.connect(f"tcp://127.0.0.1:{driver.ends['alpha'].port}")
        driver.until(lambda: beta.of(HeartbeatReceived, "alpha") and outsider.poll(0), alpha.tick)
        # wait until beta has received all earlier heartbeats
        driver.until(
            lambda: beta.of(HeartbeatReceived, "alpha")[-1].heartbeat.number == alpha._heartbeats
        )
        assert isinstance(alpha.bus, ZmqTransport)
        driver.run(alpha.bus.rebind_publisher)
        while outsider.poll(0):
            outsider.recv()
        count = len(beta.of(HeartbeatReceived, "alpha"))
        driver.until(lambda: len(beta.of(HeartbeatReceived, "alpha")) > count + 3, alpha.tick)
        last = [CODEC.decode(outsider.recv()) for _ in iter(partial(outsider.poll, 0), 0)]
        received = {
            envelope.heartbeat.number
            for envelope in last
            if isinstance(envelope, HeartbeatEnvelope)
        }
        assert received.isdisjoint(
            tick.heartbeat.number for tick in beta.of(HeartbeatReceived, "alpha")[count:]
        )


@pytest.mark.parametrize(("cost_s", "batch"), [(0.0, BATCH), (READ_SLICE_S / 2, 3)])
def test_flooded_socket_does_not_starve_other_sockets(
    driver: MeshDriver, cost_s: float, batch: int
) -> None:
    taken: list[str] = []
    ends: list[SocketReader] = []

    def take(name: str, _frames: object) -> None:
        time.sleep(cost_s)
        taken.append(name)

    def fill() -> None:
        for name in ("flood", "calm"):
            back = driver.context.socket(zmq.PAIR)
            front = driver.context.socket(zmq.PAIR)
            back.bind(f"inproc://{name}")
            front.connect(f"inproc://{name}")
            for _ in range(batch * 5 if name == "flood" else 1):
                front.send(b"x")
            front.close()
            ends.append(SocketReader(back, partial(take, name)))

    driver.run(fill)
    driver.until(lambda: len(taken) == batch * 5 + 1)
    assert taken.index("calm") <= 2 * batch  # its descriptor, then the first look
    for end in ends:
        driver.run(end.close)


def test_reader_closed_by_its_callback_stops_reading(driver: MeshDriver) -> None:
    taken: list[bytes] = []
    readers: list[SocketReader] = []

    def take(frames: list[zmq.Frame]) -> None:
        taken.append(frames[0].bytes)
        readers[0].close()

    def fill() -> None:
        back = driver.context.socket(zmq.PAIR)
        front = driver.context.socket(zmq.PAIR)
        back.bind("inproc://closing")
        front.connect("inproc://closing")
        for text in (b"1", b"2"):
            front.send(text)
        front.close()
        readers.append(SocketReader(back, take))

    driver.run(fill)
    driver.until(lambda: taken)
    driver.loop.run_until_complete(asyncio.sleep(0))
    assert taken == [b"1"]
    readers[0].wake()
    readers[0].close()


def test_close_does_not_wait_for_an_unreachable_peer(driver: MeshDriver) -> None:
    alpha = driver.agent("alpha")
    alpha.tick()
    alpha.fetch("beta", "b1")
    before = driver.loop.time()
    alpha.close()
    assert driver.loop.time() - before < TIMEOUT_S / 10


def test_internal_error_drops_one_message_and_logs_its_sender(driver: MeshDriver) -> None:
    received: list[Any] = []

    def take(fact: Any) -> None:
        received.append(fact)
        if len(received) == 1:
            raise ValueError("what it said")

    async def make() -> ZmqTransport:
        ends = driver.ends
        return ZmqTransport(
            LocalLinkConfig(driver.context, ends["alpha"]),
            [ends["beta"]],
            LocalAgent("b1", lambda *_: None, take),
            driver.log,
        )

    mesh = driver.loop.run_until_complete(make())
    beta = driver.puppet("beta")
    driver.until(lambda: len(received) > 1, beta.tick)
    reason = "they caused an internal error (see the agent's log)"
    assert mesh.counts["beta", reason] == 1
    assert isinstance(driver.log, Lines)
    assert any("peer=beta" in line and "what it said" in line for line in driver.log.lines)
    driver.run(mesh.close)
