"""Tests the conditions under which a host is declared lost and its programs fail over."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.messages import AbsentPeer, HostLost, Vote
from supvisors.core.protocol.outputs import AppendRecord
from supvisors.domain.model import AddressState as A
from supvisors.domain.model import ProcessRule, RunningFailureStrategy
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL, of

PEERS = ("beta", "gamma", "delta")
RULE = ProcessRule(
    start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)


def make_cluster(*, has_probe: bool = False) -> ManagedCluster:
    """Return alpha as the master of four hosts, with a movable `shop:db` on gamma."""
    it = ManagedCluster({"shop:db": RULE}, peers=PEERS)
    it.execute_all()
    it.report_states("shop:db", LOCAL, S.STOPPING, S.STOPPED)
    it.report_states("shop:db", "gamma", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    if has_probe:
        gamma = it.peers["gamma"]
        gamma.heartbeat = replace(gamma.heartbeat, probe_secret="secret")
        it.seconds(1)
    it.execute_all()
    it.forget()
    return it


def lost(it: ManagedCluster) -> list[str]:
    records = [output.record for output in of(AppendRecord, it.outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def test_silent_host_is_declared_lost_and_its_program_fails_over() -> None:
    it = make_cluster()
    it.lose("gamma")
    assert lost(it) == ["gamma"]
    assert it.pending() == ["start shop:db at alpha"]


def test_silence_observed_without_a_quorum_does_not_cause_a_failover() -> None:
    it = make_cluster()
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(9)
    assert {it.state(name) for name in PEERS} == {A.SILENT}
    assert it.core.view().master is None
    for name in ("beta", "delta"):  # gamma's heartbeat arrives 400 ms later
        it.peers[name].heartbeats = True
    it.seconds(1)
    for name in ("beta", "delta"):
        it.handle_input(it.peers[name].fetched())
    it.seconds(1)
    assert it.core.view().master == LOCAL
    it.now += 0.4
    it.handle_input(it.peers["gamma"].ticked(1))
    it.handle_input(it.peers["gamma"].fetched())
    it.peers["gamma"].heartbeats = True
    it.seconds(20)
    assert (lost(it), it.pending()) == ([], [])
    assert it.process("db").addresses == ("gamma",)


def test_heartbeat_from_a_lost_host_suspends_the_failover_until_its_snapshot_arrives() -> None:
    it = make_cluster()
    for name in (LOCAL, "beta", "delta"):  # so that it is not restarted at once
        it.set_intent("drained", name)
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    it.seconds(5)
    assert (lost(it), it.pending()) == (["gamma"], [])
    gamma.heartbeats = True
    it.seconds(4)
    assert it.state("gamma") is A.CHECKING
    it.set_intent("auto", LOCAL)
    assert it.pending() == []
    it.handle_input(gamma.fetched())
    it.seconds(20)
    assert it.pending() == []
    assert it.process("db").addresses == ("gamma",)


def test_a_host_whose_agent_is_stopped_for_days_keeps_its_programs() -> None:
    it = make_cluster(has_probe=True)
    it.peers["gamma"].heartbeats = False
    for _ in range(100):
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert it.state("gamma") is A.SILENT
    assert (lost(it), it.pending()) == ([], [])
    assert it.process("db").addresses == ("gamma",)
    it.handle_input(ProbeReport("gamma", "gone"))
    assert lost(it) == ["gamma"]
    assert it.pending() == ["start shop:db at alpha"]


def test_host_is_lost_two_heartbeats_after_supervisord_and_agent_die() -> None:
    it = make_cluster(has_probe=True)
    it.peers["gamma"].heartbeats = False
    it.now += 0.1
    it.handle_input(ProbeReport("gamma", "gone"))
    assert it.state("gamma") is A.RUNNING
    it.seconds(2)
    assert it.state("gamma") is A.SILENT
    assert lost(it) == ["gamma"]


def test_host_is_not_declared_lost_while_a_peer_can_reach_it() -> None:
    it = make_cluster(has_probe=True)
    it.peers["gamma"].heartbeats = False
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL, "gamma"))
    it.now += 0.1
    it.handle_input(ProbeReport("gamma", "gone"))
    it.seconds(3)
    assert it.state("gamma") is A.RUNNING
    beta.heartbeat = replace(beta.heartbeat, late=("gamma",))
    it.seconds(1)
    assert lost(it) == ["gamma"]


def test_restarted_agent_adopts_the_masters_list_of_silent_hosts() -> None:
    it = ManagedCluster({"shop:db": RULE}, peers=PEERS, waits=True)
    it.peers["gamma"].heartbeats = False
    beta = it.peers["beta"]
    vote = Vote(3, "beta", "1")
    it.seconds(1)
    it.handle_input(beta.fetched())
    assert it.state("gamma") is A.UNKNOWN
    beta.heartbeat = replace(
        beta.heartbeat, vote=vote, followed_epoch=3, leads=True, away=(AbsentPeer("gamma"),)
    )
    it.seconds(2)
    assert (it.core.view().master, it.state("gamma")) == ("beta", A.SILENT)
