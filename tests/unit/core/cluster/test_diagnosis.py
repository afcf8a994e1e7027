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
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL, Stage, of, stage
from tests.support.core.taps import tap

#: The absence record that gamma sends when it is shut down.
GAMMA_OFF = Absence("gamma", True, 7, "gamma")


def warnings(it: Stage) -> str:
    return "\n".join(it.core.view().warnings)


def test_healthy_cluster_has_no_warnings() -> None:
    assert warnings(stage("beta", "gamma")) == ""


def test_warns_when_the_quorum_is_lost() -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(6)
    assert "no quorum: only 1 of 3 hosts can be reached and 2 are needed" in warnings(it)


def test_warns_about_a_silent_host_until_it_is_marked_absent() -> None:
    it = stage("beta", "gamma")
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    assert warnings(it) == (
        "gamma is SILENT: no heartbeat for 8 s. Hint: check that the host, its supervisord and its "
        "network are up"
    )
    it.handle_input(SetAbsence("gamma"))
    assert warnings(it) == ""


def test_warns_about_a_host_that_was_shut_down_until_it_is_marked_absent() -> None:
    it = stage("beta", "gamma")
    it.handle_input(it.peers["gamma"].ticked(1, leaving="supervisord", absences=(GAMMA_OFF,)))
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    assert "gamma is SILENT: its supervisord was shut down. Hint" in warnings(it)
    assert "stay off, run 'supvisors absent gamma' to clear this warning" in warnings(it)
    it.handle_input(SetAbsence("gamma"))
    assert warnings(it) == ""


def test_warns_about_unknown_and_checking_hosts() -> None:
    it = stage("beta", "gamma", met=False)
    assert ("gamma is UNKNOWN: no heartbeat since this host's agent started 0 s ago") in warnings(
        it
    )
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    assert "gamma is CHECKING for 0 s: waiting for its process list" in warnings(it)


def test_warns_about_a_fenced_host_until_it_is_unfenced() -> None:
    it = stage("beta", "gamma")
    it.handle_input(SetFence("beta", True))
    it.handle_input(LinkCut("beta"))
    assert "beta is ISOLATED: fenced by alpha. Hint: run 'supvisors unfence beta'" in warnings(it)
    it.handle_input(SetFence("beta", False))
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    assert "fenced" not in warnings(it)


def test_warns_when_a_peer_does_not_receive_our_heartbeats() -> None:
    it = stage("beta", "gamma")
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, reachable=("gamma",))
    it.seconds(6)
    assert "beta does not receive this host's heartbeats" in warnings(it)


def test_warning_about_a_stopped_agent_does_not_blame_the_network() -> None:
    it = stage("beta", "gamma")
    it.handle_input(it.peers["beta"].ticked(1, leaving="agent", grace_s=15))
    it.peers["beta"].heartbeats = False
    it.seconds(6)
    assert warnings(it) == (
        "the agent on beta exited 6 s ago and has not come back yet. Hint: unless it is being "
        "restarted, run 'supervisorctl start supvisors' on that host"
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
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, probe_secret="secret")
    it.seconds(2)
    it.peers["gamma"].heartbeats = False
    for _ in range(8):
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "lives", "boot", agent, why))
    assert f"the agent on gamma is down ({words}" in warnings(it)
    assert "is alive. The host's process states were last reported 8 s ago" in warnings(it)


def test_follower_warns_about_a_down_agent_that_the_master_reports() -> None:
    it = stage("beta", "gamma", met=False, is_last=True)
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(2, "beta", "1"), followed_epoch=2)
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, leads=True, away=(AbsentPeer("gamma", "stopped"),))
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.handle_input(peer.fetched())
    it.seconds(2)
    assert it.core.view().master == "beta"
    assert "agent" not in warnings(it), "gamma is reachable from here"
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    assert "the agent on gamma is down (stopped by an operator)" in warnings(it)


def test_warns_when_a_peer_has_different_options_or_another_address_list() -> None:
    it = stage("beta")
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, digests=Digests("other", "other")
    )
    it.seconds(1)
    assert "beta and this host differ in their address_list" in warnings(it)
    assert "beta and this host differ in their cluster-wide options" in warnings(it)


