"""The cache of heartbeats returns what the codec would return."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.bus.codec import Codec, HeartbeatEnvelope, PeerMessageError
from supvisors.bus.heartbeat_cache import HeartbeatCache
from supvisors.core.protocol.messages import Heartbeat, Vote
from supvisors.domain.model import SupvisorsState

CODEC = Codec()
HEARTBEAT = Heartbeat(
    7, SupvisorsState.OPERATION, vote=Vote(3, "alpha", "a1"), reachable=("alpha",)
)
FIRST = CODEC.encode(HeartbeatEnvelope("b1", 5, 1_800_000_000_000, HEARTBEAT))


@pytest.fixture
def cache() -> HeartbeatCache:
    made = HeartbeatCache(CODEC)
    made.decode("beta", FIRST)
    return made


def test_heartbeat_that_differs_only_in_counters_and_timestamps_is_not_decoded_again(
    cache: HeartbeatCache,
) -> None:
    following = HeartbeatEnvelope("b1", 60, 1_800_000_001_000, replace(HEARTBEAT, number=8))
    first, second = (cache.decode("beta", data) for data in (FIRST, CODEC.encode(following)))
    assert isinstance(first, HeartbeatEnvelope)
    assert isinstance(second, HeartbeatEnvelope)
    assert second == following
    assert second.heartbeat.vote is first.heartbeat.vote


@pytest.mark.parametrize(
    "changed",
    [
        HeartbeatEnvelope("b2", 5, 1, HEARTBEAT),
        HeartbeatEnvelope("b1", 5, 1, replace(HEARTBEAT, vote=Vote(4, "alpha", "a1"))),
        HeartbeatEnvelope("b1", 5, 1, replace(HEARTBEAT, table_batch=1)),
        HeartbeatEnvelope("b1", 5, 1, replace(HEARTBEAT, reachable=())),
    ],
)
def test_heartbeat_is_decoded_again_when_any_other_field_changes(
    cache: HeartbeatCache, changed: HeartbeatEnvelope
) -> None:
    assert cache.decode("beta", CODEC.encode(changed)) == changed


@pytest.mark.parametrize(
    ("valid", "invalid"),
    [
        (b'"number":7', b'"number":-7'),
        (b'"number":7', b'"number":07'),
        (b"1800000000000", b"%d" % 2**53),
        (b'"since":', b'"since":9'),
    ],
)
def test_an_invalid_number_is_rejected_after_a_valid_heartbeat(
    cache: HeartbeatCache, valid: bytes, invalid: bytes
) -> None:
    with pytest.raises(PeerMessageError):
        cache.decode("beta", FIRST.replace(valid, invalid))
