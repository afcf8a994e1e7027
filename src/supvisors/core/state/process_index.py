"""The few processes that a tick has to look at, kept without a walk through all of them.

Must not touch: why a process is selected.
Invariants: an index holds what a walk would select, if its question depends only on the process,
its rule and its intents.
Tests: tests/core/state/test_process_index.py, tests/core/test_flat_cost.py.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Generic, TypeVar

from supvisors.core.state.process import Process
from supvisors.core.state.process_table import ProcessTable, in_order

T = TypeVar("T")


class ProcessIndex(Generic[T]):
    """The managed processes for which a question has an answer that is true.

    Args:
        select: the question; it is asked again of a process that has changed.
    """

    def __init__(self, processes: ProcessTable, select: Callable[[Process], T]) -> None:
        self._processes, self._select = processes, select
        self._changes = processes.follow()
        self._selected: dict[str, tuple[Process, T]] = {}

    def __iter__(self) -> Iterator[Process]:
        """Yield the selected processes, by application and name."""
        return iter(self.answers())

    def answers(self) -> dict[Process, T]:
        """Return the selected processes with their answers, by application and name."""
        for name in self._changes.take():
            process = self._processes.find(name)
            if process is not None and process.managed and (answer := self._select(process)):
                self._selected[name] = process, answer
            else:
                self._selected.pop(name, None)
        found = dict(self._selected.values())
        return {process: found[process] for process in in_order(found)}
