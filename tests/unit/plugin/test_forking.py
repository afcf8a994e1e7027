"""Which of supervisord's signal handlers a program's process has between `fork` and `exec`."""

from __future__ import annotations

import subprocess
import sys

import pytest

#: Handles signals as supervisord does, forks, and prints those that the child no longer handles.
PARENT = """
import os, signal, sys
from supvisors.plugin.control.forking import fork_stoppable

names = ["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR2"]
for name in names:
    signal.signal(signal.Signals[name], print)

if fork_stoppable(os.fork, signal.Signals[sys.argv[1]]):
    os.wait()
else:
    print(*(name for name in names if signal.getsignal(signal.Signals[name]) is not print))
"""


def dropped_handlers(stop_signal: str) -> list[str]:
    return subprocess.check_output([sys.executable, "-c", PARENT, stop_signal], text=True).split()


@pytest.mark.parametrize("stop_signal", ["SIGTERM", "SIGINT", "SIGHUP"])
def test_child_drops_only_the_handler_of_its_stop_signal(stop_signal: str) -> None:
    assert dropped_handlers(stop_signal) == [stop_signal]


@pytest.mark.parametrize("stop_signal", ["SIGQUIT", "SIGUSR2"])
def test_child_cannot_dump_supervisords_memory_or_die_of_a_log_rotation(stop_signal: str) -> None:
    assert dropped_handlers(stop_signal) == []
