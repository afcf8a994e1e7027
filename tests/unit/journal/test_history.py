"""The cluster history, which is built from the core's log entries and survives restarts."""

from __future__ import annotations

import ast
import time
from pathlib import Path

import pytest

import supvisors
from supvisors.core.protocol.outputs import LogEntry, LogValue, Publish
from supvisors.domain.model import SupvisorsState, SupvisorsStatus
from supvisors.journal import HISTORY_ENTRIES_MAX, HistoryEntry
from supvisors.journal.system_history import REPEAT_GAP_MS, REPEATS_MAX, TEMPLATES, SystemHistory
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import of
from tests.support.journal.harness import JournalHarness


def note(code: str, **facts: LogValue) -> LogEntry:
    return LogEntry("any wording", tuple(facts.items()), code=code)


def entries(history: SystemHistory) -> list[tuple[str, str, str]]:
    return [(each.who, each.what, each.why) for each in history.since(0)]


@pytest.mark.parametrize(
    ("of_the_core", "line"),
    [
        (
            note(
                "host_state_changed",
                **{"address": "b", "from": "RUNNING", "to": "SILENT"},
                because="no beat",
            ),
            ("b", "RUNNING → SILENT", "no beat"),
        ),
        (note("master_changed", master="b", epoch=2), ("b", "became the master", "")),
        (note("master_changed", master=None, epoch=2), ("", "there is no master", "")),
        (
            note(
                "intent_received",
                name="shop:db",
                wanted="stopped",
                why="an operator",
                by="a",
            ),
            ("shop:db", "stopped, reported by a", "an operator"),
        ),
        (
            note("intent_received", name="shop:db", wanted="auto", why="an operator", by="a"),
            ("shop:db", "is controlled by its rules again, reported by a", "an operator"),
        ),
        (
            note("intent_received", name="beta", wanted="auto", why="an operator", by="a"),
            ("beta", "is no longer drained, reported by a", "an operator"),
        ),
        (
            note("plan_failed", who="shop", verb="start", why="", text="no host"),
            ("shop", "start has failed", "no host"),
        ),
    ],
)
def test_log_entry_is_converted_to_a_history_entry(
    of_the_core: LogEntry, line: tuple[str, str, str]
) -> None:
    history = SystemHistory(None)
    history.add(of_the_core)
    history.add(LogEntry("host lost", (("address", "b"), ("processes", ""))))
    assert entries(history) == [line]


def test_host_lost_log_entry_becomes_a_history_entry_of_kind_loss() -> None:
    history = SystemHistory(None)
    history.add(note("agent_restarted", address="a"))
    history.add(note("host_lost", address="b", processes="shop:db"))
    assert [(each.kind, each.who) for each in history.since(0)] == [("address", "a"), ("loss", "b")]


