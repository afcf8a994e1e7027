"""Tests the short form of heartbeats, and when the long form is sent instead."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import SetAbsence
from supvisors.core.protocol.messages import Digests, Heartbeat, PeerSets
from supvisors.core.protocol.outputs import SendHeartbeat
from supvisors.domain.model import AddressState as A
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL, Stage, of, stage

OURS = Digests("list", "options", options=("tick_period = 1",))


def modern() -> Stage:
    """Return alpha among peers that send short heartbeats and can reach every host."""
    cluster = stage("beta", "gamma", digests=OURS)
    for peer in cluster.peers.values():
        peer.heartbeat = replace(peer.heartbeat, reachable=(), peers=PeerSets())
    cluster.seconds(1)
    return cluster


def next_heartbeat(cluster: Stage) -> Heartbeat:
    cluster.seconds(1)
    heartbeat: Heartbeat = of(SendHeartbeat, cluster.seconds(1))[-1].heartbeat
    return heartbeat


def test_heartbeat_omits_host_names_if_all_peers_have_the_same_configuration() -> None:
    heartbeat = next_heartbeat(modern())
    assert (heartbeat.reachable, heartbeat.running, heartbeat.digests.options, heartbeat.peers) == (
        (),
        (),
        (),
        PeerSets(),
    )


def test_short_heartbeat_reports_an_unreachable_host_by_index() -> None:
    cluster = modern()
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(7)
    assert cluster.state("gamma") is A.RUNNING, "beta does not say that it misses gamma"
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, peers=PeerSets(unreachable="2")
    )
    heartbeat = next_heartbeat(cluster)
    assert cluster.state("gamma") is A.SILENT
    assert (heartbeat.peers, heartbeat.away) == (PeerSets(unreachable="2", silent="2"), ())


@pytest.mark.parametrize(
    "changes",
    [
        {"digests": replace(OURS, addresses="other")},
        {"digests": replace(OURS, settings="other")},
    ],
)
def test_heartbeat_lists_host_names_if_a_peer_has_another_configuration(
    changes: dict[str, object],
) -> None:
    cluster = modern()
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, reachable=(LOCAL,), **changes)  # type: ignore[arg-type]
    heartbeat = next_heartbeat(cluster)
    assert (heartbeat.reachable, heartbeat.running) == (("beta", "gamma"), (LOCAL, "beta", "gamma"))
    assert heartbeat.digests == OURS


def test_indexes_from_a_peer_with_another_address_list_are_ignored() -> None:
    """That peer's list may not contain this host, so its empty sets prove nothing."""
    cluster = modern()
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, digests=replace(OURS, addresses="other"))
    cluster.seconds(6)
    assert warned(cluster.core.view(), "one_way_link", "host:gamma")


def test_out_of_range_host_indexes_are_ignored() -> None:
    cluster = modern()
    sets = PeerSets("99999", "x" + "f" * 99, "7", "7", "7")
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, peers=sets)
    assert next_heartbeat(cluster).peers == PeerSets()


def test_absence_records_are_sent_until_all_peers_have_them() -> None:
    cluster = modern()
    cluster.handle_input(SetAbsence("gamma"))
    for peer in cluster.peers.values():
        heartbeat = next_heartbeat(cluster)
        assert [register.address for register in heartbeat.absences] == ["gamma"]
        peer.heartbeat = replace(peer.heartbeat, absences_sum=heartbeat.absences_sum)
    assert next_heartbeat(cluster).absences == ()
