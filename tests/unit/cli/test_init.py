"""`supvisors init` writes a configuration that supervisord can load, or changes nothing."""

from __future__ import annotations

import itertools
import json
import os
import pwd
import socket
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.cli.setup.file_change import FileChange
from supvisors.cli.setup.key_target import key_target_of
from supvisors.cli.setup.owner import Owner, acting_as
from tests.support.cli.harness import check_one_line, run, write
from tests.support.cli.init import INCLUDE, PLAIN, PROGRAM, debian_like, init, snapshot
from tests.support.disks import mounted_disk
from tests.support.ports import internal_port


@pytest.mark.slow
def test_writes_a_separate_file_and_leaves_existing_programs_unmanaged(tmp_path: Path) -> None:
    conf = debian_like(tmp_path)
    done = init(conf, "--example", "--name", "first")
    assert done.returncode == 0, done.stderr
    assert conf.read_text() == PLAIN + INCLUDE
    assert "[supvisors]" in (tmp_path / "conf.d/supvisors.conf").read_text()
    for fact in (
        "my--app",
        "failover = together",
        "supvisors-example.conf",
        "cluster invite",
        "witness",
    ):
        assert fact in done.stdout.rpartition("\n\n")[2]
    target = key_target_of(str(conf))
    assert (target.settings.local.name, target.store.has_own()) == ("first", True)
    assert target.settings.rules_file is None
    assert list(tmp_path.rglob("*.xml")) == []
    checked = json.loads(run("check", "--json", conf).stdout)
    assert checked["ok"]
    assert [gap["reason"] for gap in checked["no_failover"]] == ["single_host"]


@pytest.mark.slow
def test_a_second_run_changes_nothing_but_can_add_the_example(tmp_path: Path) -> None:
    conf = debian_like(tmp_path)
    init(conf)
    before = snapshot(tmp_path)
    again = run("init", "-c", conf)
    assert (again.returncode, snapshot(tmp_path)) == (0, before)
    check_one_line(init(conf, "--name", "other"), 1, "already set up", "address_list")
    assert init(conf, "--example").returncode == 0
    changed = {path.name for path, _ in snapshot(tmp_path).items() - before.items()}
    assert changed == {"supvisors-example.conf"}


@pytest.mark.slow
def test_json_lists_the_changed_files_and_none_on_a_second_run(tmp_path: Path) -> None:
    conf = debian_like(tmp_path)
    first, second = (json.loads(run("init", "--yes", "--json", "-c", conf).stdout) for _ in "12")
    names = {Path(file).name for file in first["result"]["files"]}
    assert names == {"supvisors.conf"}
    assert first["result"]["new_key"]
    assert second["result"] == {"files": [], "new_key": False, "reload": False}


@pytest.mark.slow
def test_changes_nothing_in_a_dry_run_or_without_confirmation(tmp_path: Path) -> None:
    conf = debian_like(tmp_path)
    before = snapshot(tmp_path)
    shown = run("init", "--dry-run", "-c", conf)
    assert shown.returncode == 0
    assert "address_list = " in shown.stdout
    unasked = run("init", "-c", conf)
    assert unasked.returncode == 1
    assert "--yes" in unasked.stderr
    assert snapshot(tmp_path) == before


@pytest.mark.slow
@pytest.mark.parametrize(
    ("more", "mode", "words", "facts"),
    [
        ("", 0o444, (), ("read-only", "chmod u+w")),
        ("[supvisors]\n", 0o644, (), ("supervisord.conf:6", "[supvisors]", "supvisors check")),
        ("[program:broken]\n", 0o644, (), ("cannot load", "program:broken", "command")),
        ("[program:example]\ncommand = a\n", 0o644, ("--example",), ("[program:example]",)),
        ("[program:supvisors]\ncommand = a\n", 0o644, (), ("conf:6", "[program:supvisors]")),
        (f"{PROGRAM}[group:supvisors]\nprograms = my--app\n", 0o644, (), ("[group:supvisors]",)),
        ("", 0o644, ("--at", "203.0.113.9"), ("203.0.113.9", "--at")),
        ("", 0o644, ("--at", "127.0.0.1:65535"), ("65535", "internal_port")),
        ("", 0o644, ("--name", "supervisor"), ("--name",)),
        ("", 0o644, ("--reload",), ("running supervisord", "without --reload")),
    ],
)
def test_reports_bad_input_and_changes_nothing(
    tmp_path: Path, more: str, mode: int, words: tuple[str, ...], facts: tuple[str, ...]
) -> None:
    conf = write(tmp_path, PLAIN + more)
    conf.chmod(mode)
    before = snapshot(tmp_path)
    check_one_line(init(conf, *words), 1, *facts)
    assert snapshot(tmp_path) == before


