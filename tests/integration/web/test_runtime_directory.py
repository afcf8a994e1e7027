"""The agent, the control socket and the HTTP server recover when their sockets are removed."""

from __future__ import annotations

import fcntl
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from tests.support.cli.harness import run
from tests.support.live.harness import listen, wait_for
from tests.support.web.harness import HTTP_PROGRAM, PROGRAMS, Host, hosted


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    """A host whose `[supervisord] environment` would break any Python program."""
    with hosted(tmp_path_factory.mktemp("host")) as host:
        supervisord = host.supervisord
        (supervisord.directory / "app").mkdir()
        (supervisord.directory / "app/json.py").write_text("raise SystemExit('the json of an app')")
        host.write(PROGRAMS)
        variables = 'environment = PYTHONPATH="%(here)s/app",PYTHONHOME="/nonexistent",APP="1"'
        text = supervisord.conf.read_text().replace("[supervisord]", f"[supervisord]\n{variables}")
        supervisord.conf.write_text(text)
        host.start()
        yield host


def directory_of(host: Host) -> Path:
    return Path(psutil.Process(host.pid("supvisors")).environ()["SUPVISORS_TAP"]).parent


def sweep(directory: Path) -> None:
    """Remove the directory in one step, because the plugin may recreate it at any time."""
    shutil.rmtree(directory.rename(directory.with_name("swept")))


def status(host: Host) -> tuple[int, str]:
    done = run("status", "--check", "-c", host.supervisord.conf)
    return done.returncode, done.stdout + done.stderr


def test_python_variables_of_applications_do_not_reach_our_programs(host: Host) -> None:
    host.supervisord.wait_output("camera", "hello")
    assert psutil.Process(host.pid("camera")).environ()["PYTHONHOME"] == "/nonexistent"
    for program in ("supvisors", HTTP_PROGRAM):
        environment = psutil.Process(host.pid(program)).environ()
        assert environment["PYTHONPATH"] == os.environ.get("PYTHONPATH", "")
        assert environment["APP"] == "1"
    assert host.supervisord.rpc().supervisor.reloadConfig() == [[[], [], []]]


def test_directory_is_locked_against_systemd_tmpfiles(host: Host) -> None:
    fd = os.open(directory_of(host), os.O_RDONLY)
    try:
        with pytest.raises(BlockingIOError):
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    finally:
        os.close(fd)


def test_http_server_reconnects_to_the_same_agent_after_a_cleanup(host: Host) -> None:
    agent = host.pid("supvisors")
    sweep(directory_of(host))
    host.kill(HTTP_PROGRAM)
    assert host.pid("supvisors") == agent


def test_agent_started_after_a_cleanup_repeats_no_event(host: Host) -> None:
    supervisor = host.supervisord.rpc().supervisor
    directory = directory_of(host)
    camera = host.pid("camera")
    host.cause_events()
    supervisor.stopProcess("supvisors")
    sweep(directory)
    with listen(host.supervisord.event_port) as events:
        host.spawn("crash")
        supervisor.startProcess("supvisors", False)
        events.wait("event", name="crash", state=200)
    assert events.bodies("event", name="radio") == []
    log = host.supervisord.agent_log
    wait_for(lambda: "after=0" not in log().rpartition("process list received")[2], log)
    assert host.pid("camera") == camera
    host.anonymous.wait_ready()


def test_status_check_reports_sockets_until_they_can_be_recreated(host: Host) -> None:
    sockets = [directory_of(host) / name for name in ("tap.sock", "control.sock")]
    texts = ["cannot create the agent's socket", "cannot create the control socket"]

    def block(path: Path) -> bool:
        path.unlink(missing_ok=True)
        try:
            path.mkdir()
        except FileExistsError:  # it was recreated in between
            return False
        return True

    for path in sockets:
        wait_for(path.is_socket)
        wait_for(lambda path=path: block(path))  # type: ignore[misc]
    wait_for(lambda: all(text in status(host)[1] for text in texts), every_s=0.5)
    assert status(host)[0] != 0
    for path in sockets:
        path.rmdir()
    wait_for(lambda: not any(text in status(host)[1] for text in texts), every_s=0.5)
    assert all(path.is_socket() for path in sockets)
