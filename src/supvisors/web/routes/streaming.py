"""Sends streams to clients, and closes them with a final message that gives the reason.

Each stream's token and lag are checked twice a second, even while the client is not reading. Every
stream that the server closes is counted.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.types import ASGIApp, Receive, Scope, Send

from supvisors.daemon.log import Log
from supvisors.web.feed.messages import StreamMessage
from supvisors.web.feed.reader import Batches, StreamClosedError
from supvisors.web.feed.selection import Query, check_known, single
from supvisors.web.http.access import AccessControl, HttpCaller
from supvisors.web.http.app import SSE_RETRY, SSE_TYPE
from supvisors.web.problems import HttpError

CHECK_PERIOD_S: Final = 0.5
MEDIA_TYPES: Final = {"sse": SSE_TYPE, "ndjson": "application/x-ndjson"}

Write = Callable[[list[StreamMessage]], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class OpenStream:
    """A stream and the caller that receives it.

    Attributes:
        kind: `sse`, `ndjson` or `websocket`.
        check_lag: raises `StreamClosedError` if the client has fallen too far behind.
    """

    caller: HttpCaller
    kind: str
    batches: Batches
    check_lag: Callable[[], None] = lambda: None


async def race(*works: Coroutine[Any, Any, None]) -> None:
    """Run coroutines until one finishes, cancel the others, and propagate its exception, if any."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()


def format_of(request: Request, query: Query) -> str:
    """Return `sse` or `ndjson`, as selected by `format` or else `Accept`, or raise `HttpError`."""
    accepted = "ndjson" if MEDIA_TYPES["ndjson"] in request.headers.get("accept", "") else "sse"
    chosen = single(query, "format") or accepted
    check_known("format", [chosen], MEDIA_TYPES)
    return chosen


def as_sse(message: StreamMessage) -> bytes:
    """Return a message as a server-sent event."""
    position = f"id: {message.id}\n" if message.id is not None else ""
    return b"%bdata: %b\n\n" % (f"event: {message.event}\n{position}".encode(), message.data)


def as_ndjson(message: StreamMessage) -> bytes:
    """Return a message as a line of JSON."""
    position = f'"id":"{message.id}",' if message.id is not None else ""
    return b'{%b"data":%b}\n' % (f'"event":"{message.event}",{position}'.encode(), message.data)


class StreamSender:
    """Writes event and output streams to HTTP clients, and counts the streams for metrics.

    Attributes:
        readers: the number of open streams, by kind.
        ended: the number of streams that the server has closed, by reason.
    """

    def __init__(self, access: AccessControl, log: Log) -> None:
        self._access = access
        self._log = log
        self._stopping = asyncio.Event()
        self.readers = Counter(dict.fromkeys([*MEDIA_TYPES, "websocket"], 0))
        self.ended = Counter(dict.fromkeys(["slow", "token", "agent"], 0))

    def stop(self) -> None:
        """Close all streams, because the server is shutting down."""
        self._stopping.set()

    async def send_stream(self, stream: OpenStream, write: Write) -> None:
        """Write a stream until the server closes it, and then write its `end` message."""
        self.readers[stream.kind] += 1
        try:
            await race(_pump(stream, write), self._check(stream), self._await_stop())
        except StreamClosedError as end:
            last = end.message
            self.ended[end.why] += 1
            facts = [
                ("reason", end.why),
                ("by", stream.caller.name),
                ("from", stream.caller.address),
            ]
            self._log.write("info", "closed a client stream", facts)
        finally:
            self.readers[stream.kind] -= 1
        await write([last])

    def response(self, stream: OpenStream) -> ASGIApp:
        """Return a stream as an HTTP response."""
        frame = as_sse if stream.kind == "sse" else as_ndjson
        headers = [
            (b"content-type", MEDIA_TYPES[stream.kind].encode()),
            (b"x-accel-buffering", b"no"),  # disables response buffering in nginx
            (b"connection", b"close"),
        ]

        async def respond(scope: Scope, receive: Receive, send: Send) -> None:
            async def write(data: bytes, *, more: bool = True) -> None:
                await send({"type": "http.response.body", "body": data, "more_body": more})

            await send({"type": "http.response.start", "status": 200, "headers": headers})
            if scope["method"] == "GET":
                if stream.kind == "sse":
                    await write(SSE_RETRY)
                sending = self.send_stream(stream, lambda batch: write(b"".join(map(frame, batch))))
                await race(sending, _until_caller_leaves(receive))
            await write(b"", more=False)

        return respond

    async def _check(self, stream: OpenStream) -> None:
        while True:
            await asyncio.sleep(CHECK_PERIOD_S)
            stream.check_lag()
            try:
                await self._access.confirm(stream.caller)
            except HttpError as problem:
                raise StreamClosedError("token", detail=problem.detail) from None

    async def _await_stop(self) -> None:
        await self._stopping.wait()
        raise StreamClosedError("shutdown")


async def _pump(stream: OpenStream, write: Write) -> None:
    try:
        async with aclosing(stream.batches) as batches:
            async for batch in batches:
                await write(batch)
    except HttpError as problem:
        raise StreamClosedError("agent", detail=problem.detail) from None


async def _until_caller_leaves(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
