"""Measures the resource usage of this host and its processes.

Rates are measured since the previous sample, or over `WINDOW_S` if there is no recent sample.
"""

from __future__ import annotations

import contextlib
import math
import os
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Final, Generic, NamedTuple, TypeVar

import psutil

from supvisors.agent.machine import cgroup
from supvisors.api.results import DiskBody, HostStatistics, ProcessStatistics
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.memory import measure_memory
from supvisors.supervision.process_tree import ProcessStat, ProcessTree

#: The shortest time over which a rate is measured, and the longest.
WINDOW_S: Final = 0.5
WINDOW_MAX_S: Final = 15.0
#: The time that one sample may spend on proportional set sizes. The kernel walks the page tables
#: for each, so on a large host the remaining processes keep their size from an earlier sample.
PSS_BUDGET_S: Final = 1.5

_Counters = TypeVar("_Counters")
_Value = TypeVar("_Value")
_Pair = tuple[float, float]


class _Size(NamedTuple):
    measured_s: float
    size_bytes: int | None


class _HostCounters(NamedTuple):
    """One reading of the host's CPU, disk and network counters; each is None if unreadable.

    The pairs are busy and idle time, bytes read and written, and bytes received and sent.
    """

    cpu_s: _Pair | None
    cpu_limit: cgroup.CpuLimit | None
    disk_bytes: _Pair | None
    network_bytes: _Pair | None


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
    """Measures the resource usage of the host and its processes. It is not thread-safe."""

    def __init__(self) -> None:
        self._host = _Window(_host_counters)
        self._processes = _Window(ProcessTree)
        self._sizes: dict[int, _Size] = {}

    def host(self) -> HostStatistics:
        """Return the resource usage of this host, or of the cgroup that limits this process.

        Loopback does not count as network. A figure that cannot be read is 0, and its key is
        listed in `unavailable`.
        """
        before, after, window_s = self._host.measure()
        disk = _rates(before.disk_bytes, after.disk_bytes, window_s)
        network = _rates(before.network_bytes, after.network_bytes, window_s)
        memory = _optional(_host_memory)
        load = _optional(os.getloadavg)
        cpu_percent = _cpu_percent(before, after, window_s)

        sources = {
            "cpu_percent": cpu_percent,
            "memory_used_bytes": memory,
            "memory_total_bytes": memory,
            "load": load,
            "disk_read_bytes_per_s": disk,
            "disk_written_bytes_per_s": disk,
            "network_received_bytes_per_s": network,
            "network_sent_bytes_per_s": network,
        }

        used, total = memory or (0, 0)
        read, written = disk or (0, 0)
        received, sent = network or (0, 0)
        limit = after.cpu_limit
        return HostStatistics(
            date_ms=wall_clock_ms(),
            cpu_count=math.ceil(limit.processors) if limit else os.cpu_count() or 1,
            cpu_percent=round(cpu_percent or 0.0, 1),
            memory_used_bytes=used,
            memory_total_bytes=total,
            load=[round(each, 2) for each in load or (0.0, 0.0, 0.0)],
            disks=list(_disks()),
            disk_read_bytes_per_s=round(read),
            disk_written_bytes_per_s=round(written),
            network_received_bytes_per_s=round(received),
            network_sent_bytes_per_s=round(sent),
            unavailable=[key for key, source in sources.items() if source is None],
        )

    def processes(self, pids: Mapping[str, int]) -> list[ProcessStatistics]:
        """Return the usage of each process and its descendants, omitting those that have exited.

        Args:
            pids: namespec -> PID.
        """
        before, after, window_s = self._processes.measure()
        families = {pid: after.family(pid) for pid in pids.values()}
        used_s = {pid: _cpu_s(families[pid]) - _cpu_s(before.family(pid)) for pid in families}
        self._refresh_sizes(families)

        return [
            ProcessStatistics(
                date_ms=wall_clock_ms(),
                namespec=name,
                pid=pid,
                children=len(family) - 1,
                cpu_percent=round(100 * max(0, used_s[pid]) / window_s, 1),
                cpu_s=round(_cpu_s(family), 2),
                memory_bytes=self._sizes[pid].size_bytes
                or measure_memory(family, is_quick=True).size_bytes,
            )
            for name, pid in sorted(pids.items())
            if (family := families[pid])
        ]

    def _refresh_sizes(self, families: Mapping[int, list[ProcessStat]]) -> None:
        """Measure the memory of programs for about `PSS_BUDGET_S`, the oldest figure first."""
        began_s = time.monotonic()
        sizes = {pid: self._sizes.get(pid, _Size(-math.inf, None)) for pid in families}
        for pid in sorted(families, key=lambda pid: sizes[pid].measured_s):
            now_s = time.monotonic()
            if now_s > began_s + PSS_BUDGET_S or sizes[pid].measured_s > began_s - WINDOW_S:
                break
            sizes[pid] = _Size(now_s, measure_memory(families[pid]).size_bytes)
        self._sizes = sizes


