"""Three directors and two members on three servers: no fault of the bus moves a program.

The tests share one site, and each leaves it whole. Its rules would move every program whose host is
declared lost. `make live-long` lets the faults last as long, and come as often, as is claimed.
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
from supvisors.model import ProcessState
from tests.cli.harness import run
from tests.live.cluster import LIMIT_S, LONG, Cluster, now, pause
from tests.live.harness import wait_for
from tests.live.hub import on_hub, servers, wait_lease
from tests.live.hub_probe import HubProbe
from tests.live.hub_site import DIRECTORS, MEMBERS, OPTIONS, PROGRAMS, ROUND_S, RULES, Observer
from tests.live.managed import managed, told
from tests.live.netkeys import NAMES

pytestmark = pytest.mark.slow

#: No address list of the five names it.
NEWCOMER: Final = "zeta"
#: From the end of a fault to one master whom all obey.
MASTER_S: Final = 15.0
MEMBER: Final = MEMBERS[0]


@dataclass(frozen=True)
class HubSite:
    hosts: Cluster
    hub: NatsServers
    observer: Observer
    probe: HubProbe

    def status(self, name: str) -> str:
        """Return what `supvisors status` prints at a host."""
        return run("status", "-c", self.hosts.sites[name].conf, COLUMNS="400").stdout

    def wait_warning(self, name: str, pattern: str) -> None:
        wait_for(
            lambda: any(re.search(pattern, each) for each in self.hosts.status(name)["warnings"]),
            lambda: f"{pattern}: {self.hosts.status(name)['warnings']}",
            every_s=ROUND_S,
        )

    def wait_master(self, since: float, above: int = 0) -> None:
        """Wait until all obey one master, and are one site again."""
        self.observer.wait_master(above=above)
        took_s = now() - since
        print(f"one master after {took_s:.1f} s")
        assert took_s <= MASTER_S or not LONG, self.observer.story()
        self.observer.wait_whole()

    def wait_stored(self, name: str) -> None:
        """Wait until the stream has every run of the radio, each event once and in order."""
        spawned = re.findall(r"spawned: 'radio' with pid (\d+)", self.hosts.sites[name].log())

        def is_stored() -> bool:
            events = self.probe.events(name)
            assert [event.number for event in events] == list(range(1, len(events) + 1))
            radio = [event.body for event in events if event.body.name == "radio"]
            pids = [str(body.pid) for body in radio if body.state == ProcessState.RUNNING]
            return pids == spawned and radio[-1].state == ProcessState.STOPPED

        wait_for(is_stored, lambda: f"{spawned}: {self.probe.events(name)}", every_s=ROUND_S)


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[HubSite]:
    """The site, whose hosts have come before their servers."""
    directory = tmp_path_factory.mktemp("hub")
    with servers(directory, started=False) as hub:
        options = f"{OPTIONS}\n{on_hub(hub, ', '.join(DIRECTORS))}"
        orders = {**dict.fromkeys(NAMES, NAMES), NEWCOMER: (*DIRECTORS, NEWCOMER)}
        names = (*NAMES, NEWCOMER)
        with managed(directory, RULES, options, PROGRAMS, names=names, orders=orders) as hosts:
            site = HubSite(hosts, hub, Observer(hosts), HubProbe(hub))
            for name in NAMES:
                hosts.sites[name].launch()
            for name in NAMES:
                hosts.heard[name].wait("process", process_name="ntp", statename="RUNNING")
                site.wait_warning(name, "no NATS server .* has responded")
            hosts.poke(MEMBER, witnesses=[MEMBER])
            assert not site.observer.running()
            hub.start()
            site.observer.wait_whole()
            yield site
            hosts.kill_host(*(name for name in names if hosts.sites[name].processes()))


@pytest.fixture
def site(started: HubSite) -> Iterator[HubSite]:
    """The same; after each test every order that a host took was that of its one master."""
    yield started
    started.observer.check_orders()


def test_hosts_that_began_without_a_server_start_everything_once(site: HubSite) -> None:
    assert [each[:2] for each in site.observer.running()] == sorted((f"of_{n}", n) for n in NAMES)
    assert sum(map(len, site.observer.starts_and_stops().values())) == len(NAMES)
    master, token = site.observer.wait_master()
    lease = r"server nats://127.0.0.1:\d+; "
    lease += rf"master lease held by {master}, token {token}, renewed [\d.]+ s ago"
    assert re.search(f"director in NATS mode; {lease}", site.status(master))
    wait_lease(site.hosts, MEMBER)
    assert re.search(rf"member in NATS mode; status from \w+; {lease}", site.status(MEMBER))


@pytest.mark.parametrize("outage_s", [8, 60] if LONG else [8])
def test_without_any_server_nothing_is_touched(site: HubSite, outage_s: int) -> None:
    master, token = site.observer.wait_master()
    with site.observer.untouched():
        begin = now()
        site.hub.kill()
        for name in (master, MEMBER):
            site.hosts.poke(name, witnesses=[name])
            shown = site.status(name)
            assert "in NATS mode; no server" in shown
            assert re.search(
                r"has responded for \d+ s .* last known state of the other hosts", shown
            )
        pause(begin + outage_s - now())
        wait_for(lambda: site.observer.obeyed(master) is None, site.observer.story)
        site.hub.start()
        site.wait_master(now(), above=token)
        site.hosts.poke(MEMBER, witnesses=NAMES)
        pause(LIMIT_S * LONG)
    assert not site.hosts.lost_since(begin, *DIRECTORS), site.observer.story()
    for name in (master, MEMBER):
        site.wait_stored(name)


def test_one_server_after_the_other_is_killed(site: HubSite) -> None:
    begin = now()
    with site.observer.untouched():
        for turn in range(20 if LONG else 2):
            site.hub.kill(turn % 3)
            pause(LIMIT_S + 1 if LONG else 0)
            site.observer.wait_whole()
            site.hosts.poke(MEMBER, witnesses=NAMES)
            site.hub.start(turn % 3)
            pause(LIMIT_S if LONG else 0)
        site.wait_master(now())
    assert not site.hosts.lost_since(begin, *DIRECTORS), site.observer.story()
    site.wait_stored(MEMBER)


def test_the_token_of_a_master_that_was_frozen_is_refused(site: HubSite) -> None:
    old = site.probe.vote_of(site.observer.wait_master()[0])
    others = [name for name in NAMES if name != old.address]
    with site.observer.untouched():
        site.hosts.signal_agent(old.address, signal.SIGSTOP)
        site.hosts.poke(MEMBER, witnesses=[n for n in DIRECTORS if n != old.address])
        master, token = site.observer.wait_master(others, above=old.epoch)
        site.hosts.signal_agent(old.address, signal.SIGCONT)
        site.wait_master(now(), above=old.epoch)
    refusal = f"as master of epoch {old.epoch}, but its master is {master} (epoch {token})"
    wait_for(  # until the member knows the old master as RUNNING, it has another reason
        lambda: refusal in site.probe.order_start(MEMBER, "station:radio", old).text,
        site.observer.story,
    )
    assert site.hosts.sites[MEMBER].info("station:radio")["statename"] == "STOPPED"
    taken = site.probe.order_start(MEMBER, "ntp:ntp", site.probe.vote_of(master))
    assert taken.fault == "ALREADY_STARTED"


@pytest.mark.long("live-long")
@pytest.mark.parametrize("name", DIRECTORS)
def test_a_director_is_frozen_until_its_supervisord_ends_it(site: HubSite, name: str) -> None:
    host = site.hosts.sites[name]
    others = [each for each in NAMES if each != name]
    with site.observer.untouched():
        begin = now()
        frozen = host.agent_pid()
        site.hosts.signal_agent(name, signal.SIGSTOP)
        site.hosts.poke(MEMBER, witnesses=others)
        wait_for(lambda: host.agent_pid() not in (0, frozen), host.log, every_s=ROUND_S)
        pause(begin + 20 - now())
        site.wait_master(now())
        site.hosts.poke(name, witnesses=NAMES)
        pause(LIMIT_S)
    judged = site.hosts.lost_since(begin, *others)
    assert [each for each in judged if f" that {name} is " not in each] == []


def test_a_master_that_is_told_to_end_resigns(site: HubSite) -> None:
    master, token = site.observer.wait_master()
    supervisor = site.hosts.sites[master].rpc().supervisor
    with site.observer.untouched():
        supervisor.stopProcess("supvisors")
        begin = now()
        site.observer.wait_master([name for name in NAMES if name != master], above=token)
        print(f"another master after {now() - begin:.1f} s")
        assert now() - begin < (TTL_S / 4 if LONG else HOLD_S), site.observer.story()
        supervisor.startProcess("station:radio")  # only the next agent can tell of it
        supervisor.stopProcess("station:radio")
        supervisor.startProcess("supvisors", False)
        site.observer.wait_whole()
    site.wait_stored(master)


def test_the_token_rises_over_the_deletion_of_the_bucket(site: HubSite) -> None:
    master, token = site.observer.wait_master()
    before = site.observer.lines("master lease released", master)
    with site.observer.untouched():
        site.probe.delete_bucket()
        site.observer.wait_master(above=token)
        site.observer.wait_whole()
    assert site.observer.lines("master lease released", master) != before


@pytest.mark.long("live-long")
def test_a_full_stream_is_behind_and_catches_up(site: HubSite) -> None:
    site.hosts.poke(MEMBER, witnesses=NAMES)
    site.wait_stored(MEMBER)
    site.probe.make_full(True)
    site.hosts.poke(MEMBER, witnesses=NAMES)
    for name in (MEMBER, DIRECTORS[0]):
        site.wait_warning(name, "4 events of this host are not yet stored")
    site.probe.make_full(False)
    site.wait_stored(MEMBER)
    wait_for(
        lambda: "not yet stored" not in str(site.hosts.status(MEMBER)["warnings"]), every_s=ROUND_S
    )


def test_a_member_that_no_list_names_joins(site: HubSite) -> None:
    with site.observer.untouched():
        site.hosts.sites[NEWCOMER].launch()
        site.hosts.wait_address(NEWCOMER, "RUNNING", *NAMES)
        site.hosts.poke(NEWCOMER)


def test_the_program_of_a_dead_member_moves_and_its_events_stay(site: HubSite) -> None:
    hosts = site.hosts
    observer = site.observer
    master, _ = observer.wait_master()
    away = next(name for name in DIRECTORS if name != master)
    before = observer.running()
    supervisor = hosts.sites[away].rpc().supervisor
    supervisor.stopProcess("supvisors")
    begin = now()
    hosts.poke(MEMBER, witnesses=[master])
    site.wait_stored(MEMBER)
    hosts.kill_host(MEMBER)
    others = [name for name in NAMES if name != MEMBER]
    supervisor.startProcess("supvisors", False)
    observer.wait_whole(others)
    (moved,) = {*observer.running(*others)} - {*before}
    assert moved[:2] == (f"of_{MEMBER}", MEMBERS[1])
    assert observer.lines(f"host lost address={MEMBER}", master)

    def radio() -> list[int]:
        events = [body for _, body in told(hosts, away, "event", begin)]
        return [
            body["state"] for body in events if (body["name"], body["address"]) == ("radio", MEMBER)
        ]

    wait_for(lambda: radio() == [10, 20, 40, 0], lambda: f"{radio()}\n{observer.story()}")
    hosts.sites[MEMBER].launch()
    observer.wait_whole()
