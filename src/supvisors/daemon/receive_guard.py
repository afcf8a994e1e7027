"""Limits the memory that libzmq uses for input that it has not delivered yet.

libzmq buffers an unfinished multi-part message in its own thread. No socket option limits the
number of parts, and with CURVE the parts cannot be recognised from outside. The kernel, however,
counts the bytes of each TCP connection. Bytes that were received but not delivered to the
application are *pending*. A pending byte costs between 1 and 256 bytes of memory, depending on how
the sender splits its data, so the guard measures the growth of the process and charges it to the
connections whose pending bytes rose. A connection that exceeds a limit is shut down, and libzmq
then frees its buffers.

The guard runs in a thread, because libzmq keeps reading while the event loop is busy. A timer that
counts the CPU time of the process wakes the thread. Filling memory takes CPU time, so the guard
reacts within a few megabytes and costs almost nothing while the agent is idle.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import mmap
import os
import signal
import socket
import struct
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final

from supvisors.daemon.connection_inspector import ConnectionInspector, surplus
from supvisors.domain.notice import Notice

_MIB: Final = 1024 * 1024
#: Memory for the pending input of all accepted connections together.
ACCEPTED_BYTES_MAX: Final = 12 * _MIB
#: The same for each connection to a peer, whose longest response has 16 MiB.
OUTGOING_BYTES_MAX: Final = 20 * _MIB
#: How long a disconnection is reported by `ReceiveGuard.warnings`.
WARNING_S: Final = 60.0

_MEMORY: Final = "their unfinished or unprocessed messages used too much memory"
_CONNECTIONS: Final = "there were too many connections"

#: The CPU time between two checks of the process size, and the growth that triggers a scan.
_CHECK_CPU_S: Final = 0.008
_SCAN_GROWTH_BYTES: Final = 2 * _MIB
#: With thousands of sockets a scan is slow, so it needs this much growth per second that it takes.
_SCAN_GROWTH_BYTES_PER_S: Final = 200 * _MIB
#: Without growth, scans use these shares of the elapsed time and of the process's CPU time.
_SCAN_SHARE: Final = 0.0005
_SCAN_CPU_SHARE: Final = 0.01
#: A slower scan counts as this long, so the next one follows within 30 s, or 1.5 s of CPU time.
_SCAN_COST_MAX_S: Final = 0.015
#: A part of 35 bytes that arrives alone keeps a receive buffer of 8 KiB alive.
_AMPLIFICATION_MAX: Final = 256
#: Bytes that are never delivered: the handshake, and the framing and encryption of each message.
_HANDSHAKE_BYTES: Final = 1024
_FRAMING_BYTES: Final = 48
_GREETING_BYTES: Final = 64
#: The memory of an idle connection in libzmq.
_CONNECTION_BYTES: Final = 32 * 1024

# Python has no name for SO_COOKIE, a number that identifies a socket even if its descriptor is
# reused. `_RECEIVED` is tcpi_bytes_received in `tcp_info`.
_SO_COOKIE: Final = 57
_RECEIVED: Final = struct.Struct("=128xQ")

#: By descriptor. Descriptors belong to the whole process, and so does this table.
_delivered_bytes: Final[Counter[int]] = Counter()


def reserve_timer_signal() -> None:
    """Block the signal that wakes the guard. Call this before the process starts any thread.

    Threads inherit the signal mask. The kernel delivers the signal to any thread that does not
    block it, so a thread that was started earlier would receive it instead of the guard.
    """
    signal.signal(signal.SIGPROF, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGPROF])


def count_delivered(connection: int, size: int) -> None:
    """Record that libzmq delivered a frame of `size` bytes from a descriptor."""
    _delivered_bytes[connection] += size + _FRAMING_BYTES


@dataclass(frozen=True, slots=True)
class InputLimit:
    """The limits on received but undelivered (pending) input for one kind of connection.

    Attributes:
        name: the port, for messages.
        pending_bytes_max: disconnect at this many pending bytes, whatever memory they use.
        heartbeat_bytes_per_s: the rate that does not count towards `pending_bytes_max`, because
            libzmq never delivers the heartbeats of a client.
        connections_max: the most connections of this kind. The owners of the ports apply lower
            limits, but only as often as the event loop gets to it.
        is_outgoing: this process opened the connection.
    """

    name: str
    pending_bytes_max: float = math.inf
    heartbeat_bytes_per_s: int = 0
    connections_max: float = math.inf
    is_outgoing: bool = False


#: Returns the limit for a connection from its local IP address, local port and remote port, or
#: None if libzmq does not read it. Called in the guard's thread.
Classify = Callable[[str, int, int], InputLimit | None]


@dataclass(slots=True, eq=False)
class _Connection:
    """One guarded connection. Sizes are in bytes.

    Attributes:
        number: rises with the time at which the connection was found.
        rise: the increase of `pending` (received but undelivered input) in the latest scan.
        excess: `pending` without the allowance for heartbeats.
        memory: the memory growth of the process that is attributed to `pending`.
    """

    fd: int
    cookie: bytes
    limit: InputLimit
    number: int = field(default_factory=itertools.count().__next__)
    received: int = _HANDSHAKE_BYTES
    pending: int = 0
    rise: int = 0
    excess: float = 0.0
    memory: float = 0.0
    sender: str = ""
    is_silent: bool = True
    is_shut_down: bool = False

    @property
    def cost(self) -> float:
        return max(self.memory, self.excess)

    def update(self, received: int, delivered: int, elapsed_s: float) -> None:
        """Apply the kernel's total of received bytes, and the bytes delivered since last time."""
        self.is_silent = received <= _GREETING_BYTES
        change = max(0, received - self.received) - delivered
        self.received = max(received, self.received)
        pending = max(0, self.pending + change)
        if pending < self.pending:
            self.memory *= pending / self.pending
        self.rise = max(0, change)
        self.pending = pending
        self.excess = max(0.0, self.excess + change - elapsed_s * self.limit.heartbeat_bytes_per_s)


