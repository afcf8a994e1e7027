"""Reads the agent's event port in asyncio, one message at a time.

The queue of unprocessed messages is limited in bytes; further messages wait in the agent.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from typing import Any, Final

import zmq

from supvisors.client.eventsocket import LOCALHOST, endpoint_of
from supvisors.client.sync_socket import SyncSocket
from supvisors.daemon.log import Log
from supvisors.wire import WireError
from supvisors.wire.sync.outputs import Notification
from supvisors.wire.sync.synchroniser import Synchroniser

#: How long to read without yielding to the event loop.
READ_SLICE_S: Final = 0.005
#: ZeroMQ limits its queue by message count and not by size, so it is kept short.
SOCKET_QUEUE_LENGTH: Final = 32
#: The memory overhead of a queued frame.
FRAME_BYTES: Final = 64


class EventLink:
    """An asyncio subscriber to the agent's event port, which returns changes in their order.

    Args:
        queue_bytes_max: how much to read ahead, to absorb bursts.

    Attributes:
        received_s: the `time.monotonic` value at the last message.
    """

    def __init__(
        self, context: zmq.Context[Any], synchroniser: Synchroniser, log: Log, queue_bytes_max: int
    ) -> None:
        self._queue: deque[list[bytes]] = deque()
        self._free_bytes = queue_bytes_max
        self._context = context
        self._synchroniser = synchroniser
        self._log = log
        self._sync_socket = SyncSocket(synchroniser)
        self._fd = -1
        self._wakeup = asyncio.Event()
        self._slice_start_s = 0.0
        self.received_s = 0.0

    def connect(self, port: int) -> None:
        """Connect to the local port, and restore any earlier subscriptions."""
        endpoint = endpoint_of(LOCALHOST, port)
        socket = self._sync_socket.connect(self._context, endpoint, None, SOCKET_QUEUE_LENGTH)
        self._fd = int(socket.getsockopt(zmq.FD))
        self._sync_socket.start(time.monotonic())
        self._wakeup.set()

    def close(self) -> None:
        """Close the socket and discard the queued messages."""
        if self._sync_socket.socket is not None:
            asyncio.get_running_loop().remove_reader(self._fd)
            self._sync_socket.close()
        while self._queue:
            self._free_bytes += _size_of(self._queue.pop())

    async def read(self) -> list[Notification]:
        """Wait for the next message and return its notifications, which may be none."""
        if time.monotonic() > self._slice_start_s + READ_SLICE_S:
            await asyncio.sleep(0)
            self._slice_start_s = time.monotonic()
        while (notifications := self.read_now()) is None:
            due_s = self._synchroniser.wake_at
            if self._sync_socket.socket is not None and due_s and due_s <= time.monotonic():
                return self._sync_socket.wake(time.monotonic())
            await self._wait()
            self._slice_start_s = time.monotonic()
        return notifications

    def read_now(self) -> list[Notification] | None:
        """Return the notifications of the next message, or None if no message is waiting."""
        self._receive()
        if not self._queue:
            return None
        frames = self._queue.popleft()
        self.received_s = time.monotonic()
        self._free_bytes += _size_of(frames)
        try:
            return self._sync_socket.handle(self.received_s, frames)
        except WireError as error:
            self._log.write(
                "warn", "dropped an invalid message from the event port", [("reason", error)]
            )
            return []

    def _receive(self) -> None:
        socket = self._sync_socket.socket
        for _ in range(SOCKET_QUEUE_LENGTH):
            if socket is None or self._free_bytes <= 0:
                return
            if not int(socket.getsockopt(zmq.EVENTS)) & zmq.POLLIN.value:
                return
            self._queue.append(socket.recv_multipart(zmq.NOBLOCK))
            self._free_bytes -= _size_of(self._queue[-1])

    async def _wait(self) -> None:
        self._wakeup.clear()
        loop = asyncio.get_running_loop()
        socket = self._sync_socket.socket
        due_s = self._synchroniser.wake_at
        if socket is None:
            await self._wakeup.wait()
            return
        timer = loop.call_at(due_s, self._wakeup.set) if due_s is not None else None
        loop.add_reader(self._fd, self._wakeup.set)
        try:
            await self._wakeup.wait()
        finally:
            if timer is not None:
                timer.cancel()
            if socket is self._sync_socket.socket:
                loop.remove_reader(self._fd)


def _size_of(frames: list[bytes]) -> int:
    return sum(len(frame) + FRAME_BYTES for frame in frames)
