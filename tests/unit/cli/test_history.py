"""The output of `supvisors history`, and history entries shown between events."""

from __future__ import annotations

import json
import math
import time
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.commands.history import InterleavedHistory, history, line
from tests.support.cli.stub import Stub, refused, serving

LOST: Any = {
    "date_ms": 1_769_860_800_123.0,  # XML-RPC has no such integer
    "kind": "address",
    "who": "beta",
    "code": "host_state_changed",
    "what": "RUNNING → SILENT",
    "why": "no beat",
    "count": 1,
}


#: The same entry after the command has converted it.
READ = LOST | {"date_ms": 1_769_860_800_123}
AGAIN = {"date_ms": 1_769_860_800_128.0, "what": "SILENT → CHECKING"}


@pytest.fixture(autouse=True)
def _zone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "UTC-2")
    time.tzset()


def test_a_history_entry_is_printed_as_one_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(get_history=[LOST]), tmp_path) as conf:
        history(conf=conf, verbose=True)
        printed = capsys.readouterr().out
        assert printed == "2026-01-31 14:00:00.123+02:00  beta: RUNNING → SILENT (no beat)\n"
        history(conf=conf, as_json=True)
        assert json.loads(capsys.readouterr().out) == [READ]


def test_empty_fields_are_omitted_and_control_characters_are_escaped() -> None:
    printed = line(READ | {"who": "", "why": "", "what": "\x1b[2J"})
    assert printed == "2026-01-31 14:00:00.123+02:00  \N{SYMBOL FOR ESCAPE}[2J"


@pytest.mark.parametrize(("since", "seconds"), [("8h", 28_800), ("90s", 90)])
def test_since_is_sent_to_the_agent_in_seconds(
    since: str, seconds: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(get_history=[])
    with serving(stub, tmp_path) as conf:
        history(since=since, conf=conf, verbose=True)
    assert stub.asked == [("get_history", seconds)]
    assert capsys.readouterr().out == f"no history entries found (--since {since})\n"


def test_line_of_a_crash_loop_has_the_time_of_its_first_crash() -> None:
    loop = {"what": "crashed 3 times on beta", "count": 3, "first_ms": READ["date_ms"] - 60_000}
    assert "crashed 3 times on beta since 2026-01-31 13:59:00" in line(READ | loop)


def test_history_entries_are_interleaved_with_events_by_time(tmp_path: Path) -> None:
    printed: list[str] = []
    with serving(Stub(get_history=[LOST, LOST | {**AGAIN}]), tmp_path) as conf:
        between = InterleavedHistory(conf, timedelta(hours=1), printed.append)
    between.before(LOST["date_ms"] - 1)
    assert printed == []
    between.before(LOST["date_ms"])
    assert printed == [line(READ)]
    between.before(math.inf)
    assert printed == [line(READ), line(READ | AGAIN | {"date_ms": 1_769_860_800_128})]


def test_interleaved_history_is_filtered_by_name(tmp_path: Path) -> None:
    printed: list[str] = []
    lost = LOST | {"what": "is lost; it was running shop:web_1, shop:web_2", "why": ""}
    with serving(Stub(get_history=[LOST, lost]), tmp_path) as conf:
        for about in ("shop:web_1", "shop:*", "shop:web", "gamma"):
            InterleavedHistory(conf, timedelta(hours=1), printed.append, [about]).before(math.inf)
    assert printed == [line(READ | lost | {"date_ms": READ["date_ms"]})] * 2


def test_only_events_are_shown_when_the_history_is_unavailable(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(get_history=refused("UNKNOWN_METHOD", "get_history")), tmp_path) as conf:
        InterleavedHistory(conf, timedelta(hours=1), print).before(math.inf)
    assert "showing only process events" in capsys.readouterr().err


def test_incidents_are_printed_by_default_and_filtered_by_the_names_involved(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    back = {"date_ms": LOST["date_ms"], "who": "beta", "what": "is back", "why": "", "names": []}
    loss = back | {"what": "stopped responding", "why": "a reason", "names": ["web:db"]}
    with serving(Stub(get_incidents=[loss, back]), tmp_path) as conf:
        history(conf=conf)
        lines = capsys.readouterr().out.splitlines()
        assert lines == [
            "2026-01-31 14:00:00  beta stopped responding",
            "                       a reason",
            "2026-01-31 14:00:00  beta is back",
        ]

        history(["web:db"], conf=conf)
        assert capsys.readouterr().out.splitlines() == lines[:2]


def test_every_entry_is_listed_if_the_incidents_are_unavailable(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(get_history=[LOST], get_incidents=refused("FAILED", "the disk hangs"))
    with serving(stub, tmp_path) as conf:
        history(conf=conf)

    printed = capsys.readouterr()
    assert printed.out == f"{line(READ)}\n"
    assert "listing every entry" in printed.err
