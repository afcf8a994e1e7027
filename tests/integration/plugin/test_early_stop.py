"""A stop takes effect even if it arrives before the new process has called `exec`."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.probe import Probe

#: The kernel decides whether a stop arrives before `exec`. It does so for most of these processes.
PROCESSES = 20


@pytest.mark.parametrize(
    ("options", "stop_signal"),
    [
        ("", signal.SIGTERM),
        ("stopsignal = HUP", signal.SIGHUP),
        ("stopsignal = KILL", signal.SIGKILL),
        ("stopasgroup = true", signal.SIGTERM),
    ],
)
def test_stop_right_after_a_start_does_not_wait_for_stopwaitsecs(
    host: LiveHost, probe: Probe, options: str, stop_signal: int
) -> None:
    host.write(
        f"""
        [program:worker]
        command = sleep 1000
        process_name = p%(process_num)d
        numprocs = {PROCESSES}
        autostart = false
        stopwaitsecs = 1000
        {options}
        """
    )
    host.start()
    names = [f"p{number}" for number in range(PROCESSES)]

    host.rpc().system.multicall(
        [
            {"methodName": f"supervisor.{method}", "params": [f"worker:{name}", False]}
            for name in names
            for method in ("startProcess", "stopProcess")
        ]
    )

    for name in names:
        stopped = probe.inputs.wait("ProcessChanged", name=name, state=ProcessState.STOPPED)
        assert stopped["exit"]["signal"] == stop_signal


def test_no_signal_stays_blocked_in_supervisord_or_its_program(host: LiveHost) -> None:
    host.write("[program:worker]\ncommand = sleep 1000\n")
    host.start()
    worker_pid = host.rpc().supervisor.getProcessInfo("worker")["pid"]

    def blocks_no_signal(pid: int) -> bool:
        return "SigBlk:\t0000000000000000" in Path(f"/proc/{pid}/status").read_text()

    wait_for(lambda: blocks_no_signal(host.pid), "supervisord blocks no signal")
    wait_for(lambda: blocks_no_signal(worker_pid), "the worker blocks no signal")


def test_program_without_a_stop_signal_starts(host: LiveHost, probe: Probe) -> None:
    host.write("[program:worker]\ncommand = sleep 1000\nstopsignal = 0\nstopwaitsecs = 1\n")
    host.start()

    probe.inputs.wait("ProcessChanged", name="worker", state=ProcessState.RUNNING)
