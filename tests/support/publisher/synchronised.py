"""A source of events and a synchronised client for a real publisher."""

from __future__ import annotations

import random
import time
from dataclasses import dataclass, field
from typing import Any

import zmq

from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import ProcessEvent, ProcessFacts, ProcessState, ProcessStatus
from supvisors.publisher import HOST
from supvisors.publisher.service import EventService
from supvisors.wire.sync.outputs import Event, Gap, Joined, Missed, Output, Subscribe, Unsubscribe
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor
from tests.support.publisher.harness import Socket

PROCESSES = 500


class Client:
    """A synchronised client that reads when it is told to."""

    def __init__(self, port: int, cursor: Cursor | None = None, hwm: int = 1000) -> None:
        self._context: zmq.Context[Any] = zmq.Context()
        self._socket: Socket = self._context.socket(zmq.SUB)
        self._socket.setsockopt(zmq.LINGER, 0)
        self._socket.setsockopt(zmq.RCVHWM, hwm)
        self.sync = Synchroniser(f"c{random.randrange(10**9)}", cursor=cursor)
        self.events: list[tuple[str, str, int]] = []
        self.gaps: list[Gap] = []
        self.missed: list[Missed] = []
        self.has_joined = False
        self._perform(self.sync.start(time.monotonic()))
        self._socket.connect(f"tcp://{HOST}:{port}")

    def read(self) -> None:
        while self._socket.poll(0):
            self._perform(self.sync.receive(time.monotonic(), self._socket.recv_multipart()))
        self._perform(self.sync.wake(time.monotonic()))

    def _perform(self, outputs: list[Output]) -> None:
        for output in outputs:
            match output:
                case Subscribe(topic):
                    self._socket.subscribe(topic)
                case Unsubscribe(topic):
                    self._socket.unsubscribe(topic)
                case Event():
                    self.events.append(output.id)
                case Gap():
                    self.gaps.append(output)
                case Missed():
                    self.missed.append(output)
                case Joined():
                    self.has_joined = True

    def states(self) -> dict[str, ProcessState]:
        return {name: item.state for name, item in self.sync.cluster.processes.items()}

    def close(self) -> None:
        self._socket.close()
        self._context.term()


@dataclass
class Source:
    """What the core would ask to be published."""

    states: dict[str, ProcessState] = field(default_factory=dict)
    number: int = 0

    def change(self, events: EventService) -> None:
        name = f"p{self.number % PROCESSES}"
        self.number += 1
        state = random.choice([ProcessState.RUNNING, ProcessState.STOPPED, ProcessState.FATAL])
        self.states[f"g:{name}"] = state
        facts = ProcessFacts(exit_code=1, restarts=self.number)
        event = ProcessEvent("g", name, state, True, self.number, 0, "alpha")
        events.publish(Publish(event, ("alpha", "b1", self.number), facts))
        events.publish(Publish(ProcessStatus("g", name, state, True, self.number), None, facts))
