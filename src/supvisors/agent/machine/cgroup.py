"""The memory and CPU limits that control groups (version 1 or 2) set for this process.

A limit applies to a cgroup and all its descendants. The effective limit is therefore the tightest
one between the process's own cgroup and the root, and usage is read from the cgroup that sets it.
A file that is missing or unreadable counts as no limit.
"""

from __future__ import annotations

import re
from pathlib import Path, PurePosixPath
from typing import NamedTuple


class MemoryLimit(NamedTuple):
    """A memory limit. `used_bytes` excludes inactive file cache, which the kernel can reclaim."""

    used_bytes: int
    limit_bytes: int


class CpuLimit(NamedTuple):
    """A CPU limit in processors, and the CPU time that the limited cgroup has used so far."""

    used_s: float
    processors: float


def memory_limit(proc: str, host_bytes: int) -> MemoryLimit | None:
    """Return the memory limit of this process, or None if there is none below `host_bytes`.

    Args:
        proc: the mount point of the proc file system.
    """
    tightest = None
    for directory in _directories(proc, "memory").values():
        stat = _counters(directory / "memory.stat")
        # In version 1, the statistics include the limits of ancestors that a container cannot see.
        limit = (
            _number(directory / "memory.max")
            or stat.get("hierarchical_memory_limit")
            or _number(directory / "memory.limit_in_bytes")
        )
        used = _number(directory / "memory.current") or _number(directory / "memory.usage_in_bytes")
        if limit and used and limit < (tightest.limit_bytes if tightest else host_bytes):
            cache = stat.get("total_inactive_file", stat.get("inactive_file", 0))
            tightest = MemoryLimit(max(0, used - cache), limit)
    return tightest


def cpu_limit(proc: str, host_processors: int) -> CpuLimit | None:
    """Return the CPU quota or cpuset of this process, or None if it may use the whole host.

    Args:
        proc: the mount point of the proc file system.
    """
    limits = [(_quota(path), name) for name, path in _directories(proc, "cpu").items()]
    limits += [(_cpuset_size(path), name) for name, path in _directories(proc, "cpuset").items()]
    limits = [(processors, name) for processors, name in limits if 0 < processors < host_processors]
    accounts = _directories(proc, "cpuacct")
    if not limits or not accounts:
        return None
    processors, name = min(limits)
    # Version 1 accounts CPU time in a hierarchy of its own, which may have other cgroups.
    directory = accounts.get(name, accounts[max(accounts)])
    used_ns = _number(directory / "cpuacct.usage")
    used_ns = used_ns or 1000 * _counters(directory / "cpu.stat").get("usage_usec", 0)
    return CpuLimit(used_ns / 1e9, processors) if used_ns else None


def _directories(proc: str, controller: str) -> dict[PurePosixPath, Path]:
    """Return the directories of our cgroup and its visible ancestors by name, outermost first."""
    memberships = {
        each: PurePosixPath(path)
        for controllers, path in re.findall(r"(?m)^\d+:(.*?):(.*)$", _text(f"{proc}/self/cgroup"))
        for each in controllers.split(",")
    }

    is_version_1 = controller in memberships
    own = memberships.get(controller if is_version_1 else "")
    if own is None or ".." in own.parts:  # the cgroup is outside of our cgroup namespace
        return {}

    mounts = re.findall(
        r"(?m)^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$", _text(f"{proc}/self/mountinfo")
    )

    found = {}
    for escaped_root, mount_point, kind, options in mounts:
        has_controller = controller in options.split(",") if is_version_1 else kind == "cgroup2"
        if has_controller:
            root = _unescape(escaped_root)
            for name in (own, *own.parents):
                if name.is_relative_to(root):
                    found[name] = Path(_unescape(mount_point), name.relative_to(root))
    return dict(sorted(found.items()))


def _quota(directory: Path) -> float:
    """Return the CPU quota in processors, or 0 if there is none."""
    quota_us, _, period_us = _text(directory / "cpu.max").partition(" ")
    quota_us = quota_us or _text(directory / "cpu.cfs_quota_us")
    period_us = period_us or _text(directory / "cpu.cfs_period_us")
    return int(quota_us) / int(period_us) if quota_us.isdigit() and period_us.isdigit() else 0


def _cpuset_size(directory: Path) -> float:
    """Return the number of processors in a list such as `0-3,8`, or 0 if there is no list."""
    cpus = _text(directory / "cpuset.cpus.effective") or _text(directory / "cpuset.effective_cpus")
    ranges = re.findall(r"(\d+)(?:-(\d+))?", cpus)
    return sum(int(last or first) - int(first) + 1 for first, last in ranges)


def _unescape(path: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), path)


def _counters(path: Path) -> dict[str, int]:
    return {name: int(value) for name, value in re.findall(r"(?m)^(\w+) (\d+)$", _text(path))}


def _number(path: Path) -> int:
    text = _text(path)
    return int(text) if text.isdigit() else 0


def _text(path: str | Path) -> str:
    try:
        return Path(path).read_text(errors="surrogateescape").strip()
    except OSError:
        return ""
