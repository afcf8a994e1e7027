"""The tap's unix socket, served from supervisord's own loop.

Invariants: never blocks; memory of a connection is bounded whatever the agent does; only
the agent that supervisord started is served.

There are two connections because registering a descriptor for writing takes its reading out of
Supervisor's poller. On one connection, commands would starve behind a blocked stream.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import socket
import struct
import time
from collections.abc import Callable
from typing import Any, NamedTuple, Protocol

from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.ring import TAP_VERSION, RecordRing, frame
from supvisors.shared import run_directory

#: Bytes of records taken from the ring at a time; the ring holds the rest.
CHUNK_BYTES = 256 * 1024
#: Least time between two writes to a stream within one turn of supervisord's loop.
SEND_SPACING_S = 0.1
#: A longer line from the agent ends its connection: nothing it says is that long but the
#: answer to a call about all processes of a large site.
LINE_BYTES_MAX = 64 * 1024 * 1024
#: What waits for an agent that does not read its commands.
OUT_BYTES_MAX = 8 * 1024 * 1024
#: The agent opens two; more are a mistake.
CONNECTIONS_MAX = 4

RETRY_ERRNOS = frozenset({errno.EAGAIN, errno.EWOULDBLOCK, errno.EINTR})


class RecordSource(Protocol):
    """Where a stream takes its records from."""

    ring: RecordRing

    def processes(self) -> list[dict[str, Any]]: ...

    def run_state(self) -> dict[str, Any]: ...


class StreamOrigin(NamedTuple):
    """The life of supervisord that a stream reports on.

    Attributes:
        boot: identity of this life.
        hello: returns the first frame of a stream.
        source: has its records.
        resume_cursor: returns the previous agent's position, for an agent that has lost it.
    """

    boot: str
    hello: Callable[[], dict[str, Any]]
    source: RecordSource
    resume_cursor: Callable[[], tuple[str, int] | None] = lambda: None


class TapConnection:
    """One accepted connection in supervisord's socket map."""

    def __init__(self, owner: TapListener, sock: socket.socket) -> None:
        self._owner = owner
        self._sock = sock
        self._fd = sock.fileno()
        self._in = bytearray()
        self._out = bytearray()
        self.closed = False

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self._owner.forget(self, self._fd)
            self._sock.close()

    def line_received(self, line: dict[str, Any]) -> None:
        raise NotImplementedError

    def fill(self) -> None:
        """Move what waits into `_out`."""

    # what supervisord's loop calls

    def readable(self) -> bool:
        return not self.closed

    def writable(self) -> bool:
        return bool(self._out) and not self.closed

    def handle_read_event(self) -> None:
        self._or_end(self._read)

    def handle_write_event(self) -> None:
        self._or_end(self._write)

    def handle_error(self) -> None:
        connection = self._owner.current(self)
        self._owner.guard.report(type(connection).__name__)
        connection.close()

    def _or_end(self, step: Callable[[], None]) -> None:
        """Call `step`; an error in it ends the connection.

        The agent then waits for nothing that never comes, and what cannot be written does not
        keep the loop turning.
        """
        try:
            step()
        except Exception:
            self.handle_error()

    def _read(self) -> None:
        if self.closed:
            return
        try:
            data = self._sock.recv(CHUNK_BYTES)
        except OSError as error:
            if error.errno not in RETRY_ERRNOS:
                self.close()
            return
        if not data or len(self._in) + len(data) > LINE_BYTES_MAX:
            self.close()
            return
        searched = len(self._in)
        self._in += data
        if self._in.find(b"\n", searched) == -1:
            return
        *lines, rest = bytes(self._in).split(b"\n")
        self._in = bytearray(rest)
        for line in lines:
            connection = self._owner.current(self)  # the first line gives it a role
            if not connection.closed:
                connection.line_received(_content(line))

    def _write(self) -> None:
        if self.closed:
            return
        self.fill()
        try:
            sent = self._sock.send(memoryview(self._out)[:CHUNK_BYTES])
        except OSError as error:
            if error.errno not in RETRY_ERRNOS:
                self.close()
            return
        del self._out[:sent]
        self.fill()


def _content(line: bytes) -> dict[str, Any]:
    content = json.loads(line)
    if not isinstance(content, dict):
        raise ValueError(f"the agent sent {line[:80]!r}, which is not a JSON object")
    return content


