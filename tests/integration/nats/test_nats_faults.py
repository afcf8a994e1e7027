"""No NATS fault moves a program in a cluster of three directors, two members and three servers.

The tests share one cluster, and each leaves it healthy. Its rules would move every program whose
host is declared lost. `make live-long` uses the full documented durations and repetitions.
"""

from __future__ import annotations

import re
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import pytest

from supvisors.cli.demo.servers import NatsServers
from supvisors.core.cluster.lease import HOLD_S, TTL_S
from supvisors.domain.model import ProcessState
from tests.support.cli.harness import run
from tests.support.live.cluster import LIMIT_S, LONG, LiveCluster, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, received_bodies
from tests.support.live.nats_cluster import (
    DIRECTORS,
    MEMBERS,
    OPTIONS,
    PROGRAMS,
    ROUND_S,
    RULES,
    Observer,
)
from tests.support.live.nats_probe import NatsProbe
from tests.support.live.nats_setup import nats_options, servers, wait_lease
from tests.support.live.netkeys import NAMES
from tests.support.runner.scale import LIVE_SCALE

pytestmark = [pytest.mark.slow, pytest.mark.also_in("live-long")]

#: A member that is not in the address list of the other five hosts.
UNLISTED_MEMBER: Final = "zeta"
#: The maximum time from the end of a fault until all hosts follow one master.
MASTER_S: Final = 15.0
MEMBER: Final = MEMBERS[0]


@dataclass(frozen=True)
class ObservedNatsCluster:
    hosts: LiveCluster
    nats_servers: NatsServers
    observer: Observer
    probe: NatsProbe

    def status(self, name: str) -> str:
        """Return what `supvisors status` prints at a host."""
        return run("status", "-c", self.hosts.by_name[name].conf, COLUMNS="400").stdout

    def wait_warning(self, name: str, pattern: str) -> None:
        wait_for(
            lambda: any(re.search(pattern, each) for each in self.hosts.status(name)["warnings"]),
            lambda: f"{pattern}: {self.hosts.status(name)['warnings']}",
            every_s=ROUND_S,
        )

    def wait_master(self, since: float, above: int = 0) -> None:
        """Wait until all hosts follow one master and the cluster has converged."""
        self.observer.wait_master(above=above)
        took_s = now() - since
        print(f"one master after {took_s:.1f} s")
        assert took_s <= MASTER_S or not LONG, self.observer.recent_logs()
        self.observer.wait_converged()

    def wait_stored(self, name: str) -> None:
        """Wait until the stream has every run of the radio, each event once and in order."""
        spawned = re.findall(r"spawned: 'radio' with pid (\d+)", self.hosts.by_name[name].log())

        def is_stored() -> bool:
            events = self.probe.events(name)
            assert [event.number for event in events] == list(range(1, len(events) + 1))
            radio = [event.body for event in events if event.body.name == "radio"]
            pids = [str(body.pid) for body in radio if body.state == ProcessState.RUNNING]
            return pids == spawned and radio[-1].state == ProcessState.STOPPED

        wait_for(is_stored, lambda: f"{spawned}: {self.probe.events(name)}", every_s=ROUND_S)


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ObservedNatsCluster]:
    """The cluster, whose hosts were started before the NATS servers."""
    directory = tmp_path_factory.mktemp("nats")
    with servers(directory, started=False) as nats_servers:
        options = f"{OPTIONS}\n{nats_options(nats_servers, ', '.join(DIRECTORS))}"
        orders = {**dict.fromkeys(NAMES, NAMES), UNLISTED_MEMBER: (*DIRECTORS, UNLISTED_MEMBER)}
        names = (*NAMES, UNLISTED_MEMBER)
        with managed(directory, RULES, options, PROGRAMS, names=names, orders=orders) as hosts:
            cluster = ObservedNatsCluster(
                hosts, nats_servers, Observer(hosts), NatsProbe(nats_servers)
            )
            for name in NAMES:
                hosts.by_name[name].launch()
            for name in NAMES:
                # Process statuses are held back while the other hosts cannot report.
                hosts.received[name].wait("address", address_name=name, statename="RUNNING")
                hosts.by_name[name].wait_state("ntp", "RUNNING")
                cluster.wait_warning(name, "no NATS server .* has responded")
            hosts.cause_events(MEMBER, observers=[MEMBER])
            assert not cluster.observer.running()
            nats_servers.start()
            cluster.observer.wait_converged()
            yield cluster
            hosts.kill_host(*(name for name in names if hosts.by_name[name].processes()))


