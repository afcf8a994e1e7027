"""Checks whether the ports and sockets of a configuration can be opened.

Each port is bound in the same way as its server would bind it, and is released at once. A port that
is in use by this configuration's own supervisord or agent is not reported.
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

from supvisors.cli.setup.places import problem_at, value_of
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import BUS_PORT_OFFSETS, EVENT_HOST, AddressEntry, ConfigProblem
from supvisors.files.reading import read_end
from supvisors.supervision.liveness_probe import listening

#: Supervisor first binds the socket's path with its pid appended, so the limit leaves room for
#: that.
SOCKET_NAME_BYTES_MAX: Final = 107 - len(".4194304")
#: The state of a listening socket in /proc/net/tcp.
_TCP_LISTEN_STATE: Final = "0A"
#: The number of bytes that are read from a pid file.
PID_BYTES_MAX: Final = 20


def examine_ports(
    reading: ParsedConf, event_port: int | None, local: AddressEntry | None = None
) -> tuple[list[ConfigProblem], list[ConfigProblem]]:
    """Return errors for ports that can never be opened, and warnings for ports now in use.

    Args:
        event_port: the configured event port, or None if it is unknown.
        local: the address entry of this host, or None if it is unknown or has no peers.
    """
    faults: list[ConfigProblem] = []
    warnings: list[ConfigProblem] = []
    for server in reading.servers:
        if server["family"] == socket.AF_UNIX:
            faults += _socket_file_errors(reading, server)
            continue
        section = server["section"]
        value = f"{server['host']}:{server['port']}"
        error = bind_error(server["host"], server["port"])
        if error is None or error.errno == errno.EACCES:
            continue  # supervisord may be run by another user
        if error.errno == errno.EADDRINUSE:
            warnings += port_in_use_warnings(
                reading, section, "port", server["host"], server["port"]
            )
        else:
            problem = (
                "supervisord will not start because it cannot listen on this address "
                f"({error.strerror})"
            )
            hint = "Use an IPv4 address of this host, for example: port = 127.0.0.1:9001"
            faults.append(problem_at(reading, section, "port", problem, hint, value))
    if event_port is not None:
        error = bind_error(EVENT_HOST, event_port)
        if error is not None and error.errno == errno.EADDRINUSE:
            warnings += port_in_use_warnings(
                reading, "supvisors", "event_port", EVENT_HOST, event_port
            )
    return faults, [*warnings, *(_bus_port_warnings(reading, local) if local is not None else ())]


def _bus_port_warnings(reading: ParsedConf, local: AddressEntry) -> Iterator[ConfigProblem]:
    """Yield a warning for each port for connections from other hosts that is in use."""
    assert local.port is not None, f"settings leave {local} without a port"
    host = "127.0.0.1" if local.host == "localhost" else local.host
    try:
        ipaddress.ip_address(host)
    except ValueError:  # for a host name, the agent listens on all interfaces
        host = "*"
    for port in (local.port + offset for offset in BUS_PORT_OFFSETS):
        try:
            listening(host, port).close()
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                yield from port_in_use_warnings(reading, "supvisors", "internal_port", host, port)


def bind_error(host: str, port: int) -> OSError | None:
    """Try to bind a port, and return the error, or None on success."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError as error:
            return error
    return None


def _socket_file_errors(reading: ParsedConf, server: Mapping[str, Any]) -> Iterator[ConfigProblem]:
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


def port_in_use_warnings(
    reading: ParsedConf, section: str, option: str, host: str, port: int
) -> Iterator[ConfigProblem]:
    """Yield a warning for a port in use, unless this supervisord or a child of it is using it."""
    endpoint = f"{host}:{port}"
    is_own = _is_held_by_supervisord(reading.pidfile, port)
    if is_own is None:
        problem = (
            f"{endpoint} is currently in use, and you lack the permission to see by which process"
        )
        hint = "Choose another port, unless the port is in use by this supervisord itself"
    elif not is_own:
        problem = f"another process is listening on {endpoint}"
        hint = (
            f"Choose another port, or stop that process (find it with 'ss -ltnp sport = :{port}')"
        )
    else:
        return
    yield problem_at(reading, section, option, problem, hint, value_of(reading, section, option))


def is_held_by_another(pid: int, host: str, port: int) -> bool:
    """Return True only if a port is certainly in use, and not by this process."""
    error = bind_error(host, port)
    if error is None or error.errno != errno.EADDRINUSE:
        return False
    with suppress(PermissionError):
        listeners = set(_listening_sockets(port))
        return bool(listeners) and listeners.isdisjoint(_open_files(str(pid)))
    return False


def _is_held_by_supervisord(pidfile: str, port: int) -> bool | None:
    """Return whether the supervisord in `pidfile`, or one of its children, listens on a port.

    Return None if this user lacks the permission to find out.
    """
    listening = set(_listening_sockets(port))
    try:
        supervisord = str(int(read_end(pidfile, PID_BYTES_MAX)))
        children = Path(f"/proc/{supervisord}/task/{supervisord}/children").read_text().split()
        return any(not listening.isdisjoint(_open_files(pid)) for pid in (supervisord, *children))
    except PermissionError:
        return None
    except (OSError, ValueError):  # supervisord is not running
        return False


def _listening_sockets(port: int) -> Iterator[str]:
    """Yield `socket:[INODE]`, as in `/proc/PID/fd`, for each socket that listens on a port."""
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        for line in Path(table).read_text().splitlines()[1:]:
            columns = line.split()
            local = columns[1]
            state = columns[3]
            inode = columns[9]
            if state == _TCP_LISTEN_STATE and int(local.rpartition(":")[2], 16) == port:
                yield f"socket:[{inode}]"


def _open_files(pid: str) -> Iterator[str]:
    """Yield the link targets of a process's file descriptors, or nothing if it has exited."""
    with suppress(FileNotFoundError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(FileNotFoundError):  # closed meanwhile
                yield os.readlink(descriptor)
