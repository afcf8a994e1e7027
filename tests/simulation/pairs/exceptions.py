"""The three expectations, and the cells in which one of them does not apply."""

from __future__ import annotations

from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Final, NamedTuple


class Expectation(StrEnum):
    STILL_WORKS = "what worked before and was not told to stop works afterwards"
    UNDISTURBED = "a program that the command does not concern keeps its process"
    NO_FALSE_ALERT = "if the command succeeds and nothing has failed, no failure is published"


class Violation(NamedTuple):
    """An expectation that was not met. Its subject is a namespec, or a published failure."""

    expectation: Expectation
    subject: str
    text: str


class Excuse(NamedTuple):
    """An exception from one expectation.

    Attributes:
        cells, subject: patterns with `*`, for `failover/condition/command` and for a violation.
    """

    cells: tuple[str, ...]
    expectation: Expectation
    subject: str
    reason: str

    def applies_to(self, cell: str) -> bool:
        return any(fnmatchcase(cell, pattern) for pattern in self.cells)

    def covers(self, cell: str, violation: Violation) -> bool:
        is_same = violation.expectation is self.expectation
        return is_same and self.applies_to(cell) and fnmatchcase(violation.subject, self.subject)


#: Add a row only for behaviour that an operator wants. A fault of the product does not belong here.
EXCUSES: Final = (
    Excuse(
        ("*/stayed-on-drained/stop-and-start",),
        Expectation.STILL_WORKS,
        "shop:*",
        "The operator has stopped the shop. `start` reports that its only host is drained.",
    ),
    Excuse(
        ("*/worker-disabled/stop-and-start",),
        Expectation.STILL_WORKS,
        "shop:worker_1",
        "The operator has stopped the worker, and has forbidden its start.",
    ),
    Excuse(
        ("*/worker-disabled/stop-and-start",),
        Expectation.NO_FALSE_ALERT,
        "application shop minor_failure",
        "The shop runs without that worker from then on.",
    ),
    Excuse(
        ("*/job-running/stop-and-start",),
        Expectation.NO_FALSE_ALERT,
        "alarm shop DEGRADED",
        "The command has killed a run of the job, so today's report is missing.",
    ),
    Excuse(
        ("spread/standby-reboots/restart", "spread/standby-reboots/stop-and-start"),
        Expectation.NO_FALSE_ALERT,
        "application shop m*_failure",
        "That standby is the master. Until the next one is elected, nothing starts the programs.",
    ),
)


def unexcused(cell: str, violations: list[Violation]) -> list[Violation]:
    """Return the violations for which the table has no exception."""
    return [each for each in violations if not any(row.covers(cell, each) for row in EXCUSES)]
