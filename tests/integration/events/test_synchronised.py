"""No event is lost or duplicated when agent, client and supervisord are killed during bursts.

The client saves each event with its cursor and resumes from there. Its events are compared with the
journal, and the journal is compared with supervisord's log of process starts.
"""

from __future__ import annotations

import json
import os
import random
import re
import signal
import sqlite3
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from supvisors.domain.model import SKIPPED_EVENT, ProcessState
from tests.support.live.harness import LiveHost, wait_for
from tests.support.runner.scale import SOAK_SCALE
from tests.support.soak.processes import Id, Reader

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600 * (1 + SOAK_SCALE)),
    pytest.mark.also_in("soak"),
]

#: How often all processes are killed and restarted, for each kind of client.
RUNS = 6 * SOAK_SCALE or 2
#: Events between one kill and the next, at the most.
EVENTS_MAX = 60
#: Starts of one process that a kill of supervisord may cut off: 0.1 s each.
CUT_MAX = 3
PROGRAMS = """
    [program:flip]
    command = sleep 0.1
    process_name = %(process_num)d
    numprocs = 10
    autostart = false
    autorestart = true
    startsecs = 0
    stdout_logfile = NONE
    stderr_logfile = NONE
    """
SUPVISORS = """
    address_list = alpha
    event_port = {port}
    state_dir = %(here)s/state
    """


class KillScenario:
    """A host and a client, with the faults to inject and the checks."""

    def __init__(self, host: LiveHost, reader: Reader, seed: int) -> None:
        self.host = host
        self.reader = reader
        self.chance = random.Random(seed)

    def start(self) -> None:
        self.host.start()
        self.host.rpc().supervisor.startProcessGroup("flip", False)

    def receive(self) -> None:
        """Wait until the client has received a random number of further events."""
        reported = self.reader.saved
        count = len(reported.ids) + self.chance.randint(1, EVENTS_MAX)
        self.reader.wait(lambda: len(reported.ids) >= count, "the client receives events")

    def happen(self) -> None:
        """Wait until the journal has a random number of further events."""
        count = self.last() + self.chance.randint(1, EVENTS_MAX)
        wait_for(lambda: self.last() >= count, "the journal grows")

    def kill_agent(self) -> None:
        os.kill(wait_for(self.host.agent_pid, self.host.log), signal.SIGKILL)

    def kill_client(self) -> None:
        self.reader.kill()

    def journal(self) -> list[dict[str, Any]]:
        """Every event that was published, in order."""
        with closing(sqlite3.connect(self.host.directory / "state/journal/events.db")) as database:
            rows = database.execute("SELECT record FROM event ORDER BY seq").fetchall()
        return [json.loads(record) for (record,) in rows]

    def last(self) -> int:
        """Number of the last event that is on disk."""
        with closing(sqlite3.connect(self.host.directory / "state/journal/events.db")) as database:
            return int(database.execute("SELECT max(seq) FROM event").fetchone()[0])

    def published(self) -> list[Id]:
        return [(record["id"][0], record["id"][1], record["id"][2]) for record in self.journal()]

    def starts(self) -> tuple[Counter[str], Counter[str]]:
        """How often each process was started: by supervisord's log, and by the journal."""
        reported = Counter(re.findall(r"spawned: '(\d+)' with pid", self.host.log()))
        bodies = [record["body"] for record in self.journal()]
        starts = (body["name"] for body in bodies if body["state"] == ProcessState.STARTING)
        return reported, Counter(name for name in starts if name in reported)

    def catch_up(self) -> None:
        """Wait until the agent has journaled all starts. Unread records die with supervisord."""
        reported = self.starts()[0].total()
        wait_for(lambda: self.starts()[1].total() >= reported, "the agent catches up", every_s=0.2)

    def run(self, is_hard: bool) -> None:
        """Start everything, kill the agent and the client during the burst, and stop again.

        Args:
            is_hard: kill supervisord too, instead of shutting it down.
        """
        self.start()
        self.reader.start()
        self.receive()
        self.kill_agent()
        self.receive()
        self.kill_client()
        self.happen()
        self.kill_agent()
        self.reader.start()
        self.receive()
        if is_hard:
            self.catch_up()
            self.host.kill()
        else:
            self.host.stop_restarting_group("flip")
            self.check_state()
        self.kill_client()
        if not is_hard:
            assert self.host.stop() == 0
        wait_for(lambda: not self.host.processes(), "all have ended")

    def check_state(self) -> None:
        """Wait until the client's process states match supervisord's."""

        def differences() -> list[tuple[str, str]]:
            return sorted(self.host.states().items() ^ self.reader.states().items())

        wait_for(lambda: not differences(), lambda: f"its state is the right one: {differences()}")

    def check_events(self) -> None:
        """Check that the client has exactly the events published since it first joined."""
        reported = self.reader.saved
        published = self.published()
        assert reported.gaps == []
        assert reported.ids == published[published.index(reported.ids[0]) :]
        for boot in {boot for _, boot, _ in published}:
            numbers = [number for _, its, number in published if its == boot]
            missing = set(range(1, numbers[-1] + 1)) - set(numbers)
            assert missing <= {SKIPPED_EVENT}


@pytest.fixture(params=["stream", pytest.param("thread", marks=pytest.mark.long("soak"))])
def scenario(
    request: pytest.FixtureRequest, host: LiveHost, tmp_path: Path
) -> Iterator[KillScenario]:
    host.write(PROGRAMS, SUPVISORS.format(port=host.event_port))
    reader = Reader(request.param, host.event_port, tmp_path / "reader")
    try:
        yield KillScenario(host, reader, len(request.param))
    finally:
        reader.kill()


def test_client_misses_no_event_when_processes_are_killed_during_bursts(
    scenario: KillScenario,
) -> None:
    for run in range(RUNS):
        scenario.run(is_hard=bool(run % 2))
    scenario.start()
    scenario.reader.start()
    scenario.receive()
    scenario.host.stop_restarting_group("flip")
    scenario.host.wait_state("supvisors", "RUNNING")  # else that event is still to come
    scenario.check_state()
    reported = scenario.reader.saved
    scenario.reader.wait(
        lambda: reported.ids[-1] == scenario.published()[-1], "it has the last one"
    )
    scenario.check_events()
    check_log(scenario)
    print(f"{RUNS} runs, {len(reported.ids)} events")


def check_log(scenario: KillScenario) -> None:
    """Check that the journal has every start in supervisord's log, except those lost in a kill."""
    reported, starts = scenario.starts()
    for name, count in reported.items():
        assert 0 <= count - starts[name] <= RUNS // 2 * CUT_MAX, name
