"""`supvisors check` verifies the Python interpreter of the running or installed supervisord."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sysconfig
import venv
from pathlib import Path

import pytest
import supervisor

import supvisors
from supvisors.cli.setup import interpreter, interpreter_search, supervisor_conf
from supvisors.cli.setup.interpreter import InterpreterCheck, Suitability, check_interpreter
from supvisors.cli.setup.interpreter_search import Interpreter
from tests.support.cli.harness import BASE, RPC, run, write
from tests.support.cli.processes import NOBODY_ID, running
from tests.support.intruder import common_directory
from tests.support.live import harness
from tests.support.live.harness import LiveHost, wait_for
from tests.support.tree import ROOT

pytestmark = pytest.mark.slow

OUR_PACKAGE = Path(supvisors.__file__).parent
OUR_LIBRARIES = Path(sysconfig.get_path("purelib"))


class Environment:
    """A virtual environment that has Supervisor, but not Supvisors."""

    def __init__(self, directory: Path) -> None:
        venv.create(directory, symlinks=True)
        self.bin = directory / "bin"
        self.python = self.bin / "python"
        (self.packages,) = directory.glob("lib/*/site-packages")
        (self.packages / "supervisor").symlink_to(Path(supervisor.__file__).parent)
        if (OUR_LIBRARIES / "pkg_resources").exists():  # for Supervisor 4.2
            for name in ("pkg_resources", "setuptools"):
                (self.packages / name).symlink_to(OUR_LIBRARIES / name)
        self.script = self.bin / "supervisord"
        self.write_script(f"#!{self.python}")

    def write_script(self, header: str) -> None:
        self.script.write_text(f"{header}\nfrom supervisor.supervisord import main\nmain()\n")
        self.script.chmod(0o755)

    def add_to_path(self, *directories: Path) -> None:
        (self.packages / "added.pth").write_text("".join(f"{each}\n" for each in directories))


@pytest.fixture
def other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    """Another environment, whose supervisord is the first on the PATH."""
    environment = Environment(tmp_path / "other")
    monkeypatch.setenv("PATH", f"{environment.bin}:{os.defpath}")
    return environment


def found(conf: Path) -> Interpreter:
    return supervisor_conf.read(str(conf)).interpreter()


def checked(conf: Path) -> InterpreterCheck:
    return check_interpreter(supervisor_conf.read(str(conf)))


def test_check_fails_when_a_reload_would_crash_supervisord(tmp_path: Path) -> None:
    system = Environment(tmp_path / "system")
    host = LiveHost(tmp_path)
    host.prefix = ("sh", "-c", f'shift 3; exec {system.script} "$@"', "sh")
    host.write(base=harness.BASE.replace(RPC, ""))
    try:
        host.start(ready=False)
        host.write()
        done = run("check", host.conf)
        assert done.returncode == 1
        for fact in (f"pid {host.pid}", "named 'supvisors'", f"{system.python} -m pip install"):
            assert fact in done.stdout

        system.add_to_path(OUR_PACKAGE.parent, OUR_LIBRARIES)
        done = run("check", host.conf)
        assert done.returncode == 1
        assert "Restart supervisord instead of reloading it" in done.stdout
        host.ctl("reload")
        assert host.wait_ended() != 0

        host.start()
        done = run("check", host.conf, "--json")
        assert (done.returncode, json.loads(done.stdout)["interpreter"]) == (0, "suitable")
    finally:
        host.clean()


def test_finds_a_daemon_whose_pid_file_is_missing(tmp_path: Path, other: Environment) -> None:
    conf = write(tmp_path, BASE.replace(RPC, "pidfile = %(here)s/pid\n"))
    subprocess.run([other.python, "-s", other.script, "-c", conf.name], cwd=tmp_path, check=True)
    pidfile = tmp_path / "pid"
    pid = int(wait_for(lambda: pidfile.exists() and pidfile.read_text()))
    try:
        pidfile.unlink()
        result = found(conf)
        assert (result.pid, result.path, result.flags) == (pid, str(other.python), "s")
    finally:
        os.kill(pid, 9)


@pytest.mark.parametrize(
    ("header", "flags"),
    [
        ("#!{python} -Es", "Es"),
        ("#!/usr/bin/env python", ""),
        ("#!/usr/bin/env -S python -X utf8 -I", "I"),
        ("#!/bin/sh\n'''exec' \"{python}\" \"$0\" \"$@\"\n' '''", ""),
    ],
)
def test_finds_the_interpreter_of_the_script_on_the_path(
    tmp_path: Path, other: Environment, header: str, flags: str
) -> None:
    other.write_script(header.format(python=other.python))
    result = found(write(tmp_path, BASE))
    assert (result.path, result.flags, result.pid) == (str(other.python), flags, 0)


def test_a_systemd_unit_for_this_file_wins_over_the_path(
    tmp_path: Path, other: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    conf = write(tmp_path, BASE)
    service = Environment(tmp_path / "service")
    etc = tmp_path / "etc"
    lib = tmp_path / "lib"
    monkeypatch.setattr(interpreter_search, "UNIT_DIRECTORIES", (str(etc), str(lib)))
    write(lib, f"[Service]\nExecStart=/usr/bin/supervisord -n -c {conf}\n", "supervisor.service")
    drop_in = f"ExecStart=\nExecStart={service.script} -n \\\n -c {conf}\nEnvironment=A=1\n"
    write(etc, f"[Service]\n{drop_in}", "supervisor.service.d/own.conf")
    assert (found(conf).path, found(conf).environment["A"]) == (str(service.python), "1")
    assert found(write(tmp_path, BASE, "unrelated.conf")).path == str(other.python)


def test_an_unknown_interpreter_is_not_reported_as_ok(tmp_path: Path, other: Environment) -> None:
    other.write_script("#!/bin/bash")
    done = run("check", write(tmp_path, BASE))
    assert done.returncode == 0
    assert f"({other.script}) is not started as a Python script" in done.stdout
    assert done.stdout.splitlines()[-1].startswith("Valid, but supervisord was not verified")


def test_check_outcome_is_unknown_if_the_python_interpreter_hangs(
    tmp_path: Path, other: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    (other.packages / "hang.pth").write_text("import time; time.sleep(1000)\n")
    monkeypatch.setattr(interpreter, "TIMEOUT_S", 0.1)
    assert checked(write(tmp_path, BASE)).outcome is Suitability.UNKNOWN


@pytest.mark.parametrize(
    ("file", "text", "fact"),
    [
        ("supervisor/options.py", "VERSION = '4.2.2'", "Supervisor 4.2.2, but"),
        ("supvisors/__init__.py", "__version__ = '0.0.7'", "Supvisors 0.0.7, but"),
        ("supvisors/__init__.py", "supvisors_version = '0.19'", "classic Supvisors"),
    ],
)
def test_rejects_other_versions(
    tmp_path: Path, other: Environment, file: str, text: str, fact: str
) -> None:
    if file.startswith("supervisor/"):
        (other.packages / "supervisor").unlink()
    write(other.packages, text, file)
    result = checked(write(tmp_path, BASE))
    assert result.outcome is Suitability.UNSUITABLE
    assert fact in str(result.problem)


@pytest.mark.parametrize(("release", "is_tested"), [("4.2.5", True), ("4.9.1", False)])
def test_check_passes_with_a_warning_if_supervisords_release_is_not_tested(
    tmp_path: Path, other: Environment, release: str, is_tested: bool
) -> None:
    """The command itself runs with another copy of Supervisor than supervisord."""
    copy = other.packages / "supervisor"
    copy.unlink()
    shutil.copytree(Path(supervisor.__file__).parent, copy, ignore=shutil.ignore_patterns("tests"))
    (copy / "version.txt").write_text(release)
    other.add_to_path(OUR_PACKAGE.parent, OUR_LIBRARIES)

    done = run("check", write(tmp_path, BASE))

    assert done.returncode == 0
    assert done.stdout.splitlines()[-1].startswith("OK")
    warnings = [line for line in done.stdout.splitlines() if f"Supervisor {release}" in line]
    assert len(warnings) == (0 if is_tested else 1)
    assert all(line.startswith("warning") and "Install Supervisor" in line for line in warnings)


def test_the_tested_releases_are_those_on_which_the_tests_run() -> None:
    oldest = re.findall(r"OLDEST_SUPERVISOR := (\S+)", (ROOT / "Makefile").read_text())
    locked = re.findall(r"^supervisor==(\S+)", (ROOT / "requirements.lock").read_text(), re.M)
    assert (*oldest, *locked) == interpreter.TESTED_SUPERVISORS


def test_rejects_an_interpreter_without_the_agents_dependencies(
    tmp_path: Path, other: Environment
) -> None:
    other.add_to_path(OUR_PACKAGE.parent)
    result = checked(write(tmp_path, BASE))
    assert result.outcome is Suitability.UNSUITABLE
    assert "the agent's dependencies (ModuleNotFoundError" in str(result.problem)


@pytest.mark.needs("root")
def test_root_runs_another_users_interpreter_as_that_user() -> None:
    """The planted environment makes each run of the planted program create a file."""
    with common_directory() as directory:
        conf = write(directory, BASE.replace(RPC, "pidfile = %(here)s/pid\n"))
        command = [str(shutil.copy("/bin/sh", directory / "python")), "-c", "read supervisord"]
        environment = {"LD_DEBUG": "libs", "LD_DEBUG_OUTPUT": str(directory / "run")}
        with running(command, user=NOBODY_ID, group=NOBODY_ID, cwd="/", env=environment) as planted:
            (directory / "pid").write_text(str(planted.pid))
            assert checked(conf).outcome is Suitability.UNSUITABLE
        runs = [path for path in directory.glob("run.*") if path.name != f"run.{planted.pid}"]
        assert {(path.stat().st_uid, path.stat().st_gid) for path in runs} == {(NOBODY_ID,) * 2}


def test_check_does_not_run_an_interpreter_named_by_a_forged_process_command_line(
    tmp_path: Path, other: Environment
) -> None:
    """Any user can give a set-user-ID program, which then belongs to root, such a command line."""
    conf = write(tmp_path, BASE.replace(RPC, "pidfile = %(here)s/pid\n"))
    other.python.unlink()
    other.python.symlink_to("/bin/sh")
    command = [str(other.python), "-c", "read supervisord"]
    with running(command) as planted:
        (tmp_path / "pid").write_text(str(planted.pid))
        result = checked(conf)
    assert (result.outcome, result.interpreter) == (Suitability.UNKNOWN, None)
