"""A NATS cluster recovers from every partition. Each host and server has its own namespace.

There are three directors, two members and three servers. An unreachable host keeps running its
programs, while the master starts them elsewhere. That is the only duplicate: the minority starts
nothing, and conciliation removes the duplicate once the network is repaired.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import LIMIT_S, LONG, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.nats_cluster import (
    DIRECTORS,
    MEMBERS,
    OPTIONS,
    PROGRAMS,
    ROUND_S,
    RULES,
    Observer,
)
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import NetCluster, net_cluster
from tests.support.live.netns_nats import PORT, SERVERS, net_servers
from tests.support.messages import phrase

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns"), pytest.mark.also_in("live-long")]

ALL: Final = (*NAMES, *SERVERS)
#: The duration of a partition that must have no effect. It exceeds the lease and the inactivity
#: timeout together.
LASTS_S: Final = 25.0
#: From the end of a partition to one master, one view and one copy of each program.
HEALED_S: Final = 30.0

Lines = set[tuple[str, str]]


@dataclass(frozen=True)
class Roles:
    """The roles of the hosts when a partition begins.

    Attributes:
        server_of: the namespace of the NATS server to which each director is connected.
    """

    master: str
    follower: str
    server_of: dict[str, str]


@dataclass(frozen=True)
class Partition:
    """The links that are down, and the hosts that cannot reach a majority of the servers."""

    lines: Lines
    lost: tuple[str, ...] = ()


def _between(some: Sequence[str], others: Sequence[str] = ALL) -> Lines:
    pairs = [(one, other) for one in some for other in others if other not in some]
    return {*pairs, *((other, one) for one, other in pairs)}


def _with_server(roles: Roles, director: str, *members: str) -> Partition:
    lost = director, *members
    return Partition(_between([*lost, roles.server_of[director]]), lost)


PARTITIONS: Final[dict[str, Callable[[Roles], Partition]]] = {
    "master-with-its-server": lambda r: _with_server(r, r.master),
    "follower-with-its-server": lambda r: _with_server(r, r.follower),
    "server-from-servers": lambda r: Partition(_between([r.server_of[r.master]], SERVERS)),
    "server-from-all": lambda r: Partition(_between([r.server_of[r.master]])),
    "most-hosts-with-one-server": lambda r: _with_server(r, r.master, *MEMBERS),
    "master-from-servers": lambda r: Partition(_between([r.master], SERVERS)),
    "member-from-servers": lambda _: Partition(_between(MEMBERS[:1], SERVERS)),
    "master-mute": lambda r: Partition({(r.master, other) for other in ALL}, (r.master,)),
    "member-deaf": lambda _: Partition({(other, MEMBERS[0]) for other in ALL}, MEMBERS[:1]),
}
CASES: Final = list(itertools.product(PARTITIONS, (False, True)))


@contextmanager
def _launched(
    directory: Path, auto_fence: bool, without: Sequence[str] = ()
) -> Iterator[NetCluster]:
    (directory / "rules.xml").write_text(RULES)
    options = f"{OPTIONS}\nauto_fence = {auto_fence}\nrules_file = {directory / 'rules.xml'}"
    keys = make_keys(directory / "keys")
    made = net_cluster(directory, keys, NAMES, without, SERVERS, options=options, programs=PROGRAMS)
    with made as hosts, net_servers(hosts, DIRECTORS):
        try:
            for host in hosts.by_name.values():
                host.launch()
            yield hosts
        finally:
            hosts.kill_host(*NAMES)


def _roles(hosts: NetCluster, observer: Observer) -> Roles:
    master, _ = observer.wait_master()
    by_url = {f"nats://{hosts.net.ip(name)}:{PORT}": name for name in SERVERS}
    server_of = {name: by_url[hosts.status(name)["cluster"]["server"]] for name in DIRECTORS}
    return Roles(master, next(name for name in DIRECTORS if name != master), server_of)


def _wait_healed(observer: Observer, since: float) -> None:
    took_s = observer.wait_converged() - since
    print(f"one truth after {took_s:.1f} s")
    assert took_s <= HEALED_S or not LONG, observer.recent_logs()
    observer.check_commands()


@pytest.mark.parametrize(("name", "auto_fence"), CASES if LONG else CASES[:1])
def test_nats_cluster_converges_after_a_partition(
    tmp_path: Path, name: str, auto_fence: bool
) -> None:
    with _launched(tmp_path, auto_fence) as hosts:
        observer = Observer(hosts)
        observer.wait_converged()
        partition = PARTITIONS[name](_roles(hosts, observer))
        if partition.lost:
            _lose(hosts, observer, partition, auto_fence)
            return
        with observer.untouched():
            hosts.net.cut = partition.lines
            pause(LASTS_S)
            hosts.net.heal()
            _wait_healed(observer, now())
            pause(LIMIT_S)
        assert not observer.lines(phrase("host fenced", "core/cluster/membership.py"))


def _lose(hosts: NetCluster, observer: Observer, partition: Partition, auto_fence: bool) -> None:
    """Check that the lost hosts' programs fail over, and that those hosts start and stop none."""
    lost = partition.lost
    others = [name for name in NAMES if name not in lost]
    before = observer.running()
    done = observer.starts_and_stops(*lost)
    begin = now()
    hosts.net.cut = partition.lines
    observer.wait_once(*others)
    print(f"their programs run twice from {now() - begin:.1f} s after the cut on")
    master, _ = observer.wait_master(others)
    wait_for(lambda: not any(map(observer.followed_master, lost)), observer.recent_logs)
    pause(LASTS_S * LONG)
    assert observer.starts_and_stops(*lost) == done, observer.recent_logs()
    copies = sorted({*observer.running()} - {*before})
    assert [each[0] for each in copies] == sorted(f"of_{name}" for name in lost)
    assert {*before} < {*observer.running()}
    hosts.net.heal()
    if auto_fence:  # the duplicates run until an operator unfences the hosts
        pause(2 * LIMIT_S)
        for name in lost:
            assert hosts.shows(master)["addresses"][name] == "ISOLATED", observer.recent_logs()
            assert hosts.by_name[master].rpc().supvisors.unfence(name) is True
    _wait_healed(observer, now())
    assert observer.running() == sorted(copies + [each for each in before if each[1] not in lost])
    assert sum(map(len, observer.starts_and_stops().values())) == len(NAMES) + 2 * len(lost)
    for fragment in ("host lost", "host fenced"):
        for name in lost:
            assert not observer.lines(f"{fragment} address={name}", name), observer.recent_logs()
        for line in observer.lines(fragment):
            assert any(f"address={name}" in line for name in lost), observer.recent_logs()


