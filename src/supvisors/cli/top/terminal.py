"""The Textual application of `top`: keyboard input, drawing and job control.

Only changed lines are redrawn, using the terminal's own colour palette. The program exits if its
terminal disappears, and otherwise restores the terminal's settings when it exits.
"""

from __future__ import annotations

import asyncio
import os
import signal
import termios
import tty
from contextlib import suppress
from typing import Final

from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.app import App, ComposeResult
from textual.geometry import Region
from textual.strip import Strip
from textual.widget import Widget

from supvisors.cli.top.controller import Controller
from supvisors.cli.top.frame import MARGIN_LINES, frame
from supvisors.cli.top.text import Line

#: The pause between two frames. The short one applies while unread events are queued. A key press
#: redraws the screen immediately.
PAUSE_S: Final = 0.25
SHORT_PAUSE_S: Final = 0.02
_STDIN: Final = 0


class _Lines(Widget):
    """The only widget, which fills the screen."""

    def __init__(self, controller: Controller) -> None:
        super().__init__()
        self._controller = controller
        self._lines: list[Line] = []

    def draw(self) -> None:
        width, height = self.size
        before = self._lines
        self._lines = frame(self._controller, width, height)
        changed = [y for y, line in enumerate(self._lines) if before[y : y + 1] != [line]]
        if changed:
            self.refresh(*(Region(0, y, width, 1) for y in changed))

    def on_resize(self) -> None:
        self.draw()

    def render_line(self, y: int) -> Strip:
        line = self._lines[y] if y < len(self._lines) else ()
        return Strip(Segment(text, Style.parse(style)) for text, style in line if text)


class TopApp(App[None], inherit_bindings=False):
    """Runs the user interface until `q`, Ctrl-C or a signal."""

    ENABLE_COMMAND_PALETTE = False

    def __init__(self, controller: Controller) -> None:
        super().__init__(ansi_color=True)
        self.theme = "ansi-dark"
        self._controller = controller
        self._lines = _Lines(controller)

    def compose(self) -> ComposeResult:
        yield self._lines

    def on_mount(self) -> None:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, self.exit)
        loop.add_signal_handler(signal.SIGINT, self.exit)
        # After a plain SIGSTOP, Textual's own handlers would start a second input thread.
        loop.add_signal_handler(signal.SIGTSTP, self._stop_job)
        loop.add_signal_handler(signal.SIGCONT, self._continue_job)
        self.run_worker(self._follow())

    def on_key(self, event: events.Key) -> None:
        event.prevent_default()
        key = event.character if event.is_printable and event.character else event.key
        if key == "ctrl+z":
            os.killpg(0, signal.SIGTSTP)
            return
        self._controller.press(key, max(1, self.size.height - MARGIN_LINES))
        if key == "ctrl+c" or self._controller.has_quit:
            self.exit()
        self._lines.draw()

    def on_paste(self, event: events.Paste) -> None:
        self._controller.paste(event.text)
        self._lines.draw()

    async def _follow(self) -> None:
        model = self._controller.model
        while os.isatty(_STDIN):
            model.update()
            self._lines.draw()
            await asyncio.sleep(SHORT_PAUSE_S if model.reader.is_behind else PAUSE_S)
        # The terminal was closed without a SIGHUP. Textual would block forever writing to it.
        os._exit(1)

    def _stop_job(self) -> None:
        with self.suspend():
            signal.raise_signal(signal.SIGSTOP)
            _wait_for_foreground()

    def _continue_job(self) -> None:
        _wait_for_foreground()
        if termios.tcgetattr(_STDIN)[tty.LFLAG] & termios.ICANON:  # a shell has reset the terminal
            with self.suspend():
                pass
        self._controller.model.update()
        self._lines.draw()
        self._lines.refresh()


def _wait_for_foreground() -> None:
    with suppress(OSError):  # job control is not available on this terminal
        while os.tcgetpgrp(_STDIN) != os.getpgrp():
            signal.raise_signal(signal.SIGSTOP)
