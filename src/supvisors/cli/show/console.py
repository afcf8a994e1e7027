"""The console that all commands print on, and the styles of states."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.text import Text

from supvisors.text.plain_text import printable_lines

GOOD: Final = "green"
BUSY: Final = "yellow"
BAD: Final = "bold red"
QUIET: Final = "dim"
#: The style of each state, by name. Transitional states are not listed and use `BUSY`.
STYLES: Final = {
    **dict.fromkeys(("RUNNING", "OPERATION", "READY", "Healthy", "HEALTHY"), GOOD),
    **dict.fromkeys(("FATAL", "BACKOFF", "SILENT", "ISOLATED", "CONCILIATION"), BAD),
    **dict.fromkeys(("LATE", "UNHEALTHY", "Down", "DOWN"), BAD),
    **dict.fromkeys(("STOPPED", "EXITED", "UNKNOWN", "SHUTDOWN", "NONE"), QUIET),
}


class EventConsole(Console):
    """A console that uses colour only on a terminal, and does not wrap lines.

    It replaces control characters in all text, so that untrusted text cannot inject escape
    sequences.
    """

    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, highlight=False, soft_wrap=True)

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterator[Segment]:
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else printable_lines(text), style, control)

    def print_line(self, *parts: tuple[str, str]) -> None:
        """Print one line of a stream, given as texts with their styles, and flush it."""
        if self.color_system is not None:
            self.print(Text.assemble(*parts))
            return

        # Rich's layout would take most of the time of a long replay.
        file = self.file
        file.write(printable_lines("".join([text for text, _ in parts])) + "\n")
        file.flush()

    def on_broken_pipe(self) -> None:
        """Let the command handle a closed pipe. By default, Rich would exit with status 1."""
        raise BrokenPipeError
