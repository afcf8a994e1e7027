"""A synchroniser on the agent's event port, read one message at a time.

Invariants: unprocessed messages are limited in bytes, and the rest waits in the agent. The
synchroniser outlives the socket, and repairs what it missed in between.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Iterable
from typing import Any, Final

import zmq

from supvisors.client.eventsocket import LOCALHOST, connected, endpoint_of, set_topic
from supvisors.system.log import Log
from supvisors.wire import WireError
from supvisors.wire.sync.outputs import Notification, Output, Subscribe, Unsubscribe
from supvisors.wire.sync.synchroniser import Synchroniser

#: How long messages are read in a row before the loop may do something else.
TURN_S: Final = 0.005
#: ZeroMQ's own queue counts messages of any size, so it is kept short.
SOCKET_QUEUE_LENGTH: Final = 32
#: The memory of a queued frame, apart from its data.
FRAME_BYTES: Final = 64


class EventLink:
    """One client of the event port.

    Args:
        queue_bytes_max: how much is received ahead of the reader, to absorb a burst.

    Attributes:
        received_s: when the last message came, on `time.monotonic`.
    """

    def __init__(
        self, context: zmq.Context[Any], machine: Synchroniser, log: Log, queue_bytes_max: int
    ) -> None:
        self._queue: deque[list[bytes]] = deque()
        self._free_bytes = queue_bytes_max
        self._context = context
        self._machine = machine
        self._log = log
        self._socket: zmq.Socket[bytes] | None = None
        self._fd = -1
        self._topics: list[bytes] = []
        self._news = asyncio.Event()
        self._turn_s = 0.0
        self.received_s = 0.0
        self._is_started = False

    def connect(self, port: int) -> None:
        """Connect, with all subscriptions of before."""
        endpoint = endpoint_of(LOCALHOST, port)
        self._socket = connected(self._context, endpoint, None, zmq.XSUB, SOCKET_QUEUE_LENGTH)
        self._fd = int(self._socket.getsockopt(zmq.FD))
        for topic in self._topics:
            set_topic(self._socket, zmq.SUBSCRIBE, topic)
        if not self._is_started:
            self._is_started = True
            self._perform(self._machine.start(time.monotonic()))
        self._news.set()

    def close(self) -> None:
        """Close the socket."""
        if self._socket is not None:
            asyncio.get_running_loop().remove_reader(self._fd)
            self._socket.close()
            self._socket = None
        while self._queue:
            self._free_bytes += _size_of(self._queue.pop())

    async def read(self) -> list[Notification]:
        """Wait for the next message; return what it tells, which may be nothing."""
        if time.monotonic() > self._turn_s + TURN_S:
            await asyncio.sleep(0)
            self._turn_s = time.monotonic()
        while (news := self.read_now()) is None:
            await self._wait()
            self._turn_s = time.monotonic()
        return news

    def read_now(self) -> list[Notification] | None:
        """Return what the next message tells, None when none is there."""
        self._receive()
        if not self._queue:
            return None
        frames = self._queue.popleft()
        self.received_s = time.monotonic()
        self._free_bytes += _size_of(frames)
        try:
            return self._perform(self._machine.receive(self.received_s, frames))
        except WireError as error:
            self._log.write(
                "warn", "dropped an invalid message from the event port", [("reason", error)]
            )
            return []

    def _receive(self) -> None:
        for _ in range(SOCKET_QUEUE_LENGTH):
            if self._socket is None or self._free_bytes <= 0:
                return
            if not int(self._socket.getsockopt(zmq.EVENTS)) & zmq.POLLIN.value:
                return
            self._queue.append(self._socket.recv_multipart(zmq.NOBLOCK))
            self._free_bytes -= _size_of(self._queue[-1])

    async def _wait(self) -> None:
        self._news.clear()
        loop = asyncio.get_running_loop()
        socket = self._socket
        due_s = self._machine.deadline
        if socket is None:
            await self._news.wait()
            return
        timer = loop.call_at(due_s, self._news.set) if due_s is not None else None
        loop.add_reader(self._fd, self._news.set)
        try:
            await self._news.wait()
        finally:
            if timer is not None:
                timer.cancel()
            if socket is self._socket:
                loop.remove_reader(self._fd)
        if self._socket is not None:
            self._perform(self._machine.wake(time.monotonic()))

    def _perform(self, outputs: Iterable[Output]) -> list[Notification]:
        assert self._socket is not None, "the synchroniser rests without a socket"
        news = []
        for output in outputs:
            match output:
                case Subscribe(topic):
                    self._topics.append(topic)
                    set_topic(self._socket, zmq.SUBSCRIBE, topic)
                case Unsubscribe(topic):
                    self._topics = [each for each in self._topics if each != topic]
                    set_topic(self._socket, zmq.UNSUBSCRIBE, topic)
                case _:
                    news.append(output)
        return news


def _size_of(frames: list[bytes]) -> int:
    return sum(len(frame) + FRAME_BYTES for frame in frames)
