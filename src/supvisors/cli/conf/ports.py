"""Whether the ports and sockets of a configuration can be opened.

Invariants: each port is tried as its server would open it, and let go at once. This very
supervisord and its agent may hold their own ports and sockets.
"""

from __future__ import annotations

import errno
import ipaddress
import os
import socket
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from supvisors.cli.conf.places import problem_at, value_of
from supvisors.cli.conf.supervisor_conf import ConfReading
from supvisors.config import BUS_PORT_OFFSETS, EVENT_HOST, AddressEntry, ConfigProblem
from supvisors.shared.files import read_end
from supvisors.shared.liveness_probe import listening

#: Supervisor binds a name that is longer by its process id, and moves it.
SOCKET_NAME_BYTES_MAX: Final = 107 - len(".4194304")
#: State of a socket that listens, in /proc/net/tcp.
_LISTENS: Final = "0A"
#: Of what a pid file has.
PID_BYTES_MAX: Final = 20


def examine_ports(
    reading: ConfReading, event_port: int | None, local: AddressEntry | None = None
) -> tuple[list[ConfigProblem], list[ConfigProblem]]:
    """Return faults and warnings: what can never be opened, and what is taken at this moment.

    Args:
        event_port: None when it is not known.
        local: the entry of this host, None when it is not known or has no peers.
    """
    faults: list[ConfigProblem] = []
    warnings: list[ConfigProblem] = []
    for server in reading.servers:
        if server["family"] == socket.AF_UNIX:
            faults += _socket_file(reading, server)
            continue
        section = server["section"]
        value = f"{server['host']}:{server['port']}"
        error = _error_of(server["host"], server["port"])
        if error is None or error.errno == errno.EACCES:
            continue  # supervisord may be run by another user
        if error.errno == errno.EADDRINUSE:
            warnings += port_taken(reading, section, "port", server["host"], server["port"])
        else:
            problem = (
                "supervisord will not start because it cannot listen on this address "
                f"({error.strerror})"
            )
            hint = "Use an IPv4 address of this host, for example: port = 127.0.0.1:9001"
            faults.append(problem_at(reading, section, "port", problem, hint, value))
    if event_port is not None:
        error = _error_of(EVENT_HOST, event_port)
        if error is not None and error.errno == errno.EADDRINUSE:
            warnings += port_taken(reading, "supvisors", "event_port", EVENT_HOST, event_port)
    return faults, [*warnings, *(_peers_ports(reading, local) if local is not None else ())]


def _peers_ports(reading: ConfReading, local: AddressEntry) -> Iterator[ConfigProblem]:
    """Yield a warning about each port that peers use and that is taken."""
    assert local.port is not None, f"settings leave {local} without a port"
    host = "127.0.0.1" if local.host == "localhost" else local.host
    try:
        ipaddress.ip_address(host)
    except ValueError:  # a name: all addresses of this host are listened at
        host = "*"
    for port in (local.port + offset for offset in BUS_PORT_OFFSETS):
        try:
            listening(host, port).close()
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                yield from port_taken(reading, "supvisors", "internal_port", host, port)


def _error_of(host: str, port: int) -> OSError | None:
    """Return why a port cannot be opened, None when it can."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError as error:
            return error
    return None


def _socket_file(reading: ConfReading, server: Mapping[str, Any]) -> Iterator[ConfigProblem]:
    file = server["file"]
    directory = os.path.dirname(file)
    if not os.path.isdir(directory):
        problem = (
            f"supervisord will not start because the socket's directory {directory} does not exist"
        )
        hint = "Create the directory, or correct the path"
    elif len(os.fsencode(file)) > SOCKET_NAME_BYTES_MAX:
        problem = "supervisord will not start because the path is too long for a socket"
        hint = f"Use a path of at most {SOCKET_NAME_BYTES_MAX} bytes"
    else:
        return
    yield problem_at(reading, server["section"], "file", problem, hint, file)


def port_taken(
    reading: ConfReading, section: str, option: str, host: str, port: int
) -> Iterator[ConfigProblem]:
    """Yield a warning about a port that is in use, unless it is as it should be."""
    where = f"{host}:{port}"
    is_own = _is_own(reading.pidfile, port)
    if is_own is None:
        problem = (
            f"{where} is currently in use, and you lack the permission to see by which process"
        )
        hint = "Choose another port, unless the port is in use by this supervisord itself"
    elif not is_own:
        problem = f"another process is listening on {where}"
        hint = (
            f"Choose another port, or stop that process (find it with 'ss -ltnp sport = :{port}')"
        )
    else:
        return
    yield problem_at(reading, section, option, problem, hint, value_of(reading, section, option))


def is_held_by_another(pid: int, host: str, port: int) -> bool:
    """Return True only if a port is certainly in use, and not by this process."""
    error = _error_of(host, port)
    if error is None or error.errno != errno.EADDRINUSE:
        return False
    with suppress(PermissionError):
        listeners = set(_listening(port))
        return bool(listeners) and listeners.isdisjoint(_open_files(str(pid)))
    return False


def _is_own(pidfile: str, port: int) -> bool | None:
    """Tell whether the supervisord of a pid file, or a child of it, listens on a port.

    Returns:
        None when this user may not know.
    """
    listening = set(_listening(port))
    try:
        supervisord = str(int(read_end(pidfile, PID_BYTES_MAX)))
        children = Path(f"/proc/{supervisord}/task/{supervisord}/children").read_text().split()
        return any(not listening.isdisjoint(_open_files(pid)) for pid in (supervisord, *children))
    except PermissionError:
        return None
    except (OSError, ValueError):  # it does not run
        return False


def _listening(port: int) -> Iterator[str]:
    """Yield the sockets that listen on a port, as the links of descriptors name them."""
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        for line in Path(table).read_text().splitlines()[1:]:
            columns = line.split()
            local = columns[1]
            state = columns[3]
            inode = columns[9]
            if state == _LISTENS and int(local.rpartition(":")[2], 16) == port:
                yield f"socket:[{inode}]"


def _open_files(pid: str) -> Iterator[str]:
    """Yield what the descriptors of a process stand for, as far as it lives."""
    with suppress(FileNotFoundError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(FileNotFoundError):  # closed meanwhile
                yield os.readlink(descriptor)
