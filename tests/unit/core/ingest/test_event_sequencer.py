"""Tests that missed events are fetched and published once and in order, or reported as a gap."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from supvisors.core.ingest.event_sequencer import HELD_MAX, RETURN_S, TIMEOUT_S, TRIES_MAX
from supvisors.core.protocol.inputs import HistoryReceived, Started
from supvisors.core.protocol.messages import EventHistory, PublishedEvent
from supvisors.core.protocol.outputs import EventGap, EventsBegin, FetchHistory, Output, Publish
from supvisors.domain.model import AddressState, ProcessEvent, ProcessInfo
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_AUTOSTART, ProcessCause
from tests.support.core.stage import Stage, changed, of, stage


def numbers(outputs: Sequence[Output], address: str = "beta") -> list[int]:
    """Return the numbers of the published events of an address."""
    sources = [output.source for output in outputs if isinstance(output, Publish) and output.source]
    return [number for name, _, number in sources if name == address]


def asked(outputs: Sequence[Output]) -> list[tuple[str, str, str, int]]:
    """Return each history request as (peer, address, boot, last known event number)."""
    wanted = [(o.address, o.wanted) for o in of(FetchHistory, outputs)]
    return [(peer, w.address, w.boot, w.after) for peer, w in wanted]


def answer(it: Stage, *events: int, incarnations: tuple[tuple[str, int], ...] = ()) -> list[Output]:
    """Respond to the last history request with the given event numbers."""
    last = of(FetchHistory, it.outputs)[-1]
    wanted = last.wanted
    events_seen = tuple(
        PublishedEvent(n, ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, wanted.address))
        for n in events
    )
    past = EventHistory(wanted.number, wanted.address, incarnations, events_seen)
    return it.handle_input(HistoryReceived(last.address, past))


def miss(it: Stage, count: int, peer: str = "beta") -> None:
    """Produce events on a peer without delivering them."""
    for _ in range(count):
        it.peers[peer].tap.change("shop", "web", S.RUNNING)


def load(it: Stage, peer: str = "beta") -> list[Output]:
    """Deliver a new process snapshot of a peer."""
    return it.handle_input(it.peers[peer].fetched())


def test_missed_events_are_fetched_from_their_host_and_published_before_newer_ones() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    assert numbers(it.handle_input(changed(beta, "web", S.RUNNING))) == [1]
    miss(it, 2)
    outputs = it.handle_input(changed(beta, "web", S.RUNNING))
    assert asked(outputs) == [("beta", "beta", "b1", 1)]
    assert numbers(outputs) == []
    assert numbers(it.handle_input(changed(beta, "web", S.RUNNING))) == []
    assert numbers(answer(it, 2, 3)) == [2, 3, 4, 5]
    assert numbers(it.handle_input(changed(beta, "web", S.RUNNING))) == [6]


def test_process_state_is_updated_without_waiting_for_missed_events() -> None:
    it = stage("beta")
    miss(it, 1)
    it.handle_input(changed(it.peers["beta"], "web", S.FATAL))
    assert it.process().state is S.FATAL


def test_overlapping_history_response_publishes_each_event_once() -> None:
    it = stage("beta")
    miss(it, 3)
    load(it)
    it.handle_input(changed(it.peers["beta"], "web", S.RUNNING))
    assert numbers(answer(it, 1, 2, 3, 4)) == [1, 2, 3, 4]
    assert numbers(it.handle_input(changed(it.peers["beta"], "web", S.RUNNING))) == [5]


def test_missed_events_are_fetched_page_by_page() -> None:
    it = stage("beta")
    miss(it, 4)
    load(it)
    outputs = answer(it, 1, 2)
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [("beta", "beta", "b1", 2)])
    assert asked(answer(it, 3, 4)) == []


def test_other_peers_are_queried_for_events_that_the_origin_no_longer_has() -> None:
    it = stage("beta", "gamma")
    miss(it, 4)
    load(it)
    assert asked(answer(it, 3, 4)) == [("gamma", "beta", "b1", 0)]
    outputs = answer(it, 1, 2)
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [("gamma", "beta", "b1", 2)])
    assert asked(answer(it)) == [("beta", "beta", "b1", 2)]
    assert numbers(answer(it, 3, 4)) == [3, 4]


def test_events_that_no_host_has_are_reported_as_a_gap() -> None:
    it = stage("beta", "gamma")
    miss(it, 4)
    load(it)
    answer(it, 4)
    outputs = answer(it, 3)
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 1, 2)]
    assert numbers(answer(it, 4)) == []
    assert numbers(answer(it, 3)) == [3]


def test_gap_ends_at_the_first_buffered_live_event() -> None:
    it = stage("beta")
    miss(it, 2)
    it.handle_input(changed(it.peers["beta"], "web", S.RUNNING))
    outputs = answer(it)
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 1, 2)]
    assert numbers(outputs) == [3]


def test_history_request_is_retried_before_a_gap_is_reported() -> None:
    it = stage("beta")
    miss(it, 1)
    load(it)
    count = 0
    while not of(EventGap, it.outputs):
        it.seconds(1)
        count += 1
    assert count >= TRIES_MAX * TIMEOUT_S
    assert len(of(FetchHistory, it.outputs)) == TRIES_MAX


def test_history_response_from_the_wrong_peer_or_request_is_ignored() -> None:
    it = stage("beta", "gamma")
    miss(it, 1)
    load(it)
    question = of(FetchHistory, it.outputs)[-1].wanted
    event = PublishedEvent(1, ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, "beta"))
    for peer, number in (("gamma", question.number), ("beta", question.number + 1)):
        assert (
            it.handle_input(HistoryReceived(peer, EventHistory(number, "beta", (), (event,)))) == []
        )
    assert numbers(answer(it, 1)) == [1]


def test_missed_supervisord_incarnations_are_published_in_order() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.handle_input(changed(beta, "web", S.RUNNING))
    beta.tap.boot = "b3"
    beta.tap.seq = 0
    beta.tap.number = 0
    miss(it, 1)
    assert asked(load(it)) == [("beta", "beta", "b1", 1)]
    it.handle_input(changed(beta, "web", S.STOPPED))
    incarnations = (("b3", 2), ("b2", 1), ("b1", 2))
    outputs = answer(it, 2, incarnations=incarnations)
    assert asked(outputs) == [("beta", "beta", "b2", 0)]
    assert asked(answer(it, 1, incarnations=incarnations)) == [("beta", "beta", "b3", 0)]
    answer(it, 1, incarnations=incarnations)
    events_seen = [o.source for o in it.outputs if isinstance(o, Publish) and o.source]
    assert events_seen == [("beta", boot, n) for boot, n in [("b1", 1), ("b1", 2), ("b2", 1)]] + [
        ("beta", "b3", 1),
        ("beta", "b3", 2),
    ]


def test_events_of_many_missed_incarnations_are_all_published() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.handle_input(changed(beta, "web", S.RUNNING))
    beta.tap.boot = "b9"
    beta.tap.seq = 0
    beta.tap.number = 0
    miss(it, 1)
    load(it)
    incarnations = tuple((f"b{n}", 1) for n in range(9, 0, -1))
    outputs = answer(it, incarnations=incarnations)
    while asked(outputs):
        outputs = answer(it, 1, incarnations=incarnations)
    events_seen = [o.source for o in it.outputs if isinstance(o, Publish) and o.source]
    assert events_seen == [("beta", f"b{n}", 1) for n in range(1, 10)]


def test_last_events_of_a_lost_host_are_fetched_from_other_peers() -> None:
    it = stage("beta", "gamma")
    it.handle_input(changed(it.peers["beta"], "web", S.RUNNING))
    it.peers["beta"].heartbeats = False
    it.seconds(20)
    assert asked(it.outputs)[0] == ("gamma", "beta", "b1", 1)
    assert numbers(answer(it, 2, 3, incarnations=(("b1", 3),))) == [2, 3]
    it.forget()
    it.seconds(20)
    assert asked(it.outputs) == []


def lose(it: Stage) -> None:
    """Make beta silent, with two missed events that no other host has."""
    miss(it, 2)
    load(it)
    it.peers["beta"].heartbeats = False
    while it.state("beta") is not AddressState.SILENT:
        it.seconds(1)
    answer(it)
    it.seconds(60)


def test_events_that_only_a_lost_host_has_are_published_when_it_returns() -> None:
    it = stage("beta", "gamma")
    lose(it)
    it.peers["beta"].heartbeats = True
    it.seconds(2)
    assert of(EventGap, it.outputs) == []
    assert asked(load(it)) == [("beta", "beta", "b1", 0)]
    assert numbers(answer(it, 1, 2)) == [1, 2]


def test_gap_is_reported_if_a_lost_host_does_not_return_in_time() -> None:
    it = stage("beta", "gamma")
    lose(it)
    it.seconds(int(RETURN_S))
    assert of(EventGap, it.outputs) == [EventGap("beta", "b1", 1, 2)]


def test_restarted_agent_resumes_after_the_last_event_in_its_journal() -> None:
    it = stage("beta", met=False)
    it = stage("beta", journal_incarnations={"beta": [("b1", 3), ("b0", 9)]})
    miss(it, 5)
    assert asked(load(it)) == [("beta", "beta", "b1", 3)]
    assert numbers(answer(it, 4, 5)) == [4, 5]


@pytest.mark.parametrize(
    ("cause", "ago_s", "is_ours"),
    [
        (ProcessCause(text="automatic start of shop"), 1, True),
        (ProcessCause(text="an operator"), 60, False),
        (BY_AUTOSTART, 1, False),
    ],
)
def test_first_snapshot_fetches_past_events_only_for_starts_commanded_in_this_agent_run(
    cause: ProcessCause, ago_s: int, is_ours: bool
) -> None:
    """The master may reach a host and start its programs before this agent reaches it."""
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
    outputs = it.handle_input(beta.fetched(recent=(ordered,)))
    assert asked(outputs) == ([("beta", "beta", "b1", 1)] if is_ours else [])
    assert of(EventsBegin, outputs) == [EventsBegin("beta", "b1", 1 if is_ours else 2)]


def test_event_buffer_is_bounded_and_the_overflow_is_fetched_later() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    miss(it, 1)
    for _ in range(HELD_MAX + 5):
        it.handle_input(changed(beta, "web", S.RUNNING))
    outputs = answer(it, 1)
    assert numbers(outputs) == list(range(1, HELD_MAX + 2))
    assert asked(outputs) == [("beta", "beta", "b1", HELD_MAX + 1)]


def test_started_input_has_no_journal_incarnations_by_default() -> None:
    assert Started().journal_incarnations == {}
