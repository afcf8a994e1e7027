"""The process monitor sees when and how each process exits."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.stress.chaos import program
from tests.stress.chaos.processes import Exit, ProcessMonitor
from tests.support.live.harness import wait_for


@pytest.mark.parametrize(
    ("number", "expected"), [(signal.SIGTERM, Exit.TERMINATED), (signal.SIGKILL, Exit.KILLED)]
)
def test_the_exit_of_a_signalled_process_is_recorded(
    tmp_path: Path, number: signal.Signals, expected: Exit
) -> None:
    before_s = time.monotonic()
    with ProcessMonitor({"alpha": tmp_path}) as monitor:
        child = subprocess.Popen([sys.executable, program.__file__, tmp_path, "shop:api", "0"])
        wait_for(monitor.alive, "the process starts")
        child.send_signal(number)
        wait_for(lambda: not monitor.alive(), "the process exits")
        child.wait()
        (process,) = monitor.processes()
    assert (process.host, process.program, process.pid) == ("alpha", "shop:api", child.pid)
    assert before_s < process.start_s < process.end_s < time.monotonic()
    assert process.exit is expected


def test_a_job_that_exits_before_the_monitor_starts_is_recorded(tmp_path: Path) -> None:
    command = [sys.executable, program.__file__, str(tmp_path), "batch:report", "0.01", "--more"]
    subprocess.run(command, check=True)
    with ProcessMonitor({"alpha": tmp_path}) as monitor:
        (process,) = monitor.processes()
    assert (process.exit, process.arguments) == (Exit.COMPLETED, ("--more",))
