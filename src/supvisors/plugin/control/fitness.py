"""Examines whether this host could start its programs with `failover`, before it has to.

The results of each `Examination` reach the directors in the reports of the programs.
`ReleaseExamination` does the same for the definitions that an update would load.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Final

from supervisor import events
from supervisor.options import ProcessConfig, ServerOptions

from supvisors.domain.runs import (
    EXAMINATION_TIMEOUT_S,
    MISSING_FILES,
    USUAL_DOUBTS,
    Defect,
    GroupRule,
)
from supvisors.plugin.config.rule_sections import sections_of
from supvisors.plugin.control.checked_ports import CheckedPorts
from supvisors.plugin.control.examination import Examination, Findings, Subject
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.child_process import ChildProcess
from supvisors.plugin.update.group_change import GroupChangedEvent
from supvisors.supervision.runs.programs import ProgramFitness
from supvisors.supervision.runs.tracker import RunTracker

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The pause between two examinations. While a program is unfit, every tick of 5 s begins one.
PERIOD_S: Final = 180
#: The pause after one of the `USUAL_DOUBTS`, which many a healthy standby has for ever.
USUAL_DOUBT_PERIOD_S: Final = 30
#: That pause is longer on a host with more programs than this, so that it costs no more CPU time.
USUAL_PROGRAMS_MAX: Final = 60
#: The result of a requested examination is kept for this long, for the caller that polls for it.
FRESH_S: Final = 1


class Fitness:
    """Examines the programs after each load of a group, periodically, and on request.

    The same instance is used across reloads.

    Args:
        now_s: the clock of the tracker.
    """

    def __init__(self, guard: Guard, tracker: RunTracker, now_s: Callable[[], float]) -> None:
        self._guard = guard
        self._tracker = tracker
        self._now_s = now_s
        self._supervisord: Supervisor | None = None
        self._child = ChildProcess(guard.wrap(self._handle_exit, None))
        self._ports = CheckedPorts(tracker)

        self._examination = Examination({})
        self._began_s = 0.0
        self._ended_s = 0.0
        #: A definition has changed since the current examination began.
        self._is_outdated = False
        #: A request has begun an examination, and has not received its end yet.
        self._is_requested = False
        self._group_rules: tuple[GroupRule, ...] = ()

        #: The last results, including those of running programs, and when they were begun.
        self._findings: dict[str, Findings] = {}
        self._findings_s = 0.0
        self._pause_s: float = PERIOD_S
        self._prepared: dict[str, Defect] = {}

    def begin(self, supervisord: Supervisor) -> None:
        """Examine the programs of a supervisord that has started or reloaded."""
        self._supervisord = supervisord
        self._child.attach(supervisord.options)
        events.subscribe(events.ProcessGroupEvent, self._guard.wrap(self._handle_load, None))
        events.subscribe(GroupChangedEvent, self._guard.wrap(self._handle_load, None))
        self._handle_load()

    def end(self) -> None:
        """Cancel an examination without waiting, because supervisord exits or reloads."""
        self._supervisord = None
        self._is_outdated = True
        self._child.kill()

    def follow_rules(self) -> None:
        """Examine the programs if new rules may have given a group `failover`."""
        rules = self._tracker.conditions.instructions.group_rules
        if rules != self._group_rules:
            self._group_rules = rules
            self._handle_load()

    def poll(self) -> None:
        """Begin the periodic examination if it is due, or end one that has timed out."""
        if self._child.pid:
            self._check_timeout()
        elif self._now_s() >= self._ended_s + self._pause_s:
            self._start()

    def refresh(self) -> bool:
        """Begin an examination for a caller that polls; return whether it has ended.

        A periodic one does not count, because a script may have changed the files just after it.
        """
        is_abandoned = not self._child.pid and self._now_s() >= self._ended_s + FRESH_S
        if not self._is_requested or is_abandoned:
            self._handle_load()

        is_finished = not self._child.pid or self._check_timeout()
        self._is_requested = not is_finished
        return is_finished

    def _handle_load(self, _event: object = None) -> None:
        self._is_outdated = True
        if not self._child.pid:
            self._start()

    # --- one examination -------------------------------------------------------------------

    def _start(self) -> None:
        if self._supervisord is None:
            return

        self._examination = Examination(dict(self._subjects(self._supervisord)))
        self._is_outdated = False
        self._began_s = self._now_s()
        if self._examination.subjects:
            self._child.start(self._examination.run_as_child)
        else:
            self._take_results()

    def _subjects(self, supervisord: Supervisor) -> Iterator[tuple[str, Subject]]:
        for name, group in supervisord.process_groups.items():
            if not sections_of(group.config) and not self._tracker.conditions.has_failover(name):
                continue

            # Otherwise the port of a check may belong to the application itself.
            is_idle = not any(each.pid for each in group.processes.values())
            for key, process in group.processes.items():
                endpoint = self._ports.endpoint_of(name, process) if is_idle else None
                yield f"{name}:{key}", Subject(process.config, endpoint)

    def _check_timeout(self) -> bool:
        """Return whether the child has timed out. No other is started before it has exited."""
        if self._now_s() < self._began_s + EXAMINATION_TIMEOUT_S:
            return False

        # Another examination would hang too, so it is left to `poll`.
        self._is_outdated = False
        self._child.kill()
        self._take_results()
        return True

    def _handle_exit(self, _code: int) -> None:
        if self._is_outdated:
            self._start()
        else:
            self._take_results()

    def _take_results(self) -> None:
        results = self._examination.results()
        findings = {}
        for namespec in self._examination.subjects:
            before = self._findings.get(namespec, Findings())
            found = findings[namespec] = results.get(namespec, before)

            is_created = before.defect in MISSING_FILES and found.defect is Defect.NONE
            if is_created and self._has_init_job_run(namespec):
                self._prepared[namespec] = before.defect

        self._prepared = {name: each for name, each in self._prepared.items() if name in findings}
        self._findings = findings
        self._findings_s = self._began_s
        self._ended_s = self._now_s()

        idle = {name: each for name, each in findings.items() if not self._is_running(name)}
        pause_s = min(map(_pause_after_s, idle.values()), default=PERIOD_S)
        self._pause_s = min(PERIOD_S, pause_s * max(1, len(findings) / USUAL_PROGRAMS_MAX))

        fitness = {}
        for namespec in findings:
            defect, detail, doubts, _ = idle.get(namespec, Findings())
            prepared = self._prepared.get(namespec, Defect.NONE)
            fitness[namespec] = ProgramFitness(defect, prepared, detail, doubts)
        self._tracker.programs.set_fitness(fitness)

    def _is_running(self, namespec: str) -> bool:
        return self._tracker.programs.get(namespec).is_running

    def _has_init_job_run(self, namespec: str) -> bool:
        """Return whether an init job of a program's group has run since the last examination."""
        for instruction in self._tracker.conditions.group_of(namespec):
            job = self._tracker.programs.get(instruction.namespec)
            if not instruction.is_init_job or job.namespec == namespec or job.spawned_s is None:
                continue
            if job.active_run is not None or job.changed_s >= self._findings_s:
                return True
        return False


