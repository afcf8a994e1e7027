"""The agent's client of the tap, which is its connection to the plugin in supervisord.

The core receives a process list first, and then every record once and in order, even across
reconnections. The stored position advances only after a record has been handled.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import socket
import sys
import termios
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Protocol

import msgspec

from supvisors.agent.supervisord.tap_frames import (
    TAP_VERSION,
    CallFrame,
    DoneFrame,
    HelloFrame,
    Record,
    ReopenLogFrame,
    SnapshotFrame,
    TriggerFrame,
    WarningsFrame,
    decode_command,
    decode_stream,
    loaded,
    record_input,
)
from supvisors.core.protocol.inputs import ProcessListLoaded, TapRecord
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import READ_SLICE_S
from supvisors.domain.runs import Instructions, ProcessCause, RunCommand
from supvisors.domain.sections import LoadedChecks
from supvisors.supervision.run_directory import locate

RECONNECT_DELAY_S = 0.05
RECONNECT_DELAY_MAX_S = 1.0
#: How long new instructions may wait for further changes, if no command depends on them.
INSTRUCTIONS_DELAY_S = 0.02
#: supervisord is stalled after this many heartbeats without a response. Unlike a timeout, a count
#: tolerates a pause of the whole machine.
STALL_HEARTBEATS = 10
#: While the agent handles missed records, it sends a heartbeat after each such number of them.
CATCH_UP_HEARTBEAT_RECORDS = 100


class TapError(Exception):
    """Supervisord is unreachable, or its plugin uses another protocol version than the agent."""


class TapPosition(Protocol):
    """Stores how far the agent has read supervisord's events, for resuming after a restart."""

    def read(self) -> tuple[str, int] | None: ...
    def write(self, boot: str, seq: int) -> None: ...


class LineProtocol(asyncio.Protocol):
    """Splits the data of a connection into lines."""

    def __init__(
        self,
        received: Callable[[list[bytes]], None],
        lost: Callable[[asyncio.BaseTransport], None],
    ) -> None:
        self._received = received
        self._lost = lost
        self._rest = b""
        self._transport: asyncio.BaseTransport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        if b"\n" not in data:
            self._rest += data
            return
        *lines, self._rest = (self._rest + data).split(b"\n")
        self._received(lines)

    def connection_lost(self, _error: Exception | None) -> None:
        assert self._transport is not None
        self._lost(self._transport)


