"""The log: one line per entry, filtering by level, and rotation of the log file."""

from __future__ import annotations

import json
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from supvisors.daemon.log import LEVELS, Log, line
from tests.support.intruder import NOBODY

#: any text, the lone surrogates included that a file of an odd encoding yields
ANY_TEXT = st.text(st.characters(exclude_categories=()))
STAMP = re.compile(r"^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3})Z ")


# --- a line --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ([], "tap lost"),
        ([("why", "gone"), ("retry_s", 0.5)], "tap lost why=gone retry_s=0.5"),
        ([("pid", 7), ("none", None), ("yes", True)], "tap lost pid=7 yes=True"),
        ([("path", "/run/a.sock"), ("spec", "g:n")], "tap lost path=/run/a.sock spec=g:n"),
        ([("text", "two words")], 'tap lost text="two words"'),
        ([("text", 'a "quote"')], r'tap lost text="a \"quote\""'),
        ([("text", "a=b")], 'tap lost text="a=b"'),
        ([("text", "")], "tap lost"),
        ([("text", "two\nlines")], r'tap lost text="two\nlines"'),
        ([("text", "café")], "tap lost text=café"),
        ([("text", "un café")], 'tap lost text="un café"'),
        ([("text", "\x1b[31mred\x9b0m\x7f")], r'tap lost text="\u001b[31mred\u009b0m\u007f"'),
        ([("text", "next\x85line\u2028")], r'tap lost text="next\u0085line\u2028"'),
        ([("text", "\udc80")], r'tap lost text="\udc80"'),
        ([("pair", (1, "a"))], "tap lost pair=\"(1, 'a')\""),
    ],
)
def test_a_line_has_the_message_and_key_value_pairs(
    facts: list[tuple[str, object]], expected: str
) -> None:
    assert line("tap lost", facts) == expected


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from(["name", "why"]), ANY_TEXT), max_size=4))
@example([("name", "caf\udce9 \x85"), ("why", "")])
def test_any_values_give_one_printable_line_that_can_be_parsed_back(
    facts: list[tuple[str, object]],
) -> None:
    written = line("reason", facts)
    assert written.isprintable()
    assert written.encode("utf-8").decode() == written
    rest = written.removeprefix("reason")
    for name, value in (fact for fact in facts if fact[1] != ""):
        assert rest.startswith(f" {name}=")
        rest = rest.removeprefix(f" {name}=")
        if rest.startswith('"'):
            found, end = json.JSONDecoder().raw_decode(rest)
        else:
            end = rest.index(" ") if " " in rest else len(rest)
            found = rest[:end]
        assert found == value
        rest = rest[end:]
    assert rest == ""


# --- where lines go ------------------------------------------------------------------------


def test_a_line_carries_the_time_in_utc_and_the_level(capsys: pytest.CaptureFixture[str]) -> None:
    before = datetime.now(UTC)
    Log().write("warn", "tap lost", [("retry_s", 1)])
    after = datetime.now(UTC)
    out = capsys.readouterr().out
    assert STAMP.sub("", out) == "warn tap lost retry_s=1\n"
    [stamp] = STAMP.findall(out)
    written = datetime.fromisoformat(f"{stamp}+00:00")
    assert before - timedelta(milliseconds=1) <= written <= after


def reasons(capsys: pytest.CaptureFixture[str]) -> list[str]:
    return [shlex.split(text)[2] for text in capsys.readouterr().out.splitlines()]


@pytest.mark.parametrize("level", list(LEVELS))
def test_lines_below_the_level_are_left_out(level: str, capsys: pytest.CaptureFixture[str]) -> None:
    log = Log()
    log.set_level(level)
    for name in LEVELS:
        log.write(name, name)
    assert reasons(capsys) == [name for name in LEVELS if LEVELS[name] >= LEVELS[level]]


def test_a_level_applies_from_the_moment_it_is_set(capsys: pytest.CaptureFixture[str]) -> None:
    log = Log()
    log.write("debug", "first")  # nothing is left out before the level is known
    log.set_level("error")
    log.write("info", "second")
    log.set_level("debug")
    log.write("info", "third")
    assert reasons(capsys) == ["first", "third"]


def test_an_unknown_level_raises_key_error() -> None:
    with pytest.raises(KeyError):
        Log().set_level("warning")


