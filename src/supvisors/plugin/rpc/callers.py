"""Identifies the caller of the request that supervisord is currently serving.

`supervisorctl update` stops and removes a group over one connection, whereas an operator's `stop`
and `remove` use two. The calls and their timing can be identical, so only the connection
distinguishes an intended stop from one that is part of an update.

Supervisor's automatic actions and the agent's requests have no caller. The exception is an update
requested by the agent, which gets its own caller ID.
"""

from __future__ import annotations

import functools
import os
import platform
import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from supervisor.http import supervisor_af_unix_http_server
from supervisor.medusa.http_server import http_request, http_server
from supervisor.web import DeferredWebProducer
from supervisor.xmlrpc import DeferredXMLRPCResponse, supervisor_xmlrpc_handler

from supvisors.plugin.rpc.access import CLUSTER, DENY_ALL, RpcAccess
from supvisors.plugin.rpc.cross_site import cross_site_reason
from supvisors.supervision.process_tree import peer_ids

ATTRIBUTE = "supvisors"
NAME_LENGTH_MAX = 64


@dataclass(frozen=True)
class ServerInfo:
    """The information that the plugin attaches to one of supervisord's HTTP servers.

    Attributes:
        names: this host's names in lower case; None for a unix socket, which browsers cannot reach.
    """

    access: RpcAccess
    names: frozenset[str] | None


#: The fallback for a server that was not registered.
UNKNOWN = ServerInfo(DENY_ALL, frozenset())

_requests: list[http_request] = []


def caller() -> int | None:
    """Return the connection number of the current caller, or None without one."""
    # Medusa, Supervisor's HTTP library, uses one counter for the connections of all servers.
    return _requests[-1].channel.channel_number if _requests else None


def caller_among(pids: Iterable[int]) -> int:
    """Return the one of some local processes that has sent the current request, or 0."""
    with suppress(OSError, IndexError):
        channel = _requests[-1].channel
        if channel.socket.family == socket.AF_UNIX:
            peer, _ = peer_ids(channel.socket)
            return peer if peer in pids else 0

        ports = channel.socket.getpeername()[1], channel.socket.getsockname()[1]
        link = _socket_link(channel.channel_number, *ports)
        return next((pid for pid in pids if link and link in _open_files(pid)), 0)
    return 0


@functools.lru_cache(maxsize=1)
def _socket_link(_connection: int, client_port: int, server_port: int) -> str:
    """Return how /proc/PID/fd shows the client's end of a TCP connection, or '' if it is remote."""
    with open("/proc/net/tcp") as table:
        for _, local, remote, *rest in map(str.split, table):
            if local.endswith(f":{client_port:04X}") and remote.endswith(f":{server_port:04X}"):
                return f"socket:[{rest[6]}]"
    return ""


def _open_files(pid: int) -> set[str]:
    links = set()
    with suppress(OSError):
        for name in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):
                links.add(os.readlink(f"/proc/{pid}/fd/{name}"))
    return links


def caller_name() -> str:
    """Return the `From` header of a request on the unix socket, otherwise ''."""
    if not _requests or _server_info().names is not None:
        return ""
    return str(_requests[-1].get_header("from") or "")[:NAME_LENGTH_MAX]


def is_local() -> bool:
    """Return whether the current HTTP request lacks the permission to affect other hosts.

    This is the case if its server does not allow `cluster` access, or if it may be a cross-site
    request.
    """
    return bool(_requests) and (
        _server_info().access.allows != CLUSTER or cross_site_problem() != ""
    )


def cross_site_problem() -> str:
    """Return why the current request may be a cross-site request, or '' if it is not one."""
    names = _server_info().names if _requests else None
    return "" if names is None else cross_site_reason(_requests[-1].header, names)


def _server_info() -> ServerInfo:
    entry: ServerInfo = getattr(_requests[-1].channel.server, ATTRIBUTE, UNKNOWN)
    return entry


def register_server(server: http_server, access: RpcAccess, identifier: str) -> None:
    """Attach the access policy and this host's names to one of supervisord's HTTP servers.

    Args:
        identifier: supervisord's `identifier`, which is often the host name.
    """
    names = None
    if not isinstance(server, supervisor_af_unix_http_server):
        candidates = ("localhost", platform.node(), identifier, server.server_name, server.ip)
        names = frozenset(name.lower() for name in candidates if name)
    setattr(server, ATTRIBUTE, ServerInfo(access, names))


def track_callers() -> None:
    """Patch Supervisor's HTTP handlers to record which request is being served.

    This includes deferred requests, which continue in later loop iterations, such as those of
    Supervisor's web page.
    """
    original = supervisor_xmlrpc_handler.continue_request
    if hasattr(original, ATTRIBUTE):
        return

    @functools.wraps(original)
    def continue_request(self: supervisor_xmlrpc_handler, data: str, request: http_request) -> None:
        _serve(request, lambda: original(self, data, request))

    continue_request.supvisors = True  # type: ignore[attr-defined]
    supervisor_xmlrpc_handler.continue_request = continue_request
    DeferredXMLRPCResponse.more = _with_tracking(DeferredXMLRPCResponse.more)
    DeferredWebProducer.more = _with_tracking(DeferredWebProducer.more)


def _with_tracking(more: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(more)
    def tracked(self: DeferredXMLRPCResponse | DeferredWebProducer) -> object:
        return _serve(self.request, lambda: more(self))

    return tracked


def _serve(request: http_request, handler: Callable[[], object]) -> object:
    _requests.append(request)
    try:
        return handler()
    finally:
        _requests.pop()
