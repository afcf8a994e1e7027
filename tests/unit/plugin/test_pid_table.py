"""The PID table reaches the next run of the same supervisord, and other users cannot touch it."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.plugin.guard import Guard
from supvisors.plugin.recovery.pid_table import PidTable
from supvisors.supervision import pid_table_files
from supvisors.supervision.instance import Instance, pid_namespace
from supvisors.supervision.pid_table import PidEntry, boot_id, start_time, survivors
from tests.support.intruder import NOBODY

PID = os.getpid()
#: This process stands for the supervisord, and for the program that outlives it.
PROGRAM = PidEntry("shop", "web", PID, start_time(PID) or 0)
RUNNING = Instance(
    ["/a.conf"], ["/a.pid"], ["/a.sock"], PID, PROGRAM.started, boot_id(), pid_namespace()
)
OTHER = replace(RUNNING, conf=["/b.conf"], servers=["/b.sock"])

Open = Callable[[Instance], tuple[PidTable, tuple[PidEntry, ...]]]


@pytest.fixture
def parents(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[Path]:
    found = [tmp_path / "run", tmp_path / "shm"]
    for parent in found:
        parent.mkdir()
    monkeypatch.setattr(pid_table_files, "PARENTS", tuple(map(str, found)))
    return found


@pytest.fixture
def start(parents: list[Path]) -> Iterator[Open]:
    tables: list[PidTable] = []

    def open_table(instance: Instance) -> tuple[PidTable, tuple[PidEntry, ...]]:
        tables.append(PidTable(Guard()))
        return tables[-1], tables[-1].open(instance)

    yield open_table
    for table in tables:
        table.close(is_last=False)


def left_by_a_kill(start: Open, program: PidEntry = PROGRAM) -> Path:
    """Return the directory of a supervisord that was killed while it ran a program."""
    table, _ = start(RUNNING)
    table.change(lambda file: file.add(program))
    path = Path(table.path)
    header, _, rest = path.read_text().partition("\n")
    path.write_text(header.replace(f'"started": {PROGRAM.started}', '"started": 1') + "\n" + rest)
    path.with_name("owner.json").write_text(replace(RUNNING, started=1).to_json())
    return path.parent


@pytest.mark.parametrize(
    "successor",
    [RUNNING, replace(RUNNING, conf=["/new.conf"]), replace(RUNNING, pidfile=["/new.pid"])],
)
def test_next_supervisord_adopts_the_processes_even_if_one_of_its_paths_changed(
    start: Open, successor: Instance
) -> None:
    directory = left_by_a_kill(start)
    table, left = start(successor)
    assert left == (PROGRAM,)
    assert Path(table.secret_path).parent == directory


def test_another_supervisord_with_the_same_pid_file_leaves_the_table_alone(start: Open) -> None:
    left_by_a_kill(start)
    assert start(OTHER)[1] == ()
    assert start(RUNNING)[1] == (PROGRAM,)


def test_table_from_before_a_reboot_is_ignored_and_removed(start: Open) -> None:
    directory = left_by_a_kill(start)
    for path in directory.iterdir():
        path.write_text(path.read_text().replace(boot_id(), "earlier"))
    assert start(RUNNING)[1] == ()
    assert not directory.exists()


def test_any_supervisord_removes_a_table_whose_programs_have_exited(start: Open) -> None:
    directory = left_by_a_kill(start, replace(PROGRAM, started=1))
    start(OTHER)
    assert not directory.exists()


@pytest.mark.needs("root")
def test_table_in_a_directory_of_another_user_is_ignored(start: Open) -> None:
    os.chown(left_by_a_kill(start), NOBODY.pw_uid, -1)
    assert start(RUNNING)[1] == ()


@pytest.mark.parametrize("is_name_taken", [False, True])
def test_removed_table_is_recreated(start: Open, is_name_taken: bool) -> None:
    table, _ = start(RUNNING)
    table.change(lambda file: file.add(PROGRAM))
    directory = Path(table.path).parent
    shutil.rmtree(directory)
    if is_name_taken:
        directory.touch()
    table.repair()
    assert survivors(table.path, PID) == (PROGRAM,)
    assert [owner for _, owner in pid_table_files.find({os.geteuid()})] == [RUNNING]


def test_failure_is_reported_until_a_directory_can_be_written(
    start: Open, parents: list[Path]
) -> None:
    for parent in parents:
        parent.rmdir()
    table, _ = start(RUNNING)
    table.change(lambda file: file.add(PROGRAM))
    table.repair()
    assert getattr(table.problem, "code", "") == "pid_table_not_written"
    parents[1].mkdir()
    table.repair()
    assert table.problem is None
    assert survivors(table.path, PID) == (PROGRAM,)
