"""Tests that neither joining hosts nor a backlog of messages multiply the work of a director."""

from __future__ import annotations

import cProfile
from dataclasses import replace

import pytest

from supvisors.bus.session import BusSession
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.protocol.inputs import HeartbeatReceived, NatsLink
from supvisors.core.protocol.outputs import FetchStream, SendHeartbeat
from supvisors.core.reconciler.model import HostState
from supvisors.domain.model import Topology
from tests.support.core.list_fetches import asked, meeting_in_nats_mode
from tests.support.core.roles import RoleStage, director, member
from tests.support.core.stage import LOCAL, Stage, of


def apply_to_join(stage: RoleStage) -> None:
    received = stage.peers["m0"].ticked(1)
    assert isinstance(received, HeartbeatReceived)
    heartbeat = replace(received.heartbeat, endpoint=("10.0.0.9", 65000))
    stage.handle_input(replace(received, address="new", heartbeat=heartbeat))


def hosts_examined_in_a_second(stage: Stage) -> int:
    with cProfile.Profile() as profile:
        stage.seconds(1)
    return sum(each.callcount for each in profile.getstats() if each.code is Hosts.refresh.__code__)


def test_admitting_a_host_does_not_examine_the_other_members() -> None:
    def examined(count: int) -> int:
        stage = director(Topology.NATS, count)
        stage.seconds(2)
        apply_to_join(stage)
        result = hosts_examined_in_a_second(stage)
        assert "new" in stage.core.snapshot()[0].hosts
        return result

    assert examined(30) == examined(2)


@pytest.mark.slow
def test_hosts_that_queue_for_a_snapshot_request_are_not_examined() -> None:
    few, many = (meeting_in_nats_mode([f"h{n:03}" for n in range(size)]) for size in (100, 130))
    assert hosts_examined_in_a_second(many) == hosts_examined_in_a_second(few)


def test_heartbeat_for_members_does_not_change_when_a_host_is_admitted() -> None:
    stage = director(Topology.NATS)
    session = BusSession(LOCAL, "1", (), stage.core.peer_list)
    before = of(SendHeartbeat, stage.seconds(1))[-1].heartbeat
    apply_to_join(stage)
    after = replace(of(SendHeartbeat, stage.seconds(2))[-1].heartbeat, number=before.number)
    assert session.short_heartbeat(after, 1) == session.short_heartbeat(before, 1)


def test_snapshot_requests_are_repeated_only_after_a_backlog() -> None:
    stage = meeting_in_nats_mode()
    stage.handle_input(NatsLink(True))
    stage.forget()
    stage.seconds(4)
    assert not asked(stage)
    stage.seconds(2)
    assert asked(stage)


def test_member_awaits_the_response_of_the_master_although_the_version_rises() -> None:
    stage = member(Topology.NATS)
    stage.elect("beta", 3)
    for version in (1, 2, 3):
        stage.set_heartbeat("beta", desired_version=version)
        stage.seconds(1)
    assert len(of(FetchStream, stage.outputs)) == 1


def test_many_late_members_count_as_late_only_after_the_inactivity_timeout() -> None:
    stage = director(Topology.NATS, 10)
    stage.silence(*(f"m{number}" for number in range(10)))
    stage.seconds(4)
    assert stage.core.snapshot()[0].hosts["m9"].state is HostState.REPORTING
    stage.seconds(2)
    assert stage.core.snapshot()[0].hosts["m9"].state is HostState.LATE


@pytest.mark.parametrize("topology", [Topology.STAR, Topology.NATS])
def test_failover_cannot_choose_a_member_that_failed_in_the_same_power_cut(
    topology: Topology,
) -> None:
    stage = director(topology, 20)
    stage.seconds(10)
    for numbers in (range(10), range(10, 20)):  # NATS mode extends the timeout only once
        first, *others = (f"m{number}" for number in numbers)
        stage.silence(first)
        stage.seconds(1)
        stage.silence(*others)
        for _ in range(15):
            stage.seconds(1)
            hosts = stage.core.snapshot()[0].hosts
            if hosts[first].state is HostState.LOST:
                break
        assert hosts[first].state is HostState.LOST
        assert not [name for name in others if hosts[name].accepts_starts]
