"""`supvisors status --watch` on a terminal, and `supvisors status --check`."""

from __future__ import annotations

import os
import pty
import signal
from pathlib import Path
from typing import Any

import pytest

from tests.support.cli.harness import TIMEOUT_S, check_one_line, run, start
from tests.support.cli.status import STATUS, changed
from tests.support.cli.stub import Stub, refused, serving
from tests.support.live.harness import wait_for

#: The escape sequences that enter and leave the alternate screen.
OTHER = "\x1b[?1049h"
BEFORE = "\x1b[?1049l"


def status_with(*warnings: str) -> Any:
    """Return a status whose timestamps are small enough for XML-RPC."""
    addresses = [{**body, "remote_time": 7, "local_time": 7} for body in STATUS["addresses"]]
    details = changed()["warning_details"][: len(warnings)]
    return changed(addresses=addresses, copies={}, warnings=list(warnings), warning_details=details)


class Terminal:
    """Captures the output of a command on its own pseudo-terminal."""

    def __init__(self) -> None:
        self.end, self.command_end = pty.openpty()
        os.set_blocking(self.end, False)
        self.drawn = ""

    def has(self, words: str) -> bool:
        """Read the available output, and return whether `text` has been drawn."""
        try:
            while data := os.read(self.end, 65536):
                self.drawn += data.decode(errors="replace")
        except OSError:
            pass  # no more output, or the command has exited
        return words in self.drawn

    def close(self) -> None:
        os.close(self.end)


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_watch_shows_updates_and_restores_the_screen_on_exit(
    number: signal.Signals, tmp_path: Path
) -> None:
    stub = Stub(get_status=status_with("no quorum"))
    terminal = Terminal()
    with serving(stub, tmp_path) as conf:
        command = start("status", "--watch", "-c", conf, stdout=terminal.command_end)
        os.close(terminal.command_end)
        try:
            wait_for(lambda: terminal.has("no quorum"), lambda: terminal.drawn)
            stub.answers["get_status"] = status_with("gamma is gone")
            wait_for(lambda: terminal.has("gamma is gone"), lambda: terminal.drawn)
            stub.answers["get_status"] = refused("FAILED", "the agent does not answer")
            wait_for(lambda: terminal.has("the agent does not answer"), lambda: terminal.drawn)
            command.send_signal(number)
            _, stderr = command.communicate(timeout=TIMEOUT_S)
        finally:
            command.kill()
    terminal.has("")
    terminal.close()
    assert (command.returncode, stderr) == (0, "")
    before, _, rest = terminal.drawn.partition(OTHER)
    assert "station is down." not in before
    drawn, _, after = rest.rpartition(BEFORE)
    assert "station is down." in drawn
    assert after in ("", "\x1b[?25h"), "all that follows is that the cursor is seen again"


def test_watch_requires_a_terminal_and_excludes_check(tmp_path: Path) -> None:
    with serving(Stub(get_status=status_with()), tmp_path) as conf:
        check_one_line(run("status", "--watch", "-c", conf), 2, "to be a terminal")
        check_one_line(
            run("status", "--watch", "--check", "-c", conf), 2, "--watch cannot be combined"
        )


def test_check_prints_one_line_per_warning(tmp_path: Path) -> None:
    stub = Stub(get_status=status_with("gamma was never heard: look at its network", "no quorum"))
    with serving(stub, tmp_path) as conf:
        done = run("status", "--check", "-c", conf)
        lines = "gamma was never heard: look at its network\nno quorum\n"
        assert (done.returncode, done.stdout, done.stderr) == (1, lines, "")
        done = run("status", "--check", "alpha", "-c", conf)
        assert (done.returncode, done.stdout, done.stderr) == (1, "no quorum\n", "")
        stub.answers["get_status"] = status_with()
        done = run("status", "--check", "-c", conf)
        assert (done.returncode, done.stdout, done.stderr) == (0, "OK: no warnings\n", "")
        stub.answers["get_status"] = refused("FAILED", "the agent does not answer")
        check_one_line(run("status", "--check", "-c", conf), 1, "the agent does not answer")