@pytest.fixture
def cluster(started: ObservedNatsCluster) -> Iterator[ObservedNatsCluster]:
    """The shared cluster. Afterwards, check that hosts accepted only their master's commands."""
    yield started
    started.observer.check_commands()


def test_hosts_that_boot_before_nats_start_each_program_once(cluster: ObservedNatsCluster) -> None:
    assert [each[:2] for each in cluster.observer.running()] == sorted(
        (f"of_{n}", n) for n in NAMES
    )
    assert sum(map(len, cluster.observer.starts_and_stops().values())) == len(NAMES)
    master, token = cluster.observer.wait_master()
    lease = r"server nats://127.0.0.1:\d+; "
    lease += rf"master lease held by {master}, token {token}, renewed [\d.]+ s ago"
    assert re.search(f"director in NATS mode; {lease}", cluster.status(master))
    wait_lease(cluster.hosts, MEMBER)
    assert re.search(rf"member in NATS mode; status from \w+; {lease}", cluster.status(MEMBER))


@pytest.mark.parametrize("outage_s", [8, 60] if LONG else [8])
def test_outage_of_all_nats_servers_starts_and_stops_no_program(
    cluster: ObservedNatsCluster, outage_s: int
) -> None:
    master, token = cluster.observer.wait_master()
    with cluster.observer.untouched():
        begin = now()
        cluster.nats_servers.kill()
        for name in (master, MEMBER):
            cluster.hosts.cause_events(name, observers=[name])
            shown = cluster.status(name)
            assert "in NATS mode; no server" in shown
            assert re.search(r"responded for \d+ s .* last known state", shown)
        pause(begin + outage_s - now())
        wait_for(
            lambda: cluster.observer.followed_master(master) is None, cluster.observer.recent_logs
        )
        cluster.nats_servers.start()
        cluster.wait_master(now(), above=token)
        cluster.hosts.cause_events(MEMBER, observers=NAMES)
        pause(LIMIT_S * LONG)
    assert not cluster.hosts.lost_since(begin, *DIRECTORS), cluster.observer.recent_logs()
    for name in (master, MEMBER):
        cluster.wait_stored(name)


def test_killing_nats_servers_in_turn_loses_no_host_or_event(cluster: ObservedNatsCluster) -> None:
    begin = now()
    with cluster.observer.untouched():
        for round_number in range(6 * LIVE_SCALE or 2):
            cluster.nats_servers.kill(round_number % 3)
            pause(LIMIT_S + 1 if LONG else 0)
            cluster.observer.wait_converged()
            cluster.hosts.cause_events(MEMBER, observers=NAMES)
            cluster.nats_servers.start(round_number % 3)
            pause(LIMIT_S if LONG else 0)
        cluster.wait_master(now())
    assert not cluster.hosts.lost_since(begin, *DIRECTORS), cluster.observer.recent_logs()
    cluster.wait_stored(MEMBER)


def test_command_with_the_lease_token_of_a_former_master_is_rejected(
    cluster: ObservedNatsCluster,
) -> None:
    old = cluster.probe.vote_of(cluster.observer.wait_master()[0])
    others = [name for name in NAMES if name != old.address]
    with cluster.observer.untouched():
        cluster.hosts.signal_agent(old.address, signal.SIGSTOP)
        cluster.hosts.cause_events(MEMBER, observers=[n for n in DIRECTORS if n != old.address])
        master, token = cluster.observer.wait_master(others, above=old.epoch)
        cluster.hosts.signal_agent(old.address, signal.SIGCONT)
        cluster.wait_master(now(), above=old.epoch)
    error = f"as master of epoch {old.epoch}, but its master is {master} (epoch {token})"
    wait_for(  # until the member knows the old master as RUNNING, it has another reason
        lambda: error in cluster.probe.send_start_command(MEMBER, "station:radio", old).text,
        cluster.observer.recent_logs,
    )
    assert cluster.hosts.by_name[MEMBER].info("station:radio")["statename"] == "STOPPED"
    taken = cluster.probe.send_start_command(MEMBER, "ntp:ntp", cluster.probe.vote_of(master))
    assert taken.fault == "ALREADY_STARTED"