def test_failures_are_marked_and_stay_marked_after_a_restart(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    for before, after in (("RUNNING", "SILENT"), ("SILENT", "CHECKING")):
        change = {"address": "b", "from": before, "to": after, "because": ""}
        history.add(note("host_state_changed", **change))
    history.add(note("conflict_detected", process="shop:db"))
    history.add(note("conflict_resolved", process="shop:db"))
    harness.close()
    harness = JournalHarness(tmp_path)
    found = [(each.kind, each.is_failure) for each in SystemHistory(harness.journal).since(0)]
    assert found == [("address", True), ("address", False), ("conflict", True), ("conflict", False)]
    harness.close()


@pytest.mark.parametrize("is_opened_late", [False, True])
def test_result_of_an_update_is_listed_once_at_its_own_time(
    tmp_path: Path, is_opened_late: bool
) -> None:
    ended_ms = (int(time.time()) - 60) * 1000
    result = note("update_failed", text="Update 1 failed", why="", first_ms=ended_ms)
    for _ in range(3):
        harness = JournalHarness(tmp_path)
        history = SystemHistory(None if is_opened_late else harness.journal)
        history.add(result)
        history.add(result)
        if is_opened_late:
            history.attach(harness.journal)
        assert [(each.t_ms, each.is_failure) for each in history.since(0)] == [(ended_ms, True)]
        harness.close()


def test_acquiring_the_lease_is_not_reported_as_a_missing_master() -> None:
    history = SystemHistory(None)
    history.add(note("lease_acquired", token=7))
    (entry,) = history.since(0)
    assert ("lease" in entry.what, entry.is_failure) == (True, False)


def test_the_entries_of_a_command_keep_its_id_and_targets_after_a_restart(tmp_path: Path) -> None:
    cluster = ManagedCluster(ranks(db=1, web=1))
    cluster.execute_all()
    cluster.forget()
    for action, name in (("stop_process", "shop:db"), ("restart_application", "shop")):
        cluster.ask_master(action, name)
        cluster.execute_all()

    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    for each in of(LogEntry, cluster.outputs):
        history.add(each)
    harness.close()
    harness = JournalHarness(tmp_path)
    stored = SystemHistory(harness.journal).since(0)
    harness.close()

    assert stored == history.since(0)
    stop = [(each.code, each.targets) for each in stored if each.command == stored[0].command]
    assert stop == [(code, "shop:db") for code in ("intent_received", "plan_began", "plan_ended")]
    assert (stored[-1].code, stored[-1].targets) == ("plan_ended", "shop")
    assert len({each.command for each in stored}) == 2


def test_history_survives_an_agent_restart(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    for name in ("a", "b"):
        history.add(note("master_changed", master=name))
    harness.close()
    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    history.add(note("master_changed", master="c"))
    assert entries(history) == [
        ("a", "became the master", ""),
        ("b", "became the master", ""),
        ("c", "became the master", ""),
    ]
    harness.close()


def test_history_keeps_only_the_newest_entries(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    for number in range(HISTORY_ENTRIES_MAX + 10):
        history.add(note("master_changed", master=str(number)))
    assert len(entries(history)) == HISTORY_ENTRIES_MAX
    harness.close()
    harness = JournalHarness(tmp_path)
    found = entries(SystemHistory(harness.journal))
    assert (len(found), found[-1][0]) == (HISTORY_ENTRIES_MAX, str(HISTORY_ENTRIES_MAX + 9))
    harness.close()


def test_since_excludes_earlier_entries() -> None:
    history = SystemHistory(None)
    history.add(note("master_changed", master="a"))
    (entry,) = history.since(0)
    assert history.since(entry.t_ms) == [entry]
    assert history.since(entry.t_ms + 1) == []


def test_lost_processes_do_not_evict_the_other_entries(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    history.add(note("host_lost", address="b", processes="many"))
    for number in range(HISTORY_ENTRIES_MAX + 10):
        history.add(note("process_presumed_ended", process=f"a:{number}", to="FATAL", why="lost"))
    harness.close()
    harness = JournalHarness(tmp_path)
    for found in (history.since(0), SystemHistory(harness.journal).since(0)):
        assert len(found) == HISTORY_ENTRIES_MAX + 1
        assert found[0].kind == "loss"
        assert found[1][1:7] == ("process", "a:10", "FATAL", "lost", True, "process_presumed_ended")
    harness.close()


def test_a_plan_that_keeps_recurring_is_listed_only_a_few_times(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    history = SystemHistory(None)
    restart = note("plan_began", who="shop", verb="stop", why="shop:web failed")
    for _ in range(HISTORY_ENTRIES_MAX):
        history.add(restart)
    assert len(entries(history)) == REPEATS_MAX
    assert "further repeats are not listed" in entries(history)[-1][1]

    history.add(note("plan_began", who="mail", verb="stop", why=""))
    history.add(note("intent_received", name="shop", wanted="stopped", why="", by="a"))
    history.add(restart)
    latest = [what for _, what, _ in entries(history)[-3:]]
    assert latest == ["stop began", "stopped, reported by a", "stop began"]

    for _ in range(2 * REPEATS_MAX):
        history.add(restart)
    later_ns = time.time_ns() + REPEAT_GAP_MS * 1_000_000
    monkeypatch.setattr(time, "time_ns", lambda: later_ns)
    history.add(restart)
    assert entries(history)[-1][1] == "stop began"


def test_code_is_stored_with_its_entry() -> None:
    history = SystemHistory(None)
    history.add(note("host_lost", address="b", processes="shop:db"))
    (entry,) = history.since(0)
    assert (entry.code, HistoryEntry.from_row(*entry.row())) == ("host_lost", entry)


def test_structured_fields_are_stored() -> None:
    history = SystemHistory(None)
    facts = ("address", "b"), ("from", "RUNNING"), ("to", "SILENT"), ("because", "")
    unlogged = ("cause", "inactive"), ("first_ms", 7)
    history.add(LogEntry("", facts, code="host_state_changed", unlogged=unlogged))
    (entry,) = history.since(0)
    assert (entry.address, entry.state, entry.cause, entry.first_ms) == (
        "b",
        "SILENT",
        "inactive",
        7,
    )
    assert HistoryEntry.from_row(*entry.row()) == entry


def history_in(*states: SupvisorsState) -> SystemHistory:
    """Return an empty history of a cluster that has gone through these states."""
    history = SystemHistory(None)
    for state in states:
        history.track(Publish(SupvisorsStatus(state)))
    return history


def test_wait_for_the_first_start_is_no_outage() -> None:
    history = history_in(SupvisorsState.INITIALIZATION, SupvisorsState.DEPLOYMENT)
    history.add_outages(1000, {"shop": "Down"})
    history.track(Publish(SupvisorsStatus(SupvisorsState.OPERATION)))
    history.add_outages(2000, {"shop": "Healthy"})
    assert history.since(0) == []


def test_wait_for_the_starts_of_a_new_master_is_an_outage() -> None:
    history = history_in(SupvisorsState.OPERATION, SupvisorsState.DEPLOYMENT)
    history.add_outages(1000, {"shop": "Down"})
    history.add_outages(2000, {"shop": "Healthy"})
    assert [(each.first_ms, each.t_ms) for each in history.since(0)] == [(1000, 2000)]


def test_outage_ends_only_when_another_status_is_observed() -> None:
    history = history_in(SupvisorsState.OPERATION)
    history.add_outages(1000, {"shop": "Down", "removed": "Down", "replicated": "Degraded"})
    history.add_outages(2000, {})
    history.add_outages(3000, {"shop": "Down", "replicated": "Healthy"})
    history.add_outages(4000, {"shop": "Degraded"})
    assert [(e.who, e.first_ms, e.t_ms) for e in history.since(0)] == [("shop", 1000, 4000)]


def test_outage_lasts_until_the_started_service_is_ready() -> None:
    history = history_in(SupvisorsState.OPERATION)
    for second, level in enumerate(["Progressing", "Down", "Progressing", "Healthy"]):
        history.add_outages(1000 * second, {"shop": level})
    assert [(each.first_ms, each.t_ms) for each in history.since(0)] == [(1000, 3000)]


def test_outage_of_a_degraded_application_lasts_while_its_programs_are_being_started() -> None:
    history = history_in(SupvisorsState.OPERATION)
    history.add_outages(1000, {"shop": "Down", "blog": "Degraded"})
    history.add_outages(2000, {"shop": "Degraded", "blog": "Degraded"}, ["shop:web", "blog:web"])
    history.add_outages(3000, {"shop": "Degraded", "blog": "Degraded"})
    assert [(e.who, e.first_ms, e.t_ms) for e in history.since(0)] == [("shop", 1000, 3000)]


def test_outages_of_a_crash_loop_do_not_fill_the_history() -> None:
    history = history_in(SupvisorsState.OPERATION)
    for second, level in enumerate(["Down", "Degraded"] * 100):
        history.add_outages(1000 * second, {"shop": level})
    assert len(history.since(0)) == REPEATS_MAX


@pytest.mark.slow
def test_the_codes_that_are_logged_are_exactly_those_with_a_template() -> None:
    root = Path(supvisors.__file__).parent
    values = []
    for path in (*root.glob("core/**/*.py"), *root.glob("agent/**/*.py")):
        for node in ast.walk(ast.parse(path.read_text())):
            match node:
                case ast.Assign([ast.Name("code")], value):
                    values.append(value)
                case ast.Call(ast.Name("LogEntry") | ast.Attribute(attr="note" | "_note")):
                    values += (each.value for each in node.keywords if each.arg == "code")
    parts = (part for value in values for part in ast.walk(value))
    assert {part.value for part in parts if isinstance(part, ast.Constant)} == TEMPLATES.keys()
