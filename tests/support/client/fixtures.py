"""Fixtures for the client tests: a context, a publisher and listeners, with cleanup."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import zmq

from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.harness import TIMEOUT_S, Publisher, Recorder
from tests.support.ports import free_port


@pytest.fixture
def context() -> Iterator[zmq.Context[Any]]:
    """The client's context. Terminating it waits for ever if a socket was left open."""
    context: zmq.Context[Any] = zmq.Context()
    yield context
    context.term()


@pytest.fixture
def publisher() -> Iterator[Publisher]:
    publisher = Publisher()
    yield publisher
    publisher.close()


Listen = Callable[..., Recorder]


@pytest.fixture
def listen(context: zmq.Context[Any]) -> Iterator[Listen]:
    """Make and start a listener: `listen(port, "event", …)`, with its subscriptions."""
    started = []

    def listen(port: int, *headers: str, kind: type[Recorder] = Recorder) -> Recorder:
        recorder = kind(context, port)
        for header in headers:
            recorder.subscribe(header)
        recorder.start()
        started.append(recorder)
        return recorder

    yield listen
    for recorder in started:
        recorder.stop_event.set()
        recorder.subscriber.wake()
        recorder.join(TIMEOUT_S)


@pytest.fixture
def make_agent(tmp_path: Path) -> Iterator[Callable[..., AgentPublisher]]:
    """Make the event interface of an agent: `make_agent(journal=True)`."""
    agents = []

    def make(*, journal: bool = True) -> AgentPublisher:
        agents.append(AgentPublisher(free_port(), tmp_path / "state" if journal else None))
        return agents[-1]

    yield make
    for agent in agents:
        agent.stop()
