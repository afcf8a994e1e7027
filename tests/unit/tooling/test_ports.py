"""No port is allocated twice, even by different processes."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.ports import BLOCK, free_port
from tests.support.tree import ROOT

COUNT = 2 * BLOCK
PROGRAM = f"""
from tests.support.ports import free_port
print(*(free_port() for _ in range({COUNT})), flush=True)
input()
"""


def test_different_processes_get_different_ports() -> None:
    words = [sys.executable, "-c", PROGRAM]
    both = [
        subprocess.Popen(words, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        for _ in range(2)
    ]
    given = [free_port() for _ in range(COUNT)]
    for process in both:
        assert process.stdout is not None
        given += map(int, process.stdout.readline().split())
    for process in both:
        process.communicate(b"\n")
    assert len(given) == len(set(given)) == 3 * COUNT


@pytest.mark.slow
def test_ranges_of_consecutive_ports_do_not_overlap() -> None:
    firsts = [free_port(in_a_row=8) for _ in range(BLOCK)]
    assert len({first + offset for first in firsts for offset in range(8)}) == 8 * BLOCK
