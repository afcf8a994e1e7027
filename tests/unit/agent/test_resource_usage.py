"""Statistics of real processes."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from supvisors.agent.checks.probes import MemoryProbe
from supvisors.agent.machine import cgroup
from supvisors.agent.machine import resource_usage as statistics
from supvisors.agent.machine.resource_usage import UsageMeter
from tests.support.live.harness import wait_for
from tests.support.web.harness import running

HUNGRY = "data = b'x' * 50_000_000; print(flush=True); all(iter(lambda: 1, 0))"
PREFORKING = """
import os, signal
data = b"x" * 50_000_000
if all(os.fork() for _ in range(4)):
    print(flush=True)
signal.pause()
"""
UNPRIVILEGED = """
import asyncio, os, sys
from supvisors.agent.checks.probes import MemoryProbe
from supvisors.agent.machine.resource_usage import UsageMeter
os.setuid(65534)
(server,) = UsageMeter().processes({"g:server": int(sys.argv[1])})
print(server["children"], server["memory_bytes"])
for limit_bytes in (40_000_000, 100_000_000):
    print(asyncio.run(MemoryProbe().probe(server["pid"], limit_bytes, 0)))
"""


def test_usage_of_a_program_includes_its_children(tmp_path: Path) -> None:
    meter = UsageMeter()
    with running(
        ["sh", "-c", '"$0" -c "$1" & wait', sys.executable, HUNGRY], tmp_path / "o"
    ) as pid:
        wait_for((tmp_path / "o").read_text)
        pids = {"g:shell": pid, "g:gone": 2**30}
        (shell,) = wait_for(lambda: [each for each in meter.processes(pids) if each["cpu_percent"]])
    assert (shell["namespec"], shell["children"]) == ("g:shell", 1)
    assert shell["cpu_s"] > 0
    assert shell["memory_bytes"] > 50_000_000


@pytest.fixture
def proc(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory of links to /proc, in which a test can replace files. It has no cgroups."""
    proc = tmp_path / "proc"
    link_entries(Path("/proc"), proc)
    for name in ("self", "net"):
        (proc / name).unlink()
        link_entries(Path("/proc", name), proc / name)
    (proc / "self/cgroup").unlink()
    monkeypatch.setattr(psutil, "PROCFS_PATH", str(proc))
    monkeypatch.setattr(statistics, "WINDOW_S", 0.01)
    return proc


def link_entries(source: Path, target: Path) -> None:
    target.mkdir()
    for entry in source.iterdir():
        (target / entry.name).symlink_to(entry)


def write_files(directory: Path, files: dict[str, object]) -> None:
    for name, content in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # never write through a link to the real /proc
        path.write_text(f"{content}\n")


def test_host_statistics_include_memory_cpu_and_disks(proc: Path) -> None:
    host = UsageMeter().host()
    assert f" {host['memory_total_bytes'] // 1024} kB" in (proc / "meminfo").read_text()
    assert 0 <= host["cpu_percent"] <= 100
    assert host["disks"][0]["path"] == "/"


