"""The tap's frames and its ring buffer of records.

A frame is one line of valid UTF-8. The ring holds a bounded, contiguous range of record numbers.
"""

from __future__ import annotations

import json

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from supvisors.plugin.tap.ring import RecordRing, frame

#: any text, the lone surrogates included that a file of an odd encoding yields
ANY_TEXT = st.text(st.characters(exclude_categories=()))


def seqs(ring: RecordRing, seq: int, max_bytes: int = 10**9) -> list[int]:
    return [json.loads(line)["seq"] for line in ring.from_number(seq, max_bytes)]


# --- frames --------------------------------------------------------------------------------


@given(ANY_TEXT)
@example("caf\udce9\n")
def test_a_frame_is_one_line_of_valid_utf8(text: str) -> None:
    line = frame({"text": text})
    assert line.index(b"\n") == len(line) - 1
    assert json.loads(line.decode("utf-8")) == {"text": text.encode("utf-8", "replace").decode()}


def test_frame_preserves_every_json_type() -> None:
    content = {"n": None, "b": True, "i": 2**60, "l": [1, [2]], "d": {"k": "v"}, "s": "é\n"}
    assert json.loads(frame(content)) == content


# --- the ring ------------------------------------------------------------------------------


def test_empty_ring_returns_no_records() -> None:
    ring = RecordRing(5)
    assert (ring.first, ring.last) == (1, 0)
    assert seqs(ring, 1) == []


def test_all_records_have_a_sequence_number_and_events_are_also_numbered_separately() -> None:
    ring = RecordRing(5)
    assert ring.append("event", {"name": "a"}) == 1
    assert ring.append("stopping", {"mode": "reload"}) == 2
    assert ring.append("event", {"name": "a"}) == 3
    assert ring.events == 2
    assert [json.loads(line) for line in ring.from_number(1, 10**6)] == [
        {"type": "event", "seq": 1, "number": 1, "name": "a"},
        {"type": "stopping", "seq": 2, "mode": "reload"},
        {"type": "event", "seq": 3, "number": 2, "name": "a"},
    ]


@given(capacity=st.integers(1, 12), count=st.integers(0, 40))
def test_ring_keeps_the_newest_records_up_to_its_capacity(capacity: int, count: int) -> None:
    ring = RecordRing(capacity)
    twin = []
    for number in range(1, count + 1):
        assert ring.append("event", {}) == number
        twin.append(number)
    held = twin[-capacity:]
    assert ring.last == count
    assert ring.first == (held[0] if held else 1)
    for index, seq in enumerate(held):
        assert seqs(ring, seq) == held[index:]
    assert seqs(ring, ring.last + 1) == []


@pytest.mark.slow
@given(sizes=st.lists(st.integers(0, 300), min_size=1, max_size=20), max_bytes=st.integers(1, 2000))
def test_read_stops_after_the_record_that_reaches_the_byte_limit(
    sizes: list[int], max_bytes: int
) -> None:
    ring = RecordRing()
    for size in sizes:
        ring.append("event", {"fill": "x" * size})
    lines = list(ring.from_number(1, max_bytes))
    assert lines, "a reader gets on whatever the size of a record"
    assert sum(map(len, lines[:-1])) < max_bytes
    whole = len(lines) == len(sizes)
    assert whole or sum(map(len, lines)) >= max_bytes


@pytest.mark.parametrize("seq", [3, 4, 22])
def test_reading_a_number_outside_the_ring_fails_an_assertion(seq: int) -> None:
    ring = RecordRing(16)
    for _ in range(20):
        ring.append("event", {})
    with pytest.raises(AssertionError):
        seqs(ring, seq)
