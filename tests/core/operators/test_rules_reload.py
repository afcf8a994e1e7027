"""A reload of the rules is one act: all hosts have the new ones in force, or none has."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.inputs import (
    CallReceived,
    CallResultReceived,
    LocalResult,
    MasterRequest,
    RulesRead,
)
from supvisors.core.messages import Call, CallResult, Digests, Request, Vote
from supvisors.core.operators.rules_reload import APPLY_S, PATIENCE_S, READ_S
from supvisors.core.outputs import (
    CompleteRequest,
    RunLocal,
    SendCall,
    SendCallResult,
    SendHeartbeat,
)
from supvisors.core.rulebook import NO_RULES
from tests.core.stage import Stage, of, stage

OLD, NEW = "0ld", "new"
RELOAD = MasterRequest(7, Request("reload_rules"), wait=False)


def site(*names: str) -> Stage:
    """Return alpha, the master of all, where the old rules are in force everywhere."""
    return stage(*names, digests=Digests(rules=OLD, version="2"))


def reads(it: Stage, *digests: str | CallResult) -> str:
    """Let all addresses read a file of these digests, or answer so; return the reload."""
    (do,) = of(RunLocal, it.outputs)
    calls = [ask.call for ask in of(SendCall, it.outputs)]
    assert {do.verb, *(call.verb for call in calls)} == {"read_rules"}
    assert {do.argument} == {call.argument for call in calls} or not calls
    it.forget()
    local, *others = (d if isinstance(d, CallResult) else CallResult("", result=d) for d in digests)
    it.turn(LocalResult(do.call_id, local.fault, local.text, local.result))
    for name, call, answer in zip(it.peers, calls, others, strict=False):
        it.turn(CallResultReceived(name, replace(answer, call_id=call.call_id)))
    return str(do.argument)


def apply(it: Stage) -> None:
    """Let our hands have the new rules in force."""
    (do,) = of(RunLocal, it.outputs)
    assert do.verb == "apply_rules"
    it.turn(RulesRead(NO_RULES, NEW, do.argument))
    it.turn(LocalResult(do.call_id))


def follow(it: Stage, *names: str, **fields: Any) -> None:
    """Let peers say which rules they have in force."""
    for name in names:
        peer = it.peers[name]
        peer.beat = replace(peer.beat, digests=replace(peer.beat.digests, **fields))
    it.seconds(1)


def response(it: Stage) -> CompleteRequest | None:
    found = of(CompleteRequest, it.outputs)
    assert len(found) <= 1
    return found[0] if found else None


# --- the master --------------------------------------------------------------------------------


def test_all_read_then_all_have_them_in_force() -> None:
    it = site("beta", "gamma")
    it.turn(RELOAD)
    number = reads(it, NEW, NEW, NEW)
    assert of(RunLocal, it.outputs) == [
        RunLocal(of(RunLocal, it.outputs)[0].call_id, "apply_rules", "", number)
    ]
    apply(it)
    follow(it, "beta", rules=NEW)
    assert of(SendHeartbeat, it.outputs)[-1].beat.digests == Digests(
        rules=NEW, reload=number, version="2"
    )
    assert response(it) is None
    follow(it, "gamma", rules=NEW)
    lines = "alpha: applied (new)\nbeta: applied (new)\ngamma: applied (new)"
    assert response(it) == CompleteRequest(7, result=lines)


def test_a_file_with_a_mistake_keeps_all_from_it() -> None:
    it = site("beta", "gamma")
    it.turn(RELOAD)
    reads(it, NEW, NEW, CallResult("", "FAILED", "refused: rules.xml, line 4"))
    told = response(it)
    assert told is not None
    assert told.fault == "FAILED"
    assert told.text == (
        "the rules were not reloaded: gamma: refused: rules.xml, line 4; alpha: rules file is "
        "valid; beta: rules file is valid"
    )
    assert of(RunLocal, it.outputs) == []


@pytest.mark.parametrize(
    ("digests", "said"),
    [
        (
            (NEW, OLD, OLD),
            "beta, gamma have a different rules file from alpha (checksums: alpha: new, beta: 0ld "
            "(unchanged), gamma: 0ld (unchanged))",
        ),
        (
            (OLD, OLD, ""),
            "gamma has a different rules file from alpha (checksums: alpha: 0ld (unchanged), "
            "beta: 0ld (unchanged), gamma: no rules_file is set)",
        ),
    ],
)
def test_who_has_another_file_is_named_and_nothing_is_changed(
    digests: tuple[str, ...], said: str
) -> None:
    it = site("beta", "gamma")
    it.turn(RELOAD)
    reads(it, *digests)
    cure = "make the files the same, then try again"
    assert response(it) == CompleteRequest(
        7, "FAILED", f"the rules were not reloaded: {said}. Hint: {cure}"
    )
    assert of(RunLocal, it.outputs) == []


def test_who_does_not_answer_is_named_and_nothing_is_changed() -> None:
    it = site("beta", "gamma")
    it.turn(RELOAD)
    late = of(SendCall, it.outputs)[1].call
    reads(it, NEW, NEW)
    it.seconds(READ_S)
    told = response(it)
    assert told is not None
    assert (f"the rules were not reloaded: gamma: no response within {READ_S} s; ") in told.text
    it.turn(CallResultReceived("gamma", CallResult(late.call_id, result=NEW)))
    assert of(RunLocal, it.outputs) == []


def test_who_is_silent_keeps_nobody_from_it_and_is_named() -> None:
    it = site("beta", "gamma")
    it.peers["gamma"].beats = False
    it.seconds(7)
    it.forget()
    it.turn(RELOAD)
    reads(it, NEW, NEW)
    apply(it)
    follow(it, "beta", rules=NEW)
    told = response(it)
    assert told is not None
    assert told.fault == ""
    assert told.result.splitlines()[2].startswith("gamma: skipped because it is SILENT")


def test_who_does_not_say_that_they_are_in_force_is_named() -> None:
    it = site("beta", "gamma")
    it.turn(RELOAD)
    reads(it, NEW, NEW, NEW)
    apply(it)
    follow(it, "beta", rules=NEW)
    it.seconds(APPLY_S)
    told = response(it)
    assert told is not None
    assert told.fault == "FAILED"
    assert "beta: applied (new); gamma: has not yet confirmed" in told.text


def test_who_leads_no_more_changes_nothing() -> None:
    it = site("beta", "gamma")
    it.turn(RELOAD)
    vote = Vote(2, "beta", "1")
    for peer in it.peers.values():
        peer.beat = replace(peer.beat, vote=vote, leads=peer.name == "beta", obeyed=2)
    asks = of(SendCall, it.outputs)
    it.seconds(1)
    assert it.core.view().master == "beta"
    it.turn(LocalResult(of(RunLocal, it.outputs)[0].call_id, result=NEW))
    it.forget()
    for ask in asks:
        it.turn(CallResultReceived(ask.address, CallResult(ask.call.call_id, result=NEW)))
    assert response(it) == CompleteRequest(
        7, "FAILED", "the rules were not reloaded: alpha is no longer the master. Hint: try again"
    )
    assert of(RunLocal, it.outputs) == []


def test_one_reload_at_a_time() -> None:
    it = site("beta")
    it.turn(RELOAD)
    it.turn(replace(RELOAD, request=8))
    told = response(it)
    assert told is not None
    assert told.request == 8
    assert "another rules reload is in progress" in told.text


def test_a_host_alone_reloads_for_itself() -> None:
    it = site()
    it.turn(RELOAD)
    reads(it, NEW)
    apply(it)
    assert response(it) == CompleteRequest(7, result="alpha: applied (new)")


# --- whoever follows ---------------------------------------------------------------------------


def follower() -> Stage:
    """Return alpha that follows beta."""
    it = site("beta", "gamma")
    vote = Vote(2, "beta", "1")
    for peer in it.peers.values():
        peer.beat = replace(peer.beat, vote=vote, leads=peer.name == "beta", obeyed=2)
    it.seconds(1)
    it.forget()
    return it


def asked_to_read(it: Stage) -> None:
    """Let beta have alpha read its file for a reload, `r`."""
    beat = of(SendHeartbeat, it.seconds(1))[-1].beat.number
    it.forget()
    vote = Vote(2, "beta", "1")
    it.turn(CallReceived("beta", Call("c", "read_rules", "", "r", vote, "1", beat, TIMEOUT_S)))
    assert of(RunLocal, it.outputs) == [RunLocal("c", "read_rules", "", "r")]
    it.turn(LocalResult("c", result=NEW))
    assert of(SendCallResult, it.outputs) == [SendCallResult("beta", CallResult("c", result=NEW))]
    it.forget()


def test_an_operator_is_answered_by_the_master() -> None:
    it = follower()
    it.turn(RELOAD)
    (ask,) = of(SendCall, it.outputs)
    assert (ask.address, ask.call.request) == ("beta", Request("reload_rules", by="alpha#7"))
    it.seconds(TIMEOUT_S + 1)  # it takes longer than other calls
    it.turn(CallResultReceived("beta", CallResult(ask.call.call_id, result="beta: applied")))
    assert response(it) == CompleteRequest(7, result="beta: applied")


def test_an_operator_learns_that_the_master_is_lost() -> None:
    it = follower()
    it.turn(RELOAD)
    it.peers["beta"].beats = False
    it.seconds(PATIENCE_S)
    told = response(it)
    assert told is not None
    assert told.text.startswith(f"the master beta did not respond within {PATIENCE_S} s")


@pytest.mark.parametrize("who", ["beta", "gamma"])
def test_what_anybody_has_in_force_was_decided(who: str) -> None:
    """The master may be lost after it has told one of two others."""
    it = follower()
    asked_to_read(it)
    follow(it, who, rules=NEW, reload="another")  # the same rules, and not by this reload
    assert of(RunLocal, it.outputs) == []
    follow(it, who, reload="r")
    (do,) = of(RunLocal, it.outputs)
    assert (do.verb, do.argument) == ("apply_rules", "r")
    it.turn(RulesRead(NO_RULES, NEW, "r"))
    it.forget()
    it.seconds(3)
    assert of(RunLocal, it.outputs) == []  # once
    assert of(SendHeartbeat, it.outputs)[-1].beat.digests.reload == "r"


def test_a_master_that_is_lost_before_it_decides_changes_nothing() -> None:
    it = follower()
    asked_to_read(it)
    it.peers["beta"].beats = False
    it.seconds(30)
    assert of(RunLocal, it.outputs) == []
    assert of(SendHeartbeat, it.outputs)[-1].beat.digests.rules == OLD


def test_the_master_leads_a_reload_for_a_peer() -> None:
    it = site("beta")
    beat = of(SendHeartbeat, it.seconds(1))[-1].beat.number
    it.forget()
    wanted = Request("reload_rules", by="beta#3")
    call = Call("c", "request", "", "", None, "1", beat, TIMEOUT_S, request=wanted)
    it.turn(CallReceived("beta", call))
    assert of(SendCallResult, it.outputs) == []
    reads(it, NEW, OLD)
    (reply,) = of(SendCallResult, it.outputs)
    assert reply.answer.call_id == "c"
    assert "alpha has a different rules file from beta" in reply.answer.text