def _optional(read: Callable[[], _Value]) -> _Value | None:
    """Return the result of a function that reads /proc, or None if it fails."""
    try:
        return read()
    except Exception:  # noqa: BLE001 - psutil's parsers raise all kinds of errors for a masked file
        return None


def _host_counters() -> _HostCounters:
    return _HostCounters(
        cpu_s=_optional(_cpu_counters),
        cpu_limit=cgroup.cpu_limit(psutil.PROCFS_PATH, os.cpu_count() or 1),
        disk_bytes=_optional(_disk_counters),
        network_bytes=_optional(_network_counters),
    )


def _cpu_counters() -> _Pair:
    cpu = psutil.cpu_times()
    busy_s = cpu.user + cpu.nice + cpu.system + cpu.irq + cpu.softirq + cpu.steal
    return busy_s, cpu.idle + cpu.iowait


def _disk_counters() -> _Pair | None:
    disks = psutil.disk_io_counters()
    return (disks.read_bytes, disks.write_bytes) if disks else None


def _network_counters() -> _Pair | None:
    found = psutil.net_io_counters(pernic=True)
    if not found:  # every host has a loopback interface, so the file is masked
        return None
    interfaces = [interface for name, interface in found.items() if name != "lo"]
    return sum(interface.bytes_recv for interface in interfaces), sum(
        interface.bytes_sent for interface in interfaces
    )


def _rates(before: _Pair | None, after: _Pair | None, window_s: float) -> list[float] | None:
    if before is None or after is None:
        return None
    return [max(0.0, new - old) / window_s for old, new in zip(before, after, strict=True)]


def _cpu_percent(before: _HostCounters, after: _HostCounters, window_s: float) -> float | None:
    if before.cpu_limit and after.cpu_limit:
        used_s = max(0.0, after.cpu_limit.used_s - before.cpu_limit.used_s)
        return min(100.0, 100 * used_s / window_s / after.cpu_limit.processors)
    rates = _rates(before.cpu_s, after.cpu_s, window_s)
    return None if rates is None else 100 * rates[0] / (sum(rates) or 1)


def _host_memory() -> tuple[int, int] | None:
    """Return the used and the total memory in bytes."""
    host = _optional(psutil.virtual_memory)
    # sysconf() needs no /proc, so a limit is still recognised if /proc/meminfo is unreadable.
    host_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    limit = cgroup.memory_limit(psutil.PROCFS_PATH, host_bytes)
    return limit or (None if host is None else (host.total - host.available, host.total))


def _disks() -> Iterator[DiskBody]:
    mounts = [each for each in _optional(psutil.disk_partitions) or () if each.fstype != "squashfs"]
    first_mounts = {each.device: each.mountpoint for each in reversed(mounts)}
    for path in sorted({"/", *first_mounts.values()}):
        with contextlib.suppress(OSError):  # hidden from this user, unmounted or broken
            usage = psutil.disk_usage(path)
            yield DiskBody(path=path, used_bytes=usage.used, total_bytes=usage.used + usage.free)


def _cpu_s(family: list[ProcessStat]) -> float:
    return sum(each.cpu_s for each in family)
