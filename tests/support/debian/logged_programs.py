"""Programs that log their own start and exit, with the monotonic clock that all hosts share."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from tests.support.debian.hosts import Host
from tests.support.live.harness import wait_for

RUN_LOG = "/var/log/runs"
#: It exits slowly, so that a replacement that does not wait for the exit overlaps with it.
PROGRAM = f"""
import os, signal, sys, time

def log(event):
    with open("{RUN_LOG}", "a") as file:
        print(sys.argv[1], os.getpid(), event, time.monotonic(), file=file)

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
log("start")
signal.sigwait([signal.SIGTERM])
time.sleep(1)
log("exit")
"""
SECTION = "[program:{0}]\ncommand = python3 -IS /srv/program.py {0}\nautostart = false\n"


@dataclass
class Run:
    """One execution of a program, as the program logged it."""

    host: str
    start_s: float
    exit_s: float = math.inf


def logged_runs(hosts: Mapping[str, Host]) -> dict[str, list[Run]]:
    """Return the runs of each program on all hosts, in the order of their starts."""
    runs: dict[str, list[Run]] = {}
    for name, host in hosts.items():
        by_pid = {}
        for line in host.run(f"cat {RUN_LOG}").splitlines():
            program, pid, event, time_s = line.split()
            if event == "start":
                by_pid[pid] = Run(name, float(time_s))
                runs.setdefault(program, []).append(by_pid[pid])
            else:
                by_pid[pid].exit_s = float(time_s)
    return {program: sorted(found, key=lambda run: run.start_s) for program, found in runs.items()}


def duplicated(runs: Mapping[str, list[Run]]) -> list[str]:
    """Return the programs that had two copies at some time."""
    return [
        program
        for program, found in runs.items()
        if any(later.start_s < earlier.exit_s for earlier, later in itertools.pairwise(found))
    ]


def wait_until_running(hosts: Mapping[str, Host], programs: tuple[str, ...]) -> dict[str, str]:
    """Wait until exactly these programs run, and return the host of each."""

    def placement() -> dict[str, str]:
        runs = logged_runs(hosts)
        assert duplicated(runs) == [], runs
        now = {name: run.host for name in runs for run in runs[name] if run.exit_s == math.inf}
        return now if now.keys() == set(programs) else {}

    return wait_for(placement, f"exactly {programs} to run", every_s=0.5)


def install_programs(host: Host, programs: Iterable[str]) -> None:
    """Add programs with these names to the configuration of a host."""
    host.write(RUN_LOG, "")
    host.write("/srv/program.py", PROGRAM)
    host.write("/etc/supervisor/conf.d/programs.conf", "".join(map(SECTION.format, programs)))
