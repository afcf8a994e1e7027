"""Nobody is sent what others ask, whatever is said at the same instant.

The peers are of ZMTP 3.0 and filter nothing, so all that is registered for them is seen. Some send
messages that are no subscriptions, or nothing that ZeroMQ knows.
"""

from __future__ import annotations

import os
import random
import socket

import pytest

from supvisors.publisher import HOST
from supvisors.wire import encode
from supvisors.wire.requests import BEAT, TOPICS
from tests.publisher.harness import BODIES, Stage, stage
from tests.soak.peers import zmtp30

HEADERS = [encode(body)[0] for body in BODIES]
LIVE = [*TOPICS.values(), BEAT]


class Peer:
    """A subscriber, and the first frames of all that it should be sent."""

    def __init__(self, it: Stage, number: int) -> None:
        self.stream = it.raw_client()
        self.topics: set[bytes] = set()
        self.expected: list[str] = []
        self.mark = b"mark %d" % number

    def subscribe(self, *topics: bytes) -> None:
        self.topics.update(topics)
        for topic in (*topics, self.mark):
            self.stream.write(zmtp30.frame(b"\x01" + topic))

    def is_heard(self, it: Stage) -> bool:
        """Tell whether the publisher has heard its subscriptions, or has cut it; of a new one."""
        if it.holds(self.mark):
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
        """Read what it was sent, and nothing else may have come; False when it was cut."""
        for topic in self.expected:
            try:
                heard = zmtp30.read_message(self.stream)
            except (AssertionError, ConnectionError):
                return False
            assert heard[0] == topic
        return True


def say_what_is_no_subscription(it: Stage, chance: random.Random) -> None:
    if chance.random() < 0.5:
        with it.raw_client() as stream:
            for _ in range(chance.randrange(1, 4)):
                stream.write(zmtp30.frame(b"hello"))
    else:
        with socket.create_connection((HOST, it.port_number)) as raw:
            raw.sendall(b"GET / HTTP/1.1\r\n" + b"Cookie: a\r\n" * 20)


def joined(it: Stage, chance: random.Random, names: range) -> list[Peer]:
    """Return peers that subscribed at one instant, with others in between."""
    peers = [Peer(it, name) for name in names]
    for peer in peers:
        if chance.random() < 0.3:
            say_what_is_no_subscription(it, chance)
        peer.subscribe(chance.choice([b"", *HEADERS, *LIVE]), chance.choice(HEADERS))
    it.until(lambda: all(peer.is_heard(it) for peer in peers))
    return peers


def publish_all(it: Stage, peers: list[Peer]) -> None:
    for body in BODIES:
        it.publish(body)
    it.publisher.heartbeat()
    for peer in peers:
        for header in HEADERS:
            peer.expect(header)
            peer.expect(TOPICS[header.decode()])
        peer.expect(BEAT)


@pytest.mark.parametrize("seed", range(5))
def test_each_is_sent_what_it_asked_for(seed: int) -> None:
    chance = random.Random(seed)
    with stage() as it:
        peers: list[Peer] = []
        for number in range(0, 90, 3):
            peers += joined(it, chance, range(number, number + 3))
            publish_all(it, peers)
        cut = [peer for peer in peers if not peer.has_all()]
        for peer in peers:
            peer.stream.close()
    assert not cut
