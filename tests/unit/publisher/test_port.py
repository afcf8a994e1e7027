"""The event port: delivery of dialect 1, binding to the loopback address, and bind errors."""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
import zmq

from supvisors.domain.model import Body, SupvisorsState, SupvisorsStatus
from supvisors.publisher import HOST, EventPortInUseError, Port
from supvisors.publisher.port import MESSAGES_MAX
from supvisors.publisher.zmtp import MESSAGE_BYTES_MAX
from supvisors.wire import encode
from tests.support.ports import free_port
from tests.support.publisher.harness import (
    BODIES,
    PublisherHarness,
    Socket,
    event,
    publisher_harness,
    received,
)


@pytest.fixture
def harness() -> Iterator[PublisherHarness]:
    with publisher_harness() as harness:
        yield harness


def join(harness: PublisherHarness, client: Socket, header: bytes = b"supvisors") -> None:
    """Publish under `header` until `client` receives a message; then discard those messages."""
    first: Body = SupvisorsStatus(SupvisorsState.INITIALIZATION)
    last: Body = SupvisorsStatus(SupvisorsState.SHUTDOWN)
    if header == b"event":
        first = event(pid=1)
        last = event(pid=2)
    harness.until_wanted(header)
    while not client.poll(20):
        harness.publish(first)
    harness.publish(last)
    while tuple(client.recv_multipart()) != encode(last):
        pass


# --- what clients hear ---------------------------------------------------------------------


def test_client_receives_every_message_in_order(harness: PublisherHarness) -> None:
    client = harness.client(b"")
    join(harness, client)
    for body in BODIES:
        harness.publish(body)
    assert received(client, len(BODIES)) == [encode(body) for body in BODIES]


def test_client_receives_only_its_subscribed_topics(harness: PublisherHarness) -> None:
    client = harness.client(b"supvisors", b"process")
    join(harness, client)
    for body in [*BODIES, *BODIES]:
        harness.publish(body)
    assert [frames[0] for frames in received(client, 4)] == [b"supvisors", b"process"] * 2


def test_close_flushes_queued_messages(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("supvisors.publisher.port.LINGER_MS", 30_000)  # for a busy machine
    with publisher_harness() as harness:
        client = harness.client(b"")
        join(harness, client)
        for _ in range(500):
            harness.publish(BODIES[4])
        harness.publisher.close()
        assert {frames[0] for frames in received(client, 500)} == {b"event"}


# --- where it listens ----------------------------------------------------------------------


def listening(port: int) -> list[str]:
    """Return the hexadecimal addresses on which anybody listens on TCP port `port`."""
    found = []
    for table in ("tcp", "tcp6"):
        for line in Path(f"/proc/net/{table}").read_text().splitlines()[1:]:
            local = line.split()[1]
            state = line.split()[3]
            address, _, hexadecimal = local.rpartition(":")
            if state == "0A" and int(hexadecimal, 16) == port:
                found.append(address)
    return found


#: 127.0.0.1 as an address of IPv4, and as one of IPv6 for a socket of both.
LOOPBACK = "0100007F"


def test_port_listens_only_on_loopback(harness: PublisherHarness) -> None:
    assert listening(harness.port_number) == [LOOPBACK]


@pytest.mark.slow
def test_port_can_be_bound_again_immediately_after_close() -> None:
    port = free_port()
    for _ in range(10):
        opened = Port(HOST, port)
        assert listening(port) == [LOOPBACK]
        opened.close()
        assert listening(port) == []


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
def test_port_used_by_another_socket_raises_port_in_use(host: str) -> None:
    port = free_port()
    with socket.socket() as other:
        other.bind((host, port))
        other.listen()
        with pytest.raises(EventPortInUseError):
            Port(HOST, port)
    opened = Port(HOST, port)
    opened.close()


def test_port_used_by_another_publisher_raises_port_in_use(harness: PublisherHarness) -> None:
    with pytest.raises(EventPortInUseError):
        Port(HOST, harness.port_number)


def test_other_bind_errors_are_raised_as_os_error(harness: PublisherHarness) -> None:
    with pytest.raises(OSError, match="assign") as error:
        Port("192.0.2.1", harness.port_number)
    assert error.value.errno == errno.EADDRNOTAVAIL


# --- difficult subscribers -----------------------------------------------------------------


@pytest.mark.slow
def test_subscriber_that_does_not_read_does_not_block_others(harness: PublisherHarness) -> None:
    frozen = harness.client(b"event", hwm=1)
    other = harness.client(b"supvisors")
    join(harness, other)
    harness.until_wanted(b"event")
    for _ in range(MESSAGES_MAX + 20_000):
        harness.publish(BODIES[4])
    harness.publish(BODIES[0])
    assert other.recv_multipart()[0] == b"supvisors"
    assert frozen.recv_multipart()[0] == b"event"


def test_oversized_subscription_closes_only_its_own_connection(harness: PublisherHarness) -> None:
    other = harness.client(b"event")
    join(harness, other, b"event")
    client = harness.client()
    monitor = client.get_monitor_socket(zmq.EVENT_DISCONNECTED)
    client.subscribe(b"x" * MESSAGE_BYTES_MAX)
    harness.until(lambda: monitor.poll(0))
    client.disable_monitor()
    monitor.close()
    harness.publish(BODIES[4])
    assert other.recv_multipart()[0] == b"event"