@pytest.mark.long("live-long")
@pytest.mark.parametrize("name", DIRECTORS)
def test_frozen_director_is_replaced_without_moving_programs(
    cluster: ObservedNatsCluster, name: str
) -> None:
    director = cluster.hosts.by_name[name]
    others = [each for each in NAMES if each != name]
    with cluster.observer.untouched():
        begin = now()
        frozen = director.agent_pid()
        cluster.hosts.signal_agent(name, signal.SIGSTOP)
        cluster.hosts.cause_events(MEMBER, observers=others)
        wait_for(lambda: director.agent_pid() not in (0, frozen), director.log, every_s=ROUND_S)
        pause(begin + 20 - now())
        cluster.wait_master(now())
        cluster.hosts.cause_events(name, observers=NAMES)
        pause(LIMIT_S)
    lost = cluster.hosts.lost_since(begin, *others)
    assert [each for each in lost if f" reports {name} as " not in each] == []


def test_master_releases_the_lease_when_its_agent_is_stopped(cluster: ObservedNatsCluster) -> None:
    master, token = cluster.observer.wait_master()
    supervisor = cluster.hosts.by_name[master].rpc().supervisor
    with cluster.observer.untouched():
        supervisor.stopProcess("supvisors")
        begin = now()
        cluster.observer.wait_master([name for name in NAMES if name != master], above=token)
        print(f"another master after {now() - begin:.1f} s")
        assert now() - begin < (TTL_S / 4 if LONG else HOLD_S), cluster.observer.recent_logs()
        supervisor.startProcess("station:radio")  # only the next agent can publish this
        supervisor.stopProcess("station:radio")
        supervisor.startProcess("supvisors", False)
        cluster.observer.wait_converged()
    cluster.wait_stored(master)


def test_lease_token_increases_after_the_bucket_is_deleted(cluster: ObservedNatsCluster) -> None:
    master, token = cluster.observer.wait_master()
    before = cluster.observer.lines("master lease released", master)
    with cluster.observer.untouched():
        cluster.probe.delete_bucket()
        cluster.observer.wait_master(above=token)
        cluster.observer.wait_converged()
    assert cluster.observer.lines("master lease released", master) != before


@pytest.mark.long("live-long")
def test_full_event_stream_causes_a_warning_and_catches_up_later(
    cluster: ObservedNatsCluster,
) -> None:
    cluster.hosts.cause_events(MEMBER, observers=NAMES)
    cluster.wait_stored(MEMBER)
    cluster.probe.make_full(True)
    cluster.hosts.cause_events(MEMBER, observers=NAMES)
    for name in (MEMBER, DIRECTORS[0]):
        cluster.wait_warning(name, "4 events of this host are not yet stored")
    delayed = "nats_events_delayed"
    assert cluster.hosts.warnings_with(MEMBER, delayed)
    cluster.probe.make_full(False)
    cluster.wait_stored(MEMBER)
    wait_for(lambda: not cluster.hosts.warnings_with(MEMBER, delayed), every_s=ROUND_S)


def test_member_joins_without_being_in_any_address_list(cluster: ObservedNatsCluster) -> None:
    with cluster.observer.untouched():
        cluster.hosts.by_name[UNLISTED_MEMBER].launch()
        cluster.hosts.wait_address(UNLISTED_MEMBER, "RUNNING", *NAMES)
        cluster.hosts.cause_events(UNLISTED_MEMBER)


def test_program_of_a_dead_member_fails_over_and_its_events_are_kept(
    cluster: ObservedNatsCluster,
) -> None:
    hosts = cluster.hosts
    observer = cluster.observer
    master, _ = observer.wait_master()
    away = next(name for name in DIRECTORS if name != master)
    before = observer.running()
    supervisor = hosts.by_name[away].rpc().supervisor
    supervisor.stopProcess("supvisors")
    begin = now()
    hosts.cause_events(MEMBER, observers=[master])
    cluster.wait_stored(MEMBER)
    hosts.kill_host(MEMBER)
    others = [name for name in NAMES if name != MEMBER]
    supervisor.startProcess("supvisors", False)
    observer.wait_converged(others)
    (moved,) = {*observer.running(*others)} - {*before}
    assert moved[:2] == (f"of_{MEMBER}", MEMBERS[1])
    assert observer.lines(f"host lost address={MEMBER}", master)

    def radio() -> list[int]:
        events = [body for _, body in received_bodies(hosts, away, "event", begin)]
        return [
            body["state"] for body in events if (body["name"], body["address"]) == ("radio", MEMBER)
        ]

    wait_for(lambda: radio() == [10, 20, 40, 0], lambda: f"{radio()}\n{observer.recent_logs()}")
    hosts.by_name[MEMBER].launch()
    observer.wait_converged()
