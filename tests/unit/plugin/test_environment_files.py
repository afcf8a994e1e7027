"""Environment files as people write them, and as other users may replace them."""

from __future__ import annotations

import os
import pwd
import signal
import time
from pathlib import Path

import pytest
from supervisor.options import ServerOptions

from supvisors.plugin.environment import reading
from supvisors.plugin.environment.hooks import hook_fields
from supvisors.plugin.environment.reading import Content, read, read_in_child


def read_bytes(directory: Path, data: bytes) -> Content:
    (directory / "app.env").write_bytes(data)
    return read(str(directory / "app.env"))


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("A=pa$$w0rd${HOME}%(here)s", "pa$$w0rd${HOME}%(here)s"),
        ('\ufeff# Windows\r\n\r\nexport A="two words" # comment\r\n', "two words"),
        ("A='first\r\nsecond'\r\n", "first\nsecond"),
        ("  A = Café#1  ", "Café#1"),
        ("A=old\nA=", ""),
    ],
)
def test_reads_a_value_as_it_is_meant(tmp_path: Path, text: str, value: str) -> None:
    assert read_bytes(tmp_path, text.encode()).values == {"A": value}


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        (b'A=1\n\n\nB="hunter2\n', "has no valid assignment in line 4"),
        (b"A=1\nhunter2\n", "has no valid assignment in line 2"),
        (b"A: hunter2\n", "has no valid assignment in line 1"),
        (b";A=hunter2\n", "has an invalid name in line 1"),
        (b"A=1\nB=hunter2\xe9\n", "is not UTF-8 in line 2"),
        ("A=hunter2".encode("utf-16"), "is not UTF-8 in line 1"),
        ("A=hunter2".encode("utf-16-le"), "has a null character in line 1"),
        (b"A=" + b"hunter2" * 20_000, "has a value of more than 128 KiB in line 1"),
        (b"#" * (1024 * 1024 + 1), "is larger than 1 MiB"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_names_the_file_and_the_line_but_no_value(
    tmp_path: Path, data: bytes, problem: str
) -> None:
    content = read_bytes(tmp_path, data)
    assert content.problem == f"the environment file {tmp_path}/app.env {problem}"
    assert content.values == {}


def test_rejects_a_named_pipe_and_a_relative_path(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    assert read(str(tmp_path / "pipe")).problem.endswith("is not a regular file")
    assert "absolute path" in read(".env").problem


@pytest.mark.needs("root")
def test_another_user_may_link_only_to_its_own_files(tmp_path: Path) -> None:
    user = pwd.getpwnam("nobody").pw_uid
    home = tmp_path / "home"
    home.mkdir()
    os.chown(home, user, -1)
    for name, target in (("own", home / "shared.env"), ("stolen", tmp_path / "root.env")):
        target.touch(0o600)
        target.write_text("A=1")
        (home / name).symlink_to(target)
        os.lchown(home / name, user, -1)

    assert read(str(home / "own")).values == {"A": "1"}
    assert "a link that another user may have made" in read(str(home / "stolen")).problem


@pytest.mark.slow
@pytest.mark.forks
def test_supervisord_waits_only_once_for_a_file_system_that_hangs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    options = ServerOptions()
    monkeypatch.setattr(reading, "open_walking", lambda *_: time.sleep(60))

    for _ in range(3):
        assert read_in_child(options, str(tmp_path)).problem.endswith("could not be read in time")

    (pid,) = options.pidhistory
    os.kill(pid, signal.SIGKILL)


def test_hook_gets_a_password_with_any_sign() -> None:
    written = {"template": "%(ENV_KEY)s $text", "headers": "Key: %(ENV_KEY)s"}
    fields = hook_fields(written, {"ENV_KEY": "inherited"}, Content({"KEY": "a$b%c"}))
    assert fields["options"] == {"template": "a$$b%c $text", "headers": "Key: a$b%c"}
    assert fields["problems"] == {}
