"""Dialect 2 on real sockets: sequence numbers, snapshots, removals, heartbeats and replay pages."""

from __future__ import annotations

import contextlib
from pathlib import Path

import pytest

from supvisors.domain.model import (
    ApplicationState,
    ApplicationStatus,
    HealthState,
    HealthStatus,
    ProcessState,
)
from supvisors.wire import HEADERS
from supvisors.wire.dialect2 import (
    HeartbeatMessage,
    Live,
    Message,
    Page,
    RemovedMessage,
    SnapshotMessage,
)
from supvisors.wire.dialect2_decode import decode
from supvisors.wire.requests import HEARTBEAT_TOPIC, REMOVED, TOPICS, ReplayRequest, SnapshotRequest
from tests.support.journal.harness import JournalHarness
from tests.support.publisher.harness import (
    BODIES,
    PublisherHarness,
    Socket,
    event,
    process,
    publisher_harness,
)


def receive_messages(harness: PublisherHarness, client: Socket, count: int) -> list[Message]:
    """Return the next messages of a client, while the publisher turns."""
    messages: list[Message] = []

    def read() -> bool:
        while client.poll(0):
            messages.append(decode(client.recv_multipart()))
        return len(messages) >= count

    harness.until(read)
    return messages


def snapshot_of(harness: PublisherHarness, *headers: str, slot: int = 0) -> SnapshotMessage:
    client = harness.client(SnapshotRequest("me", slot, headers).topic)
    (message,) = receive_messages(harness, client, 1)
    assert isinstance(message, SnapshotMessage)
    return message


def test_live_messages_are_numbered_for_each_header() -> None:
    with publisher_harness() as harness:
        client = harness.client(*TOPICS.values())
        harness.until_wanted(*TOPICS.values())
        for body in [*BODIES, *BODIES]:
            harness.publish(body)
        messages = [m for m in receive_messages(harness, client, 10) if isinstance(m, Live)]
        assert [message.body for message in messages] == [*BODIES, *BODIES]
        assert [message.meta.seq for message in messages] == [1] * 5 + [2] * 5
        assert {message.meta.stream for message in messages} == {harness.publisher.stream}
        assert [m.meta.id for m in messages if m.header == "event"] == [
            ("alpha", "b1", 1),
            ("alpha", "b1", 2),
        ]


def test_sequence_numbers_advance_without_subscribers() -> None:
    with publisher_harness() as harness:
        harness.publish(process("a"))
        harness.publish(process("b"))
        client = harness.client(TOPICS["process"])
        harness.until_wanted(TOPICS["process"])
        harness.publish(process("c"))
        (message,) = receive_messages(harness, client, 1)
        assert isinstance(message, Live)
        assert message.meta.seq == 3


def test_snapshot_has_the_latest_statuses_and_goes_only_to_the_requester() -> None:
    with publisher_harness() as harness:
        other = harness.client(SnapshotRequest("other", 0, HEADERS).topic)
        receive_messages(harness, other, 1)
        for body in BODIES:
            harness.publish(body)
        harness.publish(process("n", ProcessState.FATAL))
        harness.publish(process("m"))
        client = harness.client(SnapshotRequest("me", 0, HEADERS).topic)
        (snapshot,) = receive_messages(harness, client, 1)
        assert isinstance(snapshot, SnapshotMessage)
        assert {body for body, _ in snapshot.statuses} == {
            *BODIES[:3],
            process("n", ProcessState.FATAL),
            process("m"),
        }
        assert snapshot.positions.seqs["process"] == 3
        assert snapshot.positions.seqs["event"] == 1
        assert not other.poll(50), "it asked once and was answered"


def test_removal_is_published_and_omitted_from_snapshots() -> None:
    with publisher_harness() as harness:
        client = harness.client(REMOVED, TOPICS["process"], TOPICS["application"])
        harness.until_wanted(REMOVED, TOPICS["process"], TOPICS["application"])
        harness.publish(process("n"))
        harness.publish(ApplicationStatus("g", ApplicationState.RUNNING))
        harness.publish(process("n", ProcessState.UNKNOWN), gone=True)
        harness.publish(ApplicationStatus("g", ApplicationState.STOPPED), gone=True)
        removals = [
            m for m in receive_messages(harness, client, 6) if isinstance(m, RemovedMessage)
        ]
        assert [(m.gone.application, m.gone.process, m.meta.seq) for m in removals] == [
            ("g", "n", 1),
            ("g", "", 2),
        ]
        assert snapshot_of(harness, "application", "process").statuses == ()


def test_heartbeat_carries_the_current_sequence_numbers() -> None:
    with publisher_harness() as harness:
        client = harness.client(HEARTBEAT_TOPIC)
        harness.until_wanted(HEARTBEAT_TOPIC)
        harness.publish(event(1))
        harness.publisher.heartbeat()
        (heartbeat,) = receive_messages(harness, client, 1)
        assert isinstance(heartbeat, HeartbeatMessage)
        assert heartbeat.positions.seqs["event"] == 1
        assert heartbeat.positions.journal is None


