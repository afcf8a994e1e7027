"""What peers are told of the past: events of one life of a supervisord, in order and in pages."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from supvisors.core.messages import Past, PastEvent, PastWanted
from supvisors.core.outputs import Publish
from supvisors.journal import recall
from supvisors.model import ExitFacts, ProcessEvent, ProcessFacts, ProcessState
from supvisors.wire import encode
from supvisors.wire.dialect2 import encode_record
from tests.journal.harness import ControlSocket, now_ms

ENDED = ExitFacts(3, None, 1500, "")


def body(address: str = "alpha", name: str = "n") -> ProcessEvent:
    return ProcessEvent("g", name, ProcessState.EXITED, False, 4, 0, address)


class Memory:
    """What can be asked: a journal, or the ring of an agent that keeps none."""

    def __init__(self, desk: ControlSocket | None) -> None:
        self.desk = desk
        self._ring = recall.EventRing()

    def take(
        self, number: int, address: str = "alpha", boot: str = "b1", reason: str = "a rule"
    ) -> None:
        event = body(address)
        source = (address, boot, number)
        if self.desk is None:
            self._ring.take(Publish(event, source, ProcessFacts.of(ENDED, 2, reason)))
            return
        facts = ProcessFacts(3, None, 1500, "", 2, reason)
        data = encode(event)[1]
        self.desk.journal.take(
            source, now_ms(), lambda seq, t: encode_record(seq, t, source, facts, data)
        )

    def ask(self, after: int, address: str = "alpha", boot: str = "b1") -> Past:
        wanted = PastWanted(7, address, boot, after)
        if self.desk is None:
            return self._ring.answer(wanted)
        answers: list[Past] = []
        recall.recall(self.desk.journal, wanted, answers.append)
        self.desk.until(lambda: answers)
        return answers[0]

    def settle(self) -> None:
        if self.desk is not None:
            self.desk.settle()


@pytest.fixture(params=["journal", "ring"])
def memory(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Memory]:
    desk = ControlSocket(tmp_path) if request.param == "journal" else None
    yield Memory(desk)
    if desk is not None:
        desk.close()


def numbers(told: Past) -> list[int]:
    return [event.number for event in told.events]


def test_an_event_comes_back_as_it_was_told(memory: Memory) -> None:
    memory.take(1, reason='"id":["alpha","b1",9], °C')
    assert memory.ask(0) == Past(
        7, "alpha", (("b1", 1),), (PastEvent(1, body(), ENDED, 2, '"id":["alpha","b1",9], °C'),)
    )


@pytest.mark.parametrize("is_written", [False, True])
def test_only_what_is_wanted_is_told(memory: Memory, is_written: bool) -> None:
    for number in range(1, 6):
        memory.take(number, boot="b0")
        memory.take(number, "beta")
    for number in range(1, 9):
        memory.take(number)
        if number == 4 and is_written:
            memory.settle()
    assert numbers(memory.ask(2)) == [3, 4, 5, 6, 7, 8]
    assert numbers(memory.ask(3, boot="b0")) == [4, 5]
    assert memory.ask(8) == Past(7, "alpha", (("b1", 8), ("b0", 5)))
    assert memory.ask(0, boot="b9").events == ()
    assert memory.ask(0, "omega") == Past(7, "omega")


def test_pages_are_bounded_and_join(memory: Memory) -> None:
    count = 2 * recall.PAGE_EVENTS + 10
    for number in range(1, count + 1):
        memory.take(number)
        if number == recall.PAGE_EVENTS + 20:
            memory.settle()
    found: list[int] = []
    while len(found) < count:
        page = numbers(memory.ask(len(found)))
        assert 0 < len(page) <= recall.PAGE_EVENTS
        found += page
    assert found == list(range(1, count + 1))


def test_who_was_away_for_long_is_told_of_every_life(tmp_path: Path) -> None:
    desk = ControlSocket(tmp_path)
    for life in range(9):
        Memory(desk).take(life + 1, boot=f"b{life}")
    desk.settle()
    assert Memory(desk).ask(0).lives == tuple((f"b{n}", n + 1) for n in reversed(range(9)))
    desk.close()


def test_what_was_passed_over_counts_as_taken_over_a_restart(tmp_path: Path) -> None:
    desk = ControlSocket(tmp_path)
    desk.take(10)
    desk.journal.pass_over(("alpha", "b1", 20))
    desk.journal.pass_over(("beta", "b1", 7))
    desk.take(21, boot="b2")
    desk.close()
    desk = ControlSocket(tmp_path)
    assert desk.journal.lives() == {"alpha": [("b2", 21), ("b1", 20)], "beta": [("b1", 7)]}
    assert not desk.take(15)
    assert numbers(Memory(desk).ask(0)) == [10]
    desk.close()


def test_an_answer_ends_early_where_causes_are_long(tmp_path: Path) -> None:
    desk = ControlSocket(tmp_path)
    memory = Memory(desk)
    for number in range(1, 21):
        memory.take(number, reason="x" * 500_000)
    memory.settle()
    assert 0 < len(memory.ask(0).events) < 10
    desk.close()


def test_a_file_without_marks_is_searched_from_its_beginning(
    tmp_path: Path, forget_marks: Callable[[Path], None]
) -> None:
    desk = ControlSocket(tmp_path)
    for number in range(1, 5):
        Memory(desk).take(number)
    desk.close()
    forget_marks(tmp_path)
    desk = ControlSocket(tmp_path)
    Memory(desk).take(5)
    desk.settle()
    assert numbers(Memory(desk).ask(1)) == [2, 3, 4, 5]
    desk.close()


@pytest.fixture
def forget_marks() -> Callable[[Path], None]:
    import sqlite3
    from contextlib import closing

    def forget(state_dir: Path) -> None:
        with closing(sqlite3.connect(state_dir / "journal" / "events.db")) as database:
            database.execute("DROP TABLE mark")
            database.commit()

    return forget


def test_after_a_number_that_nobody_reaches_there_is_nothing(memory: Memory) -> None:
    memory.take(1)
    memory.settle()
    assert memory.ask(2**63 - 1).events == ()
