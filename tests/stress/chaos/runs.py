"""Converts the records of a host's supervisords into the runs and installations of a history."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from typing import Final

from tests.stress.chaos.processes import Exit, Process
from tests.stress.chaos.recorder import Caller, Event, Record
from tests.support.checker.history import Ending, History, Origin, SupervisordRecorder

_ORIGINS: Final = {
    Caller.AGENT: Origin.AGENT,
    Caller.SUPERVISORCTL: Origin.SUPERVISORCTL,
    Caller.SUPERVISORD: Origin.AUTOSTART,
}
_ENDINGS: Final = {
    Caller.AGENT: Ending.STOPPED_BY_AGENT,
    Caller.SUPERVISORCTL: Ending.STOPPED_BY_SUPERVISORCTL,
    Caller.UPDATE: Ending.UNFINISHED_UPDATE,
    Caller.RELOAD: Ending.UPDATED,
    Caller.SHUTDOWN: Ending.SHUT_DOWN,
}


def add_runs(
    history: History, host: str, records: Sequence[Record], processes: Sequence[Process]
) -> None:
    """Add the runs and installations of the managed programs of one host, keeping their order.

    Args:
        processes: of all hosts. They show how a run ended while it had no supervisord.
    """
    _Replay(history, host, records, [each for each in processes if each.host == host]).run()
    history.runs.sort(key=lambda run: run.start_s)
    history.installations.sort(key=lambda installation: installation.start_s)


class _Replay:
    def __init__(
        self, history: History, host: str, records: Sequence[Record], processes: Sequence[Process]
    ) -> None:
        self._managed = history.configuration.programs
        self._target = SupervisordRecorder(history, host)
        self._records = records
        self._processes = processes
        self._installed: set[str] = set()
        #: for each program whose run has not ended, when it was last spawned
        self._spawned_s: dict[str, float] = {}
        #: for each program, the connection over which an update stopped it
        self._updates: dict[str, int | None] = {}
        #: the processes that outlived a supervisord, and those that the current one has adopted
        self._orphans: dict[str, Process] = {}
        self._adopted: Collection[str] = ()

    def run(self) -> None:
        for index, record in enumerate(self._records):
            self._end_orphans(record.at_s)
            programs = [name for name in record.programs if name in self._managed]
            if record.event is not Event.CHANGED:
                self._apply(record, programs)
            elif programs:
                self._change(index, programs[0])
        self._end_orphans(math.inf)

    def _apply(self, record: Record, programs: Sequence[str]) -> None:
        match record.event:
            case Event.BOOTED:
                self._adopted = programs
                self._updates.clear()
                self._target.booted()
            case Event.SHUTTING_DOWN:
                self._target.shutting_down()
            case Event.LOADED | Event.ADDED:
                if record.event is Event.LOADED:  # the file may have changed after a kill
                    self._remove(record.at_s, sorted(self._installed.difference(programs)), ())
                self._installed.update(programs)
                self._target.installed(record.at_s, programs)
            case Event.REMOVED:
                stopped = [name for name, by in self._updates.items() if by == record.connection]
                self._remove(record.at_s, programs, stopped)
            case Event.EXITED if record.caller is Caller.RELOAD:
                self._remove(record.at_s, sorted(self._installed), ())
            case Event.KILLED:
                self._orphan_all(record.at_s)
            case _:
                is_orderly = record.event is Event.EXITED
                self._target.exited(
                    record.at_s, Ending.SHUT_DOWN if is_orderly else Ending.POWER_LOST
                )
                self._installed.clear()
                self._spawned_s.clear()
                self._orphans.clear()

    def _remove(self, at_s: float, programs: Sequence[str], stopped: Collection[str]) -> None:
        self._target.removed(at_s, programs, stopped)
        self._installed.difference_update(programs)

    def _change(self, index: int, program: str) -> None:
        record = self._records[index]
        if record.state == "STARTING":
            self._spawned_s[program] = record.at_s
            self._orphans.pop(program, None)
            self._updates.pop(program, None)
            self._target.started(record.at_s, program, _ORIGINS[record.caller])
        elif record.state == "RUNNING":
            self._target.running(record.at_s, program)
        elif record.state != "BACKOFF":
            self._stop(index, program)

    def _stop(self, index: int, program: str) -> None:
        record = self._records[index]
        if record.caller is Caller.UPDATE:
            self._updates[program] = record.connection
        if record.caller in _ENDINGS:
            self._target.stopping(record.at_s, program, _ENDINGS[record.caller])
        if record.state == "STOPPING" or self._is_autorestarted(index):
            return
        orphan = self._orphans.get(program)
        # Supervisord cannot get the exit status of an adopted process.
        is_completed = orphan.exit is Exit.COMPLETED if orphan else record.is_expected
        is_completed = is_completed and record.state == "EXITED"
        self._end(record.at_s, program, Ending.COMPLETED if is_completed else Ending.CRASHED)

    def _is_autorestarted(self, index: int) -> bool:
        record = self._records[index]
        if record.state != "EXITED":
            return False
        for later in self._records[index + 1 :]:
            if later.event is Event.BOOTED:
                break
            if later.programs == record.programs:
                return later.state == "STARTING" and later.caller is Caller.SUPERVISORD
        return False

    def _end(self, at_s: float, program: str, ending: Ending) -> None:
        self._target.ended(at_s, program, ending)
        self._spawned_s.pop(program, None)
        self._orphans.pop(program, None)

    def _orphan_all(self, at_s: float) -> None:
        """Continue the runs that have a process when supervisord is killed, and end the others."""
        self._adopted = ()
        for program, spawned_s in list(self._spawned_s.items()):
            # A process knows its start time only to a clock tick.
            candidates = (
                each
                for each in self._processes
                if each.program == program and spawned_s - 0.02 <= each.start_s <= at_s + 0.02
            )
            process = max(candidates, key=lambda each: each.start_s, default=None)
            if process is None:
                self._end(at_s, program, Ending.CRASHED)
            else:
                self._orphans[program] = process
                if process.end_s > at_s:
                    self._target.running(at_s, program)

    def _end_orphans(self, until_s: float) -> None:
        """End the runs whose process exited while no supervisord could record it."""
        for program, process in list(self._orphans.items()):
            if program in self._adopted or process.end_s >= until_s:
                continue
            if process.exit is Exit.TERMINATED:  # only the agent is left to send SIGTERM
                self._target.stopping(process.end_s, program, Ending.STOPPED_BY_AGENT)
            is_completed = process.exit is Exit.COMPLETED
            self._end(process.end_s, program, Ending.COMPLETED if is_completed else Ending.CRASHED)
