"""A smoke test on Supervisor 4.2.5. `make test-supervisor-4.2` runs all live tests on it."""

from __future__ import annotations

import os
import re
import signal
import socket
from contextlib import ExitStack
from pathlib import Path
from xmlrpc.client import dumps

import pytest

from tests.support.live.harness import LiveHost, ReceivedEvents, wait_for
from tests.support.runner.requirements import OLD_SUPERVISOR

PROGRAMS = """
[program:camera]
command = sleep 1000
startsecs = 0
autostart = false
"""


def open_sockets(host: LiveHost) -> int:
    return sum(target.startswith("socket:") for target in host.fds())


def start_while_connections_close(host: LiveHost, name: str) -> None:
    """Start a program so that its log files reuse the descriptors of closed connections."""
    body = dumps((name, False), "supervisor.startProcess")
    request = f"POST /RPC2 HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    before = open_sockets(host)
    with ExitStack() as stack:
        connections = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(16)]
        for connection in connections:
            connection.connect(str(host.directory / "supervisor.sock"))
        wait_for(lambda: open_sockets(host) >= before + len(connections) - 1, "they are accepted")
        assert host.responds()
        os.kill(host.pid, signal.SIGSTOP)
        wait_for(lambda: "(stopped)" in Path(f"/proc/{host.pid}/status").read_text(), "it stops")
        for connection in connections[:-1]:
            connection.close()
        connections[-1].sendall(request.encode())
        os.kill(host.pid, signal.SIGCONT)
        assert b"200 OK" in connections[-1].recv(100)


def is_sleeping(pid: int) -> bool:
    return re.search(r"State:\s+S", Path(f"/proc/{pid}/status").read_text()) is not None


@pytest.mark.needs("supervisor-4.2")
def test_plugin_and_agent_run_and_survive_a_reload_on_4_2_5(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.environment["PYTHONPATH"] = str(OLD_SUPERVISOR)
    host.write(PROGRAMS)
    host.start()
    assert host.rpc().supervisor.getSupervisorVersion() == "4.2.5"
    received.wait("process", process_name="camera", statename="STOPPED")

    start_while_connections_close(host, "camera")
    received.wait("process", process_name="camera", statename="RUNNING")
    wait_for(
        lambda: all(is_sleeping(host.pid) for _ in range(1000)),
        "supervisord sleeps in its poll instead of spinning",
        timeout_s=20,
    )

    agent = host.agent_pid()
    host.write(PROGRAMS + "[program:radio]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.ctl("reload")
    received.wait("process", process_name="radio", statename="RUNNING")
    host.wait_ready()
    assert host.agent_pid() not in (0, agent)
    assert " CRIT supvisors:" not in host.log()
