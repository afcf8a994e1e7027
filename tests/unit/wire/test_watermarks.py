"""High watermarks, compared with a model that remembers every event, and cursors."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.wire.sync.watermarks import INCARNATIONS_MAX, Cursor, HighWatermarks

SOURCES = st.tuples(
    st.sampled_from("ab"),
    st.sampled_from([f"b{incarnation}" for incarnation in range(INCARNATIONS_MAX)]),
    st.integers(0, 5),
)


@pytest.mark.slow
@given(st.lists(SOURCES))
def test_an_event_is_new_if_its_number_is_the_highest_of_its_incarnation(
    sources: list[tuple[str, str, int]],
) -> None:
    high = HighWatermarks()
    taken = set[tuple[str, str, int]]()
    for address, boot, seq in sources:
        is_new = all(seq > other for a, b, other in taken if (a, b) == (address, boot))
        assert high.advance((address, boot, seq)) is is_new
        taken.add((address, boot, seq))


@pytest.mark.slow
@given(st.lists(SOURCES), SOURCES)
def test_missing_returns_the_numbers_between_the_watermark_and_the_event(
    sources: list[tuple[str, str, int]], event: tuple[str, str, int]
) -> None:
    high = HighWatermarks()
    for source in sources:
        high.advance(source)
    address, boot, seq = event
    taken = [0, *(other for a, b, other in sources if (a, b) == (address, boot))]
    lacking = range(max(taken) + 1, seq) if any(a == address for a, *_ in sources) else ()
    assert high.missing(event) == ((lacking[0], lacking[-1]) if lacking else None)


@pytest.mark.slow
@given(st.lists(SOURCES), st.lists(SOURCES))
def test_watermarks_round_trip_through_a_cursor(
    before: list[tuple[str, str, int]], after: list[tuple[str, str, int]]
) -> None:
    high = HighWatermarks()
    for source in before:
        high.advance(source)
    cursor = Cursor("j", 3, high.incarnations())
    assert Cursor.decode(cursor.encode()) == cursor
    other = HighWatermarks(Cursor.decode(cursor.encode().encode()).high)
    assert [high.advance(source) for source in after] == [other.advance(source) for source in after]


def test_only_the_latest_incarnations_are_kept() -> None:
    high = HighWatermarks()
    for incarnation in range(INCARNATIONS_MAX + 1):
        high.advance(("a", f"b{incarnation}", 7))
    assert [boot for boot, _ in high.incarnations()["a"]] == ["b4", "b3", "b2", "b1"]
    assert not high.advance(("a", "b1", 7))


@pytest.mark.parametrize(
    "text",
    ["", "{}", "[]", b"\xff", '{"journal":"","seq":1,"high":{}}', '{"journal":"j","seq":-1}'],
)
def test_an_invalid_cursor_is_rejected(text: str | bytes) -> None:
    with pytest.raises(ValueError, match="invalid cursor"):
        Cursor.decode(text)
