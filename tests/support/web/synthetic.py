"""A real HTTP server, publisher, journal and control socket, fed with synthetic events.

This produces volumes and gaps that a real supervisord cannot produce within a test.
"""

from __future__ import annotations

import asyncio
import json
import sys
import tempfile
import threading
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from msgspec import structs

from supvisors.agent.serving.command_runner import Invocation
from supvisors.agent.serving.control_socket import ControlSocket
from supvisors.api.control_socket import AgentMetrics, ClusterSummary, SummaryUpdate
from supvisors.core.protocol.outputs import EventGap, EventOutput, Publish
from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessEvent, ProcessFacts, ProcessState, ProcessStatus
from supvisors.journal import Journal, JournalLimits
from supvisors.publisher import HOST, Port
from supvisors.publisher.service import EventService
from tests.support.live.harness import TIMEOUT_S
from tests.support.ports import free_port
from tests.support.web.harness import Caller, running


def _answer(call: Invocation) -> None:
    if call.method in ("get_history", "get_incidents"):
        call.reply(result=[])
    else:
        call.reply(fault="FAILED", text="there is no core")


class SyntheticAgent:
    """The agent's side runs in a thread. The pid in an event is its number."""

    def __init__(self, directory: Path, journal_bytes: int) -> None:
        self.directory = directory
        self._journal_bytes = journal_bytes
        self.event_port = free_port()
        self.caller = Caller(free_port())
        self.number = 0
        self.http_server_pid = 0
        self.summary = ClusterSummary("alpha", master="alpha")
        self._processes: list[tuple[str, str, bool, int, int | None]] = []
        self._http_server = ExitStack()
        self._loop = asyncio.new_event_loop()
        self._is_over = asyncio.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        log = Log()
        limits = JournalLimits(self._journal_bytes, 7)
        journal = None
        if self._journal_bytes:
            journal = Journal(str(self.directory), limits, log, self._loop.call_soon_threadsafe)
        self._events = EventService([Port(HOST, self.event_port)], journal, None, log)
        self._control_socket = ControlSocket(
            address="alpha",
            run=_answer,
            summary=lambda: SummaryUpdate(self.summary, self.event_port),
            metrics=lambda: AgentMetrics(self._processes, self._events.journal_counts()),
            write_log=lambda _note: None,
        )
        await self._control_socket.open(str(self.directory / "desk"))
        await self._is_over.wait()
        self._control_socket.close()
        self._events.close()

    def start_http_server(self) -> None:
        """Start the HTTP server, replacing the previous one."""
        self._http_server.close()
        options = {"http_port": str(self.caller.port), "state_dir": str(self.directory)}
        options["http_anonymous"] = "watch"
        section = {"file": "", "options": options, "problems": {}}
        http_server = running(
            [sys.executable, "-m", "supvisors.web"],
            self.directory / "http.log",
            SUPVISORS_CONTROL_SOCKET=str(self.directory / "desk"),
            SUPVISORS_HTTP_OPTIONS=zlib.compress(json.dumps({"supvisors": section}).encode()).hex(),
        )
        self.http_server_pid = self._http_server.enter_context(http_server)
        self.caller.wait_ready()

    def publish(self, *outputs: EventOutput) -> None:
        async def publish() -> None:
            for output in outputs:
                self._events.publish(output)

        asyncio.run_coroutine_threadsafe(publish(), self._loop).result(TIMEOUT_S)

    def report(self, **fields: Any) -> None:
        """Change fields of the cluster summary, and send it to the HTTP server."""
        self.summary = structs.replace(self.summary, **fields)
        self._loop.call_soon_threadsafe(self._control_socket.changed)

    def events(self, count: int, reason: str = "") -> None:
        numbers = range(self.number + 1, self.number + count + 1)
        self.number = self.number + count
        bodies = (
            ProcessEvent("g", "n", ProcessState.RUNNING, True, 1, n, "alpha") for n in numbers
        )
        facts = ProcessFacts(reason=reason)
        self.publish(*(Publish(body, ("alpha", "boot", body.pid), facts) for body in bodies))

    def lose(self, count: int) -> None:
        """Skip `count` event numbers and publish the gap."""
        self.publish(EventGap("alpha", "boot", self.number + 1, self.number + count))
        self.number += count

    def fill(self, count: int) -> None:
        """Publish `count` running processes whose names need escaping."""
        self._processes = [(f'g"\\{n // 100}', f"p{n}", True, 1, 0) for n in range(count)]
        state = (ProcessState.RUNNING, True, 1, ("alpha",))
        self.publish(*(Publish(ProcessStatus(g, p, *state)) for g, p, *_ in self._processes))

    def close(self) -> None:
        self._http_server.close()
        self._loop.call_soon_threadsafe(self._is_over.set)
        self._thread.join()


@contextmanager
def synthetic(journal_bytes: int = 100_000_000) -> Iterator[SyntheticAgent]:
    with tempfile.TemporaryDirectory(prefix="sv-") as directory:
        agent = SyntheticAgent(Path(directory), journal_bytes)
        try:
            agent.start_http_server()
            yield agent
        finally:
            agent.close()
        for log in agent.directory.glob("http.*"):
            assert "Traceback" not in log.read_text(), log.read_text()
