"""The unix socket server in supervisord's own loop, to which the agent connects.

It never blocks, bounds the memory of each connection, and accepts only the agent that this
supervisord started.

The agent opens one connection for records and another for commands. Supervisor's poller stops
reading a descriptor that is registered for writing, so on a shared connection a blocked record
stream would delay the commands.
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
from typing import Any, NamedTuple, Protocol, cast

from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.ring import TAP_VERSION, RecordRing, frame
from supvisors.supervision import run_directory
from supvisors.supervision.dispatcher import ReadDispatcher, SocketMap

#: The number of bytes that are read, written or taken from the ring at a time.
CHUNK_BYTES = 256 * 1024
#: The minimum interval between writes to a stream within one loop iteration.
SEND_SPACING_S = 0.1
#: A longer line from the agent closes the connection. The longest valid lines are responses that
#: list all processes of a large cluster.
LINE_BYTES_MAX = 64 * 1024 * 1024
#: The limit of the output buffer, for an agent that does not read its command connection.
OUT_BYTES_MAX = 8 * 1024 * 1024
#: The agent needs only two connections.
CONNECTIONS_MAX = 4

RETRY_ERRNOS = frozenset({errno.EAGAIN, errno.EWOULDBLOCK, errno.EINTR})


class RecordSource(Protocol):
    """Provides the process snapshots and the numbered changes that are streamed to the agent."""

    ring: RecordRing

    def processes(self) -> list[dict[str, Any]]: ...

    def run_state(self) -> dict[str, Any]: ...


class StreamOrigin(NamedTuple):
    """The ID and the data sources of the running supervisord, which an event stream needs.

    Attributes:
        boot: the ID of this incarnation (lifetime) of supervisord.
        hello: returns the first frame of a stream.
        source: provides the records.
        resume_cursor: returns the previous agent's position, for an agent that has lost it.
    """

    boot: str
    hello: Callable[[], dict[str, Any]]
    source: RecordSource
    resume_cursor: Callable[[], tuple[str, int] | None] = lambda: None


class TapConnection:
    """The base class of the agent's connections to supervisord, which exchange lines of JSON."""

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
        """Refill the output buffer. Subclasses that stream data override this."""

    # supervisord's loop calls the following methods.

    def readable(self) -> bool:
        return not self.closed

    def writable(self) -> bool:
        return bool(self._out) and not self.closed

    def handle_read_event(self) -> None:
        self._close_on_error(self._read)

    def handle_write_event(self) -> None:
        self._close_on_error(self._write)

    def handle_error(self) -> None:
        connection = self._owner.current(self)
        self._owner.guard.report(type(connection).__name__)
        connection.close()

    def _close_on_error(self, step: Callable[[], None]) -> None:
        """Call `step`, and close the connection if it raises an exception.

        Otherwise the agent could wait forever for a response, or unsent output could keep the loop
        spinning.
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
            connection = self._owner.current(self)  # the first line replaces this object
            if not connection.closed:
                connection.line_received(_content(line))

    def _write(self) -> None:
        if self.closed:
            return
        self.fill()
        try:
            sent = self._sock.send(memoryview(self._out)[:CHUNK_BYTES])
        except BrokenPipeError:  # `_read` closes the connection, after the agent's last commands
            sent = len(self._out)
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
    """The connection that sends the agent a snapshot of all processes, and then every change.

    The snapshot includes the reader's position (`after`) and the range of later records that the
    ring no longer holds (`lost`). The buffered records follow, and then new ones as they occur. A
    reader that falls behind the ring gets a new snapshot, so a first connection, a resumption and a
    gap are all handled in the same way.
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
        """Ignore the line. An open stream expects no input."""

    def writable(self) -> bool:
        self._quiet_until_s = 0.0  # a new loop iteration begins
        behind = self._snapshot_due or self._next <= self._source.ring.last
        return (bool(self._out) or behind) and not self.closed

    def send_newest(self) -> None:
        """Send the agent the first event of a loop iteration at once, and later ones in batches.

        The next iteration begins only after supervisord has forked all processes that are due,
        which can take long. Waking the agent for each record of such a burst would triple its CPU
        time, and add a tenth to supervisord's.
        """
        now_s = time.monotonic()
        if now_s < self._quiet_until_s or self._snapshot_due or self.closed:
            return
        if self._next < self._source.ring.first:  # snapshots are made only between iterations
            return
        self._quiet_until_s = now_s + SEND_SPACING_S
        self.fill()
        with contextlib.suppress(OSError):  # the next iteration retries or closes the connection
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
    """The connection for requests and responses in both directions, and for heartbeats."""

    def __init__(
        self,
        owner: TapListener,
        sock: socket.socket,
        received: Callable[[CommandConnection, dict[str, Any]], None],
    ) -> None:
        super().__init__(owner, sock)
        self._received = received
        self._warnings: dict[str, Any] = {}

    def line_received(self, line: dict[str, Any]) -> None:
        self._received(self, line)

    def peek(self, action: str) -> list[dict[str, Any]]:
        """Return the unread requests for an action, and leave them to be read as usual."""
        try:
            data = self._sock.recv(CHUNK_BYTES, socket.MSG_PEEK)
        except OSError:
            return []
        lines = (bytes(self._in) + data).split(b"\n")[:-1]
        likely = (_content(line) for line in lines if f'"{action}"'.encode() in line)
        return [line for line in likely if line.get("do") == action]

    def send_warnings(self, warnings: list[dict[str, str]], sections: dict[str, Any]) -> None:
        """Send the plugin's warnings for `status` and the rule options, if they have changed."""
        line = {"type": "warnings", "warnings": warnings, **sections}
        if line != self._warnings and self.send(line):
            self._warnings = line

    def send(self, line: dict[str, Any]) -> bool:
        """Send a message; return False if the connection is closed or its buffer is full."""
        if self.closed or len(self._out) > OUT_BYTES_MAX:
            return False
        self._out += frame(line)
        self._close_on_error(self._write)
        return not self.closed


