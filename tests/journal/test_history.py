"""What happened to the system: notes of the core as words, over restarts, bounded."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.core.outputs import Fact, LogEntry
from supvisors.journal import HISTORY_ENTRIES_MAX
from supvisors.journal.system_history import SystemHistory
from tests.journal.harness import ControlSocket


def note(reason: str, **facts: Fact) -> LogEntry:
    return LogEntry(reason, tuple(facts.items()))


def told(history: SystemHistory) -> list[tuple[str, str, str]]:
    return [(each.who, each.what, each.why) for each in history.since(0)]


@pytest.mark.parametrize(
    ("of_the_core", "line"),
    [
        (
            note(
                "host state changed",
                **{"address": "b", "from": "RUNNING", "to": "SILENT"},
                because="no beat",
            ),
            ("b", "RUNNING → SILENT", "no beat"),
        ),
        (note("master changed", master="b", epoch=2), ("b", "became the master", "")),
        (note("master changed", master=None, epoch=2), ("", "there is no master", "")),
        (
            note(
                "desired state received",
                name="shop:db",
                wanted="stopped",
                why="an operator",
                by="a",
            ),
            ("shop:db", "stopped", "an operator, reported by a"),
        ),
        (
            note(
                "desired state received", name="shop:db", wanted="auto", why="an operator", by="a"
            ),
            ("shop:db", "is controlled by its rules again", "an operator, reported by a"),
        ),
        (
            note("desired state received", name="beta", wanted="auto", why="an operator", by="a"),
            ("beta", "is no longer drained", "an operator, reported by a"),
        ),
        (
            note("a plan has failed", who="shop", verb="start", why="", text="no host"),
            ("shop", "start has failed", "no host"),
        ),
    ],
)
def test_a_note_reads_as_a_happening(of_the_core: LogEntry, line: tuple[str, str, str]) -> None:
    history = SystemHistory(None)
    history.take(of_the_core)
    history.take(note("process list loaded", address="b"))
    assert told(history) == [line]


def test_a_declared_loss_has_its_own_kind() -> None:
    history = SystemHistory(None)
    history.take(note("a host's agent restarted", address="a"))
    history.take(note("host lost", address="b", processes="shop:db"))
    assert [(each.kind, each.who) for each in history.since(0)] == [("address", "a"), ("loss", "b")]


def test_failures_are_marked_and_stay_marked_after_a_restart(tmp_path: Path) -> None:
    desk = ControlSocket(tmp_path)
    history = SystemHistory(desk.journal)
    for before, after in (("RUNNING", "SILENT"), ("SILENT", "CHECKING")):
        change = {"address": "b", "from": before, "to": after, "because": ""}
        history.take(note("host state changed", **change))
    history.take(note("conflict detected", process="shop:db"))
    history.take(note("conflict resolved", process="shop:db"))
    desk.close()
    desk = ControlSocket(tmp_path)
    found = [(each.kind, each.is_failure) for each in SystemHistory(desk.journal).since(0)]
    assert found == [("address", True), ("address", False), ("conflict", True), ("conflict", False)]
    desk.close()


def test_acquiring_the_lease_is_not_reported_as_a_missing_master() -> None:
    history = SystemHistory(None)
    history.take(note("master lease acquired", token=7))
    (entry,) = history.since(0)
    assert ("lease" in entry.what, entry.is_failure) == (True, False)


def test_it_outlives_the_agent(tmp_path: Path) -> None:
    desk = ControlSocket(tmp_path)
    history = SystemHistory(desk.journal)
    for name in ("a", "b"):
        history.take(note("master changed", master=name))
    desk.close()
    desk = ControlSocket(tmp_path)
    history = SystemHistory(desk.journal)
    history.take(note("master changed", master="c"))
    assert told(history) == [
        ("a", "became the master", ""),
        ("b", "became the master", ""),
        ("c", "became the master", ""),
    ]
    desk.close()


def test_it_is_bounded(tmp_path: Path) -> None:
    desk = ControlSocket(tmp_path)
    history = SystemHistory(desk.journal)
    for number in range(HISTORY_ENTRIES_MAX + 10):
        history.take(note("master changed", master=str(number)))
    assert len(told(history)) == HISTORY_ENTRIES_MAX
    desk.close()
    desk = ControlSocket(tmp_path)
    found = told(SystemHistory(desk.journal))
    assert (len(found), found[-1][0]) == (HISTORY_ENTRIES_MAX, str(HISTORY_ENTRIES_MAX + 9))
    desk.close()


def test_it_begins_when_asked_to() -> None:
    history = SystemHistory(None)
    history.take(note("master changed", master="a"))
    (happening,) = history.since(0)
    assert history.since(happening.t_ms) == [happening]
    assert history.since(happening.t_ms + 1) == []
