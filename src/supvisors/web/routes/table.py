"""The table of routes that are not commands. The router and the OpenAPI document both use it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, TypedDict

from supvisors.api.roles import Role
from supvisors.api.table import PREFIX, Parameter
from supvisors.web.feed.selection import FILTER_KEYS, START_KEYS
from supvisors.web.http.bodies import JSON
from supvisors.web.routes.events import HISTORY_KEYS, STREAM_KEYS
from supvisors.web.routes.streaming import MEDIA_TYPES

LIVE_PATH: Final = f"{PREFIX}/live"
TICKET: Final = Parameter(
    "ticket", str, "The one-time ticket from the link that `supvisors ui` prints."
)


class CallerBody(TypedDict):
    """The name and role of the authenticated caller."""

    name: str
    role: str


class SessionBody(CallerBody):
    """A new session. Send its `token` as a bearer token in later requests."""

    token: str


class _Item(TypedDict):
    event: str
    data: dict[str, Any]


class HistoryItem(_Item, total=False):
    """A process `event`, a process that has `survived`, a `gap`, or a cluster `history` entry."""

    id: str


class HistoryPage(TypedDict):
    """A page of history, oldest first. `next` is the next page's URL, relative to the request."""

    items: list[HistoryItem]
    next: str | None


@dataclass(frozen=True, slots=True)
class RouteSpec:
    """The description of one route.

    Attributes:
        role: the required role, or None for a public route.
        results: the response type for each media type; empty for status 204.
        keys: the query parameters, with their help texts.
    """

    name: str
    role: Role | None
    method: str
    path: str
    summary: str
    results: Mapping[str, Any]
    keys: Mapping[str, str] = field(default_factory=dict)
    body: tuple[Parameter, ...] = ()


STREAMED: Final = dict.fromkeys(MEDIA_TYPES.values(), str)
_TEXT: Final = {"text/plain": str}

# fmt: off
OTHER_ROUTES: Final = (
    RouteSpec("stream_events", Role.WATCH, "GET", f"{PREFIX}/events",
              "Stream a snapshot of the cluster state, followed by every change.", STREAMED,
              FILTER_KEYS | START_KEYS | STREAM_KEYS),
    RouteSpec("read_history", Role.WATCH, "GET", f"{PREFIX}/history",
              "Return past process events and cluster history entries.", {JSON: HistoryPage},
              FILTER_KEYS | START_KEYS | HISTORY_KEYS),
    RouteSpec("get_caller", Role.WATCH, "GET", f"{PREFIX}/me",
              "Return the caller's name and role.", {JSON: CallerBody}),
    RouteSpec("sign_in", None, "POST", f"{PREFIX}/session",
              "Exchange a one-time sign-in ticket for a session token.",
              {JSON: SessionBody}, body=(TICKET,)),
    RouteSpec("sign_out", Role.WATCH, "DELETE", f"{PREFIX}/session",
              "Sign out, which invalidates the caller's session token.", {}),
    RouteSpec("get_openapi", None, "GET", f"{PREFIX}/openapi.json",
              "Return the OpenAPI document.", {JSON: dict[str, Any]}),
    RouteSpec("get_metrics", Role.WATCH, "GET", "/metrics",
              "Return the metrics for Prometheus.", _TEXT),
    RouteSpec("get_health", None, "GET", "/healthz",
              "Check that the HTTP server is running.", _TEXT),
    RouteSpec("get_readiness", None, "GET", "/readyz",
              "Check that the agent responds and that the cluster has a master.", _TEXT),
)
# fmt: on
