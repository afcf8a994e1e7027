"""The routes that are no commands, with their roles. The router and OpenAPI are read off it.

Must not touch: handlers.
Tests: tests/web/test_roles.py.
"""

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
TICKET: Final = Parameter("ticket", str, "The ticket in the link of `supvisors page`.")


class CallerBody(TypedDict):
    """A caller and its role."""

    name: str
    role: str


class SessionBody(CallerBody):
    """A new session; its `token` is sent like any other."""

    token: str


class _Item(TypedDict):
    event: str
    data: dict[str, Any]


class HistoryItem(_Item, total=False):
    """An `event`, a `gap` or a `happening`."""

    id: str


class HistoryPage(TypedDict):
    """A page of history, oldest first. `next` is the next page's URL, relative to the request."""

    items: list[HistoryItem]
    next: str | None


@dataclass(frozen=True, slots=True)
class RouteSpec:
    """One row.

    Attributes:
        role: None for a route that everybody may call.
        results: the type of the answer, by media type; none for the status 204.
        keys: of its query, each with its help.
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
              "Stream the snapshot, then every change.", STREAMED,
              FILTER_KEYS | START_KEYS | STREAM_KEYS),
    RouteSpec("read_history", Role.WATCH, "GET", f"{PREFIX}/history",
              "Return process events and happenings of the past.", {JSON: HistoryPage},
              FILTER_KEYS | START_KEYS | HISTORY_KEYS),
    RouteSpec("get_caller", Role.WATCH, "GET", f"{PREFIX}/me",
              "Return name and role of the caller.", {JSON: CallerBody}),
    RouteSpec("sign_in", None, "POST", f"{PREFIX}/session",
              "Swap a ticket for a session.", {JSON: SessionBody}, body=(TICKET,)),
    RouteSpec("sign_out", Role.WATCH, "DELETE", f"{PREFIX}/session",
              "End the session of the caller.", {}),
    RouteSpec("get_openapi", None, "GET", f"{PREFIX}/openapi.json",
              "Return this document.", {JSON: dict[str, Any]}),
    RouteSpec("get_metrics", Role.WATCH, "GET", "/metrics",
              "Return the metrics for Prometheus.", _TEXT),
    RouteSpec("get_health", None, "GET", "/healthz",
              "Tell that the door runs.", _TEXT),
    RouteSpec("get_readiness", None, "GET", "/readyz",
              "Tell that the agent is heard and knows a master.", _TEXT),
)
# fmt: on
