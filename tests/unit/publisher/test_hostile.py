"""Hostile clients stay within the documented limits and do not affect a well-behaved client."""

from __future__ import annotations

import contextlib
import os
import resource
import socket
from collections.abc import Iterator

import pytest
import zmq

from supvisors.publisher import HOST
from supvisors.publisher.port import CONNECTIONS_MAX, MESSAGES_PER_S_MAX, QUEUED_BYTES_MAX
from supvisors.publisher.registrations import SUBSCRIPTIONS_MAX
from supvisors.publisher.zmtp import MESSAGE_BYTES_MAX, Violation
from supvisors.wire import encode
from supvisors.wire.requests import HEARTBEAT_TOPIC, TOPICS, SnapshotRequest
from tests.support.intruder import NOBODY, connected_as_nobody
from tests.support.publisher.harness import BODIES, PublisherHarness, Socket, publisher_harness
from tests.support.soak.peers import zmtp30

CUT_MANY = "too many subscriptions"
CUT_ALIEN = "the client sent a message that is not a subscription"
CUT_CROWD = "too many connections"


@pytest.fixture
def harness() -> Iterator[PublisherHarness]:
    with publisher_harness() as harness:
        yield harness


@pytest.fixture
def good(harness: PublisherHarness) -> Socket:
    """A stock client that is there before the hostile ones."""
    client = harness.client(b"")
    harness.until_wanted(*(encode(body)[0] for body in BODIES))
    return client


def check(harness: PublisherHarness, good: Socket) -> None:
    """Check that the well-behaved client receives new messages once and in order."""
    for body in BODIES:
        harness.publish(body)
    assert [tuple(good.recv_multipart()) for _ in BODIES] == [encode(body) for body in BODIES]


@pytest.mark.parametrize("data", [b"\xff" * 64, b"\xff" + b"\0" * 8 + b"\x7f" * 200])
def test_invalid_greeting_closes_only_its_own_connection(
    harness: PublisherHarness, good: Socket, data: bytes
) -> None:
    with socket.create_connection((HOST, harness.port_number)) as raw:
        raw.sendall(data)
        raw.setblocking(False)

        def is_closed() -> bool:
            try:
                return raw.recv(1000) == b""
            except BlockingIOError:
                return False
            except ConnectionResetError:
                return True

        harness.until(is_closed)
    check(harness, good)


def old_client(harness: PublisherHarness, *topics: bytes) -> socket.socket:
    """Return a connection that speaks ZMTP 2.0, as ZeroMQ 3 and JeroMQ 0.3 do."""
    raw = socket.create_connection((HOST, harness.port_number))
    raw.settimeout(30)
    raw.sendall(b"\xff" + b"\0" * 7 + b"\x01\x7f")
    raw.sendall(b"\x01\x02")
    harness.during(
        lambda: read_old(raw, b"\x7f\x03\x09")
    )  # the end of the greeting, without which none goes on
    raw.sendall(b"\0\0")
    for topic in topics:
        raw.sendall(bytes([0, len(topic) + 1]) + b"\x01" + topic)
    return raw


def read_old(raw: socket.socket, data: bytes) -> None:
    """Read until these bytes came."""
    heard = b""
    while data not in heard:
        more = raw.recv(4096)
        assert more, "closed"
        heard += more


def test_zmtp_2_clients_receive_their_subscribed_topics(
    harness: PublisherHarness, good: Socket
) -> None:
    everything = old_client(harness, b"", b"event")
    one = old_client(harness, b"event")
    harness.until(lambda: harness.port._registrations._counts[b"event"] == 2)
    one.sendall(b"\0\x06\x00event\0\x06\x01event")  # away and back
    everything.sendall(b"\0\x06\x00event")
    harness.until(lambda: not harness.publisher.has_messages())
    check(harness, good)
    read_old(everything, encode(BODIES[4])[1])
    read_old(one, encode(BODIES[4])[1])
    everything.close()
    one.close()
    harness.until(lambda: len(harness.port._connections) == 1)
    assert not harness.holds(b"event")
    check(harness, good)


def test_zmtp_2_client_with_too_many_subscriptions_is_disconnected(
    harness: PublisherHarness, good: Socket
) -> None:
    raw = old_client(harness)
    with contextlib.suppress(OSError):
        for number in range(SUBSCRIPTIONS_MAX + 10):
            topic = b"%05d" % number
            raw.sendall(bytes([0, 6]) + b"\x01" + topic)
            harness.run_once()
    harness.until(lambda: harness.port.disconnect_counts[CUT_MANY])
    raw.close()
    check(harness, good)


