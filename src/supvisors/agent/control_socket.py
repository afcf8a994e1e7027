"""The agent's end of the desk: the unix socket on which the door asks, and gets the board.

Invariants: orders, questions and metrics each take at most a `Throttle`'s share of the time, and
bounded memory. Only the agent's user and root are heard, and no line ends the agent.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import secrets
import socket
import struct
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from supvisors.agent.command_runner import Invocation, Reply
from supvisors.agent.throttle import BURST_S, WAITING_MAX, Throttle
from supvisors.api import control_socket
from supvisors.api.control_socket import (
    ControlRequest,
    ControlResponse,
    HttpWarnings,
    SummaryUpdate,
)
from supvisors.api.table import ROUTED
from supvisors.core.outputs import LogEntry
from supvisors.shared.run_directory import locate

#: The share for the board, and the shortest time between two of them.
BOARD_SHARE: Final = 0.01
SUMMARY_PERIOD_S: Final = 0.2
LINE_BYTES_MAX: Final = 4 * 1024 * 1024
#: A door that leaves so much unread is cut; it connects again when it goes on.
UNREAD_BYTES_MAX: Final = 32 * 1024 * 1024

#: How often the socket file is checked, and recreated if a cleaner has removed it.
REPAIR_PERIOD_S: Final = 1.0

NO_HTTP_SERVER: Final = (
    "the HTTP server of this host is not responding. Hint: check 'supervisorctl status "
    "supvisors_http'; if that program does not exist, set http_port in [supvisors] and run "
    "'supervisorctl update'"
)
_CREDENTIALS: Final = struct.Struct("3i")


@dataclass(frozen=True, slots=True)
class ControlSocketServices:
    """The parts of the agent that the desk uses.

    Attributes:
        address: returns the name of this host.
        note: takes a line for log and history.
    """

    address: Callable[[], str]
    run: Callable[[Invocation], None]
    board: Callable[[], SummaryUpdate]
    metrics: Callable[[], control_socket.AgentMetrics]
    note: Callable[[LogEntry], None]


class ControlSocket:
    """Serves one door at a time; a new connection replaces the one before."""

    def __init__(self, services: ControlSocketServices) -> None:
        self._services = services
        self._loop = asyncio.get_running_loop()
        self._server: asyncio.Server | None = None
        self._door: asyncio.StreamWriter | None = None
        self._orders = Throttle()
        self._questions = Throttle()
        self._metrics = Throttle()
        self._asked: dict[int, Reply] = {}
        self._ids = itertools.count(1)
        self._telling: asyncio.TimerHandle | None = None
        self._board_due_s = 0.0
        self._told: SummaryUpdate | None = None
        self._door_warnings: tuple[str, ...] = ()
        self._socket_warnings: tuple[str, ...] = ()
        self._socket_file: os.stat_result | None = None
        self._repair: asyncio.Task[None] | None = None

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings about the control socket, and those of the HTTP server."""
        return (*self._socket_warnings, *self._door_warnings)

    async def open(self, path: str) -> None:
        """Listen, and recreate the socket whenever it is missing. A failure is only a warning."""
        await self._ensure_socket(path)
        self._repair = self._loop.create_task(self._keep_socket(path))

    async def _keep_socket(self, path: str) -> None:
        while True:
            await asyncio.sleep(REPAIR_PERIOD_S)
            await self._ensure_socket(path)

    async def _ensure_socket(self, path: str) -> None:
        try:
            await self._listen(locate(path))
        except OSError as error:
            warning = (
                f"cannot create the control socket {path} ({error.strerror or error}), so the HTTP "
                "server cannot connect to the agent. Hint: make the socket's directory writable "
                "for the agent, which keeps retrying"
            )
            if not self._socket_warnings:
                self._services.note(
                    LogEntry("cannot create the control socket", (("why", warning),), "warn")
                )
            self._socket_warnings = (warning,)
        else:
            self._socket_warnings = ()

    async def _listen(self, path: str) -> None:
        with contextlib.suppress(FileNotFoundError):
            if self._socket_file and os.path.samestat(os.lstat(path), self._socket_file):
                return
        self._socket_file = None
        if self._server is not None:
            self._server.close()  # an open connection stays
        self._server = await asyncio.start_unix_server(self._hear, path, limit=LINE_BYTES_MAX)
        os.chmod(path, 0o600)
        self._socket_file = os.lstat(path)

    def close(self) -> None:
        """Listen no more."""
        if self._repair is not None:
            self._repair.cancel()
        if self._server is not None:
            self._server.close()
        self._drop()

    def has_door(self) -> bool:
        """Tell whether a door is connected."""
        return self._door is not None

    def changed(self) -> None:
        """Have the board told soon, if it is another one."""
        if self._door is not None and self._telling is None:
            # the events of this moment go first
            due_s = max(self._board_due_s, self._loop.time() + BURST_S)
            self._telling = self._loop.call_at(due_s, self._tell_board)

    def call_http_server(self, method: str, params: Sequence[str], reply: Reply) -> None:
        """Pass a command on to the door."""
        if self._door is None or len(self._asked) >= WAITING_MAX:
            reply(fault="FAILED", text=NO_HTTP_SERVER)
            return
        call = ControlRequest(next(self._ids), method, list(params))
        self._asked[call.id] = reply
        _send(self._door, call)

    # --- the connection --------------------------------------------------------------------

    async def _hear(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            _check_user(writer)
            self._drop()
            self._door = writer
            self.changed()
            with contextlib.suppress(asyncio.CancelledError):  # the agent ends
                while (line := await reader.readuntil()) and self._door is writer:
                    self._take(writer, control_socket.decode_line(line))
        except (asyncio.IncompleteReadError, ConnectionError):
            self._services.note(LogEntry("the HTTP server disconnected from the control socket"))
        except (OSError, ValueError, RecursionError, asyncio.LimitOverrunError) as error:
            self._services.note(
                LogEntry(
                    "disconnected a client from the control socket", (("why", str(error)),), "warn"
                )
            )
        finally:
            writer.transport.abort()
            if self._door is writer:
                self._drop()

    def _drop(self) -> None:
        if self._door is not None:
            self._door.transport.abort()
        self._door = None
        self._told = None
        self._door_warnings = ()
        for lane in (self._orders, self._questions, self._metrics):
            lane.clear()
        while self._asked:
            self._asked.popitem()[1](fault="FAILED", text=NO_HTTP_SERVER)

    def _take(self, door: asyncio.StreamWriter, line: control_socket.ControlMessage) -> None:
        match line:
            case ControlRequest():
                if not self._lane_of(line.method).add(partial(self._perform, door, line)):
                    text = (
                        f"the agent is busy ({WAITING_MAX} calls are already waiting). Hint: try "
                        "again later"
                    )
                    _reply(door, line.id, "", fault=control_socket.UNAVAILABLE, text=text)
            case ControlResponse() if line.id in self._asked:
                result = msgspec.json.decode(line.result)
                self._asked.pop(line.id)(result=result, fault=line.fault, text=line.text)
            case HttpWarnings():
                self._door_warnings = line.warnings
                self.changed()

    # --- calls and the board ---------------------------------------------------------------

    def _lane_of(self, method: str) -> Throttle:
        if method not in ROUTED:
            return self._metrics
        return self._orders if ROUTED[method].acts else self._questions

    def _perform(self, door: asyncio.StreamWriter, call: ControlRequest) -> None:
        request = secrets.token_hex(5)
        reply = partial(_reply, door, call.id, f"{self._services.address()}#{request}")
        if call.until_s is not None and time.monotonic() > call.until_s:
            reply(
                fault=control_socket.UNAVAILABLE,
                text="the request timed out before the agent could execute it. Hint: try again",
            )
        elif call.method == control_socket.GET_METRICS:
            reply(result=self._services.metrics())
        elif (spec := ROUTED.get(call.method)) is None:
            reply(
                fault="UNKNOWN_METHOD",
                text=f"the agent does not know the command '{call.method}'. Hint: if Supvisors was "
                "upgraded, restart the agent",
            )
        else:
            invocation = Invocation(request, call.method, call.params, reply, call.by, call.role)
            if spec.acts:
                self._services.note(LogEntry("command received over HTTP", order_facts(invocation)))
            self._services.run(invocation)

    def _tell_board(self) -> None:
        self._telling = None
        if self._door is None:
            return
        began_s = time.thread_time()
        update = self._services.board()
        if update != self._told:
            self._told = update
            _send(self._door, update)
        pause_s = max(SUMMARY_PERIOD_S, (time.thread_time() - began_s) / BOARD_SHARE)
        self._board_due_s = self._loop.time() + pause_s


def order_facts(call: Invocation) -> tuple[tuple[str, str], ...]:
    """Return caller, command and request of an order, for log and history."""
    spec = ROUTED[call.method]
    given = zip(spec.parameters, call.params, strict=False)
    words = " ".join([spec.name, *(str(v) for p, v in given if spec.is_in_path(p))])
    return ("by", call.by), ("command", words), ("request", str(call.request))


def _check_user(writer: asyncio.StreamWriter) -> None:
    sock = writer.get_extra_info("socket")
    told = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    _, uid, _ = _CREDENTIALS.unpack(told)
    if uid not in (0, os.geteuid()):
        raise PermissionError(f"user {uid} is not the agent's user")


def _reply(
    door: asyncio.StreamWriter,
    call_id: int,
    request: str,
    *,
    result: object = None,
    fault: str = "",
    text: str = "",
) -> None:
    _send(
        door,
        ControlResponse(call_id, msgspec.Raw(control_socket.as_json(result)), fault, text, request),
    )


def _send(door: asyncio.StreamWriter, line: control_socket.ControlMessage) -> None:
    if door.transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
        door.transport.abort()
    if not door.is_closing():
        door.write(control_socket.encode_line(line))
