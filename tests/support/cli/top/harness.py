"""`supvisors top` in a real terminal: a tmux with a socket of its own, and a shell in it."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.cli.harness import COMMAND
from tests.support.live.harness import TIMEOUT_S, wait_for

USER = "alice"


class Terminal:
    """One window of tmux."""

    def __init__(self, directory: str, environment: dict[str, str]) -> None:
        self._directory = directory
        usual = {"LC_ALL": "C.UTF-8", "HISTFILE": "", "SUDO_USER": USER, "HOME": directory}
        self._environment = {"PATH": os.environ["PATH"], **usual, **environment}

    def tmux(self, *words: object) -> str:
        command = ["tmux", "-u", "-f", os.devnull, "-S", f"{self._directory}/tmux"]
        return subprocess.check_output(
            [*command, *map(str, words)],
            cwd=self._directory,
            env=self._environment,
            encoding="utf-8",
            timeout=TIMEOUT_S,
        )

    def variable(self, name: str) -> str:
        return self.tmux("display-message", "-p", f"#{{{name}}}").strip()

    def jobs(self) -> list[int]:
        """Return the process ids of the shell's children."""
        shell = self.variable("pane_pid")
        return [*map(int, Path(f"/proc/{shell}/task/{shell}/children").read_text().split())]

    def run_top(self, *options: object, before: str = "") -> None:
        self.press(f"{before} {shlex.join([*COMMAND, 'top', *map(str, options)])}", "Enter")
        self.wait("q quit")

    def press(self, *keys: str) -> None:
        """Type keys or texts. Wait for the effect of Escape, or the next key is read as Alt."""
        self.tmux("send-keys", *keys)

    def find(self, view: str, text: str = "") -> None:
        """Go to a view, set its filter, and select its first row."""
        self.press(f"g{view}/", "C-u", text, "Enter")

    def select(self, name: str, view: str = "p") -> None:
        self.find(view, name)
        self.wait(f"^/ {name} ", f"^▸ {name} ")

    def resize(self, width: int, height: int) -> None:
        self.tmux("resize-window", "-x", width, "-y", height)

    def screen(self) -> str:
        return self.tmux("capture-pane", "-p")

    def wait_until(self, holds: Callable[[str], object], what: object) -> str:
        return wait_for(
            lambda: text if holds(text := self.screen()) else "",
            lambda: f"{what}\n{self.screen()}",
            every_s=0.05,
        )

    def wait(self, *patterns: str, without: str = "(?!)") -> str:
        """Wait for a screen that matches all `patterns` but not `without`, and return it."""

        def holds(text: str) -> bool:
            has_all = all(re.search(pattern, text, re.M) for pattern in patterns)
            return has_all and not re.search(without, text, re.M)

        return self.wait_until(holds, f"{patterns} without {without}")


@contextmanager
def terminal(width: int = 80, height: int = 24, **environment: str) -> Iterator[Terminal]:
    with tempfile.TemporaryDirectory(prefix="sv-") as directory:
        made = Terminal(directory, environment)
        made.tmux("new-session", "-d", "-x", width, "-y", height, "bash", "--norc", "--noprofile")
        try:
            made.wait(r"[$#]$")
            yield made
        finally:
            with suppress(subprocess.CalledProcessError):  # the test has closed it
                for pid in made.jobs():
                    with suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
                made.tmux("kill-server")
