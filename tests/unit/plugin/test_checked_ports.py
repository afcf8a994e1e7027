"""The test of a health check's port before a start, with real sockets."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from supervisor.options import ServerOptions

from supvisors.domain.runs import Instruction, Instructions
from supvisors.domain.sections import LoadedChecks, Section
from supvisors.plugin.control.checked_ports import (
    CheckedPorts,
    Endpoint,
    PortState,
    parse_endpoint,
    state_of,
)
from supvisors.supervision.runs.loaded_checks import checked_target, with_loaded_checks
from supvisors.supervision.runs.tracker import RunTracker

LOOPBACK = ("127.0.0.1", "::1")


@pytest.fixture
def server() -> Iterator[socket.socket]:
    """A socket that reserves a port, and does not listen yet."""
    with socket.socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(("127.0.0.1", 0))
        yield sock


class Shop:
    """A group of the programs `web` and `other`, of which the named ones check a server's port."""

    def __init__(
        self, directory: Path, server: socket.socket, *checked: str, is_colocated: bool
    ) -> None:
        path = directory / "supervisord.conf"
        programs = "".join(f"[program:{name}]\ncommand = true\n" for name in ("web", "other"))
        path.write_text(f"[supervisord]\n[group:shop]\nprograms = web,other\n{programs}")
        options = ServerOptions()
        options.realize(["-c", str(path)])
        config: Any = options.process_group_configs[0]
        self._processes = config.make_group().processes

        check = f"tcp localhost:{server.getsockname()[1]}"
        instructions = (
            Instruction(f"shop:{n}", readiness=check * (n in checked), shares_host=is_colocated)
            for n in self._processes
        )
        tracker = RunTracker("1", lambda: 0)
        tracker.instruct(Instructions(programs=tuple(instructions)))
        self._ports = CheckedPorts(tracker)

    def start(self, name: str) -> PortState:
        state = self._ports.examine("shop", self._processes[name])
        self._processes[name].pid = os.getpid()
        return state


@pytest.mark.parametrize(
    ("target", "endpoint"),
    [
        ("8000", Endpoint(LOOPBACK, 8000)),
        ("80%(process_num)02d", Endpoint(LOOPBACK, 8003)),
        ("[::1]:8000", Endpoint(("::1",), 8000)),
        ("%(host)s:8000", Endpoint(("0.0.0.0", "::"), 8000)),
        ("http://127.0.0.2:800%(process_num)d/a%20b", Endpoint(("127.0.0.2",), 8003)),
        ("HTTPS://Localhost/health", Endpoint(LOOPBACK, 443)),
        ("example.com:80", None),
        ("99999", None),
        ("%(typo)s", None),
        ("http://[", None),
    ],
)
def test_target_of_a_check_is_parsed(target: str, endpoint: Endpoint | None) -> None:
    assert parse_endpoint(target, 3) == endpoint


@pytest.mark.parametrize(
    ("options", "target"),
    [
        ({"readiness": "tcp=80 within=5", "liveness": "tcp=81"}, "80"),
        ({"readiness": "log=ready", "liveness": "http://localhost/"}, "http://localhost/"),
        ({"liveness": "watchdog=5"}, ""),
    ],
)
def test_section_names_the_checked_port(options: dict[str, str], target: str) -> None:
    section = Section("program:web", "", 1, {name: (text, 1) for name, text in options.items()})
    checks = LoadedChecks(section, is_complete=True)
    assert checked_target(with_loaded_checks(Instruction("shop:web"), checks), checks) == target


def test_port_is_taken_only_while_a_server_listens_at_its_address(server: socket.socket) -> None:
    port = server.getsockname()[1]
    server.listen()
    assert state_of(Endpoint(LOOPBACK, port)) is PortState.TAKEN
    assert state_of(Endpoint(("127.0.0.2",), port)) is PortState.FREE

    with socket.create_connection(("127.0.0.1", port)):
        server.accept()[0].close()
    server.close()
    assert state_of(Endpoint(LOOPBACK, port)) is PortState.FREE


@pytest.mark.parametrize("is_colocated", [False, True])
def test_earlier_server_is_found_although_another_program_runs(
    tmp_path: Path, server: socket.socket, is_colocated: bool
) -> None:
    shop = Shop(tmp_path, server, "web", is_colocated=is_colocated)
    server.listen()
    assert shop.start("other") is PortState.UNKNOWN
    assert shop.start("web") is PortState.TAKEN


def test_processes_may_share_their_port(tmp_path: Path, server: socket.socket) -> None:
    shop = Shop(tmp_path, server, "web", "other", is_colocated=False)
    assert shop.start("other") is PortState.FREE
    server.listen()
    assert shop.start("web") is PortState.UNKNOWN


def test_proxy_of_the_same_application_may_open_the_port_first(
    tmp_path: Path, server: socket.socket
) -> None:
    shop = Shop(tmp_path, server, "web", is_colocated=True)
    shop.start("other")
    server.listen()
    assert shop.start("web") is PortState.UNKNOWN


@pytest.mark.needs("root")
@pytest.mark.parametrize("state", [PortState.FREE, PortState.TAKEN])
def test_privileged_port_is_tested_without_root(state: PortState) -> None:
    endpoint = Endpoint((f"127.77.{state.value}.{os.getpid() % 250 + 1}",), 981)
    with socket.socket() as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((endpoint.addresses[0], endpoint.port))
        if state is PortState.TAKEN:
            server.listen()

        script = (
            "import os, sys, encodings.idna\n"
            "from supvisors.plugin.control.checked_ports import Endpoint, state_of\n"
            f"os.setuid(65534)\nprint(state_of({endpoint!r}).name)"
        )
        found = subprocess.check_output([sys.executable, "-c", script], text=True)
    assert found.strip() == state.name