@pytest.mark.parametrize(("digest", "is_order"), [("hosts.reversed", True), ("more.order", False)])
def test_warning_explains_the_effect_of_an_address_list_in_another_order(
    digest: str, is_order: bool
) -> None:
    it = stage("beta", digests=Digests("hosts.order"))
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, digests=Digests(digest))
    it.seconds(1)
    assert "differ in their address_list" in warnings(it)
    assert ("only in its order" in warnings(it)) == is_order


def test_warns_when_a_peer_uses_different_rules() -> None:
    """For example, the peer came back with an older file or missed a reload of the rules."""
    it = stage("beta", digests=Digests(rules="1d"))
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, digests=Digests())
    it.seconds(1)
    assert "beta uses different rules from this host (checksum none there, 1d here)" in warnings(it)
    assert it.core.view().rules == ((LOCAL, "1d"), ("beta", ""))
    it.peers["beta"].heartbeats = False
    it.seconds(7)
    assert it.core.view().rules == ((LOCAL, "1d"),)


def test_warnings_name_the_options_and_versions_that_differ() -> None:
    ours = Digests("a", "s", "r", ("auto_fence = false", "quorum = 2"), "1.0")
    it = stage("beta", digests=ours)
    theirs = Digests("a", "t", "r", ("auto_fence = false", "quorum = 3"), "1.1")
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, digests=theirs)
    it.seconds(1)
    assert "options (quorum = 3 on beta; quorum = 2 here). Hint: make the [supvisors]" in warnings(
        it
    )
    assert (
        "beta runs Supvisors 1.1, but this host runs 1.0. "
        "Hint: upgrade the host with the older version"
    ) in warnings(it)


def test_warnings_of_a_peer_are_shown_with_its_name() -> None:
    it = stage("beta")
    full = Notice(
        "journal_not_written",
        "the journal in /var cannot be written: No space left on device",
        "free some",
    )
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, warnings=(full,))
    it.seconds(1)
    assert warnings(it) == f"at beta: {full}"
    assert [each.hint for each in warned(it.core.view(), full.code, "host:beta")] == [full.hint]
    outputs = it.handle_input(LocalTick(LOCAL, 9_000, 9_000, warnings=(full,)))
    assert [output.heartbeat.warnings for output in of(SendHeartbeat, outputs)] == [(full,)]
    assert warnings(it) == f"at beta: {full}", "the agent adds its own warnings"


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
    it = stage("beta")
    ticked = it.peers["beta"].ticked(1)
    it.handle_input(replace(ticked, remote_ms=ticked.local_ms + ahead_s * 1000))
    text = warnings(it)
    assert words in text if words else text == ""


def test_warns_when_a_peer_has_fenced_this_host() -> None:
    it = stage("beta")
    it.handle_input(it.peers["beta"].ticked(1, fences=(Fence(LOCAL, 0, True),)))
    assert "beta has fenced this host" in warnings(it)
    assert "supvisors unfence" in warnings(it)


def test_warns_about_recently_dropped_messages() -> None:
    it = stage("beta", "gamma")
    it.handle_input(SetFence("beta", True))
    it.handle_input(LinkCut("beta"))
    it.handle_input(it.peers["beta"].ticked(1))
    assert "1 messages from beta were dropped" in warnings(it)
    it.peers["beta"].heartbeats = False
    it.seconds(round(RECENT_S))
    assert "were dropped" not in warnings(it)


def test_warns_when_a_running_peer_is_fenced_by_another_host() -> None:
    it = stage("beta", "gamma")
    auto = Fence("beta", 0, True, "gamma", auto=True)
    it.handle_input(it.peers["gamma"].ticked(1, fences=(auto,)))
    assert "gamma has fenced beta, which this host sees as RUNNING" in warnings(it)


def test_warning_explains_why_there_is_no_master() -> None:
    it = stage("beta", "gamma", met=False)
    assert "no master: waiting for" in warnings(it)
