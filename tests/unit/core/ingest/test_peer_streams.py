"""Tests the streams of peers: snapshots, records, gaps and forged records."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import (
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ProcessListLoaded,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import HistoryQuery, HostLost
from supvisors.core.protocol.outputs import AppendRecord, FetchHistory, FetchStream, Output, Publish
from supvisors.core.protocol.records import Cause, DesiredState
from supvisors.domain.model import ProcessEvent
from supvisors.domain.model import ProcessState as S
from tests.support.core.stage import LOCAL, changed, of, stage
from tests.support.core.taps import tap


def events(outputs: list[Output]) -> list[tuple[str, str, str]]:
    bodies = [output.body for output in outputs if isinstance(output, Publish)]
    return [(b.name, b.state.name, b.address) for b in bodies if isinstance(b, ProcessEvent)]


def test_record_from_a_peer_is_published_as_a_process_event() -> None:
    cluster = stage("beta")
    outputs = cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING, wall_ns=5))
    assert events(outputs) == [("web", "RUNNING", "beta")]
    assert cluster.process().addresses == ("beta",)


def test_local_records_are_sent_to_the_peers() -> None:
    cluster = stage("beta")
    change = ProcessChanged(LOCAL, "b1", 1, 0, "shop", "web", S.RUNNING)
    assert of(AppendRecord, cluster.handle_input(change)) == [AppendRecord(change)]


def test_replaced_local_snapshot_is_sent_to_the_peers_as_a_reset() -> None:
    cluster = stage("beta")
    ours = tap(LOCAL, web="RUNNING")
    known = tuple(ours.known.values())
    outputs = cluster.handle_input(ProcessListLoaded(LOCAL, "b1", 9, known, (1, 9)))
    assert of(AppendRecord, outputs) == [AppendRecord(GroupsReset(LOCAL, "b1", 9, known))]


def test_single_host_sends_no_stream_records() -> None:
    cluster = stage()
    change = ProcessChanged(LOCAL, "b1", 1, 0, "shop", "web", S.RUNNING)
    assert of(AppendRecord, cluster.handle_input(change)) == []


def test_missing_records_are_requested_until_they_arrive() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    gap_fetch = FetchStream("beta", "1", whole=False)
    assert of(FetchStream, cluster.handle_input(StreamGap("beta", "1"))) == [gap_fetch]
    assert of(FetchStream, cluster.seconds(1)) == [gap_fetch]
    cluster.handle_input(changed(beta, "web", S.RUNNING))
    assert of(FetchStream, cluster.seconds(1)) == []


def test_events_covered_only_by_a_snapshot_are_fetched_from_the_history() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    cluster.handle_input(StreamGap("beta", "1"))
    for state in (S.STARTING, S.RUNNING):
        beta.tap.change("shop", "web", state)
    outputs = cluster.handle_input(beta.fetched())
    assert of(FetchHistory, outputs) == [FetchHistory("beta", HistoryQuery(1, "beta", "b1", 0))]
    assert cluster.process().state is S.RUNNING
    assert of(FetchStream, cluster.seconds(1)) == []


def test_record_covered_by_a_snapshot_is_not_published_again() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    record = beta.tap.change("shop", "web", S.RUNNING)
    cluster.handle_input(beta.fetched())
    assert cluster.handle_input(beta.got(record)) == []


def test_events_that_a_restarted_agent_skips_are_fetched_from_the_history() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    beta.tap.change("shop", "web", S.STARTING)
    outputs = cluster.handle_input(changed(beta, "web", S.RUNNING))
    assert of(FetchHistory, outputs) == [FetchHistory("beta", HistoryQuery(1, "beta", "b1", 0))]
    assert cluster.process().state is S.RUNNING


@pytest.mark.parametrize("boot", ["2", ""])
def test_stream_of_another_agent_incarnation_is_ignored(boot: str) -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    change = beta.tap.change("shop", "web", S.RUNNING)
    assert events(cluster.handle_input(StreamRecordReceived("beta", boot, change))) == []
    assert cluster.handle_input(StreamGap("beta", boot))[:0] == []
    assert of(FetchStream, cluster.handle_input(StreamGap("beta", boot))) == []
    cluster.handle_input(
        SnapshotReceived("beta", boot, PeerSnapshot("b1", 1, tuple(beta.tap.known.values())))
    )
    assert cluster.core.view().processes == ()


def test_record_about_another_host_is_dropped() -> None:
    cluster = stage("beta", "gamma")
    gamma = cluster.peers["gamma"]
    foreign = replace(gamma.tap.change("shop", "web", S.RUNNING), address="beta")
    assert events(cluster.handle_input(gamma.got(foreign))) == []
    assert cluster.core.view().dropped == (("gamma", 1),)


def test_group_removals_and_resets_of_a_peer_are_applied() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.RUNNING))
    cluster.handle_input(beta.got(beta.tap.remove("shop")))
    assert cluster.core.view().processes == ()
    cluster.handle_input(beta.got(beta.tap.reset([*tap("beta", db="FATAL").known.values()])))
    assert cluster.process("db").state is S.FATAL


def test_snapshots_are_served_only_for_this_host_and_running_peers() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.RUNNING))
    of_beta = cluster.core.peer_list("beta")
    of_us = cluster.core.peer_list(LOCAL)
    assert of_beta is not None
    assert (of_beta.tap_seq, [p.state for p in of_beta.processes]) == (1, [S.RUNNING])
    assert of_us == PeerSnapshot("b1", 0, (), tap_number=0)
    assert cluster.core.peer_list("nobody") is None
    beta.heartbeats = False
    cluster.seconds(6)
    assert cluster.core.peer_list("beta") is None


def test_relayed_snapshot_includes_the_desired_state_and_losses_that_the_peer_sent() -> None:
    """The stream continues after the snapshot, so anything missing from it would be lost."""
    cluster = stage("beta", "gamma")
    beta = cluster.peers["beta"]
    for peer in cluster.peers.values():
        peer.saves = False  # the snapshot omits records that are committed to the table
    records = (
        DesiredState("", "beta", stop=Cause(5)),
        HostLost("delta", "1", 3, 5, ()),
    )
    for record in records:
        cluster.handle_input(beta.got(record))
    listed = cluster.core.peer_list("beta")
    assert listed is not None
    assert (*listed.desired, *listed.lost) == records


def test_no_snapshot_is_served_before_the_local_process_list_is_loaded() -> None:
    assert stage("beta", met=False).core.peer_list(LOCAL) is None


def test_snapshot_is_refetched_after_late_heartbeats_from_a_previous_incarnation() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    beta.boot = "dead"  # a frozen NATS server delivers old heartbeats only now
    cluster.seconds(1)
    beta.boot = "1"
    asked = of(FetchStream, cluster.seconds(1))
    assert [(each.address, each.incarnation) for each in asked] == [("beta", "1")]
