"""Fitting and escaping text, and bounding the memory of the log buffer."""

from __future__ import annotations

from hypothesis import example, given
from hypothesis import strategies as st

from supvisors.cli.top.panels import LINES_MAX, LogBuffer
from supvisors.cli.top.text import cell, fit, plain, width_of, wrap


@given(st.text("ab 日🙂\x1b\n\u202e\u0301["), st.integers(2, 12))
@example("日本語", 4)
def test_any_text_fits_and_is_printable(text: str, width: int) -> None:
    exact = [fit(plain(text) * 2, width), (cell(text, width),)]
    wrapped = wrap(text, width)
    assert {width_of(line) for line in exact} == {width}
    assert all(width_of(line) <= width for line in wrapped)
    assert all(part.isprintable() for line in (*exact, *wrapped) for part, _ in line)


def test_shortened_process_name_keeps_its_trailing_number() -> None:
    assert cell("ingest:decoder_of_frames_17", 14)[0] == "ingest…mes_17 "


def test_the_log_buffer_keeps_the_last_lines_across_partial_writes() -> None:
    buffer = LogBuffer()
    for piece in ("old\n" * 2 * LINES_MAX, "a\t", "b\r", "\n\nop", "en"):
        buffer.write(piece)
    lines = [text for text, _ in buffer.lines()]
    assert (len(lines), lines[-3:]) == (LINES_MAX + 1, ["a       b", "", "open"])
