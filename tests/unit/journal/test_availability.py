"""The time that applications spend in each health status, and the time without data."""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from supvisors.agent.handlers import CommandContext, CommandRejectedError, perform
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import ApplicationState, ApplicationStatus
from supvisors.journal import Journal
from supvisors.journal.availability import PERIOD_MS, Availability, Durations
from tests.support.agent.contexts import context_for
from tests.support.core.stage import stage
from tests.support.journal.harness import JournalHarness

START_MS = 1000 * PERIOD_MS
DAY_MS = 86_400_000


def watching(journal: Journal | None, now_ms: int, valid_ms: int = 3 * DAY_MS) -> Availability:
    """Return a record in which shop is RUNNING and Healthy from `now_ms` on."""
    record = Availability(journal)
    record.track(Publish(ApplicationStatus("shop", ApplicationState.RUNNING)))
    record.tick(now_ms, valid_ms)
    record.observe(now_ms, {"shop": "Healthy"})
    return record


def with_data(record: Availability, now_ms: int) -> dict[int, Durations]:
    periods = record.of("shop", now_ms)
    assert periods is not None
    assert len(periods) == 48
    return {start_ms: each for start_ms, each in periods.items() if any(each)}


def test_an_outage_is_split_between_the_periods_that_it_touches() -> None:
    record = watching(None, START_MS - 5000)
    record.observe(START_MS - 2000, {"shop": "Down"})
    record.observe(START_MS + 1000, {"shop": "Degraded"})
    assert with_data(record, START_MS + 1500) == {
        START_MS - PERIOD_MS: Durations(healthy_ms=3000, down_ms=2000),
        START_MS: Durations(down_ms=1000, degraded_ms=500),
    }


def test_a_stopped_application_counts_as_stopped_only_while_it_is_healthy() -> None:
    record = watching(None, START_MS)
    record.track(Publish(ApplicationStatus("shop", ApplicationState.STOPPED)))
    record.observe(START_MS, {"shop": "Healthy"})
    record.observe(START_MS + 100, {"shop": "Down"})
    assert with_data(record, START_MS + 130) == {START_MS: Durations(stopped_ms=100, down_ms=30)}


def test_there_is_no_data_while_the_agent_is_suspended_or_the_health_is_unknown() -> None:
    record = watching(None, START_MS, valid_ms=1000)
    record.tick(START_MS + 60_000, 1000)
    record.observe(START_MS + 60_200, {})
    assert with_data(record, START_MS + 60_900) == {START_MS: Durations(healthy_ms=1200)}


def test_durations_survive_a_restart_but_the_downtime_has_no_data(tmp_path: Path) -> None:
    for began_ms in (START_MS, START_MS + 50_000):
        harness = JournalHarness(tmp_path)
        watching(harness.journal, began_ms).save(began_ms + 700)
        harness.close()
    harness = JournalHarness(tmp_path)
    found = with_data(Availability(harness.journal), START_MS + 90_000)
    harness.close()
    assert found == {START_MS: Durations(healthy_ms=1400)}


def test_old_periods_are_deleted_and_a_damaged_one_has_no_data(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    record = watching(harness.journal, START_MS)
    record.save(START_MS + 1)
    harness.close()
    harness = JournalHarness(tmp_path)
    later_ms = START_MS + 2 * DAY_MS
    watching(harness.journal, later_ms - 10).save(later_ms + 20)
    harness.close()
    with closing(sqlite3.connect(Path(harness.journal.directory, "events.db"))) as db, db:
        assert db.execute("SELECT count(*) FROM availability").fetchone() == (2,)
        db.execute("UPDATE availability SET data = '{\"shop\": [-1]}' WHERE start = ?", [later_ms])
    harness = JournalHarness(tmp_path)
    found = with_data(Availability(harness.journal), later_ms + 20)
    harness.close()
    assert found == {later_ms - PERIOD_MS: Durations(healthy_ms=10)}


def test_percentage_is_rounded_down_and_leaves_out_stopped_and_unknown_time() -> None:
    began_ms = time.time_ns() // 1_000_000 - DAY_MS // 2
    record = watching(None, began_ms)
    record.track(Publish(ApplicationStatus("idle", ApplicationState.STOPPED)))
    record.observe(began_ms + 999_999, {"shop": "Down", "idle": "Healthy"})
    record.observe(began_ms + 1_000_000, {"idle": "Healthy"})
    context: CommandContext = replace(context_for(stage().core.view()), availability=record.of)
    shop: Any = perform(context, "get_availability", ["shop"])
    idle: Any = perform(context, "get_availability", ["idle"])
    assert (shop["percent"], "percent" in idle) == (99.99, False)
    total = shop["total"]
    assert total["unknown_ms"] == total["end_ms"] - total["start_ms"] - 1_000_000
    assert total["unknown_ms"] == sum(each["unknown_ms"] for each in shop["periods"])
    with pytest.raises(CommandRejectedError, match="no record of an application named 'shoe'"):
        perform(context, "get_availability", ["shoe"])
