"""The times with which `log_timestamps` begins the lines of a log.

They are in UTC and have a fixed width, so those of all hosts sort as text.
"""

from __future__ import annotations

import heapq
import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final

_STAMP: Final = re.compile(r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z ", re.MULTILINE)


class LineStamper:
    """Inserts the time at the beginning of each line of output that arrives in pieces."""

    def __init__(self) -> None:
        self._before_next = b""
        self._is_in_line = False

    def begin_process(self) -> None:
        """Keep a new process from continuing the unfinished line of its predecessor."""
        if self._is_in_line:
            self._before_next = b"\n"
            self._is_in_line = False

    def stamped(self, data: bytes) -> bytes:
        """Return the next piece of output with the present time in each line that it begins."""
        if not data:
            return data

        stamp = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%f}"[:-3].encode() + b"Z "
        first = b"" if self._is_in_line else self._before_next + stamp
        self._before_next = b""
        self._is_in_line = not data.endswith(b"\n")
        return first + data[:-1].replace(b"\n", b"\n" + stamp) + data[-1:]


def without_timestamps(text: str) -> str:
    """Return the output of a program as it was written."""
    return _STAMP.sub("", text)


def in_order(logs: Sequence[Sequence[str]]) -> Iterator[tuple[int, str]]:
    """Yield the lines of some logs by time, each with the index of its log.

    Each log keeps its own order. Logs without timestamps come first, one after the other.
    """

    def timed(index: int) -> Iterator[tuple[str, int, str]]:
        stamps = [found[0] if (found := _STAMP.match(line)) else "" for line in logs[index]]

        # The first line may have lost its beginning.
        time = next(filter(None, stamps), "")
        for stamp, line in zip(stamps, logs[index], strict=True):
            time = stamp or time
            yield time, index, line

    return ((index, line) for _, index, line in heapq.merge(*map(timed, range(len(logs)))))
