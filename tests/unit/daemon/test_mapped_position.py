"""The memory-mapped position file survives a kill of its writer at any instant.

An empty, truncated or unrelated file is read as no position, without an error.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from supvisors.daemon.mapped_position import MappedPosition

BOOT = "0123456789abcdef"

#: A program that writes increasing numbers forever, and prints a line once it has started.
WRITE = """
import itertools, sys
from supvisors.daemon.mapped_position import MappedPosition
cursor = MappedPosition(sys.argv[1])
for seq in itertools.count(1):
    cursor.write(sys.argv[2], seq)
    if seq == 1000:
        print(flush=True)
"""


@pytest.fixture
def path(tmp_path: Path) -> str:
    return str(tmp_path / "cursor")


def test_a_new_file_has_no_position(path: str) -> None:
    assert MappedPosition(path).read() is None
    assert MappedPosition(path).read() is None, "nor for the next one"


@pytest.mark.parametrize("seq", [0, 1, 2**32, 2**64 - 1])
def test_a_written_position_is_read_back_after_reopening(path: str, seq: int) -> None:
    cursor = MappedPosition(path)
    cursor.write(BOOT, seq)
    assert cursor.read() == (BOOT, seq)
    cursor.close()
    assert MappedPosition(path).read() == (BOOT, seq)


def test_a_new_boot_id_replaces_the_previous_one(path: str) -> None:
    cursor = MappedPosition(path)
    cursor.write(BOOT, 700)
    cursor.write("f" * 16, 1)
    assert cursor.read() == ("f" * 16, 1)


@pytest.mark.parametrize(
    "content", [b"", b"short", b"\0" * 24, b"\xff" * 24, b"\xc3\xa9" * 40, b"\x80" + b"a" * 23]
)
def test_an_invalid_file_has_no_position_and_can_be_overwritten(path: str, content: bytes) -> None:
    Path(path).write_bytes(content)
    cursor = MappedPosition(path)
    assert cursor.read() is None
    cursor.write(BOOT, 5)
    assert MappedPosition(path).read() == (BOOT, 5)


def test_the_position_file_has_mode_0600(path: str) -> None:
    MappedPosition(path)
    assert os.stat(path).st_mode & 0o777 == 0o600


def test_opening_a_position_file_in_a_missing_directory_raises_an_error(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError):
        MappedPosition(str(tmp_path / "missing" / "cursor"))


@contextmanager
def writer(path: str) -> Iterator[subprocess.Popen[bytes]]:
    """A process that is writing numbers."""
    command = [sys.executable, "-c", WRITE, path, BOOT]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == b"\n"
            yield process
        finally:
            process.kill()


def test_the_position_survives_a_kill_of_its_writer(path: str) -> None:
    with writer(path) as process:
        process.kill()
        assert process.wait() == -signal.SIGKILL
    found = MappedPosition(path).read()
    assert found is not None
    boot, seq = found
    assert boot == BOOT
    assert seq >= 1000


@pytest.mark.slow
def test_position_file_is_valid_whenever_its_writer_is_suspended(path: str) -> None:
    """The file of a suspended writer is in the state that a kill would leave."""
    cursor = MappedPosition(path)
    seen = [0]
    with writer(path) as process:
        for _ in range(300):
            process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, process.pid, os.WSTOPPED)
            found = cursor.read()
            assert found is not None
            boot, seq = found
            assert boot == BOOT
            assert seq >= seen[-1]
            seen.append(seq)
            process.send_signal(signal.SIGCONT)
            while cursor.read() == found:  # until it writes again
                os.sched_yield()
    assert seen[-1] > seen[1]
