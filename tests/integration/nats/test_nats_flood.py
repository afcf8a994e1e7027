"""A member floods three real NATS servers, and the cluster keeps its master and its other hosts."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from supvisors.cli.demo.servers import NatsServers
from supvisors.core.cluster.lease import HOLD_S
from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster, now, pause
from tests.support.live.managed import managed
from tests.support.live.nats_cluster import (
    DIRECTORS,
    MEMBERS,
    OPTIONS,
    PROGRAMS,
    ROUND_S,
    RULES,
    Observer,
)
from tests.support.live.nats_flooder import allowed_subjects, flood
from tests.support.live.nats_setup import CLUSTER_NAME, as_user, nats_options, servers
from tests.support.live.netkeys import NAMES

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

#: Longer than a master may hold the lease without renewing it, and than the inactivity timeout.
FLOOD_S: Final = HOLD_S + 2
FLOODER, OTHER_MEMBER = MEMBERS


@pytest.fixture
def nats_servers(tmp_path: Path) -> Iterator[NatsServers]:
    with servers(tmp_path, started=False) as made:
        made.configure(made.users(CLUSTER_NAME, NAMES, DIRECTORS))
        made.start()
        yield made


@pytest.fixture
def hosts(tmp_path: Path, nats_servers: NatsServers) -> Iterator[LiveCluster]:
    options = f"{OPTIONS}\n{nats_options(nats_servers, ', '.join(DIRECTORS))}"
    with managed(tmp_path, RULES, options, PROGRAMS, names=NAMES) as made:
        for name, host in made.by_name.items():
            own = f"[supvisors]\n{as_user(nats_servers, name)}\n"
            host.conf.write_text(host.conf.read_text().replace("[supvisors]\n", own))
            host.launch()
        yield made
        made.kill_host(*NAMES)


@pytest.mark.saturates
def test_flooding_member_causes_no_master_change_or_loss_of_another_host(
    nats_servers: NatsServers, hosts: LiveCluster
) -> None:
    observer = Observer(hosts)
    observer.wait_converged()
    master, _ = observer.wait_master()
    others = (*DIRECTORS, OTHER_MEMBER)

    def changes() -> list[str]:
        return observer.lines("master changed", *others) + observer.lines("master lease released")

    def watch() -> None:
        end_s = now() + FLOOD_S
        while now() < end_s:
            assert hosts.status(master)["master"] == master, observer.recent_logs()
            pause(ROUND_S)
        hosts.cause_events(OTHER_MEMBER, observers=DIRECTORS)

    begin = now()
    before = changes()
    subjects = allowed_subjects(CLUSTER_NAME, FLOODER, DIRECTORS)
    with flood(nats_servers.urls[0], nats_servers.seed_of(FLOODER), subjects):
        with observer.untouched():
            watch()
        warning = f"from {FLOODER} were dropped: the host exceeded the rate limit"
        assert warning in str(hosts.status(master)["warnings"])
        assert run("fence", FLOODER, "-c", hosts.by_name[master].conf).returncode == 0
        watch()
    assert changes() == before, observer.recent_logs()
    assert observer.lines("host lost", master) == observer.lines(
        f"host lost address={FLOODER}", master
    )
    silent = hosts.lost_since(begin, *DIRECTORS)
    assert [each for each in silent if f" reports {FLOODER} as " not in each] == []
    assert run("unfence", FLOODER, "-c", hosts.by_name[master].conf).returncode == 0
    observer.wait_converged()
