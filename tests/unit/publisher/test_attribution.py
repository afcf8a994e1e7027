"""Simultaneous subscriptions are attributed to the right connections.

The clients speak ZMTP 3.0 and filter nothing, so they see everything that is sent to them. Other
connections send invalid data at the same time.
"""

from __future__ import annotations

import os
import random
import socket

import pytest

from supvisors.publisher import HOST
from supvisors.wire import encode
from supvisors.wire.requests import HEARTBEAT_TOPIC, TOPICS
from tests.support.publisher.harness import BODIES, PublisherHarness, publisher_harness
from tests.support.soak.peers import zmtp30

HEADERS = [encode(body)[0] for body in BODIES]
LIVE = [*TOPICS.values(), HEARTBEAT_TOPIC]


class Peer:
    """A subscriber, and the first frames of all that it should be sent."""

    def __init__(self, harness: PublisherHarness, number: int) -> None:
        self.stream = harness.raw_client()
        self.topics: set[bytes] = set()
        self.expected: list[str] = []
        self.mark = b"mark %d" % number

    def subscribe(self, *topics: bytes) -> None:
        self.topics.update(topics)
        for topic in (*topics, self.mark):
            self.stream.write(zmtp30.frame(b"\x01" + topic))

    def is_settled(self, harness: PublisherHarness) -> bool:
        """Return whether the publisher has registered or disconnected this new client."""
        if harness.holds(self.mark):
            return True
        with socket.socket(fileno=os.dup(self.stream.fileno())) as sock:
            try:
                return not sock.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
            except BlockingIOError:
                return False
            except ConnectionResetError:
                return True

    def wants(self, topic: bytes) -> bool:
        if topic in LIVE:
            return topic in self.topics
        return any(topic.startswith(prefix) for prefix in self.topics - set(LIVE))

    def expect(self, topic: bytes) -> None:
        if self.wants(topic):
            self.expected.append(topic.decode())

    def has_all(self) -> bool:
        """Check the received topics, and return False if the client was disconnected."""
        for topic in self.expected:
            try:
                heard = zmtp30.read_message(self.stream)
            except (AssertionError, ConnectionError):
                return False
            assert heard[0] == topic
        return True


def send_invalid_data(harness: PublisherHarness, chance: random.Random) -> None:
    if chance.random() < 0.5:
        with harness.raw_client() as stream:
            for _ in range(chance.randrange(1, 4)):
                stream.write(zmtp30.frame(b"hello"))
    else:
        with socket.create_connection((HOST, harness.port_number)) as raw:
            raw.sendall(b"GET / HTTP/1.1\r\n" + b"Cookie: a\r\n" * 20)


def joined(harness: PublisherHarness, chance: random.Random, names: range) -> list[Peer]:
    """Return peers that subscribed at one instant, with others in between."""
    peers = [Peer(harness, name) for name in names]
    for peer in peers:
        if chance.random() < 0.3:
            send_invalid_data(harness, chance)
        peer.subscribe(chance.choice([b"", *HEADERS, *LIVE]), chance.choice(HEADERS))
    harness.until(lambda: all(peer.is_settled(harness) for peer in peers))
    return peers


def publish_all(harness: PublisherHarness, peers: list[Peer]) -> None:
    for body in BODIES:
        harness.publish(body)
    harness.publisher.heartbeat()
    for peer in peers:
        for header in HEADERS:
            peer.expect(header)
            peer.expect(TOPICS[header.decode()])
        peer.expect(HEARTBEAT_TOPIC)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_each_client_receives_only_its_own_subscriptions(seed: int) -> None:
    chance = random.Random(seed)
    with publisher_harness() as harness:
        peers: list[Peer] = []
        for number in range(0, 90, 3):
            peers += joined(harness, chance, range(number, number + 3))
            publish_all(harness, peers)
        cut = [peer for peer in peers if not peer.has_all()]
        for peer in peers:
            peer.stream.close()
    assert not cut
