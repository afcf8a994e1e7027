"""Tests that heartbeats and snapshots are evaluated in batches without skipping any."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.inputs import Wake
from supvisors.core.protocol.messages import Vote
from tests.support.core.stage import LOCAL, Stage, history_codes, stage
from tests.support.core.taps import tap


def elected() -> Stage:
    """Return alpha after it has received the winning votes, but before it evaluates them."""
    it = stage("beta", "gamma", met=False, is_batched=True)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.handle_input(peer.fetched())
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(1, LOCAL, "1"))
    it.seconds(1)
    assert it.core.view().master is None
    return it


def test_batched_inputs_schedule_an_immediate_wake_up() -> None:
    it = elected()
    assert it.core.deadline() == it.now
    assert "master_changed" in history_codes(it.handle_input(Wake()))
    assert it.core.deadline() != it.now


def test_pending_batch_is_decided_before_another_kind_of_input() -> None:
    it = elected()
    own = tap(LOCAL)
    messages = history_codes(it.handle_input(own.add("shop", [])))
    assert messages.index("master_changed") < messages.index("group_added")


def test_pending_batch_is_decided_before_a_second_heartbeat_from_the_same_peer() -> None:
    it = elected()
    assert "master_changed" in history_codes(it.handle_input(it.peers["beta"].ticked(1, vote=None)))