class NewConnection(TapConnection):
    """A connection that has not yet specified whether it is for events or for commands."""

    def line_received(self, line: dict[str, Any]) -> None:
        """Handle the first line, which selects whether the connection is for events or commands.

        Its form is `{"open": "stream" | "commands", "v": version, "after": [boot, seq] | None}`.
        """
        self._owner.opened(self, self._sock, line)


class TapListener(ReadDispatcher):
    """The listening unix socket through which the agent connects to supervisord.

    It is added to supervisord's HTTP servers so that it gets closed.

    Args:
        guard: keeps exceptions from reaching supervisord's loop.
        directory: the directory for the socket, which only the agent's user can access.
        is_agent: returns whether a PID is that of the agent that supervisord started.
        received: handles each message on the command connection.
        on_close: called once, when supervisord closes its servers to exit or reload.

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
        self._socket_map: SocketMap = {}
        self._sock: socket.socket | None = None
        self._connections: list[TapConnection] = []
        self._closed = False

    def open(self, socket_map: SocketMap, uid: int) -> None:
        """Create the listening socket, accessible only to the user `uid`.

        A later call replaces the listening socket and leaves the connections open.

        Raises:
            OSError: the directory or the socket cannot be created.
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
        """Close the socket and all connections. supervisord calls this when it exits or reloads."""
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
        """Send the latest process change to the agent's open event connections."""
        for connection in self._connections:
            if isinstance(connection, RecordStream):
                connection.send_newest()

    # supervisord's loop calls the following methods.

    def readable(self) -> bool:
        return self._sock is not None

    def handle_read_event(self) -> None:
        self.guard.wrap(self._accept, None)()

    def handle_error(self) -> None:
        self.guard.report("Listener")

    def _accept(self) -> None:
        if self._sock is None:
            return
        try:
            sock, _ = self._sock.accept()
        except OSError:
            return  # the client has left, or supervisord is out of descriptors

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
        self.guard.log(
            "warn", f"refused a connection to the plugin's socket from process {pid}: {why}"
        )
        sock.close()

    # The connections call the following methods.

    def current(self, connection: TapConnection) -> TapConnection:
        """Return the current handler of a connection, which changes once its purpose is known."""
        return cast(TapConnection, self._socket_map.get(connection._fd, connection))

    def opened(self, opening: TapConnection, sock: socket.socket, line: dict[str, Any]) -> None:
        """Turn a new connection into a stream or a command connection, given its first line."""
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

    def _resume_after(self, cursor: tuple[str, int] | None) -> int:
        """Return the sequence number after which a stream resumes.

        Without a valid cursor for this incarnation, the result is 0 and the reader gets all
        records.
        """
        boot, seq = cursor or ("", 0)
        known = boot == self._origin.boot and 0 <= seq <= self._origin.source.ring.last
        return int(seq) if known else 0

    def _replace(self, old: TapConnection, new: TapConnection) -> None:
        new._in = old._in  # input that arrived after the first line
        old.closed = True
        self._connections.remove(old)
        self._add(new, new._fd)

    def _add(self, connection: TapConnection, fd: int) -> None:
        self._connections.append(connection)
        self._socket_map[fd] = connection
