"""The event interface of an agent, in a thread: real publisher, real journal, real sockets."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from supvisors.core.protocol.outputs import EventGap, Publish
from supvisors.daemon.log import Log
from supvisors.domain.model import (
    ApplicationState,
    ApplicationStatus,
    Body,
    ProcessEvent,
    ProcessFacts,
    ProcessState,
    ProcessStatus,
)
from supvisors.journal import Journal, JournalLimits
from supvisors.publisher import HOST, Port
from supvisors.publisher.service import EventService
from tests.support.client.harness import TIMEOUT_S

LIMITS: Final = JournalLimits(bytes_max=64_000_000, age_max_days=7)


class AgentPublisher:
    """The event publisher and journal of an agent. There is no journal if `state_dir` is None."""

    def __init__(self, port: int, state_dir: Path | None) -> None:
        self.port = port
        self._state_dir = state_dir
        self._number = 0
        #: source ids of all events, in order
        self.published: list[tuple[str, str, int]] = []
        #: the last status that `flood` published for each process
        self.statuses: dict[str, ProcessStatus] = {}
        self.start()

    def start(self) -> None:
        self._is_ready = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()))
        self._thread.start()
        assert self._is_ready.wait(TIMEOUT_S)

    def stop(self) -> None:
        if self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._end.set)
            self._thread.join(TIMEOUT_S)
            assert not self._thread.is_alive()

    def publish(
        self, body: Body, source: tuple[str, str, int] | None = None, *, gone: bool = False
    ) -> None:
        self._call(lambda: self._events.publish(Publish(body, source, ProcessFacts(), gone)))

    def change(self, state: ProcessState, process: str = "nginx", group: str = "web") -> None:
        """Publish the event, process status and application status of one state change."""
        self._number += 1
        source = ("alpha", "b1", self._number)
        self.published.append(source)
        where = ("alpha",) if state is ProcessState.RUNNING else ()
        pid = 42 if state is ProcessState.RUNNING else 0
        self.publish(ProcessEvent(group, process, state, True, self._number, pid, "alpha"), source)
        self.publish(ProcessStatus(group, process, state, True, self._number, where))
        running = ApplicationState.RUNNING if where else ApplicationState.STOPPED
        self.publish(ApplicationStatus(group, running))

    def flood(self, count: int, processes: int) -> None:
        """Publish `count` changes across `processes` processes as fast as possible."""
        for _ in range(count // 500):
            self._call(lambda: self._burst(500, processes))

    def _burst(self, count: int, processes: int) -> None:
        for _ in range(count):
            self._number += 1
            number = self._number
            name = f"p{self._number % processes}"
            state = ProcessState.RUNNING if number % 3 else ProcessState.STOPPED
            source = ("alpha", "b1", number)
            self.published.append(source)
            event = ProcessEvent("web", name, state, True, number, 0, "alpha")
            self._events.publish(Publish(event, source, ProcessFacts()))
            status = ProcessStatus("web", name, state, True, number)
            self.statuses[status.process_name] = status
            self._events.publish(Publish(status, None, ProcessFacts()))

    def lose(self, count: int) -> None:
        """Skip `count` event numbers, as if no agent had received those events."""
        self._number += count

    def give_up(self) -> None:
        """Publish a gap for the latest event, which cannot be recovered."""
        gap = EventGap("alpha", "b1", self._number, self._number)
        self._call(lambda: self._events.publish(gap))

    def repeat(self, count: int) -> None:
        """Publish the last events again, as a restarted agent does."""
        for source in self.published[-count:]:
            body = ProcessEvent("web", "nginx", ProcessState.STOPPED, True, 1, 0, "alpha")
            self.publish(body, source)

    def _call(self, step: Callable[[], Any]) -> None:
        asyncio.run_coroutine_threadsafe(_as_coroutine(step), self._loop).result(TIMEOUT_S)

    async def _serve(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._end = asyncio.Event()
        log = Log()
        journal = None
        if self._state_dir is not None:
            deliver = self._loop.call_soon_threadsafe
            journal = Journal(str(self._state_dir), LIMITS, log, deliver)
        self._events = EventService([Port(HOST, self.port)], journal, None, log)
        self._is_ready.set()
        await self._end.wait()
        self._events.close()


async def _as_coroutine(step: Callable[[], Any]) -> None:
    step()
