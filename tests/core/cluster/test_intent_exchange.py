"""Supervisor's own commands at a member count for the site, and members hear of intents at once."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.intents import GROUP_REMOVED
from supvisors.core.inputs import CallReceived, PeerSnapshot, SetIntent, SnapshotReceived
from supvisors.core.messages import Call, Intent, Vote, Wanted
from supvisors.core.outputs import AppendRecord, PersistIntents, SendCall, SendHeartbeat
from supvisors.model import BY_COMMAND, ProcessInfo, ProcessRule, Topology
from supvisors.model import ProcessState as S
from tests.core.fixed_rules import FixedRules
from tests.core.roles import RoleStage, director, member
from tests.core.stage import LOCAL, of

WEB = "shop:web"
RULES = FixedRules({WEB: ProcessRule(), "lab:probe": ProcessRule()})
CENTURY_NS = 100 * 365 * 86_400 * 10**9


def master(topology: Topology = Topology.HUB) -> RoleStage:
    """Return alpha as the master; m1 is a console."""
    return director(topology, rules=RULES, consoles=("m1",))


def said(
    stage: RoleStage, by: str, wanted: Wanted, why: str = BY_COMMAND, ago_s: int = 0
) -> Intent:
    return Intent("process", WEB, wanted, round((stage.now - ago_s) * 1e9), by, why)


def say(stage: RoleStage, by: str, wanted: Wanted, why: str = BY_COMMAND) -> None:
    stage.seconds(1)
    stage.turn(stage.peers[by].got(said(stage, by, wanted, why)))


def order(stage: RoleStage, wanted: Wanted) -> None:
    stage.turn(SetIntent(1, "process", (WEB,), wanted))


def wanted(stage: RoleStage) -> dict[str, Wanted]:
    return {intent.name: intent.wanted for intent in stage.core.view().intents}


@pytest.mark.parametrize("topology", [Topology.STAR, Topology.HUB])
def test_the_master_adopts_a_stop_under_its_own_name_and_stamp(topology: Topology) -> None:
    stage = master(topology)
    far = replace(said(stage, "m0", "stopped"), stamp=CENTURY_NS, argument="--evil")
    (told,) = of(AppendRecord, stage.turn(stage.peers["m0"].got(far)))
    now_ns = round(stage.now * 1e9)
    assert told.record == Intent("process", WEB, "stopped", now_ns, LOCAL, BY_COMMAND, at="m0")


@pytest.mark.parametrize(
    ("by", "lift", "why", "after"),
    [
        ("m0", "started", BY_COMMAND, "started"),
        ("m0", "auto", GROUP_REMOVED, "auto"),
        ("m0", "drained", BY_COMMAND, "auto"),
        ("m1", "auto", GROUP_REMOVED, "stopped"),
        ("m1", "started", BY_COMMAND, "started"),
    ],
)
def test_a_member_lifts_its_own_stop(by: str, lift: Wanted, why: str, after: Wanted) -> None:
    stage = master()
    say(stage, "m0", "stopped")
    say(stage, by, lift, why)
    assert wanted(stage) == {WEB: after}


@pytest.mark.parametrize(
    ("by", "held", "after"),
    [("m0", "stopped", "stopped"), ("m1", "stopped", "started"), ("m1", "disabled", "disabled")],
)
def test_only_a_console_lifts_the_stop_of_an_operator(by: str, held: Wanted, after: Wanted) -> None:
    stage = master()
    order(stage, held)
    say(stage, by, "stopped")  # it does not become its own by that
    say(stage, by, "auto", GROUP_REMOVED)
    assert wanted(stage) == {WEB: held}
    say(stage, by, "started")
    assert wanted(stage) == {WEB: after}


@pytest.mark.parametrize(
    "fields",
    [
        {"name": "lab:probe"},
        {"name": f"{WEB} at m1"},
        {"name": f"{WEB} at m0"},
        {"kind": "address", "name": "m1", "wanted": "drained"},
        {"wanted": "disabled"},
        {"why": "operator m0#1: stop"},
        {"at": "m1"},
    ],
    ids=str,
)
def test_nothing_else_of_a_member_counts(fields: dict[str, str]) -> None:
    stage = master()
    m1 = stage.peers["m1"]
    stage.turn(m1.got(m1.tap.add("lab", [ProcessInfo("lab", "probe", S.STOPPED)])))
    intent = replace(said(stage, "m0", "stopped"), **fields)  # type: ignore[arg-type]
    stage.turn(stage.peers["m0"].got(intent))
    stage.turn(stage.peers["m0"].fetched(intents=(intent, said(stage, "m1", "stopped"))))
    assert wanted(stage) == {}


@pytest.mark.parametrize(("ago_s", "after"), [(1, "stopped"), (4, "auto")])
def test_a_stop_in_a_list_counts_unless_an_operator_spoke_later(ago_s: int, after: Wanted) -> None:
    stage = master()
    order(stage, "auto")
    stage.seconds(3)
    stage.turn(stage.peers["m0"].fetched(intents=(said(stage, "m0", "stopped", ago_s=ago_s),)))
    assert wanted(stage) == {WEB: after}


def hear_a_stop_after_a_later_start(stage: RoleStage) -> None:
    m0, stop = stage.peers["m0"], said(stage, "m0", "stopped")
    stage.seconds(1)
    order(stage, "started")
    stage.turn(
        m0.got(m0.tap.change("shop", "web", S.STOPPED, wall_ns=stop.stamp, cause=BY_COMMAND))
    )
    stage.turn(m0.got(stop))


def test_a_stop_counts_though_the_start_was_noted_after_it() -> None:
    stage = master()
    hear_a_stop_after_a_later_start(stage)
    assert wanted(stage) == {WEB: "stopped"}


def test_but_not_after_another_start_that_took_it_for_running() -> None:
    stage = master()
    m0 = stage.peers["m0"]
    stage.turn(m0.got(m0.tap.change("shop", "web", S.RUNNING, cause="automatic start of shop")))
    hear_a_stop_after_a_later_start(stage)
    assert wanted(stage) == {WEB: "started"}


COPIES = FixedRules({WEB: ProcessRule(single=False)})


def test_the_stop_of_a_copy_counts_though_its_start_was_adopted_after_it() -> None:
    stage = director(Topology.HUB, rules=COPIES)
    m0, copy = stage.peers["m0"], f"{WEB} at m0"
    stage.turn(m0.got(replace(said(stage, "m0", "stopped"), name=copy)))
    stage.seconds(3)
    stage.turn(m0.got(replace(said(stage, "m0", "auto", ago_s=2), name=copy)))
    stage.turn(m0.got(m0.tap.change("shop", "web", S.STOPPED, wall_ns=1, cause=BY_COMMAND)))
    stage.turn(m0.got(replace(said(stage, "m0", "stopped", ago_s=1), name=copy)))
    assert wanted(stage) == {copy: "stopped"}


def test_an_old_start_of_a_copy_at_a_console_lifts_no_later_stop() -> None:
    stage = director(Topology.HUB, rules=COPIES, consoles=("m1",))
    old = replace(said(stage, "m1", "auto"), name=f"{WEB} at m1")
    stage.seconds(3)
    order(stage, "stopped")
    stage.turn(stage.peers["m1"].fetched(intents=(old,)))
    assert wanted(stage) == {WEB: "stopped"}


def test_a_stop_waits_for_the_next_master() -> None:
    stage = master()
    stage.answers = False
    stage.seconds(8)
    assert stage.core.view().master is None
    say(stage, "m0", "stopped")
    assert wanted(stage) == {}
    stage.answers = True
    stage.seconds(20)
    assert (stage.core.view().master, wanted(stage)) == (LOCAL, {WEB: "stopped"})


def test_a_removal_takes_back_a_stop_that_is_heard_of_only_later() -> None:
    """The master before has adopted the stop, and was away while the member's list came."""
    stage = master()
    m0 = stage.peers["m0"]
    stage.answers = False
    stage.seconds(8)
    stage.turn(m0.got(m0.tap.remove("shop", "web")))
    say(stage, "m0", "auto", GROUP_REMOVED)
    stage.turn(stage.peers["beta"].got(replace(said(stage, "beta", "stopped", ago_s=2), at="m0")))
    stage.answers = True
    stage.seconds(20)
    assert wanted(stage) == {WEB: "auto"}


