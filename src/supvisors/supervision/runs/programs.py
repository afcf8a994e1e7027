"""The record of each program on one host, which all parts of the run tracker share."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from supvisors.domain.runs import (
    ACTIVE_PHASES,
    PROGRAMS_MAX,
    Defect,
    Doubt,
    HealthState,
    Instruction,
    Origin,
    Phase,
    ProgramReport,
    Run,
    UpdateStage,
)

ERROR_LENGTH_MAX: Final = 200
#: `Program.awaited_check` until the agent has named one.
ANY_CHECK: Final = "health"


class ProgramFitness(NamedTuple):
    """The fields of a `ProgramReport` that come from the last examination."""

    defect: Defect = Defect.NONE
    prepared: Defect = Defect.NONE
    defect_detail: str = ""
    doubts: tuple[Doubt, ...] = ()


_FIT: Final = ProgramFitness()


class LocalStop(NamedTuple):
    """A stop with Supervisor's own commands. `caller` is None if its sender is unknown."""

    caller: Hashable = None


@dataclass
class Program:
    """The state of one program on this host. Times are in seconds, on the tracker's clock.

    Attributes:
        report: its last run and highest run ID. Only `ProgramTable` sets it.
        changed_s: when `report` last changed.
        generation: the highest generation of any of its runs. It ends all earlier stops.
        local_stop: the stop that ended its last run. Only `ProgramTable` sets it.
        was_taken: an agent's command has stopped it, and it has not been started here since.
        is_released: since its last start, a probe response has let the master replace it.
        is_fence_suspended: its last run was alive while the present pause overrode its
            `self_fence`, so the master holds the program on this host. Only `ProgramTable` sets it.
        is_autostart_over: `autostart` does not apply until its group is added again.
        has_process, is_running: its active run has a process, and that process is RUNNING.
        spawned_s: when its current or last process was spawned or adopted.
        has_retries_left: its last run has failed before Supervisor had used up `startretries`.
        stopped_here_s: when `supervisorctl stop` last stopped it, unless `supervisorctl start` on
            this host has followed.
        was_stop_reported: the agent was connected at that stop.
        exit_phase: while it waits for `autorestart`, the phase that its last exit would give.
        health_since_s: when it entered its health state.
        health_restarts_s: when it was recently restarted as UNHEALTHY.
        is_health_restarting: its unhealthy process is being stopped, and will be spawned again.
        awaited_check: a check that its current process has yet to pass for the first time, or ''.
        has_skipped_check: one that was awaited could not be attempted.
        check_error: why one that is awaited can never pass, or ''.
        is_on_test: its checks have changed while it kept running, and are not confirmed yet.
        test_failure: why the checks on test have failed, or ''.
    """

    namespec: str
    report: ProgramReport | None = None
    changed_s: float = 0.0
    generation: int = 0
    local_stop: LocalStop | None = None
    was_taken: bool = False
    is_released: bool = False
    is_fence_suspended: bool = False
    is_autostart_over: bool = False
    has_process: bool = False
    is_running: bool = False
    spawned_s: float | None = None
    has_retries_left: bool = False
    stopped_here_s: float | None = None
    was_stop_reported: bool = False
    exit_phase: Phase | None = None
    health_since_s: float = 0.0
    health_restarts_s: tuple[float, ...] = ()
    is_health_restarting: bool = False
    awaited_check: str = ANY_CHECK
    has_skipped_check: bool = False
    check_error: str = ""
    is_on_test: bool = False
    test_failure: str = ""

    @property
    def run(self) -> Run | None:
        return self.report.run if self.report is not None else None

    @property
    def active_run(self) -> Run | None:
        """The last run if it is starting or running, and is not being stopped."""
        run = self.run
        return run if run is not None and run.phase in ACTIVE_PHASES else None

    @property
    def highest_run_id(self) -> int:
        return self.report.highest_run_id if self.report is not None else 0


