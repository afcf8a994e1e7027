"""The HTTP server's client for the agent's control socket.

Each call gets exactly one response and is never resent. The fault `UNAVAILABLE` means that the
command did not run, and `NO_ANSWER` means that it may have run.
"""

from __future__ import annotations

import asyncio
import itertools
import socket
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
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.supervision.run_directory import locate
from supvisors.web.privileges import Privileges
from supvisors.web.problems import NO_ANSWER, HttpError

#: Timeouts for the agent to start a call, to finish it, and to finish a call that waits for
#: processes.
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
    """Sends calls to the agent, and reconnects whenever the connection is lost.

    Args:
        on_summary: called with each cluster summary, and with None on disconnection.
        handle_request: runs a command that the agent forwards. It may raise `HttpError`.
    """

    def __init__(
        self,
        path: str,
        on_summary: Callable[[SummaryUpdate | None], None],
        handle_request: Callable[[ControlRequest], Awaitable[object]],
        log: Log,
        privileges: Privileges,
    ) -> None:
        self._connect = privileges.keep(lambda _: _connect(path))
        self._on_summary = on_summary
        self._handle_request = handle_request
        self._log = log
        self._writer: asyncio.StreamWriter | None = None
        self._ids = itertools.count(1)
        self._calls: dict[int, asyncio.Future[ControlResponse]] = {}
        self._warnings: tuple[Notice, ...] = ()

    async def run(self) -> None:
        """Maintain the connection until the task is cancelled."""
        async with asyncio.TaskGroup() as handlers:
            while True:
                try:
                    reader, self._writer = await asyncio.open_unix_connection(
                        sock=self._connect(b""), limit=LINE_BYTES_MAX
                    )
                    await self._read_messages(reader, self._writer, handlers)
                except (OSError, asyncio.IncompleteReadError, msgspec.DecodeError) as error:
                    self._disconnect(error)
                await asyncio.sleep(RECONNECT_S)

    async def call(
        self,
        method: str,
        params: Sequence[Any] = (),
        by: str = "",
        timeout_s: float = CALL_TIMEOUT_S,
        role: Role = Role.WATCH,
    ) -> ControlResponse:
        """Send a command and return the response, which may be a fault."""
        number = next(self._ids)
        writer = self._writer
        if writer is None or writer.transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
            return ControlResponse(number, fault=control_socket.UNAVAILABLE, text=NO_AGENT)
        response: asyncio.Future[ControlResponse] = asyncio.get_running_loop().create_future()
        self._calls[number] = response
        until_s = time.monotonic() + BEGIN_TIMEOUT_S
        _send(writer, ControlRequest(number, method, list(params), by, until_s, role))
        try:
            await asyncio.wait([response], timeout=timeout_s)
        finally:
            self._calls.pop(number, None)
        return response.result() if response.done() else _no_response(number)

    async def query(
        self,
        method: str,
        *params: Any,
        result_type: Any = Any,
        role: Role = Role.WATCH,
        by: str = "",
    ) -> Any:
        """Send a query and return its decoded result. The agent filters the result by `role`.

        Raises:
            HttpError: the response is a fault.
        """
        response = await self.call(method, params, by, role=role)
        if response.fault:
            raise HttpError(response.fault, response.text)
        return msgspec.json.decode(response.result, type=result_type)

    def abandon(self) -> None:
        """Fail all pending calls with `NO_ANSWER`."""
        while self._calls:
            number, response = self._calls.popitem()
            response.set_result(_no_response(number))

    def warn(self, warnings: tuple[Notice, ...]) -> None:
        """Replace the HTTP server's warnings in `supvisors status`."""
        if warnings != self._warnings and self._writer is not None:
            self._warnings = warnings
            _send(self._writer, HttpWarnings(warnings))

    async def _read_messages(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        handlers: asyncio.TaskGroup,
    ) -> None:
        self._log.write("info", "connected to the agent")
        while True:
            match line := control_socket.decode_line(await reader.readuntil()):
                case SummaryUpdate():
                    self._on_summary(line)
                case ControlResponse() if line.id in self._calls:
                    self._calls.pop(line.id).set_result(line)
                case ControlRequest():
                    handlers.create_task(self._respond(writer, line))

    async def _respond(self, writer: asyncio.StreamWriter, call: ControlRequest) -> None:
        try:
            _send(
                writer,
                ControlResponse(
                    call.id, msgspec.Raw(control_socket.as_json(await self._handle_request(call)))
                ),
            )
        except HttpError as problem:
            _send(writer, ControlResponse(call.id, fault=problem.fault, text=problem.detail))

    def _disconnect(self, error: Exception) -> None:
        if self._writer is None:
            return
        self._log.write(
            "warn", "lost the connection to the agent", [("reason", type(error).__name__)]
        )
        self._writer.transport.abort()
        self._writer = None
        self._warnings = ()
        self.abandon()
        self._on_summary(None)


def _no_response(number: int) -> ControlResponse:
    text = (
        "the agent did not respond, so it is unknown whether the command ran. Hint: check "
        "'supvisors status' before you retry"
    )
    return ControlResponse(number, fault=NO_ANSWER, text=text)


def _connect(path: str) -> socket.socket:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.setblocking(False)
        connection.connect(locate(path))
        return connection.dup()


def _send(writer: asyncio.StreamWriter, line: control_socket.ControlMessage) -> None:
    if not writer.is_closing():
        writer.write(control_socket.encode_line(line))