def test_programs_of_a_killed_supervisord_are_not_duplicated_while_nats_is_unreachable(
    tmp_path: Path,
) -> None:
    """No heartbeat arrives. The agent, then the next supervisord, responds to liveness probes."""
    name = MEMBERS[0]
    with _launched(tmp_path, auto_fence=False) as hosts:
        observer = Observer(hosts)
        host = hosts.by_name[name]
        observer.wait_converged()
        master, _ = observer.wait_master()

        def wait_spared(fragment: str) -> None:
            def is_reported() -> bool:
                lost = phrase("host lost", "core/cluster/host_loss.py")
                assert not observer.lines(lost), observer.recent_logs()
                return fragment in "".join(hosts.status(master)["warnings"])

            wait_for(is_reported, observer.recent_logs, every_s=ROUND_S)
            pause(LIMIT_S + 1)
            assert is_reported()

        with observer.untouched():
            hosts.net.cut = _between([name], SERVERS)
            wait_for(lambda: observer.lines("result=alive", master), observer.recent_logs)
            host.kill()
            wait_spared(
                f"the supervisord on {name} died without stopping its programs, and the agent "
                "on that host is unreachable"
            )
            host.launch()
            wait_spared(f"the agent on {name} is down (running but unreachable)")
            hosts.net.heal()
            observer.wait_converged()
        assert phrase("cannot listen", "supervision/liveness_probe.py") not in host.log()


@pytest.mark.long("live-long")
@pytest.mark.parametrize("auto_fence", [False, True])
def test_slow_and_lossy_network_moves_no_program(tmp_path: Path, auto_fence: bool) -> None:
    with _launched(tmp_path, auto_fence) as hosts:
        observer = Observer(hosts)
        observer.wait_converged()
        with observer.untouched():
            hosts.net.delay_s = 0.2
            hosts.net.loss = 0.05
            pause(60)
            hosts.cause_events(MEMBERS[0])
            hosts.net.delay_s = 0.0
            hosts.net.loss = 0.0
            _wait_healed(observer, now())
        print(len(observer.lines("master lease released")), "times the lease was given up")


@pytest.mark.long("live-long")
@pytest.mark.parametrize("auto_fence", [False, True])
def test_each_program_starts_once_if_the_network_comes_up_late(
    tmp_path: Path, auto_fence: bool
) -> None:
    with _launched(tmp_path, auto_fence, without=NAMES) as hosts:
        observer = Observer(hosts)
        pause(LASTS_S)
        assert not observer.running()
        for name in NAMES:
            hosts.net.attach(name)
        _wait_healed(observer, now())
        assert sum(map(len, observer.starts_and_stops().values())) == len(NAMES)
        fenced = phrase("host fenced", "core/cluster/membership.py")
        assert not observer.lines(fenced), observer.recent_logs()
