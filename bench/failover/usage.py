"""The CPU time and memory of a set of processes."""

from __future__ import annotations

import mmap
from array import array
from contextlib import suppress
from pathlib import Path

import psutil

#: The layout of an entry in /proc/PID/pagemap.
ENTRY_BYTES = 8
IS_PRESENT = 1 << 63
FRAME_NUMBER = (1 << 55) - 1


def cpu_s(pids: set[int]) -> float:
    """Return the CPU time of the processes, including their children that have exited."""
    total_s = 0.0
    for pid in pids:
        with suppress(psutil.NoSuchProcess):
            total_s += sum(psutil.Process(pid).cpu_times()[:4])
    return total_s


def memory_mib(pids: set[int]) -> float:
    """Return the total PSS that the processes would have if nothing else ran on the machine.

    The kernel's PSS would favour the system with the most clusters in the benchmark, because they
    share their files. This function counts each physical page of the processes once.
    """
    frames: set[int] = set()
    for pid in pids:
        with suppress(FileNotFoundError, ProcessLookupError):
            frames |= _frames(pid)
    return len(frames) * mmap.PAGESIZE / 2**20


def _frames(pid: int) -> set[int]:
    entries = array("Q")
    with open(f"/proc/{pid}/pagemap", "rb", buffering=0) as pagemap:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, permissions, *_ = line.split()
            if "r" in permissions:
                first, end = (int(each, 16) // mmap.PAGESIZE for each in addresses.split("-"))
                pagemap.seek(first * ENTRY_BYTES)
                entries.frombytes(pagemap.read((end - first) * ENTRY_BYTES))
    return {entry & FRAME_NUMBER for entry in entries if entry & IS_PRESENT}
