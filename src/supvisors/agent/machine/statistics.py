"""Measures the statistics of this host on request, in a thread.

psutil is imported at the first request. One measurement runs at a time, and a measurement that
hangs blocks neither the event loop nor the agent's exit.
"""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from supvisors.agent.startup import StartupError
from supvisors.daemon.tasks import in_thread
from supvisors.domain.process_info import ProcessInfo

if TYPE_CHECKING:
    from supvisors.agent.machine.resource_usage import UsageMeter

#: This must be shorter than the timeout of a call between agents.
TIMEOUT_S: Final = 4.5


class LocalStatistics:
    """Measures the resource usage of this host and of its processes, on request.

    Args:
        address: the name of this host.
        is_enabled: the value of the option `statistics`.
        processes: returns the processes of this host.
    """

    def __init__(
        self, address: str, is_enabled: bool, processes: Callable[[], Iterable[ProcessInfo]]
    ) -> None:
        self._address = address
        self._is_enabled = is_enabled
        self._processes = processes
        self._meter: UsageMeter | None = None
        self._lock = threading.Lock()
        self._measurements: dict[bool, asyncio.Future[str | Exception]] = {}

    async def read(self, subject: str) -> str:
        """Return statistics as JSON: of the host if `subject` is 'host', else of its processes.

        Raises:
            StartupError: statistics are disabled, or the measurement failed.
        """
        where = f"no statistics are available for {self._address}"
        if not self._is_enabled:
            raise StartupError(f"{where}. Hint: set statistics = true in its [supvisors] section")
        of_host = subject == "host"
        if of_host not in self._measurements or self._measurements[of_host].done():
            self._measurements[of_host] = self._start_measurement(of_host)
        done, _ = await asyncio.wait([self._measurements[of_host]], timeout=TIMEOUT_S)
        outcome = done.pop().result() if done else TimeoutError("the measurement timed out")
        if isinstance(outcome, Exception):
            raise StartupError(
                f"{where} ({outcome}). Hint: check that its /proc is mounted and its disks respond"
            )
        return outcome

    def _start_measurement(self, of_host: bool) -> asyncio.Future[str | Exception]:
        pids = None if of_host else {p.namespec: p.pid for p in self._processes() if p.pid}
        return in_thread(lambda: self._measure(pids))

    def _measure(self, pids: dict[str, int] | None) -> str:
        from supvisors.agent.machine.resource_usage import UsageMeter

        with self._lock:
            meter = self._meter or UsageMeter()
            self._meter = meter
            return json.dumps(meter.host() if pids is None else meter.processes(pids))
