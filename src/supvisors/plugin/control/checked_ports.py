"""Finds out, before a program starts, whether the port of its health check already has a server.

Such a server would pass the check in the program's place. That is intended for a check through a
permanent proxy, so the master decides whether it matters; see `core/reconciler/returns.py`.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
from enum import Enum, auto
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from supervisor.process import Subprocess

from supvisors.plugin.config.config_hook import process_num_of
from supvisors.supervision.runs.loaded_checks import checked_target
from supvisors.supervision.runs.tracker import RunTracker

#: Stands for `%(host)s`, which the plugin could not resolve without blocking.
_OWN_HOST: Final = "own-host"
_ADDRESSES: Final = {"localhost": ("127.0.0.1", "::1"), _OWN_HOST: ("0.0.0.0", "::")}
_DEFAULT_PORTS: Final = {"http": 80, "https": 443}


class PortState(Enum):
    """What a program finds on the port of its health check."""

    FREE = auto()
    #: A server that does not belong to its application.
    TAKEN = auto()
    #: It has no such check, its application shares the port, or its address is not local.
    UNKNOWN = auto()


class Endpoint(NamedTuple):
    """The local addresses and the port to which a check connects."""

    addresses: tuple[str, ...]
    port: int


class CheckedPorts:
    """Tests the ports of health checks, without blocking."""

    def __init__(self, tracker: RunTracker) -> None:
        self._tracker = tracker
        #: By colocated group, the ports that were free before its first process started.
        self._free_at_first: dict[str, set[Endpoint]] = {}

    def endpoint_of(self, group: str, process: Subprocess) -> Endpoint | None:
        """Return where a process is checked, or None if it has no valid `tcp` or `http` check."""
        namespec = f"{group}:{process.config.name}"
        checks = self._tracker.conditions.checks_of(namespec)
        target = checked_target(self._tracker.instruction(namespec), checks)
        return parse_endpoint(target, process_num_of(process.config)) if target else None

    def examine(self, group: str, process: Subprocess) -> PortState:
        """Return the state of the port of a process that is about to be spawned."""
        members = process.group.processes.values() if process.group is not None else ()
        is_colocated = self._tracker.instruction(f"{group}:{process.config.name}").shares_host
        if is_colocated and not any(each.pid for each in members):
            endpoints = filter(None, {self.endpoint_of(group, each) for each in members})
            self._free_at_first[group] = {e for e in endpoints if state_of(e) is PortState.FREE}

        endpoint = self.endpoint_of(group, process)
        state = state_of(endpoint) if endpoint is not None else PortState.UNKNOWN
        if state is not PortState.TAKEN:
            return state

        # The application's own proxy may have been faster here than on the previous host.
        if is_colocated and endpoint in self._free_at_first.get(group, ()):
            return PortState.UNKNOWN

        # The processes of a FastCGI program share one socket, and others use SO_REUSEPORT.
        if any(each.pid and self.endpoint_of(group, each) == endpoint for each in members):
            return PortState.UNKNOWN
        return state


def parse_endpoint(target: str, process_num: int) -> Endpoint | None:
    """Return the endpoint of a check's `PORT`, `HOST:PORT` or URL, or None if that is invalid."""
    scheme, separator, rest = target.partition("://")
    try:
        # The rest of a URL may have a `%` that is no expansion.
        server = urlsplit(f"//{rest}").netloc if separator else target
        server %= {"process_num": process_num, "host": _OWN_HOST}
        parts = urlsplit(f"//{server}" if separator or ":" in server else f"//localhost:{server}")
        port = parts.port or _DEFAULT_PORTS[scheme.lower()]
        host = parts.hostname or ""
        return Endpoint(_ADDRESSES.get(host) or (str(ipaddress.ip_address(host)),), port)
    except (ValueError, TypeError, KeyError):
        return None


def state_of(endpoint: Endpoint) -> PortState:
    """Return whether a socket listens at an endpoint."""
    errors = {_bind_error(address, endpoint.port) for address in endpoint.addresses}
    if errno.EADDRINUSE in errors:
        return PortState.TAKEN

    # The other errors show a remote address, or a host without IPv6.
    return PortState.FREE if 0 in errors else PortState.UNKNOWN


def _bind_error(address: str, port: int) -> int:
    """Return the error that a server would get for binding a port, or 0."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as sock:
            # The closed connections of a previous server must not count.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                sock.bind((address, port))
            except PermissionError:
                return _privileged_port_error(sock, address, port)
    except OSError as error:
        return error.errno or errno.EIO
    return 0


def _privileged_port_error(sock: socket.socket, address: str, port: int) -> int:
    """Connect to a port that a program may bind through a capability, unlike its supervisord."""
    sock.setblocking(False)
    sock.connect_ex((address, port))

    # The kernel completes a local connection within the first call, and the second has the result.
    result = sock.connect_ex((address, port))
    return {0: errno.EADDRINUSE, errno.ECONNREFUSED: 0}.get(result, errno.EACCES)
