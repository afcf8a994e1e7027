"""The records that the pytest plugin writes for the runner, one JSON object per line."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

import msgspec

Outcome = Literal["passed", "failed", "xfailed", "skipped", "long"]


class Selection(msgspec.Struct, tag=True):
    """The number of tests that a pytest session will run."""

    count: int


class Result(msgspec.Struct, tag=True):
    """The result of one test, including its set-up and teardown.

    Attributes:
        outcome: "long" if the test was left out because it belongs to a long make target.
        reasons: the missing requirements, or the name of the long target.
        error: the location of the first error, and its first and last lines.
    """

    test: str
    outcome: Outcome = "passed"
    duration_s: float = 0.0
    reasons: list[str] = []
    error: list[str] = []


def append(path: Path, record: Selection | Result) -> None:
    with path.open("ab") as file:
        file.write(msgspec.json.encode(record) + b"\n")


def read(path: Path) -> tuple[int, list[Result]]:
    """Return the number of selected tests and the results so far, without an unfinished line."""
    decoder = msgspec.json.Decoder(Selection | Result)
    selected = 0
    results = []
    for line in path.read_bytes().split(b"\n")[:-1]:
        record = decoder.decode(line)
        if isinstance(record, Selection):
            selected = record.count
        else:
            results.append(record)
    return selected, results
