"""A host is unplugged for some seconds, and its peers reconnect at different times.

Its programs move once, and no other program is touched. Starts are counted in the supervisords'
logs, so that even a short-lived copy is detected.
"""

from __future__ import annotations

import random
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import LONG, QUICK, now, pause
from tests.support.live.managed import copies, programs, wait_copies
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import NetCluster, net_cluster
from tests.support.runner.scale import LIVE_SCALE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600 * (LIVE_SCALE or 1)),
    pytest.mark.needs("netns"),
]

DATABASE: Final = "shop:database"
#: Where it may run, and where nothing does.
HOMES: Final = ("gamma", "delta")
IDLE: Final = ("alpha", "epsilon")
RULES: Final = (
    '<root><application name="shop"><start_sequence>1</start_sequence>'
    '<program name="database"><start_sequence>1</start_sequence><required>true</required>'
    f"<addresses>{', '.join(HOMES)}</addresses>"
    "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
    "</program></application></root>"
)
#: How long the cable is out, at least; its peers miss the host by then.
AWAY_S: Final = 9.0 if LONG else 0.0
#: The maximum packet delay between this host and a peer after it is plugged in again.
SPREAD_S: Final = 0.5

#: Whether the database's host is unplugged, and in which direction packets are dropped.
Round = tuple[bool, str]
ROUNDS: Final[Sequence[Sequence[Round]]] = (
    [
        [(False, "both")] * 6 * LIVE_SCALE,
        [(False, "sent"), (False, "received")] * 3 * LIVE_SCALE,
        [(True, "both"), (True, "sent"), (True, "received")] * 2 * LIVE_SCALE,
    ]
    if LONG
    else [[(False, "both"), (True, "both")]]
)


def start_hosts(hosts: NetCluster) -> None:
    """Start all hosts. In the long run alpha starts last, so that it is not the master."""
    if LONG:
        hosts.start(*hosts.others("alpha"))
        hosts.start("alpha")
    else:
        hosts.start()


def starts(hosts: NetCluster) -> dict[str, int]:
    """Return how often each supervisord has started the database."""
    return {n: host.log().count("spawned: 'database'") for n, host in hosts.by_name.items()}


def plans(hosts: NetCluster) -> list[str]:
    """Return the log lines of all plans that any master has begun."""
    return [line for line in hosts.logs().splitlines() if "plan begins" in line]


def masters(hosts: NetCluster, name: str) -> list[str]:
    """Return the masters that an agent has followed, in order, with 'None' for no master."""
    return re.findall(r"master changed master=(\S+)", hosts.by_name[name].agent_log())


def unplug(hosts: NetCluster, name: str, way: str) -> None:
    """Disconnect a host, and wait until all other hosts show it as SILENT."""
    sent = {(name, other) for other in hosts.others(name)}
    received = {(other, name) for other in hosts.others(name)}
    begin = now()
    hosts.net.cut = {"sent": sent, "received": received, "both": sent | received}[way]
    hosts.wait_address(name, "SILENT", since=begin)
    pause(AWAY_S - (now() - begin))


def plug_in(hosts: NetCluster, name: str, chance: random.Random) -> None:
    """Join a host again, later to some of its peers than to others."""
    ends = [pair for other in hosts.others(name) for pair in ((name, other), (other, name))]
    hosts.net.delays_s = {pair: chance.uniform(0, SPREAD_S) for pair in ends}
    begin = now()
    hosts.net.heal()
    hosts.wait_address(name, "RUNNING", since=begin)
    hosts.wait_operation()


@pytest.mark.parametrize("rounds", ROUNDS)
@pytest.mark.long("live-long")
def test_only_the_programs_of_an_unplugged_host_fail_over(
    tmp_path: Path, rounds: Sequence[Round]
) -> None:
    file = tmp_path / "rules.xml"
    chance = random.Random(1)
    file.write_text(RULES)
    options = f"{'' if LONG else QUICK}\nrules_file = {file}\nconciliation_strategy = SENICIDE"
    written = programs({"shop": ("database",)})
    keys = make_keys(tmp_path / "keys")
    with net_cluster(tmp_path, keys, NAMES, options=options, programs=written) as hosts:
        start_hosts(hosts)
        wait_copies(hosts, DATABASE, HOMES[:1])
        master = hosts.wait_consistent()["master"]
        idle = [name for name in IDLE if name != master]
        started = starts(hosts)
        begun = plans(hosts)
        led = {name: masters(hosts, name) for name in NAMES}
        for number, (is_home, way) in enumerate(rounds):
            (home,) = copies(hosts, DATABASE)
            name = home if is_home else idle[number % len(idle)]
            unplug(hosts, name, way)
            if is_home:  # the copy that ran longer is stopped when the two meet
                (home,) = (other for other in HOMES if other != home)
                started[home] += 1
                wait_copies(hosts, DATABASE, [home], *hosts.others(name))
            plug_in(hosts, name, chance)
            wait_copies(hosts, DATABASE, [home])
            assert hosts.wait_consistent()["master"] == master
            # The next round detects any change that happens after these checks.
            assert starts(hosts) == started, hosts.logs()
            begun = plans(hosts) if is_home else begun
            assert plans(hosts) == begun, hosts.logs()
            assert set(masters(hosts, name)) <= {"None", master}, hosts.logs()
            led[name] = masters(hosts, name)
            assert {each: masters(hosts, each) for each in NAMES} == led, hosts.logs()
