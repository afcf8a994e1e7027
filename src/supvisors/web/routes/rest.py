"""The REST routes, which are generated from the command table."""

from __future__ import annotations

import gzip
import re
import zlib
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final
from urllib.parse import quote, unquote

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp

from supvisors.api.control_socket import as_json
from supvisors.api.table import ROUTED, CommandSpec
from supvisors.web import limits
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed.ring import MessageRing
from supvisors.web.feed.selection import Query, flag
from supvisors.web.feed.tails import follow_output
from supvisors.web.http import bodies
from supvisors.web.http.app import HttpRoute, caller_of
from supvisors.web.routes.gateway import CommandGateway
from supvisors.web.routes.streaming import OpenStream, StreamSender, format_of

GZIP_BYTES_MIN: Final = 512


def compressed(
    request: Request,
    body: bytes,
    media_type: str = bodies.JSON,
    pack: Callable[[bytes], bytes] = lambda body: gzip.compress(body, 1),
) -> Response:
    """Return a response, compressed with gzip if the client accepts it and the body is large."""
    headers = {"Vary": "Accept-Encoding"}
    if len(body) >= GZIP_BYTES_MIN and "gzip" in request.headers.get("accept-encoding", ""):
        body = pack(body)
        headers["Content-Encoding"] = "gzip"
    return Response(body, headers=headers, media_type=media_type)


#: Not part of the ETag of a status, because it changes with every request.
_CURRENT_TIME = re.compile(rb'"now_ms": ?\d+')


class RestRoutes:
    """The handlers for commands: `GET` for queries and `POST` for actions."""

    def __init__(
        self, gateway: CommandGateway, agent: AgentLink, ring: MessageRing, sender: StreamSender
    ) -> None:
        self._gateway = gateway
        self._agent = agent
        self._ring = ring
        self._sender = sender

    def routes(self) -> list[HttpRoute]:
        special = {"get_status": self._status, "read_output": self._output}
        found = []
        for spec in ROUTED.values():
            handle = special.get(spec.name, self._post if spec.is_mutating else self._get)
            found.append(HttpRoute(spec.method, spec.path, spec.role, partial(handle, spec)))
        return found

    async def _post(self, spec: CommandSpec, request: Request) -> ASGIApp:
        bytes_max = limits.FILE_BODY_BYTES_MAX if spec.takes_file else limits.BODY_BYTES_MAX
        values = _values(spec, request, await bodies.read_object(request, bytes_max))
        if query := bodies.query_of(request):
            raise bodies.parameter_error(
                f"parameter '{next(iter(query))}' is in the URL; a POST takes its parameters in "
                "the JSON body"
            )
        key = request.headers.get("idempotency-key", "")
        outcome = await self._gateway.run_action(caller_of(request), spec, values, key)
        return bodies.json_response(outcome, 200 if "done" in outcome else 202)

    async def _get(self, spec: CommandSpec, request: Request) -> ASGIApp:
        return compressed(request, await self._result(spec, request))

    async def _status(self, spec: CommandSpec, request: Request) -> ASGIApp:
        position = self._ring.head
        body = await self._result(spec, request)
        # The agent may be ahead of the stream, so the position alone could hide a new status.
        checksum = zlib.crc32(_CURRENT_TIME.sub(b"", body))
        tag = f'W/"{position}.{checksum:x}"'
        is_known = tag in request.headers.get("if-none-match", "")
        response = Response(status_code=304) if is_known else compressed(request, body)
        response.headers["ETag"] = tag
        return response

    async def _output(self, spec: CommandSpec, request: Request) -> ASGIApp:
        query = bodies.query_of(request)
        own: Query = {key: query.pop(key) for key in ("follow", "format") if key in query}
        values = _values(spec, request, bodies.parse_query_values(spec.parameters, query))
        piece = await self._agent.query(spec.name, *values.values())
        if flag(own, "follow"):
            kind = format_of(request, own)
            batches = follow_output(self._agent, values, piece)
            return self._sender.response(OpenStream(caller_of(request), kind, batches))
        if bodies.JSON in request.headers.get("accept", ""):
            return bodies.json_response(piece)
        text = piece.pop("text")
        facts = {
            k: quote(v, "@") if isinstance(v, str) else as_json(v).decode()
            for k, v in piece.items()
        }
        return PlainTextResponse(text, headers={f"Supvisors-{k}": v for k, v in facts.items()})

    async def _result(self, spec: CommandSpec, request: Request) -> bytes:
        values = _values(
            spec, request, bodies.parse_query_values(spec.parameters, bodies.query_of(request))
        )
        return as_json(await self._gateway.run_query(caller_of(request), spec, values)) + b"\n"


def _values(spec: CommandSpec, request: Request, given: Mapping[str, Any]) -> dict[str, Any]:
    values = bodies.bind([each for each in spec.parameters if not spec.is_in_path(each)], given)
    values |= {name: unquote(text) for name, text in request.path_params.items()}
    return {each.name: values[each.name] for each in spec.parameters}
