"""The records of a supervisord become the runs of a history."""

from __future__ import annotations

from tests.stress.chaos.recorder import Event, Record
from tests.stress.chaos.runs import add_runs
from tests.stress.chaos.workload import configuration
from tests.support.checker.history import Ending, History


def test_a_shutdown_ends_when_its_supervisord_is_killed() -> None:
    programs = ("batch:idle",)
    history = History(configuration(["alpha"]))
    records = [
        Record(1.0, Event.CHANGED, programs, "STARTING"),
        Record(2.0, Event.SHUTTING_DOWN),
        Record(2.0, Event.CHANGED, programs, "EXITED", is_expected=True),
        Record(3.0, Event.KILLED),
        Record(4.0, Event.BOOTED),
        Record(5.0, Event.CHANGED, programs, "STARTING"),
        Record(6.0, Event.CHANGED, programs, "EXITED", is_expected=True),
    ]
    add_runs(history, "alpha", records, [])
    assert [run.ending for run in history.runs] == [Ending.SHUT_DOWN, Ending.COMPLETED]
