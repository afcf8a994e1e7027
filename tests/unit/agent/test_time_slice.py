"""The short scheduler time slice, as the kernel reports it."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import os, sys, threading
from supvisors.agent.machine.time_slice import shorten_time_slice
os.nice(3)
before = os.getpriority(os.PRIO_PROCESS, 0)
if sys.argv[1] == "batch":
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
print(shorten_time_slice(), os.getpriority(os.PRIO_PROCESS, 0) - before, os.sched_getscheduler(0))
threading.Thread(target=lambda: print(open("/proc/thread-self/sched").read())).start()
"""
SCHED = Path("/proc/self/sched")

pytestmark = pytest.mark.needs("time-slices")


def run(policy: str) -> tuple[list[str], int]:
    command = [sys.executable, "-c", PROGRAM, policy]
    first, *lines = subprocess.check_output(command, text=True, timeout=120).splitlines()
    (slice_ns,) = (int(line.split()[-1]) for line in lines if line.startswith("se.slice"))
    return first.split(), slice_ns


def test_new_threads_inherit_the_short_scheduler_time_slice_at_the_same_priority() -> None:
    assert run("usual") == (["True", "0", str(os.SCHED_OTHER)], 400_000)


def test_a_custom_scheduling_policy_is_not_changed() -> None:
    output, slice_ns = run("batch")
    assert output == ["False", "0", str(os.SCHED_BATCH)]
    assert slice_ns > 400_000
