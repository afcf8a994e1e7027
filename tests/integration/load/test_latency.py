"""supervisord acts on its deadlines on time, not at its next one-second poll.

The limits are far above the time that is needed, and far below that of Supervisor alone.
"""

from __future__ import annotations

import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, wait_for, wait_program
from tests.support.live.probe import Probe

STARTING = ProcessState.STARTING
RUNNING = ProcessState.RUNNING
BACKOFF = ProcessState.BACKOFF
STOPPING = ProcessState.STOPPING
STOPPED = ProcessState.STOPPED

#: For eight tries together, of which each would be late by half a second on average.
LATE_MAX_S = 2.0
#: Supervisor reads the clock just before it changes the state, and a busy machine may delay it
#: between the two steps.
DATE_ERROR_S = 0.1


def from_to_s(probe: Probe, name: str, first: ProcessState, then: ProcessState) -> float:
    """Return the time between two states of a process, in s."""
    began_ns, ended_ns = (
        probe.inputs.wait("ProcessChanged", name=name, state=state)["wall_ns"]
        for state in (first, then)
    )
    return float(ended_ns - began_ns) / 1e9


def test_start_is_reported_before_supervisord_forks_the_next_process(
    host: LiveHost, probe: Probe
) -> None:
    pipe = host.directory / "pipe"
    os.mkfifo(pipe)  # as a log file, it blocks the second start until it has a reader
    host.write(
        f"""
        [group:pair]
        programs = first, second
        [program:first]
        command = sleep 1000
        autostart = false
        priority = 1
        [program:second]
        command = sleep 1000
        autostart = false
        stdout_logfile = {pipe}
        stdout_logfile_maxbytes = 0
        """
    )
    host.start()
    with ThreadPoolExecutor() as pool:
        started = pool.submit(host.rpc().supervisor.startProcessGroup, "pair", False)
        try:
            probe.inputs.wait("ProcessChanged", name="first", state=STARTING)
            assert not started.done()
        finally:
            with pipe.open("r+b", buffering=0):
                started.result()


def test_running_is_reported_right_after_startsecs(host: LiveHost, probe: Probe) -> None:
    names = [f"sleeper_{number}" for number in range(8)]
    host.write(
        """
        [program:sleeper]
        process_name = %(program_name)s_%(process_num)d
        numprocs = 8
        command = sleep 1000
        startsecs = 1
        autostart = false
        """
    )
    host.start()
    for count, name in enumerate(names, 1):
        # each begins at another time within the second
        host.rpc().supervisor.startProcess(f"sleeper:{name}", False)
        probe.inputs.wait("ProcessChanged", count, group="sleeper", state=STARTING)
    late_s = [from_to_s(probe, name, STARTING, RUNNING) - 1 for name in names]
    assert min(late_s) >= -DATE_ERROR_S
    assert sum(late_s) < LATE_MAX_S


def test_a_failed_start_is_tried_again_right_after_its_delay(host: LiveHost, probe: Probe) -> None:
    host.write(
        """
        [program:loser]
        process_name = %(program_name)s_%(process_num)d
        numprocs = 9
        command = sh -c 'sleep 0.%(process_num)d; exit 7'
        startsecs = 60
        startretries = 1
        autostart = false
        """
    )
    host.start()
    host.rpc().supervisor.stopProcess("supvisors")  # its heartbeats would wake the loop
    host.rpc().supervisor.startProcessGroup("loser", False)
    wait_for(lambda: host.log().count("gave up: loser_") == 9, "all fail twice")
    host.rpc().supervisor.startProcess("supvisors")
    late_s = 0.0
    for number in range(9):
        probe.inputs.wait("ProcessChanged", name=f"loser_{number}", state=ProcessState.FATAL)
        of_it = probe.inputs.lines("ProcessChanged", name=f"loser_{number}")
        _starting, backoff, again, *_ = of_it
        assert (backoff["state"], again["state"]) == (BACKOFF, STARTING)
        late_s += (again["wall_ns"] - backoff["wall_ns"]) / 1e9 - 1
    assert late_s < LATE_MAX_S


def test_a_process_that_does_not_stop_is_killed_right_after_stopwaitsecs(
    host: LiveHost, probe: Probe
) -> None:
    host.write(
        """
        [program:stubborn]
        process_name = %(program_name)s_%(process_num)d
        numprocs = 8
        command = sh -c "trap '' TERM; sleep 0.%(process_num)d; echo ready; sleep 1000"
        startsecs = 0
        stopwaitsecs = 1
        killasgroup = true
        """
    )
    host.start()
    names = [f"stubborn_{number}" for number in range(8)]
    for name in names:
        host.wait_output("stubborn:" + name, "ready")
        host.rpc().supervisor.stopProcess("stubborn:" + name, False)
    late_s = [from_to_s(probe, name, STOPPING, STOPPED) - 1 for name in names]
    assert min(late_s) >= -DATE_ERROR_S
    assert sum(late_s) < LATE_MAX_S


def test_autorestart_follows_an_exit_without_delay(host: LiveHost) -> None:
    # Nothing else may wake the loop: no agent, no call, and no pipe that closes with the program.
    host.write(
        """
        [program:sleeper]
        command = sh -c "exec sleep 1000 >/dev/null 2>&1"
        startsecs = 0
        autorestart = true
        """
    )
    host.start()
    host.rpc().supervisor.stopProcess("supvisors")
    host.wait_executed()

    def last_pid(count: int) -> int:
        """Return the pid of the run after so many restarts, by supervisord's log."""
        pattern = r"spawned: 'sleeper' with pid (\d+)"
        wait_for(lambda: len(re.findall(pattern, host.log())) > count, "it is started again")
        return int(re.findall(pattern, host.log())[-1])

    began_s = time.monotonic()
    for count in range(8):
        pid = last_pid(count)
        wait_program(pid, "sleep")
        os.kill(pid, signal.SIGKILL)
    last_pid(8)
    assert time.monotonic() - began_s < 5, "each of eight would take a second or two"
