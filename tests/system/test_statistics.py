"""Statistics of real processes."""

from __future__ import annotations

import sys
from pathlib import Path

from supvisors.system.statistics import UsageMeter
from tests.live.harness import wait_for
from tests.web.harness import running

HUNGRY = "data = b'x' * 50_000_000; print(flush=True); all(iter(lambda: 1, 0))"


def test_a_program_counts_with_its_children(tmp_path: Path) -> None:
    meter = UsageMeter()
    with running(
        ["sh", "-c", '"$0" -c "$1" & wait', sys.executable, HUNGRY], tmp_path / "o"
    ) as pid:
        wait_for((tmp_path / "o").read_text)
        pids = {"g:shell": pid, "g:gone": 2**30}
        (shell,) = wait_for(lambda: [each for each in meter.processes(pids) if each["cpu_percent"]])
    assert (shell["namespec"], shell["children"]) == ("g:shell", 1)
    assert shell["memory_bytes"] > 50_000_000


def test_the_host() -> None:
    host = UsageMeter().host()
    assert f" {host['memory_total_bytes'] // 1024} kB" in Path("/proc/meminfo").read_text()
    assert 0 <= host["cpu_percent"] <= 100
    assert host["disks"][0]["path"] == "/"
