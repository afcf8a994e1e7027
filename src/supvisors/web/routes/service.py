"""The routes for sessions, health checks, the OpenAPI document and the web UI's files.

Only the files in `ASSETS` are ever opened, and symbolic links are not followed. That list is made
at start-up, so no part of a file name comes from a request.
"""

from __future__ import annotations

import functools
import glob
import gzip
import os
from collections.abc import Callable
from typing import Final

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp

from supvisors.api.control_socket import UNAVAILABLE, as_json
from supvisors.files.reading import read_whole
from supvisors.web.feed.feed import SILENCE_S, Feed
from supvisors.web.http import bodies
from supvisors.web.http.access import AccessControl
from supvisors.web.http.app import HttpRoute, caller_of
from supvisors.web.privileges import Privileges
from supvisors.web.problems import HttpError
from supvisors.web.routes.openapi import document
from supvisors.web.routes.rest import compressed
from supvisors.web.routes.table import TICKET, CallerBody, SessionBody

STATIC: Final = os.path.join(os.path.dirname(os.path.dirname(__file__)), "static")
MEDIA_TYPES: Final = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".svg": "image/svg+xml",
    ".txt": "text/plain",
}
#: The file name for each URL path. The build decides how the scripts are split into files.
ASSETS: Final = {"/": "index.html"} | {
    f"/{name}": name
    for pattern in ("api.html", "licenses.txt", "assets/*")
    for name in sorted(glob.glob(pattern, root_dir=STATIC))
    if os.path.splitext(name)[1] in MEDIA_TYPES
}
ASSET_BYTES_MAX: Final = 1024 * 1024
ASSET_GZIP_LEVEL: Final = 6


def asset_routes(privileges: Privileges, directory: str = STATIC) -> list[HttpRoute]:
    """Return a route for each file of the web UI, which may be installed in root's home."""
    files = {name.encode(): os.path.join(directory, name) for name in ASSETS.values()}
    read = privileges.keep(lambda name: read_whole(files[name], ASSET_BYTES_MAX))
    return [
        HttpRoute("GET", path, None, functools.partial(_asset, read, name))
        for path, name in ASSETS.items()
    ]


@functools.lru_cache(len(ASSETS))
def _compress_once(content: bytes) -> bytes:
    """Compress a file and cache the result, because unauthenticated clients can request it."""
    return gzip.compress(content, ASSET_GZIP_LEVEL)


async def _asset(read: Callable[[bytes], bytes], path: str, request: Request) -> ASGIApp:
    media_type = MEDIA_TYPES[os.path.splitext(path)[1]]
    try:
        return compressed(request, read(path.encode()), media_type, _compress_once)
    except OSError as error:
        text = (
            f"{os.path.basename(path)} cannot be read ({error.strerror}). Hint: reinstall Supvisors"
        )
        raise HttpError("NOT_FOUND", text) from None


class ServiceRoutes:
    """The handlers for sessions, health checks and the OpenAPI document."""

    def __init__(self, feed: Feed, access: AccessControl) -> None:
        self._feed = feed
        self._access = access
        self._document = functools.cache(lambda: as_json(document()))

    async def caller(self, request: Request) -> ASGIApp:
        caller = caller_of(request)
        return bodies.json_response(CallerBody(name=caller.name, role=caller.role))

    async def sign_in(self, request: Request) -> ASGIApp:
        (ticket,) = bodies.bind([TICKET], await bodies.read_object(request)).values()
        caller = self._access.open_session(request, ticket)
        return bodies.json_response(
            SessionBody(name=caller.name, role=caller.role, token=caller.secret)
        )

    async def sign_out(self, request: Request) -> ASGIApp:
        self._access.close_session(caller_of(request))
        return Response(status_code=204)

    async def openapi(self, request: Request) -> ASGIApp:
        return compressed(request, self._document())

    async def health(self, _request: Request) -> ASGIApp:
        return PlainTextResponse("ok\n")

    async def readiness(self, _request: Request) -> ASGIApp:
        self._feed.check_joined()
        if not self._feed.summary.agent:
            text = (
                f"the agent has sent nothing for at least {SILENCE_S:g} s. Hint: check "
                "'supervisorctl status supvisors'"
            )
            raise HttpError(UNAVAILABLE, text)
        if not self._feed.summary.master:
            raise HttpError(
                UNAVAILABLE, "this host has no master. Hint: run 'supvisors status' to see why"
            )
        return PlainTextResponse("ok\n")
