"""Retries a start-up step in the background, such as binding a port that is still in use."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, TypeVar

from supvisors.config import ConfigError
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice

#: The delay after the first failure. It doubles after each further one, up to the maximum.
DELAY_S: Final = 0.1
DELAY_MAX_S: Final = 5.0

T = TypeVar("T")


class Retry:
    """Repeats one step with exponential back-off, and keeps the reason for `supvisors status`.

    Args:
        effect: what does not work until the step succeeds; the warning starts with it.

    Attributes:
        warnings: the causes while the step is failing, otherwise empty.
    """

    def __init__(self, effect: str, log: Log) -> None:
        self._effect = effect
        self._log = log
        self.warnings: tuple[Notice, ...] = ()

    async def run(self, step: Callable[[], T]) -> T:
        """Call `step` until it no longer raises `ConfigError`, and return its result."""
        delay_s = DELAY_S
        while True:
            try:
                result = step()
            except ConfigError as error:
                effect = f"{self._effect} (retrying automatically)"
                warnings = tuple(each.notice("not_listening", effect) for each in error.problems)
                if warnings != self.warnings:
                    self._log.write("warn", f"{self._effect}, retrying", [("why", error)])
                self.warnings = warnings
            else:
                if self.warnings:
                    self._log.write("info", "retry succeeded", [("after", self._effect)])
                self.warnings = ()
                return result
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, DELAY_MAX_S)
