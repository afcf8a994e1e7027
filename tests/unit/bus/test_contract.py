"""The guarantees of every transport, tested against the in-memory, ZeroMQ and NATS ones.

Records arrive once, in order and only after a snapshot. Gaps are reported, messages from an agent's
previous incarnation are dropped, memory is bounded, and the connection identifies the sender.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

import pytest

from supvisors.bus import Interest
from supvisors.bus.codec import (
    STREAM_BYTES_MAX,
    VERSION,
    CallEnvelope,
    CallResultEnvelope,
    Codec,
    HeartbeatEnvelope,
    NothingYet,
    RecordEnvelope,
    RecordsReply,
    SnapshotReply,
    StreamRequest,
)
from supvisors.bus.session import REQUESTS_MAX
from supvisors.bus.stream import (
    CONFIRMING_HEARTBEATS,
    EARLY_RECORDS_MAX,
    OUTBOX_RECORDS_MAX,
    PAST_BOOTS_MAX,
)
from supvisors.core.protocol.inputs import (
    CallReceived,
    CallResultReceived,
    HeartbeatReceived,
    HistoryReceived,
    LinkCut,
    OtherVersionReceived,
    SnapshotReceived,
    StreamGap,
    StreamRecord,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import (
    Call,
    CallResult,
    EventHistory,
    Heartbeat,
    HistoryQuery,
    HostLost,
    HostRecovered,
    HostSets,
)
from supvisors.domain.model import SupvisorsState
from supvisors.domain.notice import Notice
from tests.support.bus.drivers import (
    CODEC,
    Agent,
    Driver,
    MemoryDriver,
    MeshDriver,
    NatsDriver,
    Puppet,
    changed,
    make_snapshot,
)
from tests.support.messages import phrase


@pytest.fixture(params=["memory", "mesh", "nats"])
def driver(request: pytest.FixtureRequest) -> Iterator[Driver]:
    driver: Driver
    if request.param == "nats":
        driver = NatsDriver(request.getfixturevalue("nats_url"))
    else:
        driver = MeshDriver() if request.param == "mesh" else MemoryDriver()
    yield driver
    driver.close()


@pytest.fixture
def alpha(driver: Driver) -> Agent:
    return driver.agent("alpha")


@pytest.fixture
def beta(driver: Driver, alpha: Agent) -> Puppet:
    return driver.puppet("beta", alpha)


def met(driver: Driver, alpha: Agent, beta: Puppet, boot: str = "b1", seq: int = 0) -> None:
    """Send a heartbeat of beta and wait until alpha receives it."""
    count = len(alpha.of(HeartbeatReceived))
    beta.tick(boot, seq)
    driver.until(lambda: len(alpha.of(HeartbeatReceived)) > count)


def ask(driver: Driver, alpha: Agent, beta: Puppet, boot: str = "b1", whole: bool = False) -> None:
    """Let alpha's request reach beta."""
    count = len(beta.asks)
    alpha.fetch("beta", boot, whole)
    # the link may not be there yet: ask again, as the core does, and let all that left arrive
    driver.until(lambda: len(beta.asks) > count, lambda: alpha.fetch("beta", boot, whole))
    driver.until(lambda: beta.asks[-1].number == alpha.fetches)


def followed(driver: Driver, alpha: Agent, beta: Puppet, seq: int = 0, boot: str = "b1") -> None:
    """Synchronise alpha with beta's stream, using a snapshot at record `seq`."""
    met(driver, alpha, beta, boot, seq)
    ask(driver, alpha, beta, boot)
    count = len(alpha.of(SnapshotReceived))
    beta.reply_with_snapshot(seq, boot)
    driver.until(lambda: len(alpha.of(SnapshotReceived)) > count)


def dropped(alpha: Agent, reason: str, peer: str = "beta") -> int:
    return alpha.bus.counts.get((peer, reason), 0)


# --- heartbeats ------------------------------------------------------------------------------


