"""The outputs of the turn under way.

Invariants: outputs leave in the order in which they were given, each once.
"""

from __future__ import annotations

from typing import Literal

from supvisors.core.outputs import Fact, LogEntry, Output


class Outbox:
    """Collects the outputs that `Core.handle` returns."""

    def __init__(self) -> None:
        self._outputs: list[Output] = []

    def emit(self, output: Output) -> None:
        """Ask the adapters for something."""
        self._outputs.append(output)

    def note(
        self,
        reason: str,
        *facts: tuple[str, Fact],
        level: Literal["debug", "info", "warn"] = "info",
    ) -> None:
        """Give the log the reason of a decision; see `LogEntry`."""
        self._outputs.append(LogEntry(reason, facts, level))

    def take(self) -> list[Output]:
        """Return the outputs of the turn that ends, and begin another."""
        outputs = self._outputs
        self._outputs = []
        return outputs
