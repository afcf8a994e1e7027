"""Beats and lists that come together are decided together, and none of them is passed over."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.inputs import Wake
from supvisors.core.messages import Vote
from tests.core.stage import LOCAL, Stage, reasons, stage
from tests.core.taps import tap


def elected() -> Stage:
    """Return alpha, which has taken the votes that make it the master and not decided yet."""
    it = stage("beta", "gamma", met=False, is_batched=True)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched())
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(1, LOCAL, "1"))
    it.seconds(1)
    assert it.core.view().master is None
    return it


def test_the_decision_is_due_at_once() -> None:
    it = elected()
    assert it.core.deadline() == it.now
    assert "master changed" in reasons(it.turn(Wake()))
    assert it.core.deadline() != it.now


def test_another_input_finds_the_decision_made() -> None:
    it = elected()
    own = tap(LOCAL)
    said = reasons(it.turn(own.add("shop", [])))
    assert said.index("master changed") < said.index("group added")


def test_the_next_beat_of_a_peer_does_not_hide_the_one_before() -> None:
    it = elected()
    assert "master changed" in reasons(it.turn(it.peers["beta"].ticked(1, vote=None)))
