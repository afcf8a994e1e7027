"""Table output: alignment, wrapping, and escaping of control characters."""

from __future__ import annotations

import io
import time
from datetime import UTC, datetime

import pytest
from rich.console import Console
from rich.text import Text

from supvisors.cli.show.console import BAD, BUSY, GOOD
from supvisors.cli.show.show import clock_text
from supvisors.cli.show.streaming import as_since
from supvisors.cli.show.tables import (
    UNBOUNDED_WIDTH,
    date_text,
    open_console,
    print_table,
    state_text,
)


def printed(*rows: tuple[str | Text, ...], is_first: bool = True) -> list[str]:
    out = io.StringIO()
    print_table(Console(file=out, width=40), ("NAME", "PID"), rows, is_first=is_first)
    return [line.rstrip() for line in out.getvalue().splitlines()]


def test_numbers_are_right_aligned() -> None:
    assert printed(("alpha", "7"), ("b", "123")) == ["NAME   PID", "alpha    7", "b      123"]


def test_plain_and_wrapped_tables_have_the_same_alignment() -> None:
    rows: list[tuple[str | Text, str]] = [
        ("\N{CJK UNIFIED IDEOGRAPH-65E5}", "7"),
        ("", "12"),
        (Text.assemble(("a", BAD), "b"), ""),
    ]
    aligned = printed(*rows)
    assert aligned == ["NAME  PID", "\N{CJK UNIFIED IDEOGRAPH-65E5}      7", "       12", "ab"]
    assert printed(*rows, (Text("c\nd"), ""))[:-2] == aligned


def test_a_long_cell_is_wrapped_and_not_truncated() -> None:
    lines = printed(("x" * 50, "7"))
    assert max(map(len, lines)) == 40
    assert "".join(lines).count("x") == 50


def test_a_later_table_is_preceded_by_an_empty_line() -> None:
    assert printed(("a", "7"), is_first=False)[0] == ""


def test_a_table_without_rows_prints_nothing() -> None:
    assert printed(is_first=False) == []


def test_markup_is_literal_and_control_characters_are_escaped() -> None:
    lines = printed(("[bold]\x1b[2J", "7"), (Text("[dim]"), ""))
    assert lines[1].startswith("[bold]\N{SYMBOL FOR ESCAPE}[2J")
    assert lines[2] == "[dim]"


@pytest.mark.parametrize(
    ("name", "is_bad", "style"),
    [("RUNNING", False, GOOD), ("RUNNING", True, BAD), ("STARTING", False, BUSY)],
)
def test_a_state_is_coloured(name: str, is_bad: bool, style: str) -> None:
    assert state_text({"statecode": 0, "statename": name}, is_bad) == Text(name, style)


def test_timestamps_include_the_local_utc_offset(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "UTC-2")
    time.tzset()
    try:
        text = date_text(1_769_860_800_007)
        assert text == "2026-01-31 14:00:00.007+02:00"
        assert as_since(text) == datetime.fromtimestamp(1_769_860_800.007, UTC)
        assert clock_text().endswith("+02:00")
        assert date_text(0) == ""
    finally:
        monkeypatch.undo()
        time.tzset()


def test_output_to_a_file_has_no_width_limit() -> None:
    assert open_console().width == UNBOUNDED_WIDTH