class ProgramTable:
    """Holds the records, begins and ends their runs, and collects the reports to be published.

    The attributes spare supervisord from visiting all programs in each iteration of its loop.

    Attributes:
        self_fenced: the `self_fence_s` of each active run that has one, by namespec.
        stops_version: changes whenever the `local_stop` of a program does.
        updated: the reports of the last runs whose local stop has turned out to be an update.
    """

    def __init__(self, incarnation: str, monotonic_s: Callable[[], float]) -> None:
        self._incarnation = incarnation
        self._monotonic_s = monotonic_s
        self._programs: dict[str, Program] = {}
        self._changed: dict[str, None] = {}
        self._stages: Mapping[str, UpdateStage] = {}
        self._fitness: Mapping[str, ProgramFitness] = {}
        self._paused: Set[str] = frozenset()
        self._paused_with_self_fence: Set[str] = frozenset()
        #: The highest run ID of any program whose record was dropped.
        self._dropped_run_id = 0
        self.self_fenced: dict[str, int] = {}
        self.stops_version = 0
        self.updated: dict[str, ProgramReport] = {}

    def __iter__(self) -> Iterator[Program]:
        return iter(list(self._programs.values()))

    def get(self, namespec: str) -> Program:
        """Return a program's record, or an empty one that is not added to the table."""
        return self._programs.get(namespec) or Program(namespec)

    def add(self, namespec: str) -> Program:
        """Return a program's record, which is created if necessary."""
        return self._programs.setdefault(namespec, self.get(namespec))

    def drop_oldest(self, exists: Callable[[str], bool]) -> None:
        """Forget the oldest removed programs, so that the reports stay within `REPORTS_MAX`.

        `take_changes` returns an empty report for each. Call this when programs are removed.
        """
        if len(self._programs) <= PROGRAMS_MAX:
            return
        for program in self:
            if (program.run and program.run.is_alive) or exists(program.namespec):
                continue
            self.set_local_stop(program, None)
            self._dropped_run_id = max(self._dropped_run_id, program.highest_run_id)
            self._changed[program.namespec] = None
            self.updated.pop(program.namespec, None)
            del self._programs[program.namespec]
            if len(self._programs) == PROGRAMS_MAX:
                return

    # --- reports ---------------------------------------------------------------------------

    def report(self, namespec: str) -> ProgramReport:
        return self.get(namespec).report or ProgramReport(namespec)

    def reports(self) -> tuple[ProgramReport, ...]:
        """Return the last run and highest run ID of each program that had a run or a command."""
        return tuple(each.report for each in self if each.report is not None)

    def take_change(self, namespec: str) -> ProgramReport | None:
        """Return a program's last run if it has changed since it was last returned, else None."""
        if namespec not in self._changed:
            return None
        del self._changed[namespec]
        return self.report(namespec)

    def take_changes(self) -> tuple[ProgramReport, ...]:
        """Return the last run of each program that has changed, and mark these as published."""
        changed = self._changed
        self._changed = {}
        return tuple(map(self.report, changed))

    def load(self, report: ProgramReport) -> None:
        """Store a report that need not be published."""
        program = self.add(report.namespec)
        program.report = self._completed(report)
        program.changed_s = self._monotonic_s()
        if report.run is not None and report.run.phase is Phase.STOPPED_BY_COMMAND:
            program.was_taken = True
        if (run := program.active_run) is not None and run.self_fence_s:
            self.self_fenced[report.namespec] = run.self_fence_s
        else:
            self.self_fenced.pop(report.namespec, None)
        self._update_suspension(program)

    def _update_suspension(self, program: Program) -> None:
        # The master does not hold a program here whose run has ended before this pause, before a
        # reboot, or before `self_fence` was added. It may have started it elsewhere since.
        run = program.run
        if run is None or run.self_fence_s or program.namespec not in self._paused_with_self_fence:
            program.is_fence_suspended = False
        elif run.is_alive:
            program.is_fence_suspended = True

    def _completed(self, report: ProgramReport) -> ProgramReport:
        """Return a report with the fields that do not belong to its run."""
        if report.is_paused != (report.namespec in self._paused):
            report = replace(report, is_paused=not report.is_paused)

        stage = self._stages.get(report.namespec, UpdateStage.NONE)
        fitness = self._fitness.get(report.namespec, _FIT)
        reported = (report.defect, report.prepared, report.defect_detail, report.doubts)
        if (report.update, reported) == (stage, fitness):
            return report
        return replace(report, update=stage, **fitness._asdict())

    def put(self, report: ProgramReport) -> None:
        """Store a report, and have `take_changes` return it."""
        self.load(report)
        self._changed[report.namespec] = None

    def set_stages(self, stages: Mapping[str, UpdateStage]) -> None:
        """Set `ProgramReport.update` for the given namespecs, and clear it for all others."""
        changed = {name for name, _ in self._stages.items() ^ stages.items()}
        self._stages = stages
        for name in sorted(changed):
            self.put(self.report(name))

    def set_fitness(self, results: Mapping[str, ProgramFitness]) -> None:
        """Put the results of an examination in these programs' reports, and clear all others."""
        results = {name: each for name, each in results.items() if each != _FIT}
        changed = {name for name, _ in self._fitness.items() ^ results.items()}
        self._fitness = results
        self._publish_again(changed)

    def apply_pauses(self, instructions: Iterable[Instruction]) -> None:
        """Update `is_paused` in all reports, and `is_fence_suspended` in all programs."""
        paused = {each.namespec: each for each in instructions if each.is_paused}
        changed = paused.keys() ^ self._paused
        self._paused = set(paused)
        self._paused_with_self_fence = {name for name in paused if paused[name].self_fence_s}

        # `self_fence` can also be added or removed while the pause lasts.
        for name in changed | self._paused:
            self._update_suspension(self.get(name))

        # A standby that has never had the program has nothing to confirm.
        self._publish_again(name for name in changed if self.get(name).report is not None)

    def _publish_again(self, namespecs: Iterable[str]) -> None:
        # `changed_s` stays, because it dates the end of the program's run.
        for name in sorted(namespecs):
            self.add(name).report = self._completed(self.report(name))
            self._changed[name] = None

    # --- runs ------------------------------------------------------------------------------

    def local_run(self, program: Program, origin: Origin, generation: int = 0) -> Run:
        """Return a new run whose ID invalidates a start command that is on its way."""
        # The master may still have a record of a dropped run, and would ignore a lower ID.
        highest = program.highest_run_id or self._dropped_run_id
        return Run(self._incarnation, highest + 2, origin, generation)

    def begin(self, namespec: str, run: Run) -> None:
        """Make a new run the program's last one."""
        program = self.add(namespec)
        self.updated.pop(namespec, None)
        program.was_taken = program.is_released = False
        program.has_retries_left = False
        program.is_autostart_over = True
        program.generation = max(program.generation, run.generation)
        self.set_local_stop(program, None)
        if (previous := program.run) and (previous.health_restarts or previous.error):
            run = replace(run, health_restarts=previous.health_restarts, error=previous.error)
        self.put(ProgramReport(namespec, run.run_id, run))

    def begin_successor(self, program: Program, run: Run) -> None:
        """Begin the run with which the master would replace an ended one."""
        successor = self.local_run(program, run.origin, run.generation)
        successor = replace(successor, round=run.round, had_free_port=run.had_free_port)
        self.begin(program.namespec, replace(successor, has_started=True))

    def update(self, program: Program, **fields: Any) -> None:
        """Change fields of the program's last run."""
        assert program.run is not None, f"{program.namespec} has no run to update"
        run = replace(program.run, **fields)
        self.put(ProgramReport(program.namespec, program.highest_run_id, run))

    def end(self, program: Program, phase: Phase, **fields: Any) -> bool:
        """Set an active run to the final `phase`; return False if the program has no active run."""
        if program.active_run is None:
            return False
        self.forget_process(program)
        self.update(program, phase=phase, **fields)
        return True

    def forget_process(self, program: Program) -> None:
        """Drop the health and the pending restart of a run that ends."""
        program.exit_phase = None
        program.is_health_restarting = False
        self.reap(program)

    def reap(self, program: Program) -> None:
        """Record that the program's run has no process at the moment."""
        program.has_process = False
        program.is_running = False
        program.awaited_check = ANY_CHECK
        self.set_health(program, HealthState.NONE)
        if program.run is not None and program.run.suspended_ns:
            self.update(program, suspended_ns=0)

    def set_health(self, program: Program, health: HealthState, reason: str = "") -> None:
        run = program.run
        if run is not None and run.health is not health:
            program.health_since_s = self._monotonic_s()
        if run is not None and (run.health is not health or run.health_reason != reason):
            self.update(program, health=health, health_reason=reason)

    def set_local_stop(self, program: Program, stop: LocalStop | None) -> None:
        if stop is not program.local_stop:
            program.local_stop = stop
            self.stops_version += 1
