"""What this agent missed is asked for and told late, in order, once; the rest is a gap."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from supvisors.core.ingest.event_sequencer import HELD_MAX, RETURN_S, TIMEOUT_S, TRIES_MAX
from supvisors.core.inputs import PastReceived, Started
from supvisors.core.messages import Past, PastEvent
from supvisors.core.outputs import EventGap, EventsBegin, FetchPast, Output, Publish
from supvisors.model import BY_AUTOSTART, AddressState, ProcessEvent, ProcessInfo
from supvisors.model import ProcessState as S
from tests.core.stage import Stage, changed, of, stage


def numbers(outputs: Sequence[Output], address: str = "beta") -> list[int]:
    """Return the numbers of the events of an address that were told."""
    sources = [output.source for output in outputs if isinstance(output, Publish) and output.source]
    return [number for name, _, number in sources if name == address]


def asked(outputs: Sequence[Output]) -> list[tuple[str, str, str, int]]:
    """Return who was asked for what: peer, address, boot and number after which."""
    wanted = [(o.address, o.wanted) for o in of(FetchPast, outputs)]
    return [(peer, w.address, w.boot, w.after) for peer, w in wanted]


def answer(it: Stage, *events: int, lives: tuple[tuple[str, int], ...] = ()) -> list[Output]:
    """Let the peer that was asked last tell these events."""
    last = of(FetchPast, it.outputs)[-1]
    wanted = last.wanted
    told = tuple(
        PastEvent(n, ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, wanted.address))
        for n in events
    )
    past = Past(wanted.number, wanted.address, lives, told)
    return it.turn(PastReceived(last.address, past))


def miss(it: Stage, count: int, peer: str = "beta") -> None:
    """Let events happen that nobody hears."""
    for _ in range(count):
        it.peers[peer].tap.change("shop", "web", S.RUNNING)


def load(it: Stage, peer: str = "beta") -> list[Output]:
    """Let the list of a peer come again."""
    return it.turn(it.peers[peer].fetched())


def test_what_was_missed_is_asked_of_whose_it_is_and_told_before_what_is_newer() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    assert numbers(it.turn(changed(beta, "web", S.RUNNING))) == [1]
    miss(it, 2)
    outputs = it.turn(changed(beta, "web", S.RUNNING))
    assert asked(outputs) == [("beta", "beta", "b1", 1)]
    assert numbers(outputs) == []
    assert numbers(it.turn(changed(beta, "web", S.RUNNING))) == []
    assert numbers(answer(it, 2, 3)) == [2, 3, 4, 5]
    assert numbers(it.turn(changed(beta, "web", S.RUNNING))) == [6]


def test_the_state_of_a_process_does_not_wait_for_its_events() -> None:
    it = stage("beta")
    miss(it, 1)
    it.turn(changed(it.peers["beta"], "web", S.FATAL))
    assert it.process().state is S.FATAL


def test_an_answer_that_overlaps_is_told_once() -> None:
    it = stage("beta")
    miss(it, 3)
    load(it)
    it.turn(changed(it.peers["beta"], "web", S.RUNNING))
    assert numbers(answer(it, 1, 2, 3, 4)) == [1, 2, 3, 4]
    assert numbers(it.turn(changed(it.peers["beta"], "web", S.RUNNING))) == [5]


def test_page_after_page_is_asked_for() -> None:
    it = stage("beta")
    miss(it, 4)
    load(it)
    outputs = answer(it, 1, 2)
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [("beta", "beta", "b1", 2)])
    assert asked(answer(it, 3, 4)) == []


def test_the_others_are_asked_for_what_its_own_agent_does_not_have() -> None:
    it = stage("beta", "gamma")
    miss(it, 4)
    load(it)
    assert asked(answer(it, 3, 4)) == [("gamma", "beta", "b1", 0)]
    outputs = answer(it, 1, 2)
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [("gamma", "beta", "b1", 2)])
    assert asked(answer(it)) == [("beta", "beta", "b1", 2)]
    assert numbers(answer(it, 3, 4)) == [3, 4]


def test_what_nobody_has_is_a_gap() -> None:
    it = stage("beta", "gamma")
    miss(it, 4)
    load(it)
    answer(it, 4)
    outputs = answer(it, 3)
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 1, 2)]
    assert numbers(answer(it, 4)) == []
    assert numbers(answer(it, 3)) == [3]


def test_a_gap_ends_where_a_live_event_waits() -> None:
    it = stage("beta")
    miss(it, 2)
    it.turn(changed(it.peers["beta"], "web", S.RUNNING))
    outputs = answer(it)
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 1, 2)]
    assert numbers(outputs) == [3]


def test_who_does_not_answer_is_asked_again_and_no_gap_is_told_before() -> None:
    it = stage("beta")
    miss(it, 1)
    load(it)
    count = 0
    while not of(EventGap, it.outputs):
        it.seconds(1)
        count += 1
    assert count >= TRIES_MAX * TIMEOUT_S
    assert len(of(FetchPast, it.outputs)) == TRIES_MAX


def test_an_answer_of_somebody_else_or_to_another_question_counts_for_nothing() -> None:
    it = stage("beta", "gamma")
    miss(it, 1)
    load(it)
    question = of(FetchPast, it.outputs)[-1].wanted
    event = PastEvent(1, ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, "beta"))
    for peer, number in (("gamma", question.number), ("beta", question.number + 1)):
        assert it.turn(PastReceived(peer, Past(number, "beta", (), (event,)))) == []
    assert numbers(answer(it, 1)) == [1]


def test_the_lives_of_a_supervisord_that_were_missed_are_told_one_after_the_other() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.turn(changed(beta, "web", S.RUNNING))
    beta.tap.boot = "b3"
    beta.tap.seq = 0
    beta.tap.number = 0
    miss(it, 1)
    assert asked(load(it)) == [("beta", "beta", "b1", 1)]
    it.turn(changed(beta, "web", S.STOPPED))
    lives = (("b3", 2), ("b2", 1), ("b1", 2))
    outputs = answer(it, 2, lives=lives)
    assert asked(outputs) == [("beta", "beta", "b2", 0)]
    assert asked(answer(it, 1, lives=lives)) == [("beta", "beta", "b3", 0)]
    answer(it, 1, lives=lives)
    told = [o.source for o in it.outputs if isinstance(o, Publish) and o.source]
    assert told == [("beta", boot, n) for boot, n in [("b1", 1), ("b1", 2), ("b2", 1)]] + [
        ("beta", "b3", 1),
        ("beta", "b3", 2),
    ]


def test_more_lives_than_are_told_apart_are_told_all_the_same() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.turn(changed(beta, "web", S.RUNNING))
    beta.tap.boot = "b9"
    beta.tap.seq = 0
    beta.tap.number = 0
    miss(it, 1)
    load(it)
    lives = tuple((f"b{n}", 1) for n in range(9, 0, -1))
    outputs = answer(it, lives=lives)
    while asked(outputs):
        outputs = answer(it, 1, lives=lives)
    told = [o.source for o in it.outputs if isinstance(o, Publish) and o.source]
    assert told == [("beta", f"b{n}", 1) for n in range(1, 10)]


def test_the_end_of_a_host_that_is_gone_is_asked_of_the_others() -> None:
    it = stage("beta", "gamma")
    it.turn(changed(it.peers["beta"], "web", S.RUNNING))
    it.peers["beta"].heartbeats = False
    it.seconds(20)
    assert asked(it.outputs)[0] == ("gamma", "beta", "b1", 1)
    assert numbers(answer(it, 2, 3, lives=(("b1", 3),))) == [2, 3]
    it.forget()
    it.seconds(20)
    assert asked(it.outputs) == []


def lose(it: Stage) -> None:
    """Let beta be gone, of whom two events are known and had by nobody else."""
    miss(it, 2)
    load(it)
    it.peers["beta"].heartbeats = False
    while it.state("beta") is not AddressState.SILENT:
        it.seconds(1)
    answer(it)
    it.seconds(60)


def test_what_only_a_host_that_is_gone_has_is_told_when_it_returns() -> None:
    it = stage("beta", "gamma")
    lose(it)
    it.peers["beta"].heartbeats = True
    it.seconds(2)
    assert of(EventGap, it.outputs) == []
    assert asked(load(it)) == [("beta", "beta", "b1", 0)]
    assert numbers(answer(it, 1, 2)) == [1, 2]


def test_who_does_not_return_is_not_waited_for_without_end() -> None:
    it = stage("beta", "gamma")
    lose(it)
    it.seconds(int(RETURN_S))
    assert of(EventGap, it.outputs) == [EventGap("beta", "b1", 1, 2)]


def test_an_agent_goes_on_where_its_journal_ends() -> None:
    it = stage("beta", met=False)
    it = stage("beta", told={"beta": [("b1", 3), ("b0", 9)]})
    miss(it, 5)
    assert asked(load(it)) == [("beta", "beta", "b1", 3)]
    assert numbers(answer(it, 4, 5)) == [4, 5]


@pytest.mark.parametrize(
    ("cause", "ago_s", "is_ours"),
    [("automatic start of shop", 1, True), ("an operator", 60, False), (BY_AUTOSTART, 1, False)],
)
def test_before_the_first_meeting_counts_what_was_ordered_in_the_life_of_this_agent(
    cause: str, ago_s: int, is_ours: bool
) -> None:
    """The master may meet a host first, and start its programs."""
    it = stage("beta", met=False)
    beta = it.peers["beta"]
    it.seconds(2)
    miss(it, 1)
    (shown,) = (a for a in it.core.view().addresses if a.address_name == "beta")
    wall_ns = shown.remote_time_ms * 1_000_000 - ago_s * 10**9
    beta.tap.track(ProcessInfo("shop", "web", S.STOPPED))
    if cause != BY_AUTOSTART:
        assert beta.tap.command("start", "shop:web", None)
    ordered = beta.tap.change("shop", "web", S.STARTING, wall_ns=wall_ns, cause=cause)
    outputs = it.turn(beta.fetched(recent=(ordered,)))
    assert asked(outputs) == ([("beta", "beta", "b1", 1)] if is_ours else [])
    assert of(EventsBegin, outputs) == [EventsBegin("beta", "b1", 1 if is_ours else 2)]


def test_waiting_events_are_bounded_and_those_beyond_are_asked_for() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    miss(it, 1)
    for _ in range(HELD_MAX + 5):
        it.turn(changed(beta, "web", S.RUNNING))
    outputs = answer(it, 1)
    assert numbers(outputs) == list(range(1, HELD_MAX + 2))
    assert asked(outputs) == [("beta", "beta", "b1", HELD_MAX + 1)]


def test_started_without_a_journal_nothing_is_known() -> None:
    assert Started().told == {}