def test_zmtp_2_client_that_floods_does_not_lock_out_others(
    harness: PublisherHarness, good: Socket
) -> None:
    raw = old_client(harness)
    raw.sendall(b"\0\x06\x01event" * (MESSAGES_PER_S_MAX + 10))
    harness.until(lambda: harness.port.disconnect_counts[Violation.MESSAGE_RATE])
    raw.close()
    late = old_client(harness, b"address")
    harness.until(lambda: harness.holds(b"address"))
    check(harness, good)
    read_old(late, encode(BODIES[1])[1])
    late.close()
    assert harness.port.disconnect_counts.total() == 1


def test_unsubscribe_by_a_zmtp_2_client_does_not_affect_others(harness: PublisherHarness) -> None:
    """To the publisher it looks as if a connection had ended that wanted this."""
    one = harness.client(b"event")
    harness.until_wanted(b"event")
    old = old_client(harness)
    old.sendall(b"\0\x06\x00event" * 3 + b"\0\x08\x01address")
    harness.until_wanted(b"address")
    harness.publish(BODIES[4])
    assert one.recv_multipart()[0] == b"event"
    old.close()


def test_client_with_100_000_subscriptions_is_disconnected(
    harness: PublisherHarness, good: Socket
) -> None:
    before_kb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    hostile = harness.client(kind=zmq.XSUB, hwm=0)
    hostile.setsockopt(zmq.SNDHWM, 0)
    for number in range(100_000):
        hostile.send(b"\x01" + b"t%d" % number)
    harness.until(lambda: harness.port.disconnect_counts[CUT_MANY])
    check(harness, good)
    hostile.close()
    grown_kb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before_kb
    assert grown_kb < 200_000, "most of it the client's own queue"
    harness.until(lambda: len(harness.port._connections) == 1)
    assert all(
        len(held) <= SUBSCRIPTIONS_MAX for held in harness.port._registrations._topics.values()
    )
    check(harness, good)


def test_client_with_a_2_kb_topic_is_disconnected(harness: PublisherHarness, good: Socket) -> None:
    assert MESSAGE_BYTES_MAX < 2048
    hostile = harness.client()
    monitor = hostile.get_monitor_socket(zmq.EVENT_DISCONNECTED)
    hostile.subscribe(b"x" * 2048)
    harness.until(lambda: monitor.poll(0))
    hostile.disable_monitor()
    monitor.close()
    hostile.close()
    check(harness, good)


def test_non_subscription_message_does_not_change_other_subscriptions(
    harness: PublisherHarness, good: Socket
) -> None:
    """ZeroMQ registers for whoever subscribed last: here, the good one."""
    harness.client(*TOPICS.values(), HEARTBEAT_TOPIC)
    harness.until_wanted(*TOPICS.values(), HEARTBEAT_TOPIC)
    one = harness.raw_client(b"event")
    harness.until(lambda: harness.port._registrations._counts[b"event"] == 1)
    hostile = harness.client(kind=zmq.XSUB)
    hostile.send(b"hello")
    harness.until(lambda: harness.port.disconnect_counts[CUT_ALIEN])
    harness.publisher.heartbeat()
    check(harness, good)
    check(harness, good)
    event = encode(BODIES[4])[1].decode()
    assert [zmtp30.read_message(one) for _ in range(2)] == [["event", event]] * 2
    one.close()


@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize(
    ("data", "violation"),
    [
        (b"\x01\x00" * 100, Violation.MULTIPART),
        (b"\x01\x06\x01event", Violation.MULTIPART),
        (b"\x05\x07\x04PING\0\0", Violation.MULTIPART),
        (b"\x02" + b"\xff" * 8, Violation.TOO_LONG),
        (b"\0\0", Violation.NO_SUBSCRIPTION),
        (b"\x04\x07\x04PING\0\0" * 3000, Violation.MESSAGE_RATE),
        (b"\0\x02\x01a\0\x02\x00a" * 3000, Violation.MESSAGE_RATE),
        (b"".join(zmtp30.frame(b"\x01%250d" % n) for n in range(10)), Violation.SUBSCRIPTIONS),
    ],
    ids=["empty parts", "one part", "command", "long", "empty", "pings", "churn", "long topics"],
)
def test_a_flood_is_disconnected_and_counted(
    harness: PublisherHarness, good: Socket, data: bytes, violation: Violation, is_old: bool
) -> None:
    with old_client(harness) if is_old else harness.raw_client() as hostile:
        assert os.write(hostile.fileno(), data) == len(data)
        harness.until(lambda: harness.port.disconnect_counts)
        assert harness.port.disconnect_counts == {violation: 1}
        assert len(harness.port._connections) == 1
    check(harness, good)


def test_a_ping_is_answered_with_its_context(harness: PublisherHarness) -> None:
    with harness.raw_client() as client:
        client.write(zmtp30.frame(b"\x04PING\0\0hello", zmtp30.COMMAND))
        assert harness.during(lambda: zmtp30.read_frame(client)) == (
            zmtp30.COMMAND,
            b"\x04PONGhello",
        )


