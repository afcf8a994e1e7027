"""Tests the warnings about hosts, the master and the quorum."""

from __future__ import annotations

from dataclasses import replace
from typing import Literal

import pytest

from supvisors.core.explain.diagnosis import RECENT_S
from supvisors.core.protocol.inputs import (
    LinkCut,
    LocalTick,
    ProbeReport,
    SetAbsence,
    SetFence,
)
from supvisors.core.protocol.messages import Absence, AbsentPeer, Digests, Fence, Vote
from supvisors.core.protocol.outputs import SendHeartbeat
from supvisors.domain.notice import Notice
from tests.support.core.notices import assert_only_warning, assert_warns, warned
from tests.support.core.stage import LOCAL, Stage, of, stage
from tests.support.core.taps import tap
from tests.support.messages import assert_mentions

#: The absence record that gamma sends when it is shut down.
GAMMA_OFF = Absence("gamma", True, 7, "gamma")


def warnings(cluster: Stage) -> str:
    return "\n".join(cluster.core.view().warnings)


def test_healthy_cluster_has_no_warnings() -> None:
    assert warnings(stage("beta", "gamma")) == ""


def test_warns_when_the_quorum_is_lost() -> None:
    cluster = stage("beta", "gamma")
    for peer in cluster.peers.values():
        peer.heartbeats = False
    cluster.seconds(6)
    assert_warns(cluster.core.view(), "no_quorum", "1 of 3", " 2 ")


def test_warns_about_a_silent_host_until_it_is_marked_absent() -> None:
    cluster = stage("beta", "gamma")
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(8)
    assert_only_warning(
        cluster.core.view(), "host_silent", "gamma", "SILENT", " 8 s", "supervisord", "network"
    )
    cluster.handle_input(SetAbsence("gamma"))
    assert warnings(cluster) == ""


def test_warns_about_a_host_that_was_shut_down_until_it_is_marked_absent() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(
        cluster.peers["gamma"].ticked(1, leaving="supervisord", absences=(GAMMA_OFF,))
    )
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(6)
    assert_warns(cluster.core.view(), "host_shut_down", "SILENT", "'supvisors absent gamma'")
    cluster.handle_input(SetAbsence("gamma"))
    assert warnings(cluster) == ""


def test_warns_about_unknown_and_checking_hosts() -> None:
    cluster = stage("beta", "gamma", met=False)
    (warning,) = warned(cluster.core.view(), "host_silent", "host:gamma")
    assert_mentions(warning, "gamma", "UNKNOWN", "started 0 s")
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    (warning,) = warned(cluster.core.view(), "host_joining", "host:gamma")
    assert_mentions(warning, "gamma", "CHECKING", " 0 s")


def test_warns_about_a_fenced_host_until_it_is_unfenced() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(SetFence("beta", True))
    cluster.handle_input(LinkCut("beta"))
    assert_warns(
        cluster.core.view(), "host_fenced", "ISOLATED", "by alpha", "'supvisors unfence beta'"
    )
    cluster.handle_input(SetFence("beta", False))
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    assert "fenced" not in warnings(cluster)


def test_warns_when_a_peer_does_not_receive_our_heartbeats() -> None:
    cluster = stage("beta", "gamma")
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, reachable=("gamma",))
    cluster.seconds(6)
    assert "beta does not receive this host's heartbeats" in warnings(cluster)


def test_warning_about_a_stopped_agent_does_not_blame_the_network() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(cluster.peers["beta"].ticked(1, leaving="agent", grace_s=15))
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(6)
    assert_only_warning(
        cluster.core.view(), "agent_exited", "beta", " 6 s", "'supervisorctl start supvisors'"
    )


@pytest.mark.parametrize(
    ("agent", "why", "words"),
    [
        ("stopped", "", "stopped by an operator"),
        ("refused", "event_port = 'sixty': not a number", "failed to start: event_port = 'sixty'"),
        ("dies", "Bad exit code 70", "it keeps crashing: Bad exit code 70"),
        ("runs", "", "running but unreachable"),
    ],
)
def test_warns_when_an_agent_is_down_but_its_supervisord_is_alive(
    agent: Literal["stopped", "refused", "dies", "runs"], why: str, words: str
) -> None:
    cluster = stage("beta", "gamma")
    for peer in cluster.peers.values():
        peer.heartbeat = replace(peer.heartbeat, probe_secret="secret")
    cluster.seconds(2)
    cluster.peers["gamma"].heartbeats = False
    for _ in range(8):
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "lives", "boot", agent, why))
    assert_warns(cluster.core.view(), "agent_down", "gamma", f"({words}", " 8 s")


def test_follower_warns_about_a_down_agent_that_the_master_reports() -> None:
    cluster = stage("beta", "gamma", met=False, is_last=True)
    for peer in cluster.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(2, "beta", "1"), followed_epoch=2)
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, leads=True, away=(AbsentPeer("gamma", "stopped"),))
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    for peer in cluster.peers.values():
        cluster.handle_input(peer.fetched())
    cluster.seconds(2)
    assert cluster.core.view().master == "beta"
    assert "agent" not in warnings(cluster), "gamma is reachable from here"
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(8)
    assert_warns(cluster.core.view(), "agent_down", "gamma", "stopped by an operator")


