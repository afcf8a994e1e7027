"""The console that all commands print on, and the styles of states."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from supvisors.shared.plain_text import printable_lines

GOOD: Final = "green"
BUSY: Final = "yellow"
BAD: Final = "bold red"
QUIET: Final = "dim"
#: Style of a state by its name; states that are on their way to another one are `BUSY`.
STYLES: Final = {
    **dict.fromkeys(("RUNNING", "OPERATION"), GOOD),
    **dict.fromkeys(("FATAL", "BACKOFF", "SILENT", "ISOLATED", "CONCILIATION"), BAD),
    **dict.fromkeys(("STOPPED", "EXITED", "UNKNOWN", "SHUTDOWN"), QUIET),
}


class EventConsole(Console):
    """Where lines go: coloured on a terminal, plain otherwise, never wrapped.

    No text steers the terminal, wherever it came from.
    """

    def __init__(self) -> None:
        super().__init__(highlight=False, soft_wrap=True)

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterator[Segment]:
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else printable_lines(text), style, control)

    def on_broken_pipe(self) -> None:
        """Leave it to the command, which may end well then (rich would end with 1)."""
        raise BrokenPipeError
