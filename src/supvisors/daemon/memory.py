"""Measures the memory of a program, for statistics and for `memory_limit`."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from typing import Final, NamedTuple

from supvisors.supervision.process_tree import ProcessStat, read_proc

_PSS: Final = re.compile(rb"^Pss: +([0-9]+) kB", re.MULTILINE)


class Memory(NamedTuple):
    """The memory of some processes. Both sizes are equal unless a process could not be measured.

    Attributes:
        size_bytes: an estimate, which may count the pages that forked processes share repeatedly.
        least_bytes: the size that they certainly have.
    """

    size_bytes: int
    least_bytes: int


def measure_memory(family: Iterable[ProcessStat], *, is_quick: bool = False) -> Memory:
    """Return the resident memory of some processes, in which shared pages count once.

    This is the sum of their proportional set sizes. To compute one, the kernel walks the process's
    page tables, so call this function in a thread. It needs the permission to trace the process.

    Args:
        is_quick: only estimate the size, as without that permission.
    """
    measured = 0
    anonymous = [0]
    mapped = [0]
    for process in family:
        if not is_quick and (pss := _PSS.search(read_proc(process.pid, "smaps_rollup"))):
            measured += int(pss[1]) * 1024
        elif pages := read_proc(process.pid, "statm").split():
            resident, shared = (int(each) * os.sysconf("SC_PAGE_SIZE") for each in pages[1:3])
            anonymous.append(resident - shared)
            mapped.append(shared)
    return Memory(
        size_bytes=measured + sum(anonymous) + max(mapped),
        least_bytes=max(measured, max(anonymous) + max(mapped)),
    )
