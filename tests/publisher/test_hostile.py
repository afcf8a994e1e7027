"""Hostile clients cost what the documentation says, and disturb nobody.

Raw TCP and raw ZeroMQ sockets against the publisher; a well-behaved client hears everything
meanwhile.
"""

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
from supvisors.wire.requests import BEAT, TOPICS, SnapshotRequest
from tests.intruder import NOBODY, connected_as_nobody
from tests.publisher.harness import BODIES, Socket, Stage, stage
from tests.soak.peers import zmtp30

CUT_MANY = "too many subscriptions"
CUT_ALIEN = "the client sent a message that is not a subscription"
CUT_CROWD = "too many connections"


@pytest.fixture
def it() -> Iterator[Stage]:
    with stage() as it:
        yield it


@pytest.fixture
def good(it: Stage) -> Socket:
    """A stock client that is there before the hostile ones."""
    client = it.client(b"")
    it.until_wanted(*(encode(body)[0] for body in BODIES))
    return client


def check(it: Stage, good: Socket) -> None:
    """The good client hears all that is published now, once and in order."""
    for body in BODIES:
        it.publish(body)
    assert [tuple(good.recv_multipart()) for _ in BODIES] == [encode(body) for body in BODIES]


@pytest.mark.parametrize("data", [b"\xff" * 64, b"\xff" + b"\0" * 8 + b"\x7f" * 200])
def test_garbage_ends_its_connection_alone(it: Stage, good: Socket, data: bytes) -> None:
    with socket.create_connection((HOST, it.port_number)) as raw:
        raw.sendall(data)
        raw.setblocking(False)

        def is_closed() -> bool:
            try:
                return raw.recv(1000) == b""
            except BlockingIOError:
                return False
            except ConnectionResetError:
                return True

        it.until(is_closed)
    check(it, good)


def old_client(it: Stage, *topics: bytes) -> socket.socket:
    """Return a connection that speaks ZMTP 2.0, as ZeroMQ 3 and JeroMQ 0.3 do."""
    raw = socket.create_connection((HOST, it.port_number))
    raw.settimeout(30)
    raw.sendall(b"\xff" + b"\0" * 7 + b"\x01\x7f")
    raw.sendall(b"\x01\x02")
    it.during(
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


def test_old_clients_hear_what_they_want(it: Stage, good: Socket) -> None:
    everything = old_client(it, b"", b"event")
    one = old_client(it, b"event")
    it.until(lambda: it.port._registrations._counts[b"event"] == 2)
    one.sendall(b"\0\x06\x00event\0\x06\x01event")  # away and back
    everything.sendall(b"\0\x06\x00event")
    it.until(lambda: not it.publisher.has_messages())
    check(it, good)
    read_old(everything, encode(BODIES[4])[1])
    read_old(one, encode(BODIES[4])[1])
    everything.close()
    one.close()
    it.until(lambda: len(it.port._connections) == 1)
    assert not it.holds(b"event")
    check(it, good)


def test_old_clients_with_too_many_subscriptions_are_cut(it: Stage, good: Socket) -> None:
    raw = old_client(it)
    with contextlib.suppress(OSError):
        for number in range(SUBSCRIPTIONS_MAX + 10):
            topic = b"%05d" % number
            raw.sendall(bytes([0, 6]) + b"\x01" + topic)
            it.turn()
    it.until(lambda: it.port.cut_counts[CUT_MANY])
    raw.close()
    check(it, good)


def test_an_old_client_that_repeats_itself_locks_nobody_out(it: Stage, good: Socket) -> None:
    raw = old_client(it)
    raw.sendall(b"\0\x06\x01event" * (MESSAGES_PER_S_MAX + 10))
    it.until(lambda: it.port.cut_counts[Violation.MESSAGE_RATE])
    raw.close()
    late = old_client(it, b"address")
    it.until(lambda: it.holds(b"address"))
    check(it, good)
    read_old(late, encode(BODIES[1])[1])
    late.close()
    assert it.port.cut_counts.total() == 1


def test_what_an_old_client_takes_back_is_nobody_elses(it: Stage) -> None:
    """To the publisher it looks as if a connection had ended that wanted this."""
    one = it.client(b"event")
    it.until_wanted(b"event")
    old = old_client(it)
    old.sendall(b"\0\x06\x00event" * 3 + b"\0\x08\x01address")
    it.until_wanted(b"address")
    it.publish(BODIES[4])
    assert one.recv_multipart()[0] == b"event"
    old.close()


def test_100_000_subscriptions_are_cut(it: Stage, good: Socket) -> None:
    before_kb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    hostile = it.client(kind=zmq.XSUB, hwm=0)
    hostile.setsockopt(zmq.SNDHWM, 0)
    for number in range(100_000):
        hostile.send(b"\x01" + b"t%d" % number)
    it.until(lambda: it.port.cut_counts[CUT_MANY])
    check(it, good)
    hostile.close()
    grown_kb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before_kb
    assert grown_kb < 200_000, "most of it the client's own queue"
    it.until(lambda: len(it.port._connections) == 1)
    assert all(len(held) <= SUBSCRIPTIONS_MAX for held in it.port._registrations._topics.values())
    check(it, good)


def test_topics_of_2_kb_are_cut(it: Stage, good: Socket) -> None:
    assert MESSAGE_BYTES_MAX < 2048
    hostile = it.client()
    monitor = hostile.get_monitor_socket(zmq.EVENT_DISCONNECTED)
    hostile.subscribe(b"x" * 2048)
    it.until(lambda: monitor.poll(0))
    hostile.disable_monitor()
    monitor.close()
    hostile.close()
    check(it, good)


def test_a_message_that_is_no_subscription_gives_nobody_more(it: Stage, good: Socket) -> None:
    """ZeroMQ registers for whoever subscribed last: here, the good one."""
    it.client(*TOPICS.values(), BEAT)
    it.until_wanted(*TOPICS.values(), BEAT)
    one = it.raw_client(b"event")
    it.until(lambda: it.port._registrations._counts[b"event"] == 1)
    hostile = it.client(kind=zmq.XSUB)
    hostile.send(b"hello")
    it.until(lambda: it.port.cut_counts[CUT_ALIEN])
    it.publisher.heartbeat()
    check(it, good)
    check(it, good)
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
    it: Stage, good: Socket, data: bytes, violation: Violation, is_old: bool
) -> None:
    with old_client(it) if is_old else it.raw_client() as hostile:
        assert os.write(hostile.fileno(), data) == len(data)
        it.until(lambda: it.port.cut_counts)
        assert it.port.cut_counts == {violation: 1}
        assert len(it.port._connections) == 1
    check(it, good)


