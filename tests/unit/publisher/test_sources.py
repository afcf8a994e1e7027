"""The latest event position of each host, as reported in heartbeats and snapshots."""

from __future__ import annotations

from supvisors.publisher.publisher import POSITION_REPEATS, SourcePositions


def test_new_event_position_of_a_host_is_listed_as_recent_a_limited_number_of_times() -> None:
    sources = SourcePositions({"alpha": [("b2", 7), ("b1", 30)]})
    assert sources.recent() == {}
    sources.advance(("beta", "b1", 1))
    sources.advance(("beta", "b1", 2))
    assert [sources.recent() for _ in range(POSITION_REPEATS)] == [
        {"beta": ("b1", 2)}
    ] * POSITION_REPEATS
    assert sources.recent() == {}
    assert sources.all() == {"alpha": ("b2", 7), "beta": ("b1", 2)}


def test_event_position_of_a_host_never_moves_backwards() -> None:
    sources = SourcePositions({"alpha": [("b2", 7), ("b1", 30)]})
    sources.advance(("alpha", "b2", 5))
    sources.advance(("alpha", "b1", 30))
    assert sources.recent() == {}
    sources.advance(("alpha", "b1", 31))  # late, of the life before
    assert sources.recent() == sources.all() == {"alpha": ("b2", 7)}
