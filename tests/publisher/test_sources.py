"""How far the events of each address go, as beats and snapshots say it."""

from __future__ import annotations

from supvisors.publisher.sources import BEATS, SourcePositions


def test_a_beat_has_what_went_on_lately() -> None:
    sources = SourcePositions({"alpha": [("b2", 7), ("b1", 30)]})
    assert sources.recent() == {}
    sources.reach(("beta", "b1", 1))
    sources.reach(("beta", "b1", 2))
    assert [sources.recent() for _ in range(BEATS)] == [{"beta": ("b1", 2)}] * BEATS
    assert sources.recent() == {}
    assert sources.all() == {"alpha": ("b2", 7), "beta": ("b1", 2)}


def test_it_never_goes_back() -> None:
    sources = SourcePositions({"alpha": [("b2", 7), ("b1", 30)]})
    sources.reach(("alpha", "b2", 5))
    sources.reach(("alpha", "b1", 30))
    assert sources.recent() == {}
    sources.reach(("alpha", "b1", 31))  # late, of the life before
    assert sources.recent() == sources.all() == {"alpha": ("b2", 7)}
