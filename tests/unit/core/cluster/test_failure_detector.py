"""Tests the conditions under which a host is declared lost and its programs fail over."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.messages import AbsentPeer, HostLost, Vote
from supvisors.core.protocol.outputs import AppendRecord
from supvisors.domain.model import AddressState as A
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL, of

PEERS = ("beta", "gamma", "delta")
RULE = ProcessRule(
    start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)


def make_cluster(*, has_probe: bool = False) -> ManagedCluster:
    """Return alpha as the master of four hosts, with a movable `shop:db` on gamma."""
    cluster = ManagedCluster({"shop:db": RULE}, peers=PEERS)
    cluster.execute_all()
    cluster.report_states("shop:db", LOCAL, S.STOPPING, S.STOPPED)
    cluster.report_states("shop:db", "gamma", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    if has_probe:
        gamma = cluster.peers["gamma"]
        gamma.heartbeat = replace(gamma.heartbeat, probe_secret="secret")
        cluster.seconds(1)
    cluster.execute_all()
    cluster.forget()
    return cluster


def lost(cluster: ManagedCluster) -> list[str]:
    records = [output.record for output in of(AppendRecord, cluster.outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def test_silent_host_is_declared_lost_and_its_program_fails_over() -> None:
    cluster = make_cluster()
    cluster.lose("gamma")
    assert lost(cluster) == ["gamma"]
    assert cluster.pending() == ["start shop:db at alpha"]


def test_silence_observed_without_a_quorum_does_not_cause_a_failover() -> None:
    cluster = make_cluster()
    for peer in cluster.peers.values():
        peer.heartbeats = False
    cluster.seconds(9)
    assert {cluster.state(name) for name in PEERS} == {A.SILENT}
    assert cluster.core.view().master is None
    for name in ("beta", "delta"):  # gamma's heartbeat arrives 400 ms later
        cluster.peers[name].heartbeats = True
    cluster.seconds(1)
    for name in ("beta", "delta"):
        cluster.handle_input(cluster.peers[name].fetched())
    cluster.seconds(1)
    assert cluster.core.view().master == LOCAL
    cluster.now += 0.4
    cluster.handle_input(cluster.peers["gamma"].ticked(1))
    cluster.handle_input(cluster.peers["gamma"].fetched())
    cluster.peers["gamma"].heartbeats = True
    cluster.seconds(20)
    assert (lost(cluster), cluster.pending()) == ([], [])
    assert cluster.process("db").addresses == ("gamma",)


def test_heartbeat_from_a_lost_host_suspends_the_failover_until_its_snapshot_arrives() -> None:
    cluster = make_cluster()
    for name in (LOCAL, "beta", "delta"):  # so that it is not restarted at once
        cluster.set_intent("drained", name)
    gamma = cluster.peers["gamma"]
    gamma.heartbeats = False
    cluster.seconds(5)
    assert (lost(cluster), cluster.pending()) == (["gamma"], [])
    gamma.heartbeats = True
    cluster.seconds(4)
    assert cluster.state("gamma") is A.CHECKING
    cluster.set_intent("auto", LOCAL)
    assert cluster.pending() == []
    cluster.handle_input(gamma.fetched())
    cluster.seconds(20)
    assert cluster.pending() == []
    assert cluster.process("db").addresses == ("gamma",)


def test_a_host_whose_agent_is_stopped_for_days_keeps_its_programs() -> None:
    cluster = make_cluster(has_probe=True)
    cluster.peers["gamma"].heartbeats = False
    for _ in range(100):
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert cluster.state("gamma") is A.SILENT
    assert (lost(cluster), cluster.pending()) == ([], [])
    assert cluster.process("db").addresses == ("gamma",)
    cluster.handle_input(ProbeReport("gamma", "gone"))
    assert lost(cluster) == ["gamma"]
    assert cluster.pending() == ["start shop:db at alpha"]


def test_host_is_lost_two_heartbeats_after_supervisord_and_agent_die() -> None:
    cluster = make_cluster(has_probe=True)
    cluster.peers["gamma"].heartbeats = False
    cluster.now += 0.1
    cluster.handle_input(ProbeReport("gamma", "gone"))
    assert cluster.state("gamma") is A.RUNNING
    cluster.seconds(2)
    assert cluster.state("gamma") is A.SILENT
    assert lost(cluster) == ["gamma"]


def test_host_is_not_declared_lost_while_a_peer_can_reach_it() -> None:
    cluster = make_cluster(has_probe=True)
    cluster.peers["gamma"].heartbeats = False
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL, "gamma"))
    cluster.now += 0.1
    cluster.handle_input(ProbeReport("gamma", "gone"))
    cluster.seconds(3)
    assert cluster.state("gamma") is A.RUNNING
    beta.heartbeat = replace(beta.heartbeat, late=("gamma",))
    cluster.seconds(1)
    assert lost(cluster) == ["gamma"]


def test_restarted_agent_adopts_the_masters_list_of_silent_hosts() -> None:
    cluster = ManagedCluster({"shop:db": RULE}, peers=PEERS, waits=True)
    cluster.peers["gamma"].heartbeats = False
    beta = cluster.peers["beta"]
    vote = Vote(3, "beta", "1")
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    assert cluster.state("gamma") is A.UNKNOWN
    beta.heartbeat = replace(
        beta.heartbeat, vote=vote, followed_epoch=3, leads=True, away=(AbsentPeer("gamma"),)
    )
    cluster.seconds(2)
    assert (cluster.core.view().master, cluster.state("gamma")) == ("beta", A.SILENT)