class ReceiveGuard:
    """Disconnects senders that make libzmq buffer too much input, to bound the agent's memory.

    Create one per process, in the main thread.
    """

    def __init__(self, classify: Classify) -> None:
        self._classify = classify
        self._inspector = ConnectionInspector()
        # Opened once, so that the guard also works when no descriptor is left.
        self._status = os.open("/proc/self/status", os.O_RDONLY)
        self._statm = os.open("/proc/self/statm", os.O_RDONLY)
        self._main_stat = os.open("/proc/thread-self/stat", os.O_RDONLY)
        #: by cookie; None for a connection that is not guarded
        self._connections: dict[bytes, _Connection | None] = {}
        self._delivered: dict[int, int] = {}
        self._size = self._resident_bytes()
        self._lowest_size = self._size
        self._main_bytes = self._main_thread_bytes()
        self._scanned_s = time.monotonic()
        #: by port name and reason: the number of disconnections, the latest sender, and its time
        self._disconnections: dict[tuple[str, str], tuple[int, str, float]] = {}
        #: after a disconnection the sender is likely to return, so every check is a scan
        self._alert_until_s = 0.0
        self._is_closed = False
        self._thread = threading.Thread(target=self._run, name="receive guard", daemon=True)
        self._on_error: Callable[[Exception], None] | None = None

    def start(self, on_error: Callable[[Exception], None]) -> None:
        """Start the thread. `reserve_timer_signal` must have been called.

        Args:
            on_error: called in the guard's thread if an internal error stops it.
        """
        self._on_error = on_error
        self._thread.start()
        signal.setitimer(signal.ITIMER_PROF, _CHECK_CPU_S, _CHECK_CPU_S)

    def close(self) -> None:
        """Stop the thread and close the descriptors."""
        if self._thread.is_alive():
            signal.setitimer(signal.ITIMER_PROF, 0)
            self._is_closed = True
            os.kill(os.getpid(), signal.SIGPROF)
            self._thread.join()
        for fd in (self._status, self._statm, self._main_stat):
            os.close(fd)
        self._inspector.close()

    def warnings(self) -> list[Notice]:
        """Return one message for each port on which a sender was recently disconnected."""
        since_s = time.monotonic() - WARNING_S
        return [
            Notice(
                "connections_closed",
                f"{count} connections on {name} were closed because {why}; the latest sender was "
                f"{sender}",
                "stop that program ('ss -tnp' shows it), or remove its key",
                name,
            )
            for (name, why), (count, sender, last_s) in sorted(self._disconnections.copy().items())
            if last_s > since_s
        ]

    def _run(self) -> None:
        due_s = 0.0
        cost_s = 0.0
        try:
            while not self._is_closed:
                signal.sigtimedwait([signal.SIGPROF], 1.0)
                step = max(_SCAN_GROWTH_BYTES, cost_s * _SCAN_GROWTH_BYTES_PER_S)
                is_due = _scan_budget_s() > due_s or time.monotonic() < self._alert_until_s
                if is_due or abs(self._resident_bytes() - self._size) > step:
                    began_s = time.thread_time()
                    self.scan()
                    cost_s = time.thread_time() - began_s
                    due_s = _scan_budget_s() + min(cost_s, _SCAN_COST_MAX_S)
        except Exception as error:  # noqa: BLE001 - the owner decides what follows
            assert self._on_error is not None
            self._on_error(error)

    def scan(self) -> None:
        """Update the figures of all connections, and disconnect those that exceed a limit."""
        before = self._guarded()
        charged = sum(each.memory for each in before)
        self._read_counters()
        connections = self._guarded()
        # Other senders can refill the memory of a closed connection without growing the process.
        freed = int(sum(each.memory for each in set(before) - set(connections)))
        if charged - sum(each.memory for each in connections) > _MIB:
            _return_free_memory()
        size = self._resident_bytes()
        main_bytes = self._main_thread_bytes()
        added = len(set(connections) - set(before))
        explained = main_bytes - self._main_bytes + added * _CONNECTION_BYTES
        _charge(connections, size - self._size + freed, explained)
        self._lowest_size = min(self._lowest_size if charged else self._size, size)
        self._size = size
        self._main_bytes = main_bytes
        for offender in _offenders(connections, size - self._lowest_size):
            self._disconnect(offender, _MEMORY)
        self._limit_connections(connections)

    def _limit_connections(self, connections: list[_Connection]) -> None:
        by_limit: dict[InputLimit, dict[int, _Connection]] = {}
        # Connections that sent no handshake come last, so they are closed first.
        for each in sorted(connections, key=lambda each: (each.is_silent, each.number)):
            if not each.is_shut_down:
                by_limit.setdefault(each.limit, {})[each.fd] = each
        for limit, by_fd in by_limit.items():
            if len(by_fd) > limit.connections_max:
                owners = {fd: self._sender(each) for fd, each in by_fd.items()}
                for fd in surplus(owners, int(limit.connections_max)):
                    self._disconnect(by_fd[fd], _CONNECTIONS)

    def _sender(self, connection: _Connection) -> str:
        if not connection.sender:
            with self._inspector.borrow(connection.fd) as sock:
                connection.sender = (
                    self._inspector.describe_peer(sock) if sock is not None else "unknown"
                )
        return connection.sender

    def _guarded(self) -> list[_Connection]:
        return [each for each in self._connections.values() if each is not None]

    def _read_counters(self) -> None:
        now_s = time.monotonic()
        elapsed_s = now_s - self._scanned_s
        self._scanned_s = now_s
        found: dict[bytes, _Connection | None] = {}
        for sock in self._sockets():
            with contextlib.suppress(OSError, struct.error):  # not TCP, or not connected
                total = _delivered_bytes[sock.fileno()]  # first, so that it is never ahead
                info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _RECEIVED.size)
                cookie = sock.getsockopt(socket.SOL_SOCKET, _SO_COOKIE, 8)
                if cookie in found:
                    continue
                connection = self._find(sock, cookie)
                found[cookie] = connection
                if connection is not None:
                    connection.fd = sock.fileno()  # the first one seen may have been a duplicate
                    delivered = total - self._delivered.get(connection.fd, 0)
                    self._delivered[connection.fd] = total
                    connection.update(_RECEIVED.unpack(info)[0], delivered, elapsed_s)
        self._connections = found

    def _find(self, sock: socket.socket, cookie: bytes) -> _Connection | None:
        if cookie in self._connections:
            return self._connections[cookie]
        remote_port = sock.getpeername()[1]
        host, port = sock.getsockname()[:2]
        limit = self._classify(host, port, remote_port)
        return _Connection(sock.fileno(), cookie, limit) if limit is not None else None

    def _sockets(self) -> Iterator[socket.socket]:
        """Yield a socket object for each open socket of the process; do not close or modify it.

        Listing /proc/self/fd would release the GIL for each entry, and then wait for it again.
        """
        status = os.pread(self._status, 4096, 0)
        for fd in range(int(status.partition(b"FDSize:")[2].split()[0])):
            try:
                sock = socket.socket(socket.AF_INET6, socket.SOCK_STREAM, 0, fd)
            except OSError:
                continue
            try:
                yield sock
            finally:
                sock.detach()

    def _disconnect(self, connection: _Connection, reason: str) -> None:
        sender = self._sender(connection)
        key = (connection.limit.name, reason)
        with self._inspector.borrow(connection.fd) as sock:
            if (
                sock is None
                or sock.getsockopt(socket.SOL_SOCKET, _SO_COOKIE, 8) != connection.cookie
            ):
                return
            with contextlib.suppress(OSError), mmap.mmap(-1, 64 * _MIB) as untouched:
                sock.shutdown(socket.SHUT_RDWR)
                # Discard the kernel's buffer too, because libzmq would still read all of it.
                sock.recv_into(untouched, 0, socket.MSG_TRUNC | socket.MSG_DONTWAIT)
        now_s = time.monotonic()
        count, _, last_s = self._disconnections.get(key, (0, "", now_s))
        count = count + 1 if now_s - last_s < WARNING_S else 1
        self._disconnections[key] = count, sender, now_s
        connection.is_shut_down = True
        self._alert_until_s = now_s + 1

    def _resident_bytes(self) -> int:
        return int(os.pread(self._statm, 256, 0).split()[1]) * mmap.PAGESIZE

    def _main_thread_bytes(self) -> int:
        """Return how much new memory the main thread has touched, from its page faults."""
        fields = os.pread(self._main_stat, 1024, 0).rpartition(b")")[2].split()
        return int(fields[7]) * mmap.PAGESIZE


