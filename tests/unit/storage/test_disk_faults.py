"""Each file that the agent or the HTTP server writes is retried until the disk accepts it."""

from __future__ import annotations

import asyncio
import errno
import os
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import zmq

from supvisors.agent.handlers import CommandRejectedError
from supvisors.agent.stored_rules.rules_source import RulesSource
from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq import engine as engine_module
from supvisors.bus.zmq.engine import ZmqEngine
from supvisors.core.protocol.messages import Fence, RosterEntry
from supvisors.core.protocol.records import NO_STORED_RULES
from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import MappedPosition
from supvisors.daemon.position_file import PositionFile
from supvisors.journal import HistoryEntry, Journal, pending_journal, write_buffer
from supvisors.journal import journal as journal_module
from supvisors.journal.pending_journal import OPEN_ERRORS, PendingJournal
from supvisors.keys import KeyStore
from supvisors.keys.pairs import new_pair
from supvisors.publisher.service import EventService
from supvisors.rules import parse_rules
from supvisors.storage import background_save
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.record_file import FENCES, StateFile
from supvisors.web.hooks import store as store_module
from supvisors.web.hooks.store import HookStore
from tests.support.disks import Disk, hanging, mounted_disk
from tests.support.journal.harness import LARGE, JournalHarness, RecordingLog, now_ms, sources
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.ports import internal_port
from tests.support.publisher.synchronised import Source
from tests.support.settings import parse

pytestmark = pytest.mark.needs("mount")

FENCED = (Fence("beta", 1, True, "alpha"),)
UNFENCED = (Fence("beta", 2, False, "alpha"),)
IDENTITY = "0123456789abcdef"


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Disk]:
    for module in (background_save, journal_module, pending_journal):
        monkeypatch.setattr(module, "RETRY_S", 0.01)
    monkeypatch.setattr(background_save, "PATIENCE_S", TIMEOUT_S)
    with mounted_disk(tmp_path / "disk", size_mb=2) as mounted:
        yield mounted


@pytest.fixture(params=["fill", "make_read_only"])
def bad_disk(disk: Disk, request: pytest.FixtureRequest) -> Disk:
    getattr(disk, request.param)()
    return disk


async def _until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(TIMEOUT_S):
        while not condition():
            await asyncio.sleep(0.01)


def test_latest_records_are_saved_when_the_disk_recovers(bad_disk: Disk) -> None:
    log = RecordingLog()
    saver = BackgroundSaver(str(bad_disk.path), FENCES, log)
    saver.save(FENCED)
    saver.save(UNFENCED)
    assert saver.warnings()[0].code == "state_file_error"
    bad_disk.repair()
    wait_for(lambda: not saver.warnings(), "the warning ends")
    assert StateFile(str(bad_disk.path), FENCES).load() == UNFENCED
    assert sum("cannot be written" in line for line in log.lines) == 1