def test_rejects_a_socket_path_with_which_supervisord_would_not_start(tmp_path: Path) -> None:
    conf = write(tmp_path / ("long" * 25), "[supervisord]\n")
    check_one_line(init(conf), 1, "could not start", "supervisor.sock")
    assert os.listdir(conf.parent) == [conf.name]


@pytest.mark.parametrize("script", ["#!/bin/sh\nexec elsewhere\n", "#!{python} -S\n"])
def test_rejects_an_unknown_or_unsuitable_interpreter(tmp_path: Path, script: str) -> None:
    conf = debian_like(tmp_path)
    write(tmp_path, script.format(python=sys.executable), "bin/supervisord").chmod(0o755)
    before = snapshot(tmp_path)
    done = init(conf, PATH=str(tmp_path / "bin"))
    check_one_line(done, 1, "no file was changed", "import", str(tmp_path / "bin/supervisord"))
    assert snapshot(tmp_path) == before


@pytest.fixture
def public_path() -> Iterator[Path]:
    """A temporary directory that other users can enter."""
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        yield Path(directory)


@pytest.mark.needs("root")
def test_keeps_owner_mode_and_link_and_gives_the_keys_to_supervisords_user(
    public_path: Path,
) -> None:
    nobody = pwd.getpwnam("nobody")
    home = public_path / "home"
    real = write(home, f"{PLAIN}user = nobody\n", "real.conf")
    real.chmod(0o640)
    for path in (home, real):
        os.chown(path, nobody.pw_uid, nobody.pw_gid)
    link = home / "supervisord.conf"
    link.symlink_to(real)
    done = init(link)
    assert done.returncode == 0, done.stderr
    assert link.is_symlink()
    assert "[supvisors]" in real.read_text()
    assert (real.stat().st_uid, real.stat().st_mode & 0o777) == (nobody.pw_uid, 0o640)
    assert os.stat(key_target_of(str(link)).store.own_path).st_uid == nobody.pw_uid


@pytest.mark.needs("root")
def test_rejects_a_socket_that_supervisords_user_could_not_create(public_path: Path) -> None:
    conf = write(public_path, "[supervisord]\nuser = nobody\n")
    check_one_line(init(conf, "--dry-run"), 1, "cannot create a socket", "[unix_http_server]")


@pytest.mark.needs("root")
def test_a_user_can_change_an_own_file_of_a_foreign_group(public_path: Path) -> None:
    nobody = pwd.getpwnam("nobody")
    conf = write(public_path, "old")
    conf.chmod(0o644)
    for path in (public_path, conf):
        os.chown(path, nobody.pw_uid, 0)
    with acting_as(Owner(nobody.pw_uid, nobody.pw_gid, ())):
        FileChange(str(conf), b"old", b"new").apply()
    assert conf.read_text() == "new"


def test_rejects_a_socket_that_another_process_uses(tmp_path: Path) -> None:
    conf = write(tmp_path, "[supervisord]\n")
    with socket.create_server(str(tmp_path / "supervisor.sock"), family=socket.AF_UNIX):
        check_one_line(init(conf), 1, "another process uses", "supervisor.sock")


def test_warns_of_a_port_that_is_in_use(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", port := internal_port())):
        done = init(debian_like(tmp_path), "--dry-run", "--at", f"127.0.0.1:{port}")
    assert f"listening on 127.0.0.1:{port}" in done.stderr


@pytest.mark.slow
@pytest.mark.needs("mount")
def test_changes_nothing_when_the_disk_fills_up_at_any_step(tmp_path: Path) -> None:
    with mounted_disk(tmp_path / "disk", size_mb=1) as disk:
        conf = debian_like(disk.path)
        free_bytes = os.statvfs(disk.path).f_bavail * os.statvfs(disk.path).f_frsize
        for pages in itertools.count():
            (disk.path / "ballast").write_bytes(bytes(free_bytes - 4096 * pages))
            before = snapshot(disk.path)
            done = init(conf, "--example")
            if done.returncode == 0:
                break
            assert "No space left" in done.stderr
            assert snapshot(disk.path) == before
        assert pages >= 3, "the key and two files"


@pytest.mark.parametrize(("mode", "has_logs"), [(0o755, True), (0o1777, False)])
def test_the_example_logs_beside_supervisord_unless_other_users_can_write_there(
    mode: int, has_logs: bool, tmp_path: Path
) -> None:
    logs = tmp_path / "logs"
    logs.mkdir()
    logs.chmod(mode)
    conf = write(tmp_path, PLAIN.replace("/log\n", "/logs/supervisord.log\n"))
    assert init(conf, "--example").returncode == 0
    for name in ("example_db", "example_web"):
        assert (f"stdout_logfile = {logs}/{name}.log\n" in conf.read_text()) is has_logs
