"""The plugin's files in `state_dir`. An invalid file counts as empty, and is logged."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path
from typing import Any

import pytest
from supervisor.options import ServerOptions

from supvisors.daemon.log import Log
from supvisors.domain.runs import Instruction, Instructions
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop import child_process
from supvisors.plugin.recovery.run_files import RunFiles
from supvisors.storage.saved_records import SavedRecords
from supvisors.supervision import event_marker
from tests.support.intruder import NOBODY
from tests.support.live.harness import wait_for

OWN = os.geteuid()


def write(path: Path, content: Any) -> None:
    path.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())


def files_in(directory: object, logger: Any, uid: int = OWN) -> RunFiles:
    guard = Guard()
    guard.log_to(logger)
    files = RunFiles(guard)
    files.open(ServerOptions(), str(directory), uid)
    return files


def test_reads_the_instructions_that_the_agent_has_saved(tmp_path: Path, logger: Any) -> None:
    saved = Instructions(9, False, (Instruction("g:*", assigned_to="beta", is_managed=True),))
    registers = SavedRecords(str(tmp_path), Log())
    registers.save_instructions(saved)
    wait_for((tmp_path / "instructions.json").exists)
    assert files_in(tmp_path, logger).instructions() == saved
    assert logger.getvalue() == b""


DAMAGED: dict[str, Any] = {
    "empty": b"",
    "cut": b'{"v": 1, "records": [{"kind": "proc',
    "no text": b"\xff\xfe",
    "deep": b"[" * 100_000,
    "a number": 1,
    "an invalid version": {"v": 0, "records": [{"programs": []}]},
    "no version": {"records": []},
    "no list": {"v": 1, "records": {"g:n": "stopped"}},
    "no records": {"v": 1},
    "no objects": {"v": 1, "records": ["g:n"]},
}


@pytest.mark.parametrize("name", ["instructions", "ended_runs"])
@pytest.mark.parametrize("damage", DAMAGED)
def test_a_damaged_file_is_empty_and_logged(
    tmp_path: Path, logger: Any, damage: str, name: str
) -> None:
    content = DAMAGED[damage]
    if isinstance(content, dict):
        content = {key.replace("records", name): value for key, value in content.items()}
    write(tmp_path / f"{name}.json", content)
    files = files_in(tmp_path, logger)
    assert (files.instructions(), files.take_ended_runs()) == (Instructions(), [])
    assert f"ERRO supvisors: cannot read {tmp_path}/{name}.json" in logger.getvalue().decode()


def test_a_pipe_in_place_of_a_file_does_not_block(tmp_path: Path, logger: Any) -> None:
    os.mkfifo(tmp_path / "instructions.json")
    files_in(tmp_path, logger).instructions()
    assert b"not a regular file" in logger.getvalue()


@pytest.mark.parametrize("state_dir", ["", "relative", "/nothing/there"])
def test_a_missing_directory_is_no_error(logger: Any, state_dir: str) -> None:
    assert files_in(state_dir, logger).instructions() == Instructions()
    assert logger.getvalue() == b""


@pytest.mark.needs("root")
def test_a_file_of_another_user_is_ignored(tmp_path: Path, logger: Any) -> None:
    """Otherwise that user could add arguments to a program of root."""
    path = tmp_path / "instructions.json"
    write(path, {"v": 1, "instructions": [{"programs": [{"namespec": "g:n", "arguments": "-x"}]}]})
    os.chown(path, NOBODY.pw_uid, -1)
    assert files_in(tmp_path, logger).instructions() == Instructions()
    assert b"writable by another user" in logger.getvalue()
    assert files_in(tmp_path, logger, NOBODY.pw_uid).instructions().programs[0].arguments == "-x"


@pytest.mark.forks
def test_marker_of_an_orderly_shutdown_is_valid_for_one_start(tmp_path: Path, logger: Any) -> None:
    event_marker.mark_open(str(tmp_path))
    event_marker.mark_complete(str(tmp_path))
    assert files_in(tmp_path, logger).open_event_marker()
    assert not files_in(tmp_path, logger).open_event_marker()


@pytest.mark.forks
def test_no_events_count_as_lost_at_a_first_start(tmp_path: Path, logger: Any) -> None:
    assert files_in(tmp_path / "new", logger).open_event_marker()
    (tmp_path / "empty").mkdir(mode=0o700)
    assert files_in(tmp_path / "empty", logger).open_event_marker()


@pytest.mark.forks
def test_events_count_as_lost_without_a_usable_state_dir(logger: Any) -> None:
    assert not files_in("none", logger).open_event_marker()
    assert not files_in("/dev/null", logger).open_event_marker()


@pytest.mark.forks
def test_supervisord_starts_and_announces_a_loss_if_the_disk_of_the_marker_hangs(
    tmp_path: Path, logger: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(child_process, "WAIT_TIMEOUT_S", 0.05)
    monkeypatch.setattr(os, "fsync", lambda _fd: signal.pause())
    options = ServerOptions()
    files = files_in(tmp_path, logger)
    files.open(options, str(tmp_path), OWN)
    assert not files.open_event_marker()
    (child,) = options.pidhistory
    assert os.waitpid(child, 0)[1] == signal.SIGKILL