def test_an_exception_is_one_line_with_its_traceback(capsys: pytest.CaptureFixture[str]) -> None:
    try:
        raise RuntimeError("two\nlines")
    except RuntimeError:
        Log().exception("an error of ours", [("seq", 4)])
    [written] = capsys.readouterr().out.splitlines()
    assert " critical an error of ours seq=4 error=" in written
    assert "Traceback" in written
    assert "test_log.py" in written


# --- the file ------------------------------------------------------------------------------


@contextmanager
def log_to(path: Path, max_bytes: int = 1000, backups: int = 1) -> Iterator[Log]:
    log = Log()
    log.write("info", "before")
    log.to_file(str(path), max_bytes, backups)
    try:
        yield log
    finally:
        log.close()


def test_lines_go_to_both_stdout_and_the_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "agent.log"
    with log_to(path) as log:
        log.write("info", "after", [("name", "café \udc80")])
    printed = capsys.readouterr().out.splitlines()
    assert path.read_text("utf-8").splitlines() == printed[1:]
    assert printed[1].endswith(r'info after name="caf\u00e9 \udc80"')


def test_an_existing_log_file_is_appended_to(tmp_path: Path) -> None:
    path = tmp_path / "agent.log"
    path.write_text("older\n")
    with log_to(path) as log:
        log.write("info", "newer")
    assert [text.split()[-1] for text in path.read_text().splitlines()] == ["older", "newer"]


@pytest.mark.parametrize("backups", [0, 1, 3])
def test_rotation_limits_the_size_and_number_of_log_files(tmp_path: Path, backups: int) -> None:
    path = tmp_path / "agent.log"
    with log_to(path, 1000, backups) as log:
        for number in range(200):
            log.write("info", "line", [("number", number)])
    sizes = {path.name: path.stat().st_size for path in tmp_path.iterdir()}
    assert len(sizes) == backups + 1
    assert max(sizes.values()) <= 1000
    assert path.read_text().splitlines()[-1].endswith("number=199")


def test_the_log_file_is_not_rotated_when_max_bytes_is_0(tmp_path: Path) -> None:
    path = tmp_path / "agent.log"
    with log_to(path, 0, 3) as log:
        for _ in range(200):
            log.write("info", "line")
    assert list(tmp_path.iterdir()) == [path]
    assert len(path.read_text().splitlines()) == 200


def test_a_file_that_cannot_be_written_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError), log_to(tmp_path / "missing" / "agent.log"):
        pass


@pytest.mark.parametrize("umask", [0, 0o027, 0o077])
@pytest.mark.parametrize("backups", [0, 1])
def test_log_files_have_mode_0640_whatever_the_umask(
    tmp_path: Path, umask: int, backups: int
) -> None:
    before = os.umask(umask)
    try:
        with log_to(tmp_path / "agent.log", 1000, backups) as log:
            for _ in range(50):
                log.write("info", "line")
    finally:
        os.umask(before)
    assert {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {0o640}


def test_an_existing_log_file_keeps_its_mode(tmp_path: Path) -> None:
    path = tmp_path / "agent.log"
    path.touch()
    path.chmod(0o644)
    with log_to(path):
        pass
    assert path.stat().st_mode & 0o777 == 0o644


def test_a_fifo_without_a_reader_fails_instead_of_blocking(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "agent.log")
    with pytest.raises(OSError, match="No such device or address"), log_to(tmp_path / "agent.log"):
        pass


@pytest.mark.needs("root")
def test_log_file_symlink_owned_by_another_user_is_not_followed(tmp_path: Path) -> None:
    (tmp_path / "shadow").write_text("")
    link = tmp_path / "agent.log"
    link.symlink_to("shadow")
    with log_to(link) as log:
        log.write("info", "line")
    assert (tmp_path / "shadow").read_text(), "our own may lead anywhere"
    os.chown(link, NOBODY.pw_uid, -1, follow_symlinks=False)
    with pytest.raises(OSError, match="symbolic links"), log_to(link):
        pass


def test_the_previous_file_stays_in_use_if_reopening_fails(tmp_path: Path) -> None:
    path = tmp_path / "agent.log"
    with log_to(path) as log:
        old = path.rename(tmp_path / "agent.log.1")
        path.mkdir()
        log.reopen()
        path.rmdir()
        assert "cannot reopen the log file" in old.read_text()
        log.reopen()
    assert "log file reopened" in path.read_text()
