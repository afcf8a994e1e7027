"""When a host is lost: four conditions, and all of them when something is started because of it."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.inputs import ProbeReport
from supvisors.core.messages import Away, HostLost, Vote
from supvisors.core.outputs import AppendRecord
from supvisors.model import BY_COMMAND, ProcessRule, RunningFailureStrategy
from supvisors.model import AddressState as A
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL, of

PEERS = ("beta", "gamma", "delta")
RULE = ProcessRule(
    start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)


def site(*, witness: bool = False) -> Managed:
    """Return alpha, who leads four; `shop:db` runs on gamma, and may run elsewhere."""
    it = Managed({"shop:db": RULE}, peers=PEERS)
    it.obey()
    it.tell("shop:db", LOCAL, S.STOPPING, S.STOPPED)
    it.tell("shop:db", "gamma", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    if witness:
        gamma = it.peers["gamma"]
        gamma.heartbeat = replace(gamma.heartbeat, witness="secret")
        it.seconds(1)
    it.obey()
    it.forget()
    return it


def lost(it: Managed) -> list[str]:
    records = [output.record for output in of(AppendRecord, it.outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def test_a_host_that_is_silent_is_lost_and_its_program_moves() -> None:
    it = site()
    it.lose("gamma")
    assert lost(it) == ["gamma"]
    assert it.pending() == ["start shop:db at alpha"]


def test_what_was_concluded_without_the_quorum_is_void_when_it_returns() -> None:
    it = site()
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(9)
    assert {it.state(name) for name in PEERS} == {A.SILENT}
    assert it.core.view().master is None
    for name in ("beta", "delta"):  # gamma is heard 400 ms after them
        it.peers[name].heartbeats = True
    it.seconds(1)
    for name in ("beta", "delta"):
        it.turn(it.peers[name].fetched())
    it.seconds(1)
    assert it.core.view().master == LOCAL
    it.now += 0.4
    it.turn(it.peers["gamma"].ticked(1))
    it.turn(it.peers["gamma"].fetched())
    it.peers["gamma"].heartbeats = True
    it.seconds(20)
    assert (lost(it), it.pending()) == ([], [])
    assert it.process("db").addresses == ("gamma",)


def test_a_beat_suspends_what_follows_from_a_loss_until_the_list_is_there() -> None:
    it = site()
    for name in (LOCAL, "beta", "delta"):  # so that it is not restarted at once
        it.wish("drained", name)
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    it.seconds(5)
    assert (lost(it), it.pending()) == (["gamma"], [])
    gamma.heartbeats = True
    it.seconds(4)
    assert it.state("gamma") is A.CHECKING
    it.wish("auto", LOCAL)
    assert it.pending() == []
    it.turn(gamma.fetched())
    it.seconds(20)
    assert it.pending() == []
    assert it.process("db").addresses == ("gamma",)


def test_a_host_whose_agent_is_stopped_for_days_keeps_its_programs() -> None:
    it = site(witness=True)
    it.peers["gamma"].heartbeats = False
    for _ in range(100):
        it.seconds(1)
        it.turn(ProbeReport("gamma", "lives", "1", "stopped"))
    assert it.state("gamma") is A.SILENT
    assert (lost(it), it.pending()) == ([], [])
    assert it.process("db").addresses == ("gamma",)
    it.turn(ProbeReport("gamma", "gone"))
    assert lost(it) == ["gamma"]
    assert it.pending() == ["start shop:db at alpha"]


def test_a_supervisord_that_dies_with_its_agent_is_lost_after_two_beats() -> None:
    it = site(witness=True)
    it.peers["gamma"].heartbeats = False
    it.now += 0.1
    it.turn(ProbeReport("gamma", "gone"))
    assert it.state("gamma") is A.RUNNING
    it.seconds(2)
    assert it.state("gamma") is A.SILENT
    assert lost(it) == ["gamma"]


def test_a_peer_that_hears_the_host_speaks_against_its_death() -> None:
    it = site(witness=True)
    it.peers["gamma"].heartbeats = False
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, heard=(LOCAL, "gamma"))
    it.now += 0.1
    it.turn(ProbeReport("gamma", "gone"))
    it.seconds(3)
    assert it.state("gamma") is A.RUNNING
    beta.heartbeat = replace(beta.heartbeat, late=("gamma",))
    it.seconds(1)
    assert lost(it) == ["gamma"]


def test_a_restarted_agent_takes_over_who_is_silent() -> None:
    it = Managed({"shop:db": RULE}, peers=PEERS, waits=True)
    it.peers["gamma"].heartbeats = False
    beta = it.peers["beta"]
    vote = Vote(3, "beta", "1")
    it.seconds(1)
    it.turn(beta.fetched())
    assert it.state("gamma") is A.UNKNOWN
    beta.heartbeat = replace(beta.heartbeat, vote=vote, obeyed=3, leads=True, away=(Away("gamma"),))
    it.seconds(2)
    assert (it.core.view().master, it.state("gamma")) == ("beta", A.SILENT)
