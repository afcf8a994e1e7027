"""The door's end of the desk.

Invariants: every call has one outcome, and is never sent twice. A refusal tells whether the agent
may have done it.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final

import msgspec

from supvisors.api import control_socket
from supvisors.api.control_socket import (
    ControlRequest,
    ControlResponse,
    HttpWarnings,
    SummaryUpdate,
)
from supvisors.api.roles import Role
from supvisors.shared.run_directory import locate
from supvisors.system.log import Log
from supvisors.web.problems import NO_ANSWER, HttpError

#: How long the agent may take to begin a call, to answer it, and to answer one that waits.
BEGIN_TIMEOUT_S: Final = 8.0
CALL_TIMEOUT_S: Final = 15.0
WAIT_TIMEOUT_S: Final = 620.0
RECONNECT_S: Final = 0.2
LINE_BYTES_MAX: Final = 256 * 1024 * 1024
UNREAD_BYTES_MAX: Final = 4 * 1024 * 1024

NO_AGENT: Final = (
    "the agent on this host is not responding. "
    "Hint: try again, or check 'supervisorctl status supvisors'"
)


class AgentLink:
    """Connects to the agent, again and again.

    Args:
        heard: takes each board, and None when the agent is gone.
        answer: performs the commands that the agent passes on; raises `HttpError`.
    """

    def __init__(
        self,
        path: str,
        heard: Callable[[SummaryUpdate | None], None],
        answer: Callable[[ControlRequest], Awaitable[object]],
        log: Log,
    ) -> None:
        self._path = path
        self._heard = heard
        self._answer = answer
        self._log = log
        self._writer: asyncio.StreamWriter | None = None
        self._ids = itertools.count(1)
        self._calls: dict[int, asyncio.Future[ControlResponse]] = {}
        self._warnings: tuple[str, ...] = ()

    async def run(self) -> None:
        """Keep the connection, for ever."""
        async with asyncio.TaskGroup() as answers:
            while True:
                try:
                    reader, self._writer = await asyncio.open_unix_connection(
                        locate(self._path), limit=LINE_BYTES_MAX
                    )
                    await self._hear(reader, self._writer, answers)
                except (OSError, asyncio.IncompleteReadError, msgspec.DecodeError) as error:
                    self._drop(error)
                await asyncio.sleep(RECONNECT_S)

    async def call(
        self,
        method: str,
        params: Sequence[Any] = (),
        by: str = "",
        timeout_s: float = CALL_TIMEOUT_S,
        role: Role = Role.WATCH,
    ) -> ControlResponse:
        """Return the outcome of a command, which may be a fault."""
        number = next(self._ids)
        writer = self._writer
        if writer is None or writer.transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
            return ControlResponse(number, fault=control_socket.UNAVAILABLE, text=NO_AGENT)
        answer = self._calls[number] = asyncio.get_running_loop().create_future()
        until_s = time.monotonic() + BEGIN_TIMEOUT_S
        _send(writer, ControlRequest(number, method, list(params), by, until_s, role))
        try:
            await asyncio.wait([answer], timeout=timeout_s)
        finally:
            self._calls.pop(number, None)
        return answer.result() if answer.done() else _unanswered(number)

    async def ask(
        self, method: str, *params: Any, shape: Any = Any, role: Role = Role.WATCH, by: str = ""
    ) -> Any:
        """Return the result of a query, as far as the role may see it.

        Raises:
            HttpError: with its fault.
        """
        answer = await self.call(method, params, by, role=role)
        if answer.fault:
            raise HttpError(answer.fault, answer.text)
        return msgspec.json.decode(answer.result, type=shape)

    def abandon(self) -> None:
        """Wait for no answer any more, and tell the callers so."""
        while self._calls:
            number, answer = self._calls.popitem()
            answer.set_result(_unanswered(number))

    def warn(self, warnings: tuple[str, ...]) -> None:
        """Let `supvisors status` show these troubles of the door, and no others."""
        if warnings != self._warnings and self._writer is not None:
            self._warnings = warnings
            _send(self._writer, HttpWarnings(warnings))

    async def _hear(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, answers: asyncio.TaskGroup
    ) -> None:
        self._log.write("info", "connected to the agent")
        while True:
            match line := control_socket.decode_line(await reader.readuntil()):
                case SummaryUpdate():
                    self._heard(line)
                case ControlResponse() if line.id in self._calls:
                    self._calls.pop(line.id).set_result(line)
                case ControlRequest():
                    answers.create_task(self._perform(writer, line))

    async def _perform(self, writer: asyncio.StreamWriter, call: ControlRequest) -> None:
        try:
            _send(
                writer,
                ControlResponse(
                    call.id, msgspec.Raw(control_socket.as_json(await self._answer(call)))
                ),
            )
        except HttpError as problem:
            _send(writer, ControlResponse(call.id, fault=problem.fault, text=problem.detail))

    def _drop(self, error: Exception) -> None:
        if self._writer is None:
            return
        self._log.write(
            "warn", "lost the connection to the agent", [("reason", type(error).__name__)]
        )
        self._writer.transport.abort()
        self._writer = None
        self._warnings = ()
        self.abandon()
        self._heard(None)


def _unanswered(number: int) -> ControlResponse:
    text = (
        "the agent did not respond, so it is unknown whether the command ran. Hint: check "
        "'supvisors status' before you retry"
    )
    return ControlResponse(number, fault=NO_ANSWER, text=text)


def _send(writer: asyncio.StreamWriter, line: control_socket.ControlMessage) -> None:
    if not writer.is_closing():
        writer.write(control_socket.encode_line(line))