class RecordStream(TapConnection):
    """Sends a snapshot, then every record.

    The snapshot says where the reader stood (`after`) and which records after that the ring
    no longer holds (`lost`); the records that it still holds follow, then the live ones. A
    reader that falls behind the ring gets the same again: first contact, resumption and gap
    are one path.
    """

    def __init__(
        self, owner: TapListener, sock: socket.socket, source: RecordSource, after: int
    ) -> None:
        super().__init__(owner, sock)
        self._source = source
        self._next = after + 1
        self._snapshot_due = True
        self._quiet_until_s = 0.0

    def line_received(self, line: dict[str, Any]) -> None:
        """Ignore it: the reader of a stream has nothing to say once it is open."""

    def writable(self) -> bool:
        self._quiet_until_s = 0.0  # a turn of the loop begins
        behind = self._snapshot_due or self._next <= self._source.ring.last
        return (bool(self._out) or behind) and not self.closed

    def send_newest(self) -> None:
        """Write the first record of a turn of the loop at once, and later ones now and then.

        The next turn comes after supervisord has forked whatever else is due. To wake the agent for
        each record of a burst would cost it three times as much, and supervisord a tenth more.
        """
        now_s = time.monotonic()
        if now_s < self._quiet_until_s or self._snapshot_due or self.closed:
            return
        if self._next < self._source.ring.first:  # a list is made between two turns only
            return
        self._quiet_until_s = now_s + SEND_SPACING_S
        self.fill()
        with contextlib.suppress(OSError):  # the loop's next turn writes it, or sees the end
            del self._out[: self._sock.send(self._out)]

    def send_first(self, line: bytes) -> None:
        self._out += line

    def fill(self) -> None:
        if self._out:
            return
        ring = self._source.ring
        if self._snapshot_due or self._next < ring.first:
            self._snapshot_due = False
            self._out += self._snapshot(ring)
        for record in ring.from_number(self._next, CHUNK_BYTES):
            self._out += record
            self._next += 1

    def _snapshot(self, ring: RecordRing) -> bytes:
        after = self._next - 1
        self._next = max(self._next, ring.first)
        return frame(
            {
                "type": "snapshot",
                "seq": ring.last,
                "events": ring.events,
                "after": after,
                "lost": [after + 1, self._next - 1] if self._next > after + 1 else None,
                "processes": self._source.processes(),
                **self._source.run_state(),
            }
        )


class CommandConnection(TapConnection):
    """Lines from the agent (beats, verbs, answers) and to it (calls, results)."""

    def __init__(
        self,
        owner: TapListener,
        sock: socket.socket,
        received: Callable[[CommandConnection, dict[str, Any]], None],
    ) -> None:
        super().__init__(owner, sock)
        self._received = received
        self._warnings: list[str] = []

    def line_received(self, line: dict[str, Any]) -> None:
        self._received(self, line)

    def send_warnings(self, warnings: list[str]) -> None:
        """Send the plugin's current warnings for `status`, if they have changed."""
        if warnings != self._warnings and self.send({"type": "warnings", "warnings": warnings}):
            self._warnings = warnings

    def send(self, line: dict[str, Any]) -> bool:
        """Send a line, or return False when the agent does not read."""
        if self.closed or len(self._out) > OUT_BYTES_MAX:
            return False
        self._out += frame(line)
        self._or_end(self._write)
        return not self.closed


class NewConnection(TapConnection):
    """A connection that has not yet said which of the two it is."""

    def line_received(self, line: dict[str, Any]) -> None:
        """Take `{"open": "stream" | "commands", "v": 2, "after": [boot, seq] | None}`."""
        self._owner.opened(self, self._sock, line)


