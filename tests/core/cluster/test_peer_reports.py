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
        peer.beat = replace(peer.beat, heard=(), peers=PeerSets())
    it.seconds(1)
    return it


def next_beat(it: Stage) -> Heartbeat:
    it.seconds(1)
    beat: Heartbeat = of(SendHeartbeat, it.seconds(1))[-1].beat
    return beat


def test_among_its_like_a_beat_names_nobody() -> None:
    beat = next_beat(modern())
    assert (beat.heard, beat.running, beat.digests.options, beat.peers) == ((), (), (), PeerSets())


def test_a_host_that_is_not_heard_is_told_by_its_index() -> None:
    it = modern()
    it.peers["gamma"].beats = False
    it.seconds(7)
    assert it.state("gamma") is A.RUNNING, "beta does not say that it misses gamma"
    it.peers["beta"].beat = replace(it.peers["beta"].beat, peers=PeerSets(unheard="2"))
    beat = next_beat(it)
    assert it.state("gamma") is A.SILENT
    assert (beat.peers, beat.away) == (PeerSets(unheard="2", silent="2"), ())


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
    gamma.beat = replace(gamma.beat, heard=(LOCAL,), **changes)  # type: ignore[arg-type]
    beat = next_beat(it)
    assert (beat.heard, beat.running) == (("beta", "gamma"), (LOCAL, "beta", "gamma"))
    assert beat.digests == OURS


def test_indexes_of_another_list_say_nothing() -> None:
    """That peer may not have us in its list, and then misses nobody."""
    it = modern()
    gamma = it.peers["gamma"]
    gamma.beat = replace(gamma.beat, digests=replace(OURS, addresses="other"))
    it.seconds(6)
    assert any("gamma does not receive" in each for each in it.core.view().warnings)


def test_indexes_beyond_the_list_are_passed_over() -> None:
    it = modern()
    sets = PeerSets("99999", "x" + "f" * 99, "7", "7", "7")
    it.peers["beta"].beat = replace(it.peers["beta"].beat, peers=sets)
    assert next_beat(it).peers == PeerSets()


def test_registers_of_absence_are_told_until_all_have_them() -> None:
    it = modern()
    it.turn(SetAbsence("gamma"))
    for peer in it.peers.values():
        beat = next_beat(it)
        assert [register.address for register in beat.absences] == ["gamma"]
        peer.beat = replace(peer.beat, absences_sum=beat.absences_sum)
    assert next_beat(it).absences == ()
