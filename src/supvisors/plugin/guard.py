"""Keeps exceptions in the plugin from terminating supervisord.

supervisord does not catch exceptions from event callbacks, `readable()`, `writable()` or `poll`.
One such exception would terminate it and leave all its programs unsupervised.
"""

from __future__ import annotations

import functools
import traceback
from collections.abc import Callable
from typing import ParamSpec, Protocol, TypeVar

from supvisors.text.plain_text import printable, printable_lines

P = ParamSpec("P")
T = TypeVar("T")
D = TypeVar("D")


class Logger(Protocol):
    """The part of supervisord's logger that the plugin uses."""

    def info(self, msg: str, **kw: object) -> None: ...
    def warn(self, msg: str, **kw: object) -> None: ...
    def error(self, msg: str, **kw: object) -> None: ...
    def critical(self, msg: str, **kw: object) -> None: ...


class Guard:
    """Catches, counts and logs the exceptions of the plugin's functions.

    Attributes:
        failures: function name -> the number of exceptions caught.
    """

    #: The number of tracebacks that are logged per function. Later ones are only counted.
    TRACEBACKS_LOGGED = 5

    def __init__(self) -> None:
        self._logger: Logger | None = None
        self.failures: dict[str, int] = {}
        self._buffered: list[str] = []

    def log_to(self, logger: Logger) -> None:
        """Start logging to `logger`, beginning with the errors that were buffered without one."""
        self._logger = logger
        buffered = self._buffered
        self._buffered = []
        for text in buffered:
            logger.critical(text)

    def detach_logger(self) -> None:
        """Stop logging, and buffer errors until `log_to` is called again."""
        self._logger = None

    def log(self, level: str, text: str) -> None:
        """Write one line to supervisord's log, with control characters replaced.

        The line is dropped if there is no logger.

        Args:
            level: the name of a method of `Logger`.
        """
        if self._logger is not None:
            getattr(self._logger, level)(printable(f"supvisors: {text}"))

    def wrap(self, function: Callable[P, T], default: D) -> Callable[P, T | D]:
        """Return a wrapper of `function` that reports an exception and then returns `default`."""
        where = getattr(function, "__qualname__", repr(function))

        @functools.wraps(function)
        def guarded(*args: P.args, **kwargs: P.kwargs) -> T | D:
            try:
                return function(*args, **kwargs)
            except Exception:
                self.report(where)
                return default

        return guarded

    def report(self, where: str) -> None:
        """Count the current exception, and log it unless `where` has already failed too often."""
        count = self.failures.get(where, 0) + 1
        self.failures[where] = count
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
        # Indent the traceback, so that none of its lines looks like a separate log entry.
        text = printable_lines(text.rstrip()).replace("\n", "\n  ")

        if self._logger is None:
            self._buffered.append(text)
        else:
            self._logger.critical(text)