class TapListener:
    """The listening socket. Appended to supervisord's HTTP servers, so that it closes it.

    Args:
        guard: stands between supervisord's loop and everything here.
        directory: where the socket is made; it is the agent's alone.
        is_agent: tells whether a process id is the agent that supervisord started.
        received: takes the lines of a command connection.
        on_close: called once when supervisord closes its servers, to end or to reload.

    Attributes:
        directory: the directory in use, which is a substitute if another user took the name.
    """

    def __init__(
        self,
        guard: Guard,
        directory: str,
        is_agent: Callable[[int], bool],
        origin: StreamOrigin,
        received: Callable[[CommandConnection, dict[str, Any]], None],
        on_close: Callable[[], None],
    ) -> None:
        self.guard = guard
        self.refused_connections = 0
        self.commands: CommandConnection | None = None
        self.directory = directory
        self._preferred_directory = directory
        self._directory_fd = -1
        self._socket_file: os.stat_result | None = None
        self._is_agent = is_agent
        self._origin = origin
        self._received = received
        self._on_close = on_close
        self._socket_map: dict[int, Any] = {}
        self._sock: socket.socket | None = None
        self._connections: list[TapConnection] = []
        self._closed = False

    def open(self, socket_map: dict[int, Any], uid: int) -> None:
        """Listen, readable and writable by user `uid` alone.

        A later call replaces the listening socket and leaves the connections open.

        Raises:
            OSError: the directory or the socket cannot be made.
        """
        self.directory = run_directory.claim(self._preferred_directory, uid)
        sock = run_directory.listen(self.directory, uid, CONNECTIONS_MAX)
        self._stop_listening()
        self._sock = sock
        self._socket_map = socket_map
        socket_map[sock.fileno()] = self
        self._directory_fd = run_directory.protect(self.directory)
        self._socket_file = self._stat_socket()

    def is_reachable(self) -> bool:
        """Return whether the socket's path still leads to this listener."""
        try:
            found = self._stat_socket()
        except OSError:
            return False
        return self._socket_file is not None and os.path.samestat(found, self._socket_file)

    def _stat_socket(self) -> os.stat_result:
        return os.lstat(os.path.join(self.directory, run_directory.SOCKET_NAME))

    def _stop_listening(self) -> None:
        self._socket_file = None
        if self._sock is not None:
            self._socket_map.pop(self._sock.fileno(), None)
            self._sock.close()
            self._sock = None
        if self._directory_fd != -1:
            os.close(self._directory_fd)
            self._directory_fd = -1

    def close(self) -> None:
        """Close everything. Supervisord calls this when it ends and when it reloads."""
        if self._closed:
            return
        self._closed = True
        for connection in list(self._connections):
            connection.close()
        if self.is_reachable():
            self.guard.wrap(run_directory.remove_socket, None)(self.directory)
        self._stop_listening()
        self.guard.wrap(self._on_close, None)()

    def send_newest(self) -> None:
        """Write the record that was just made to the streams that wait for it."""
        for connection in self._connections:
            if isinstance(connection, RecordStream):
                connection.send_newest()

    # what supervisord's loop calls

    def readable(self) -> bool:
        return self._sock is not None

    def writable(self) -> bool:
        return False

    def handle_read_event(self) -> None:
        self.guard.wrap(self._accept, None)()

    def handle_write_event(self) -> None:
        pass

    def handle_error(self) -> None:
        self.guard.report("Listener")

    def _accept(self) -> None:
        if self._sock is None:
            return
        try:
            sock, _ = self._sock.accept()
        except OSError:
            return  # gone again, or no descriptor left: supervisord's own log says that
        sock.setblocking(False)
        credentials = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        pid, _uid, _gid = struct.unpack("3i", credentials)
        if not self._is_agent(pid):
            self._refuse(sock, pid, "only the agent may connect")
        elif len(self._connections) >= CONNECTIONS_MAX:
            self._refuse(sock, pid, f"the agent already has {CONNECTIONS_MAX} connections")
        else:
            self._add(NewConnection(self, sock), sock.fileno())

    def _refuse(self, sock: socket.socket, pid: int, why: str) -> None:
        self.refused_connections += 1
        self.guard.say(
            "warn", f"refused a connection to the plugin's socket from process {pid}: {why}"
        )
        sock.close()

    # what the connections call

    def current(self, connection: TapConnection) -> TapConnection:
        """Return what has become of a connection: its role, once it has one."""
        current: TapConnection = self._socket_map.get(connection._fd, connection)
        return current

    def opened(self, opening: TapConnection, sock: socket.socket, line: dict[str, Any]) -> None:
        """Give a new connection the role that its first line asks for."""
        if line.get("v") != TAP_VERSION:
            opening.close()
            return
        if line.get("open") == "stream":
            previous = self._origin.resume_cursor()
            stream = RecordStream(
                self, sock, self._origin.source, self._resume_after(line.get("after") or previous)
            )
            stream.send_first(frame(self._origin.hello()))
            self._replace(opening, stream)
        else:
            if self.commands is not None:
                self.commands.close()
            self.commands = CommandConnection(self, sock, self._received)
            self._replace(opening, self.commands)

    def forget(self, connection: TapConnection, fd: int) -> None:
        self._socket_map.pop(fd, None)
        if connection in self._connections:
            self._connections.remove(connection)
        if self.commands is connection:
            self.commands = None

    def _resume_after(self, cursor: Any) -> int:
        """Return the number after which the reader wants to go on.

        A reader of another life of supervisord, or of none, wants all that happened in this.
        """
        boot, seq = cursor or ("", 0)
        known = boot == self._origin.boot and 0 <= seq <= self._origin.source.ring.last
        return int(seq) if known else 0

    def _replace(self, old: TapConnection, new: TapConnection) -> None:
        new._in = old._in  # what came with the first line
        old.closed = True
        self._connections.remove(old)
        self._add(new, new._fd)

    def _add(self, connection: TapConnection, fd: int) -> None:
        self._connections.append(connection)
        self._socket_map[fd] = connection
