"""A member floods three real NATS servers, and the cluster keeps its master and its other hosts."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from supvisors.cli.demo.servers import NatsServers
from supvisors.core.cluster.lease import HOLD_S
from tests.cli.harness import run
from tests.live.cluster import Cluster, now, pause
from tests.live.hub import SITE, as_user, on_hub, servers
from tests.live.hub_site import DIRECTORS, MEMBERS, OPTIONS, PROGRAMS, ROUND_S, RULES, Observer
from tests.live.managed import managed
from tests.live.nats_flooder import allowed_subjects, flood
from tests.live.netkeys import NAMES

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

#: Longer than a master may hold the lease without renewing it, and than the inactivity timeout.
FLOOD_S: Final = HOLD_S + 2
FLOODER, OTHER_MEMBER = MEMBERS


@pytest.fixture
def hub(tmp_path: Path) -> Iterator[NatsServers]:
    with servers(tmp_path, started=False) as made:
        made.configure(made.users(SITE, NAMES, DIRECTORS))
        made.start()
        yield made


@pytest.fixture
def hosts(tmp_path: Path, hub: NatsServers) -> Iterator[Cluster]:
    options = f"{OPTIONS}\n{on_hub(hub, ', '.join(DIRECTORS))}"
    with managed(tmp_path, RULES, options, PROGRAMS, names=NAMES) as made:
        for name, site in made.sites.items():
            own = f"[supvisors]\n{as_user(hub, name)}\n"
            site.conf.write_text(site.conf.read_text().replace("[supvisors]\n", own))
            site.launch()
        yield made
        made.kill_host(*NAMES)


def test_a_flooding_member_costs_neither_the_master_nor_another_host(
    hub: NatsServers, hosts: Cluster
) -> None:
    observer = Observer(hosts)
    observer.wait_whole()
    master, _ = observer.wait_master()
    others = (*DIRECTORS, OTHER_MEMBER)

    def changes() -> list[str]:
        return observer.lines("master changed", *others) + observer.lines("master lease released")

    def watch() -> None:
        end_s = now() + FLOOD_S
        while now() < end_s:
            assert hosts.status(master)["master"] == master, observer.story()
            pause(ROUND_S)
        hosts.poke(OTHER_MEMBER, witnesses=DIRECTORS)

    begin = now()
    before = changes()
    subjects = allowed_subjects(SITE, FLOODER, DIRECTORS)
    with flood(hub.urls[0], hub.seed_of(FLOODER), subjects):
        with observer.untouched():
            watch()
        warning = f"from {FLOODER} were dropped: the host exceeded the rate limit"
        assert warning in str(hosts.status(master)["warnings"])
        assert run("fence", FLOODER, "-c", hosts.sites[master].conf).returncode == 0
        watch()
    assert changes() == before, observer.story()
    assert observer.lines("host lost", master) == observer.lines(
        f"host lost address={FLOODER}", master
    )
    silent = hosts.lost_since(begin, *DIRECTORS)
    assert [each for each in silent if f" that {FLOODER} is " not in each] == []
    assert run("unfence", FLOODER, "-c", hosts.sites[master].conf).returncode == 0
    observer.wait_whole()
