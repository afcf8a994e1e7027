"""Tests that heartbeats are sent at every tick and soon after a relevant change."""

from __future__ import annotations

from supvisors.core.cluster.heartbeat import SPACING_S, HeartbeatSender
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.messages import Heartbeat
from supvisors.core.protocol.outputs import SendHeartbeat
from supvisors.domain.model import SupvisorsState
from tests.support.core.stage import of


def heartbeat(number: int, *reachable: str) -> Heartbeat:
    return Heartbeat(number, SupvisorsState.OPERATION, reachable=reachable)


def made(address_count: int = 3) -> tuple[HeartbeatSender, Outbox]:
    outbox = Outbox()
    return HeartbeatSender(range(address_count), outbox), outbox


def test_each_tick_sends_a_numbered_heartbeat() -> None:
    heartbeats, outbox = made()
    for number in (1, 2, 3):
        assert heartbeats.next_number == number
        heartbeats.tick(float(number), heartbeat(number))
    assert [sent.heartbeat.number for sent in of(SendHeartbeat, outbox.drain())] == [1, 2, 3]


def test_unchanged_heartbeat_is_not_sent_before_the_next_tick() -> None:
    heartbeats, outbox = made()
    heartbeats.send_if_changed(0.0, heartbeat(1))
    heartbeats.tick(1.0, heartbeat(1))
    outbox.drain()
    heartbeats.send_if_changed(1.9, heartbeat(2))
    assert outbox.drain() == []
    assert heartbeats.due_s is None


def test_small_cluster_uses_a_shorter_heartbeat_spacing() -> None:
    heartbeats, _ = made(3)
    heartbeats.tick(1.0, heartbeat(1))
    assert not heartbeats.send_if_changed(1.01, heartbeat(2, "beta"))
    assert heartbeats.send_if_changed(1.04, heartbeat(2, "beta"))


def test_changed_heartbeat_is_sent_after_the_minimum_spacing() -> None:
    heartbeats, outbox = made(10)
    heartbeats.tick(1.0, heartbeat(1))
    heartbeats.send_if_changed(1.01, heartbeat(2, "beta"))
    assert len(of(SendHeartbeat, outbox.drain())) == 1
    assert heartbeats.due_s is not None
    assert 1.0 + SPACING_S <= heartbeats.due_s < 1.0 + 2 * SPACING_S
    heartbeats.send_if_changed(heartbeats.due_s, heartbeat(2, "beta"))
    assert of(SendHeartbeat, outbox.drain()) == [SendHeartbeat(heartbeat(2, "beta"))]
    assert heartbeats.due_s is None


def test_heartbeat_spacing_grows_with_the_cluster_size() -> None:
    few, _ = made(3)
    many, _ = made(300)
    for heartbeats in (few, many):
        heartbeats.tick(1.0, heartbeat(1))
        heartbeats.send_if_changed(1.0, heartbeat(2, "beta"))
    assert few.due_s is not None
    assert many.due_s is not None
    assert many.due_s > few.due_s


def test_leave_notice_carries_the_reason_and_the_grace_period() -> None:
    heartbeats, outbox = made()
    heartbeats.tick(1.0, heartbeat(1))
    outbox.drain()
    heartbeats.leave_notice(1.0, heartbeat(2), "agent", 15)
    (sent,) = of(SendHeartbeat, outbox.drain())
    assert (sent.heartbeat.leaving, sent.heartbeat.grace_s) == ("agent", 15)


def test_single_host_sends_no_heartbeats() -> None:
    heartbeats, outbox = made(1)
    heartbeats.tick(1.0, heartbeat(1))
    heartbeats.leave_notice(1.0, heartbeat(2), "agent", 15)
    assert outbox.drain() == []
