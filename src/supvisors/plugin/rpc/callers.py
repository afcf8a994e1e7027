"""The caller of the request that supervisord is serving right now.

Invariants: what Supervisor does by itself, or because the agent asks, has no caller. An update
that the agent asks for is a caller of its own.

`supervisorctl update` stops a group and removes it over one connection; an operator's `stop` and
`remove` come over two. Nothing else tells an intended stop from one that only serves the removal.
Both are the same calls, and may follow on each other as fast.
"""

from __future__ import annotations

import functools
import platform
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from supervisor.http import supervisor_af_unix_http_server
from supervisor.web import DeferredWebProducer
from supervisor.xmlrpc import DeferredXMLRPCResponse, supervisor_xmlrpc_handler

from supvisors.plugin.rpc.access import CLUSTER, SHUT, RpcAccess
from supvisors.plugin.rpc.web_pages import why_foreign

ATTRIBUTE = "supvisors"
NAME_LENGTH_MAX = 64


@dataclass(frozen=True)
class CallerEntry:
    """One HTTP server.

    Attributes:
        names: of this host, in lower case; None where no web page can send anything.
    """

    access: RpcAccess
    names: frozenset[str] | None


#: Of a server that nobody has noted.
UNKNOWN = CallerEntry(SHUT, frozenset())

_requests: list[Any] = []
_own: list[int] = []


@contextmanager
def own_caller(number: int) -> Iterator[None]:
    """Let what is done meanwhile have a caller, by a number that no connection has."""
    _own.append(number)
    try:
        yield
    finally:
        _own.pop()


def caller() -> int | None:
    """Return the number of the connection that asks right now, None for none."""
    if _own:
        return _own[-1]
    # medusa numbers the connections of all servers in one row
    return _requests[-1].channel.channel_number if _requests else None


def caller_name() -> str:
    """Return the name that a caller at the unix socket gives in its header `From`, else ''."""
    if not _requests or _entry().names is not None:
        return ""
    return str(_requests[-1].get_header("from") or "")[:NAME_LENGTH_MAX]


def is_local() -> bool:
    """Tell whether somebody asks right now whose word counts on this host alone.

    Such a caller used a server that lets nobody reach other hosts, or is a page of another site.
    """
    return bool(_requests) and (_entry().access.allows != CLUSTER or why_refused() != "")


def why_refused() -> str:
    """Return why a page of another site may ask right now, '' when none does."""
    names = _entry().names if _requests else None
    return "" if names is None else why_foreign(_requests[-1].header, names)


def _entry() -> CallerEntry:
    entry: CallerEntry = getattr(_requests[-1].channel.server, ATTRIBUTE, UNKNOWN)
    return entry


def note_server(server: Any, access: RpcAccess, identifier: str) -> None:
    """Note what is known of an HTTP server of supervisord's.

    Args:
        identifier: supervisord's own, which is often the name of the host.
    """
    names = None
    if not isinstance(server, supervisor_af_unix_http_server):
        said = ("localhost", platform.node(), identifier, server.server_name, server.ip)
        names = frozenset(name.lower() for name in said if name)
    setattr(server, ATTRIBUTE, CallerEntry(access, names))


def note_callers() -> None:
    """Have the requests of Supervisor's HTTP servers noted.

    That includes the requests that it continues in later turns, such as all those of its page."""
    asked: Callable[..., Any] = supervisor_xmlrpc_handler.continue_request
    if hasattr(asked, ATTRIBUTE):
        return

    @functools.wraps(asked)
    def continue_request(self: Any, data: Any, request: Any) -> Any:
        return _ask(request, lambda: asked(self, data, request))

    continue_request.supvisors = True  # type: ignore[attr-defined]
    supervisor_xmlrpc_handler.continue_request = continue_request
    for producer in (DeferredXMLRPCResponse, DeferredWebProducer):
        producer.more = _noted(producer.more)


def _noted(more: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(more)
    def noted(self: Any) -> Any:
        return _ask(self.request, lambda: more(self))

    return noted


def _ask(request: Any, do: Callable[[], Any]) -> Any:
    _requests.append(request)
    try:
        return do()
    finally:
        _requests.pop()
