"""Runs each target of `make fuzz` briefly, with a fixed seed."""

from __future__ import annotations

import random
from contextlib import closing
from pathlib import Path

import pytest

from tests.stress.fuzz.__main__ import TARGETS

MARKS = {"director-nats": [pytest.mark.long("live-long")]}


@pytest.mark.slow
@pytest.mark.parametrize("name", [pytest.param(n, marks=MARKS.get(n, ())) for n in TARGETS])
def test_fuzz_target_survives_random_input(name: str, tmp_path: Path) -> None:
    make, count = TARGETS[name]
    with closing(make(random.Random(1), tmp_path)) as target:
        for _ in range(count):
            target.try_input()
        target.finish()
