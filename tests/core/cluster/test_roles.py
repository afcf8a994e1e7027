"""Directors and members, in a star and on a hub: who knows, leads and judges what."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.bus.codec import Codec
from supvisors.bus.session import BusSession
from supvisors.core import PeerLimits
from supvisors.core.inputs import (
    CallReceived,
    MasterRequest,
    PeerSnapshot,
    ProbeReport,
    SetAbsence,
    SetFence,
    SnapshotReceived,
)
from supvisors.core.messages import (
    Absence,
    Call,
    Fence,
    HostLost,
    HostSets,
    Request,
    Vote,
)
from supvisors.core.outputs import (
    AppendRecord,
    FetchStream,
    Output,
    PersistDesiredState,
    ReadLease,
    RunLocal,
    SendCallResult,
    SendHeartbeat,
    WriteLease,
)
from supvisors.core.records import Cause, DesiredState
from supvisors.model import (
    AddressState,
    ApplicationRule,
    ProcessInfo,
    ProcessRule,
    ProcessState,
    Topology,
)
from tests.core.fixed_rules import FixedRules
from tests.core.roles import DOWN, UP, RoleStage, director, member
from tests.core.stage import LOCAL, of, published, reasons

HUB = Topology.HUB
STAR = Topology.STAR
A = AddressState
both = pytest.mark.parametrize("topology", [STAR, HUB])
all_three = pytest.mark.parametrize("topology", Topology)


def lost(outputs: list[Output]) -> list[str]:
    records = [output.record for output in of(AppendRecord, outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def respond(stage: RoleStage, *records: DesiredState, version: int = 0, behind: int = 0) -> None:
    told = PeerSnapshot(stage.own.boot, stage.own.seq - behind, (), desired=records)
    stage.turn(SnapshotReceived("beta", "1", replace(told, tap_number=version)))


def saved(stage: RoleStage) -> tuple[DesiredState, ...]:
    last: PersistDesiredState = of(PersistDesiredState, stage.outputs)[-1]
    return last.records


# --- a member ------------------------------------------------------------------------------


@both
def test_a_member_knows_the_directors_by_their_beats_alone(topology: Topology) -> None:
    stage = member(topology)
    stage.turn(replace(stage.peers["beta"].ticked(1), address="m7"))
    shown = {a.address_name: a.state for a in stage.core.view().addresses}
    assert shown == dict.fromkeys(("beta", "gamma", "delta", LOCAL), A.RUNNING)
    assert of(FetchStream, stage.outputs) == []


@both
def test_a_member_never_leads_and_declares_no_loss(topology: Topology) -> None:
    stage = member(topology)
    stage.elect("beta", 3)
    stage.seconds(1)
    assert stage.core.view().master == "beta"
    stage.hush(*stage.peers)
    stage.seconds(40)
    assert (stage.core.view().master, stage.state("beta")) == (None, A.SILENT)
    assert not any(said.heartbeat.leads for said in of(SendHeartbeat, stage.outputs))
    assert lost(stage.outputs) + of(ReadLease, stage.outputs) == []


@both
def test_an_old_token_is_refused(topology: Topology) -> None:
    stage = member(topology)

    def order(by: str, epoch: int) -> list[Output]:
        number = of(SendHeartbeat, stage.outputs)[-1].heartbeat.number
        call = Call(f"{by}-{number}", "start", "shop:web", "", Vote(epoch, by, "1"), "1", number, 5)
        return stage.turn(CallReceived(by, call))

    stage.elect("beta", 3)
    stage.seconds(1)
    assert len(of(RunLocal, order("beta", 3))) == 1
    stage.say("gamma", vote=Vote(4, "gamma", "1"), leads=True)  # beta still claims its epoch
    stage.seconds(1)
    assert "its master is gamma (epoch 4)" in of(SendCallResult, order("beta", 3))[0].answer.text
    assert len(of(RunLocal, order("gamma", 4))) == 1
    stage.hush("gamma")
    stage.seconds(10)
    assert of(RunLocal, order("beta", 3)) == []
    assert of(SendHeartbeat, stage.outputs)[-1].heartbeat.obeyed == 4


@both
def test_the_beats_of_and_for_members_are_flat_in_the_size_of_the_site(topology: Topology) -> None:
    def sizes(count: int) -> tuple[int, int]:
        stage = director(topology, count)
        stage.hush(*(f"m{number}" for number in range(0, count, 2)))
        stage.turn(SetAbsence("m0"))
        heartbeat = replace(of(SendHeartbeat, stage.seconds(12))[-1].heartbeat, number=1)
        session = BusSession(LOCAL, "1", (), stage.core.peer_list, Codec())
        return len(session.short_tick(heartbeat, 1)), len(session.tick(heartbeat, 1))

    (short, whole), (short_of_many, whole_of_many) = sizes(2), sizes(100)
    assert short == short_of_many
    assert whole < whole_of_many
    said = of(SendHeartbeat, member(topology).outputs)[-1].heartbeat
    assert (said.heard, said.peers) == (("beta", "gamma", "delta"), None)


# --- desired state -------------------------------------------------------------------------


@both
def test_the_master_tells_a_member_the_desired_state_of_its_own_processes(
    topology: Topology,
) -> None:
    stage = director(topology)
    m0 = stage.peers["m0"]
    m1 = stage.peers["m1"]
    stage.turn(m1.got(m1.tap.add("lab", [ProcessInfo("lab", "probe", ProcessState.STOPPED)])))
    before = of(SendHeartbeat, stage.seconds(1))[-1].heartbeat.desired_version
    stage.turn(MasterRequest(1, Request("disable", ("shop:web", "lab:probe"))))
    version = of(SendHeartbeat, stage.seconds(1))[-1].heartbeat.desired_version
    assert version > before
    for peer, names in ((m0, ["shop:web"]), (m1, ["lab:probe", "shop:web"])):
        told = stage.core.peer_list(LOCAL, HostSets(member=peer.name))
        assert told is not None
        assert sorted(record.name for record in told.desired) == names
        assert told.timestamp == max(record.timestamp for record in told.desired)
        assert (told.processes, told.tap_seq, told.tap_number) == ((), peer.tap.seq, version)


def test_a_member_asks_until_it_has_the_desired_state_and_saves_it() -> None:
    stage = member(HUB)
    stage.elect("beta", 3)
    stage.say("beta", desired_version=2)
    assert [asked.had for asked in of(FetchStream, stage.seconds(8))] == [
        HostSets(member=LOCAL)
    ] * 2
    respond(stage, version=1)  # the response to an earlier request
    assert len(of(FetchStream, stage.seconds(1))) == 1
    stop = DesiredState("shop:web", stop=Cause(5))
    respond(stage, stop, version=2)
    assert saved(stage) == (stop,)
    assert of(FetchStream, stage.seconds(10)) == []


def test_a_member_saves_what_a_director_sends_although_the_master_lacks_it() -> None:
    stage = member(HUB)
    stage.elect("beta", 3)
    stage.seconds(2)
    number = of(SendHeartbeat, stage.outputs)[-1].heartbeat.number
    disable = DesiredState("shop:web", disable=Cause(5))
    call = Call("gamma-1", "desired", "", "", None, "1", number, 5, desired=(disable,))
    stage.turn(CallReceived("gamma", call))
    respond(stage)
    assert saved(stage) == (disable,)


def test_a_member_asks_until_the_master_knows_its_new_group() -> None:
    stage = member(HUB)
    stage.elect("beta", 3)
    stage.seconds(2)
    respond(stage)
    stage.turn(stage.own.add("lab", [ProcessInfo("lab", "probe", ProcessState.STOPPED)]))
    for behind in (1, 0):
        assert len(of(FetchStream, stage.seconds(1))) == 1
        respond(stage, behind=behind)
    assert of(FetchStream, stage.seconds(10)) == []


# --- who may lead --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("topology", "silent", "master"),
    [
        (STAR, ["beta"], LOCAL),
        (STAR, ["beta", "gamma"], None),
        (HUB, ["beta", "gamma"], LOCAL),
        (Topology.MESH, ["beta", "gamma"], None),
    ],
)
def test_only_directors_count_for_the_quorum(
    topology: Topology, silent: list[str], master: str | None
) -> None:
    stage = director(topology, 9, quorum=None)
    stage.hush(*silent)
    stage.seconds(12)
    assert stage.core.view().master == master


@all_three
def test_a_member_cannot_raise_the_epoch_again_and_again(topology: Topology) -> None:
    stage = director(topology)
    for obeyed in range(100, 2100, 100):
        stage.say("m0", obeyed=obeyed, leads=True, vote=Vote(obeyed, "m0", "1"))
        stage.seconds(1)
    assert (stage.core.view().master, stage.core.view().epoch) == (LOCAL, 101)


@all_three
def test_a_member_is_believed_anew_when_a_director_was_away(topology: Topology) -> None:
    stage = director(topology)
    stage.say("m0", obeyed=5)
    stage.seconds(4)
    stage.say("m0", obeyed=9)  # of a master that was not heard here
    stage.hush("gamma")
    stage.seconds(10)
    assert (stage.core.view().master, stage.core.view().epoch) == (LOCAL, 10)


def test_no_token_is_used_again_that_another_director_has_obeyed() -> None:
    stage = director(HUB)
    stage.say("beta", obeyed=7, vote=None)  # its master is gone, and the bucket with it
    stage.seconds(15)
    assert (stage.core.view().master, stage.core.view().epoch) == (LOCAL, 8)


@pytest.mark.parametrize("verb", ["start", "stop"])
def test_no_further_rank_begins_while_no_server_answers(verb: str) -> None:
    ranks = {"shop": ApplicationRule(1), "lab": ApplicationRule(2)}
    rule = ProcessRule(start_sequence=1, addresses=(LOCAL,))
    stage = director(HUB, rules=FixedRules({"shop:db": rule, "lab:db": rule}, ranks))
    for group in ranks:
        stage.turn(stage.own.add(group, [ProcessInfo(group, "db", ProcessState.STOPPED)]))
        if verb == "stop":
            stage.turn(stage.own.change(group, "db", ProcessState.RUNNING))
    if verb == "stop":
        stage.seconds(2)
        stage.forget()
        stage.turn(MasterRequest(1, Request("shutdown"), wait=False))
    stage.seconds(2)
    (first,) = of(RunLocal, stage.outputs)
    stage.turn(DOWN)
    assert stage.own.command(verb, first.namespec, first.run)
    after = ProcessState.RUNNING if verb == "start" else ProcessState.STOPPED
    stage.turn(stage.own.change(first.namespec.partition(":")[0], "db", after, wall_ns=5))
    stage.seconds(2)
    assert len(of(RunLocal, stage.outputs)) == 1
    stage.turn(UP)
    stage.seconds(1)
    assert [order.verb for order in of(RunLocal, stage.outputs)] == [verb] * 2


# --- verdicts on a hub ---------------------------------------------------------------------


def test_nobody_is_judged_while_the_hub_is_down_or_just_back() -> None:
    stage = director(HUB)
    stage.turn(DOWN)
    stage.hush(*stage.peers)
    stage.seconds(60)
    stage.turn(UP)
    stage.seconds(4)
    assert not any("SILENT" in published(stage.outputs, name) for name in stage.peers)
    assert lost(stage.outputs) == []
    stage.seconds(1)
    assert {stage.state(name) for name in stage.peers} == {A.SILENT}


@pytest.mark.parametrize(
    ("topology", "count", "silent_s"), [(HUB, 5, 5), (HUB, 6, 10), (STAR, 6, 5)]
)
def test_many_that_fall_silent_together_get_one_more_limit(
    topology: Topology, count: int, silent_s: int
) -> None:
    stage = director(topology, 8)
    stage.hush(*(f"m{number}" for number in range(count)))
    stage.seconds(silent_s - 1)
    assert stage.state("m0") is A.RUNNING
    stage.seconds(1)
    assert stage.state("m0") is A.SILENT
    assert any("at once" in reason for reason in reasons(stage.outputs)) == (silent_s == 10)


@both
def test_a_member_that_beats_has_as_long_for_its_list_as_for_its_start(topology: Topology) -> None:
    stage = director(topology)
    stage.hush("m0")
    stage.seconds(6)
    stage.peers["m0"].heartbeats = True  # it is back, and answers no request
    stage.seconds(15)
    assert stage.state("m0") is A.CHECKING
    assert "its process list was not received in time" in str(stage.seconds(1))


@pytest.mark.parametrize("is_accepted", [True, False])
def test_a_loss_waits_for_a_renewal_that_is_sent_after_the_verdict(is_accepted: bool) -> None:
    stage = director(HUB, limits=PeerLimits(auto_fence=True))
    stage.hush("m0")
    stage.seconds(3)
    stage.answers = False
    while not stage.unanswered:  # a renewal is under way when the verdict falls
        stage.core._lease.renew_soon()  # type: ignore[union-attr]
        stage.seconds(1)
    stage.seconds(1)
    assert stage.state("m0") is A.SILENT
    stage.turn(stage.key.perform(stage.unanswered.pop()))
    assert lost(stage.outputs) == []
    assert stage.core.view().fences == ()
    (renewal,) = of(WriteLease, list(stage.unanswered))
    if is_accepted:
        stage.turn(stage.key.perform(renewal))
    stage.seconds(20)
    assert lost(stage.outputs) == ["m0"] * is_accepted
    assert [fence.address for fence in stage.core.view().fences] == ["m0"] * is_accepted


@both
def test_a_member_whose_witness_answers_is_not_lost(topology: Topology) -> None:
    stage = director(topology)
    stage.say("m0", witness="secret")
    stage.seconds(1)
    stage.hush("m0")
    for _ in range(20):
        stage.seconds(1)
        stage.turn(ProbeReport("m0", "lives", "b1", "stopped"))
    assert (stage.state("m0"), lost(stage.outputs)) == (A.SILENT, [])
    stage.turn(ProbeReport("m0", "gone"))
    stage.seconds(2)
    assert lost(stage.outputs) == ["m0"]


# --- absences and fences -------------------------------------------------------------------


@both
def test_a_member_is_absent_until_it_is_back(topology: Topology) -> None:
    stage = director(topology, 3, quorum=None)
    quorum = stage.core.view().quorum
    stage.hush("m0")
    stage.seconds(7)
    stage.turn(SetAbsence("m0"))
    stage.seconds(1)
    assert [(a.address, a.absent) for a in stage.core.view().absences] == [("m0", True)]
    assert stage.core.view().quorum == quorum
    stage.peers["m0"].heartbeats = True
    stage.seconds(1)
    stage.turn(stage.peers["m0"].fetched())
    stage.seconds(2)
    assert [(a.address, a.absent) for a in stage.core.view().absences] == [("m0", False)]


@both
def test_a_member_fences_nobody_and_is_absent_for_itself_alone(topology: Topology) -> None:
    stage = director(topology)
    stage.say("m0", fences=(Fence("m1", 1, True, "m0"),), absences=(Absence("m1", True, 5, "m0"),))
    stage.seconds(2)
    assert (stage.core.view().fences, stage.core.view().absences) == ((), ())
    stage.turn(SetFence("m0", True))
    stage.seconds(1)
    assert lost(stage.outputs) == ["m0"]


@both
def test_a_member_obeys_nobody_while_it_is_fenced(topology: Topology) -> None:
    stage = member(topology)
    stage.elect("beta", 3)
    for fence, master in (
        (Fence("m7", 1, True, "beta"), "beta"),
        (Fence(LOCAL, 1, True, "beta"), None),
        (Fence(LOCAL, 1, False, "beta"), "beta"),
    ):
        for name in stage.peers:
            stage.say(name, fences=(fence,))
        stage.seconds(2)
        assert stage.core.view().master == master
        assert stage.core.view().fences == ()  # it keeps none of other members
