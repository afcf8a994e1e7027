"""A log for tests that check the logged lines."""

from __future__ import annotations

import logging
from typing import Any

from supvisors.daemon.log import LEVELS, Log, line


class WarningLog(Log):
    """A log that keeps its lines, all of which must be warnings."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []

    def write(self, level: str, reason: str, facts: Any = ()) -> None:
        assert LEVELS[level] == logging.WARNING
        self.lines.append(line(reason, facts))
