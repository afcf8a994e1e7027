"""Some of what `make fuzz` lets come through each door, the same in every run."""

from __future__ import annotations

import random
from contextlib import closing
from pathlib import Path

import pytest

from tests.fuzz.__main__ import DOORS


@pytest.mark.parametrize(
    "name", [pytest.param(n, marks=[pytest.mark.slow] * (n == "http")) for n in DOORS]
)
def test_nothing_that_comes_does_harm(name: str, tmp_path: Path) -> None:
    make, count = DOORS[name]
    with closing(make(random.Random(1), tmp_path)) as door:
        for _ in range(count):
            door.turn()
