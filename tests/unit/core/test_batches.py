"""Tests that bursts of inputs are evaluated in batches without skipping any."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.inputs import Wake
from supvisors.core.protocol.messages import Vote
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.domain.rules import ProcessRule
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL, Stage, history_codes, stage
from tests.support.core.taps import tap


def elected() -> Stage:
    """Return alpha after it has received the winning votes, but before it evaluates them."""
    cluster = stage("beta", "gamma", met=False, is_batched=True)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    for peer in cluster.peers.values():
        cluster.handle_input(peer.fetched())
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(1, LOCAL, "1"))
    cluster.seconds(1)
    assert cluster.core.view().master is None
    return cluster


def test_batched_inputs_schedule_an_immediate_wake_up() -> None:
    cluster = elected()
    assert cluster.core.deadline() == cluster.now
    assert "master_changed" in history_codes(cluster.handle_input(Wake()))
    assert cluster.core.deadline() != cluster.now


def test_pending_batch_is_decided_before_another_kind_of_input() -> None:
    cluster = elected()
    own = tap(LOCAL)
    messages = history_codes(cluster.handle_input(own.add("shop", [])))
    assert messages.index("master_changed") < messages.index("group_added")


def test_pending_batch_is_decided_before_a_second_heartbeat_from_the_same_peer() -> None:
    cluster = elected()
    assert "master_changed" in history_codes(
        cluster.handle_input(cluster.peers["beta"].ticked(1, vote=None))
    )


def test_stops_of_many_applications_are_decided_together() -> None:
    names = ("blog", "shop", "wiki")
    rules = {f"{name}:web": ProcessRule(start_sequence=1) for name in names}
    cluster = ManagedCluster(rules, is_batched=True)
    cluster.execute_all()
    stop = Cause(cluster.taps["beta"].wall_ns() + 10**9, CauseKind.STOP_ALL)

    for name in names:
        record = cluster.peers["beta"].got(DesiredState(name, stop=stop))
        outputs = cluster.core.handle(cluster.now, record)  # without the wake-up that follows
        assert not history_codes(outputs)
    assert cluster.core.deadline() == cluster.now

    assert len(history_codes(cluster.handle_input(Wake()))) >= len(names)
    cluster.execute_all()
    assert not any(cluster.where(f"{name}:web") for name in names)
