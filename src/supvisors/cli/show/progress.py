"""Shows on standard error what a command is waiting for.

On a terminal the current facts are shown, and disappear at the end. Otherwise each new fact is
printed, but only once the wait has become long, so that scripts get no output from short ones.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from rich.console import Console
from rich.live import Live
from rich.spinner import Spinner
from rich.text import Text

from supvisors.cli.errors import concealed
from supvisors.cli.show.console import EventConsole

#: How long a wait lasts before it is reported, if standard error is not a terminal.
QUIET_S: Final = 5.0
REFRESH_S: Final = 0.1

#: Replaces the displayed lines. An empty list restores the general description of the wait.
ShowProgress = Callable[[list[str]], None]


@contextmanager
def waiting_for(what: str) -> Iterator[ShowProgress]:
    """Show `waiting for WHAT` during a block, and yield a function that shows details instead."""
    general = [f"waiting for {what}"]
    current = general

    def show(lines: list[str]) -> None:
        nonlocal current
        current = list(map(concealed, lines)) or general

    console = EventConsole(stderr=True)
    display = _spinner if console.is_terminal else _printing_changes
    with display(console, lambda: current):
        yield show


def _spinner(console: Console, current: Callable[[], list[str]]) -> Live:
    spinner = Spinner("dots")

    def render() -> Spinner:
        spinner.update(text=Text("\n  ".join(current())))
        return spinner

    # Rich prints redirected output above the line, on standard error. A pipe must not lose it.
    redirects = sys.stdout.isatty()
    return Live(console=console, get_renderable=render, transient=True, redirect_stdout=redirects)


@contextmanager
def _printing_changes(console: Console, current: Callable[[], list[str]]) -> Iterator[None]:
    finished = threading.Event()

    def print_changes() -> None:
        printed: list[str] = []
        with suppress(OSError):  # progress must not affect the result
            while not finished.wait(REFRESH_S if printed else QUIET_S):
                lines = current()
                for line in (each for each in lines if each not in printed):
                    console.print(Text(line))
                printed = lines

    printer = threading.Thread(target=print_changes, daemon=True)
    printer.start()
    try:
        yield
    finally:
        finished.set()
        printer.join()