def test_a_ping_is_answered_with_its_context(it: Stage) -> None:
    with it.raw_client() as client:
        client.write(zmtp30.frame(b"\x04PING\0\0hello", zmtp30.COMMAND))
        assert it.during(lambda: zmtp30.read_frame(client)) == (zmtp30.COMMAND, b"\x04PONGhello")


def test_clients_that_do_not_read_share_one_memory_limit(it: Stage, good: Socket) -> None:
    topics = [SnapshotRequest(f"h{number}", 0, ("process",)).topic for number in range(8)]
    with contextlib.ExitStack() as stack:
        for topic in topics:
            stack.enter_context(it.raw_client(topic))
        it.until_wanted(*topics)
        for topic in topics * 12:
            it.port.send((topic, b"{}", bytes(1_000_000)), copy=False)
            assert it.port._queued_bytes <= QUEUED_BYTES_MAX + 1_000_000
        assert 0 < it.port.cut_counts[Violation.UNREAD] < len(topics)
        check(it, good)
    it.until(lambda: len(it.port._connections) == 1)
    assert it.port._queued_bytes == 0


@pytest.fixture
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Who says nothing keeps his place, however long a crowd takes to come."""
    monkeypatch.setattr("supvisors.publisher.port.HANDSHAKE_MS", 600_000)


@pytest.mark.usefixtures("_patient")
def test_1000_connections_find_a_door_that_is_full(it: Stage, good: Socket) -> None:
    raws = []
    try:
        for _ in range(1000):
            raws.append(socket.create_connection((HOST, it.port_number)))
            it.turn()
        it.until(lambda: it.port.cut_counts[CUT_CROWD] > 0)
        it.until(lambda: len(it.port._connections) <= CONNECTIONS_MAX)
        (warning,) = it.publisher.warnings()
        assert f"of {CONNECTIONS_MAX} client connections to {HOST}:{it.port_number}" in warning
        check(it, good)
    finally:
        for raw in raws:
            raw.close()
    it.until(lambda: len(it.port._connections) == 1)
    assert it.publisher.warnings() == []
    late = it.client(b"supvisors")
    it.until(lambda: len(it.port._connections) == 2)
    it.until(lambda: b"supvisors" in it.port._registrations._counts)
    it.publish(BODIES[0])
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


@pytest.mark.needs("root")
def test_one_user_cannot_take_the_places_of_others(it: Stage, good: Socket) -> None:
    with connected_as_nobody(it.port_number, 400, SUBSCRIBE):
        it.until(lambda: it.port.cut_counts[CUT_CROWD] > 100)
        late = [it.client(b"supvisors") for _ in range(20)]
        it.until(lambda: sum(it.port._registrations._counts.values()) > 0)
        for client in late:
            while not client.poll(1):
                it.turn()
                it.publish(BODIES[0])
        (warning,) = it.publisher.warnings()
        assert (f"by uid {NOBODY.pw_uid}. When the limit is reached") in warning
        it.publish(BODIES[1])
        while tuple(good.recv_multipart()) != encode(BODIES[1]):
            pass
        check(it, good)


def test_who_asks_for_snapshots_all_the_time_holds_up_nobody(it: Stage, good: Socket) -> None:
    hostile = it.client()
    for number in range(200):
        topic = SnapshotRequest(f"h{number}", number % 8, ("process",)).topic
        hostile.subscribe(topic)
    it.until(lambda: it.port.wants(TOPICS["process"]))
    other = it.client(SnapshotRequest("good", 0, ("process",)).topic)
    it.until(lambda: other.poll(0))
    check(it, good)


def test_who_is_cut_takes_nobodys_subscription_along(it: Stage) -> None:
    """ZeroMQ tells the ends of all that it had asked for, and not whose they were."""
    one = it.client(b"event", TOPICS["event"])
    it.until_wanted(b"event", TOPICS["event"])
    hostile = it.client(kind=zmq.XSUB)
    hostile.send(b"\x01process")  # the last of whose end is told: they come in order
    for number in range(SUBSCRIPTIONS_MAX - 1):
        hostile.send(b"\x01" + b"a%d" % number)
    hostile.send(b"\x01event")
    hostile.send(b"\x01" + TOPICS["event"])
    it.until(lambda: it.port.cut_counts[CUT_MANY])
    hostile.close()
    it.until(lambda: not it.port._registrations._counts[b"process"])
    it.publish(BODIES[4])
    assert {one.recv_multipart()[0] for _ in range(2)} == {b"event", TOPICS["event"]}
