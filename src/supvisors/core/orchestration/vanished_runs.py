"""Runs that no supervisord remembers: what was started, never ended, and is nowhere.

Must not touch: how it is started again (`deployment.py`); what was lost with a host by the word of
a master (`repair.py`, `host_return.py`).
Invariants: every host tells what it runs, or is lost, before a run counts as vanished, and that
holds for some time.
Tests: tests/core/orchestration/test_vanished_runs.py, tests/sim/, tests/chaos/.

A host and the master can die together, and be back before anybody judges them. The next master has
never heard of that run. All that is left of it is the register which says that it was started. It
is newer than everything that any host has to tell of the process.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.intent_scope import is_last_word
from supvisors.core.cluster.intents import Intents
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.state.process_index import ProcessIndex
from supvisors.model import AddressState

#: What a host tells may come so much later than the register.
SURE_S: Final = 5.0


class VanishedRuns:
    """The processes that are due again since their last run has vanished."""

    def __init__(self, shared: Shared, intents: Intents, detector: FailureDetector) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._intents = intents
        self._detector = detector
        self._since_s: dict[str, float] = {}
        self._looked_s = 0.0
        self._down = ProcessIndex(shared.processes, self._is_down)

    def reset(self) -> None:
        """Another term of ours looks anew: anything may have happened since the last one."""
        self._since_s = {}

    def detect(self, broken: Iterable[Process]) -> None:
        """See which ones there are.

        Args:
            broken: those of `broken_restarts.py`, which wait for the same word of all hosts.
        """
        self._looked_s = self._clock.now
        names = [process.namespec for process in self._down if self._is_one(process)]
        names += [process.namespec for process in broken]
        others = self._addresses.all & ~self._addresses.in_state(AddressState.RUNNING)
        if names and not all(map(self._detector.is_lost, self._addresses.each(others))):
            names = []
        self._since_s = {name: self._since_s.get(name, self._clock.now) for name in names}

    @property
    def names(self) -> Collection[str]:
        """The namespecs of those whose last run has vanished, or will have in a moment."""
        return self._since_s.keys()

    def has(self, namespec: str) -> bool:
        """Tell whether the last run of a process has vanished."""
        return self._looked_s - self._since_s.get(namespec, self._looked_s) >= SURE_S

    def possible_host(self, process: Process) -> Address | None:
        """Return a host that only others hear, when the last run may go on there; else None."""
        return self._detector.unlisted() if process.rule.single and self._is_one(process) else None

    def _is_one(self, process: Process) -> bool:
        intent = self._intents.get("process", process.namespec)
        if intent is None or not self._is_down(process):
            return False
        return is_last_word(intent, process, self._addresses)

    def _is_down(self, process: Process) -> bool:
        """Tell whether a process was started, runs nowhere, and was lost with no host."""
        if process.present or process.forced or not process.managed or process.rule.wait_exit:
            return False
        return bool(process.infos) and self._intents.wanted(process.namespec) == "started"
