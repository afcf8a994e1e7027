"""Tests an agent that can send to its peers but does not receive from them."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.inputs import AgentLeaving
from supvisors.core.protocol.outputs import SendHeartbeat
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL, of, stage
from tests.support.core.taps import tap


def test_leave_notice_marks_the_host_absent_even_if_no_peer_was_reachable() -> None:
    cluster = stage("beta", "gamma", met=False)
    own = tap(LOCAL)
    cluster.handle_input(own.loaded())
    cluster.handle_input(own.leaving("shutdown"))
    (last,) = of(SendHeartbeat, cluster.handle_input(AgentLeaving(True)))
    assert [(each.address, each.absent) for each in last.heartbeat.absences] == [(LOCAL, True)]


def test_one_way_link_is_detected_from_two_heartbeats_at_the_same_instant() -> None:
    cluster = stage("beta", "gamma")
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, reachable=())
    cluster.handle_input(beta.ticked(2000))
    cluster.seconds(10)
    assert warned(cluster.core.view(), "one_way_link")
