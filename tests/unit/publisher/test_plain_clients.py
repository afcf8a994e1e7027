"""Plain SUB clients receive only dialect 1, even while synchronised clients are connected.

After each random step, every client must have exactly the messages that match its topics, in order.
"""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from supvisors.wire import encode
from supvisors.wire.requests import HEARTBEAT_TOPIC, REMOVED, TOPICS, SnapshotRequest
from tests.support.publisher.harness import (
    BODIES,
    PublisherHarness,
    Socket,
    publisher_harness,
    received,
)

TOPICS_1 = [b"", b"p", b"process", b"e", b"event", b"address", b"supvisors", b"unknown"]
STEPS = st.lists(
    st.tuples(st.integers(0, 1), st.booleans(), st.sampled_from(TOPICS_1)), min_size=1, max_size=12
)


class Client:
    """A plain ZeroMQ client, and the messages that it should receive."""

    def __init__(self, harness: PublisherHarness, number: int) -> None:
        self.number = number
        self.socket: Socket = harness.client()
        self.topics: set[bytes] = set()
        self._marks = 0

    def set(self, topic: bytes, is_subscribed: bool) -> None:
        if is_subscribed and topic not in self.topics:
            self.topics.add(topic)
            self.socket.subscribe(topic)
        elif not is_subscribed and topic in self.topics:
            self.topics.discard(topic)
            self.socket.unsubscribe(topic)

    def settle(self, harness: PublisherHarness) -> None:
        """Run the loop until the publisher has processed all subscription changes so far."""
        self._marks += 1
        mark = b"mark %d %d" % (self.number, self._marks)
        self.socket.subscribe(mark)
        harness.until(lambda: harness.holds(mark))
        self.socket.unsubscribe(mark)

    def wants(self, header: bytes) -> bool:
        return any(header.startswith(topic) for topic in self.topics)


@pytest.mark.slow
@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(STEPS)
def test_plain_clients_receive_exactly_their_dialect_1_topics(
    steps: list[tuple[int, bool, bytes]],
) -> None:
    request = SnapshotRequest("other", 0, ("process",)).topic
    with publisher_harness() as harness:
        harness.client(*TOPICS.values(), REMOVED, HEARTBEAT_TOPIC, request)
        harness.until_wanted(*TOPICS.values(), REMOVED, HEARTBEAT_TOPIC)
        clients = [Client(harness, number) for number in range(2)]
        for number, is_subscribed, topic in steps:
            clients[number].set(topic, is_subscribed)
            clients[number].settle(harness)
            for body in BODIES:
                harness.publish(body)
            harness.publisher.heartbeat()
            for client in clients:
                expected = [encode(body) for body in BODIES if client.wants(encode(body)[0])]
                assert received(client.socket, len(expected)) == expected
        for client in clients:
            client.set(b"supvisors", is_subscribed=True)
            client.settle(harness)
        harness.publish(BODIES[0])
        for client in clients:
            assert received(client.socket, 1) == [encode(BODIES[0])], "and nothing before it"
            assert not client.socket.poll(0)
