"""Connects a `Synchroniser`, which orders messages and recovers lost ones, to a ZeroMQ socket.

The caller decides when to read from the socket.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import zmq

from supvisors.client.eventsocket import Curve, connected, set_topic
from supvisors.wire.sync.outputs import ForeignCursor, Notification, Output, Subscribe, Unsubscribe
from supvisors.wire.sync.synchroniser import Synchroniser


class SyncSocket:
    """The ZeroMQ socket of an event client that recovers lost messages.

    It passes received messages to a `Synchroniser`, which puts them in order, and sends the
    subscriptions that the synchroniser requests.

    No method blocks. The socket can be closed and connected again, and the synchroniser then
    recovers the messages that it missed. `now_s` is a monotonic time in seconds.

    Attributes:
        socket: the socket to read messages from, or None while it is closed.
    """

    def __init__(self, synchroniser: Synchroniser) -> None:
        self._synchroniser = synchroniser
        self._topics: list[bytes] = []
        self._is_started = False
        self.socket: zmq.Socket[bytes] | None = None

    def connect(
        self,
        context: zmq.Context[Any],
        endpoint: str,
        curve: Curve | None = None,
        queue_length: int | None = None,
    ) -> zmq.Socket[bytes]:
        """Open and return the socket, and restore the subscriptions of the previous connection.

        Raises:
            ValueError: a key is invalid.
        """
        self.socket = connected(context, endpoint, curve, zmq.XSUB, queue_length)
        for topic in self._topics:
            set_topic(self.socket, zmq.SUBSCRIBE, topic)
        return self.socket

    def close(self) -> None:
        """Close the socket if it is open."""
        if self.socket is not None:
            self.socket.close()
            self.socket = None

    def start(self, now_s: float) -> None:
        """Send the initial subscriptions. Later calls do nothing."""
        if not self._is_started:
            self._is_started = True
            self._apply(self._synchroniser.start(now_s))

    def handle(self, now_s: float, frames: Sequence[bytes]) -> list[Notification]:
        """Process one message and return the resulting notifications.

        Raises:
            WireError: the message is malformed.
        """
        return self._apply(self._synchroniser.receive(now_s, frames))

    def wake(self, now_s: float) -> list[Notification]:
        """Send the requests that are due, and return `Stale` if that is due."""
        return self._apply(self._synchroniser.wake(now_s))

    def _apply(self, outputs: Iterable[Output]) -> list[Notification]:
        assert self.socket is not None, "the synchroniser is only used while the socket is open"
        notifications = []
        for output in outputs:
            match output:
                case Subscribe(topic):
                    self._topics.append(topic)
                    set_topic(self.socket, zmq.SUBSCRIBE, topic)
                case Unsubscribe(topic):
                    self._topics = [each for each in self._topics if each != topic]
                    set_topic(self.socket, zmq.UNSUBSCRIBE, topic)
                case ForeignCursor():
                    raise AssertionError("the cursors of these clients name no cluster")
                case _:
                    notifications.append(output)
        return notifications
