"""Liveness probes distinguish an agent that is down from a host that is lost.

No program fails over while an agent is stopped, misconfigured or killed. A supervisord that dies is
detected immediately.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import socket
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import pytest

from supvisors.config import PROBE_PORT_OFFSET
from supvisors.supervision.liveness_probe import request_proof
from supvisors.supervision.pid_table_files import SECRET_NAME
from tests.support.live.cluster import LONG, QUICK_LIMIT_S, LiveCluster, now, pause
from tests.support.live.harness import LiveHost, descriptors, wait_for
from tests.support.live.managed import (
    changes,
    copies,
    managed,
    pid_of,
    programs,
    received_bodies,
    wait_changes,
    wait_copies,
)

pytestmark = [pytest.mark.slow, pytest.mark.also_in("live-long")]

#: How long an agent is away after its address was shown SILENT.
AWAY_S: Final = 60.0 if LONG else 2 * QUICK_LIMIT_S
DATABASE: Final = "shop:database"


def rules(hosts: Sequence[str]) -> str:
    """Return rules that start the database on the first of these hosts, with failover."""
    return (
        '<root><application name="shop"><start_sequence>1</start_sequence>'
        '<program name="database"><start_sequence>1</start_sequence><required>true</required>'
        f"<addresses>{', '.join(hosts)}</addresses>"
        "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
        "</program></application></root>"
    )


@contextmanager
def stopped(host: LiveHost) -> Iterator[str]:
    """Stop the agent as for maintenance."""
    host.ctl("stop", "supvisors")
    yield "stopped"
    host.ctl("start", "supvisors")


@contextmanager
def refused(host: LiveHost) -> Iterator[str]:
    """Restart the agent with a typing error in its options."""
    text = host.conf.read_text()
    host.conf.write_text(re.sub(r"event_port = \d+", "event_port = sixty", text))
    host.ctl("reread")
    host.ctl("restart", "supvisors")
    yield "failed to start"
    host.conf.write_text(text)
    host.ctl("reread")
    host.ctl("start", "supvisors")


@contextmanager
def killed(host: LiveHost) -> Iterator[str]:
    """Kill the agent whenever it is there."""
    is_over = threading.Event()

    def kill() -> None:
        while not is_over.wait(0.05):
            with suppress(ProcessLookupError):
                if pid := host.agent_pid():
                    os.kill(pid, signal.SIGKILL)

    thread = threading.Thread(target=kill)
    thread.start()
    try:
        yield "it keeps crashing"
    finally:
        is_over.set()
        thread.join()


@pytest.mark.parametrize(
    ("down", "name"),
    [
        pytest.param(stopped, "alpha", marks=pytest.mark.long("live-long")),  # alpha is the master
        pytest.param(refused, "alpha", marks=pytest.mark.long("live-long")),
        pytest.param(killed, "alpha", marks=pytest.mark.long("live-long")),
        pytest.param(stopped, "beta", marks=pytest.mark.long("live-long")),
        (refused, "beta"),
        (killed, "beta"),
    ],
)
def test_no_program_fails_over_while_only_the_agent_is_down(
    tmp_path: Path, down: Callable[[LiveHost], AbstractContextManager[str]], name: str
) -> None:
    others = [host for host in ("alpha", "beta", "gamma") if host != name]
    with managed(tmp_path, rules([name, *others]), written=written()) as hosts:
        hosts.start()
        wait_copies(hosts, DATABASE, [name])
        held = wait_probed(hosts, name)
        began = now()
        pid = pid_of(hosts, DATABASE, name)

        with down(hosts.by_name[name]) as word:
            hosts.wait_address(name, "SILENT", since=began)
            pause(AWAY_S)
            shown = hosts.wait_agreement(*others)
            assert shown["addresses"][name] == "SILENT", hosts.logs()
            assert database(shown) == ("RUNNING", [name])
            for other in others:
                warnings = "\n".join(hosts.status(other)["warnings"])
                assert f"the agent on {name} is down ({word}" in warnings, warnings
            for other in others:
                assert not [c for c in changes(hosts, other, began) if c[0] == DATABASE]

        hosts.wait_operation(name)
        hosts.wait_consistent()
        assert copies(hosts, DATABASE) == [name]
        # The next agent has the same secret, so an unchanged master keeps its probe connection.
        assert name == "alpha" or held & wait_probed(hosts, name)
        assert pid_of(hosts, DATABASE, name) == pid


@pytest.mark.parametrize(
    "is_agent_down", [pytest.param(False, marks=pytest.mark.long("live-long")), True]
)
def test_liveness_probe_detects_a_dead_host_and_triggers_failover(
    tmp_path: Path, is_agent_down: bool
) -> None:
    with managed(tmp_path, rules(["gamma", "beta", "alpha"]), "", written=written()) as hosts:
        hosts.start()
        wait_copies(hosts, DATABASE, ["gamma"])
        wait_probed(hosts, "gamma")
        first = now()
        if is_agent_down:
            hosts.by_name["gamma"].ctl("stop", "supvisors")
            hosts.wait_address("gamma", "SILENT", since=first)
        began = now()
        hosts.kill_host("gamma")
        hosts.wait_address("gamma", "SILENT", since=first)
        wait_changes(hosts, "alpha", began, [(DATABASE, "beta", "RUNNING")])
        wait_copies(hosts, DATABASE, ["beta"], "alpha", "beta")
        running = [
            at
            for at, body in received_bodies(hosts, "alpha", "event", began)
            if body["state"] == 20
        ]
        print("RUNNING elsewhere after", round(running[0] - began, 2))
        wait_for(lambda: "result=gone" in hosts.by_name["alpha"].agent_log(), hosts.logs)


def written() -> str:
    return programs({"shop": ("database",)})


def database(shown: dict[str, Any]) -> tuple[str, list[str]]:
    (found,) = (p for p in shown["processes"] if p["process_name"] == "database")
    return found["statename"], found["addresses"]


def wait_probed(hosts: LiveCluster, name: str) -> set[str]:
    """Wait until the first other agent is connected to a host's probe port; return the sockets.

    The remaining agents connect only briefly, while they have no master.
    """
    port = hosts.port(name) + PROBE_PORT_OFFSET
    pid = hosts.by_name[hosts.others(name)[0]].agent_pid()
    return wait_for(lambda: _connections(pid, port), f"an agent probes {name}")


def _connections(pid: int, port: int) -> set[str]:
    """Return the sockets by which a process is connected to a port."""
    lines = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()]
    return set(descriptors(pid)) & {
        f"socket:[{fields[9]}]"
        for fields in lines[1:]
        if fields[3] == "01" and int(fields[2].partition(":")[2], 16) == port
    }


def test_single_host_opens_no_liveness_probe_port(host: LiveHost) -> None:
    host.write()
    host.start()
    assert not [line for line in host.ctl("status").splitlines() if "FATAL" in line]
    assert _listening(host) == []


def _listening(host: LiveHost) -> list[str]:
    """Return the local addresses at which a supervisord listens with TCP."""
    sockets = set(host.fds())
    lines = [
        line.split()
        for table in ("tcp", "tcp6")
        for line in Path(f"/proc/{host.pid}/net/{table}").read_text().splitlines()[1:]
    ]
    return [
        fields[1] for fields in lines if fields[3] == "0A" and f"socket:[{fields[9]}]" in sockets
    ]


def probe_response(host: LiveHost) -> str:
    """Probe a host as its peers do, and return the response as it crosses the network."""
    (directory,) = host.pid_tables()
    secret, address, port = json.loads((directory / SECRET_NAME).read_text())
    nonce = "0" * 32
    payload = ""
    with socket.create_connection((address, port), 5) as sock, sock.makefile() as lines:
        for sequence in range(2):  # the first response is the challenge
            sock.sendall(f"{nonce} {request_proof(secret, nonce, payload, sequence)}\n".encode())
            payload = lines.readline().strip().partition(" ")[2]
    return payload


def test_probe_response_quotes_nothing_from_the_configuration(tmp_path: Path) -> None:
    command = tmp_path / "private-path" / "sleep"
    command.parent.mkdir()
    command.symlink_to(shutil.which("sleep") or "")
    program = (
        f"[group:shop]\nprograms = database\n[program:database]\ncommand = {command} 1000\n"
        "autostart = false\nautorestart = true\nstartretries = 0\n"
    )
    with managed(tmp_path, rules(["beta"]), written=program) as hosts:
        hosts.start()
        beta = hosts.by_name["beta"]
        pid = beta.wait_state(DATABASE, "RUNNING")["pid"]
        wait_probed(hosts, "beta")

        with refused(beta):
            beta.wait_state("supvisors", "FATAL")
            command.unlink()
            os.kill(pid, signal.SIGKILL)
            wait_for(lambda: "ended" in probe_response(beta), beta.log, 20, every_s=0.2)
            response = probe_response(beta)

            assert [word for word in ("sixty", "private-path") if word in response] == []
            assert json.loads(response)["agent"] == "refused"
            wait_for(lambda: "supvisors check" in str(hosts.status("alpha")["warnings"]))
