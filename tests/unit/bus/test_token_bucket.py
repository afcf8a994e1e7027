"""The rate limit for the messages of one peer, from which heartbeats are exempt."""

from __future__ import annotations

import pytest

from supvisors.bus import token_bucket
from supvisors.bus.codec import STREAM_BYTES_MAX, Codec, HeartbeatEnvelope, RecordEnvelope
from supvisors.bus.session import BusSession
from supvisors.bus.token_bucket import BURST_BYTES, BYTES_PER_S, TokenBucket
from supvisors.core.protocol.inputs import GroupsReset, ProcessChanged
from supvisors.core.protocol.messages import Heartbeat
from supvisors.domain.model import ProcessState, SupvisorsState
from supvisors.domain.process_info import ProcessInfo

NOW_MS = 1_800_000_000_000
TOO_MUCH = ("beta", "rate limit exceeded")


def test_bucket_allows_a_burst_and_then_a_fixed_rate() -> None:
    bucket = TokenBucket()
    size = 100_000
    assert sum(bucket.consume(size, NOW_MS) for _ in range(2000)) == BURST_BYTES // size
    assert sum(bucket.consume(size, NOW_MS + 1000) for _ in range(2000)) == BYTES_PER_S // size
    assert not bucket.consume(size, NOW_MS), "the clock was set back"
    assert bucket.consume(size, NOW_MS + 1000)


def test_flooding_peer_is_rate_limited_except_for_its_heartbeats(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    burst = 1_000_000
    monkeypatch.setattr(token_bucket, "BURST_BYTES", burst)
    codec = Codec()
    session = BusSession("alpha", "1", ["beta"], lambda *_: None)
    processes = tuple(ProcessInfo("g", f"p{n}", ProcessState.RUNNING) for n in range(2500))
    long = codec.encode(RecordEnvelope("1", 1, GroupsReset("beta", "tap", 1, processes)))
    assert len(long) < STREAM_BYTES_MAX
    received = [session.open("beta", long, NOW_MS) for _ in range(burst // len(long) * 2 + 5)]
    assert sum(len(long) for envelope in received if envelope) <= burst + len(long)
    assert session.counts[TOO_MUCH] == received.count(None)

    change = ProcessChanged("beta", "tap", 1, 0, "g", "n", ProcessState.RUNNING)
    assert session.open("beta", codec.encode(RecordEnvelope("1", 1, change)), NOW_MS) is None
    heartbeat = codec.encode(
        HeartbeatEnvelope("1", 1, NOW_MS, Heartbeat(1, SupvisorsState.OPERATION))
    )
    assert session.open("beta", heartbeat, NOW_MS) is not None
