"""Test harness with a publisher on a free port and real clients. The test drives the loop."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

import zmq

from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    Body,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.journal import Journal
from supvisors.publisher import HOST, Port, Publisher
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import header_of
from tests.support.ports import free_port
from tests.support.soak.peers import zmtp30

#: Far above what any message takes, since the machine is shared.
TIMEOUT_S = 120.0

Socket = zmq.Socket[Any]
T = TypeVar("T")


def event(pid: int) -> ProcessEvent:
    return ProcessEvent("g", "n", ProcessState.RUNNING, True, 4, pid, "alpha")


def process(name: str, state: ProcessState = ProcessState.RUNNING) -> ProcessStatus:
    return ProcessStatus("g", name, state, True, 4, ("alpha",))


BODIES: list[Body] = [
    SupvisorsStatus(SupvisorsState.OPERATION),
    AddressStatus("alpha", AddressState.RUNNING, 1, 2, 3),
    ApplicationStatus("g", ApplicationState.RUNNING),
    process("n"),
    event(pid=5),
]


class PublisherHarness:
    """A publisher, and the context of its clients."""

    def __init__(self, journal: Journal | None = None) -> None:
        self.clients: zmq.Context[Any] = zmq.Context()
        self.port_number = free_port()
        self.port = Port(HOST, self.port_number)
        self.publisher = Publisher([self.port], journal)
        self.meanwhile: Callable[[], None] = lambda: None
        self._seq = 0
        self._sockets: list[Socket] = []

    @property
    def url(self) -> str:
        return f"tcp://{HOST}:{self.port_number}"

    def client(self, *topics: bytes, kind: int = zmq.SUB, hwm: int = 1000) -> Socket:
        """Return a client that subscribed to topics and connects."""
        client: Socket = self.clients.socket(kind)
        self._sockets.append(client)
        client.setsockopt(zmq.LINGER, 0)
        client.setsockopt(zmq.RCVHWM, hwm)
        client.setsockopt(zmq.RCVTIMEO, int(TIMEOUT_S * 1000))
        for topic in topics:
            client.subscribe(topic)
        client.connect(self.url)
        return client

    def publish(self, body: Body, gone: bool = False) -> None:
        """Publish, an event with an id of its own."""
        source = None
        if header_of(body) == PROCESS_EVENT_HEADER:
            self._seq += 1
            source = ("alpha", "b1", self._seq)
        self.publisher.publish(body, source, None, gone)

    def run_once(self) -> None:
        """Run one iteration of the work that the agent's event loop does for the publisher."""
        self.meanwhile()
        self.publisher.drain()
        self.publisher.serve(time.monotonic())

    def until(self, condition: Callable[[], object]) -> None:
        """Run iterations until the condition holds."""
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < deadline
            self.run_once()
            time.sleep(0.001)

    def during(self, blocking: Callable[[], T]) -> T:
        """Return the result of a call that blocks until the publisher has done some work."""
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(blocking)
            self.until(result.done)
            return result.result()

    def raw_client(self, *topics: bytes) -> zmtp30.Stream:
        """Return a ZMTP 3.0 connection that has sent its subscriptions."""
        return self.during(lambda: zmtp30.connected(self.port_number, *topics))

    def until_wanted(self, *topics: bytes) -> None:
        """Turn until clients have subscribed to each topic."""
        self.until(lambda: all(self.port.wants(topic) for topic in topics))

    def holds(self, topic: bytes) -> bool:
        """Return whether a subscription to exactly this topic is registered for any client."""
        return any(topic in held for held in self.port._registrations._topics.values())

    def close(self) -> None:
        for client in self._sockets:
            client.close()
        self.publisher.close()
        self.clients.term()


@contextlib.contextmanager
def publisher_harness(journal: Journal | None = None) -> Iterator[PublisherHarness]:
    harness = PublisherHarness(journal)
    try:
        yield harness
    finally:
        harness.close()


def received(client: Socket, count: int) -> list[tuple[bytes, ...]]:
    """Return the next messages of a client."""
    return [tuple(client.recv_multipart()) for _ in range(count)]
