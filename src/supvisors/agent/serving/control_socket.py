"""The control socket server.

The HTTP server connects to this Unix socket to run commands and to receive cluster summaries. Only
the agent's user and root may connect, and invalid input never terminates the agent. Commands,
queries and metrics each have a `Throttle`, which limits their CPU time and memory.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import secrets
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import msgspec

from supvisors.agent.serving.command_log import logged
from supvisors.agent.serving.command_runner import Invocation, Reply
from supvisors.agent.serving.throttle import BURST_S, WAITING_MAX, Throttle
from supvisors.api import control_socket
from supvisors.api.control_socket import (
    ControlRequest,
    ControlResponse,
    HttpWarnings,
    SummaryUpdate,
)
from supvisors.api.table import ROUTED
from supvisors.core.protocol.outputs import LogEntry
from supvisors.domain.notice import Notice
from supvisors.supervision.process_tree import peer_ids
from supvisors.supervision.run_directory import locate

#: The fraction of CPU time for computing cluster summaries, and the minimum interval between two.
SUMMARY_SHARE: Final = 0.01
SUMMARY_PERIOD_S: Final = 0.2
LINE_BYTES_MAX: Final = 4 * 1024 * 1024
#: A client with this much unread data is disconnected. It reconnects when it resumes.
UNREAD_BYTES_MAX: Final = 32 * 1024 * 1024

#: How often the socket file is checked, and recreated if a cleaner has removed it.
REPAIR_PERIOD_S: Final = 1.0

NO_HTTP_SERVER: Final = (
    "the HTTP server of this host is not responding. Hint: if it has just been started, try again "
    "in a few seconds. Otherwise check 'supervisorctl status supvisors_http'; if that program does "
    "not exist, set http_port in [supvisors] and run 'supervisorctl update'"
)


class ControlSocket:
    """Serves one HTTP server at a time; a new connection replaces the previous one.

    It requires a running event loop.

    Args:
        address: the name of this host.
        run: starts a command.
        summary: returns the current cluster summary.
        metrics: returns the current metrics of the agent.
        write_log: writes an entry to the log and the history.
    """

    def __init__(
        self,
        *,
        address: str,
        run: Callable[[Invocation], None],
        summary: Callable[[], SummaryUpdate],
        metrics: Callable[[], control_socket.AgentMetrics],
        write_log: Callable[[LogEntry], None],
    ) -> None:
        self._address = address
        self._run_command = run
        self._make_summary = summary
        self._make_metrics = metrics
        self._write_log = write_log
        self._loop = asyncio.get_running_loop()
        self._server: asyncio.Server | None = None
        self._client: asyncio.StreamWriter | None = None
        self._commands = Throttle()
        self._queries = Throttle()
        self._metric_reads = Throttle()
        self._pending_replies: dict[int, Reply] = {}
        self._ids = itertools.count(1)
        self._summary_timer: asyncio.TimerHandle | None = None
        self._summary_due_s = 0.0
        self._sent_summary: SummaryUpdate | None = None
        self._http_warnings: tuple[Notice, ...] = ()
        self._socket_warnings: tuple[Notice, ...] = ()
        self._socket_file: os.stat_result | None = None
        self._repair: asyncio.Task[None] | None = None

    @property
    def warnings(self) -> tuple[Notice, ...]:
        """The warnings about the control socket, and those of the HTTP server."""
        return (*self._socket_warnings, *self._http_warnings)

    async def open(self, path: str) -> None:
        """Listen, and recreate the socket whenever it is missing. A failure is only a warning."""
        await self._ensure_socket(path)
        self._repair = self._loop.create_task(self._repair_periodically(path))

    async def _repair_periodically(self, path: str) -> None:
        while True:
            await asyncio.sleep(REPAIR_PERIOD_S)
            await self._ensure_socket(path)

    async def _ensure_socket(self, path: str) -> None:
        try:
            await self._listen(locate(path))
        except OSError as error:
            warning = Notice(
                "control_socket_missing",
                f"cannot create the control socket {path} ({error.strerror or error}), so the HTTP "
                "server cannot connect to the agent",
                "make the socket's directory writable for the agent, which keeps retrying",
            )
            if not self._socket_warnings:
                self._write_log(
                    LogEntry("cannot create the control socket", (("why", str(warning)),), "warn")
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
        self._server = await asyncio.start_unix_server(
            self._serve_connection, path, limit=LINE_BYTES_MAX
        )
        os.chmod(path, 0o600)
        self._socket_file = os.lstat(path)

    def close(self) -> None:
        """Stop listening, and disconnect the client."""
        if self._repair is not None:
            self._repair.cancel()
        if self._server is not None:
            self._server.close()
        self._disconnect()

    def has_client(self) -> bool:
        """Return whether an HTTP server is connected."""
        return self._client is not None

    def changed(self) -> None:
        """Schedule sending the cluster summary to the HTTP server, if it differs from the last."""
        if self._client is not None and self._summary_timer is None:
            # Wait briefly, so that the events of this change are published first.
            due_s = max(self._summary_due_s, self._loop.time() + BURST_S)
            self._summary_timer = self._loop.call_at(due_s, self._send_summary)

    def flush_summary(self) -> None:
        """Send a scheduled summary now, although the pause after the previous one is not over."""
        if self._summary_timer is not None:
            self._summary_timer.cancel()
            self._send_summary()

    def call_http_server(self, method: str, params: Sequence[str], reply: Reply) -> None:
        """Forward a command to the HTTP server; `reply` receives its result or a fault."""
        if self._client is None or len(self._pending_replies) >= WAITING_MAX:
            reply(fault="FAILED", text=NO_HTTP_SERVER)
            return
        call = ControlRequest(next(self._ids), method, list(params))
        self._pending_replies[call.id] = reply
        _send(self._client, call)

    # --- the connection --------------------------------------------------------------------

    async def _serve_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        try:
            _check_user(writer)
            self._disconnect()
            self._client = writer
            self.changed()
            with contextlib.suppress(asyncio.CancelledError):  # the agent is exiting
                while (line := await reader.readuntil()) and self._client is writer:
                    self._handle_message(writer, control_socket.decode_line(line))
        except (asyncio.IncompleteReadError, ConnectionError):
            self._write_log(LogEntry("the HTTP server disconnected from the control socket"))
        except (OSError, ValueError, RecursionError, asyncio.LimitOverrunError) as error:
            self._write_log(
                LogEntry(
                    "disconnected a client from the control socket", (("why", str(error)),), "warn"
                )
            )
        finally:
            writer.transport.abort()
            if self._client is writer:
                self._disconnect()

    def _disconnect(self) -> None:
        if self._client is not None:
            self._client.transport.abort()
        self._client = None
        self._sent_summary = None
        self._http_warnings = ()
        for throttle in (self._commands, self._queries, self._metric_reads):
            throttle.clear()
        while self._pending_replies:
            _, reply = self._pending_replies.popitem()
            reply(fault="FAILED", text=NO_HTTP_SERVER)

    def _handle_message(
        self, writer: asyncio.StreamWriter, line: control_socket.ControlMessage
    ) -> None:
        match line:
            case ControlRequest():
                if not self._throttle_for(line.method).add(partial(self._execute, writer, line)):
                    text = (
                        f"the agent is busy ({WAITING_MAX} calls are already waiting). Hint: try "
                        "again later"
                    )
                    _reply(writer, line.id, "", fault=control_socket.UNAVAILABLE, text=text)
            case ControlResponse() if line.id in self._pending_replies:
                result = msgspec.json.decode(line.result)
                self._pending_replies.pop(line.id)(result=result, fault=line.fault, text=line.text)
            case HttpWarnings():
                self._http_warnings = line.warnings
                self.changed()

    # --- calls and cluster summaries -------------------------------------------------------

    def _throttle_for(self, method: str) -> Throttle:
        if method not in ROUTED:
            return self._metric_reads
        return self._commands if ROUTED[method].is_mutating else self._queries

    def _execute(self, writer: asyncio.StreamWriter, call: ControlRequest) -> None:
        request = secrets.token_hex(5)
        reply = partial(_reply, writer, call.id, f"{self._address}#{request}")

        if call.until_s is not None and time.monotonic() > call.until_s:
            reply(
                fault=control_socket.UNAVAILABLE,
                text="the request timed out before the agent could execute it. Hint: try again",
            )
        elif call.method == control_socket.GET_METRICS:
            reply(result=self._make_metrics())
        elif (spec := ROUTED.get(call.method)) is None:
            reply(
                fault="UNKNOWN_METHOD",
                text=f"the agent does not know the command '{call.method}'. Hint: if Supvisors was "
                "upgraded, restart the agent",
            )
        else:
            invocation = Invocation(request, call.method, call.params, reply, call.by, call.role)
            if spec.is_mutating:
                invocation = logged(invocation, "command received over HTTP", self._write_log)
            self._run_command(invocation)

    def _send_summary(self) -> None:
        self._summary_timer = None
        if self._client is None:
            return
        began_s = time.thread_time()
        update = self._make_summary()
        if update != self._sent_summary:
            self._sent_summary = update
            _send(self._client, update)
        pause_s = max(SUMMARY_PERIOD_S, (time.thread_time() - began_s) / SUMMARY_SHARE)
        self._summary_due_s = self._loop.time() + pause_s


def _check_user(writer: asyncio.StreamWriter) -> None:
    _, uid = peer_ids(writer.get_extra_info("socket"))
    if uid not in (0, os.geteuid()):
        raise PermissionError(f"user {uid} is not the agent's user")


def _reply(
    writer: asyncio.StreamWriter,
    call_id: int,
    request: str,
    *,
    result: object = None,
    fault: str = "",
    text: str = "",
) -> None:
    _send(
        writer,
        ControlResponse(call_id, msgspec.Raw(control_socket.as_json(result)), fault, text, request),
    )


def _send(writer: asyncio.StreamWriter, line: control_socket.ControlMessage) -> None:
    if writer.transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
        writer.transport.abort()
    if not writer.is_closing():
        writer.write(control_socket.encode_line(line))
