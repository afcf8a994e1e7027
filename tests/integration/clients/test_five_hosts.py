"""Five hosts whose programs keep restarting, while each agent is killed or stopped in turn.

The events that clients receive, together with those reported as lost, must match what the
supervisords did, by source and number. An event listener in each supervisord records the reference
independently of Supvisors.
"""

from __future__ import annotations

import itertools
import os
import signal
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from supvisors.domain.model import ProcessState
from tests.support.client.followers import Follower, FollowerLog, Followers
from tests.support.client.languages import commands_of_all, wait_for_events
from tests.support.live import eventlog
from tests.support.live.cluster import QUICK, LiveCluster, cluster
from tests.support.live.harness import wait_for
from tests.support.runner.scale import SOAK_SCALE

pytestmark = pytest.mark.needs("java", "cpp")

NAMES: Final = ("alpha", "beta", "gamma", "delta", "epsilon")
ROUNDS: Final = 5 * SOAK_SCALE
#: The programs per host that restart continuously. Four give 200 events/s across all hosts.
FLIPS: Final = 4
#: The number of events that each client receives between two agent restarts.
EVENTS: Final = 40

PROGRAMS: Final = f"""
[program:flip]
command = sleep 0.2
process_name = %(process_num)d
numprocs = {FLIPS}
autostart = false
autorestart = true
startsecs = 0
stdout_logfile = NONE
stderr_logfile = NONE

[eventlistener:witness]
command = {sys.executable} {eventlog.__file__} %(here)s/events
events = PROCESS_STATE
buffer_size = 100000
stderr_logfile = %(here)s/witness.err
"""


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    options = f"{QUICK}\nstate_dir = %(here)s/state"
    with cluster(tmp_path, names=NAMES, options=options, programs=PROGRAMS) as hosts:
        hosts.start()
        yield hosts
        for name, host in hosts.by_name.items():  # pytest shows it after a failure
            print(f"--- {name}", host.info("supvisors"), host.agent_log()[-3000:], sep="\n")


@pytest.fixture
def followers(hosts: LiveCluster, tmp_path: Path) -> Iterator[Followers]:
    """One client for each agent, in alternating languages."""
    languages = itertools.cycle(commands_of_all().items())
    made = []
    for (language, command), name in zip(languages, NAMES, strict=False):
        directory = tmp_path / f"{name}-client"
        directory.mkdir()
        port = hosts.by_name[name].event_port
        made.append(Follower(f"{name}-{language}", command, port, directory))
    followers = Followers(made)
    try:
        followers.start()
        yield followers
    finally:
        followers.kill()


def happened(hosts: LiveCluster, name: str) -> list[tuple[str, str]]:
    """Return process and state of every event of the programs of a host, by its supervisord."""
    lines = (hosts.by_name[name].directory / "events").read_text().splitlines()
    events = (line.split() for line in lines)
    return [(f"{group}:{process}", state) for group, process, state in events if group == "flip"]


def wrong(hosts: LiveCluster, received: FollowerLog) -> list[str]:
    """Return the errors in the events that a client received, by host."""
    held: dict[str, list[tuple[int, str, str]]] = defaultdict(list)
    for (address, _, number), name, code in zip(
        received.ids, received.names, received.codes, strict=True
    ):
        held[address].append((number, name, ProcessState(code).name))
    faults = []
    for address in NAMES:
        numbers = [number for number, *_ in held[address]]
        missed = [number for name, _, number in received.missed if name == address]
        known = sorted(numbers + missed)
        contiguous = list(range(known[0], known[-1] + 1)) if known else []
        if known != contiguous or numbers != sorted(numbers):
            faults.append(f"{address}: holes, doubles or another order: {known}")
        flips = [(name, state) for _, name, state in held[address] if name.startswith("flip:")]
        truth = happened(hosts, address)
        if flips != truth and not missed:
            faults.append(f"{address}: {len(flips)} events, and there were {len(truth)}")
        if len(flips) + len(missed) < len(truth):
            faults.append(f"{address}: {len(flips)} and {len(missed)} missed of {len(truth)}")
    return faults


def replace_agent(hosts: LiveCluster, name: str, is_killed: bool) -> None:
    """Kill or stop an agent, which is then replaced."""
    host = hosts.by_name[name]
    if is_killed:
        os.kill(wait_for(host.agent_pid, hosts.logs), signal.SIGKILL)
    else:
        supervisor = host.rpc().supervisor
        supervisor.stopProcess("supvisors")
        supervisor.startProcess("supvisors", False)


def is_still(hosts: LiveCluster) -> bool:
    """Stop all programs. One that is between two runs continues, and the next call stops it."""
    for host in hosts.by_name.values():
        host.ctl("stop", "flip:*")
    states = [host.states() for host in hosts.by_name.values()]
    return all(each[f"flip:{number}"] == "STOPPED" for each in states for number in range(FLIPS))


@pytest.mark.timeout(ROUNDS * 200)
@pytest.mark.long("soak")
@pytest.mark.saturates
def test_clients_receive_or_report_as_missed_every_event_across_agent_restarts(
    hosts: LiveCluster, followers: Followers
) -> None:
    for host in hosts.by_name.values():
        host.ctl("start", "flip:*")
    for number, name in itertools.product(range(ROUNDS), NAMES):
        wait_for_events(followers, EVENTS)
        replace_agent(hosts, name, is_killed=(number + NAMES.index(name)) % 2 == 0)
    wait_for_events(followers, EVENTS)
    wait_for(lambda: is_still(hosts), hosts.logs)

    def faults() -> str:
        return "\n".join(
            f"{follower.name}: {fault}"
            for follower in followers.each
            for fault in wrong(hosts, follower.received)
        )

    followers.wait(lambda: not faults(), "each event is received or reported as missed")
    print(followers.summary())
    print({follower.name: len(follower.received.missed) for follower in followers.each}, "missed")
