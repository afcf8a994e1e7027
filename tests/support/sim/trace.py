"""The trace of a run. Each line has the time, the host, an input and the core's outputs."""

from __future__ import annotations

from collections.abc import Sequence

from supvisors.core.protocol.inputs import Input
from supvisors.core.protocol.outputs import LogEntry, Output
from tests.support.sim.short import short


class Trace:
    """Collects lines.

    Attributes:
        lines: in order.
    """

    def __init__(self) -> None:
        self.lines: list[str] = []

    def remark(self, text: str) -> None:
        """Add a line that applies to the whole run."""
        self.lines.append(f"# {text}")

    def happened(self, now_s: float, text: str) -> None:
        """Add an event that is not an input of any core."""
        self.lines.append(f"{now_s:10.4f} --- {text}")

    def add_iteration(
        self, now_s: float, address: str, boot: str, input_: Input, outputs: Sequence[Output]
    ) -> None:
        """Add one loop iteration of an agent, without its debug messages."""
        parts = [
            short(output)
            for output in outputs
            if not (isinstance(output, LogEntry) and output.level == "debug")
        ]
        line = f"{now_s:10.4f} {address}.{boot[-4:]} {short(input_)}"
        self.lines.append(f"{line} -> {'; '.join(parts)}" if parts else line)