def test_records_are_saved_at_exit_if_space_was_just_freed(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(background_save, "RETRY_S", 3600.0)
    disk.fill()
    saver = BackgroundSaver(str(disk.path), FENCES, Log())
    saver.save(FENCED)
    disk.repair()
    saver.close()
    assert StateFile(str(disk.path), FENCES).load() == FENCED


def test_position_file_is_written_on_retry_after_the_disk_recovers(bad_disk: Disk) -> None:
    path = str(bad_disk.path / "mark")
    with closing(PositionFile(path)) as mark:
        mark.write(IDENTITY, 7)
        assert mark.error is not None
        bad_disk.repair()
        mark.retry()
        assert PositionFile(path).read() == (IDENTITY, 7)


def test_a_mapped_position_on_a_full_disk_does_not_cause_sigbus(disk: Disk) -> None:
    with closing(MappedPosition(str(disk.path / "early"))) as early:
        disk.fill()
        with closing(MappedPosition(str(disk.path / "late"))) as late:
            for position in (early, late):
                position.write(IDENTITY, 7)
                assert position.read() == (IDENTITY, 7)


def test_journal_warns_and_recovers_if_the_disk_is_full_at_its_first_event(disk: Disk) -> None:
    with closing(JournalHarness(disk.path)) as harness:
        disk.fill()
        harness.add(1)
        harness.until(harness.journal.warnings)
        disk.repair()
        harness.settle()


def test_journal_warning_clears_on_disk_recovery_if_only_history_entries_were_pending(
    disk: Disk,
) -> None:
    with closing(JournalHarness(disk.path)) as harness:
        disk.fill()
        harness.journal.add_history(HistoryEntry(now_ms(), "master", "alpha", "leads", ""))
        harness.until(harness.journal.warnings)
        disk.repair()
        harness.until(lambda: not harness.journal.warnings())


def test_a_journal_that_fails_to_open_leaks_no_descriptor(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The database opens, and the second spool file does not.
    monkeypatch.setattr("supvisors.journal.spool.NAMES", ("spool.0", "missing/spool.1"))
    with pytest.raises(FileNotFoundError) as caught:
        JournalHarness(disk.path)
    assert caught.traceback  # it keeps the objects alive
    links = [path.resolve() for path in Path("/proc/self/fd").iterdir()]
    assert [link for link in links if link.is_relative_to(disk.path)] == []


def _events_without_a_journal_yet(directory: Path) -> EventService:
    deliver = asyncio.get_running_loop().call_soon_threadsafe

    def open_journal() -> Journal:
        return Journal(str(directory), LARGE, RecordingLog(), deliver)

    with pytest.raises(OPEN_ERRORS) as caught:
        open_journal()
    pending = PendingJournal(str(directory), open_journal, caught.value, RecordingLog(), deliver)
    return EventService([], pending, None, RecordingLog())


def test_journal_opened_after_disk_recovery_continues_with_a_gap_for_dropped_events(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(write_buffer, "COUNT_MAX", 3)
    with closing(JournalHarness(disk.path)) as before:
        before.add(1)
        identity = before.journal.safe[0]
    disk.fill()

    async def scenario() -> None:
        source = Source(number=1)
        with closing(_events_without_a_journal_yet(disk.path)) as events:
            for _ in range(5):
                source.change(events)
            assert "2 events are missing" in events.warnings()[1].title
            disk.repair()
            await _until(lambda: events.own_position == (identity, 4))
            source.change(events)
            (warning,) = map(str, events.warnings())
            assert "2 events are missing" in warning

    asyncio.run(scenario())
    with closing(JournalHarness(disk.path)) as after:
        assert sources(after.read()) == [(n, "alpha", "b1", n) for n in (1, 2, 3, 4, 7)]


def test_buffered_events_are_saved_at_exit_if_space_was_just_freed(
    bad_disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pending_journal, "RETRY_S", 3600.0)
    monkeypatch.setattr(pending_journal, "CLOSE_TIMEOUT_S", TIMEOUT_S)

    async def scenario() -> None:
        with closing(_events_without_a_journal_yet(bad_disk.path)) as events:
            Source().change(events)
            bad_disk.repair()

    asyncio.run(scenario())
    with closing(JournalHarness(bad_disk.path)) as after:
        assert sources(after.read()) == [(1, "alpha", "b1", 1)]


def test_hook_state_is_saved_when_the_disk_recovers(
    bad_disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_module, "SAVE_PERIOD_S", 0.01)

    async def scenario() -> None:
        store = HookStore(str(bad_disk.path), Log())
        task = asyncio.create_task(store.run())
        store.state.speaker_pid = 7
        store.changed()
        await _until(lambda: store.warnings)
        bad_disk.repair()
        await _until(lambda: not store.warnings)
        assert HookStore(str(bad_disk.path), Log()).state.speaker_pid == 7
        task.cancel()

    asyncio.run(scenario())


@asynccontextmanager
async def _engine(store: KeyStore) -> AsyncIterator[ZmqEngine]:
    context: zmq.Context[Any] = zmq.Context()
    own = Endpoint("alpha", "127.0.0.1", internal_port())
    agent = LocalAgent("one", lambda *_: None, lambda _: None)
    try:
        with closing(
            ZmqEngine(context, own, [], (store.load(), store), agent, RecordingLog())
        ) as engine:
            yield engine
    finally:
        context.destroy(linger=0)


@pytest.mark.parametrize("is_removed", [False, True])
def test_the_key_of_an_added_or_removed_host_is_updated_on_retry(
    disk: Disk, monkeypatch: pytest.MonkeyPatch, is_removed: bool
) -> None:
    monkeypatch.setattr(engine_module, "FAREWELL_S", 0)
    monkeypatch.setattr(engine_module, "KEY_RELOAD_DELAY_S", 0)
    store = KeyStore(str(disk.path))
    store.init()
    key, _ = new_pair()
    if is_removed:
        store.add("beta", key)
    disk.make_read_only()
    entry = RosterEntry(
        "beta", 1, "127.0.0.1", internal_port(), key, time.time_ns(), "alpha", is_removed
    )

    async def scenario() -> None:
        async with _engine(store) as engine:

            def warning_text() -> str:
                engine.poll()
                return " ".join(map(str, engine.shared_warnings()))

            engine.update_roster([entry])
            await _until(lambda: os.strerror(errno.EROFS) in warning_text())
            disk.repair()
            await _until(lambda: not warning_text())

    asyncio.run(scenario())
    assert store.peers() == ({} if is_removed else {"beta": key})


def test_the_log_file_reports_how_many_lines_it_lost(
    bad_disk: Disk, capsys: pytest.CaptureFixture[str]
) -> None:
    path = bad_disk.path / "agent.log"
    with closing(Log()) as log:
        log.to_file(str(path), 1000, 1)
        for _ in range(3):
            log.write("info", "lost")
        assert log.warnings()[0].code == "log_not_written"
        bad_disk.repair()
        log.retry()
        assert log.warnings() == []
        log.write("info", "saved")
    notice, last = path.read_text().strip().splitlines()
    assert "lost_lines=3" in notice
    assert last.endswith("info saved")
    printed = capsys.readouterr()
    assert (printed.out.count("info lost"), printed.err) == (3, "")


@pytest.mark.needs("fuse")
def test_host_is_added_without_waiting_for_a_key_store_that_hangs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engine_module, "KEY_RELOAD_DELAY_S", 0)
    store = KeyStore(str(tmp_path))
    store.init()
    entry = RosterEntry("beta", 1, "127.0.0.1", internal_port(), new_pair()[0], time.time_ns())

    async def scenario() -> None:
        async with _engine(store) as engine:

            def has_key() -> bool:
                engine.poll()
                return not engine.shared_warnings()

            with hanging(tmp_path):
                engine.update_roster([entry])
                assert not has_key()
                assert engine.host_keys()
            await _until(has_key)

    asyncio.run(scenario())


@pytest.mark.needs("fuse")
def test_warnings_do_not_wait_for_a_rules_file_that_hangs(tmp_path: Path) -> None:
    path = tmp_path / "rules.xml"
    path.write_text("invalid")
    settings = parse({"address_list": "<a>127.0.0.1", "rules_file": str(path)}, identifier="a")[0]
    rules = parse_rules(b"<root/>", path.name, None)[0]
    source = RulesSource(lambda: settings, rules, replace(NO_STORED_RULES, timestamp=1))
    warnings = wait_for(lambda: list(source.file_warnings()), "the file differs")
    with hanging(tmp_path):
        assert list(source.file_warnings()) == warnings


@pytest.mark.needs("fuse")
def test_rules_file_that_hangs_fails_only_the_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("supvisors.daemon.tasks.DISK_TIMEOUT_S", 0.1, raising=False)
    path = tmp_path / "rules.xml"
    settings = parse({"address_list": "<a>127.0.0.1", "rules_file": str(path)}, identifier="a")[0]
    rules = parse_rules(b"<root/>", path.name, None)[0]
    source = RulesSource(lambda: settings, rules, NO_STORED_RULES)
    with hanging(tmp_path), pytest.raises(CommandRejectedError, match="disk does not respond"):
        asyncio.run(source.check_local_file({}))


@pytest.mark.needs("fuse")
def test_timeouts_of_the_files_on_a_hanging_disk_do_not_add_up(tmp_path: Path) -> None:
    savers = [BackgroundSaver(str(tmp_path / str(n)), FENCES, RecordingLog()) for n in range(6)]
    workers = [DiskWorker("test") for _ in range(15)]
    with hanging(tmp_path):
        began_s = time.monotonic()
        for worker in workers:
            worker.run(lambda: os.path.exists(tmp_path / "file"))
            worker.close()
        for saver in savers:
            saver.save(FENCED)
        assert time.monotonic() - began_s < 2.5  # either kind alone would add up to 3 s
    wait_for(lambda: all(saver.is_saved for saver in savers), "the records are saved")
