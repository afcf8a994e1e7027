"""Runs blocking calls in the background, so that they delay neither key presses nor the exit."""

from __future__ import annotations

import threading
from collections.abc import Callable


class Poller:
    """Calls a function repeatedly in a daemon thread until `close` is called.

    Args:
        step: the function. It returns the pause in seconds before its next call.
        delay_s: the pause before the first call.
    """

    def __init__(self, step: Callable[[], float], delay_s: float = 0.0) -> None:
        self._closed = threading.Event()
        threading.Thread(target=self._run, args=(step, delay_s), daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def _run(self, step: Callable[[], float], pause_s: float) -> None:
        while not self._closed.wait(pause_s):
            pause_s = step()
