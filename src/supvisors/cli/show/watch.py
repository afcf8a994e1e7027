"""A terminal that shows something, and shows it anew.

Invariants: Ctrl-C and SIGTERM are good ends; the terminal is afterwards as it was before.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import typer
from rich.console import Console
from rich.text import Text

from supvisors.cli.errors import CommandError
from supvisors.cli.show.console import BAD, QUIET
from supvisors.cli.show.tables import open_console

#: What is shown is at most this old, and the time that an answer takes.
PERIOD_S: Final = 1.0


def watch(draw: Callable[[Console], None]) -> None:
    """Draw again and again, on a screen of its own, until the user has seen enough.

    Args:
        draw: prints all of it. An error after the first round is shown in its place.

    Raises:
        CommandError: it goes wrong at first.
        typer.BadParameter: standard output is no terminal.
    """
    console = open_console()
    if not console.is_terminal:
        raise typer.BadParameter("--watch requires standard output to be a terminal")
    console.soft_wrap = False  # what is too long would push the first lines out
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        shown = _drawn(console, draw)
        with console.screen() as screen:
            try:
                while True:
                    screen.update(shown)
                    time.sleep(PERIOD_S)
                    try:
                        shown = _drawn(console, draw)
                    except CommandError as error:
                        shown = Text(str(error), BAD)
            finally:  # a second Ctrl-C must not leave the terminal as it is now
                signal.signal(signal.SIGINT, signal.SIG_IGN)


def _drawn(console: Console, draw: Callable[[Console], None]) -> Text:
    """Return what is drawn; of what is too high, the middle is left out."""
    with console.capture() as capture:
        draw(console)
    lines = capture.get().splitlines()
    excess = len(lines) - console.height
    if excess > 0:
        half = (console.height - 1) // 2
        note = console.render_str(
            f"… {excess + 1} more lines: pass names to show fewer", style=QUIET
        )
        head = lines[: console.height - 1 - half]
        tail = lines[len(lines) - half :]
        return Text("\n").join([*map(Text.from_ansi, head), note, *map(Text.from_ansi, tail)])
    return Text.from_ansi("\n".join(lines))
