"""A cursor on other hosts, with real publishers and journals."""

from __future__ import annotations

import asyncio
import logging
import queue
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import zmq

from supvisors.client import (
    CursorError,
    Event,
    Gap,
    Lost,
    Missed,
    ProcessEvent,
    ProcessState,
    Survived,
    connect,
)
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.wire.sync import synchroniser
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.harness import TIMEOUT_S
from tests.support.ports import free_port

Source = tuple[str, str, int]
Items = list[Event | Lost | Survived | Gap | Missed]
SURVIVOR = ProcessEvent("shop", "web", ProcessState.RUNNING, True, 1, 42, "far")


@pytest.fixture
def agents(tmp_path: Path) -> Iterator[list[AgentPublisher]]:
    with ExitStack() as stack:
        made = []
        for name in ("alpha", "beta"):
            made.append(AgentPublisher(free_port(), tmp_path / name))
            stack.callback(made[-1].stop)
        yield made


def publish(agent: AgentPublisher, sources: list[Source]) -> None:
    for source in sources:
        body = ProcessEvent("shop", "web", ProcessState.FATAL, True, int(time.time()), 0, "far")
        agent.publish(body, source)


def runs(address: str, first: int, count: int) -> list[Source]:
    """Return two events for each of several runs of a supervisord."""
    return [(address, f"b{run}", n) for run in range(first, first + count) for n in (1, 2)]


def resume(agent: AgentPublisher, cursor: str | None, limit: int = 0) -> tuple[Items, str | None]:
    """Return the replayed items, or the first `limit` of them, and the cursor after them."""

    async def read() -> tuple[Items, str | None]:
        items: Items = []
        async with connect(port=agent.port, cursor=cursor) as stream:
            async for item in stream.history():
                items.append(item)
                if len(items) == limit:
                    break
            return items, stream.cursor

    return asyncio.run(asyncio.wait_for(read(), TIMEOUT_S))


def ids(items: Items) -> list[object]:
    return [item.id if isinstance(item, Event) else item for item in items]


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [4, 10, 30])
@pytest.mark.parametrize("limit", [0, 11], ids=["whole replays", "interrupted replays"])
def test_moving_back_and_forth_delivers_each_later_event_once(
    agents: list[AgentPublisher], restarts: int, limit: int
) -> None:
    for agent in agents:
        publish(agent, runs("far", 0, restarts) + runs("near", 0, 1))
    _, cursor = resume(agents[0], None)
    expected: list[Source] = []
    received: Items = []
    for move in range(1, 5):
        far = runs("far", move * restarts, restarts)
        near = runs("near", move, 1)
        publish(agents[0], far + near)
        publish(agents[1], near + far)
        expected += far + near
        items, cursor = resume(agents[move % 2], cursor, limit)
        received += items
    received += resume(agents[1], cursor)[0]
    assert sorted(map(str, ids(received))) == sorted(map(str, expected))


def test_a_move_reports_one_gap_and_the_events_that_the_journal_lacks(
    agents: list[AgentPublisher],
) -> None:
    alpha, beta = agents
    for agent in agents:
        publish(agent, runs("far", 0, 1))
    _, cursor = resume(alpha, None)
    publish(beta, [("far", "b0", 5), ("far", "b1", 2)])
    gap, *rest = ids(resume(beta, cursor)[0])
    assert isinstance(gap, Gap)
    assert rest == [
        Missed("far", "b0", 3, 4),
        ("far", "b0", 5),
        Missed("far", "b1", 1, 1),
        ("far", "b1", 2),
    ]


def test_a_lost_process_is_replayed_as_lost_and_not_as_an_event(
    agents: list[AgentPublisher],
) -> None:
    _, cursor = resume(agents[0], None)
    publish(agents[0], [("far/lost", "17", 1)])
    assert [type(item) for item in resume(agents[0], cursor)[0]] == [Lost]


def test_a_survivor_is_replayed_once_on_another_host(agents: list[AgentPublisher]) -> None:
    _, cursor = resume(agents[0], None)
    for agent in agents:
        publish(agent, [("far/lost", "17", 1)])
    _, cursor = resume(agents[0], cursor)
    agents[1].publish(SURVIVOR, ("far/lost", "17", 2))
    items, cursor = resume(agents[1], cursor)
    assert [type(item) for item in items] == [Survived]
    assert resume(agents[1], cursor)[0] == []


def test_thread_passes_a_survivor_to_its_own_callback(
    agents: list[AgentPublisher], context: zmq.Context[Any]
) -> None:
    agent = agents[0]
    calls = queue.SimpleQueue[object]()

    class Auditor(SupvisorsEventInterface):
        def on_survived(self, data: dict[str, Any]) -> None:
            calls.put((self.event_id, data["pid"]))

    _, start = resume(agent, None)
    auditor = Auditor(context, agent.port, logging.Logger("test"), synchronised=True, cursor=start)
    auditor.subscribe_process_event()
    agent.publish(SURVIVOR, ("far/lost", "17", 2))
    auditor.start()
    try:
        assert calls.get(timeout=TIMEOUT_S) == (("far/lost", "17", 2), 42)
    finally:
        auditor.stop()


@pytest.mark.parametrize("text", ["", "{}", '{"journal":"j","seq":-1,"high":{}}', "\udcff"])
def test_a_damaged_cursor_raises_cursor_error(text: str) -> None:
    with pytest.raises(CursorError, match="damaged"):
        connect(cursor=text)


def test_previous_cursor_resumes_at_the_last_item(agents: list[AgentPublisher]) -> None:
    agent = agents[0]

    async def fail_at_second_event() -> str | None:
        async with connect(port=agent.port) as stream:
            publish(agent, runs("far", 0, 2))
            await anext(stream)
            await anext(stream)
            return stream.previous_cursor

    cursor = asyncio.run(asyncio.wait_for(fail_at_second_event(), TIMEOUT_S))
    assert ids(resume(agent, cursor)[0]) == runs("far", 0, 2)[1:]


def test_thread_cursor_stays_before_an_event_whose_callback_has_failed(
    agents: list[AgentPublisher], context: zmq.Context[Any]
) -> None:
    agent = agents[0]
    sources = runs("far", 0, 2)
    calls = queue.SimpleQueue[object]()

    class Auditor(SupvisorsEventInterface):
        def on_process_event(self, data: dict[str, Any]) -> None:
            calls.put((self.event_id, self.facts is not None))
            if self.event_id == sources[1]:
                raise OSError("the disk is full")

    _, start = resume(agent, None)
    auditor = Auditor(context, agent.port, logging.Logger("test"), synchronised=True, cursor=start)
    publish(agent, sources)
    auditor.start()
    try:
        assert [calls.get(timeout=TIMEOUT_S) for _ in sources] == [(each, True) for each in sources]
    finally:
        auditor.stop()
    assert ids(resume(agent, auditor.cursor)[0]) == sources[1:]


@pytest.mark.slow
def test_a_slow_program_is_not_stale_but_a_stopped_agent_is(
    agents: list[AgentPublisher], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(synchroniser, "STALE_S", 2.0)
    agent = agents[0]

    async def scenario() -> None:
        async with connect(port=agent.port) as stream:
            time.sleep(3)
            publish(agent, runs("far", 0, 1)[:1])
            assert (await anext(stream)).header == "event"
            agent.stop()
            assert ((await anext(stream)).header, stream.is_stale) == ("stale", True)
            agent.start()
            assert ((await anext(stream)).header, stream.is_stale) == ("current", False)

    asyncio.run(asyncio.wait_for(scenario(), TIMEOUT_S))
