"""What one peer may say has a limit, whatever it says; that it lives is heard all the same."""

from __future__ import annotations

import pytest

from supvisors.bus import allowance
from supvisors.bus.allowance import BURST_BYTES, BYTES_PER_S, Allowance
from supvisors.bus.codec import STREAM_BYTES_MAX, Codec, HeartbeatEnvelope, RecordEnvelope
from supvisors.bus.session import BusSession
from supvisors.core.inputs import GroupsReset, ProcessChanged
from supvisors.core.messages import Heartbeat
from supvisors.model import ProcessInfo, ProcessState, SupvisorsState

NOW_MS = 1_800_000_000_000
TOO_MUCH = ("beta", "rate limit exceeded")


def test_a_burst_is_followed_by_so_much_in_a_second() -> None:
    it = Allowance()
    size = 100_000
    assert sum(it.take(size, NOW_MS) for _ in range(2000)) == BURST_BYTES // size
    assert sum(it.take(size, NOW_MS + 1000) for _ in range(2000)) == BYTES_PER_S // size
    assert not it.take(size, NOW_MS), "the clock was set back"
    assert it.take(size, NOW_MS + 1000)


def test_who_floods_is_heard_to_live_and_of_the_rest_so_much_only(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    burst = 1_000_000
    monkeypatch.setattr(allowance, "BURST_BYTES", burst)
    codec = Codec()
    session = BusSession("alpha", "1", ["beta"], lambda *_: None)
    processes = tuple(ProcessInfo("g", f"p{n}", ProcessState.RUNNING) for n in range(3000))
    long = codec.encode(RecordEnvelope("1", 1, GroupsReset("beta", "tap", 1, processes)))
    assert len(long) < STREAM_BYTES_MAX
    heard = [session.open("beta", long, NOW_MS) for _ in range(burst // len(long) * 2 + 5)]
    assert sum(len(long) for envelope in heard if envelope) <= burst + len(long)
    assert session.counts[TOO_MUCH] == heard.count(None)

    change = ProcessChanged("beta", "tap", 1, 0, "g", "n", ProcessState.RUNNING)
    assert session.open("beta", codec.encode(RecordEnvelope("1", 1, change)), NOW_MS) is None
    heartbeat = codec.encode(
        HeartbeatEnvelope("1", 1, NOW_MS, Heartbeat(1, SupvisorsState.OPERATION))
    )
    assert session.open("beta", heartbeat, NOW_MS) is not None
