"""Connections without a valid ZMTP greeting are closed and receive no events.

These include HTTP, TLS, ZMTP 1 and greetings that are never completed.
"""

from __future__ import annotations

import socket
import ssl
import time

import pytest

from supvisors.publisher import HOST
from supvisors.wire import HEADERS, encode
from tests.support.publisher.harness import PublisherHarness, event, publisher_harness, received
from tests.support.soak.peers import zmtp30

#: To ZeroMQ, what begins with another byte than 0xff is a name, and then messages.
SHORT = b"GET / HTTP/1.1\r\n\r\n"
LONG = b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: probe\r\nAccept: */*\r\n\r\n"


def client_hello() -> bytes:
    """What a client of TLS says first."""
    outgoing = ssl.MemoryBIO()
    tls = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="alpha")
    with pytest.raises(ssl.SSLWantReadError):
        tls.do_handshake()
    return outgoing.read()


UNSUPPORTED_GREETINGS = {
    "HTTP": LONG,
    "HTTP, short": SHORT,
    "HTTP, much": LONG * 20,
    "TLS": client_hello(),
    "ZMTP 1": b"\x01\x00",
    "ZMTP 1, messages": b"\x01\x00" + b"\x07\x00\x01event" + b"\x02\x00x",
}
#: Beginnings that may become a client's.
UNFINISHED = [b"", b"\xff", zmtp30.SIGNATURE, zmtp30.GREETING]


class RawConnection:
    """A connection, while an agent publishes all the time."""

    def __init__(self, harness: PublisherHarness, data: bytes) -> None:
        self._raw = socket.create_connection((HOST, harness.port_number))
        self._raw.sendall(data)
        self._raw.setblocking(False)
        self.received = b""

    def is_closed(self) -> bool:
        try:
            more = self._raw.recv(100_000)
        except BlockingIOError:
            return False
        except ConnectionResetError:
            more = b""
        self.received += more
        if not more:
            self._raw.close()
        return not more


def publish_until_closed(harness: PublisherHarness, *connections: RawConnection) -> int:
    """Publish events and heartbeats until all connections are closed; return the event count."""
    began_s = time.monotonic()
    heartbeats = 0
    count = 0
    left = list(connections)

    def publish() -> None:
        nonlocal heartbeats, count
        count += 1
        harness.publish(event(count))
        if time.monotonic() >= began_s + heartbeats:
            heartbeats += 1
            harness.publisher.heartbeat()

    harness.meanwhile = publish
    harness.until(lambda: left.remove(left[0]) if left and left[0].is_closed() else not left)
    harness.meanwhile = lambda: None
    return count


@pytest.mark.parametrize("data", UNSUPPORTED_GREETINGS.values(), ids=UNSUPPORTED_GREETINGS)
def test_unsupported_protocol_is_disconnected_without_receiving_events(data: bytes) -> None:
    with publisher_harness() as harness:
        connection = RawConnection(harness, data)
        publish_until_closed(harness, connection)
        assert b"{" not in connection.received
        harness.until(lambda: len(harness.port._connections) == 0)
        # a heartbeat expires the subscriptions of old clients
        harness.publisher.heartbeat()
        assert not any(harness.port.wants(header.encode()) for header in HEADERS)


@pytest.mark.slow
def test_incomplete_greeting_is_disconnected_after_5_s() -> None:
    with publisher_harness() as harness:
        connections = [RawConnection(harness, data) for data in UNFINISHED]
        publish_until_closed(harness, *connections)
        assert not any(b"{" in connection.received for connection in connections)
        harness.until(lambda: len(harness.port._connections) == 0)


def test_unsupported_protocols_do_not_affect_other_clients() -> None:
    with publisher_harness() as harness:
        good = harness.client(b"event", hwm=0)
        harness.until_wanted(b"event")
        for data in [*UNSUPPORTED_GREETINGS.values()] * 2:
            count = publish_until_closed(harness, RawConnection(harness, data))
            expected = [encode(event(number)) for number in range(1, count + 1)]
            assert received(good, count) == expected
