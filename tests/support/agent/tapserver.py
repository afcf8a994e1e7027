"""A fake tap server that uses the plugin's frame format, and a fake agent linked to it."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
from collections.abc import AsyncIterator, Callable, Coroutine
from pathlib import Path
from typing import Any, ParamSpec

from supvisors.agent.supervisord.tap_frames import TAP_VERSION, CallFrame
from supvisors.agent.supervisord.tap_link import TapLink
from supvisors.core.protocol.inputs import ProcessListLoaded, TapRecord
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import MappedPosition

BOOT = "0123456789abcdef"
#: Generous, because the test machine may be busy.
TIMEOUT_S = 120.0


# --- the tap -------------------------------------------------------------------------------


class Connection:
    """One connection opened by the link, with the first frame that the link sent."""

    def __init__(
        self, opening: dict[str, Any], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.opening = opening
        self._reader = reader
        self._writer = writer

    def send_frames(self, *frames: dict[str, Any]) -> None:
        self.send(b"".join(json.dumps(frame).encode() + b"\n" for frame in frames))

    def send(self, data: bytes) -> None:
        self._writer.write(data)

    async def line(self) -> dict[str, Any]:
        line: dict[str, Any] = json.loads(await self._reader.readline())
        return line

    async def ended(self) -> bool:
        """Wait until the connection closes, and return whether no further data arrived."""
        with contextlib.suppress(ConnectionResetError):
            return await self._reader.read() == b""
        return True

    def disconnect(self) -> None:
        self._writer.transport.abort()


class Tap:
    """A server on the tap socket that queues each accepted connection for the test."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.opened: dict[str, asyncio.Queue[Connection]] = {
            "stream": asyncio.Queue(),
            "commands": asyncio.Queue(),
        }
        self._server: asyncio.Server | None = None
        # Newer Pythons close a connection when its writer is garbage collected.
        self._writers: list[asyncio.StreamWriter] = []

    async def open(self) -> None:
        self._server = await asyncio.start_unix_server(self._accept, self.path)

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.append(writer)
        with contextlib.suppress(ValueError, ConnectionError):  # closed before its first frame
            opening = json.loads(await reader.readline())
            self.opened[opening["open"]].put_nowait(Connection(opening, reader, writer))

    async def stream(self, *frames: dict[str, Any], v: int = TAP_VERSION) -> Connection:
        """Wait for the next stream connection, then send the hello frame and `frames`."""
        connection = await self.opened["stream"].get()
        connection.send_frames(hello(v), *frames)
        return connection

    async def commands(self) -> Connection:
        return await self.opened["commands"].get()

    async def both(self, *frames: dict[str, Any]) -> tuple[Connection, Connection]:
        return await self.stream(*frames), await self.commands()

    def close(self) -> None:
        """Stop listening; the connections stay."""
        if self._server is not None:
            self._server.close()
            self._server = None
            Path(self.path).unlink(missing_ok=True)  # Python 3.13 removes it

    async def end(self) -> None:
        self.close()
        for writer in self._writers:
            writer.transport.abort()
        await asyncio.sleep(0.001)  # let the event loop close the connections


def hello(v: int = TAP_VERSION) -> dict[str, Any]:
    return {
        "type": "hello",
        "v": v,
        "boot": BOOT,
        "supervisord_pid": 1,
        "identifier": "alpha",
        "file": "a.conf",
        "options": {"event_port": "60002"},
        "problems": {},
    }


def event(seq: int, state: int = 20, was: int = 10) -> dict[str, Any]:
    return {
        "type": "event",
        "seq": seq,
        "number": seq,
        "wall_ns": seq * 10,
        "mono_ns": 1,
        "group": "g",
        "name": "n",
        "state": state,
        "expected": True,
        "pid": 7,
        "exit": None,
        "cause": ["", "a test", "", ""],
        "restarts": 0,
        "again": False,
        "was": [was, True, 7, 9, None, ["", "a test", "", ""], 0, False],
    }


def snapshot(seq: int, after: int = 0, lost: list[int] | None = None) -> dict[str, Any]:
    fields = {"group": "g", "name": "n", "state": 20, "expected": True, "pid": 7, "event_ns": 9}
    facts = {
        "exit": None,
        "cause": ["", "a test", "", ""],
        "restarts": 0,
        "again": False,
        "timing": [1, 3, 10],
    }
    processes = [{**fields, **facts}]
    fields = {"type": "snapshot", "seq": seq, "events": seq, "after": after, "lost": lost}
    return {**fields, "processes": processes}


# --- the link ------------------------------------------------------------------------------


class Agent:
    """Owns a `TapLink` and records the inputs and calls that it delivers."""

    def __init__(self, path: str) -> None:
        self.received: list[ProcessListLoaded | TapRecord] = []
        self.calls: list[CallFrame] = []
        self.gone = False
        self.cursor = MappedPosition(path + ".cursor")
        self.link = TapLink(path, self.cursor, Log(), self.calls.append, self._gone)

    def _gone(self) -> None:
        self.gone = True

    def start(self) -> None:
        self.link.start("alpha", self.received.append)

    async def until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            await asyncio.sleep(0.001)

    async def wait_for_inputs(self, count: int) -> list[object]:
        """Wait for `count` inputs, and return them in the form of `short`."""
        await self.until(lambda: len(self.received) >= count)
        return [short(input_) for input_ in self.received]


def short(input_: ProcessListLoaded | TapRecord) -> object:
    if isinstance(input_, ProcessListLoaded):
        return ("list", input_.seq, input_.lost)
    return input_.seq


@contextlib.asynccontextmanager
async def linked(
    path: str, *frames: dict[str, Any]
) -> AsyncIterator[tuple[Tap, Agent, Connection, Connection]]:
    """Yield a connected and started tap and agent, after the tap has sent `frames`."""
    async with tap_and_agent(path) as (tap, agent):
        stream, commands = (await asyncio.gather(tap.both(*frames), agent.link.open()))[0]
        agent.start()
        yield tap, agent, stream, commands


@contextlib.asynccontextmanager
async def tap_and_agent(path: str) -> AsyncIterator[tuple[Tap, Agent]]:
    tap = Tap(path)
    agent = Agent(path)
    errors: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _loop, error: errors.append(error))
    await tap.open()
    try:
        yield tap, agent
    finally:
        agent.link.close()
        await tap.end()
    assert errors == [], "an error in a callback would end the agent"


P = ParamSpec("P")


def async_test(test: Callable[P, Coroutine[Any, Any, None]]) -> Callable[P, None]:
    """Decorate an async test so that it runs in its own event loop with a timeout."""

    @functools.wraps(test)
    def fields(*args: P.args, **kwargs: P.kwargs) -> None:
        asyncio.run(asyncio.wait_for(test(*args, **kwargs), TIMEOUT_S))

    return fields