def test_heartbeat_is_delivered_with_its_sender_and_timestamps(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    beta.tick(number=7, sent_ms=1234)
    driver.until(lambda: alpha.of(HeartbeatReceived))
    (tick,) = alpha.of(HeartbeatReceived)
    heartbeat = Heartbeat(7, SupvisorsState.OPERATION)
    assert tick == HeartbeatReceived("beta", 1234, tick.local_ms, "b1", heartbeat)
    assert tick.local_ms > 0


def test_duplicate_and_late_heartbeats_are_dropped(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    for number in (1, 2, 2, 1, 4, 3, 5):
        beta.tick(number=number)
    driver.until(lambda: len(alpha.of(HeartbeatReceived)) == 4)
    assert [tick.heartbeat.number for tick in alpha.of(HeartbeatReceived)] == [1, 2, 4, 5]
    assert dropped(alpha, "late heartbeat") == 3


# --- a stream --------------------------------------------------------------------------------


def test_records_are_delivered_in_order(driver: Driver, alpha: Agent, beta: Puppet) -> None:
    followed(driver, alpha, beta, seq=3)
    beta.record(4, 5, 6)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 3)
    assert alpha.of(StreamRecordReceived) == [
        StreamRecordReceived("beta", "b1", changed("beta", number)) for number in (4, 5, 6)
    ]
    assert alpha.stream_summary() == ["list 3", "got 4", "got 5", "got 6"]


def test_records_are_buffered_until_the_snapshot_arrives(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    met(driver, alpha, beta)
    beta.record(1, 2, 3, 5)
    met(driver, alpha, beta, seq=6)
    assert alpha.stream_summary() == []
    ask(driver, alpha, beta)
    assert beta.asks[-1].after is None
    beta.reply_with_snapshot(2)
    driver.until(lambda: alpha.of(StreamGap))
    assert alpha.stream_summary() == ["list 2", "got 3", "missed b1"]


def test_duplicate_record_is_delivered_once(driver: Driver, alpha: Agent, beta: Puppet) -> None:
    followed(driver, alpha, beta)
    beta.record(1, 1, 2, 1, 2, 3)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 3)
    assert alpha.stream_summary() == ["list 0", "got 1", "got 2", "got 3"]
    assert dropped(alpha, "duplicate") == 3


def test_reordered_records_are_delivered_in_order(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.record(2, 4, 1, 3, 5)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 5)
    assert [f for f in alpha.stream_summary() if f.startswith("got")] == [
        f"got {n}" for n in range(1, 6)
    ]


def test_gap_is_reported_once_and_filled_by_a_fetch(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.record(1, 4, 5, 6)
    met(driver, alpha, beta, seq=6)
    assert alpha.stream_summary() == ["list 0", "got 1", "missed b1"]
    ask(driver, alpha, beta)
    assert beta.asks[-1].after == 1
    beta.reply_with_records(1, 2, 3, 4, 5)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 6)
    assert alpha.stream_summary() == [
        "list 0",
        "got 1",
        "missed b1",
        *(f"got {n}" for n in range(2, 7)),
    ]


def test_second_gap_is_reported_after_the_first_is_filled(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.record(2, 4)
    driver.until(lambda: alpha.of(StreamGap))
    ask(driver, alpha, beta)
    beta.reply_with_records(0, 1)
    driver.until(lambda: len(alpha.of(StreamGap)) == 2)
    assert alpha.stream_summary() == ["list 0", "missed b1", "got 1", "got 2", "missed b1"]


def test_heartbeat_reveals_that_the_last_records_were_lost(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta, seq=3)
    beta.tick(seq=5)
    driver.until(lambda: alpha.of(StreamGap))
    ask(driver, alpha, beta)
    beta.reply_with_records(3, 4, 5)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 2)
    assert alpha.stream_summary() == ["list 3", "missed b1", "got 4", "got 5"]


def test_snapshot_replaces_records_that_the_sender_no_longer_has(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.record(9, 11)
    driver.until(lambda: alpha.of(StreamGap))
    ask(driver, alpha, beta)
    beta.reply_with_snapshot(10)
    driver.until(lambda: alpha.of(StreamRecordReceived))
    assert alpha.stream_summary() == ["list 0", "missed b1", "list 10", "got 11"]


def test_records_are_buffered_while_a_full_snapshot_is_requested(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    """An older snapshot would otherwise undo them. Covered records are delivered before it."""
    followed(driver, alpha, beta)
    beta.record(1)
    driver.until(lambda: alpha.of(StreamRecordReceived))
    ask(driver, alpha, beta, whole=True)
    assert beta.asks[-1].after is None
    beta.record(2, 3)
    met(driver, alpha, beta, seq=3)
    beta.reply_with_snapshot(2)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) >= 2)
    assert alpha.stream_summary() == ["list 0", "got 1", "got 2", "list 2", "got 3"]


def test_second_response_to_a_fetch_is_dropped(driver: Driver, alpha: Agent, beta: Puppet) -> None:
    followed(driver, alpha, beta)
    beta.reply_with_snapshot(0)
    beta.reply_with_snapshot(7)
    driver.until(lambda: dropped(alpha, "late response") == 2)
    assert alpha.stream_summary() == ["list 0"]


def test_response_that_no_snapshot_exists_yet_is_not_delivered_to_the_core(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    met(driver, alpha, beta)
    ask(driver, alpha, beta)
    beta.reply_nothing_yet()
    ask(driver, alpha, beta)
    beta.reply_with_snapshot(4)
    driver.until(lambda: alpha.of(SnapshotReceived))
    assert alpha.stream_summary() == ["list 4"]


def test_unfilled_gap_is_reported_again_only_at_the_next_heartbeat(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.record(900)
    beta.tick(seq=2**60)
    driver.until(lambda: alpha.of(StreamGap))
    ask(driver, alpha, beta)
    beta.reply_with_records(0)
    beta.record(1)
    driver.until(lambda: alpha.of(StreamRecordReceived))
    assert alpha.stream_summary() == ["list 0", "missed b1", "got 1"]
    beta.tick(seq=2**60)
    driver.until(lambda: len(alpha.of(StreamGap)) == 2)


# --- boots -----------------------------------------------------------------------------------


def test_stream_of_a_restarted_agent_begins_with_a_new_snapshot(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.record(1)
    met(driver, alpha, beta, boot="b2")
    beta.record(1, boot="b2")
    ask(driver, alpha, beta, "b2")
    assert beta.asks[-1].after is None
    beta.reply_with_snapshot(0, "b2")
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 2)
    assert [(got.incarnation, got.record.seq) for got in alpha.of(StreamRecordReceived)] == [
        ("b1", 1),
        ("b2", 1),
    ]
    assert alpha.stream_summary() == ["list 0", "got 1", "list 0", "got 1"]


def test_messages_from_a_previous_incarnation_are_dropped(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    followed(driver, alpha, beta, boot="b2")
    facts = list(alpha.facts)
    beta.record(1, 2, boot="b1")
    beta.tick("b1", seq=9)
    driver.until(lambda: dropped(alpha, "sent before the agent restarted") == 3)
    assert alpha.facts == facts
    beta.record(1, boot="b2")
    driver.until(lambda: alpha.of(StreamRecordReceived))
    assert alpha.stream_summary() == ["list 0", "list 0", "got 1"]


def test_current_agent_is_accepted_again_after_a_late_heartbeat_of_its_predecessor(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    met(driver, alpha, beta, boot="new")
    met(driver, alpha, beta, boot="outlived")  # the old agent's leave notice arrives late
    for _ in range(CONFIRMING_HEARTBEATS):
        beta.tick("new", sent_ms=1)  # these were delayed in the network
    for _ in range(CONFIRMING_HEARTBEATS):
        beta.tick("new")
    driver.until(lambda: len(alpha.of(HeartbeatReceived)) == 3)
    assert [heartbeat.incarnation for heartbeat in alpha.of(HeartbeatReceived)] == [
        "new",
        "outlived",
        "new",
    ]
    assert dropped(alpha, "sent before the agent restarted") == 2 * CONFIRMING_HEARTBEATS - 1


def test_only_a_limited_number_of_previous_incarnations_is_remembered(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    for number in range(PAST_BOOTS_MAX + 1):
        met(driver, alpha, beta, boot=f"b{number}")
    for number in range(PAST_BOOTS_MAX):
        beta.tick(f"b{number}")
    driver.until(lambda: dropped(alpha, "sent before the agent restarted") == PAST_BOOTS_MAX)
    assert len(alpha.of(HeartbeatReceived)) == PAST_BOOTS_MAX + 1
    met(driver, alpha, beta, boot="c")
    met(driver, alpha, beta, boot="b0")  # the first one is forgotten: memory is bounded


def test_restarted_agent_may_respond_to_a_fetch_sent_to_its_predecessor(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    met(driver, alpha, beta, "b1")
    ask(driver, alpha, beta, "b1")
    met(driver, alpha, beta, "b2")
    beta.reply_with_snapshot(3, "b2")
    driver.until(
        lambda: alpha.of(SnapshotReceived) == [SnapshotReceived("beta", "b2", make_snapshot(3))]
    )


def test_older_heartbeat_of_an_unknown_incarnation_does_not_replace_the_current_one(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    beta.tick("b2", number=1, sent_ms=100)
    beta.tick("b1", number=7, sent_ms=98)
    beta.tick("b1", number=8, sent_ms=99)
    beta.tick("b2", number=2, sent_ms=101)
    beta.tick("b1", number=9, sent_ms=99)
    beta.tick("b2", number=3, sent_ms=102)
    driver.until(lambda: len(alpha.of(HeartbeatReceived)) == 3)
    assert [tick.incarnation for tick in alpha.of(HeartbeatReceived)] == ["b2"] * 3
    assert dropped(alpha, "unconfirmed agent restart") == 3


def test_restarted_agent_with_an_earlier_clock_is_accepted_after_three_heartbeats(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    beta.tick("b1", number=50, sent_ms=9_000_000)
    for number in (1, 1, 2, 3):
        beta.tick("b2", number=number, sent_ms=1000 * number)
    driver.until(lambda: len(alpha.of(HeartbeatReceived)) == 2)
    assert [(tick.incarnation, tick.heartbeat.number) for tick in alpha.of(HeartbeatReceived)] == [
        ("b1", 50),
        ("b2", 3),
    ]


# --- two agents ------------------------------------------------------------------------------


@pytest.fixture
def other(driver: Driver, alpha: Agent) -> Agent:
    """Return a real agent named beta that has exchanged heartbeats with alpha."""
    other = driver.agent("beta")
    other.lists["beta"] = make_snapshot(0)
    driver.until(lambda: alpha.of(HeartbeatReceived, "beta"), other.tick)
    driver.until(lambda: other.of(HeartbeatReceived, "alpha"), alpha.tick)
    return other


def load(driver: Driver, agent: Agent, address: str, boot: str = "b1", **how: object) -> None:
    """Fetch until there is a response, as the core does."""
    count = len(agent.of(SnapshotReceived, address))
    driver.until(
        lambda: len(agent.of(SnapshotReceived, address)) > count,
        lambda: agent.fetch(address, boot, **how),  # type: ignore[arg-type]
    )


def test_agent_receives_all_records_of_another_agent(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    other.record(*range(1, 101))
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 100)
    assert alpha.stream_summary() == ["list 0", *(f"got {n}" for n in range(1, 101))]


def test_host_lost_and_recovered_records_are_delivered(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    records: list[StreamRecord] = [
        HostLost("gamma", "b1", 3, 4, (), left=True),
        HostRecovered("gamma"),
    ]
    other.send_records(*records)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 2)
    assert [got.record for got in alpha.of(StreamRecordReceived)] == records


def test_stream_request_carries_the_host_sets_of_the_requester(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    had = HostSets("1,3", "5")
    met(driver, alpha, beta)
    driver.until(
        lambda: beta.asks,
        lambda: alpha.run(lambda: alpha.bus.fetch("beta", "b1", True, None, had)),
    )
    assert beta.asks[0].had == had
    beta.ask("alpha", CODEC.encode(StreamRequest(1, "alpha", "b1", None, had)))
    driver.until(lambda: beta.answers)
    assert alpha.had == had


def test_fetch_returns_the_missing_records_or_else_a_snapshot(driver: Driver, alpha: Agent) -> None:
    beta = driver.puppet("beta", alpha)
    alpha.lists["alpha"] = make_snapshot(7)
    alpha.record(*range(1, 6))

    def answer(boot: str, after: int | None, address: str = "alpha") -> object:
        count = len(beta.answers)
        beta.ask("alpha", CODEC.encode(StreamRequest(count, address, boot, after)))
        driver.until(lambda: len(beta.answers) > count)
        return beta.answers[-1]

    assert answer("b1", 3) == RecordsReply(
        0, "alpha", "b1", 3, (changed("alpha", 4), changed("alpha", 5))
    )
    assert answer("b1", 5) == RecordsReply(1, "alpha", "b1", 5, ())
    assert answer("b1", None) == SnapshotReply(2, "alpha", "b1", 5, make_snapshot(7))
    assert answer("b0", 3) == SnapshotReply(3, "alpha", "b1", 5, make_snapshot(7))
    assert answer("", None, "gamma") == NothingYet(4, "gamma")
    alpha.lists.clear()
    assert answer("b1", None) == NothingYet(5, "alpha")


@pytest.mark.slow
def test_fetch_returns_a_snapshot_when_the_outbox_has_evicted_the_records(
    driver: Driver, alpha: Agent
) -> None:
    beta = driver.puppet("beta", alpha)
    alpha.lists["alpha"] = make_snapshot(1)
    alpha.record(*range(1, OUTBOX_RECORDS_MAX + 3))
    for number, after in enumerate((1, 2)):
        beta.ask("alpha", CODEC.encode(StreamRequest(number, "alpha", "b1", after)))
    driver.until(lambda: len(beta.answers) == 2)
    first, second = beta.answers
    assert first == SnapshotReply(0, "alpha", "b1", OUTBOX_RECORDS_MAX + 2, make_snapshot(1))
    assert isinstance(second, RecordsReply)
    assert len(second.records) == OUTBOX_RECORDS_MAX


def test_isolated_peer_is_ignored_until_it_is_rejoined(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    alpha.cut("beta")
    driver.until(lambda: alpha.of(LinkCut) == [LinkCut("beta")])
    facts = list(alpha.facts)
    other.record(1)
    other.tick()
    alpha.fetch("beta", "b1")
    other.fetch("alpha", "b1")
    driver.until(
        lambda: dropped(alpha, "the sender is isolated"), lambda: other.fetch("alpha", "b1")
    )
    assert alpha.facts == facts
    assert other.of(SnapshotReceived, "alpha") == []
    alpha.join("beta")
    driver.until(lambda: alpha.facts != facts, other.tick)
    other.record(2)
    driver.until(lambda: len(alpha.of(HeartbeatReceived)) > 3, other.tick)
    assert alpha.stream_summary() == [
        "list 0"
    ]  # and nothing more until its snapshot is fetched again
    other.lists["beta"] = make_snapshot(2)
    load(driver, alpha, "beta")
    other.record(3)
    driver.until(lambda: alpha.of(StreamRecordReceived))
    assert alpha.stream_summary() == ["list 0", "list 2", "got 3"]


def test_rejoined_peer_receives_records_again(driver: Driver, alpha: Agent, other: Agent) -> None:
    alpha.lists["alpha"] = make_snapshot(0)
    alpha.cut("beta")
    alpha.join("beta")
    load(driver, other, "alpha")
    alpha.record(1)
    driver.until(lambda: other.of(StreamRecordReceived, "alpha"))


def test_restarted_agent_exchanges_messages_with_its_peers(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    other.record(1)
    driver.until(lambda: alpha.of(StreamRecordReceived))
    other.close()
    again = driver.agent("beta", boot="b2")
    again.lists["beta"] = make_snapshot(0)
    alpha.lists["alpha"] = make_snapshot(0)
    driver.until(lambda: alpha.of(HeartbeatReceived)[-1].incarnation == "b2", again.tick)
    load(driver, alpha, "beta", "b2")
    again.record(1)
    driver.until(lambda: len(alpha.of(StreamRecordReceived)) == 2)
    assert alpha.of(StreamRecordReceived)[-1] == StreamRecordReceived(
        "beta", "b2", changed("beta", 1)
    )
    driver.until(lambda: again.of(HeartbeatReceived, "alpha"), alpha.tick)
    load(driver, again, "alpha")


def test_leave_notice_sent_just_before_close_is_delivered(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    other.tick(leaving="agent", grace_s=15)
    other.close()
    driver.until(lambda: alpha.of(HeartbeatReceived)[-1].heartbeat.leaving)
    assert alpha.of(HeartbeatReceived)[-1].heartbeat.grace_s == 15
    other.tick()  # nothing, and no error
    other.record(1)
    other.fetch("alpha", "b1")
    other.close()


def test_leave_notice_has_been_sent_when_closed_returns(driver: Driver, alpha: Agent) -> None:
    beta = driver.puppet("beta", alpha)
    beta.listen("alpha")
    driver.until(lambda: beta.received, alpha.tick)

    def leave() -> None:
        alpha.bus.send_heartbeat(Heartbeat(10**6, SupvisorsState.OPERATION, leaving="agent"))
        alpha.bus.close()

    alpha.run(leave)
    driver.end(
        alpha,
        lambda: any(
            isinstance(e, HeartbeatEnvelope) and e.heartbeat.leaving for e in beta.received
        ),
    )


def test_closed_transport_delivers_nothing_to_its_agent(
    driver: Driver, alpha: Agent, other: Agent
) -> None:

    def cut_and_close() -> None:
        alpha.bus.disconnect("beta")
        alpha.bus.close()

    alpha.run(cut_and_close)
    gamma = driver.agent("gamma")
    driver.until(lambda: gamma.of(HeartbeatReceived, "beta"), other.tick)
    assert alpha.of(LinkCut) == []


# --- calls -----------------------------------------------------------------------------------


def a_call(number: int) -> Call:
    return Call(str(number), "tail", "g:n", "", None, "b1", 1, 5)


def test_repeated_calls_and_results_are_not_deduplicated(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    order = CallEnvelope(a_call(1))
    outcome = CallResultEnvelope(CallResult("1", "FAILED", "why"))
    for envelope in (order, order, outcome, outcome):
        beta.ask("alpha", CODEC.encode(envelope))
    driver.until(lambda: len(alpha.facts) == 4)
    asked = CallReceived("beta", order.call)
    answered = CallResultReceived("beta", outcome.answer)
    assert alpha.facts == [asked, asked, answered, answered]


def test_burst_of_calls_is_delivered_in_order(driver: Driver, alpha: Agent, other: Agent) -> None:
    other.lists["beta"] = make_snapshot(0)
    load(driver, alpha, "beta")  # the link is there
    for number in range(100):
        alpha.call("beta", a_call(number))
    driver.until(lambda: len(other.of(CallReceived, "alpha")) == 100)
    assert [asked.call for asked in other.of(CallReceived, "alpha")] == [
        a_call(n) for n in range(100)
    ]
    alpha.lists["alpha"] = make_snapshot(0)
    load(driver, other, "alpha")
    other.answer("alpha", CallResult("7"))
    driver.until(
        lambda: alpha.of(CallResultReceived) == [CallResultReceived("beta", CallResult("7"))]
    )


def test_calls_to_and_from_an_isolated_peer_are_dropped(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    other.cut("alpha")
    alpha.call("beta", a_call(1))
    driver.until(lambda: dropped(other, "the sender is isolated", "alpha"))
    alpha.cut("beta")
    alpha.call("beta", a_call(2))
    other.join("alpha")
    gamma = driver.agent("gamma")
    driver.until(lambda: gamma.of(HeartbeatReceived, "alpha"), alpha.tick)
    assert other.of(CallReceived, "alpha") == []


# --- requests --------------------------------------------------------------------------------


def test_requests_accept_one_response_each_in_any_order(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")  # the link is there
    first: list[bytes] = []
    second: list[bytes] = []
    alpha.request("beta", b"[1]", first.append)
    alpha.request("beta", b"[2]", second.append)
    driver.until(lambda: len(other.requests) == 2)
    assert [asked[:2] for asked in other.requests] == [("alpha", b"[1]"), ("alpha", b"[2]")]
    long = b'"%b"' % (b"x" * 2 * STREAM_BYTES_MAX)
    for index, answer in ((1, long), (0, b"1"), (0, b"2")):
        other.run(partial(other.requests[index][2], answer))
    driver.until(lambda: dropped(alpha, "late response"))
    assert (first, second) == ([b"1"], [long])


def test_oldest_request_is_evicted_when_too_many_are_pending(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    answers: list[bytes] = []
    for count in range(1, REQUESTS_MAX + 2):
        alpha.request("beta", b"0", answers.append)
        if count % 50 == 0 or count > REQUESTS_MAX:
            driver.until(lambda count=count: len(other.requests) == count)  # type: ignore[misc]
    for index in (0, 1):
        other.run(partial(other.requests[index][2], b"%d" % index))
    driver.until(lambda: answers)
    assert (answers, dropped(alpha, "late response")) == ([b"1"], 1)


def test_request_from_an_isolated_peer_is_dropped(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    other.cut("alpha")
    alpha.request("beta", b"0", print)
    driver.until(lambda: dropped(other, "the sender is isolated", "alpha"))
    assert other.requests == []


# --- interest --------------------------------------------------------------------------------


def test_member_receives_only_the_short_heartbeats_of_directors(driver: Driver) -> None:
    alpha = driver.agent("alpha", interest=Interest.DIRECTOR)
    member, gamma = (driver.agent(name, interest=Interest.MEMBER) for name in ("beta", "gamma"))
    alpha.lists["alpha"] = make_snapshot(0)
    driver.until(lambda: member.of(HeartbeatReceived, "alpha"), alpha.tick)
    load(driver, member, "alpha")
    driver.until(lambda: alpha.of(HeartbeatReceived, "gamma"), gamma.tick)
    alpha.record(1, 2)
    alpha.tick(leads=True, reachable=("beta", "gamma"), warnings=(Notice("disk", "a full disk"),))
    driver.until(lambda: member.of(HeartbeatReceived, "alpha")[-1].heartbeat.leads)
    heartbeat = member.of(HeartbeatReceived, "alpha")[-1].heartbeat
    assert (heartbeat.reachable, heartbeat.warnings) == ((), ())
    assert member.stream_summary("alpha") == ["list 0"]
    assert member.of(HeartbeatReceived, "gamma") == []
    assert not dropped(member, phrase("late heartbeat", "bus/stream.py"), "alpha")


def test_director_receives_full_heartbeats_and_records_once(driver: Driver) -> None:
    alpha, gamma = (driver.agent(name, interest=Interest.DIRECTOR) for name in ("alpha", "gamma"))
    for peer in (driver.agent("beta", interest=Interest.MEMBER), gamma):
        peer.lists[peer.name] = make_snapshot(0)
        heartbeats = partial(alpha.of, HeartbeatReceived, peer.name)
        driver.until(heartbeats, partial(peer.tick, reachable=("alpha",)))
        load(driver, alpha, peer.name)
        peer.record(1)
        driver.until(partial(alpha.of, StreamRecordReceived, peer.name))
        assert {tick.heartbeat.reachable for tick in heartbeats()} == {("alpha",)}
        assert not dropped(alpha, phrase("late heartbeat", "bus/stream.py"), peer.name)


# --- the longest message ---------------------------------------------------------------------


def test_record_above_the_size_limit_is_dropped_and_counted(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    record = changed("beta", 1)
    room = other.bus.bytes_max - len(CODEC.encode(RecordEnvelope("b1", 1, record)))
    other.send_records(*(replace(record, name="n" * (room + more)) for more in (1, 2)))
    other.record(3)
    driver.until(lambda: alpha.of(StreamGap))
    assert dropped(other, "record too long") == 1
    # the first one has arrived, and was refused there for the length of its name
    assert sum(n for (_, why), n in alpha.bus.counts.items() if why != "late response") == 1


# --- history ---------------------------------------------------------------------------------


def test_history_query_gets_a_response(driver: Driver, alpha: Agent, other: Agent) -> None:
    load(driver, alpha, "beta")  # the link is there
    wanted = HistoryQuery(3, "gamma", "b7", 9)
    alpha.ask_past("beta", wanted)
    driver.until(lambda: alpha.of(HistoryReceived))
    assert alpha.of(HistoryReceived) == [
        HistoryReceived("beta", EventHistory(3, "gamma", (("b7", 9),)))
    ]


def test_history_query_from_an_isolated_peer_is_dropped(
    driver: Driver, alpha: Agent, other: Agent
) -> None:
    load(driver, alpha, "beta")
    other.cut("alpha")
    alpha.ask_past("beta", HistoryQuery(1, "beta", "b1", 0))
    driver.until(lambda: dropped(other, "the sender is isolated", "alpha"))
    assert alpha.of(HistoryReceived) == []


# --- through a third host --------------------------------------------------------------------


class Triangle:
    """Three agents: alpha and beta cannot reach each other, and gamma reaches both."""

    def __init__(self, driver: Driver) -> None:
        self.alpha = driver.agent("alpha", deaf_to=["beta"])
        self.beta = driver.agent("beta", deaf_to=["alpha"])
        self.gamma = driver.agent("gamma")
        self.beta.lists["beta"] = make_snapshot(0)
        self.gamma.lists["beta"] = make_snapshot(0)
        driver.until(lambda: self.gamma.of(HeartbeatReceived, "beta"), self.beta.tick)
        load(driver, self.gamma, "beta")
        self.driver = driver

    def wait_for_records(self, count: int) -> None:
        """Wait until gamma has received `count` records of beta."""
        self.driver.until(lambda: len(self.gamma.of(StreamRecordReceived, "beta")) == count)

    def ask(self, count: int, boot: str = "b1") -> None:
        """Fetch through gamma until alpha has received `count` records of beta."""
        self.driver.until(
            lambda: len(self.alpha.of(StreamRecordReceived, "beta")) == count,
            lambda: self.alpha.fetch("beta", boot, via="gamma"),
        )


def test_stream_can_be_fetched_through_a_third_host(driver: Driver) -> None:
    three = Triangle(driver)
    load(driver, three.alpha, "beta", "", via="gamma")  # alpha does not know its boot
    three.beta.record(1, 2)
    three.wait_for_records(2)
    three.ask(2)
    three.beta.record(3)
    three.wait_for_records(3)
    three.ask(3)
    assert three.alpha.of(HeartbeatReceived, "beta") == []
    assert three.alpha.stream_summary() == ["list 0", "got 1", "got 2", "got 3"]
    assert {got.incarnation for got in three.alpha.of(StreamRecordReceived)} == {"b1"}


def test_fetch_through_a_third_host_returns_the_new_incarnation(driver: Driver) -> None:
    three = Triangle(driver)
    load(driver, three.alpha, "beta", "b1", via="gamma")
    three.beta.close()
    again = driver.agent("beta", boot="b2", deaf_to=["alpha"])
    again.lists["beta"] = make_snapshot(0)
    driver.until(lambda: three.gamma.of(HeartbeatReceived)[-1].incarnation == "b2", again.tick)
    load(driver, three.gamma, "beta", "b2")
    three.gamma.lists["beta"] = make_snapshot(5)
    load(driver, three.alpha, "beta", "b1", via="gamma")
    assert three.alpha.of(SnapshotReceived)[-1] == SnapshotReceived("beta", "b2", make_snapshot(5))
    again.record(1)
    three.wait_for_records(1)
    three.ask(1, "b2")
    assert three.alpha.stream_summary()[-1] == "got 1"


def test_third_host_without_a_snapshot_responds_that_it_has_none_yet(driver: Driver) -> None:
    gamma = driver.agent("gamma")
    alpha = driver.puppet("alpha", gamma)
    alpha.ask("gamma", CODEC.encode(StreamRequest(1, "beta", "b1")))
    driver.until(lambda: alpha.answers)
    assert alpha.answers == [NothingYet(1, "beta")]


def test_response_from_a_host_that_was_not_asked_is_dropped(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    gamma = driver.puppet("gamma", alpha)
    met(driver, alpha, beta)
    ask(driver, alpha, beta)
    count = len(gamma.asks)
    driver.until(lambda: len(gamma.asks) > count, lambda: alpha.fetch("gamma", "b1"))
    gamma.asks.append(beta.asks[-1])  # the number of what beta was asked
    gamma.reply_with_snapshot(9, address="beta")
    driver.until(lambda: dropped(alpha, "late response"))
    assert alpha.of(SnapshotReceived) == []


# --- unknown senders and invalid input -------------------------------------------------------


def test_request_from_an_unknown_sender_is_dropped_and_counted(
    driver: Driver, alpha: Agent
) -> None:
    alpha.lists["alpha"] = make_snapshot(0)
    driver.request_as_unknown_host(CODEC.encode(StreamRequest(1, "alpha", "b1")))
    driver.request_as_unknown_host(b"nonsense")
    driver.until(lambda: dropped(alpha, "unknown sender", peer="") == 2)
    assert list(alpha.bus.counts) == [("", "unknown sender")]


@pytest.mark.parametrize(("version", "outdated"), [(VERSION - 1, "beta"), (VERSION + 1, "alpha")])
def test_a_peer_with_another_bus_version_is_rejected_until_the_versions_match(
    driver: Driver, alpha: Agent, beta: Puppet, version: int, outdated: str
) -> None:
    codec = Codec(version)
    beta.broadcast(
        codec.encode(HeartbeatEnvelope("b1", 0, 0, Heartbeat(1, SupvisorsState.OPERATION)))
    )
    beta.ask("alpha", codec.encode(StreamRequest(1, "alpha", "b1")))
    driver.until(lambda: sum(alpha.bus.counts.values()) == 2)
    assert dict(alpha.bus.counts) == {("beta", "incompatible protocol version"): 2}
    assert (alpha.facts, beta.answers) == ([OtherVersionReceived("beta")], [])
    error = str(alpha.bus.version_errors["beta"])
    assert f"beta are rejected because it uses bus version {version} " in error
    assert f"alpha uses bus version {VERSION}. Hint: " in error
    assert f"{outdated} has the older one" in error
    met(driver, alpha, beta)
    assert not alpha.bus.version_errors


def test_invalid_messages_are_dropped_and_counted_by_reason(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    followed(driver, alpha, beta)
    beta.broadcast(b"nonsense")
    beta.broadcast(
        Codec(9).encode(HeartbeatEnvelope("b1", 0, 0, Heartbeat(99, SupvisorsState.OPERATION)))
    )
    beta.broadcast(CODEC.encode(RecordEnvelope("b1", 1, changed("gamma", 1))))
    beta.broadcast(CODEC.encode(StreamRequest(1, "alpha", "b1")))
    beta.record(1, boot="b7")
    beta.reply(CODEC.encode(StreamRequest(1, "alpha", "b1")))
    beta.reply(CODEC.encode(SnapshotReply(1, "omega", "b1", 1, make_snapshot(1))))
    beta.ask(
        "alpha",
        CODEC.encode(HeartbeatEnvelope("b1", 0, 0, Heartbeat(99, SupvisorsState.OPERATION))),
    )
    beta.ask("alpha", CODEC.encode(StreamRequest(1, "omega", "b1")))
    facts = len(alpha.facts)
    driver.until(lambda: sum(alpha.bus.counts.values()) == 9)
    assert dict(alpha.bus.counts) == {
        ("beta", "invalid message format"): 1,
        ("beta", "incompatible protocol version"): 1,
        (
            "beta",
            "the message claims to report on one host, but contains an event of another host",
        ): 1,
        ("beta", "unexpected message type"): 3,
        ("beta", "from an unknown agent process"): 1,
        ("beta", "refers to an unknown host"): 2,
    }
    assert set(alpha.facts[facts:]) == {OtherVersionReceived("beta")}


def test_buffer_for_records_that_precede_the_snapshot_is_bounded(
    driver: Driver, alpha: Agent, beta: Puppet
) -> None:
    met(driver, alpha, beta)
    numbers = range(2, EARLY_RECORDS_MAX + 12)
    for number in numbers:
        beta.record(number)
        if number % 100 == 0:  # what is in the socket is bounded as well
            met(driver, alpha, beta)
    driver.until(
        lambda: (
            dropped(
                alpha, "too many messages were waiting for an earlier message that has not arrived"
            )
            == 10
        )
    )
    ask(driver, alpha, beta)
    beta.reply_with_snapshot(1)
    met(driver, alpha, beta, seq=numbers[-1])
    driver.until(lambda: alpha.of(StreamGap))
    assert len(alpha.of(StreamRecordReceived)) == EARLY_RECORDS_MAX
