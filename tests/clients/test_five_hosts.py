"""Five hosts whose programs come and go, while each agent is killed or stopped in turn.

What clients of every agent hear, and are told to have missed, is what the supervisords did, by
source and number. A listener inside each supervisord writes down the truth; it knows nothing of us.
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

from supvisors.model import ProcessState
from tests.clients.followers import Follower, Followers, Told
from tests.clients.test_three_live import commands_of_all, have_heard, pytestmark
from tests.live import eventlog
from tests.live.cluster import QUICK, Cluster, cluster
from tests.live.harness import wait_for
from tests.soak.processes import IS_LONG

__all__ = ["pytestmark"]

NAMES: Final = ("alpha", "beta", "gamma", "delta", "epsilon")
ROUNDS: Final = 50 if IS_LONG else 3
#: Programs of each host that come and go; four of them make a flood of 200 events/s of all hosts.
FLIPS: Final = 4 if IS_LONG else 2
#: That each client hears between two troubles.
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
def hosts(tmp_path: Path) -> Iterator[Cluster]:
    options = f"{QUICK}\nstate_dir = %(here)s/state"
    with cluster(tmp_path, names=NAMES, options=options, programs=PROGRAMS) as hosts:
        hosts.start()
        yield hosts
        for name, site in hosts.sites.items():  # pytest shows it after a failure
            print(f"--- {name}", site.info("supvisors"), site.agent_log()[-3000:], sep="\n")


@pytest.fixture
def followers(hosts: Cluster, tmp_path: Path) -> Iterator[Followers]:
    """A client of each agent, each in another language than the one before."""
    languages = itertools.cycle(commands_of_all().items())
    made = []
    for (language, command), name in zip(languages, NAMES, strict=False):
        directory = tmp_path / f"{name}-client"
        directory.mkdir()
        port = hosts.sites[name].event_port
        made.append(Follower(f"{name}-{language}", command, port, directory))
    followers = Followers(made)
    try:
        followers.start()
        yield followers
    finally:
        followers.kill()


def happened(hosts: Cluster, name: str) -> list[tuple[str, str]]:
    """Return process and state of every event of the programs of a host, by its supervisord."""
    lines = (hosts.sites[name].directory / "events").read_text().splitlines()
    events = (line.split() for line in lines)
    return [(f"{group}:{process}", state) for group, process, state in events if group == "flip"]


def wrong(hosts: Cluster, told: Told) -> list[str]:
    """Return what is wrong with what a client was told, for each host with a fault."""
    held: dict[str, list[tuple[int, str, str]]] = defaultdict(list)
    for (address, _, number), name, code in zip(told.ids, told.names, told.codes, strict=True):
        held[address].append((number, name, ProcessState(code).name))
    faults = []
    for address in NAMES:
        numbers = [number for number, *_ in held[address]]
        missed = [number for name, _, number in told.missed if name == address]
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


def trouble(hosts: Cluster, name: str, is_killed: bool) -> None:
    """End an agent; another one takes its place."""
    site = hosts.sites[name]
    if is_killed:
        os.kill(wait_for(site.agent_pid, hosts.logs), signal.SIGKILL)
    else:
        supervisor = site.rpc().supervisor
        supervisor.stopProcess("supvisors")
        supervisor.startProcess("supvisors", False)


def is_still(hosts: Cluster) -> bool:
    """Stop all; one that is just between two runs goes on, and is stopped the next time."""
    for site in hosts.sites.values():
        site.ctl("stop", "flip:*")
    states = [site.states() for site in hosts.sites.values()]
    return all(each[f"flip:{number}"] == "STOPPED" for each in states for number in range(FLIPS))


@pytest.mark.timeout(ROUNDS * 200)
@pytest.mark.long("soak")
def test_what_clients_hear_and_miss_is_what_happened(hosts: Cluster, followers: Followers) -> None:
    for site in hosts.sites.values():
        site.ctl("start", "flip:*")
    for number, name in itertools.product(range(ROUNDS), NAMES):
        have_heard(followers, EVENTS)
        trouble(hosts, name, is_killed=(number + NAMES.index(name)) % 2 == 0)
    have_heard(followers, EVENTS)
    wait_for(lambda: is_still(hosts), hosts.logs)

    def faults() -> str:
        return "\n".join(
            f"{follower.name}: {fault}"
            for follower in followers.each
            for fault in wrong(hosts, follower.told)
        )

    followers.wait(lambda: not faults(), "each was told what happened, or missed it")
    print(followers.summary())
    print({follower.name: len(follower.told.missed) for follower in followers.each}, "missed")
