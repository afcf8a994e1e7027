"""Log files of a real supervisord during logrotate, and when their directory is attacked."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cli.harness import COMMAND
from tests.support.live.harness import LiveHost, descriptors, wait_for
from tests.support.messages import internal_errors
from tests.support.web.harness import running

PROGRAMS = """
    [program:echo]
    command = cat
    startsecs = 0
    stdout_logfile = %(here)s/echo.log

    [program:victim]
    command = sh -c "echo hello; exec sleep 1000"
    startsecs = 0
    stdout_logfile = %(here)s/logs/app.log

    [eventlistener:listener]
    command = sh -c "echo READY; exec sleep 1000"
    events = PROCESS_COMMUNICATION
    startsecs = 0
    stdout_logfile = %(here)s/logs/listener.log
"""


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveHost]:
    host = LiveHost(tmp_path_factory.mktemp("logs"))
    (host.directory / "logs").mkdir()
    (host.directory / "logs").chmod(0o777)
    options = "state_dir = %(here)s/state\nlogfile = %(here)s/agent.log"
    host.write(PROGRAMS, f"address_list = alpha\nevent_port = {host.event_port}\n{options}")
    try:
        host.start()
        yield host
        assert not internal_errors(host.log())
    finally:
        host.clean()


def test_tail_reads_the_files_that_supervisord_writes_after_their_directory_is_replaced(
    host: LiveHost,
) -> None:
    expected = {"victim": "hello\n", "listener": "READY\n"}
    for name, text in expected.items():
        host.wait_output(name, text)
    logs = host.directory / "logs"
    private = host.directory / "private"
    private.mkdir(0o700)
    for name in ("app.log", "listener.log"):
        (private / name).write_text("secret")
    old = logs.rename(host.directory / "old")
    logs.symlink_to(private)
    try:
        assert {name: host.rpc().supvisors.tail_process(name) for name in expected} == expected
    finally:
        logs.unlink()
        old.rename(logs)


def test_tail_follows_logrotate_and_reports_a_truncation_at_once(
    host: LiveHost, tmp_path: Path
) -> None:
    log = host.directory / "echo.log"
    out = tmp_path / "out"
    supervisor = host.rpc().supervisor

    def write(line: str) -> None:
        supervisor.sendProcessStdin("echo", line)
        wait_for(lambda: out.read_text().endswith(line), out.read_text)

    host.wait_state("echo", "RUNNING")
    with running([*COMMAND, "tail", "-f", "echo", "-c", host.conf], out, PYTHONUNBUFFERED="1"):
        write("before\n")
        log.rename(f"{log}-20260131")
        log.touch()
        write("before the signal\n")
        os.kill(host.pid, signal.SIGUSR2)
        wait_for(lambda: str(log) in descriptors(host.pid))
        write("after\n")
        assert out.with_suffix(".err").read_text() == ""
        os.truncate(log, 0)
        write("after the truncation\n")
        assert "output may be missing" in out.with_suffix(".err").read_text()
    assert out.read_text() == "before\nbefore the signal\nafter\nafter the truncation\n"


@pytest.mark.parametrize("receiver", ["supervisord", "agent"])
def test_sigusr2_makes_the_agent_reopen_its_log(host: LiveHost, receiver: str) -> None:
    log = host.directory / "agent.log"
    agent = host.agent_pid()
    old = log.rename(f"{log}.{receiver}")
    os.kill(agent if receiver == "agent" else host.pid, signal.SIGUSR2)
    wait_for(lambda: log.exists() and "log file reopened" in log.read_text())
    assert str(old) not in descriptors(agent)
    assert host.agent_pid() == agent
