"""Fuzzes the event port with subscriptions and raw bytes.

A client may lose its own connection, but another client must receive every message once and in
order.
"""

from __future__ import annotations

import random
import socket
from pathlib import Path
from typing import Final

import zmq

from supvisors.publisher import HOST
from supvisors.publisher.zmtp import MESSAGE_BYTES_MAX
from supvisors.wire import encode
from supvisors.wire.requests import HEARTBEAT_TOPIC, TOPICS, ReplayRequest, SnapshotRequest
from tests.stress.fuzz.target import FuzzTarget, mutate
from tests.support.publisher.harness import BODIES, PublisherHarness
from tests.support.soak.peers import zmtp30

TOPICS_ASKED: Final = (
    *(b"", b"event", b"proc", HEARTBEAT_TOPIC, *TOPICS.values()),
    SnapshotRequest("c1", 0, ("process", "event")).topic,
    ReplayRequest("c1", 1, "*", since_ms=5).topic,
    ReplayRequest("c1", 7, "j1", after=5).topic,
)
#: A client's final subscription, which shows that the earlier ones were processed.
LAST: Final = b"last"


class Clients(FuzzTarget):
    """Connects one hostile client per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._harness = PublisherHarness()
        self._good = self._harness.client(b"")
        self._harness.until_wanted(*(encode(body)[0] for body in BODIES))

    def try_input(self) -> str:
        word = self._topics() if self.rng.random() < 0.7 else self._bytes()
        for body in BODIES:
            self._harness.publish(body)
        delivered = [tuple(self._good.recv_multipart()) for _ in BODIES]
        assert delivered == [encode(body) for body in BODIES]
        self._harness.until(lambda: len(self._harness.port._connections) == 1)
        if self.rng.random() < 0.01:
            self._harness.publisher.heartbeat()
        return word

    def _topics(self) -> str:
        """Let a ZeroMQ client subscribe, unsubscribe, and send invalid messages."""
        rng = self.rng
        harness = self._harness
        asked = []
        for _ in range(rng.choice((1, 2, 5, 20))):
            topic = rng.choice(TOPICS_ASKED)
            topic = mutate(topic, TOPICS_ASKED[1:], rng) if rng.random() < 0.5 else topic
            mark = rng.choice((b"\x01", b"\x01", b"\x01", b"\x00"))
            asked.append((mark + topic)[: MESSAGE_BYTES_MAX // 2])
        if rng.random() < 0.1:
            asked.append(rng.randbytes(5))
        self.last_input = asked
        cuts = sum(harness.port.disconnect_counts.values())
        client = harness.client(kind=zmq.XSUB)
        for message in (*asked, b"\x01" + LAST):
            client.send(message)
        harness.until(
            lambda: harness.holds(LAST) or sum(harness.port.disconnect_counts.values()) > cuts
        )
        client.close()
        return "cut" if sum(harness.port.disconnect_counts.values()) > cuts else "heard"

    def _bytes(self) -> str:
        """Let a client speak ZMTP, more or less."""
        rng = self.rng
        topics = [zmtp30.frame(b"\x01" + topic) for topic in TOPICS_ASKED]
        chunks = [zmtp30.GREETING, zmtp30.frame(zmtp30.READY, zmtp30.COMMAND), *topics]
        place = rng.randrange(len(chunks))
        chunks[place] = mutate(chunks[place], chunks, rng)
        self.last_input = chunks
        with socket.create_connection((HOST, self._harness.port_number)) as raw:
            raw.sendall(b"".join(chunks))
            for _ in range(3):
                self._harness.run_once()
        return "bytes"

    def close(self) -> None:
        self._harness.close()
