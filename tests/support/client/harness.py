"""A publisher and a listener for the tests of the client: real sockets on loopback."""

from __future__ import annotations

import logging
import queue
import threading
from contextlib import closing
from typing import Any, Final

import zmq

from supvisors import wire
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    AlarmState,
    AlarmStatus,
    ApplicationState,
    ApplicationStatus,
    Body,
    HealthState,
    HealthStatus,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.wire.dialect2 import VERSION, Positions, encode_snapshot, encode_statuses
from supvisors.wire.requests import SEQUENCED, TOPICS, SnapshotRequest, parse
from tests.support.ports import free_port

#: The time limit for any wait. It is generous, to allow for a busy machine.
TIMEOUT_S: Final = 120.0

#: One body of each kind, by header.
BODIES: Final[dict[str, Body]] = {
    "supvisors": SupvisorsStatus(SupvisorsState.OPERATION),
    "address": AddressStatus("alpha", AddressState.RUNNING, 1_700_000_000_000, 1_700_000_000_001),
    "application": ApplicationStatus("web", ApplicationState.STARTING, major_failure=True),
    "process": ProcessStatus("web", "nginx", ProcessState.RUNNING, addresses=("alpha", "bêta")),
    "event": ProcessEvent("web", "nginx", ProcessState.RUNNING, True, 1_700_000_000, 42, "alpha"),
    "health": HealthStatus("web", "nginx", "alpha", HealthState.LATE, "connection refused"),
    "alarm": AlarmStatus("web", AlarmState.DOWN),
}


class Publisher:
    """Publishes on a port of loopback: a free one, or the one given."""

    def __init__(self, port: int = 0) -> None:
        self._context = zmq.Context()
        self._socket = self._context.socket(zmq.XPUB)
        self._socket.linger = 0
        self._socket.rcvtimeo = int(TIMEOUT_S * 1000)
        # Block on a slow subscriber, where the real publisher would drop messages.
        self._socket.setsockopt(zmq.XPUB_NODROP, 1)
        self._socket.sndhwm = 10
        self._socket.sndtimeo = int(TIMEOUT_S * 1000)
        self.port = port or free_port()
        self._socket.bind(f"tcp://127.0.0.1:{self.port}")

    def next_subscription(self) -> bytes:
        """Return the next subscription message: 0x01 or 0x00, followed by the prefix."""
        return self._socket.recv()

    def publish(self, body: Body) -> None:
        self.send(*wire.encode(body))

    def send(self, *frames: bytes) -> None:
        self._socket.send_multipart(frames)

    def close(self) -> None:
        """Close the socket and wait until the port is free."""
        self._socket.close()
        self._context.term()


def answer_second_snapshot(publisher: Publisher) -> None:
    """Ignore a client's first snapshot request and respond to the second."""
    topics: list[bytes] = []
    while len(topics) < 2:
        subscription = publisher.next_subscription()
        request = parse(subscription[1:])
        if subscription[:1] == b"\x01" and isinstance(request, SnapshotRequest):
            topics.append(request.topic)
    stand = Positions(VERSION, "s1", 1, dict.fromkeys(SEQUENCED, 0))
    statuses = encode_statuses({"supvisors": [wire.encode(BODIES["supvisors"])[1]]})
    publisher.send(*encode_snapshot(topics[1], stand, statuses))


def snapshots_requested_after_restart(publisher: Publisher) -> list[SnapshotRequest]:
    """Replace the publisher and return the snapshot requests that the client then sends.

    A reconnecting socket resends its subscriptions in byte order.
    """
    publisher.close()
    with closing(Publisher(publisher.port)) as successor:
        subscriptions = iter(successor.next_subscription, b"\x01" + TOPICS["supvisors"])
        requests = [parse(subscription[1:]) for subscription in subscriptions]
    return [request for request in requests if isinstance(request, SnapshotRequest)]


class Recorder(SupvisorsEventInterface):
    """Records the calls of its `on_…` methods and the output of its logger."""

    def __init__(self, context: zmq.Context[Any], port: int) -> None:
        super().__init__(context, port, logging.Logger("test"))
        self.log = _Records()
        self.logger.addHandler(self.log)
        self.calls: queue.SimpleQueue[tuple[str, dict[str, Any]]] = queue.SimpleQueue()
        self.threads: set[threading.Thread] = set()

    def next_call(self) -> tuple[str, dict[str, Any]]:
        return self.calls.get(timeout=TIMEOUT_S)

    def on_supvisors_status(self, data: dict[str, Any]) -> None:
        self._record("supvisors", data)

    def on_address_status(self, data: dict[str, Any]) -> None:
        self._record("address", data)

    def on_application_status(self, data: dict[str, Any]) -> None:
        self._record("application", data)

    def on_process_status(self, data: dict[str, Any]) -> None:
        self._record("process", data)

    def on_process_event(self, data: dict[str, Any]) -> None:
        self._record("event", data)

    def on_health_status(self, data: dict[str, Any]) -> None:
        self._record("health", data)

    def on_alarm_status(self, data: dict[str, Any]) -> None:
        self._record("alarm", data)

    def _record(self, header: str, data: dict[str, Any]) -> None:
        self.threads.add(threading.current_thread())
        self.calls.put((header, data))


class _Records(logging.Handler):
    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(logging.Formatter("%(levelname)s %(message)s").format(record))
