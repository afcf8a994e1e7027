"""Reads the agent's event port for `top`, and reports whether the displayed state is up to date.

Each message is timestamped with the last moment at which the receive queue was empty. Old messages
from a backlog therefore never make the display appear live.
"""

from __future__ import annotations

import secrets
import time
from typing import Final

import zmq
from zmq.utils.monitor import recv_monitor_message

from supvisors.cli.remote.reachability import HINT_DELAY_S, why_unreachable
from supvisors.cli.top.poller import Poller
from supvisors.cli.top.text import age_text
from supvisors.client.eventsocket import Curve, endpoint_of
from supvisors.client.sync_socket import SyncSocket
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import WireError
from supvisors.wire.sync.outputs import Notification
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor

LIVE: Final = "live"
#: After this long without a message, the state is stale. A publisher sends a heartbeat each second.
STALE_S: Final = 3.0
#: After this long without a message, the local port is connected again. ZeroMQ would not do that if
#: another program has held the port, and has sent invalid data or keeps the connection open.
RECONNECT_S: Final = 5.0
#: How long messages are read before key presses are handled again.
BATCH_S: Final = 0.1
#: The number of stored events to fetch from the agent's journal at the start.
PAST_EVENTS: Final = 500


def now_s() -> float:
    """Return a monotonic time in seconds that also advances while the machine is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class PortReader:
    """A client of the event port that keeps a copy of the cluster state in `cluster`.

    It connects twice: first to find the end of the agent's event journal, and then to receive the
    last `PAST_EVENTS` events, followed by the live ones.

    Attributes:
        is_behind: the last `read` ran out of time, so more messages may be waiting.
        hint: why the event port is unreachable and how to fix it; '' if no problem is known.

    Raises:
        ValueError: the host, the port or a key is invalid.
    """

    def __init__(self, host: str, port: int, curve: Curve | None) -> None:
        self.host = host
        self._port = port
        self._curve = curve
        self.is_behind = False
        self.is_disconnected = False
        self._knows_journal = False
        self.hint = ""
        self.malformed_count = 0
        self._received_s = self._empty_s = now_s()
        self._context = zmq.Context()
        self._open(Synchroniser(secrets.token_hex(8), [PROCESS_EVENT_HEADER]))
        self._prober = Poller(self._probe, HINT_DELAY_S)

    @property
    def stream(self) -> str:
        """The ID of the event publisher whose state is displayed, or '' until the state arrives."""
        return self._machine.stream if self._knows_journal and self._machine.is_current else ""

    def freshness(self) -> str:
        """Return `LIVE` if the state is up to date, or else a text such as `behind by 5 s`."""
        age_s = now_s() - self._received_s
        if self.is_disconnected:
            return f"disconnected for {age_text(age_s)}"
        if not self.stream:
            return "connecting"
        if age_s <= STALE_S:
            return "out of date" if self._machine.is_stale else LIVE
        return f"{'behind by' if self.is_behind else 'no updates for'} {age_text(age_s)}"

    def read(self) -> list[Notification]:
        """Read the waiting messages for at most `BATCH_S`, and return their notifications."""
        while self._monitor.poll(0):
            self.is_disconnected = (
                recv_monitor_message(self._monitor)["event"] == zmq.EVENT_DISCONNECTED
            )
        notifications = self._read_batch()
        if self._curve is None and now_s() > self._active_s + RECONNECT_S:
            self._close_socket()
            self._connect()
        if self._knows_journal:
            return notifications
        if self._machine.is_current:
            end = self._machine.position
            cursor = None if end is None else Cursor(end[0], max(0, end[1] - PAST_EVENTS), {})
            self._close_socket()
            self._open(Synchroniser(secrets.token_hex(8), cursor=cursor))
            self._knows_journal = True
        return []

    def close(self) -> None:
        self._prober.close()
        self._close_socket()
        self._context.term()

    def _read_batch(self) -> list[Notification]:
        notifications = []
        ends_s = now_s() + BATCH_S
        self.is_behind = True
        while (read_s := now_s()) < ends_s:
            try:
                frames = self._socket.recv_multipart(zmq.NOBLOCK)
                notifications += self._sync_socket.handle(read_s, frames)
                self._received_s = self._empty_s
                self._active_s = read_s
            except WireError:
                self.malformed_count += 1
            except zmq.Again:
                self.is_behind = False
                self._empty_s = read_s
                self._sync_socket.wake(read_s)
                break
        return notifications

    def _open(self, machine: Synchroniser) -> None:
        self._machine = machine
        self.cluster = machine.cluster
        self.is_disconnected = False
        self._sync_socket = SyncSocket(machine)
        self._connect()

    def _connect(self) -> None:
        self._active_s = now_s()
        endpoint = endpoint_of(self.host, self._port)
        self._socket: zmq.Socket[bytes] = self._sync_socket.connect(
            self._context, endpoint, self._curve
        )
        self._monitor = self._socket.get_monitor_socket(
            zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED,
            f"inproc://supvisors.top.{secrets.token_hex(8)}",
        )
        self._sync_socket.start(now_s())

    def _close_socket(self) -> None:
        self._socket.disable_monitor()
        self._monitor.close()
        self._sync_socket.close()

    def _probe(self) -> float:
        is_connected = self.stream and not self.is_disconnected
        self.hint = "" if is_connected else why_unreachable(self.host, self._port, self._curve)
        return HINT_DELAY_S
