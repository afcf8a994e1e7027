"""The short form of beats, and when the long one is written."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.inputs import SetAbsence
from supvisors.core.messages import Digests, Heartbeat, PeerSets
from supvisors.core.outputs import SendHeartbeat
from supvisors.model import AddressState as A
from tests.core.stage import LOCAL, Stage, of, stage

OURS = Digests("list", "options", options=("tick_period = 1",))


def modern() -> Stage:
    """Return alpha among peers of this version, which hear everybody."""
    it = stage("beta", "gamma", digests=OURS)
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, heard=(), peers=PeerSets())
    it.seconds(1)
    return it


def next_beat(it: Stage) -> Heartbeat:
    it.seconds(1)
    heartbeat: Heartbeat = of(SendHeartbeat, it.seconds(1))[-1].heartbeat
    return heartbeat


def test_among_its_like_a_beat_names_nobody() -> None:
    heartbeat = next_beat(modern())
    assert (heartbeat.heard, heartbeat.running, heartbeat.digests.options, heartbeat.peers) == (
        (),
        (),
        (),
        PeerSets(),
    )


def test_a_host_that_is_not_heard_is_told_by_its_index() -> None:
    it = modern()
    it.peers["gamma"].heartbeats = False
    it.seconds(7)
    assert it.state("gamma") is A.RUNNING, "beta does not say that it misses gamma"
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, peers=PeerSets(unheard="2"))
    heartbeat = next_beat(it)
    assert it.state("gamma") is A.SILENT
    assert (heartbeat.peers, heartbeat.away) == (PeerSets(unheard="2", silent="2"), ())


@pytest.mark.parametrize(
    "changes",
    [
        {"digests": replace(OURS, addresses="other")},
        {"digests": replace(OURS, settings="other")},
    ],
)
def test_one_peer_of_another_kind_gets_all_names(changes: dict[str, object]) -> None:
    it = modern()
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, heard=(LOCAL,), **changes)  # type: ignore[arg-type]
    heartbeat = next_beat(it)
    assert (heartbeat.heard, heartbeat.running) == (("beta", "gamma"), (LOCAL, "beta", "gamma"))
    assert heartbeat.digests == OURS


def test_indexes_of_another_list_say_nothing() -> None:
    """That peer may not have us in its list, and then misses nobody."""
    it = modern()
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, digests=replace(OURS, addresses="other"))
    it.seconds(6)
    assert any("gamma does not receive" in each for each in it.core.view().warnings)


def test_indexes_beyond_the_list_are_passed_over() -> None:
    it = modern()
    sets = PeerSets("99999", "x" + "f" * 99, "7", "7", "7")
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, peers=sets)
    assert next_beat(it).peers == PeerSets()


def test_registers_of_absence_are_told_until_all_have_them() -> None:
    it = modern()
    it.turn(SetAbsence("gamma"))
    for peer in it.peers.values():
        heartbeat = next_beat(it)
        assert [register.address for register in heartbeat.absences] == ["gamma"]
        peer.heartbeat = replace(peer.heartbeat, absences_sum=heartbeat.absences_sum)
    assert next_beat(it).absences == ()
