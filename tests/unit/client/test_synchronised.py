"""The thread client on dialect 2, on the publisher and the journal of an agent."""

from __future__ import annotations

import contextlib
import io
import logging
import queue
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import zmq

from supvisors.client import eventsocket
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.domain.model import ApplicationStatus, ProcessState, ProcessStatus
from supvisors.wire.sync.cluster import Cluster
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.harness import (
    BODIES,
    TIMEOUT_S,
    Publisher,
    answer_second_snapshot,
    snapshots_requested_after_restart,
)

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED
UNKNOWN = ProcessState.UNKNOWN
MakeSite = Callable[..., AgentPublisher]


class Listener(SupvisorsEventInterface):
    """Records each callback and the cursor at that moment."""

    def __init__(self, context: zmq.Context[Any], port: int, **more: Any) -> None:
        self.calls: queue.SimpleQueue[tuple[str, Any]] = queue.SimpleQueue()
        self.cursors: list[tuple[int, str | None]] = []
        super().__init__(context, port, logging.Logger("test"), synchronised=True, **more)

    def next(self) -> tuple[str, Any]:
        return self.calls.get(timeout=TIMEOUT_S)

    def next_event(self) -> int:
        """Return the number of the next event, skipping other callbacks."""
        while True:
            name, data = self.next()
            assert name != "gap"
            if name == "event":
                return int(data["now"])

    def on_snapshot(self, cluster: Cluster) -> None:
        self.calls.put(("snapshot", dict(cluster.processes)))

    def on_supvisors_status(self, data: dict[str, Any]) -> None:
        self.calls.put(("supvisors", data))

    def on_address_status(self, data: dict[str, Any]) -> None:
        self.calls.put(("address", data))

    def on_application_status(self, data: dict[str, Any]) -> None:
        self.calls.put(("application", data["statename"]))

    def on_process_status(self, data: dict[str, Any]) -> None:
        self.calls.put(("process", data["statename"]))

    def on_process_event(self, data: dict[str, Any]) -> None:
        self.cursors.append((data["now"], self.cursor))
        self.calls.put(("event", data))

    def on_removed(self, application: str, process: str) -> None:
        self.calls.put(("removed", (application, process)))

    def on_gap(self, header: str, first: int, last: int) -> None:
        self.calls.put(("gap", (header, first, last)))

    def on_missed(self, address: str, boot: str, first: int, last: int) -> None:
        self.calls.put(("missed", (address, boot, first, last)))


Listen = Callable[..., Listener]


@pytest.fixture
def listen(context: zmq.Context[Any]) -> Iterator[Listen]:
    started = []

    def listen(port: int, **more: Any) -> Listener:
        started.append(Listener(context, port, **more))
        started[-1].start()
        return started[-1]

    yield listen
    for listener in started:
        listener.stop()


def test_client_gets_the_snapshot_and_then_every_change_in_order(
    make_agent: MakeSite, listen: Listen
) -> None:
    agent = make_agent()
    for body in BODIES.values():
        agent.publish(body, ("alpha", "b0", 1) if body == BODIES["event"] else None)
    listener = listen(agent.port)
    assert listener.next() == ("snapshot", {"web:nginx": BODIES["process"]})
    assert listener.cluster.supvisors == BODIES["supvisors"]
    assert dict(listener.cluster.addresses) == {"alpha": BODIES["address"]}
    assert dict(listener.cluster.applications) == {"web": BODIES["application"]}
    agent.change(STOPPED)
    assert [listener.next()[0] for _ in range(3)] == ["event", "process", "application"]
    assert listener.cluster.processes["web:nginx"].state is STOPPED
    assert listener.received == 4
    assert listener.callback_errors == 0


def test_removed_processes_and_applications_leave_the_cluster_view(
    make_agent: MakeSite, listen: Listen
) -> None:
    agent = make_agent()
    agent.change(RUNNING)
    listener = listen(agent.port)
    assert listener.next()[0] == "snapshot"
    agent.publish(ProcessStatus("web", "nginx", UNKNOWN), gone=True)
    assert listener.next() == ("process", "UNKNOWN")
    assert listener.next() == ("removed", ("web", "nginx"))
    agent.publish(ApplicationStatus("web", listener.cluster.applications["web"].state), gone=True)
    assert [listener.next()[0] for _ in range(2)] == ["application", "removed"]
    assert not listener.cluster.processes
    assert not listener.cluster.applications


