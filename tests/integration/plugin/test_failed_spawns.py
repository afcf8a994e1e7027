"""A failed spawn leaves nothing behind that harms supervisord or its other programs."""

from __future__ import annotations

import os
import shutil
import signal
import socket
from pathlib import Path

import pytest

from tests.support.live.harness import LiveHost, wait_for, wait_program

#: A Supervisor plugin that makes `fork` fail while the file `full` exists. RLIMIT_NPROC would not
#: work, because the tests may run as root.
FULL_PROCESS_TABLE = """
import errno, os

def install(supervisord):
    fork = os.fork

    def fork_unless_full():
        if os.path.exists("full"):
            raise OSError(errno.EAGAIN, os.strerror(errno.EAGAIN))
        return fork()

    os.fork = fork_unless_full
    return object()
"""


def start_with_failed_fork(host: LiveHost) -> None:
    """Start the host, and let the only `fork` of the program `victim` fail.

    The plugin causes such a failure on purpose after a stall, which `test_half_alive.py` covers.
    """
    host.module_path("process_table.py").write_text(FULL_PROCESS_TABLE)

    # Of two handlers for one descriptor, supervisord uses that with the larger `priority` number.
    host.write(
        """
        [rpcinterface:process_table]
        supervisor.rpcinterface_factory = process_table:install
        [program:neighbour]
        command = sh -c 'echo hello from %(process_num)d; exec sleep 1000'
        process_name = p%(process_num)d
        numprocs = 4
        autostart = false
        priority = 1
        [program:victim]
        command = sleep 1000
        autostart = false
        startretries = 0
        priority = 2
        """
    )
    host.start()

    (host.directory / "full").touch()
    assert "spawn error" in host.ctl("start", "victim")
    (host.directory / "full").unlink()
    assert "Too many processes" in host.log()


def test_supervisord_responds_on_every_connection_after_a_failed_fork(host: LiveHost) -> None:
    start_with_failed_fork(host)

    host.check_many_connections()


def test_supervisord_becomes_idle_after_a_failed_fork(host: LiveHost) -> None:
    start_with_failed_fork(host)

    status = Path(f"/proc/{host.pid}/status")
    wait_for(lambda: "S (sleeping)" in status.read_text(), "supervisord waits for events")


def test_output_of_other_programs_reaches_their_own_logs_after_a_failed_fork(
    host: LiveHost,
) -> None:
    start_with_failed_fork(host)

    host.rpc().supervisor.startProcessGroup("neighbour", False)

    for number in range(4):
        host.wait_output(f"neighbour:p{number}", f"hello from {number}")


@pytest.mark.parametrize(
    "section",
    [
        "[program:victim]\nstdout_logfile = %(here)s/logs/victim.log",
        "[program:victim]\nstderr_logfile = %(here)s/logs/victim.log",
        "[program:victim]\nstdout_logfile = %(here)s/logs/victim.log\nredirect_stderr = true",
        "[eventlistener:victim]\nstderr_logfile = %(here)s/logs/victim.log\nevents = TICK_3600",
    ],
    ids=["stdout", "stderr", "redirect_stderr", "event listener"],
)
def test_starts_leak_no_pipes_while_the_log_directory_is_missing(
    host: LiveHost, section: str
) -> None:
    logs = host.directory / "logs"
    logs.mkdir()
    host.write(f"{section}\ncommand = sleep 1000\nautostart = false\nstartretries = 0\n")
    host.start()
    shutil.rmtree(logs)

    def pipes() -> list[str]:
        return [each for each in host.fds() if each.startswith("pipe:")]

    before = pipes()
    for _ in range(3):
        assert "spawn error" in host.ctl("start", "victim")
        host.wait_state("victim", "FATAL")
    wait_for(lambda: set(pipes()) <= set(before), lambda: f"no new pipes: {before}, {pipes()}")

    logs.mkdir()
    assert "victim: started" in host.ctl("start", "victim")


@pytest.mark.parametrize(
    "options",
    [
        "startretries = 1000",
        "startretries = 0\nautorestart = false\nfailover = together\n"
        "running_failure_strategy = RESTART_PROCESS",
    ],
    ids=["retried by Supervisor", "retried by the master"],
)
def test_fastcgi_program_returns_once_its_socket_can_be_opened(
    host: LiveHost, options: str
) -> None:
    path = host.directory / "run/php"
    path.parent.mkdir()
    host.write(
        f"[fcgi-program:php]\nsocket = unix://{path}\ncommand = sleep 1000\n{options}",
        f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = %(here)s/state\n",
    )
    host.start()
    crashed_pid = host.wait_state("php", "RUNNING")["pid"]

    shutil.rmtree(path.parent)
    os.kill(crashed_pid, signal.SIGKILL)
    error = f"spawnerr: cannot open the FastCGI socket unix://{path} (No such file or directory)"
    wait_for(lambda: host.responds() and host.log().count(error) >= 2, host.log)

    def accepts_connections() -> bool:
        with socket.socket(socket.AF_UNIX) as client:
            return client.connect_ex(str(path)) == 0

    path.parent.mkdir()
    pid = host.wait_state("php", "RUNNING")["pid"]
    wait_program(pid, "sleep")
    assert os.readlink(f"/proc/{pid}/fd/0").startswith("socket:")
    assert accepts_connections()

    host.ctl("stop", "php")
    assert not accepts_connections()
