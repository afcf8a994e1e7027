"""Resuming streams with slow readers, gaps, and a pruned or disabled journal."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace
from typing import Any

import pytest

from supvisors.api.roles import Role
from supvisors.domain.model import ProcessEvent, ProcessState, ProcessStatus
from supvisors.storage.tokens import TokenStore, new_token
from supvisors.web import limits
from supvisors.web.feed.messages import StreamMessage, message_of, parse_id
from supvisors.web.feed.ring import MessageRing
from supvisors.web.feed.selection import parse_request
from supvisors.web.routes.live import conflated
from supvisors.wire.sync.outputs import Event, Gap, Missed, Status, Vanished
from tests.support.live.harness import wait_for
from tests.support.web.harness import until
from tests.support.web.synthetic import SyntheticAgent, synthetic


def numbers(messages: list[Any]) -> list[int]:
    return [each["data"]["source"][2] for each in messages if each["event"] == "event"]


def first_id(agent: SyntheticAgent) -> str:
    with agent.caller.stream() as messages:
        next(messages)
        agent.events(1)
        return str(until(messages, "event")[-1]["id"])


def resumed(agent: SyntheticAgent, last: str) -> list[Any]:
    with agent.caller.stream(f"events?after={last}") as messages:
        agent.events(1)
        return until(messages, "event", pid=agent.number)


def test_a_stalled_reader_is_disconnected_counted_and_can_resume() -> None:
    with synthetic() as agent:
        with agent.caller.stream() as messages:
            next(messages)
            agent.events(1)
            received = until(messages, "event")
            while not agent.caller.metric("readers_ended_total", why="slow"):
                assert agent.number < 10_000
                agent.events(100, "x" * 8000)
                wait_for(
                    lambda: agent.caller.metric("events_total", header="event") == agent.number
                )
            *rest, end = messages
        received += rest
        assert (end["event"], end["data"]["why"]) == ("end", "slow")
        assert end["data"]["behind"] > 0
        received += resumed(agent, received[-1]["id"])
        assert numbers(received) == list(range(1, agent.number + 1))


def test_slow_anonymous_replays_do_not_block_authenticated_history_queries() -> None:
    with synthetic() as agent, ExitStack() as stack:
        token, record = new_token("alice", Role.WATCH)
        TokenStore(str(agent.directory)).add(record)
        agent.events(2100, "x" * 500)
        for _ in range(limits.REPLAYS_MAX):
            until(stack.enter_context(agent.caller.stream("events?since=1h")), "event")
        page = replace(agent.caller, token=token).get("history?header=event&limit=1").json
        assert numbers(page["items"]) == [1]
        assert agent.caller.metric("readers", kind="ndjson") == limits.REPLAYS_MAX


def test_an_event_in_both_the_journal_and_the_buffer_is_sent_once() -> None:
    with synthetic() as agent:
        agent.events(3100, "x" * 500)
        wait_for(lambda: agent.caller.metric("events_total", header="event") == agent.number)
        with agent.caller.stream("events?since=1h") as messages:
            received = until(messages, "event")  # the last page is not asked for yet
            for _ in range(2):
                agent.events(5)
                received += until(messages, "event", pid=agent.number)
        assert numbers(received) == list(range(1, agent.number + 1))


def test_a_replay_resumes_from_any_id_and_reports_a_gap_before_live_events() -> None:
    with synthetic() as agent:
        last = first_id(agent)
        agent.lose(2)
        agent.events(3)
        agent.start_http_server()
        received = resumed(agent, last)
        assert received[0]["data"] == {
            "header": "event",
            "from": 2,
            "to": 3,
            "source": ["alpha", "boot"],
        }
        assert numbers(received) == [4, 5, 6, 7]
        for cut, message in enumerate(received[1:], 2):
            whole = received[:cut] + resumed(agent, message["id"])
            assert numbers(whole) == list(range(4, agent.number + 1))
        ahead = parse_id(last)._replace(record=1000)
        with agent.caller.stream(f"events?after={ahead}") as messages:
            until(messages, "gap")
            agent.events(1)
            until(messages, "event", pid=agent.number)


def test_events_pruned_from_the_journal_are_reported_as_a_numbered_gap() -> None:
    with synthetic(journal_bytes=1_000_000) as agent:
        last = first_id(agent)
        agent.events(3000, "x" * 2000)
        oldest = "history?header=event&limit=1"
        wait_for(lambda: numbers(agent.caller.get(oldest).json["items"]) != [1], every_s=0.5)
        agent.start_http_server()
        received = resumed(agent, last)
        assert [each["event"] for each in received[:2]] == ["gap", "snapshot"]
        gaps = [each["data"] for each in received if each["event"] == "gap"]
        missed = {number for gap in gaps for number in range(gap["from"], gap["to"] + 1)}
        assert sorted([*missed, *numbers(received)]) == list(range(2, agent.number + 1))


def test_without_a_journal_streams_resume_only_from_the_buffer() -> None:
    with synthetic(journal_bytes=0) as agent:
        last = first_id(agent)
        agent.events(2)
        assert numbers(resumed(agent, last)) == [2, 3, 4]
        agent.start_http_server()
        for query in (f"after={last}", "since=1h"):
            with agent.caller.stream(f"events?{query}") as messages:
                assert [next(messages)["event"] for _ in range(2)] == ["gap", "snapshot"]
                agent.events(1)
                assert numbers(until(messages, "event")) == [agent.number]


@pytest.mark.parametrize(("size", "held"), [(1, limits.RING_MESSAGES_MAX), (1_000_000, 16)])
def test_the_message_buffer_is_bounded(size: int, held: int) -> None:
    ring = MessageRing()
    message = StreamMessage("event", bytes(size))
    first = ring.head
    for _ in range(held):
        ring.append(message)
    assert ring.can_resume_from(first)
    ring.append(message)
    assert not ring.can_resume_from(first)


def test_stream_filter_passes_gaps_and_removals_that_may_concern_matching_events() -> None:
    query = {"application": ["shop"], "state": ["FATAL"], "address": ["beta"]}
    passes = parse_request(query, ()).filter.passes
    for news in (Gap("event", 1, 2), Missed("beta", "b", 1, 2), Vanished("shop", "web")):
        assert passes(message_of(news))
    for news in (Missed("alpha", "b", 1, 2), Vanished("mill", "web")):
        assert not passes(message_of(news))


@pytest.mark.parametrize("name", ["shop", "web"])
def test_process_filter_accepts_the_name_of_a_group_or_a_process(name: str) -> None:
    passes = parse_request({"process": [name]}, ()).filter.passes
    assert passes(message_of(Vanished("shop", "web")))
    assert not passes(message_of(Vanished("mill", "db")))


def test_conflation_keeps_every_event_and_the_last_status() -> None:
    def status(name: str, state: ProcessState) -> StreamMessage:
        return message_of(Status(ProcessStatus("g", name, state, True, 1), None, 1))

    body = ProcessEvent("g", "a", ProcessState.FATAL, True, 1, 0, "alpha")
    event = message_of(Event(body, ("alpha", "b", 1), None, 1))
    rest = [event, status("b", ProcessState.FATAL), event, status("a", ProcessState.FATAL)]
    assert conflated([status("a", ProcessState.STOPPED), *rest]) == rest
