"""The rule that nothing of ours ever ends supervisord.

Supervisord catches no exception of event callbacks, `readable()`, `writable()` and `poll`. An
exception there ends it, and with it the care for every supervised program.
"""

from __future__ import annotations

import functools
import traceback
from collections.abc import Callable
from typing import Protocol, TypeVar

from supvisors.shared.plain_text import printable, printable_lines

T = TypeVar("T")


class Logger(Protocol):
    """The part of supervisord's logger that the plugin uses."""

    def info(self, msg: str, **kw: object) -> None: ...
    def warn(self, msg: str, **kw: object) -> None: ...
    def error(self, msg: str, **kw: object) -> None: ...
    def critical(self, msg: str, **kw: object) -> None: ...


class Guard:
    """Calls functions of the plugin such that none of their errors goes further.

    Attributes:
        failures: number of errors caught, by the name of the function that raised.
    """

    #: how many tracebacks of one function are logged; later ones are only counted
    TRACEBACKS_LOGGED = 5

    def __init__(self) -> None:
        self._logger: Logger | None = None
        self.failures: dict[str, int] = {}
        self._early: list[str] = []

    def log_to(self, logger: Logger) -> None:
        """Log to `logger` from now on, and first what was caught before there was one."""
        self._logger = logger
        early = self._early
        self._early = []
        for text in early:
            logger.critical(text)

    def log_to_nobody(self) -> None:
        """Keep from now on what is caught, until there is a logger again."""
        self._logger = None

    def say(self, level: str, text: str) -> None:
        """Write a text to supervisord's log, if there is one: one line, whatever it holds.

        Args:
            level: name of a method of the logger.
        """
        if self._logger is not None:
            getattr(self._logger, level)(printable(f"supvisors: {text}"))

    def wrap(self, function: Callable[..., T], default: T) -> Callable[..., T]:
        """Return `function` with its errors logged, counted and replaced by `default`."""
        where = getattr(function, "__qualname__", repr(function))

        @functools.wraps(function)
        def guarded(*args: object, **kwargs: object) -> T:
            try:
                return function(*args, **kwargs)
            except Exception:
                self.report(where)
                return default

        return guarded

    def report(self, where: str) -> None:
        """Count the exception being handled and log its traceback, unless it repeats."""
        count = self.failures[where] = self.failures.get(where, 0) + 1
        if count > self.TRACEBACKS_LOGGED:
            return
        last = (
            "; further errors at this place are counted but not logged"
            if count == self.TRACEBACKS_LOGGED
            else ""
        )
        text = (
            f"supvisors: internal error inside the plugin, in {where}; supervisord keeps "
            f"running{last}: {traceback.format_exc()}"
        )
        # no line of it can be taken for another entry of the log
        text = printable_lines(text.rstrip()).replace("\n", "\n  ")
        if self._logger is None:
            self._early.append(text)
        else:
            self._logger.critical(text)
