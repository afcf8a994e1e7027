"""What operators are warned of, in sentences."""

from __future__ import annotations

from dataclasses import replace
from typing import Literal

import pytest

from supvisors.core.cluster.diagnosis import RECENT_S
from supvisors.core.inputs import (
    LinkCut,
    LocalTick,
    ProbeReport,
    SetAbsence,
    SetFence,
)
from supvisors.core.messages import Absence, Away, Digests, Fence, Vote
from supvisors.core.outputs import SendHeartbeat
from tests.core.stage import LOCAL, Stage, of, stage
from tests.core.taps import tap

#: What gamma says when it is shut down.
GAMMA_OFF = Absence("gamma", True, 7, "gamma")


def warnings(it: Stage) -> str:
    return "\n".join(it.core.view().warnings)


def test_nothing_is_said_when_all_is_well() -> None:
    assert warnings(stage("beta", "gamma")) == ""


def test_no_quorum() -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(6)
    assert "no quorum: only 1 of 3 hosts can be reached and 2 are needed" in warnings(it)


def test_who_is_silent_until_he_is_back_or_said_to_be_off() -> None:
    it = stage("beta", "gamma")
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    assert warnings(it) == (
        "gamma is SILENT: no heartbeat for 8 s. Hint: check that the host, its supervisord and its "
        "network are up"
    )
    it.turn(SetAbsence("gamma"))
    assert warnings(it) == ""


def test_who_was_shut_down_until_an_operator_says_that_it_stays_off() -> None:
    it = stage("beta", "gamma")
    it.turn(it.peers["gamma"].ticked(1, leaving="supervisord", absences=(GAMMA_OFF,)))
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    assert "gamma is SILENT: its supervisord was shut down" in warnings(it)
    assert "or run 'supvisors absent gamma' if the host is meant to stay off" in warnings(it)
    it.turn(SetAbsence("gamma"))
    assert warnings(it) == ""


def test_who_has_not_come_yet_and_who_is_being_loaded() -> None:
    it = stage("beta", "gamma", met=False)
    assert ("gamma is UNKNOWN: no heartbeat since this host's agent started 0 s ago") in warnings(
        it
    )
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    assert "gamma is CHECKING for 0 s: waiting for its process list" in warnings(it)


def test_who_is_fenced() -> None:
    it = stage("beta", "gamma")
    it.turn(SetFence("beta", True))
    it.turn(LinkCut("beta"))
    assert "beta is ISOLATED: fenced by alpha. Hint: run 'supvisors unfence beta'" in warnings(it)
    it.turn(SetFence("beta", False))
    it.seconds(1)
    it.turn(it.peers["beta"].fetched())
    assert "fenced" not in warnings(it)


def test_a_peer_that_does_not_hear_us() -> None:
    it = stage("beta", "gamma")
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, heard=("gamma",))
    it.seconds(6)
    assert "beta does not receive this host's heartbeats" in warnings(it)


def test_an_agent_that_has_just_been_stopped_is_no_matter_of_the_network() -> None:
    it = stage("beta", "gamma")
    it.turn(it.peers["beta"].ticked(1, leaving="agent", grace_s=15))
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
def test_an_agent_that_is_down_under_a_living_supervisord(
    agent: Literal["stopped", "refused", "dies", "runs"], why: str, words: str
) -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, witness="secret")
    it.seconds(2)
    it.peers["gamma"].heartbeats = False
    for _ in range(8):
        it.seconds(1)
        it.turn(ProbeReport("gamma", "lives", "boot", agent, why))
    assert f"the agent on gamma is down ({words}" in warnings(it)
    assert "is alive. The host's process states were last reported 8 s ago" in warnings(it)


def test_a_master_tells_others_of_an_agent_that_is_down() -> None:
    it = stage("beta", "gamma", met=False, is_last=True)
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(2, "beta", "1"), obeyed=2)
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, leads=True, away=(Away("gamma", "stopped"),))
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched())
    it.seconds(2)
    assert it.core.view().master == "beta"
    assert "agent" not in warnings(it), "gamma is heard here"
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    assert "the agent on gamma is down (stopped by an operator)" in warnings(it)


def test_a_peer_with_other_options_or_another_list() -> None:
    it = stage("beta")
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, digests=Digests("other", "other")
    )
    it.seconds(1)
    assert "beta and this host differ in their address_list" in warnings(it)
    assert "beta and this host differ in their cluster-wide options" in warnings(it)


def test_a_peer_that_has_other_rules_in_force() -> None:
    """It came back with an older file, say, or was silent while the others read theirs anew."""
    it = stage("beta", digests=Digests(rules="1d"))
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, digests=Digests())
    it.seconds(1)
    assert "beta uses different rules from this host (checksum none there, 1d here)" in warnings(it)
    assert it.core.view().rules == ((LOCAL, "1d"), ("beta", ""))
    it.peers["beta"].heartbeats = False
    it.seconds(7)
    assert it.core.view().rules == ((LOCAL, "1d"),)


def test_which_options_and_versions_differ() -> None:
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


def test_what_is_wrong_on_another_host() -> None:
    it = stage("beta")
    full = "the journal in /var cannot be written: No space left on device"
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, troubles=(full,))
    it.seconds(1)
    assert warnings(it) == f"at beta: {full}"
    outputs = it.turn(LocalTick(LOCAL, 9_000, 9_000, troubles=("full",)))
    assert [output.heartbeat.troubles for output in of(SendHeartbeat, outputs)] == [("full",)]
    assert warnings(it) == f"at beta: {full}", "of its own the agent tells itself"


@pytest.mark.parametrize(
    ("ahead_s", "words"),
    [
        (3, "the clock of beta is 3 s ahead of this host's clock"),
        (1, ""),
        (-5, ""),
        (-7200, "behind"),
    ],
)
def test_a_clock_that_is_another_one(ahead_s: int, words: str) -> None:
    """A beat that comes late looks like a clock that is behind."""
    it = stage("beta")
    ticked = it.peers["beta"].ticked(1)
    it.turn(replace(ticked, remote_ms=ticked.local_ms + ahead_s * 1000))
    told = warnings(it)
    assert words in told if words else told == ""


def test_who_is_isolated_because_it_isolates_us() -> None:
    it = stage("beta")
    it.turn(it.peers["beta"].ticked(1, fences=(Fence(LOCAL, 0, True),)))
    assert "beta has fenced this host" in warnings(it)
    assert "supvisors unfence" in warnings(it)


def test_messages_that_were_dropped() -> None:
    it = stage("beta", "gamma")
    it.turn(SetFence("beta", True))
    it.turn(LinkCut("beta"))
    it.turn(it.peers["beta"].ticked(1))
    assert "1 messages from beta were dropped" in warnings(it)
    it.peers["beta"].heartbeats = False
    it.seconds(round(RECENT_S))
    assert "were dropped" not in warnings(it)


def test_a_peer_that_runs_here_and_is_fenced_elsewhere() -> None:
    it = stage("beta", "gamma")
    auto = Fence("beta", 0, True, "gamma", auto=True)
    it.turn(it.peers["gamma"].ticked(1, fences=(auto,)))
    assert "gamma has fenced beta, which this host sees as RUNNING" in warnings(it)


def test_why_there_is_no_master() -> None:
    it = stage("beta", "gamma", met=False)
    assert "no master: waiting for" in warnings(it)
