"""History queries from peers, which return the events of one incarnation in order and in pages."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from supvisors.core.protocol.messages import EventHistory, HistoryQuery, PublishedEvent
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import ExitFacts, ProcessEvent, ProcessFacts, ProcessState
from supvisors.domain.runs import ProcessCause
from supvisors.journal import recall
from supvisors.wire import encode
from supvisors.wire.dialect2 import encode_record
from tests.support.journal.harness import JournalHarness, now_ms

ENDED = ExitFacts(3, None, 1500, "")


def body(address: str = "alpha", name: str = "n") -> ProcessEvent:
    return ProcessEvent("g", name, ProcessState.EXITED, False, 4, 0, address)


class Memory:
    """A source of history: a journal, or the ring buffer of an agent without one."""

    def __init__(self, harness: JournalHarness | None) -> None:
        self.harness = harness
        self._ring = recall.EventRing()

    def add(
        self, number: int, address: str = "alpha", boot: str = "b1", reason: str = "a rule"
    ) -> None:
        event = body(address)
        source = (address, boot, number)
        if self.harness is None:
            self._ring.add(
                Publish(event, source, ProcessFacts.of(ENDED, 2, ProcessCause(text=reason)))
            )
            return
        facts = ProcessFacts(3, None, 1500, "", 2, reason)
        data = encode(event)[1]
        self.harness.journal.add(
            source, now_ms(), lambda seq, t: encode_record(seq, t, source, facts, data)
        )

    def ask(self, after: int, address: str = "alpha", boot: str = "b1") -> EventHistory:
        wanted = HistoryQuery(7, address, boot, after)
        if self.harness is None:
            return self._ring.read(wanted)
        answers: list[EventHistory] = []
        recall.recall(self.harness.journal, wanted, answers.append)
        self.harness.until(lambda: answers)
        return answers[0]

    def settle(self) -> None:
        if self.harness is not None:
            self.harness.settle()


@pytest.fixture(params=["journal", "ring"])
def memory(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Memory]:
    harness = JournalHarness(tmp_path) if request.param == "journal" else None
    yield Memory(harness)
    if harness is not None:
        harness.close()


def numbers(told: EventHistory) -> list[int]:
    return [event.number for event in told.events]


def test_query_returns_an_event_unchanged(memory: Memory) -> None:
    memory.add(1, reason='"id":["alpha","b1",9], °C')
    assert memory.ask(0) == EventHistory(
        7,
        "alpha",
        (("b1", 1),),
        (PublishedEvent(1, body(), ENDED, 2, '"id":["alpha","b1",9], °C'),),
    )


@pytest.mark.parametrize("is_written", [False, True])
def test_query_returns_only_later_events_of_the_requested_incarnation(
    memory: Memory, is_written: bool
) -> None:
    for number in range(1, 6):
        memory.add(number, boot="b0")
        memory.add(number, "beta")
    for number in range(1, 9):
        memory.add(number)
        if number == 4 and is_written:
            memory.settle()
    assert numbers(memory.ask(2)) == [3, 4, 5, 6, 7, 8]
    assert numbers(memory.ask(3, boot="b0")) == [4, 5]
    assert memory.ask(8) == EventHistory(7, "alpha", (("b1", 8), ("b0", 5)))
    assert memory.ask(0, boot="b9").events == ()
    assert memory.ask(0, "omega") == EventHistory(7, "omega")


def test_pages_are_bounded_and_cover_all_events(memory: Memory) -> None:
    count = 2 * recall.PAGE_EVENTS + 10
    for number in range(1, count + 1):
        memory.add(number)
        if number == recall.PAGE_EVENTS + 20:
            memory.settle()
    found: list[int] = []
    while len(found) < count:
        page = numbers(memory.ask(len(found)))
        assert 0 < len(page) <= recall.PAGE_EVENTS
        found += page
    assert found == list(range(1, count + 1))


def test_response_lists_every_known_incarnation(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    for life in range(9):
        Memory(harness).add(life + 1, boot=f"b{life}")
    harness.settle()
    assert Memory(harness).ask(0).incarnations == tuple(
        (f"b{n}", n + 1) for n in reversed(range(9))
    )
    harness.close()


def test_positions_recorded_by_skip_to_survive_reopening_the_journal(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    harness.add(10)
    harness.journal.skip_to(("alpha", "b1", 20))
    harness.journal.skip_to(("beta", "b1", 7))
    harness.add(21, boot="b2")
    harness.close()
    harness = JournalHarness(tmp_path)
    assert harness.journal.incarnations() == {
        "alpha": [("b2", 21), ("b1", 20)],
        "beta": [("b1", 7)],
    }
    assert not harness.add(15)
    assert numbers(Memory(harness).ask(0)) == [10]
    harness.close()


@pytest.mark.slow
def test_page_has_fewer_events_when_they_are_large(tmp_path: Path) -> None:
    harness = JournalHarness(tmp_path)
    memory = Memory(harness)
    for number in range(1, 21):
        memory.add(number, reason="x" * 500_000)
    memory.settle()
    assert 0 < len(memory.ask(0).events) < 10
    harness.close()


def test_journal_without_an_index_of_event_positions_is_searched_from_its_beginning(
    tmp_path: Path, forget_marks: Callable[[Path], None]
) -> None:
    harness = JournalHarness(tmp_path)
    for number in range(1, 5):
        Memory(harness).add(number)
    harness.close()
    forget_marks(tmp_path)
    harness = JournalHarness(tmp_path)
    Memory(harness).add(5)
    harness.settle()
    assert numbers(Memory(harness).ask(1)) == [2, 3, 4, 5]
    harness.close()


@pytest.fixture
def forget_marks() -> Callable[[Path], None]:
    import sqlite3
    from contextlib import closing

    def forget(state_dir: Path) -> None:
        with closing(sqlite3.connect(state_dir / "journal" / "events.db")) as database:
            database.execute("DROP TABLE mark")
            database.commit()

    return forget


def test_query_after_the_maximum_number_returns_no_events(memory: Memory) -> None:
    memory.add(1)
    memory.settle()
    assert memory.ask(2**63 - 1).events == ()
