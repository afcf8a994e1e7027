"""Tests the examination of idle programs, with Supervisor's own objects and a real child."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from supervisor import events
from supervisor.options import ServerOptions
from supervisor.supervisord import Supervisor

from supvisors.domain.runs import (
    EXAMINATION_TIMEOUT_S,
    Defect,
    Doubt,
    DoubtKind,
    GroupRule,
    Instruction,
    Instructions,
)
from supvisors.plugin.control.fitness import PERIOD_S, USUAL_DOUBT_PERIOD_S, Fitness
from supvisors.plugin.guard import Guard
from supvisors.supervision.runs.tracker import RunTracker

pytestmark = [pytest.mark.slow, pytest.mark.forks]


class Host:
    """The group `shop`, with the init job `mount` and the program `web`."""

    def __init__(self, directory: Path, web: str) -> None:
        conf = directory / "supervisord.conf"
        conf.write_text(
            "[supervisord]\n[group:shop]\nprograms = mount, web\n"
            f"[program:mount]\ncommand = true\n[program:web]\n{web}\n"
        )
        options = ServerOptions()
        options.here = str(directory)
        (config,) = options.read_config(str(conf)).process_group_configs
        self.supervisord = Supervisor(options)  # type: ignore[call-arg]
        self.supervisord.process_groups["shop"] = config.make_group()  # type: ignore[attr-defined]

        self.now_s = 100.0
        self.tracker = RunTracker("boot", time.time_ns, lambda: True, lambda: self.now_s)
        job = Instruction("shop:mount", is_init_job=True)
        self.tracker.instruct(
            Instructions(programs=(job,), group_rules=(GroupRule("shop", False, True),))
        )
        self.fitness = Fitness(Guard(), self.tracker, lambda: self.now_s)

    def begin(self) -> Defect:
        self.fitness.begin(self.supervisord)
        return self.reap()

    def poll(self, after_s: float) -> Defect:
        self.now_s += after_s
        self.fitness.poll()
        return self.reap()

    def reap(self) -> Defect:
        """Wait for the child as supervisord would, and return the reported defect of `web`."""
        children = self.supervisord.options.pidhistory
        while children:
            pid, child = children.popitem()
            child.finish(*os.waitpid(pid, 0))
        return self.tracker.programs.report("shop:web").defect


@pytest.fixture(autouse=True)
def _own_subscriptions() -> Iterator[None]:
    yield
    events.clear()  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("command = sleep 1", Defect.NONE),
        ("command = %(here)s/missing", Defect.EXECUTABLE),
        ("command = %(here)s/supervisord.conf", Defect.EXECUTABLE),
        ("command = sleep 1\nenvironment = PATH=/missing", Defect.EXECUTABLE),
        ("command = sleep 'unclosed", Defect.EXECUTABLE),
        ("command = sleep 1\ndirectory = %(here)s/missing", Defect.DIRECTORY),
    ],
)
def test_reports_what_would_fail_a_spawn(tmp_path: Path, options: str, expected: Defect) -> None:
    assert Host(tmp_path, options).begin() is expected


@pytest.mark.parametrize(
    ("options", "detail"),
    [
        ("command = /missing/web x", "its executable /missing/web was not found"),
        ("command = sleep 'secret", "its command is empty, or has a quote that is not closed"),
        ("command = TOKEN=secret web", "its executable was not found"),
    ],
)
def test_names_the_file_but_no_argument(tmp_path: Path, options: str, detail: str) -> None:
    host = Host(tmp_path, options)
    host.begin()
    assert host.tracker.programs.report("shop:web").defect_detail.startswith(detail)


@pytest.mark.needs("root")
def test_executable_that_the_user_cannot_reach_is_not_called_missing(tmp_path: Path) -> None:
    (tmp_path / "private").mkdir(mode=0o700)
    (tmp_path / "private/web").touch(0o755)
    host = Host(tmp_path, "command = %(here)s/private/web\nuser = nobody")
    assert host.begin() is Defect.EXECUTABLE
    expected = f"the user nobody cannot execute its executable {tmp_path}/private/web"
    assert host.tracker.programs.report("shop:web").defect_detail == expected


@pytest.mark.parametrize(
    ("arguments", "doubts"),
    [
        ("--chdir=%(here)s/2 /etc/hosts", [Doubt(DoubtKind.MISSING_PATH, "2")]),
        ("--password /k3Xw/9qLm https://example.org/token", []),
        ("supvisors-ip 198.51.100.7 missing0", [Doubt(DoubtKind.NO_INTERFACE, "missing0")]),
        ("supvisors-ip 198.51.100.7", [Doubt(DoubtKind.NO_NETWORK, "198.51.100.7")]),
        ("supvisors-ip 198.51.100.7 lo", []),
    ],
)
def test_reports_doubts(tmp_path: Path, arguments: str, doubts: list[Doubt]) -> None:
    host = Host(tmp_path, f"command = env {arguments}")
    assert host.begin() is Defect.NONE
    assert list(host.tracker.programs.report("shop:web").doubts) == doubts


def test_reports_a_server_on_the_port_of_a_check(tmp_path: Path) -> None:
    host = Host(tmp_path, "command = sleep 1")
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = str(server.getsockname()[1])
        web = Instruction("shop:web", readiness=f"tcp localhost:{port}", has_checks=True)
        host.tracker.instruct(replace(host.tracker.conditions.instructions, programs=(web,)))
        host.begin()
        assert host.tracker.programs.report("shop:web").doubts == ((DoubtKind.PORT_TAKEN, port),)

    host.poll(USUAL_DOUBT_PERIOD_S)
    assert not host.tracker.programs.report("shop:web").doubts


@pytest.mark.needs("mount")
def test_reports_a_full_disk_unless_it_is_read_only(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "none", disk], check=True)
    try:
        host = Host(tmp_path, "command = sleep 1\ndirectory = %(here)s/disk")
        host.begin()
        assert not host.tracker.programs.report("shop:web").doubts

        (disk / "old").write_bytes(bytes(64 * 1024))
        host.poll(PERIOD_S)
        full = Doubt(DoubtKind.DISK_FULL, str(disk))
        assert host.tracker.programs.report("shop:web").doubts == (full,)

        subprocess.run(["mount", "-o", "remount,ro", disk], check=True)
        host.poll(5)
        assert not host.tracker.programs.report("shop:web").doubts
    finally:
        subprocess.run(["umount", disk], check=True)


def test_examines_the_files_as_the_user_of_the_program(tmp_path: Path) -> None:
    (tmp_path / "private").mkdir(mode=0o700)
    host = Host(tmp_path, "command = sleep 1\ndirectory = %(here)s/private\nuser = nobody")
    assert host.begin() is (Defect.USER if os.getuid() else Defect.DIRECTORY)


@pytest.mark.parametrize("option", ["stdout_logfile", "stderr_logfile"])
def test_reports_a_log_directory_that_has_disappeared(tmp_path: Path, option: str) -> None:
    (tmp_path / "logs").mkdir()
    host = Host(tmp_path, f"command = sleep 1\n{option} = %(here)s/logs/web.log")
    assert host.begin() is Defect.NONE
    assert not list((tmp_path / "logs").iterdir())

    (tmp_path / "logs").rmdir()
    assert host.poll(PERIOD_S) is Defect.LOG


@pytest.mark.parametrize(
    "log", ["AUTO", "NONE", "syslog", "/dev/null", "/dev/stdout", "/dev/fd/1", "%(here)s/link"]
)
def test_accepts_a_log_that_is_no_ordinary_file(tmp_path: Path, log: str) -> None:
    (tmp_path / "link").symlink_to("/dev/stdout")
    assert Host(tmp_path, f"command = sleep 1\nstdout_logfile = {log}").begin() is Defect.NONE


def test_examines_the_logs_as_the_user_of_supervisord(tmp_path: Path) -> None:
    (tmp_path / "private").mkdir(mode=0o700)
    options = "command = /bin/sleep 1\nuser = nobody\nstdout_logfile = %(here)s/private/web.log"
    assert Host(tmp_path, options).begin() is (Defect.USER if os.getuid() else Defect.NONE)


def test_finds_a_repair_within_seconds_and_a_new_defect_within_minutes(tmp_path: Path) -> None:
    host = Host(tmp_path, "command = sleep 1\ndirectory = %(here)s/release")
    assert host.begin() is Defect.DIRECTORY
    (tmp_path / "release").mkdir()
    assert host.poll(5) is Defect.NONE
    assert host.tracker.programs.report("shop:web").prepared is Defect.NONE

    (tmp_path / "release").rmdir()
    assert host.poll(5) is Defect.NONE
    assert host.poll(PERIOD_S) is Defect.DIRECTORY


def test_request_sees_a_change_that_directly_follows_an_examination(tmp_path: Path) -> None:
    host = Host(tmp_path, "command = sleep 1\ndirectory = %(here)s/release")
    host.begin()

    for change, expected in ((Path.mkdir, Defect.NONE), (Path.rmdir, Defect.DIRECTORY)):
        change(tmp_path / "release")
        assert not host.fitness.refresh()
        assert host.reap() is expected
        assert host.fitness.refresh()


def test_reports_a_directory_that_an_init_job_has_created(tmp_path: Path) -> None:
    host = Host(tmp_path, "command = sleep 1\ndirectory = %(here)s/data")
    host.begin()
    host.tracker.adopt("shop:mount")
    host.tracker.spawned("shop:mount")
    (tmp_path / "data").mkdir()
    host.tracker.adopt("shop:web")
    host.tracker.running("shop:web")
    host.poll(5)
    assert host.tracker.programs.report("shop:web").prepared is Defect.DIRECTORY


def test_examination_that_hangs_blocks_nothing_and_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = Host(tmp_path, "command = sleep 1\ndirectory = /mounted")
    marker = tmp_path / "hanging"

    def hang(_path: str) -> bool:
        marker.touch()
        time.sleep(60)
        return True

    with monkeypatch.context() as patch:
        patch.setattr(os.path, "isdir", hang)
        host.fitness.begin(host.supervisord)
    while not marker.exists():
        time.sleep(0.005)

    assert not host.fitness.refresh()
    assert host.poll(EXAMINATION_TIMEOUT_S) is Defect.TIMEOUT
