"""The streams of peers: lists, records, holes, and what is not theirs to say."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.inputs import (
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ProcessListLoaded,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.messages import HostLost, PastWanted
from supvisors.core.outputs import AppendRecord, FetchPast, FetchStream, Output, Publish
from supvisors.core.records import Cause, DesiredState
from supvisors.model import ProcessEvent
from supvisors.model import ProcessState as S
from tests.core.stage import LOCAL, changed, of, stage
from tests.core.taps import tap


def events(outputs: list[Output]) -> list[tuple[str, str, str]]:
    bodies = [output.body for output in outputs if isinstance(output, Publish)]
    return [(b.name, b.state.name, b.address) for b in bodies if isinstance(b, ProcessEvent)]


def test_a_record_of_a_peer_is_told_like_one_of_ours() -> None:
    it = stage("beta")
    outputs = it.turn(changed(it.peers["beta"], "web", S.RUNNING, wall_ns=5))
    assert events(outputs) == [("web", "RUNNING", "beta")]
    assert it.process().addresses == ("beta",)


def test_our_own_records_are_told_to_the_peers() -> None:
    it = stage("beta")
    change = ProcessChanged(LOCAL, "b1", 1, 0, "shop", "web", S.RUNNING)
    assert of(AppendRecord, it.turn(change)) == [AppendRecord(change)]


def test_a_list_of_ours_that_replaces_another_is_told_as_a_reset() -> None:
    it = stage("beta")
    ours = tap(LOCAL, web="RUNNING")
    known = tuple(ours.known.values())
    outputs = it.turn(ProcessListLoaded(LOCAL, "b1", 9, known, (1, 9)))
    assert of(AppendRecord, outputs) == [AppendRecord(GroupsReset(LOCAL, "b1", 9, known))]


def test_nobody_is_told_records_when_there_is_nobody() -> None:
    it = stage()
    change = ProcessChanged(LOCAL, "b1", 1, 0, "shop", "web", S.RUNNING)
    assert of(AppendRecord, it.turn(change)) == []


def test_missing_records_are_asked_for_until_they_come() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    hole = FetchStream("beta", "1", whole=False)
    assert of(FetchStream, it.turn(StreamGap("beta", "1"))) == [hole]
    assert of(FetchStream, it.seconds(1)) == [hole]
    it.turn(changed(beta, "web", S.RUNNING))
    assert of(FetchStream, it.seconds(1)) == []


def test_events_that_only_a_list_tells_of_are_asked_for() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.turn(StreamGap("beta", "1"))
    for state in (S.STARTING, S.RUNNING):
        beta.tap.change("shop", "web", state)
    outputs = it.turn(beta.fetched())
    assert of(FetchPast, outputs) == [FetchPast("beta", PastWanted(1, "beta", "b1", 0))]
    assert it.process().state is S.RUNNING
    assert of(FetchStream, it.seconds(1)) == []


def test_a_record_that_the_list_included_is_not_told_again() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    record = beta.tap.change("shop", "web", S.RUNNING)
    it.turn(beta.fetched())
    assert it.turn(beta.got(record)) == []


def test_events_that_an_agents_successor_does_not_tell_are_asked_for() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    beta.tap.change("shop", "web", S.STARTING)
    outputs = it.turn(changed(beta, "web", S.RUNNING))
    assert of(FetchPast, outputs) == [FetchPast("beta", PastWanted(1, "beta", "b1", 0))]
    assert it.process().state is S.RUNNING


@pytest.mark.parametrize("boot", ["2", ""])
def test_the_stream_of_another_agent_is_not_heard(boot: str) -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    change = beta.tap.change("shop", "web", S.RUNNING)
    assert events(it.turn(StreamRecordReceived("beta", boot, change))) == []
    assert it.turn(StreamGap("beta", boot))[:0] == []
    assert of(FetchStream, it.turn(StreamGap("beta", boot))) == []
    it.turn(SnapshotReceived("beta", boot, PeerSnapshot("b1", 1, tuple(beta.tap.known.values()))))
    assert it.core.view().processes == ()


def test_nobody_speaks_for_another() -> None:
    it = stage("beta", "gamma")
    gamma = it.peers["gamma"]
    foreign = replace(gamma.tap.change("shop", "web", S.RUNNING), address="beta")
    assert events(it.turn(gamma.got(foreign))) == []
    assert it.core.view().dropped == (("gamma", 1),)


def test_groups_of_a_peer_come_and_go() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.turn(changed(beta, "web", S.RUNNING))
    it.turn(beta.got(beta.tap.remove("shop")))
    assert it.core.view().processes == ()
    it.turn(beta.got(beta.tap.reset([*tap("beta", db="FATAL").known.values()])))
    assert it.process("db").state is S.FATAL


def test_what_a_peer_that_fetches_is_answered() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.turn(changed(beta, "web", S.RUNNING))
    of_beta = it.core.peer_list("beta")
    of_us = it.core.peer_list(LOCAL)
    assert of_beta is not None
    assert (of_beta.tap_seq, [p.state for p in of_beta.processes]) == (1, [S.RUNNING])
    assert of_us == PeerSnapshot("b1", 0, (), tap_number=0)
    assert it.core.peer_list("nobody") is None
    beta.heartbeats = False
    it.seconds(6)
    assert it.core.peer_list("beta") is None


def test_who_fetches_a_peer_here_learns_all_that_it_has_said() -> None:
    """Its stream goes on behind this list: what is not in it would never be heard."""
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    for peer in it.peers.values():
        peer.saves = False  # what the table has is not in the list
    said = (
        DesiredState("", "beta", stop=Cause(5)),
        HostLost("delta", "1", 3, 5, ()),
    )
    for record in said:
        it.turn(beta.got(record))
    listed = it.core.peer_list("beta")
    assert listed is not None
    assert (*listed.desired, *listed.lost) == said


def test_before_our_list_is_loaded_there_is_nothing_to_answer() -> None:
    assert stage("beta", met=False).core.peer_list(LOCAL) is None


def test_an_agent_is_asked_anew_after_late_beats_of_the_one_before() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    beta.boot = "dead"  # a server that was frozen passes its beats on only now
    it.seconds(1)
    beta.boot = "1"
    asked = of(FetchStream, it.seconds(1))
    assert [(each.address, each.incarnation) for each in asked] == [("beta", "1")]
