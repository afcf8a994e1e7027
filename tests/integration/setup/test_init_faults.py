"""`supvisors init` under signals, and with a real supervisord that has no HTTP server yet."""

from __future__ import annotations

import itertools
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from supvisors.cli import main
from supvisors.cli.setup import supervisor_conf
from tests.support.cli.harness import RPC, TIMEOUT_S, check_one_line, run, write
from tests.support.cli.init import PLAIN, debian_like, init, snapshot
from tests.support.forked import run_forked
from tests.support.live.harness import LiveHost, wait_for
from tests.support.ports import internal_port

LONG = pytest.mark.long("live-long")
#: The audit events of Python that change a file system.
CHANGES = {"os.mkdir", "os.rename", "os.link", "os.chmod", "os.chown"}


def _main_with_signal() -> None:
    """Run the command line, and send it a signal just before one of its changes to the disk."""
    steps = itertools.count()

    def hook(event: str, _arguments: object) -> None:
        if event in CHANGES and next(steps) == int(os.environ["STEP"]):
            signal.raise_signal(int(os.environ["SIGNAL"]))

    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.dont_write_bytecode = True  # otherwise a late import would count as a step
    sys.addaudithook(hook)
    main()


@pytest.mark.parametrize(
    "number",
    [
        signal.SIGTERM,
        pytest.param(signal.SIGKILL, marks=LONG),
        pytest.param(signal.SIGINT, marks=LONG),
    ],
)
def test_interrupted_init_leaves_the_supervisord_configuration_unchanged(
    tmp_path: Path, number: int
) -> None:
    for step in itertools.count():
        directory = tmp_path / str(step)
        conf = debian_like(directory)
        before = snapshot(directory)
        argv = ["supvisors", "init", "--example", "--yes", "-c", str(conf)]
        environment = {**os.environ, "STEP": str(step), "SIGNAL": str(int(number))}
        done = run_forked(_main_with_signal, argv, timeout_s=TIMEOUT_S, environment=environment)
        if done.returncode == 0:
            break
        if number != signal.SIGKILL:
            assert "interrupted" in done.stderr
            assert snapshot(directory) == before
            continue
        reading = supervisor_conf.read(str(conf))
        assert reading.errors == ()
        assert not reading.parser.has_section("rpcinterface:supvisors")
        assert list(reading.autostarted) == [("program:my--app", "my--app")]
        assert init(conf, "--example").returncode == 0
        assert not list(directory.rglob(".*.conf.new"))
    assert step >= 10


@contextmanager
def daemon(directory: Path, conf: str | Path) -> Iterator[int]:
    """Start supervisord from `directory`, and yield its pid."""
    command = [sys.executable, "-m", "supervisor.supervisord", "-c", conf]
    subprocess.run(command, cwd=directory, check=True)
    pidfile = directory / "pid"
    pid = int(wait_for(lambda: pidfile.exists() and pidfile.read_text()))
    try:
        yield pid
    finally:
        os.kill(pid, signal.SIGKILL)


def test_init_reload_on_a_copied_configuration_does_not_reload_the_original_supervisord(
    tmp_path: Path,
) -> None:
    text = PLAIN.replace("%(here)s", str(tmp_path))
    with daemon(tmp_path, write(tmp_path, text)):
        copy = write(tmp_path / "copy", text)
        check_one_line(init(copy, "--reload", "--dry-run"), 1, f"none uses {copy}")


def test_a_relative_path_that_a_reload_would_not_find_is_an_error(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{PLAIN}directory = /\n")
    with daemon(tmp_path, conf.name) as pid:
        facts = (f"pid {pid}", f"'-c {conf.name}'", "absolute path")
        check_one_line(init(conf, "--reload", "--dry-run"), 1, *facts)
        conf.write_text(conf.read_text() + RPC)
        done = run("check", conf)
    assert done.returncode == 1
    assert all(fact in done.stdout for fact in facts)


def test_check_fails_if_a_reload_would_find_the_http_port_taken(tmp_path: Path) -> None:
    conf = write(tmp_path, PLAIN)
    with daemon(tmp_path, conf), socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        conf.write_text(f"{PLAIN}{RPC}[inet_http_server]\nport = 127.0.0.1:{port}\n")
        done = run("check", conf)
    assert done.returncode == 1
    assert "would exit on a reload" in done.stdout


def test_check_fails_for_an_environment_variable_set_in_the_shell_but_not_in_supervisord(
    tmp_path: Path,
) -> None:
    conf = write(tmp_path, PLAIN)
    with daemon(tmp_path, conf):
        conf.write_text(f"{PLAIN}{RPC}[program:a]\ncommand = %(ENV_TOOL)s %(ENV_PATH)s\n")
        done = run("check", conf, TOOL="true")
    assert done.returncode == 1
    assert [name for name in ("TOOL", "PATH") if f"{name} is set" in done.stdout] == ["TOOL"]
    assert "your shell" in done.stdout


@LONG
@pytest.mark.parametrize("exists", [True, False])
def test_supervisord_runs_a_configuration_that_had_no_server_or_did_not_exist(
    tmp_path: Path, exists: bool
) -> None:
    host = LiveHost(tmp_path)
    host.prefix = () if exists else ("sh", "-c", 'exec "$@" --nodaemon', "sh")
    place = ("--at", f"127.0.0.1:{internal_port()}")
    try:
        if exists:
            write(tmp_path, "[supervisord]\nnodaemon = true\n")
            host.launch()
            wait_for((tmp_path / "supervisord.pid").exists, host.log)
        done = init(host.conf, *place, *["--reload"] * exists)
        assert done.returncode == 0, done.stderr
        if not exists:
            host.start()
        assert host.rpc().supvisors.get_supvisors_state()["statename"] == "OPERATION"
        assert "supvisors" in host.ctl("status")
    finally:
        host.clean()
