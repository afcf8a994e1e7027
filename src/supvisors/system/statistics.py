"""The use of this host and of its processes, by psutil.

Must not touch: the event loop; every call here may block.
Invariants: a rate is measured since the sample before, or over `WINDOW_S` without a recent one.
Tests: tests/system/test_statistics.py.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from typing import Final, Generic, NamedTuple, TypeVar

import psutil

from supvisors.api.results import DiskBody, HostStatistics, ProcessStatistics

#: The shortest time over which a rate is measured, and the longest.
WINDOW_S: Final = 0.5
WINDOW_MAX_S: Final = 15.0

_Counters = TypeVar("_Counters")


class _Usage(NamedTuple):
    parent: int
    cpu_s: float
    memory_bytes: int


class _Window(Generic[_Counters]):
    """Two readings of counters, and the time between them."""

    def __init__(self, read: Callable[[], _Counters]) -> None:
        self._read = read
        self._readings: list[tuple[float, _Counters]] = []

    def measure(self) -> tuple[_Counters, _Counters, float]:
        age_s = time.monotonic() - self._readings[-1][0] if self._readings else float("inf")
        if age_s > WINDOW_MAX_S:
            self._readings = [(time.monotonic(), self._read())]
            time.sleep(WINDOW_S)
        if age_s >= WINDOW_S:
            self._readings = [self._readings[-1], (time.monotonic(), self._read())]
        (first_s, before), (last_s, after) = self._readings
        return before, after, last_s - first_s


class UsageMeter:
    """Measures on request, in one thread at a time."""

    def __init__(self) -> None:
        self._host = _Window(_host_counters)
        self._processes = _Window(_process_counters)

    def host(self) -> HostStatistics:
        """Return the use of this host. Loopback does not count as network."""
        before, after, window_s = self._host.measure()
        busy, idle, read, written, received, sent = (
            max(0.0, new - old) / window_s for old, new in zip(before, after, strict=True)
        )
        memory = psutil.virtual_memory()
        return HostStatistics(
            date_ms=time.time_ns() // 1_000_000,
            cpu_count=os.cpu_count() or 1,
            cpu_percent=round(100 * busy / (busy + idle or 1), 1),
            memory_used_bytes=memory.total - memory.available,
            memory_total_bytes=memory.total,
            load=[round(each, 2) for each in os.getloadavg()],
            disks=list(_disks()),
            disk_read_bytes_per_s=round(read),
            disk_written_bytes_per_s=round(written),
            network_received_bytes_per_s=round(received),
            network_sent_bytes_per_s=round(sent),
        )

    def processes(self, pids: Mapping[str, int]) -> list[ProcessStatistics]:
        """Return the use of processes with their descendants; one that has ended is left out.

        Args:
            pids: by namespec.
        """
        before, after, window_s = self._processes.measure()
        old, new = _families(before, pids), _families(after, pids)
        return [
            ProcessStatistics(
                date_ms=time.time_ns() // 1_000_000,
                namespec=name,
                pid=pids[name],
                children=len(family) - 1,
                cpu_percent=round(100 * max(0, _cpu_s(family) - _cpu_s(old[name])) / window_s, 1),
                memory_bytes=sum(each.memory_bytes for each in family),
            )
            for name, family in sorted(new.items())
            if family
        ]


def _host_counters() -> tuple[float, ...]:
    cpu, disks = psutil.cpu_times(), psutil.disk_io_counters()
    cards = [card for name, card in psutil.net_io_counters(pernic=True).items() if name != "lo"]
    return (
        cpu.user + cpu.nice + cpu.system + cpu.irq + cpu.softirq + cpu.steal,
        cpu.idle + cpu.iowait,
        disks.read_bytes if disks else 0,
        disks.write_bytes if disks else 0,
        sum(card.bytes_recv for card in cards),
        sum(card.bytes_sent for card in cards),
    )


def _disks() -> Iterator[DiskBody]:
    mounts = (each for each in psutil.disk_partitions() if each.fstype != "squashfs")
    first_mounts = {each.device: each.mountpoint for each in reversed(list(mounts))}
    for path in sorted({"/", *first_mounts.values()}):
        with contextlib.suppress(PermissionError, FileNotFoundError):  # not ours to see
            usage = psutil.disk_usage(path)
            yield DiskBody(path=path, used_bytes=usage.used, total_bytes=usage.used + usage.free)


def _process_counters() -> dict[int, _Usage]:
    found = {}
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error), process.oneshot():  # it ended, or is hidden
            cpu = process.cpu_times()
            cpu_s = cpu.user + cpu.system + cpu.children_user + cpu.children_system
            found[process.pid] = _Usage(process.ppid(), cpu_s, process.memory_info().rss)
    return found


def _families(table: Mapping[int, _Usage], pids: Mapping[str, int]) -> dict[str, list[_Usage]]:
    children = defaultdict(list)
    for pid, usage in table.items():
        children[usage.parent].append(pid)
    families: dict[str, list[_Usage]] = {name: [] for name in pids}
    for name, root in pids.items():
        waiting = [root] if root in table else []
        while waiting:
            pid = waiting.pop()
            families[name].append(table[pid])
            waiting += children.pop(pid, [])
    return families


def _cpu_s(family: list[_Usage]) -> float:
    return sum(each.cpu_s for each in family)