def _pause_after_s(findings: Findings) -> float:
    """Return how soon a program is examined again, so that a repair ends its warning."""
    kinds = {each.kind for each in findings.doubts}
    if findings.defect or kinds - USUAL_DOUBTS:
        return 0
    return USUAL_DOUBT_PERIOD_S if kinds else PERIOD_S


class ReleaseExamination:
    """One examination of the definitions that an update would load. It begins at once.

    Args:
        configs: the new definitions, by namespec.
    """

    def __init__(self, options: ServerOptions, configs: Mapping[str, ProcessConfig]) -> None:
        self._examination = Examination({name: Subject(each) for name, each in configs.items()})
        self._deadline_s = time.monotonic() + EXAMINATION_TIMEOUT_S
        self._child = ChildProcess(lambda _code: None)
        self._child.attach(options)
        if configs:
            self._child.start(self._examination.run_as_child)

    def defects(self) -> dict[str, Defect] | None:
        """Return the defects by namespec, or None while the examination is in progress."""
        if self._child.pid and time.monotonic() < self._deadline_s:
            return None
        self.cancel()
        return {name: each.defect for name, each in self.findings().items() if each.defect}

    def findings(self) -> dict[str, Findings]:
        """Return all that it has found. Programs that the child has not reached have timed out."""
        timeouts = dict.fromkeys(self._examination.subjects, Findings(Defect.TIMEOUT))
        return timeouts | self._examination.results()

    def cancel(self) -> None:
        """Kill the child without waiting for it."""
        self._child.kill()