def test_warns_when_a_peer_has_different_options_or_another_address_list() -> None:
    cluster = stage("beta")
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, digests=Digests("other", "other")
    )
    cluster.seconds(1)
    addresses, options = warned(cluster.core.view(), "configuration_differs", "host:beta")
    assert_mentions(addresses.title, "beta", "address_list")
    assert_mentions(options.title, "beta", "options")


@pytest.mark.parametrize(("digest", "is_order"), [("hosts.reversed", True), ("more.order", False)])
def test_warning_explains_the_effect_of_an_address_list_in_another_order(
    digest: str, is_order: bool
) -> None:
    cluster = stage("beta", digests=Digests("hosts.order"))
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, digests=Digests(digest)
    )
    cluster.seconds(1)
    assert "differ in their address_list" in warnings(cluster)
    assert ("only in its order" in warnings(cluster)) == is_order


def test_warns_when_a_peer_uses_different_rules() -> None:
    """For example, the peer came back with an older file or missed a reload of the rules."""
    cluster = stage("beta", digests=Digests(rules="1d"))
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, digests=Digests())
    cluster.seconds(1)
    assert_warns(cluster.core.view(), "rules_differ", "beta", "none there", "1d here")
    assert cluster.core.view().rules == ((LOCAL, "1d"), ("beta", ""))
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(7)
    assert cluster.core.view().rules == ((LOCAL, "1d"),)


def test_warnings_name_the_options_and_versions_that_differ() -> None:
    ours = Digests("a", "s", "r", ("auto_fence = false", "quorum = 2"), "1.0")
    cluster = stage("beta", digests=ours)
    theirs = Digests("a", "t", "r", ("auto_fence = false", "quorum = 3"), "1.1")
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, digests=theirs)
    cluster.seconds(1)
    assert_warns(
        cluster.core.view(),
        "configuration_differs",
        "(quorum = 3 on beta; quorum = 2 here)",
        "[supvisors]",
    )
    assert_warns(cluster.core.view(), "version_differs", "beta", "1.1", "1.0", "upgrade")


def test_warnings_of_a_peer_are_shown_with_its_name() -> None:
    cluster = stage("beta")
    full = Notice(
        "journal_not_written",
        "the journal in /var cannot be written: No space left on device",
        "free some",
    )
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, warnings=(full,))
    cluster.seconds(1)
    assert warnings(cluster) == f"at beta: {full}"
    assert [each.hint for each in warned(cluster.core.view(), full.code, "host:beta")] == [
        full.hint
    ]
    outputs = cluster.handle_input(LocalTick(LOCAL, 9_000, 9_000, warnings=(full,)))
    assert [output.heartbeat.warnings for output in of(SendHeartbeat, outputs)] == [(full,)]
    assert warnings(cluster) == f"at beta: {full}", "the agent adds its own warnings"


@pytest.mark.parametrize(
    ("ahead_s", "words"),
    [
        (3, "the clock of beta is 3 s ahead of this host's clock"),
        (1, ""),
        (-5, ""),
        (-7200, "behind"),
    ],
)
def test_warns_about_clock_skew(ahead_s: int, words: str) -> None:
    """A delayed heartbeat looks like a clock that is behind, so small lags are ignored."""
    cluster = stage("beta")
    ticked = cluster.peers["beta"].ticked(1)
    cluster.handle_input(replace(ticked, remote_ms=ticked.local_ms + ahead_s * 1000))
    text = warnings(cluster)
    assert words in text if words else text == ""


def test_warns_when_a_peer_has_fenced_this_host() -> None:
    cluster = stage("beta")
    cluster.handle_input(cluster.peers["beta"].ticked(1, fences=(Fence(LOCAL, 0, True),)))
    assert "beta has fenced this host" in warnings(cluster)
    assert "supvisors unfence" in warnings(cluster)


def test_warns_about_recently_dropped_messages() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(SetFence("beta", True))
    cluster.handle_input(LinkCut("beta"))
    cluster.handle_input(cluster.peers["beta"].ticked(1))
    assert_warns(cluster.core.view(), "messages_dropped", "1 message", "beta")
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(round(RECENT_S))
    assert not warned(cluster.core.view(), "messages_dropped")


def test_warns_when_a_running_peer_is_fenced_by_another_host() -> None:
    cluster = stage("beta", "gamma")
    auto = Fence("beta", 0, True, "gamma", auto=True)
    cluster.handle_input(cluster.peers["gamma"].ticked(1, fences=(auto,)))
    assert_warns(cluster.core.view(), "fence_differs", "gamma", "beta", "RUNNING")


def test_warning_explains_why_there_is_no_master() -> None:
    cluster = stage("beta", "gamma", met=False)
    assert "no master: waiting for" in warnings(cluster)
