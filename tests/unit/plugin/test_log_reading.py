"""Reading a log that Supervisor's own handler writes, during rotations and attacks."""

from __future__ import annotations

import gc
import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from supervisor import loggers

from supvisors.files.reading import UnreadableFileError
from supvisors.plugin.logs.log_reading import ProgramLog
from tests.support.intruder import NOBODY
from tests.support.live.harness import descriptors

SECRET = "only root may read this\n"


class Program:
    """The log of one program, with a writer like supervisord's and a reader like `tail -f`."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.log = ProgramLog(str(path), NOBODY.pw_uid)
        self.logger: Any = None
        self.position = 0, 0

    def start(self, maxbytes: int = 0, backups: int = 10) -> None:
        self.stop()
        self.logger = loggers.getLogger()
        loggers.handle_file(
            self.logger, str(self.path), "%(message)s", bool(maxbytes), maxbytes, backups
        )
        self.log.watch(self.logger.handlers[0], lambda function, _: function)

    def stop(self) -> None:
        if self.logger is not None:
            self.logger.close()

    def write(self, text: str) -> None:
        self.logger.info(text.encode())

    def reopen(self) -> None:
        self.logger.handlers[0].reopen()

    def follow(self, length: int = 1000) -> str:
        """Return the new output, with `<gap>` wherever a gap is reported."""
        text = ""
        more = True
        while more:
            piece = self.log.read(length, *self.position)
            self.position = (piece.offset, piece.file_id)
            more = piece.more
            text += "<gap>" * piece.gap + piece.text
        return text

    def everything_readable(self, *files: Path) -> str:
        """Return what a caller can obtain who also passes the inode numbers of these files."""
        texts = []
        for file_id in (0, self.position[1], *(file.stat().st_ino for file in files)):
            with suppress(OSError):
                texts.append(self.log.read(1000, 0, file_id).text)
        return "".join(texts)


@pytest.fixture
def program(tmp_path: Path) -> Iterator[Program]:
    """A program whose log is two levels below a directory that other users can write to."""
    (tmp_path / "home/logs").mkdir(parents=True)
    for directory in ("home", "home/logs"):
        (tmp_path / directory).chmod(0o777)
    program = Program(tmp_path / "home/logs/app.log")
    umask = os.umask(0o022)
    yield program
    os.umask(umask)
    program.stop()


@pytest.fixture
def secret(tmp_path: Path) -> Path:
    """A file with the log's name that is protected only by the mode of its directory."""
    (tmp_path / "private").mkdir(0o700)
    (tmp_path / "private/app.log").write_text(SECRET)
    (tmp_path / "private/app.log").chmod(0o644)
    return tmp_path / "private/app.log"


# --- rotation ------------------------------------------------------------------------------


def test_each_character_is_read_once_across_rotations(program: Program) -> None:
    program.start(maxbytes=20)
    assert program.follow() == ""
    lines = [f"{n} °C \N{ROCKET}\n" for n in range(15)]
    for line in lines:
        program.write(line)
    program.stop()
    assert program.follow(4) == "".join(lines)


def test_invalid_position_is_reported_as_a_gap(program: Program) -> None:
    program.path.write_text("hello")
    end = program.log.read(100, -2, 0)
    assert (end.text, end.offset, end.gap) == ("lo", 5, False)
    for offset, file_id in ((6, end.file_id), (2, end.file_id + 1)):
        assert program.log.read(100, offset, file_id) == ("hello", 5, end.file_id, False, True)


def test_a_slow_reader_continues_with_the_oldest_backup(program: Program) -> None:
    program.start(maxbytes=2, backups=2)
    program.follow()
    for digit in "12345":
        program.write(f"{digit}\n")
    assert program.follow() == "<gap>4\n5\n"


@pytest.mark.parametrize("creates", [True, False], ids=["create", "nocreate"])
@pytest.mark.parametrize("name", ["app.log.1", "app.log-20260131", "../app.log.old"])
@pytest.mark.parametrize("reads_meanwhile", [True, False])
def test_no_line_is_lost_between_a_rename_and_the_signal(
    program: Program, creates: bool, name: str, reads_meanwhile: bool
) -> None:
    program.start()
    program.write("1\n")
    text = program.follow()
    program.path.rename(program.path.parent / name)
    if creates:
        program.path.touch(0o640)
    for line in ("2\n", "3\n"):
        text += program.follow() if reads_meanwhile else ""
        program.write(line)
    program.reopen()
    program.write("4\n")
    assert text + program.follow() == "1\n2\n3\n4\n"


def test_a_backup_that_was_compressed_before_it_was_read_is_a_gap(program: Program) -> None:
    program.start()
    program.follow()
    program.write("1\n")
    backup = program.path.rename(f"{program.path}.1")
    program.reopen()
    backup.unlink()
    program.write("2\n")
    assert program.follow() == "<gap>2\n"


@pytest.mark.parametrize("after_rollover", [False, True])
def test_copytruncate_is_a_gap_even_if_the_log_has_grown_again(
    program: Program, after_rollover: bool
) -> None:
    program.start(maxbytes=100)
    program.write("x" * 100 * after_rollover)
    program.write("same\n")
    program.follow()
    program.write("lost\n")
    os.truncate(program.path, 0)
    for _ in range(3):
        program.write("same\n")
    assert program.follow() == "<gap>" + "same\n" * 3


def test_a_deleted_log_is_reported_until_it_is_reopened(program: Program) -> None:
    program.start()
    program.write("1\n")
    program.follow()
    program.path.unlink()
    with pytest.raises(FileNotFoundError, match="SIGUSR2"):
        program.follow()
    program.reopen()
    program.write("2\n")
    assert program.follow() == "<gap>2\n"


