"""All hosts and clients match the supervisords after many random starts, stops and crashes."""

from __future__ import annotations

import os
import random
import signal
import sys
import threading
import time
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live import eventlog
from tests.support.live.cluster import LONG, LiveCluster, cluster
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow

SEED = 20
TOTAL = 2000 if LONG else 800
PROGRAMS = 8
#: Per host; the three together come to a hundred in a second.
RATE_HZ = 40.0

CONFIGURATION = f"""
[program:quick]
command = sleep 1000
process_name = %(process_num)d
numprocs = {PROGRAMS}
autostart = false
autorestart = false
startsecs = 0
stopwaitsecs = 1
stdout_logfile = NONE
stderr_logfile = NONE

[eventlistener:witness]
command = {sys.executable} {eventlog.__file__} %(here)s/events
events = PROCESS_STATE
buffer_size = 100000
stderr_logfile = %(here)s/witness.err
"""


class RandomActions(threading.Thread):
    """Starts, stops and kills the programs of one host, at random."""

    def __init__(self, hosts: LiveCluster, name: str, count: int) -> None:
        super().__init__()
        self._host = hosts.by_name[name]
        self._random = random.Random(f"{SEED} {name}")
        self._count = count
        self.done: list[str] = []
        self.error: Exception | None = None

    def run(self) -> None:
        supervisor = self._host.rpc().supervisor
        due = time.monotonic()
        try:
            while len(self.done) < self._count:
                self._act(supervisor, f"quick:{self._random.randrange(PROGRAMS)}")
                due += 1 / RATE_HZ
                threading.Event().wait(max(0.0, due - time.monotonic()))
        except Exception as error:  # noqa: BLE001  it is raised by the test
            self.error = error

    def _act(self, supervisor: Any, namespec: str) -> None:
        info = supervisor.getProcessInfo(namespec)
        if info["statename"] == "STOPPING":
            return
        if info["statename"] != "RUNNING":
            supervisor.startProcess(namespec, False)
            self.done.append("start")
        elif self._random.random() < 0.5:
            try:
                supervisor.stopProcess(namespec, False)
            except Fault:  # it was killed before, and has ended meanwhile
                return
            self.done.append("stop")
        else:
            try:
                os.kill(info["pid"], signal.SIGKILL)
            except ProcessLookupError:  # the same
                return
            self.done.append("crash")


def logged_by_listener(hosts: LiveCluster, name: str) -> list[tuple[str, str]]:
    """Return the name and state of every event that a host's event listener logged."""
    lines = [
        line.split() for line in (hosts.by_name[name].directory / "events").read_text().splitlines()
    ]
    return [(process, state) for group, process, state in lines if group == "quick"]


def received_by(hosts: LiveCluster, observer: str, name: str) -> list[tuple[str, str]]:
    """Return the name and state of a host's events that the client of `observer` received."""
    return [
        (body["name"], ProcessState(body["state"]).name)
        for body in hosts.received[observer].bodies("event", group="quick", address=name)
    ]


@pytest.mark.long("live-long")
@pytest.mark.saturates
def test_clients_match_supervisord_after_random_starts_stops_and_crashes(tmp_path: Path) -> None:
    with cluster(tmp_path, programs=CONFIGURATION) as hosts:
        hosts.start()
        for name in hosts.names:
            hosts.by_name[name].wait_state("witness", "RUNNING")
        workers = [RandomActions(hosts, name, TOTAL // 3 + 1) for name in hosts.names]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
            if worker.error is not None:
                raise worker.error
        done = [what for worker in workers for what in worker.done]
        counts = {what: done.count(what) for what in ("start", "stop", "crash")}
        print(counts)
        assert len(done) >= TOTAL
        assert min(counts.values()) > TOTAL / 10

        wait_for(lambda: not _unsettled(hosts), hosts.logs)
        hosts.wait_consistent()
        for name in hosts.names:
            for observer in hosts.names:
                _wait_same(hosts, observer, name)
        wait_for(
            lambda: not any(hosts.status(name)["warnings"] for name in hosts.names), hosts.logs, 100
        )


def _wait_same(hosts: LiveCluster, observer: str, name: str) -> None:
    """Wait until a client's events match a host's listener log. Either may lag behind."""
    wait_for(
        lambda: received_by(hosts, observer, name) == logged_by_listener(hosts, name),
        lambda: (
            f"{observer}: {received_by(hosts, observer, name)}\n"
            f"{name}: {logged_by_listener(hosts, name)}"
        ),
    )


def _unsettled(hosts: LiveCluster) -> list[str]:
    """Return the processes that are between two states."""
    return [
        f"{name}: {namespec}"
        for name in hosts.names
        for namespec, state in hosts.by_name[name].states().items()
        if state in ("STARTING", "STOPPING")
    ]
