"""Hosts that are lost: what the master declares, and what the others show."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from supvisors.core.inputs import ProbeReport
from supvisors.core.messages import HostLost, HostRecovered, HostSets, Vote
from supvisors.core.outputs import AppendRecord, MonitorProbes, ProbeTarget, Publish
from supvisors.core.state.process import LostHostState
from supvisors.model import ProcessState as S
from supvisors.model import ProcessStatus
from tests.core.stage import LOCAL, Stage, changed, of, stage
from tests.core.taps import tap


def follower() -> Stage:
    """Return alpha that follows beta; gamma, where web runs, has been heard too."""
    it = stage("beta", "gamma")
    it.elect("beta", 2)
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, heard=(LOCAL, "gamma"))
    it.turn(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    it.seconds(1)
    assert it.core.view().master == "beta"
    return it


def loss_of(it: Stage, name: str, heartbeat: int = 100, **fields: Any) -> HostLost:
    known = tuple(it.peers[name].tap.known.values())
    return HostLost(name, "1", heartbeat, 10**19, known, **fields)


def test_the_master_declares_a_host_lost_with_what_it_said_last() -> None:
    it = stage("beta", "gamma")
    it.turn(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    last = it.peers["gamma"].number
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    (record,) = of(AppendRecord, it.outputs)
    assert (record.record.address, record.record.heartbeat) == ("gamma", last)
    assert [(p.name, p.state) for p in record.record.processes] == [("web", S.RUNNING)]
    assert (it.process().state, it.process().addresses) == (S.FATAL, ())


def test_a_follower_waits_for_its_masters_word() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, heard=(LOCAL,))
    it.seconds(6)
    assert it.process().state is S.RUNNING
    it.turn(it.peers["beta"].got(loss_of(it, "gamma")))
    it.seconds(1)
    assert it.process().state is S.FATAL


def test_who_heard_the_host_later_knows_better() -> None:
    it = follower()
    it.turn(it.peers["beta"].got(loss_of(it, "gamma", heartbeat=1)))
    it.seconds(1)
    assert it.process().state is S.RUNNING


def test_the_word_of_who_does_not_lead_does_not_count() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    it.turn(it.peers["gamma"].got(loss_of(it, "beta")))
    it.seconds(1)
    assert it.core.view().processes == (it.process(),)
    assert it.process().state is S.RUNNING


def test_what_ran_where_supervisord_said_good_bye_is_stopped() -> None:
    it = stage("beta")
    it.turn(changed(it.peers["beta"], "web", S.RUNNING, wall_ns=5))
    it.peers["beta"].heartbeats = False
    it.turn(it.peers["beta"].ticked(1, leaving="supervisord"))
    (record,) = of(AppendRecord, it.outputs)
    assert record.record.left
    assert it.process().state is S.STOPPED


def test_a_host_that_tells_of_itself_again_replaces_all_that_was_concluded() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.turn(changed(beta, "web", S.RUNNING, wall_ns=5))
    beta.heartbeats = False
    it.seconds(6)
    beta.heartbeats = True
    it.seconds(1)
    it.forget()
    it.turn(beta.fetched())
    assert of(AppendRecord, it.outputs) == [AppendRecord(HostRecovered("beta"))]
    assert (it.process().state, it.process().addresses) == (S.RUNNING, ("beta",))


def test_a_host_that_is_found_is_not_lost_any_more_for_a_follower() -> None:
    it = follower()
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, heard=(LOCAL,))
    it.turn(beta.got(loss_of(it, "gamma")))
    it.seconds(6)
    gamma.heartbeats = True
    it.turn(beta.got(HostRecovered("gamma")))
    it.seconds(1)
    it.turn(gamma.fetched())
    it.seconds(1)
    assert it.process().state is S.RUNNING


def test_a_joiner_learns_what_is_lost_from_its_masters_list() -> None:
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(2, "beta", "1"), leads=True, obeyed=2)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(beta.fetched(lost=(loss_of(it, "gamma"),)))
    it.seconds(1)
    assert it.process().state is S.FATAL


def test_a_new_master_says_again_what_was_declared() -> None:
    it = follower()
    gamma = it.peers["gamma"]
    beta = it.peers["beta"]
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, heard=(LOCAL,))
    lost = loss_of(it, "gamma")
    it.turn(beta.got(lost))
    it.seconds(6)
    it.forget()
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(3, LOCAL, "1"), leads=False)
    it.seconds(1)
    assert it.core.view().master == LOCAL
    assert AppendRecord(lost) in it.outputs


def test_a_master_that_never_met_a_host_takes_the_word_of_who_did() -> None:
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(beta.fetched())
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    it.seconds(20)
    assert it.core.view().master == LOCAL
    lost = loss_of(it, "gamma")
    it.turn(beta.got(lost))
    it.seconds(1)
    assert AppendRecord(lost) in it.outputs
    assert it.process().state is S.FATAL


def test_a_follower_tells_its_master_once_of_a_host_that_it_never_met() -> None:
    it = follower()
    beta = it.peers["beta"]
    it.peers["gamma"].heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, heard=(LOCAL,), unknown=("gamma",))
    it.seconds(8)
    (record,) = of(AppendRecord, it.outputs)
    assert record.record.address == "gamma"
    assert [p.name for p in record.record.processes] == ["web"]


def test_a_joiner_learns_what_runs_where_only_the_agent_is_down() -> None:
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    gamma.heartbeats = False
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(beta.fetched(silent=(replace(loss_of(it, "gamma"), witness="secret"),)))
    assert (it.process().state, it.process().addresses) == (S.RUNNING, ("gamma",))
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    for _ in range(30):
        it.seconds(1)
        it.turn(ProbeReport("gamma", "lives", "1", "stopped"))
    assert it.core.view().master == LOCAL
    assert of(MonitorProbes, it.outputs)[-1].held == (ProbeTarget("gamma", "secret", ask=True),)
    assert it.process().state is S.RUNNING
    listed = it.core.peer_list(LOCAL)
    assert listed is not None
    assert [last.address for last in listed.silent] == ["gamma"], "it tells the next joiner"
    it.now += 0.1
    it.turn(ProbeReport("gamma", "gone"))
    assert it.process().state is S.FATAL


def test_why_a_process_is_lost_with_its_host() -> None:
    """Its history says so, what is known of it there, and what clients are told of it."""
    it = stage("beta", "gamma")
    it.turn(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5, cause="rank 1"))
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    why = it.core.why("shop:web")
    assert why is not None
    lost = why.transitions[-1]
    assert (lost.address, lost.before, lost.after) == ("gamma", S.RUNNING, S.UNKNOWN)
    assert lost.why == "lost with gamma"
    (there,) = (i for i in it.core.view().infos if i.address == "gamma")
    assert there.info.state is S.UNKNOWN
    assert there.lost == LostHostState(S.FATAL, 7 * 10**9, 7 * 10**9, lost.why)
    told = [each for each in of(Publish, it.outputs) if isinstance(each.body, ProcessStatus)]
    assert (told[-1].body.state, told[-1].facts.reason) == (S.FATAL, "lost with gamma")


def test_why_a_process_is_stopped_with_its_supervisord() -> None:
    it = stage("beta")
    it.turn(changed(it.peers["beta"], "web", S.RUNNING, wall_ns=5))
    it.peers["beta"].heartbeats = False
    it.turn(it.peers["beta"].ticked(1, leaving="supervisord"))
    why = it.core.why("shop:web")
    assert why is not None
    assert why.transitions[-1].why == "the supervisord of beta was shut down"


def test_among_many_followers_the_first_ones_tell_of_a_host_and_the_others_wait() -> None:
    others = [f"h{number}" for number in range(8)]
    it = stage("beta", "gamma", *others, is_last=True, met=False)
    it.elect("beta", 2)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched())
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, unknown=("gamma",))
    assert of(AppendRecord, it.seconds(4)) == []
    assert [told.record.address for told in of(AppendRecord, it.seconds(2))] == ["gamma"]


def test_the_list_of_a_follower_has_a_lost_host_only_while_the_master_lacks_it() -> None:
    def listed() -> list[str]:
        peer_list = it.core.peer_list(LOCAL, HostSets())
        assert peer_list is not None
        return [lost.address for lost in peer_list.lost]

    it = follower()
    beta = it.peers["beta"]
    it.peers["gamma"].heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, heard=(LOCAL,))
    it.seconds(8)
    it.turn(beta.got(loss_of(it, "gamma")))
    assert listed() == []
    beta.heartbeat = replace(beta.heartbeat, unknown=("gamma",))
    it.seconds(1)
    assert listed() == ["gamma"], "the master may miss the record, and fetch the list"
    beta.heartbeat = replace(beta.heartbeat, unknown=())
    it.seconds(1)
    assert listed() == []
