"""When this agent beats: at every tick, and soon after what others decide by."""

from __future__ import annotations

from supvisors.core.cluster.heartbeat import SPACING_S, HeartbeatSender
from supvisors.core.messages import Heartbeat
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import SendHeartbeat
from supvisors.model import SupvisorsState
from tests.core.stage import of


def heartbeat(number: int, *heard: str) -> Heartbeat:
    return Heartbeat(number, SupvisorsState.OPERATION, heard=heard)


def made(address_count: int = 3) -> tuple[HeartbeatSender, Outbox]:
    outbox = Outbox()
    return HeartbeatSender(range(address_count), outbox), outbox


def test_each_tick_is_a_beat_and_they_are_numbered() -> None:
    heartbeats, outbox = made()
    for number in (1, 2, 3):
        assert heartbeats.next_number == number
        heartbeats.tick(float(number), heartbeat(number))
    assert [say.heartbeat.number for say in of(SendHeartbeat, outbox.take())] == [1, 2, 3]


def test_what_did_not_change_waits_for_the_tick() -> None:
    heartbeats, outbox = made()
    heartbeats.send_if_changed(0.0, heartbeat(1))
    heartbeats.tick(1.0, heartbeat(1))
    outbox.take()
    heartbeats.send_if_changed(1.9, heartbeat(2))
    assert outbox.take() == []
    assert heartbeats.due_s is None


def test_a_small_site_spaces_its_beats_less() -> None:
    heartbeats, _ = made(3)
    heartbeats.tick(1.0, heartbeat(1))
    assert not heartbeats.send_if_changed(1.01, heartbeat(2, "beta"))
    assert heartbeats.send_if_changed(1.04, heartbeat(2, "beta"))


def test_a_change_is_told_at_once_but_not_more_often_than_the_spacing() -> None:
    heartbeats, outbox = made(10)
    heartbeats.tick(1.0, heartbeat(1))
    heartbeats.send_if_changed(1.01, heartbeat(2, "beta"))
    assert len(of(SendHeartbeat, outbox.take())) == 1
    assert heartbeats.due_s is not None
    assert 1.0 + SPACING_S <= heartbeats.due_s < 1.0 + 2 * SPACING_S
    heartbeats.send_if_changed(heartbeats.due_s, heartbeat(2, "beta"))
    assert of(SendHeartbeat, outbox.take()) == [SendHeartbeat(heartbeat(2, "beta"))]
    assert heartbeats.due_s is None


def test_the_more_there_are_the_further_apart() -> None:
    few, _ = made(3)
    many, _ = made(300)
    for heartbeats in (few, many):
        heartbeats.tick(1.0, heartbeat(1))
        heartbeats.send_if_changed(1.0, heartbeat(2, "beta"))
    assert few.due_s is not None
    assert many.due_s is not None
    assert many.due_s > few.due_s


def test_the_last_one_says_good_bye() -> None:
    heartbeats, outbox = made()
    heartbeats.tick(1.0, heartbeat(1))
    outbox.take()
    heartbeats.leave_notice(1.0, heartbeat(2), "agent", 15)
    (say,) = of(SendHeartbeat, outbox.take())
    assert (say.heartbeat.leaving, say.heartbeat.grace_s) == ("agent", 15)


def test_an_agent_alone_says_nothing() -> None:
    heartbeats, outbox = made(1)
    heartbeats.tick(1.0, heartbeat(1))
    heartbeats.leave_notice(1.0, heartbeat(2), "agent", 15)
    assert outbox.take() == []
