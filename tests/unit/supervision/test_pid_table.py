"""The PID table lists the programs that outlive their supervisord, and no unrelated process."""

from __future__ import annotations

import os
import pickle
import signal
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from supvisors.supervision import pid_table
from supvisors.supervision.pid_table import (
    PidEntry,
    PidTableFile,
    PidTableReplacedError,
    boot_ns,
    start_time,
    survivors,
)

Begin = Callable[[], int]


@pytest.fixture
def begin() -> Iterator[Begin]:
    """Starts a process that lives until it is ended."""
    running: list[subprocess.Popen[bytes]] = []

    def start() -> int:
        running.append(subprocess.Popen(["sleep", "1000"]))
        return running[-1].pid

    yield start
    for process in running:
        process.kill()
        process.wait()


def entry(pid: int, name: str = "one") -> PidEntry:
    started = start_time(pid)
    assert started is not None
    return PidEntry("group", name, pid, started, int(signal.SIGINT), 3, True, True)


def write_and_exit(path: Path, *entries: PidEntry, more: str = "") -> None:
    """Write the table from a process that then exits, like a supervisord that was killed."""
    code = f"""
    from pathlib import Path
    from supvisors.supervision.pid_table import PidTableFile
    import pickle
    table = PidTableFile({str(path)!r})
    table.rewrite()
    for entry in pickle.loads({pickle.dumps(entries)!r}):
        table.add(entry)
    {more or "pass"}
    """
    subprocess.run([sys.executable, "-c", textwrap.dedent(code)], check=True)


def test_survivors_lists_the_running_processes_of_a_dead_writer(
    tmp_path: Path, begin: Begin
) -> None:
    path = tmp_path / "table"
    one = entry(begin())
    two = entry(begin(), "two")
    three = entry(begin(), "three")
    write_and_exit(path, one, two, three, more=f"table.remove({two.pid})")
    assert survivors(str(path)) == (one, three)
    os.kill(one.pid, signal.SIGKILL)
    os.waitid(os.P_PID, one.pid, os.WEXITED | os.WNOWAIT)  # a zombie does not live either
    assert survivors(str(path)) == (three,)


def test_no_survivors_while_the_writer_is_alive(tmp_path: Path, begin: Begin) -> None:
    ours = PidTableFile(str(tmp_path / "table"))
    ours.add(entry(begin()))
    assert survivors(ours.path) == ()
    ours.close()
    os.unlink(ours.path)
    assert survivors(ours.path) == ()


def test_reused_pid_is_not_a_survivor(tmp_path: Path, begin: Begin) -> None:
    unrelated = entry(begin())
    gone = PidEntry("group", "gone", unrelated.pid, unrelated.started - 1)
    write_and_exit(tmp_path / "table", gone)
    assert survivors(str(tmp_path / "table")) == ()


def test_nothing_survives_a_reboot(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "table"
    write_and_exit(path, entry(begin()))
    boot = Path(pid_table._BOOT_ID).read_text().strip()
    path.write_text(path.read_text().replace(boot, "another"))
    assert survivors(str(path)) == ()


def test_survivors_skips_the_liveness_check_for_a_writer_known_to_be_dead(
    tmp_path: Path, begin: Begin
) -> None:
    """Its agent may be faster than the kernel; and another supervisord may be faster than it."""
    ours = PidTableFile(str(tmp_path / "table"))
    with pytest.raises(FileNotFoundError):
        survivors(ours.path, os.getpid())
    one = entry(begin())
    ours.add(one)
    assert survivors(ours.path, os.getpid()) == (one,)
    with pytest.raises(PidTableReplacedError):
        survivors(ours.path, os.getpid() + 1)
    ours.close()


def test_incomplete_last_line_is_ignored(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "table"
    one = entry(begin())
    write_and_exit(path, one)
    with path.open("a") as stream:
        stream.write('{"ended": ' + str(one.pid))
    assert survivors(str(path)) == (one,)


@pytest.mark.parametrize(
    "content", ["", "nonsense\n", "[1]\n", '{"v": 2}\n', '{"v": 1, "boot": "BOOT"}\n']
)
def test_file_with_an_invalid_header_is_rejected(tmp_path: Path, content: str) -> None:
    path = tmp_path / "table"
    path.write_text(content.replace("BOOT", Path(pid_table._BOOT_ID).read_text().strip()))
    with pytest.raises(ValueError, match=r"version|not a valid PID table|Expecting"):
        survivors(str(path))


@pytest.mark.parametrize("line", ['{"pid": 1}', '{"what": 1}', "[]"])
def test_file_with_an_invalid_entry_is_rejected(tmp_path: Path, line: str) -> None:
    path = tmp_path / "table"
    write_and_exit(path)
    with path.open("a") as stream:
        stream.write(f"{line}\n")
    with pytest.raises(ValueError, match=r"version|not a valid PID table|Expecting"):
        survivors(str(path))


def test_world_writable_file_or_symlink_is_rejected(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "table"
    write_and_exit(path, entry(begin()))
    path.chmod(0o666)
    with pytest.raises(OSError, match="another user"):
        survivors(str(path))
    path.chmod(0o644)
    link = tmp_path / "link"
    link.symlink_to(path)
    with pytest.raises(OSError, match="refusing to follow a symbolic link"):
        survivors(str(link))


def test_file_is_compacted_when_it_has_many_stale_lines(tmp_path: Path, begin: Begin) -> None:
    ours = PidTableFile(str(tmp_path / "table"))
    ours.rewrite()
    stays = entry(begin())
    comes = entry(begin(), "comes")
    ours.add(stays)
    for _ in range(2 * pid_table.STALE_LINES_MAX):
        ours.add(comes)
        ours.remove(comes.pid)
    lines = Path(ours.path).read_text().splitlines()
    assert len(lines) < 2 * pid_table.STALE_LINES_MAX
    assert any(f'"pid": {stays.pid}' in line for line in lines)
    ours.close()


def test_start_time_matches_the_boot_clock(begin: Begin) -> None:
    before_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    started = start_time(begin())
    assert started is not None
    tick_ns = boot_ns(1)
    now_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    assert before_ns - tick_ns <= boot_ns(started) <= now_ns
