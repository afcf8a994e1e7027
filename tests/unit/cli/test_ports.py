"""`supvisors check` detects ports and sockets that supervisord would fail to open."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.cli.setup.ports import examine_ports
from supvisors.cli.setup.supervisor_conf import read
from supvisors.config import BUS_PORT_OFFSETS, AddressEntry
from tests.support.cli.harness import BASE, SUPERVISORD, write
from tests.support.live.harness import free_port
from tests.support.messages import assert_mentions
from tests.support.ports import internal_port


def problems_of(
    conf: Path, event_port: int | None = None, local: AddressEntry | None = None
) -> tuple[list[str], list[str]]:
    """Return the errors and the warnings as strings."""
    faults, warnings = examine_ports(read(str(conf)), event_port, local)
    return [str(each) for each in faults], [str(each) for each in warnings]


@pytest.mark.parametrize("host", ["[::1]", "::1", "no.such.host.invalid", "192.0.2.7"])
def test_an_http_address_that_cannot_be_bound_is_an_error(host: str, tmp_path: Path) -> None:
    port = f"{host}:{free_port()}"
    conf = write(tmp_path, f"{BASE}[inet_http_server]\nport = {port}\n")
    (fault,), warnings = problems_of(conf)
    assert warnings == []
    assert fault.startswith(
        f"{conf}:9: [inet_http_server] port = '{port}': supervisord will not start"
    )
    assert_mentions(fault, "IPv4", "port = 127.0.0.1:9001")


@pytest.mark.parametrize("host", ["127.0.0.1:", "localhost:", "*:", ""])
def test_an_http_address_that_can_be_bound_causes_no_findings(host: str, tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[inet_http_server]\nport = {host}{free_port()}\n")
    assert problems_of(conf) == ([], [])


@pytest.mark.parametrize(
    ("file", "words"),
    [
        ("/no/such/x.sock", "directory /no/such does not exist"),
        (f"/tmp/{100 * 'x'}", "is too long"),
    ],
)
def test_a_unix_socket_that_cannot_be_created_is_an_error(
    file: str, words: str, tmp_path: Path
) -> None:
    conf = write(tmp_path, f"{SUPERVISORD}[unix_http_server]\nfile = {file}\n")
    (fault,), _ = problems_of(conf)
    assert f"[unix_http_server] file = '{file}': supervisord will not start" in fault
    assert words in fault


@pytest.fixture
def busy_port() -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


def test_warns_when_another_process_uses_the_http_or_event_port(
    busy_port: int, tmp_path: Path
) -> None:
    conf = write(tmp_path, f"{BASE}[inet_http_server]\nport = 127.0.0.1:{busy_port}\n")
    faults, warnings = problems_of(conf, event_port=busy_port)
    assert faults == []
    assert len(warnings) == 2
    for warning in warnings:
        assert f"another process is listening on 127.0.0.1:{busy_port}." in warning


@pytest.mark.parametrize("host", ["127.0.0.1", "alpha", "localhost"])
@pytest.mark.parametrize("offset", BUS_PORT_OFFSETS)
def test_warns_when_another_process_uses_an_internal_port(
    host: str, offset: int, tmp_path: Path
) -> None:
    conf = write(tmp_path, BASE)
    first = internal_port()
    local = AddressEntry("alpha", host, first)
    assert problems_of(conf, local=local) == ([], [])
    with socket.create_server(("127.0.0.1", first + offset)):
        faults, (warning,) = problems_of(conf, local=local)
    assert faults == []
    assert "[supvisors] internal_port" in warning
    assert f":{first + offset}." in warning