def test_no_dialect_2_message_is_encoded_if_only_dialect_1_clients_are_connected() -> None:
    with publisher_harness() as harness:
        harness.client(b"")
        harness.until_wanted(b"event")
        assert not any(
            harness.port.wants(topic) for topic in (*TOPICS.values(), REMOVED, HEARTBEAT_TOPIC)
        )


def test_replay_without_a_journal_returns_an_empty_page() -> None:
    with publisher_harness() as harness:
        client = harness.client(ReplayRequest("me", 0, "*", since_ms=0).topic)
        (page,) = receive_messages(harness, client, 1)
        assert isinstance(page, Page)
        assert (page.meta.journal, page.meta.gone, page.records) == (None, 0, ())


@pytest.mark.slow
def test_replay_pages_lead_into_live_events_without_a_gap(tmp_path: Path) -> None:
    journal_harness = JournalHarness(tmp_path)
    with contextlib.closing(journal_harness), publisher_harness(journal_harness.journal) as harness:
        for number in range(1, 1501):
            harness.publish(event(number))
            journal_harness.add(number)
        identity = journal_harness.journal.safe[0]
        client = harness.client(ReplayRequest("me", 0, identity, after=100).topic, TOPICS["event"])
        harness.until_wanted(TOPICS["event"])
        harness.meanwhile = journal_harness.do
        (first,) = receive_messages(harness, client, 1)
        assert isinstance(first, Page)
        assert [record.seq for record in first.records] == list(range(101, 1101))
        assert (first.meta.next, first.meta.live_from) == (1100, None)
        client.subscribe(ReplayRequest("me", 1, identity, after=1100).topic)
        (last,) = receive_messages(harness, client, 1)
        assert isinstance(last, Page)
        assert [record.id[2] for record in last.records] == list(range(1101, 1501))
        assert (last.meta.next, last.meta.live_from) == (None, 1501)
        harness.publish(event(1))
        (live,) = receive_messages(harness, client, 1)
        assert isinstance(live, Live)
        assert live.meta.seq == 1501


class Joiner:
    """A client that wants a snapshot of processes and then every number after it."""

    def __init__(self, harness: PublisherHarness, name: str) -> None:
        request = SnapshotRequest(name, 0, ("process",)).topic
        self._socket = harness.client(TOPICS["process"], REMOVED, request, hwm=0)
        self._early: list[int] = []
        self.last: int | None = None
        self.gaps: list[tuple[int, int]] = []

    def read(self) -> None:
        while self._socket.poll(0):
            message = decode(self._socket.recv_multipart())
            if isinstance(message, SnapshotMessage):
                self.last = message.positions.seqs["process"]
                for seq in self._early:
                    self._follow(seq)
            elif isinstance(message, Live) and self.last is None:
                self._early.append(message.meta.seq)
            elif isinstance(message, Live):
                self._follow(message.meta.seq)

    def _follow(self, seq: int) -> None:
        assert self.last is not None
        if seq > self.last + 1:
            self.gaps.append((self.last, seq))
        self.last = max(seq, self.last)


@pytest.mark.slow
def test_200_clients_that_connect_while_events_are_published_miss_nothing() -> None:
    """What is published meanwhile comes as fast as it goes."""
    with publisher_harness() as harness:
        for number in range(500):
            harness.publish(process(f"p{number}"))
        published = 500
        joiners: list[Joiner] = []

        def all_read() -> bool:
            for joiner in joiners:
                joiner.read()
            return all(joiner.last == published for joiner in joiners)

        for number in range(200):
            joiners.append(Joiner(harness, f"c{number}"))
            harness.publisher.batch()  # as the event service does
            for step in range(10):
                harness.publish(process(f"p{(number + step) % 500}", ProcessState.FATAL))
            published += 10
            harness.run_once()
            all_read()
        harness.publisher.batch()
        for _ in range(200):
            harness.publish(process("p0"))
        published += 200
        harness.until(all_read)
        assert [joiner.gaps for joiner in joiners if joiner.gaps] == []


def test_health_is_sequenced_from_its_first_message_and_none_leaves_the_snapshot() -> None:
    with publisher_harness() as harness:
        assert "health" not in snapshot_of(harness, *HEADERS).positions.seqs
        alpha, beta = (HealthStatus("g", "n", host, HealthState.READY) for host in ("a", "b"))
        for body in (alpha, beta, alpha.cleared()):
            harness.publish(body)
        snapshot = snapshot_of(harness, *HEADERS, slot=1)
        assert snapshot.statuses == ((beta, None),)
        assert snapshot.positions.seqs["health"] == 3
