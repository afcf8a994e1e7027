"""The ASGI application, which checks origin, route and role before it calls a handler.

Every route must declare its role, or None if it is public. Routes match the path before
percent-decoding, so that names can contain any character. The server sends no CORS headers and no
cookies.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from starlette.requests import ClientDisconnect, HTTPConnection, Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route, Router
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from supvisors.api.control_socket import as_json
from supvisors.api.roles import Role
from supvisors.api.table import PREFIX
from supvisors.config.http import HttpSettings
from supvisors.daemon.log import Log
from supvisors.web.http.access import AccessControl, HttpCaller
from supvisors.web.http.origins import check_host, check_origin
from supvisors.web.problems import MEDIA_TYPE, HttpError

SECURITY_HEADERS: Final = (
    (
        b"content-security-policy",
        b"default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        b"img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        b"require-trusted-types-for 'script'",
    ),
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"no-referrer"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"cache-control", b"no-store"),
)

#: Load balancers request these without `Host` or with a name of their own, and HAProxy uses the
#: method OPTIONS by default. The responses show nothing but availability, so any name will do.
HEALTH_PATHS: Final = ("/healthz", "/readyz")

SSE_TYPE: Final = "text/event-stream"
SSE_RETRY: Final = b"retry: 1000\n\n"
#: The statuses of the errors that end by themselves, each with its `why` in the end of a stream.
_TEMPORARY: Final = {429: "busy", 503: "agent"}

Handler = Callable[[Request], Awaitable[ASGIApp]]


@dataclass(frozen=True, slots=True)
class HttpRoute:
    """The handler for one method and path.

    Attributes:
        role: the required role. None marks a public route, which must reveal nothing about the
            cluster and cannot use `caller_of`.
    """

    method: str
    path: str
    role: Role | None
    handle: Handler


def caller_of(request: Request) -> HttpCaller:
    """Return the authenticated caller of a route that requires a role."""
    caller: HttpCaller = request.scope["user"]
    return caller


class _Path:
    """Dispatches the requests for one path by method, and authenticates them."""

    def __init__(self, routes: Mapping[str, HttpRoute], access: AccessControl) -> None:
        self._routes = routes
        self._access = access

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        like_get = ("HEAD", "OPTIONS") if scope["path"] in HEALTH_PATHS else ("HEAD",)
        route = self._routes.get("GET" if request.method in like_get else request.method)
        if route is None:
            allowed = ", ".join([*self._routes, *(like_get if "GET" in self._routes else ())])
            text = f"{scope['path']} does not support {request.method}. Hint: use {allowed}"
            raise HttpError("METHOD_NOT_ALLOWED", text, {"Allow": allowed})
        if route.role is None:
            await (await route.handle(request))(scope, receive, send)
            return
        caller = await self._access.identify(request, _bearer(request))
        scope["user"] = caller
        caller.require(route.role)
        with self._access.serving(caller):
            request.state.caller.append(caller)
            try:
                await (await route.handle(request))(scope, receive, send)
            finally:
                request.state.caller.pop()


class HttpApp:
    """Routes requests, adds security headers, and converts exceptions to error responses."""

    def __init__(
        self,
        routes: Iterable[HttpRoute],
        socket: BaseRoute,
        settings: HttpSettings,
        access: AccessControl,
        log: Log,
    ) -> None:
        by_path: dict[str, dict[str, HttpRoute]] = defaultdict(dict)
        for route in routes:
            by_path[route.path][route.method] = route
        paths = [Route(path, _Path(methods, access)) for path, methods in by_path.items()]
        self._router = Router([socket, *paths], redirect_slashes=False, default=_not_found)
        self._settings = settings
        self._log = log

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        scope["path"] = scope["raw_path"].decode("latin-1")
        has_begun = False

        async def send_safely(message: Message) -> None:
            nonlocal has_begun
            if not has_begun:
                message = {**message, "headers": [*message.get("headers", ()), *SECURITY_HEADERS]}
            has_begun = True
            await send(message)

        try:
            request = HTTPConnection(scope)
            if scope["path"] not in HEALTH_PATHS:
                check_host(request, self._settings)
            check_origin(request, self._settings)
            await self._router(scope, receive, send_safely)
            return
        except (ClientDisconnect, asyncio.CancelledError):  # disconnect or shutdown
            return
        except HttpError as refused:
            problem = refused
        except Exception:  # noqa: BLE001 - a request must never crash the server
            self._log.exception("internal error", [("path", scope["path"])])
            text = (
                "internal error; please report it with the output of 'supervisorctl tail "
                "supvisors_http'"
            )
            problem = HttpError("INTERNAL_ERROR", text)
        if not has_begun:
            await _error_response(HTTPConnection(scope), problem)(scope, receive, send_safely)


def _error_response(request: HTTPConnection, problem: HttpError) -> Response:
    # A browser's EventSource gives up for good at any other status, but reconnects after an end.
    is_event_source = request.headers.get("accept") == SSE_TYPE
    if is_event_source and problem.status in _TEMPORARY:
        end = as_json({"why": _TEMPORARY[problem.status], "detail": problem.detail})
        return Response(b"%bevent: end\ndata: %b\n\n" % (SSE_RETRY, end), media_type=SSE_TYPE)
    return Response(as_json(problem.body()) + b"\n", problem.status, problem.headers, MEDIA_TYPE)


def _bearer(request: Request) -> str | None:
    if "authorization" not in request.headers:
        return None
    scheme, _, secret = request.headers["authorization"].partition(" ")
    return secret.strip() if scheme.lower() == "bearer" else ""


async def _not_found(scope: Scope, _receive: Receive, _send: Send) -> None:
    fix = (
        f"{PREFIX}/openapi.json lists the routes, and a reverse proxy must remove its sub-path "
        "from requests"
    )
    raise HttpError("NOT_FOUND", f"unknown path {scope['path']}. Hint: {fix}")
