"""Subscription tracking, compared with a model of ZeroMQ's prefix matching."""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from supvisors.publisher.registrations import SUBSCRIPTIONS_MAX, Registrations, SubscriptionChange
from supvisors.wire import HEADERS
from supvisors.wire.requests import (
    HEARTBEAT_TOPIC,
    REMOVED,
    TOPICS,
    LiveRequest,
    ReplayRequest,
    SnapshotRequest,
)

NAMES = [header.encode() for header in HEADERS]
SNAPSHOT = SnapshotRequest("me", 1, ("process", "event"))
REPLAY = ReplayRequest("me", 2, "j", after=5)
TOPICS_1 = [b"", b"p", b"proc", b"process", b"processes", b"a", b"address", b"event", b"x", b"s"]
TOPICS_2 = [
    *TOPICS.values(),
    REMOVED,
    HEARTBEAT_TOPIC,
    SNAPSHOT.topic,
    REPLAY.topic,
    b"\x01",
    b"\x01x",
]

ALL = [*NAMES, *TOPICS.values(), REMOVED, HEARTBEAT_TOPIC]

STEPS = st.lists(
    st.tuples(
        st.integers(0, 2),
        st.sampled_from(["subscribe", "unsubscribe", "leave"]),
        st.sampled_from(TOPICS_1 + TOPICS_2),
    ),
    max_size=60,
)


class Pipe:
    """One connection as ZeroMQ has it: registered topics are a set."""

    def __init__(self) -> None:
        self.prefixes: set[bytes] = set()
        self.registered: set[bytes] = set()

    def apply(self, change: SubscriptionChange) -> None:
        self.registered |= set(change.add)
        self.registered -= set(change.remove)

    def receives(self, topic: bytes) -> bool:
        return any(topic.startswith(name) for name in self.registered)

    def should_receive(self, topic: bytes) -> bool:
        if topic.startswith(b"\x01"):
            return topic in self.prefixes
        return any(topic.startswith(prefix) for prefix in self.prefixes)


class Model:
    """Three connections, and what is registered for them."""

    def __init__(self) -> None:
        self.registrations = Registrations()
        self.pipes = [Pipe() for _ in range(3)]

    def do(self, number: int, verb: str, topic: bytes) -> None:
        pipe = self.pipes[number]
        if verb == "subscribe" and topic not in pipe.prefixes:  # a SUB socket tells of it once
            pipe.prefixes.add(topic)
            pipe.apply(self.registrations.subscribe(number, topic))
        elif verb == "unsubscribe" and topic in pipe.prefixes:
            pipe.prefixes.discard(topic)
            pipe.apply(self.registrations.unsubscribe(number, topic))
        elif verb == "leave":
            for prefix in sorted(pipe.prefixes):
                self.registrations.end_topic(prefix)
            self.pipes[number] = Pipe()
            self.registrations.forget(number)

    def check(self) -> None:
        for topic in ALL:
            for pipe in self.pipes:
                if pipe.should_receive(topic):
                    assert pipe.receives(topic)
                    assert self.registrations.wants(topic)
        for pipe in self.pipes:
            # of dialect 1 nothing is registered too long; of dialect 2 what a request brought is
            for name in NAMES:
                assert pipe.receives(name) == pipe.should_receive(name)


@pytest.mark.slow
@settings(max_examples=500)
@given(STEPS)
def test_registrations_match_the_model_after_any_sequence_of_steps(
    steps: list[tuple[int, str, bytes]],
) -> None:
    model = Model()
    for step in steps:
        model.do(*step)
        model.check()
    for number in range(3):
        model.do(number, "leave", b"")
    model.registrations.tick()
    model.registrations.tick()
    assert not any(model.registrations.wants(topic) for topic in ALL), "nobody is there"


@given(st.lists(st.sampled_from(TOPICS_1), max_size=20))
def test_dialect_1_client_is_not_subscribed_to_any_dialect_2_topic(topics: list[bytes]) -> None:
    registrations = Registrations()
    pipe = Pipe()
    for topic in topics:
        pipe.apply(registrations.subscribe(0, topic))
    assert not any(pipe.receives(topic) for topic in TOPICS_2 if topic != b"")
    assert b"" not in pipe.registered


def test_snapshot_request_also_subscribes_the_client_to_live_updates() -> None:
    change = Registrations().subscribe(1, SNAPSHOT.topic)
    assert change.request == SNAPSHOT
    assert set(change.add) == {SNAPSHOT.topic, TOPICS["process"], TOPICS["event"], REMOVED}


def test_replay_request_also_subscribes_the_client_to_live_events() -> None:
    change = Registrations().subscribe(1, REPLAY.topic)
    assert change.request == REPLAY
    assert set(change.add) == {REPLAY.topic, TOPICS["event"]}


def test_unsubscribing_from_a_snapshot_request_keeps_the_live_subscriptions() -> None:
    registrations = Registrations()
    registrations.subscribe(1, SNAPSHOT.topic)
    change = registrations.unsubscribe(1, SNAPSHOT.topic)
    assert change == SubscriptionChange(remove=(SNAPSHOT.topic,), withdrawn=SNAPSHOT.topic)


def test_live_topics_of_a_snapshot_request_expire_after_two_ticks() -> None:
    registrations = Registrations()
    registrations.subscribe(1, SNAPSHOT.topic)
    for _ in range(2):
        assert registrations.wants(TOPICS["process"])
        registrations.tick()
    assert not registrations.wants(TOPICS["process"])


def test_unknown_dialect_2_topics_are_ignored() -> None:
    for topic in (b"\x01", b"\x01foo", b"\x01snap|me|9|process", b"\x01" + b"x" * 300):
        assert Registrations().subscribe(1, topic) == SubscriptionChange()


def test_client_with_too_many_subscriptions_is_disconnected() -> None:
    registrations = Registrations()
    for number in range(SUBSCRIPTIONS_MAX):
        assert not registrations.subscribe(1, b"%d" % number).disconnect
    assert registrations.subscribe(1, b"one more").disconnect
    assert not registrations.subscribe(2, b"one more").disconnect
    registrations.unsubscribe(1, b"0")
    assert not registrations.subscribe(1, b"one more").disconnect


def test_unsubscribing_from_another_clients_topic_has_no_effect() -> None:
    registrations = Registrations()
    live = LiveRequest("process").topic
    registrations.subscribe(1, live)
    for _ in range(5):
        assert registrations.unsubscribe(2, live) == SubscriptionChange()
    assert registrations.wants(live)


def test_repeated_replay_requests_leave_no_topics_in_memory_after_unsubscribing() -> None:
    registrations = Registrations()
    for number in range(1000):
        topic = ReplayRequest("me", number % 8, "j", after=number).topic
        registrations.subscribe(1, topic)
        registrations.unsubscribe(1, topic)
    assert registrations._topics == {1: set()}
    assert registrations._counts == Counter()
