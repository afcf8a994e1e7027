"""The roll names what still runs, and never a stranger."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from supvisors.shared import pid_table
from supvisors.shared.pid_table import (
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


def written_by_the_dead(path: Path, *entries: PidEntry, more: str = "") -> None:
    """Have a process that ends at once write the roll, as a supervisord that was killed did."""
    code = f"""
    from pathlib import Path
    from supvisors.shared.pid_table import Roll, PidEntry
    roll = Roll({str(path)!r})
    roll.rewrite()
    for entry in [{", ".join(map(repr, entries))}]:
        roll.add(entry)
    {more or "pass"}
    """
    subprocess.run([sys.executable, "-c", textwrap.dedent(code)], check=True)


def test_what_lives_survives_its_writer(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "roll"
    one = entry(begin())
    two = entry(begin(), "two")
    three = entry(begin(), "three")
    written_by_the_dead(path, one, two, three, more=f"roll.remove({two.pid})")
    assert survivors(str(path)) == (one, three)
    os.kill(one.pid, signal.SIGKILL)
    os.waitid(os.P_PID, one.pid, os.WEXITED | os.WNOWAIT)  # a zombie does not live either
    assert survivors(str(path)) == (three,)


def test_nothing_survives_a_writer_that_lives(tmp_path: Path, begin: Begin) -> None:
    ours = PidTableFile(str(tmp_path / "roll"))
    ours.add(entry(begin()))
    assert survivors(ours.path) == ()
    ours.close()
    os.unlink(ours.path)
    assert survivors(ours.path) == ()


def test_a_pid_that_is_used_again_is_no_survivor(tmp_path: Path, begin: Begin) -> None:
    stranger = entry(begin())
    gone = PidEntry("group", "gone", stranger.pid, stranger.started - 1)
    written_by_the_dead(tmp_path / "roll", gone)
    assert survivors(str(tmp_path / "roll")) == ()


def test_nothing_survives_a_reboot(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "roll"
    written_by_the_dead(path, entry(begin()))
    boot = Path(pid_table._BOOT_ID).read_text().strip()
    path.write_text(path.read_text().replace(boot, "another"))
    assert survivors(str(path)) == ()


def test_one_that_is_known_to_be_dead_is_not_looked_for(tmp_path: Path, begin: Begin) -> None:
    """Its agent may be faster than the kernel; and another supervisord may be faster than it."""
    ours = PidTableFile(str(tmp_path / "roll"))
    with pytest.raises(FileNotFoundError):
        survivors(ours.path, os.getpid())
    one = entry(begin())
    ours.add(one)
    assert survivors(ours.path, os.getpid()) == (one,)
    with pytest.raises(PidTableReplacedError):
        survivors(ours.path, os.getpid() + 1)
    ours.close()


def test_a_line_that_was_being_written_counts_for_nothing(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "roll"
    one = entry(begin())
    written_by_the_dead(path, one)
    with path.open("a") as stream:
        stream.write('{"ended": ' + str(one.pid))
    assert survivors(str(path)) == (one,)


@pytest.mark.parametrize(
    "content", ["", "nonsense\n", "[1]\n", '{"v": 2}\n', '{"v": 1, "boot": "BOOT"}\n']
)
def test_what_is_no_roll_is_refused(tmp_path: Path, content: str) -> None:
    path = tmp_path / "roll"
    path.write_text(content.replace("BOOT", Path(pid_table._BOOT_ID).read_text().strip()))
    with pytest.raises(ValueError, match=r"version|not a valid PID table|Expecting"):
        survivors(str(path))


@pytest.mark.parametrize("line", ['{"pid": 1}', '{"what": 1}', "[]"])
def test_a_line_that_is_no_process_is_refused(tmp_path: Path, line: str) -> None:
    path = tmp_path / "roll"
    written_by_the_dead(path)
    with path.open("a") as stream:
        stream.write(f"{line}\n")
    with pytest.raises(ValueError, match=r"version|not a valid PID table|Expecting"):
        survivors(str(path))


def test_what_another_user_may_have_written_is_not_believed(tmp_path: Path, begin: Begin) -> None:
    path = tmp_path / "roll"
    written_by_the_dead(path, entry(begin()))
    path.chmod(0o666)
    with pytest.raises(OSError, match="another user"):
        survivors(str(path))
    path.chmod(0o644)
    link = tmp_path / "link"
    link.symlink_to(path)
    with pytest.raises(OSError, match="refusing to follow a symbolic link"):
        survivors(str(link))


def test_the_file_does_not_grow_for_ever(tmp_path: Path, begin: Begin) -> None:
    ours = PidTableFile(str(tmp_path / "roll"))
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


def test_start_times_are_those_of_the_clock(begin: Begin) -> None:
    before_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    started = start_time(begin())
    assert started is not None
    tick_ns = boot_ns(1)
    now_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    assert before_ns - tick_ns <= boot_ns(started) <= now_ns
