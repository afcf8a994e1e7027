"""Calls that may block, beside the screen.

Invariants: a call that hangs delays neither a key nor the end of the program.
"""

from __future__ import annotations

import threading
from collections.abc import Callable


class Poller:
    """Repeats a step in a thread of its own until it is closed.

    Args:
        step: returns the pause before the next one, in s.
    """

    def __init__(self, step: Callable[[], float], delay_s: float = 0.0) -> None:
        self._closed = threading.Event()
        threading.Thread(target=self._run, args=(step, delay_s), daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def _run(self, step: Callable[[], float], pause_s: float) -> None:
        while not self._closed.wait(pause_s):
            pause_s = step()