def test_a_reader_keeps_its_position_when_supervisord_restarts(program: Program) -> None:
    program.start()
    program.write("1\n")
    program.follow()
    program.log = ProgramLog(str(program.path))
    program.start()
    program.write("2\n")
    assert program.follow() == "2\n"


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_no_descriptor_remains_when_supervisor_drops_its_handler(program: Program) -> None:
    gc.disable()
    try:
        program.start()
        program.write("1\n")
        program.follow()
        program.logger = None
        assert program.log.read(10, 0, 0).text == "1\n"
        assert not [name for name in descriptors(os.getpid()) if "/home/logs" in name]
    finally:
        gc.enable()


# --- substituted files ---------------------------------------------------------------------


def symlink(path: Path, secret: Path) -> None:
    path.symlink_to(secret)
    os.lchown(path, NOBODY.pw_uid, -1)


def hard_link(path: Path, secret: Path) -> None:
    secret.chmod(0o600)
    path.hardlink_to(secret)


def linked_directory(path: Path, secret: Path) -> None:
    path.parent.rename(path.parent.with_name("old"))
    symlink(path.parent, secret.parent)
    secret.with_name("app.log.1").write_text(SECRET)


def renamed_directory(path: Path, secret: Path) -> None:
    path.parent.rename(path.parent.with_name("old"))
    secret.parent.rename(path.parent)
    secret.parent.symlink_to(path.parent)


def renamed_file(path: Path, secret: Path) -> None:
    secret.chmod(0o600)
    secret.rename(path)
    secret.symlink_to(path)


ATTACKS = [symlink, hard_link, linked_directory, renamed_directory, renamed_file]
Attack = Callable[[Path, Path], None]


@pytest.mark.needs("root")
@pytest.mark.parametrize("attack", ATTACKS)
@pytest.mark.parametrize("state", ["never started", "running", "stopped", "restarted", "reopened"])
def test_a_file_substituted_for_the_log_is_not_read(
    program: Program, secret: Path, attack: Attack, state: str
) -> None:
    if state != "never started":
        program.start()
        program.write("hello\n")
        program.follow()
        program.path.rename(program.path.with_name("moved"))
    if state == "stopped":
        program.stop()
    attack(program.path, secret)
    if state == "restarted":
        program.start()
    if state == "reopened":
        program.reopen()
    assert SECRET not in program.everything_readable(secret)
    if state == "running":
        assert program.log.read(100, 0, 0).text == "hello\n"
    program.stop()
    assert SECRET not in program.everything_readable(secret)


@pytest.mark.needs("root")
@pytest.mark.parametrize("attack", [symlink, hard_link, linked_directory, renamed_file])
def test_a_file_substituted_for_a_backup_is_not_read(
    program: Program, secret: Path, attack: Attack
) -> None:
    program.start(maxbytes=4)
    program.follow()
    program.write("hello\n")
    backup = Path(f"{program.path}.1")
    backup.unlink()
    secret.unlink()
    secret.write_text(SECRET)  # on ext4 it may get the inode number of the backup
    attack(backup, secret)
    assert SECRET not in program.everything_readable(secret, backup)


@pytest.mark.needs("root")
def test_file_symlinked_in_place_of_the_log_before_the_start_is_not_read(
    program: Program, secret: Path
) -> None:
    secret.write_text("")
    symlink(program.path, secret)
    program.start()
    secret.write_text(SECRET)
    with pytest.raises(UnreadableFileError, match=r"another user.*link"):
        program.follow()


@pytest.mark.needs("root")
@pytest.mark.parametrize("calls_before", range(12))
def test_a_link_that_appears_between_two_system_calls_is_not_followed(
    program: Program, secret: Path, calls_before: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    program.path.write_text("hello\n")
    real_open = os.open
    calls = iter(range(1000))

    def open_after_attack(*arguments: Any, **options: Any) -> int:
        if next(calls) == calls_before:
            program.path.unlink()
            symlink(program.path, secret)
        return real_open(*arguments, **options)

    monkeypatch.setattr(os, "open", open_after_attack)
    assert SECRET not in program.everything_readable()


def test_a_fifo_is_rejected_without_blocking(program: Program) -> None:
    os.mkfifo(program.path)
    with pytest.raises(UnreadableFileError, match="not a regular file"):
        program.follow()


def test_a_device_that_supervisord_writes_to_is_rejected() -> None:
    program = Program(Path(os.devnull))
    program.start()
    program.write("hello\n")
    with pytest.raises(UnreadableFileError, match="not a regular file"):
        program.follow()
    program.stop()


def test_a_loop_of_links_is_an_error(program: Program) -> None:
    program.path.symlink_to(program.path.name)
    with pytest.raises(OSError, match="symbolic links"):
        program.follow()


@pytest.mark.needs("root")
@pytest.mark.parametrize("umask", [0o022, 0o077])
def test_the_log_is_read_through_the_links_of_a_deployment(program: Program, umask: int) -> None:
    logs = program.path.parent
    shared = program.path.parents[1] / "shared"
    logs.rename(shared)
    os.chown(shared, NOBODY.pw_uid, -1)
    symlink(logs, Path("shared"))
    os.umask(umask)
    program.start(maxbytes=4)
    program.follow()
    for line in ("one\n", "two\n", "3\n"):
        program.write(line)
    program.start()
    program.write("4\n")
    program.stop()
    assert program.follow() == "one\ntwo\n3\n4\n"


def test_a_private_log_of_an_earlier_supervisord_is_read_in_a_safe_directory(secret: Path) -> None:
    secret.chmod(0o600)
    assert Program(secret).follow() == SECRET
