"""The history lists crashes, and a crash loop is one entry with a count."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from supvisors.core.protocol.outputs import LogEntry, Publish
from supvisors.domain.model import ProcessEvent, ProcessFacts, ProcessState
from supvisors.journal import HISTORY_ENTRIES_MAX
from supvisors.journal.system_history import SystemHistory
from tests.support.journal.harness import JournalHarness


def ended(
    name: str = "web",
    host: str = "beta",
    state: ProcessState = ProcessState.EXITED,
    cause: str = "crash",
    run_time_ms: int = 2000,
    age_s: int = 0,
    reason: str = "it was killed by signal 9",
) -> Publish:
    now_s = time.time_ns() // 1_000_000_000 - age_s
    facts = ProcessFacts(None, 9, run_time_ms, reason=reason, cause=cause)
    return Publish(ProcessEvent("shop", name, state, True, now_s, 0, host), (host, "b", 1), facts)


def lines(history: SystemHistory) -> list[str]:
    return sorted(f"{each.who} {each.what}" for each in history.since(0))


def test_crash_is_listed_with_its_host_and_signal() -> None:
    history = SystemHistory(None)
    history.add_crash(ended())
    history.add_crash(ended(host="gamma", state=ProcessState.BACKOFF))
    history.add_crash(ended(host="gamma", state=ProcessState.FATAL))
    assert lines(history) == ["shop:web crashed on beta", "shop:web crashed on gamma"]
    assert history.since(0)[0].why == "it was killed by signal 9"


def test_completion_and_requested_stop_are_not_listed() -> None:
    history = SystemHistory(None)
    history.add_crash(ended(cause="completed"))
    history.add_crash(ended(state=ProcessState.STOPPED, cause="operator"))
    assert lines(history) == []


def test_crash_loop_keeps_its_first_cause() -> None:
    history = SystemHistory(None)
    history.add_crash(ended())
    for _ in range(3):
        history.add_crash(ended(reason="it exited with code 1"))
    assert [each.why for each in history.since(0)] == ["the first time, it was killed by signal 9"]


@pytest.mark.parametrize(
    "healthy",
    [
        ended(state=ProcessState.STOPPED, cause="update", run_time_ms=600_000),
        ended(cause="completed"),
    ],
)
def test_healthy_run_ends_a_crash_loop(healthy: Publish) -> None:
    history = SystemHistory(None)
    history.add_crash(ended(age_s=900))
    history.add_crash(healthy)
    history.add_crash(ended(reason="it exited with code 1"))
    assert [each.crashes for each in history.since(0)] == [1, 1]


def test_crash_loop_stays_one_entry_across_agent_restarts(tmp_path: Path) -> None:
    for _ in range(3):
        harness = JournalHarness(tmp_path)
        history = SystemHistory(harness.journal)
        for _ in range(HISTORY_ENTRIES_MAX):
            history.add_crash(ended())
        harness.close()
    harness = JournalHarness(tmp_path)
    assert len(harness.journal.history) == 1
    assert lines(SystemHistory(harness.journal)) == ["shop:web crashed 15000 times on beta"]
    harness.close()


@pytest.mark.parametrize(
    ("hours", "run_time_ms", "counts"),
    [(1, 2000, [2]), (0, 600_000, [1, 1]), (48, 2000, [1, 1])],
)
def test_crash_after_a_pause_begins_a_new_entry_only_if_the_program_had_worked(
    monkeypatch: pytest.MonkeyPatch, hours: int, run_time_ms: int, counts: list[int]
) -> None:
    history = SystemHistory(None)
    history.add_crash(ended())
    later_ms = time.time_ns() // 1_000_000 + hours * 3_600_000 + 1
    monkeypatch.setattr(time, "time_ns", lambda: later_ms * 1_000_000)
    history.add_crash(ended(run_time_ms=run_time_ms))
    assert [each.crashes for each in history.since(0)] == counts
    assert len(history.since(later_ms)) == 1, "an entry has the time of its latest crash"


@pytest.mark.slow
def test_crashes_of_many_programs_evict_no_other_entries(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    history = SystemHistory(harness.journal)
    history.add(LogEntry("", (("master", "alpha"),), code="master_changed"))
    harness.close()
    for first in (0, HISTORY_ENTRIES_MAX):
        harness = JournalHarness(tmp_path)
        history = SystemHistory(harness.journal)
        for number in range(first, first + HISTORY_ENTRIES_MAX):
            history.add_crash(ended(str(number)))
        harness.close()
    harness = JournalHarness(tmp_path)
    for found in (history.since(0), harness.journal.history):
        assert len(found) == HISTORY_ENTRIES_MAX + 1
        assert found[0].kind == "master"
    harness.close()


def test_crash_that_is_fetched_late_has_the_time_at_which_it_happened() -> None:
    history = SystemHistory(None)
    history.add_crash(ended(age_s=600))
    (entry,) = history.since(0)
    assert 599 < time.time() - entry.t_ms / 1000 < 660