def _scan_budget_s() -> float:
    """Return a clock that advances by the time that scans may use while memory does not grow.

    CPU time counts because a flood need not use memory. A `send` on a PUB socket processes
    subscriptions until no more arrive, so it blocks the event loop until the sender is closed.
    """
    return time.monotonic() * _SCAN_SHARE + time.process_time() * _SCAN_CPU_SHARE


def _charge(connections: list[_Connection], growth: int, explained: int) -> None:
    """Attribute the process's memory growth to the connections whose undelivered input grew.

    Args:
        explained: the bytes of `growth` that have another cause, and are not attributed.
    """
    rise = sum(each.rise for each in connections)
    if rise and growth > explained:
        per_byte = min(_AMPLIFICATION_MAX, (growth - explained) / rise)
        for each in connections:
            each.memory += each.rise * per_byte


def _offenders(connections: list[_Connection], growth: int) -> list[_Connection]:
    """Return the connections to close because their undelivered input exceeds a limit.

    Args:
        growth: the process's memory growth since such input began to accumulate. It caps the
            memory attributed to connections, since any excess was used and freed by other threads.
    """
    found = []
    accepted = []
    for each in connections:
        if each.is_shut_down:
            continue
        if each.excess > each.limit.pending_bytes_max:
            found.append(each)
        elif not each.limit.is_outgoing:
            accepted.append(each)
        elif max(each.excess, min(each.memory, growth)) > OUTGOING_BYTES_MAX:
            found.append(each)
    charged = sum(each.memory for each in accepted)
    if max(sum(each.excess for each in accepted), min(charged, growth)) > ACCEPTED_BYTES_MAX:
        accepted.sort(key=lambda each: each.cost)
        total = sum(each.cost for each in accepted)
        while total > ACCEPTED_BYTES_MAX / 2:
            found.append(accepted.pop())
            total -= found[-1].cost
    return found


def _return_free_memory() -> None:
    """Make glibc return freed memory, which the next sender could otherwise fill unnoticed."""
    with contextlib.suppress(ImportError, AttributeError):  # other C libraries do so themselves
        import ctypes  # only needed after a flood

        ctypes.CDLL(None).malloc_trim(0)