def test_the_stops_of_an_update_share_one_write_to_the_disk() -> None:
    stage = master()
    m0 = stage.peers["m0"]
    for _ in range(10):
        stage.now += 0.01
        stage.turn(m0.got(said(stage, "m0", "auto", GROUP_REMOVED)))
        stage.turn(m0.got(said(stage, "m0", "stopped")))
    assert len(of(AppendRecord, stage.outputs)) == 19
    assert of(PersistIntents, stage.outputs) == []
    (kept,) = of(PersistIntents, stage.seconds(3))
    assert [(each.wanted, each.at) for each in kept.intents] == [("stopped", "m0")]


def test_members_that_have_a_process_are_told_in_the_turn_of_the_order() -> None:
    stage = master()
    m1 = stage.peers["m1"]
    stage.turn(m1.got(m1.tap.add("lab", [ProcessInfo("lab", "probe", S.STOPPED)])))
    calls = of(SendCall, stage.turn(SetIntent(1, "process", (WEB, "lab:probe"), "disabled")))
    told = {each.address: [intent.name for intent in each.call.intents] for each in calls}
    assert told == {"m0": [WEB], "m1": [WEB, "lab:probe"]}
    assert of(SendCall, stage.seconds(10)) == []


# --- at the member -------------------------------------------------------------------------