@pytest.fixture(scope="module")
def preforked(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    """The PID of a server that shares 50 MB with four workers."""
    output = tmp_path_factory.mktemp("preforked") / "output"
    with running([sys.executable, "-c", PREFORKING], output) as pid:
        wait_for(output.read_text)
        yield pid


def test_memory_shared_with_workers_counts_once(preforked: int) -> None:
    (server,) = UsageMeter().processes({"g:server": preforked})
    assert server["children"] == 4
    assert 50_000_000 < server["memory_bytes"] < 100_000_000


@pytest.mark.slow
def test_memory_limit_agrees_with_the_statistics(preforked: int) -> None:
    (server,) = UsageMeter().processes({"g:server": preforked})
    size_bytes = server["memory_bytes"]
    assert asyncio.run(MemoryProbe().probe(preforked, size_bytes * 5 // 4, 0)) == ""
    assert "exceeded" in asyncio.run(MemoryProbe().probe(preforked, size_bytes * 3 // 4, 0))


@pytest.mark.slow
@pytest.mark.needs("root")
def test_user_who_may_not_measure_shared_memory_enforces_only_a_certain_excess(
    preforked: int,
) -> None:
    script = [sys.executable, "-c", UNPRIVILEGED, str(preforked)]
    done = subprocess.run(script, capture_output=True, text=True, check=False)
    children, size_bytes, failure = done.stdout.split(maxsplit=2)
    assert (children, int(size_bytes) > 50_000_000, "exceeded" in failure) == ("4", True, True)
    assert "AttemptError: the agent may not read" in done.stderr


@pytest.mark.usefixtures("proc")
def test_cached_memory_sizes_are_used_when_measuring_exceeds_its_time_budget(
    preforked: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    meter = UsageMeter()
    (first,) = meter.processes({"g:server": preforked})
    monkeypatch.setattr(statistics, "PSS_BUDGET_S", -1)
    assert meter.processes({"g:server": preforked})[0]["memory_bytes"] == first["memory_bytes"]
    (estimate,) = UsageMeter().processes({"g:server": preforked})
    assert estimate["memory_bytes"] > 2 * first["memory_bytes"]


@pytest.mark.parametrize("is_empty", [True, False], ids=["empty", "unreadable"])
@pytest.mark.parametrize(
    ("name", "lost"),
    [
        ("stat", {"cpu_percent"}),
        ("meminfo", {"memory_used_bytes", "memory_total_bytes"}),
        ("diskstats", {"disk_read_bytes_per_s", "disk_written_bytes_per_s"}),
        ("net/dev", {"network_received_bytes_per_s", "network_sent_bytes_per_s"}),
        ("filesystems", set()),
    ],
)
def test_a_masked_proc_file_affects_only_its_own_figures(
    proc: Path, name: str, lost: set[str], is_empty: bool
) -> None:
    before = set(UsageMeter().host()["unavailable"])
    (proc / name).unlink()
    (proc / name).symlink_to("/dev/null" if is_empty else "/")
    meter = UsageMeter()
    host = meter.host()
    assert set(host["unavailable"]) == before | lost
    assert host["disks"][0]["path"] == "/"
    assert meter.processes({"g:test": os.getpid()})[0]["memory_bytes"] > 0


CGROUPS: dict[str, tuple[str, str, dict[str, object]]] = {
    "version 2, limited by an ancestor": (
        "0::/pod/app",
        "1 0 0:1 / {root} rw shared:9 - cgroup2 cgroup2 rw",
        {
            "pod/memory.max": 500_000,
            "pod/memory.current": 300_000,
            "pod/memory.stat": "anon 1\ninactive_file 100000",
            "pod/cpu.max": "50000 100000",
            "pod/cpu.stat": "usage_usec 7000000",
            "pod/app/memory.max": "max",
            "pod/app/memory.current": 1000,
            "pod/app/cpu.max": "max 100000",
            "pod/app/cpu.stat": "usage_usec 1",
        },
    ),
    "version 1, in a container that sees only its own cgroup": (
        "4:memory:/docker/1\n2:cpu,cpuacct:/docker/1\n0::/",
        "1 0 0:1 /docker/1 {root}/memory rw - cgroup cgroup rw,memory\n"
        "2 0 0:2 /docker/1 {root}/cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
        "3 0 0:3 / {root}/unified rw - cgroup2 cgroup2 rw",
        {
            "memory/memory.limit_in_bytes": 2**63 - 4096,
            "memory/memory.usage_in_bytes": 300_000,
            "memory/memory.stat": "hierarchical_memory_limit 500000\ntotal_inactive_file 100000",
            "cpu/cpu.cfs_quota_us": 50_000,
            "cpu/cpu.cfs_period_us": 100_000,
            "cpu/cpuacct.usage": 7_000_000_000,
        },
    ),
}


def join_cgroup(proc: Path, membership: str, mounts: str, files: dict[str, object]) -> None:
    root = proc.parent / "cgroup root"
    mountinfo = mounts.format(root=str(root).replace(" ", r"\040"))
    write_files(proc, {"self/cgroup": membership, "self/mountinfo": mountinfo})
    write_files(root, files)


@pytest.mark.parametrize("layout", CGROUPS)
def test_host_figures_respect_cgroup_limits(proc: Path, layout: str) -> None:
    join_cgroup(proc, *CGROUPS[layout])
    host = UsageMeter().host()
    assert (host["memory_used_bytes"], host["memory_total_bytes"]) == (200_000, 500_000)
    assert (host["cpu_count"], host["cpu_percent"]) == (1, 0)
    assert cgroup.cpu_limit(str(proc), 8) == (7, 0.5)


def test_a_cpuset_is_a_limit_only_if_it_is_smaller_than_the_host(proc: Path) -> None:
    files = {
        "cpuset.cpus.effective": "0-2,8",
        "cpu.stat": "usage_usec 1000000",
        "memory.max": 2**60,
        "memory.current": 1,
    }
    join_cgroup(proc, "0::/", "1 0 0:1 / {root} rw - cgroup2 cgroup2 rw", files)
    assert cgroup.cpu_limit(str(proc), 16) == (1, 4)
    assert cgroup.cpu_limit(str(proc), 4) is None
    assert cgroup.memory_limit(str(proc), 2**34) is None