@pytest.mark.slow
def test_events_that_no_agent_received_are_reported_as_missed(
    make_agent: MakeSite, listen: Listen
) -> None:
    agent = make_agent()
    listener = listen(agent.port)
    assert listener.next()[0] == "snapshot"
    agent.change(RUNNING)
    agent.lose(2)
    agent.change(STOPPED)
    received = [listener.next() for _ in range(7)]
    assert [name for name, _ in received if name in ("event", "missed")] == [
        "event",
        "missed",
        "event",
    ]
    assert ("missed", ("alpha", "b1", 2, 3)) in received
    agent.lose(1)
    agent.give_up()
    assert listener.next() == ("missed", ("alpha", "b1", 5, 5))


def test_subscriptions_select_which_callbacks_run(make_agent: MakeSite, listen: Listen) -> None:
    agent = make_agent()
    listener = listen(agent.port)
    assert listener.next()[0] == "snapshot"

    def received() -> list[str]:
        """Return the callbacks for one change. Another process marks the end."""
        agent.change(RUNNING)
        agent.publish(ProcessStatus("fence", "fence", UNKNOWN))
        names = []
        while (call := listener.next()) != ("process", "UNKNOWN"):
            names.append(call[0])
        return names

    listener.subscriber.subscribe_process_status()
    assert received() == ["process"]
    listener.subscribe_all()
    listener.unsubscribe_process_status()
    assert received() == ["event", "process", "application"]
    listener.subscribe_process_status()
    listener.subscribe_process_status()
    listener.subscribe_application_status()
    listener.unsubscribe_all()
    listener.unsubscribe_process_status()
    assert received() == ["process", "application"]
    assert listener.cluster.processes["web:nginx"].state is RUNNING


@pytest.mark.parametrize("journal", [True, False])
def test_no_event_is_duplicated_when_the_publisher_restarts(
    make_agent: MakeSite, listen: Listen, journal: bool
) -> None:
    """The restarted publisher repeats its last event, which the client must drop."""
    agent = make_agent(journal=journal)
    listener = listen(agent.port)
    assert listener.next()[0] == "snapshot"
    agent.change(RUNNING)
    assert [listener.next()[0] for _ in range(3)] == ["event", "process", "application"]
    agent.stop()
    agent.start()
    agent.repeat(1)
    agent.change(STOPPED)
    received: list[tuple[str, Any]] = []
    while not received or received[-1] != ("application", "STOPPED"):
        received.append(listener.next())
    events = [data["now"] for name, data in received if name == "event"]
    gaps = [data for name, data in received if name == "gap"]
    if journal:
        assert (events, gaps) == ([2], []) or listener.next_event() == 2
    else:
        assert ("event", 2, 0) in gaps
    assert listener.cluster.processes["web:nginx"].state is STOPPED


def test_a_client_resumes_from_a_cursor_saved_in_a_callback(
    make_agent: MakeSite, listen: Listen
) -> None:
    """A cursor saved in a callback points just after the event being delivered."""
    agent = make_agent()
    first = listen(agent.port)
    assert first.next()[0] == "snapshot"
    for _ in range(5):
        agent.change(RUNNING)
        agent.change(STOPPED)
    assert [first.next_event() for _ in range(10)] == list(range(1, 11))
    first.stop()
    agent.stop()
    agent.start()
    agent.repeat(3)
    agent.change(RUNNING)
    for number, cursor in first.cursors:
        assert cursor is not None
        again = listen(agent.port, cursor=cursor)
        assert again.next()[0] == "snapshot"
        received = [again.next_event() for _ in range(11 - number)]
        assert received == list(range(number + 1, 12))
        again.stop()
    final = first.cursor
    assert isinstance(final, str)