def stopped_here() -> tuple[RoleStage, SnapshotReceived]:
    """Return a member where an operator has stopped a program, and the master's answer to that."""
    stage = member(Topology.HUB, RULES)
    stage.say("beta", vote=Vote(3, "beta", "1"), leads=True)
    stage.seconds(2)
    for state in (S.RUNNING, S.STOPPED):
        stage.turn(stage.own.change("shop", "web", state, wall_ns=9, cause=BY_COMMAND))
    adopted = Intent("process", WEB, "stopped", 50, "beta", BY_COMMAND, at=LOCAL)
    told = PeerSnapshot(stage.own.boot, stage.own.seq, (), intents=(adopted,))
    return stage, SnapshotReceived("beta", "1", told)


@pytest.mark.parametrize("is_answer_late", [False, True])
def test_an_update_takes_back_the_stop_that_the_master_has_adopted(is_answer_late: bool) -> None:
    stage, answer = stopped_here()
    removal = stage.own.remove("shop", "web")
    for input_ in (removal, answer) if is_answer_late else (answer, removal):
        stage.turn(input_)
    (kept,) = of(PersistIntents, stage.outputs)[-1].intents
    assert (kept.wanted, kept.why, kept.by) == ("auto", GROUP_REMOVED, LOCAL)
    assert kept in [each.record for each in of(AppendRecord, stage.outputs)]


def test_a_stop_of_a_director_that_comes_late_is_not_made_anew() -> None:
    stage = member(Topology.HUB, RULES)
    started = Intent("process", WEB, "started", 60, "gamma", BY_COMMAND)
    stage.turn(SnapshotReceived("beta", "1", PeerSnapshot("", 0, (), intents=(started,))))
    number = of(SendHeartbeat, stage.outputs)[-1].beat.number
    stop = replace(started, wanted="stopped", stamp=50)
    call = Call("gamma-1", "intend", "", "", None, "1", number, 5, intents=(stop,))
    stage.turn(CallReceived("gamma", call))
    assert stage.core.view().intents == (started,)
