"""Reads the golden files. Each has a description, a dump and the expected steps."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from pathlib import Path

from supvisors.agent.dump import Dump
from tests.support.core.dump import read_dump

PATHS = sorted((Path(__file__).parent / "cases").glob("*.txt"))
SEPARATOR = "\n--- expected ---\n"


@dataclass(frozen=True)
class Case:
    description: str
    dump: Dump
    input_text: str
    expected: list[str]


@cache
def read_case(path: Path) -> Case:
    given, _, expected = path.read_text(encoding="utf-8").partition(SEPARATOR)
    description, _, input_text = given.partition("\n\n")
    return Case(description, read_dump(input_text), input_text, expected.splitlines())
