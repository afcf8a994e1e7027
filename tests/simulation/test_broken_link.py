"""If only the link between the master and one host is broken, errors and `why` name that link."""

from __future__ import annotations

import pytest

from supvisors.domain.model import Topology
from tests.support.sim.clone_world import DIRECTORS, MESH, STAR, CloneWorld, agent_of

pytestmark = pytest.mark.slow

DB = "shop:db"


def why(cluster: CloneWorld, at: str) -> str:
    found = agent_of(cluster.hosts[at]).core.why(DB)
    assert found is not None
    return f"{[slot.text for slot in found.slots]} {found.places}"


@pytest.mark.parametrize(("topology", "host"), [(MESH, "gamma"), (STAR, "delta")])
@pytest.mark.parametrize("directions", [(0, 1), (0,), (1,)], ids=["both", "to", "from"])
def test_errors_and_why_name_the_link_until_it_is_repaired(
    topology: Topology, host: str, directions: tuple[int, ...]
) -> None:
    cluster = CloneWorld(topology, host)
    assert agent_of(cluster.hosts[host]).view.master == "alpha"
    links = [(("alpha", host), (host, "alpha"))[each] for each in directions]
    link = f"link between {host} and the master, alpha"
    cluster.conditions.cut(links)
    cluster.pass_time(15.0)
    for name in DIRECTORS:
        assert link in why(cluster, name), name
    view = agent_of(cluster.hosts[host]).view  # a member keeps a master that it still receives
    assert view.master == "alpha" or f"link between {host} and alpha" in view.why_no_master
    assert link in cluster.command("beta", "restart_process", DB, wait_s=90.0, waits=True)

    cluster.conditions.restore(links)
    cluster.pass_time(10.0)
    for name in DIRECTORS:
        assert "link" not in why(cluster, name), name


def test_a_stop_that_cannot_reach_a_member_names_the_link() -> None:
    cluster = CloneWorld(STAR, "delta")
    cluster.conditions.cut([("alpha", "delta"), ("delta", "alpha")])
    cluster.pass_time(15.0)
    error = cluster.command("alpha", "stop_process", DB, wait_s=40.0, waits=True)
    assert "link between delta and the master, alpha" in error