@pytest.mark.slow
def test_a_lost_snapshot_is_requested_again_until_it_arrives(
    publisher: Publisher, listen: Listen
) -> None:
    listener = listen(publisher.port)
    answer_second_snapshot(publisher)
    assert listener.next()[0] == "snapshot"
    assert listener.cluster.supvisors == BODIES["supvisors"]
    assert len(snapshots_requested_after_restart(publisher)) == 1


def test_an_invalid_or_unusable_cursor_is_rejected(context: zmq.Context[Any]) -> None:
    with pytest.raises(ValueError, match="invalid cursor"):
        Listener(context, 1, cursor="nonsense")
    with pytest.raises(ValueError, match="synchronised"):
        SupvisorsEventInterface(context, 1, logging.Logger("test"), cursor="x")


class CapturedOutput(io.StringIO):
    """A thread-safe replacement for stdout whose output can be waited for."""

    def __init__(self) -> None:
        super().__init__()
        self.texts: queue.SimpleQueue[str] = queue.SimpleQueue()

    def write(self, text: str) -> int:
        self.texts.put(text)
        return len(text)

    def rest(self) -> str:
        """Return the output that has not been read yet."""
        found = []
        while not self.texts.empty():
            found.append(self.texts.get())
        return "".join(found)


def test_default_callbacks_print_each_notification(
    make_agent: MakeSite, context: zmq.Context[Any]
) -> None:
    agent = make_agent()
    agent.change(RUNNING)
    client = SupvisorsEventInterface(context, agent.port, logging.Logger("test"), synchronised=True)
    output = CapturedOutput()
    seen = ""
    with contextlib.redirect_stdout(output):
        client.start()
        while '"processes": 1' not in seen:
            seen += output.texts.get(timeout=TIMEOUT_S)
        client.stop()
        client.join(TIMEOUT_S)
        output.rest()
        client.on_gap("event", 1, 2)
        client.on_removed("web", "")
        client.on_missed("alpha", "b1", 1, 2)
    assert output.rest().splitlines() == [
        'gap {"header": "event", "first": 1, "last": 2}',
        'removed {"application": "web", "process": ""}',
        'missed {"address": "alpha", "boot": "b1", "first": 1, "last": 2}',
    ]


CHANGES = 20_000
PROCESSES = 500


class Sleeper(Listener):
    """A listener that blocks until `awake` is set."""

    def __init__(self, context: zmq.Context[Any], port: int, **more: Any) -> None:
        self.awake = threading.Event()
        super().__init__(context, port, **more)

    def on_snapshot(self, cluster: Cluster) -> None:
        super().on_snapshot(cluster)
        self.awake.wait(TIMEOUT_S)


@pytest.mark.slow
@pytest.mark.parametrize("journal", [True, False])
def test_events_dropped_for_a_slow_reader_are_recovered_or_reported(
    make_agent: MakeSite,
    context: zmq.Context[Any],
    monkeypatch: pytest.MonkeyPatch,
    journal: bool,
) -> None:
    """The buffers are small, so most of the flood is dropped."""
    monkeypatch.setitem(eventsocket.SOCKET_OPTIONS, zmq.RCVHWM, 100)
    monkeypatch.setattr("supvisors.publisher.port.MESSAGES_MAX", 100)
    agent = make_agent(journal=journal)
    sleeper = Sleeper(context, agent.port)
    sleeper.start()
    try:
        assert sleeper.next()[0] == "snapshot"
        agent.flood(CHANGES, PROCESSES)
        sleeper.awake.set()
        held = 0
        reported = 0
        gaps = 0
        while held + reported < CHANGES:
            name, data = sleeper.next()
            held += name == "event"
            gaps += name == "gap"
            if name == "gap" and data[0] == "event":
                reported += data[2] - data[1] + 1
        assert held + reported == CHANGES
        assert gaps > 0  # otherwise the test would prove nothing
        assert (reported == 0) is journal
        expected = {f"web:{name}": status for name, status in agent.statuses.items()}
        while dict(sleeper.cluster.processes) != expected:
            sleeper.next()
        assert [now for now, _ in sleeper.cursors] == sorted({now for now, _ in sleeper.cursors})
    finally:
        sleeper.awake.set()
        sleeper.stop()
