"""Who greets as nobody does that can subscribe is cut, and nothing is sent to him.

HTTP, TLS, clients of ZMTP 1, and whoever does not come to an end with his greeting.
"""

from __future__ import annotations

import socket
import ssl
import time

import pytest

from supvisors.publisher import HOST
from supvisors.wire import HEADERS, encode
from tests.publisher.harness import Stage, event, received, stage
from tests.soak.peers import zmtp30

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


STRANGERS = {
    "HTTP": LONG,
    "HTTP, short": SHORT,
    "HTTP, much": LONG * 20,
    "TLS": client_hello(),
    "ZMTP 1": b"\x01\x00",
    "ZMTP 1, messages": b"\x01\x00" + b"\x07\x00\x01event" + b"\x02\x00x",
}
#: Beginnings that may become a client's.
UNFINISHED = [b"", b"\xff", zmtp30.SIGNATURE, zmtp30.GREETING]


class Stranger:
    """A connection, while an agent publishes all the time."""

    def __init__(self, it: Stage, data: bytes) -> None:
        self._raw = socket.create_connection((HOST, it.port_number))
        self._raw.sendall(data)
        self._raw.setblocking(False)
        self.heard = b""

    def is_closed(self) -> bool:
        try:
            more = self._raw.recv(100_000)
        except BlockingIOError:
            return False
        except ConnectionResetError:
            more = b""
        self.heard += more
        if not more:
            self._raw.close()
        return not more


def publish_until_closed(it: Stage, *strangers: Stranger) -> int:
    """Publish events, with a beat a second, until all are cut; return how many."""
    began_s = time.monotonic()
    heartbeats = 0
    count = 0
    left = list(strangers)

    def publish() -> None:
        nonlocal heartbeats, count
        count += 1
        it.publish(event(count))
        if time.monotonic() >= began_s + heartbeats:
            heartbeats += 1
            it.publisher.heartbeat()

    it.meanwhile = publish
    it.until(lambda: left.remove(left[0]) if left and left[0].is_closed() else not left)
    it.meanwhile = lambda: None
    return count


@pytest.mark.parametrize("data", STRANGERS.values(), ids=STRANGERS)
def test_a_stranger_is_cut_and_told_nothing(data: bytes) -> None:
    with stage() as it:
        stranger = Stranger(it, data)
        publish_until_closed(it, stranger)
        assert b"{" not in stranger.heard
        it.until(lambda: len(it.port._connections) == 0)
        # what may have been asked by an old client is forgotten with the beats
        it.publisher.heartbeat()
        assert not any(it.port.wants(header.encode()) for header in HEADERS)


@pytest.mark.slow
def test_who_does_not_finish_his_greeting_is_cut_after_5_s() -> None:
    with stage() as it:
        strangers = [Stranger(it, data) for data in UNFINISHED]
        publish_until_closed(it, *strangers)
        assert not any(b"{" in stranger.heard for stranger in strangers)
        it.until(lambda: len(it.port._connections) == 0)


def test_strangers_disturb_nobody() -> None:
    with stage() as it:
        good = it.client(b"event", hwm=0)
        it.until_wanted(b"event")
        for data in [*STRANGERS.values()] * 2:
            count = publish_until_closed(it, Stranger(it, data))
            expected = [encode(event(number)) for number in range(1, count + 1)]
            assert received(good, count) == expected
