"""The WebSocket API, which multiplexes event streams, output tails and commands.

The first message must authenticate the caller. Every response has the ID of its request. Conflation
drops outdated statuses, but never process events.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import msgspec
from starlette.websockets import WebSocket, WebSocketDisconnect

from supvisors import __version__
from supvisors.api.control_socket import as_json
from supvisors.api.table import ROUTED, CommandSpec
from supvisors.daemon.clock import wall_clock_ms
from supvisors.web import limits
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed import selection
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import StreamMessage
from supvisors.web.feed.reader import FeedReader, StreamClosedError
from supvisors.web.feed.tails import follow_output
from supvisors.web.http import bodies
from supvisors.web.http.access import AccessControl, HttpCaller
from supvisors.web.problems import HttpError
from supvisors.web.routes.gateway import CommandGateway
from supvisors.web.routes.streaming import CHECK_PERIOD_S, OpenStream, StreamSender, race
from supvisors.wire import HEADERS

SUBPROTOCOL: Final = "supvisors.v1"
FRAME_PERIOD_S: Final = 1 / 60
#: Close codes: RFC 6455's code for a binary frame, and the base to which an HTTP status is added.
UNSUPPORTED_DATA = 1003
OWN_CODES = 4000
#: The other keys that each action accepts. `by` is ignored, as the token identifies the caller.
_ACTIONS: Final = {"watch": (), "tail": (), "do": ("params", "key", "by"), "end": (), "ping": ()}
_STATUSES: Final = frozenset({*HEADERS, "summary"}) - {"event"}


class _BinaryFrameError(Exception):
    """The client sent a frame that is not text."""


@dataclass(frozen=True)
class LiveRoute:
    """The WebSocket route, with the components that its connections share."""

    feed: Feed
    agent: AgentLink
    gateway: CommandGateway
    access: AccessControl
    sender: StreamSender

    async def serve(self, socket: WebSocket) -> None:
        """Serve one connection until it closes."""
        with contextlib.suppress(WebSocketDisconnect, OSError):  # the client disconnected
            await socket.accept(
                SUBPROTOCOL if SUBPROTOCOL in socket.scope["subprotocols"] else None
            )
            try:
                caller = await self._sign_in(socket)
                with self.access.serving(caller):
                    socket.state.caller.append(caller)
                    await _Connection(self, socket, caller).serve()
            except _BinaryFrameError:
                await _close(
                    socket,
                    UNSUPPORTED_DATA,
                    "binary frames are not supported. Hint: send JSON in text frames",
                )
            except HttpError as problem:
                await _close(socket, OWN_CODES + problem.status, problem.detail)

    async def _sign_in(self, socket: WebSocket) -> HttpCaller:
        first: dict[str, Any] = {}
        with contextlib.suppress(TimeoutError, HttpError):
            async with asyncio.timeout(limits.HEADER_TIMEOUT_S) as timeout:
                first = bodies.parse_object(await _receive(socket))
        match first:
            case {"auth": str(secret)}:
                return await self.access.identify(socket, secret)
            case {"anonymous": True}:
                return await self.access.identify(socket, None)
        choices = '{"auth":"TOKEN"} or {"anonymous":true}'
        text = f"authentication required. Hint: send {choices} within {limits.HEADER_TIMEOUT_S} s"
        raise HttpError("REQUEST_TIMEOUT" if timeout.expired() else "UNAUTHORIZED", text)


class _Connection:
    def __init__(self, parts: LiveRoute, socket: WebSocket, caller: HttpCaller) -> None:
        self._parts = parts
        self._socket = socket
        self._caller = caller
        self._requests: dict[int, asyncio.Task[None]] = {}

    async def serve(self) -> None:
        name = self._caller.name
        role = self._caller.role
        needs = {spec.name: spec.role for spec in ROUTED.values() if not role.includes(spec.role)}
        hello = {"name": name, "role": role, "needs": needs, "version": __version__}
        await self._send_event(None, "hello", hello)
        try:
            await race(self._read_requests(), self._check())
        finally:
            for task in filter(_is_stream, self._requests.values()):
                task.cancel()

    async def _check(self) -> None:
        while True:
            await asyncio.sleep(CHECK_PERIOD_S)
            await self._parts.access.confirm(self._caller)

    async def _read_requests(self) -> None:
        while True:
            text = await _receive(self._socket)
            number = None
            await self._parts.access.confirm(self._caller)
            try:
                request = bodies.parse_object(text)
                number = _id_of(request)
                await self._handle_request(number, request)
            except HttpError as problem:
                await self._send_event(number, "error", problem.body())
            await asyncio.sleep(0)  # keep a busy client from starving the others

    async def _handle_request(self, number: int, request: Mapping[str, Any]) -> None:
        action = next((action for action in _ACTIONS if action in request), None)
        if action is None:
            raise bodies.parameter_error(
                f"the request has no action. Hint: include one of these keys: {', '.join(_ACTIONS)}"
            )
        selection.check_known("key", request, ["id", action, *_ACTIONS[action]])
        self._requests = {n: task for n, task in self._requests.items() if not task.done()}
        if action == "ping":  # browser scripts cannot see WebSocket ping frames
            await self._send_event(number, "result", {"t": wall_clock_ms()})
        elif action == "end":
            if (task := self._requests.get(number)) is not None:
                if not _is_stream(task):
                    raise bodies.parameter_error(
                        "a command cannot be cancelled. Hint: wait for its result"
                    )
                task.cancel()
                await asyncio.wait([task])
            await self._send(number, [StreamClosedError("asked").message])
        elif number in self._requests:
            raise bodies.parameter_error(
                f"request id {number} is already in use. Hint: choose another id"
            )
        elif len(self._requests) >= limits.SOCKET_REQUESTS_MAX:
            text = (
                f"this connection has reached the limit of {limits.SOCKET_REQUESTS_MAX} "
                "concurrent requests. Hint: end a stream or wait for a command to finish"
            )
            raise HttpError("TOO_MANY_REQUESTS", text)
        else:
            self._requests[number] = asyncio.create_task(
                self._perform(number, action, request), name=action
            )

    async def _perform(self, number: int, action: str, request: Mapping[str, Any]) -> None:
        perform = {"watch": self._watch, "tail": self._tail, "do": self._do}[action]
        try:
            with self._parts.access.serving(self._caller):
                await perform(number, request)
        except HttpError as problem:
            await self._send_event(number, "error", problem.body())

    async def _watch(self, number: int, request: Mapping[str, Any]) -> None:
        query: dict[str, list[str]] = {}
        for key, value in _object(request, "watch").items():
            if isinstance(value, list):
                query[key] = [str(each) for each in value]
            elif value is not None:
                query[key] = [str(value)]
        selected = selection.parse_request(query, ["snapshot", "conflate"])
        conflates = selection.flag(query, "conflate")
        reader = FeedReader(self._parts.feed, self._caller.name, selected)
        self._parts.feed.check_joined()

        async def write(batch: list[StreamMessage]) -> None:
            sent = conflated(batch) if conflates else batch
            await self._send(number, sent)
            # Send at most once per display frame, and less often if statuses change faster, because
            # rendering is expensive for the web UI.
            await asyncio.sleep(FRAME_PERIOD_S * (2 if len(sent) < len(batch) else 1))

        stream = OpenStream(self._caller, "websocket", reader.batches(), reader.check_lag)
        await self._parts.sender.send_stream(stream, write)

    async def _tail(self, number: int, request: Mapping[str, Any]) -> None:
        spec = self._allowed("read_output")
        agent = self._parts.agent
        values = bodies.bind(spec.parameters, _object(request, "tail"))
        batches = follow_output(agent, values, await agent.query(spec.name, *values.values()))
        stream = OpenStream(self._caller, "websocket", batches)
        await self._parts.sender.send_stream(stream, lambda batch: self._send(number, batch))

    async def _do(self, number: int, request: Mapping[str, Any]) -> None:
        spec = self._allowed(str(request["do"]))
        gateway = self._parts.gateway
        values = bodies.bind(spec.parameters, _object(request, "params"))
        if spec.is_mutating:
            result = await gateway.run_action(
                self._caller, spec, values, str(request.get("key") or "")
            )
        else:
            result = await gateway.run_query(self._caller, spec, values)
        await self._send_event(number, "result", result)

    def _allowed(self, name: str) -> CommandSpec:
        selection.check_known("command", [name], ROUTED)
        self._caller.require(ROUTED[name].role)
        return ROUTED[name]

    async def _send_event(self, number: int | None, event: str, data: object) -> None:
        await self._send(number, [StreamMessage(event, as_json(data))])

    async def _send(self, number: int | None, batch: list[StreamMessage]) -> None:
        items = (
            {"id": number, "event": each.event, "data": msgspec.Raw(each.data)}
            | ({"after": str(each.id)} if each.id is not None else {})
            for each in batch
        )
        # `_read_requests` detects a closed connection and cancels the streams.
        with contextlib.suppress(WebSocketDisconnect, RuntimeError):
            await self._socket.send_text(as_json(list(items)).decode())


def conflated(batch: list[StreamMessage]) -> list[StreamMessage]:
    """Return a batch with only the newest status of each object."""
    kept: dict[object, StreamMessage] = {}
    for number, message in enumerate(batch):
        key: object = number
        if message.event in _STATUSES and (subject := message.subject) is not None:
            key = message.event, subject.process or subject.application or subject.addresses
            if message.event == "health":
                key = key, subject.addresses
        kept.pop(key, None)
        kept[key] = message
    return list(kept.values())


def _is_stream(task: asyncio.Task[None]) -> bool:
    """Return whether a task serves a subscription, which unlike a command can be cancelled."""
    return task.get_name() != "do"


async def _receive(socket: WebSocket) -> str:
    message = await socket.receive()
    if message["type"] == "websocket.disconnect":
        raise WebSocketDisconnect(message["code"])
    if message.get("text") is None:
        raise _BinaryFrameError
    return str(message["text"])


async def _close(socket: WebSocket, code: int, reason: str) -> None:
    socket.state.caller.clear()
    with contextlib.suppress(RuntimeError):  # it is closed already
        await socket.close(code, reason)


def _id_of(request: Mapping[str, Any]) -> int:
    number = request.get("id")
    if type(number) is not int or abs(number) > bodies.INTEGER_MAX:
        raise bodies.parameter_error("'id' must be an integer")
    return number


def _object(request: Mapping[str, Any], key: str) -> dict[str, Any]:
    found = request.get(key, {})
    if not isinstance(found, dict):
        raise bodies.parameter_error(f"'{key}' must be an object")
    return found