def test_clients_that_do_not_read_share_one_memory_limit(
    harness: PublisherHarness, good: Socket
) -> None:
    topics = [SnapshotRequest(f"h{number}", 0, ("process",)).topic for number in range(8)]
    with contextlib.ExitStack() as stack:
        for topic in topics:
            stack.enter_context(harness.raw_client(topic))
        harness.until_wanted(*topics)
        for topic in topics * 12:
            harness.port.send((topic, b"{}", bytes(1_000_000)), copy=False)
            assert harness.port._queued_bytes <= QUEUED_BYTES_MAX + 1_000_000
        assert 0 < harness.port.disconnect_counts[Violation.UNREAD] < len(topics)
        check(harness, good)
    harness.until(lambda: len(harness.port._connections) == 1)
    assert harness.port._queued_bytes == 0


@pytest.fixture
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Extend the handshake timeout, so that idle connections stay open during the test."""
    monkeypatch.setattr("supvisors.publisher.port.HANDSHAKE_MS", 600_000)


@pytest.mark.slow
@pytest.mark.usefixtures("_patient")
def test_connections_above_the_limit_are_closed_with_a_warning(
    harness: PublisherHarness, good: Socket
) -> None:
    raws = []
    try:
        for _ in range(1000):
            raws.append(socket.create_connection((HOST, harness.port_number)))
            harness.run_once()
        harness.until(lambda: harness.port.disconnect_counts[CUT_CROWD] > 0)
        harness.until(lambda: len(harness.port._connections) <= CONNECTIONS_MAX)
        (warning,) = map(str, harness.publisher.warnings())
        assert f"of {CONNECTIONS_MAX} client connections to {HOST}:{harness.port_number}" in warning
        check(harness, good)
    finally:
        for raw in raws:
            raw.close()
    harness.until(lambda: len(harness.port._connections) == 1)
    assert harness.publisher.warnings() == []
    late = harness.client(b"supvisors")
    harness.until(lambda: len(harness.port._connections) == 2)
    harness.until(lambda: b"supvisors" in harness.port._registrations._counts)
    harness.publish(BODIES[0])
    assert late.recv_multipart()[0] == b"supvisors"


#: Subscribes to everything, as often as it is told.
SUBSCRIBE = """
context = zmq.Context()
held = []
for _ in range(count):
    held.append(context.socket(zmq.SUB))
    held[-1].subscribe(b"")
    held[-1].connect(f"tcp://127.0.0.1:{port}")
"""


@pytest.mark.slow
@pytest.mark.needs("root")
def test_one_user_cannot_use_up_all_connections(harness: PublisherHarness, good: Socket) -> None:
    with connected_as_nobody(harness.port_number, 400, SUBSCRIBE):
        harness.until(lambda: harness.port.disconnect_counts[CUT_CROWD] > 100)
        late = [harness.client(b"supvisors") for _ in range(20)]
        harness.until(lambda: sum(harness.port._registrations._counts.values()) > 0)
        for client in late:
            while not client.poll(1):
                harness.run_once()
                harness.publish(BODIES[0])
        (warning,) = map(str, harness.publisher.warnings())
        assert (f"by uid {NOBODY.pw_uid}. When the limit is reached") in warning
        harness.publish(BODIES[1])
        while tuple(good.recv_multipart()) != encode(BODIES[1]):
            pass
        check(harness, good)


def test_flood_of_snapshot_requests_does_not_block_other_clients(
    harness: PublisherHarness, good: Socket
) -> None:
    hostile = harness.client()
    for number in range(200):
        topic = SnapshotRequest(f"h{number}", number % 8, ("process",)).topic
        hostile.subscribe(topic)
    harness.until(lambda: harness.port.wants(TOPICS["process"]))
    other = harness.client(SnapshotRequest("good", 0, ("process",)).topic)
    harness.until(lambda: other.poll(0))
    check(harness, good)


def test_disconnecting_a_client_keeps_the_subscriptions_of_others(
    harness: PublisherHarness,
) -> None:
    """ZeroMQ reports the unsubscriptions of a closed connection without identifying it."""
    one = harness.client(b"event", TOPICS["event"])
    harness.until_wanted(b"event", TOPICS["event"])
    hostile = harness.client(kind=zmq.XSUB)
    hostile.send(b"\x01process")  # the last of whose end is told: they come in order
    for number in range(SUBSCRIPTIONS_MAX - 1):
        hostile.send(b"\x01" + b"a%d" % number)
    hostile.send(b"\x01event")
    hostile.send(b"\x01" + TOPICS["event"])
    harness.until(lambda: harness.port.disconnect_counts[CUT_MANY])
    hostile.close()
    harness.until(lambda: not harness.port._registrations._counts[b"process"])
    harness.publish(BODIES[4])
    assert {one.recv_multipart()[0] for _ in range(2)} == {b"event", TOPICS["event"]}
