"""A queue for the outputs that the core produces while it handles one input."""

from __future__ import annotations

from typing import Literal

from supvisors.core.protocol.outputs import LogEntry, LogValue, Output


class Outbox:
    """Collects the outputs that `Core.handle` returns, in the order in which they were added."""

    def __init__(self) -> None:
        self._outputs: list[Output] = []

    def emit(self, output: Output) -> None:
        """Add an output for the adapters to execute."""
        self._outputs.append(output)

    def note(
        self,
        reason: str,
        *facts: tuple[str, LogValue],
        level: Literal["debug", "info", "warn"] = "info",
        code: str = "",
        unlogged: tuple[tuple[str, LogValue], ...] = (),
    ) -> None:
        """Add a `LogEntry` that explains a decision."""
        self._outputs.append(LogEntry(reason, facts, level, code, unlogged))

    def drain(self) -> list[Output]:
        """Return the collected outputs and empty the queue."""
        outputs = self._outputs
        self._outputs = []
        return outputs