class TapLink:
    """The agent's two connections to supervisord: one for process changes, and one for commands.

    Args:
        path: the socket of the tap.
        position: read to resume after the previous agent, and written after each record.
        on_call: receives each XML-RPC call of `supvisors.*`. Reply to it with `respond`.
        on_gone: called once if supervisord has died.
        is_exiting: returns whether the agent is exiting. Later records are left to the next agent.

    Attributes:
        warnings: the plugin's current warnings, for `status`.
        loaded_checks: the last `WarningsFrame.loaded_checks`, even after supervisord has died.
        on_trigger: receives the namespec of each process whose watchdog must be evaluated now.
        responded_ns: a time on CLOCK_BOOTTIME after which supervisord has still read a command.
    """

    def __init__(  # noqa: PLR0915 - it only assigns attributes
        self,
        path: str,
        position: TapPosition,
        log: Log,
        on_call: Callable[[CallFrame], None],
        on_gone: Callable[[], None],
        is_exiting: Callable[[], bool] = lambda: False,
    ) -> None:
        self.status = WarningsFrame(())
        self.loaded_checks: Mapping[str, Mapping[str, LoadedChecks]] = {}
        self.on_trigger: Callable[[str], None] = lambda _namespec: None
        self.responded_ns = 0
        self._silent_heartbeats = 0
        self._path = path
        self._position = position
        self._log = log
        self._on_call = on_call
        self._on_gone = on_gone
        self._is_exiting = is_exiting
        self._handle: Callable[[ProcessListLoaded | TapRecord], None] | None = None
        self._address = ""
        #: The unhandled lines and disconnections of both connections, in the order of arrival.
        self._backlog: deque[Callable[[], None]] = deque()
        self._early: list[SnapshotFrame | Record] = []
        self._calls: deque[CallFrame] = deque()
        self._next_call: asyncio.Handle | None = None
        self._snapshot: SnapshotFrame | None = None
        self._missed: list[Record] = []
        self._hello: asyncio.Future[HelloFrame] | None = None
        self._boot = ""
        self._transports: list[asyncio.Transport] = []
        self._commands: asyncio.Transport | None = None
        self._is_open = False
        self._pending_actions: dict[int, asyncio.Future[DoneFrame]] = {}
        self._last_action_id = 0
        #: The latest instructions that were passed to `instruct`.
        self.instructions: Instructions | None = None
        self._sent_instructions: Instructions | None = None
        self._takes_changes = False
        self._instructions_timer: asyncio.Handle | None = None
        self._reconnecting: asyncio.Task[None] | None = None
        self._supervisord_pid = os.getppid()

    async def open(self) -> HelloFrame:
        """Connect to supervisord, and return its first message, with its identity and options.

        There is no timeout, because a busy supervisord would not respond sooner to a new
        connection, and the connection closes if supervisord dies.

        Raises:
            TapError: supervisord does not accept the connection, or uses another protocol version.
        """
        loop = asyncio.get_running_loop()
        self._hello = loop.create_future()
        try:
            position = self._position.read()
            stream = await self._connect(self._on_stream_line)
            _send(stream, {"open": "stream", "v": TAP_VERSION, "after": position})
            self._commands = await self._connect(self._on_command_line)
            _send(self._commands, {"open": "commands", "v": TAP_VERSION})
            self._sent_instructions = None
            self._send_instructions()
            hello = await self._hello
            self._takes_changes = hello.takes_changes
            if any(transport.is_closing() for transport in self._transports):
                raise _closed_by_supervisord()
        except OSError as error:
            self._disconnect()
            if not self._hello.cancel():
                self._hello.exception()  # mark it as retrieved, so that asyncio does not log it
            # A plugin with another protocol version closes the connection without a response.
            raise TapError(
                f"no response from supervisord at {self._path} ({error!r}). Hint: if you have "
                "installed another version of Supvisors, restart supervisord"
            ) from error

        if hello.v != TAP_VERSION:
            self._disconnect()
            raise TapError(
                f"the plugin in supervisord uses protocol version {hello.v}, but this agent uses "
                f"{TAP_VERSION}. Hint: restart supervisord to complete the upgrade"
            )

        self._boot = hello.boot
        self._is_open = True
        return hello

    def start(self, address: str, handle: Callable[[ProcessListLoaded | TapRecord], None]) -> None:
        """Begin to pass supervisord's process list, and then each change to it, to `handle`.

        Frames that were received since `open` are delivered first, followed by the queued calls.
        """
        self._address = address
        self._handle = handle
        early = self._early
        self._early = []
        for stream_frame in early:
            self._handle_frame(stream_frame)
        self._serve_call()

    def close(self) -> None:
        """Close both connections."""
        if self._reconnecting is not None:
            self._reconnecting.cancel()
        self._calls.clear()
        self._send_instructions()
        self._disconnect()

    # --- towards supervisord ---------------------------------------------------------------

    def send_heartbeat(self) -> None:
        """Report to supervisord that this agent is alive."""
        self._send_command({"type": "beat"})

    def ping(self) -> None:
        """Check that supervisord still responds. Call this with each heartbeat."""
        # Every plugin responds to an unknown action. No real action has a negative ID.
        if self._send_command({"do": "ping", "id": -time.clock_gettime_ns(time.CLOCK_BOOTTIME)}):
            self._silent_heartbeats += 1
            if self.is_stalled:
                self._log.write("error", "supervisord does not respond")
                self._fail_pending("supervisord does not respond")

    @property
    def is_stalled(self) -> bool:
        """Whether supervisord does not respond. Only stops and renewals are sent then."""
        return self._silent_heartbeats >= STALL_HEARTBEATS

    @property
    def is_flushed(self) -> bool:
        """Whether all commands are in supervisord's socket."""
        return self._commands is not None and not self._commands.get_write_buffer_size()

    def leave_stop(self, namespec: str, run: RunCommand, cause: ProcessCause) -> None:
        """Send a stop without a deadline, which a stalled supervisord performs when it resumes."""
        stop = {"namespec": namespec, "run": run, "cause": cause}
        _send(self._commands, {"do": "stop", "id": 0, **stop})

    def report_ready(self) -> None:
        """Report that the options are valid and the event port is open."""
        self._send_command({"type": "serves"})

    def report_startup_error(self, text: str, *, is_temporary: bool = False) -> None:
        """Report why this agent cannot start; supervisord retries only a temporary failure."""
        self._send_command({"type": "waits" if is_temporary else "refused", "text": text})

    def instruct(self, instructions: Instructions) -> None:
        """Send the desired state of the programs to the plugin, before any later command.

        Each set replaces the previous one. One operator's command can produce hundreds of sets, so
        only the latest is sent, once supervisord has read the earlier ones.
        """
        self.instructions = instructions
        if self._instructions_timer is None:
            loop = asyncio.get_running_loop()
            self._instructions_timer = loop.call_later(INSTRUCTIONS_DELAY_S, self._send_when_idle)

    def _send_when_idle(self) -> None:
        self._instructions_timer = None
        if self.instructions and self._commands and self._commands.get_write_buffer_size():
            self.instruct(self.instructions)
        else:
            self._send_instructions()

    def _send_instructions(self) -> None:
        is_open = self._commands is not None and not self._commands.is_closing()
        latest, sent = self.instructions, self._sent_instructions
        if not is_open or self.is_stalled or latest is None or latest is sent:
            return
        self._sent_instructions = latest
        if self._takes_changes and sent is not None and (changes := latest.changes_since(sent)):
            _send(self._commands, {"type": "changes", "instructions": changes})
        else:
            _send(self._commands, {"type": "instructions", "instructions": latest})

    def respond(
        self, call_id: int, *, result: object = None, fault: str = "", text: str = ""
    ) -> None:
        """Respond to a forwarded XML-RPC call with its result, or a fault's name and message."""
        outcome = {"fault": fault, "text": text} if fault else {"result": result}
        self._send_command({"type": "answer", "id": call_id, **outcome})

    async def do(self, action: str, **arguments: object) -> DoneFrame:
        """Send an action (see `supvisors.plugin.actions`) to supervisord, and wait for its outcome.

        The arguments depend on the action:

        - start, stop: `namespec`, `cause` and `run`; start also takes `extra_args`.
        - cancel: `run`.
        - tail: `namespec` and `argument`. The text is returned in `result`.
        - update: `digest`.
        - execution, check, restart_unhealthy: see `agent/checks/monitor.py`.

        Any action may have a deadline `until_ns` on CLOCK_BOOTTIME. Supervisord rejects the action
        if it reads it after that time.

        Raises:
            TapError: there is no connection, or it was lost before the outcome arrived. In the
                latter case the action may have been performed, and it is not retried.
        """
        self._last_action_id += 1
        number = self._last_action_id
        future: asyncio.Future[DoneFrame] = asyncio.get_running_loop().create_future()
        self._pending_actions[number] = future
        if not self._send_command({"do": action, "id": number, **arguments}):
            del self._pending_actions[number]
            raise TapError(
                "supervisord does not respond"
                if self.is_stalled
                else "not connected to supervisord"
            )

        done = await future
        # Supervisor begins the text with the name of the fault, which `done.fault` already gives.
        text = done.text.removeprefix(f"{done.fault}: ")
        fault_text = done.fault.replace("_", " ").lower()
        if text == arguments.get("namespec"):  # for most faults, Supervisor adds nothing else
            text = f"{text}: {fault_text}"
        elif text == done.fault:
            text = (
                "supervisord is stopping or reloading" if text == "SHUTDOWN_STATE" else fault_text
            )
        return msgspec.structs.replace(done, text=text)

    def _send_command(self, content: dict[str, object]) -> bool:
        if self._commands is None or self._commands.is_closing():
            return False
        # After a gap in its renewals, a supervisord that resumes stops the self-fenced programs.
        if self.is_stalled and not (content.get("do") == "renew" and _has_room(self._commands)):
            return False
        self._send_instructions()
        _send(self._commands, content)
        return True

    # --- from supervisord ------------------------------------------------------------------

    def _enqueue(self, steps: Iterable[Callable[[], None]]) -> None:
        was_stalled = self.is_stalled
        self._silent_heartbeats = 0
        if was_stalled:
            self._send_instructions()
        is_idle = not self._backlog
        self._backlog.extend(steps)
        if is_idle:
            self._handle_backlog()

    def _handle_backlog(self) -> None:
        """Handle one slice of the backlog. Nothing more is read until the backlog is empty."""
        loop = asyncio.get_running_loop()
        end_s = loop.time() + READ_SLICE_S
        while self._backlog and loop.time() < end_s:
            self._backlog.popleft()()
        for transport in self._transports:
            (transport.pause_reading if self._backlog else transport.resume_reading)()
        if self._backlog:
            loop.call_soon(self._handle_backlog)

    def _on_stream_line(self, line: bytes) -> None:
        stream_frame = decode_stream(line)
        if not isinstance(stream_frame, HelloFrame):
            self._handle_frame(stream_frame)
        elif self._hello is not None and not self._hello.done():
            self._hello.set_result(stream_frame)

    def _on_command_line(self, line: bytes) -> None:
        command = decode_command(line)
        if isinstance(command, CallFrame):
            self._calls.append(command)
            if self._handle is not None and self._next_call is None:
                self._serve_call()
        elif isinstance(command, WarningsFrame):
            self.status = command
            self.loaded_checks = command.loaded_checks
        elif isinstance(command, ReopenLogFrame):
            self._log.reopen()
        elif isinstance(command, TriggerFrame):
            self.on_trigger(command.namespec)
        elif command.id < 0:
            self.responded_ns = -command.id
        elif (
            future := self._pending_actions.pop(command.id, None)
        ) is not None and not future.done():
            future.set_result(command)

    def _serve_call(self) -> None:
        """Deliver one XML-RPC call per loop iteration, so that a burst does not delay events."""
        self._next_call = None
        if self._calls:
            self._next_call = asyncio.get_running_loop().call_soon(self._serve_call)
            self._on_call(self._calls.popleft())

    def _handle_frame(self, stream_frame: SnapshotFrame | Record) -> None:
        if self._handle is None:
            self._early.append(stream_frame)
            return
        if isinstance(stream_frame, SnapshotFrame):
            self._snapshot = stream_frame
            self._missed = []
        elif self._snapshot is not None:
            self._missed.append(stream_frame)
        else:
            self._deliver(record_input(self._address, self._boot, stream_frame))
            return
        if self._snapshot.base_seq + len(self._missed) == self._snapshot.seq:
            self._catch_up(self._snapshot, self._missed)

    def _catch_up(self, snapshot: SnapshotFrame, missed: list[Record]) -> None:
        self._snapshot = None
        self._missed = []
        self._log.write(
            "warn" if snapshot.lost else "info",
            "process list received",
            [
                ("processes", len(snapshot.processes)),
                ("after", snapshot.after),
                ("seq", snapshot.seq),
                ("missed", len(missed)),
                ("lost", snapshot.lost),
            ],
        )

        self._deliver(loaded(self._address, self._boot, snapshot, missed))
        # This blocks the event loop, so that no other host receives the outdated process list.
        for count, record in enumerate(missed, 1):
            self._deliver(record_input(self._address, self._boot, record))
            if count % CATCH_UP_HEARTBEAT_RECORDS == 0:
                self.send_heartbeat()

    def _deliver(self, input_: ProcessListLoaded | TapRecord) -> None:
        assert self._handle is not None
        if self._is_exiting():
            return
        self._handle(input_)
        self._position.write(input_.boot, input_.seq)

    # --- connections -----------------------------------------------------------------------

    async def _connect(self, received: Callable[[bytes], None]) -> asyncio.Transport:
        protocol = LineProtocol(
            lambda lines: self._enqueue(partial(received, line) for line in lines),
            lambda transport: self._enqueue([partial(self._lost, transport)]),
        )
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_unix_connection(lambda: protocol, locate(self._path))
        self._transports.append(transport)
        return transport

    def _disconnect(self) -> None:
        transports = self._transports
        self._transports = []
        self._backlog.clear()
        self._commands = None
        self._is_open = False
        self.status = WarningsFrame(())
        for transport in transports:
            transport.abort()
        self._silent_heartbeats = 0
        self._fail_pending("the connection to supervisord was lost")

    def _fail_pending(self, why: str) -> None:
        for future in self._pending_actions.values():
            if not future.done():
                future.set_exception(TapError(why))
        self._pending_actions.clear()

    def _lost(self, transport: asyncio.BaseTransport) -> None:
        if transport not in self._transports:  # dropped by us
            return
        if self._is_open:
            self._disconnect()
            self._snapshot = None
            self._missed = []
            self._early = []
            self._reconnecting = asyncio.get_running_loop().create_task(self._reconnect())
        elif self._hello is not None and not self._hello.done():
            self._hello.set_exception(_closed_by_supervisord())
            self._hello.exception()  # mark it as retrieved, because `open` may fail first

    async def _reconnect(self) -> None:
        delay_s = RECONNECT_DELAY_S
        while os.getppid() == self._supervisord_pid:
            await asyncio.sleep(delay_s)
            try:
                await self.open()
            except TapError as error:
                delay_s = min(delay_s * 2, RECONNECT_DELAY_MAX_S)
                self._log.write(
                    "warn",
                    "lost the connection to supervisord",
                    [("why", error), ("retry_s", delay_s)],
                )
                continue

            self._log.write(
                "info", "reconnected to supervisord", [("cursor", self._position.read())]
            )
            return
        self._on_gone()


def _has_room(transport: asyncio.Transport) -> bool:
    """Return whether a quarter of a socket's buffer is free. That part is reserved for stops."""
    sock = transport.get_extra_info("socket")
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2**20)  # the kernel may grant less
    used = int.from_bytes(fcntl.ioctl(sock, termios.TIOCOUTQ, bytes(4)), sys.byteorder)
    return bool(used < sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) * 3 / 4)


def _closed_by_supervisord() -> ConnectionResetError:
    return ConnectionResetError("supervisord closed the connection")


def _send(transport: Any, content: dict[str, object]) -> None:
    transport.write(msgspec.json.encode(content) + b"\n")
