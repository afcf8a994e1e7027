"""Tests that a starting agent does not duplicate the programs of a host that it cannot reach."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.messages import HostLost, Vote
from supvisors.core.protocol.outputs import FetchStream
from supvisors.core.protocol.records import Assignment, RunRecord
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import Phase
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, Stage, of, stage

WEB = ProcessInfo("shop", "web", S.RUNNING, event_ns=5)
LAST_KNOWN = HostLost("gamma", "1", 9, 0, (WEB,), witness="secret")


def silent_in_snapshot(cluster: Stage) -> list[str]:
    snapshot = cluster.core.peer_list(LOCAL)
    assert snapshot is not None
    return [last.address for last in snapshot.silent]


@pytest.mark.parametrize("sends_leave_notice", [True, False])
def test_snapshot_includes_a_host_whose_agent_is_late_or_leaving(sends_leave_notice: bool) -> None:
    cluster = stage("beta", "gamma")
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, probe_secret="secret")
    cluster.seconds(1)
    assert silent_in_snapshot(cluster) == []
    gamma.heartbeats = False
    if sends_leave_notice:
        cluster.handle_input(gamma.ticked(0, leaving="agent", grace_s=15))
    else:
        cluster.seconds(2)
    assert (cluster.state("gamma").name, silent_in_snapshot(cluster)) == ("RUNNING", ["gamma"])


def joined(*, received_once: bool = False) -> ManagedCluster:
    """Return a core with the snapshot of beta, which reaches gamma, to which web is assigned."""
    cluster = ManagedCluster(ranks(web=1), waits=True)
    run = RunRecord("gamma", "b1", 1, generation=1, phase=Phase.RUNNING, has_started=True)
    cluster.core.table.apply([Assignment("shop:web", "", run)])
    beta = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    beta.heartbeat = replace(
        beta.heartbeat, reachable=(LOCAL, "gamma"), running=(LOCAL, "beta", "gamma")
    )
    gamma.heartbeats = received_once
    cluster.seconds(1)
    gamma.heartbeats = False
    cluster.handle_input(beta.fetched())
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    return cluster


@pytest.mark.parametrize("received_once", [False, True])
def test_joining_host_refetches_the_snapshot_when_a_peer_reports_a_late_host(
    received_once: bool,
) -> None:
    cluster = joined(received_once=received_once)
    beta = cluster.peers["beta"]
    assert of(FetchStream, cluster.seconds(1)) == []
    beta.heartbeat = replace(beta.heartbeat, late=("gamma",))
    assert of(FetchStream, cluster.seconds(1)) == [FetchStream("beta", "1", whole=True)]
    cluster.handle_input(beta.fetched(silent=(LAST_KNOWN,)))
    assert cluster.where("shop:web") == ("gamma",)


def test_automatic_start_waits_for_a_host_that_only_peers_can_reach() -> None:
    cluster = joined()
    assert (cluster.run_for(30), cluster.supvisors) == ([], "OPERATION")
    cluster.peers["gamma"].heartbeats = True
    cluster.taps["gamma"].reboot("b2")
    cluster.meet()
    assert cluster.run_for(2) == ["start shop:web at gamma"]


@pytest.mark.parametrize(
    ("action", "name"), [("start_process", "shop:web"), ("restart_application", "shop")]
)
def test_commands_do_not_start_a_program_whose_assigned_host_has_not_reported_yet(
    action: str, name: str
) -> None:
    cluster = joined()
    cluster.run_for(30)
    cluster.ask_master(action, name)
    assert cluster.run_for(30) == []
