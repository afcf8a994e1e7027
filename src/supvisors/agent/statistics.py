"""The statistics of this host, measured in a thread when somebody asks.

Invariants: psutil is loaded at the first question; one measurement runs at a time, and one that
hangs neither delays the loop nor the end of the agent.
"""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Final

from supvisors.agent.startup import StartupError
from supvisors.model import ProcessInfo
from supvisors.shared.installation import extra_hint

if TYPE_CHECKING:
    from supvisors.system.statistics import UsageMeter

#: Below the time that a call between agents may take.
TIMEOUT_S: Final = 4.5


class LocalStatistics:
    """Answers the verb `statistics`.

    Args:
        address: the name of this host.
        is_on: the option `statistics`.
        processes: returns those of this host.
    """

    def __init__(
        self, address: str, is_on: bool, processes: Callable[[], Iterable[ProcessInfo]]
    ) -> None:
        self._address = address
        self._is_on = is_on
        self._processes = processes
        self._meter: UsageMeter | None = None
        self._lock = threading.Lock()
        self._under_way: dict[bool, asyncio.Future[str | Exception]] = {}

    async def read(self, subject: str) -> str:
        """Return the statistics of the `host`, or else of the processes, as JSON.

        Raises:
            StartupError: they are off, or cannot be measured.
        """
        where = f"no statistics are available for {self._address}"
        if not self._is_on:
            raise StartupError(f"{where}. Hint: set statistics = true in its [supvisors] section")
        of_host = subject == "host"
        if of_host not in self._under_way or self._under_way[of_host].done():
            self._under_way[of_host] = self._begin(of_host)
        done, _ = await asyncio.wait([self._under_way[of_host]], timeout=TIMEOUT_S)
        outcome = done.pop().result() if done else TimeoutError("the measurement timed out")
        if isinstance(outcome, ImportError):
            raise StartupError(
                f"{where} because psutil is not installed. Hint: on that host, {extra_hint('http')}"
            )
        if isinstance(outcome, Exception):
            raise StartupError(
                f"{where} ({outcome}). Hint: check that its /proc is mounted and its disks respond"
            )
        return outcome

    def _begin(self, of_host: bool) -> asyncio.Future[str | Exception]:
        pids = None if of_host else {p.namespec: p.pid for p in self._processes() if p.pid}
        outcome: Future[str | Exception] = Future()
        thread = threading.Thread(
            target=lambda: outcome.set_result(self._measure(pids)), name="statistics", daemon=True
        )
        try:
            thread.start()
        except RuntimeError as error:  # the system gives no thread
            outcome.set_result(error)
        return asyncio.wrap_future(outcome)

    def _measure(self, pids: dict[str, int] | None) -> str | Exception:
        try:
            from supvisors.system.statistics import UsageMeter

            with self._lock:
                meter = self._meter = self._meter or UsageMeter()
                return json.dumps(meter.host() if pids is None else meter.processes(pids))
        except Exception as error:  # noqa: BLE001 - an odd /proc is told, and ends no agent
            return error
