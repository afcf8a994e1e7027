"""Tracks the runs on one host, and decides which starts are allowed.

A *run* is one execution of a program, including Supervisor's automatic restarts. A *report* gives
the cluster a program's last run. *Instructions* are the desired state that the agent passes to the
plugin, such as which programs are stopped or disabled.

The plugin, the orphan keeper and the simulator all use `RunTracker`. It performs no I/O. Its owner
asks before each start, reports what happens to the processes, and publishes the changed reports.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import replace
from typing import Final, Literal

from supvisors.domain.runs import (
    ACTIVE_PHASES,
    ENDED_RUNS_MAX,
    HOST_FAILURES_MAX,
    Instruction,
    Instructions,
    Origin,
    Phase,
    ProgramReport,
    Run,
    RunCommand,
    UpdateStage,
)
from supvisors.domain.sections import LoadedChecks
from supvisors.supervision.runs.conditions import Rejection, StartConditions
from supvisors.supervision.runs.failover import FailoverPolicy
from supvisors.supervision.runs.health import HealthTracker
from supvisors.supervision.runs.permit import Permit
from supvisors.supervision.runs.programs import ERROR_LENGTH_MAX, LocalStop, Program, ProgramTable

#: A deferred `autorestart` waits this long for a new master, which covers an election.
MASTER_WAIT_S: Final = 20
#: Supervisor's default for `startretries`.
DEFAULT_RETRIES: Final = 3
#: Ten retries take about a minute. A higher `startretries` means "never give up".
DELIBERATE_RETRIES_MAX: Final = 10

REPLACED_BY_UPDATE: Final = ACTIVE_PHASES | {Phase.CRASHED, Phase.RESTART_DUE, Phase.START_FAILED}
_FINAL: Final = (Phase.COMPLETED, Phase.CRASHED, Phase.START_FAILED, Phase.STOPPED_BY_COMMAND)
_LEAVING_PHASES: Final = {"shutdown": Phase.SUPERVISORD_EXITED, "reload": Phase.STOPPED_BY_UPDATE}


class RunTracker:
    """Tracks the last run (execution) of each program, during one lifetime of a supervisord.

    Args:
        wall_ns: returns the host's clock in POSIX ns. The clock may be wrong or step back.
        is_connected: returns whether the agent is connected to the plugin.
        monotonic_s: returns the clock for `self_fence` timeouts. It keeps counting while the
            machine is suspended.

    Attributes:
        programs: one record for each program, and the reports to be published.
        conditions: the instructions, and whether the host has an agent and a master.
        health: the results of checks, and the restarts of unhealthy processes.
        permit: the master's permission to run programs with `self_fence`.
        failover: the rules for `supervisorctl start` under `failover`.
    """

    def __init__(
        self,
        incarnation: str,
        wall_ns: Callable[[], int],
        is_connected: Callable[[], bool] = lambda: True,
        monotonic_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        self.incarnation = incarnation
        self.programs = ProgramTable(incarnation, monotonic_s)
        self.conditions = StartConditions(is_connected)
        self.health = HealthTracker(self.programs, self.conditions, monotonic_s)
        self.permit = Permit(self.programs, self.conditions, monotonic_s)
        self.failover = FailoverPolicy(incarnation, self.programs, self.conditions, monotonic_s)
        self._wall_ns = wall_ns
        self._monotonic_s = monotonic_s
        self._timestamp = 0
        self._rules_digest = ""
        #: The cached result of `local_stops`, with the `stops_version` for which it is valid.
        self._managed_stops: tuple[int, frozenset[str]] | None = None

    def now_s(self) -> float:
        """Return the time on the monotonic clock, which the simulator controls."""
        return self._monotonic_s()

    def run(self, namespec: str) -> Run | None:
        """Return the last run of a program, or None if it has had none."""
        return self.programs.get(namespec).run

    def is_active(self, namespec: str) -> bool:
        """Return whether the program's last run is starting or running, and not being stopped."""
        return self.programs.get(namespec).active_run is not None

    def instruction(self, namespec: str) -> Instruction:
        """Return the desired state that the agent has set for the program."""
        return self.conditions.instruction(namespec)

    def changes_while_running(self, namespec: str) -> bool:
        """Return whether a run has a health or a new `self_fence`, which an adoption must keep."""
        run = self.run(namespec)
        return self.instruction(namespec).has_checks or (run is not None and run.fence_change > 0)

    def instruct(self, instructions: Instructions) -> None:
        """Store the desired state from the agent, such as which programs are stopped or disabled.

        It replaces the previous instructions. This neither starts nor stops anything.
        """
        # A new program gets its first instruction before the member has fetched its stops.
        for each in instructions.programs:
            if self.conditions.is_unchecked(each.namespec):
                self.programs.add(each.namespec).is_autostart_over = True

        spawned = (each for each in self.programs if each.has_process)
        previous = [(each, self.instruction(each.namespec)) for each in spawned]
        self.conditions.set_instructions(instructions, self._monotonic_s())
        self.programs.apply_pauses(instructions.programs)
        self._managed_stops = None
        self._observe(instructions.timestamp, *(each.stopped_at for each in instructions.programs))
        is_reload = self._rules_digest not in ("", instructions.rules_digest)
        self._rules_digest = instructions.rules_digest
        for program, before in previous:
            if self.instruction(program.namespec) is not before:
                self.health.apply_instruction(program, before, is_reload=is_reload)

    def load_checks(self, group: str, checks: Mapping[str, LoadedChecks]) -> None:
        """Store the checks in a group's loaded sections, by process name. This stops nothing."""
        programs = (self.programs.get(f"{group}:{name}") for name in checks)
        previous = [
            (each, self.instruction(each.namespec), self.conditions.checks_of(each.namespec))
            for each in programs
            if each.has_process
        ]
        self.conditions.set_loaded_checks(group, checks)
        for program, instruction, loaded in previous:
            self.health.apply_loaded_checks(program, instruction, loaded)

    # --- starts ----------------------------------------------------------------------------

    def start_by_command(self, namespec: str, command: RunCommand) -> Rejection | None:
        """Record a start that the master commands; return why it is rejected, or None."""
        program = self.programs.add(namespec)
        is_new = self.is_new_command(namespec, command)
        self.cancel(namespec, command)
        if not is_new:
            return Rejection.STALE
        if rejection := self.conditions.obstacle(program):
            return rejection

        instruction = self.instruction(namespec)
        if instruction.stopped_at and command.generation <= instruction.stopped_at:
            return Rejection.STOPPED
        if self.conditions.forbids_spawn(namespec):
            return Rejection.SUSPENDED

        # The master repeats the start, which then uses the new definition.
        is_replaced = self.programs.report(namespec).update is UpdateStage.REPLACEMENT
        if instruction.is_scheduled and is_replaced:
            return Rejection.REPLACED

        self_fence_s = command.self_fence_s
        if self_fence_s not in (0, instruction.self_fence_s):
            return Rejection.OTHER_RULES
        if self_fence_s and self.permit.has_expired(self_fence_s, self._monotonic_s()):
            return Rejection.NO_PERMIT

        run = Run(
            self.incarnation,
            command.run_id,
            Origin.MASTER,
            command.generation,
            command.round,
            self_fence_s=self_fence_s,
            failures=command.failures,
        )
        self.programs.begin(namespec, run)
        return None

    def start_manually(self, namespec: str, *, is_trusted: bool = True) -> Rejection | None:
        """Record a `supervisorctl start` or `start --here`; return why it is rejected, or None.

        For Supervisor's own commands, the caller checks `is_placed_by_master` first.

        Args:
            is_trusted: the caller may change the desired state of the cluster.
        """
        program = self.programs.get(namespec)
        if rejection := self.conditions.obstacle(program):
            return rejection
        if self.failover.needs_permit(namespec):
            return Rejection.SELF_FENCED
        if self.conditions.forbids_spawn(namespec):
            return Rejection.SUSPENDED
        overrides = is_trusted and self.conditions.instructions.may_override_stops
        if not overrides and self.conditions.is_stopped(program):
            return Rejection.STOPPED
        generation = self._new_timestamp() if overrides else 0
        self.programs.begin(namespec, self.programs.local_run(program, Origin.MANUAL, generation))
        return None

    def autostart(self, namespec: str, *, has_failover: bool = False) -> Rejection | None:
        """Record a start by Supervisor's `autostart`; return why it is rejected, or None.

        A rejection holds until the group is added again. Otherwise, lifting an operator's stop
        would start the program here as well as on the host that the master chooses.

        Args:
            has_failover: its section has that option, which the cluster may not know yet.
        """
        program = self.programs.add(namespec)
        if program.is_autostart_over:
            return Rejection.STALE
        program.is_autostart_over = True

        if rejection := self.conditions.obstacle(program):
            return rejection
        if has_failover or self.conditions.has_failover(namespec):
            return Rejection.FAILOVER

        instruction = self.instruction(namespec)
        if instruction.self_fence_s:
            return Rejection.SELF_FENCED
        is_stopped = instruction.is_stopped_elsewhere or self.conditions.is_stopped(program)
        if is_stopped or self._holds_autostart(program):
            return Rejection.STOPPED
        if self.conditions.is_unchecked(namespec):
            return Rejection.UNCHECKED

        self.programs.begin(namespec, self.programs.local_run(program, Origin.AUTOSTART))
        return None

    def note_free_port(self, namespec: str) -> None:
        """Record that a run has begun with no server on the port of its health check."""
        self.programs.update(self.programs.get(namespec), had_free_port=True)

    def respawn(self, namespec: str) -> bool:
        """Return whether Supervisor may spawn the program again, for `autorestart` or a retry.

        If the result is False, the run has ended.
        """
        program = self.programs.get(namespec)
        instruction = self.instruction(namespec)
        if namespec in self.programs.self_fenced:
            self.permit.fence_expired(self._monotonic_s())

        if self._may_take_over(instruction) and (run := self._deferred_run(program)):
            self.programs.begin_successor(program, run)

        phase = Phase.CRASHED if program.is_health_restarting else program.exit_phase
        program.is_health_restarting = False
        program.exit_phase = None
        if phase is not None and instruction.is_disabled:
            self.programs.end(program, phase)
        return program.active_run is not None

    def resume_after_update(self, namespec: str) -> bool:
        """Begin the next run of a service that an update has stopped, if no master will do so.

        If the result is True, the caller must spawn the process.
        """
        program = self.programs.get(namespec)
        instruction = self.instruction(namespec)
        run = program.run
        if run is None or run.phase is not Phase.STOPPED_BY_UPDATE or not instruction.is_service:
            return False
        if instruction.assigned_to or instruction.is_held or self.conditions.is_stopped(program):
            return False
        if not self._may_take_over(instruction) or self.conditions.obstacle(program):
            return False

        self.programs.begin_successor(program, run)
        return True

    def _may_take_over(self, instruction: Instruction) -> bool:
        """Return whether this host makes a start that it had left to the master."""
        namespec = instruction.namespec
        if self.failover.needs_permit(namespec) or self.conditions.forbids_spawn(namespec):
            return False

        # No master will start a paused program anywhere else, so there is no reason to wait.
        if instruction.is_paused:
            return not self.conditions.has_master

        since_s = self.conditions.silent_since_s
        is_alone = since_s is not None and self._monotonic_s() >= since_s + MASTER_WAIT_S
        return is_alone and self.conditions.is_connected()

    def hand_over_retries(self, namespec: str, failures: int, startretries: int) -> bool:
        """Return whether Supervisor should give up on a start early, so that the master retries.

        If so, also record that this host resumes the retries if the master disappears.

        Args:
            failures: how often the current start has failed.
            startretries: Supervisor's option of that name.
        """
        if startretries <= DELIBERATE_RETRIES_MAX or failures <= DEFAULT_RETRIES:
            return False

        instruction = self.instruction(namespec)
        is_retried = instruction.is_service and instruction.counts_failures
        if not is_retried or instruction.is_disabled or not self.conditions.has_master:
            return False

        # The master does not repeat the failed start of a program that runs only by command.
        program = self.programs.get(namespec)
        if not instruction.is_sequenced and not (program.run and program.run.has_started):
            return False

        program.has_retries_left = True
        return True

    def awaits_restart(self, namespec: str) -> bool:
        """Return whether a process has exited or is stopping, and is going to be started again."""
        program = self.programs.get(namespec)
        is_local = program.exit_phase is not None or program.is_health_restarting
        return is_local or self._deferred_run(program) is not None

    def is_retry(self, namespec: str, command: RunCommand) -> bool:
        """Return whether a start by the master only replaces a run that has failed on this host."""
        if self.awaits_restart(namespec):
            return True

        run = self.run(namespec)
        if (
            run is None
            or run.incarnation != self.incarnation
            or command.generation > run.generation
        ):
            return False
        return run.phase in (Phase.CRASHED, Phase.START_FAILED)

    def _deferred_run(self, program: Program) -> Run | None:
        """Return the run whose restart or retry was left to the master, unless that is obsolete."""
        run = program.run
        if run is None or self.conditions.is_stopped(program):
            return None

        has_failed = run.phase in (Phase.START_FAILED, Phase.CRASHED)
        if run.phase is not Phase.RESTART_DUE and not (has_failed and program.has_retries_left):
            return None

        instruction = self.instruction(program.namespec)
        is_held = instruction.is_disabled or instruction.surplus_of
        return None if instruction.assigned_to or is_held else run

    # --- stops -----------------------------------------------------------------------------

    def cancel(self, namespec: str, command: RunCommand) -> None:
        """Mark the command's run ID as used, so that a late start with that ID is rejected."""
        self._observe(command.generation)
        if self.is_new_command(namespec, command):
            self.programs.put(ProgramReport(namespec, command.run_id, self.run(namespec)))

    def is_new_command(self, namespec: str, command: RunCommand) -> bool:
        """Return whether a command is meant for this supervisord, and its run ID is unused."""
        is_unused = command.run_id > self.programs.get(namespec).highest_run_id
        return command.incarnation == self.incarnation and is_unused

    def is_last_run(self, namespec: str, command: RunCommand) -> bool:
        """Return whether a start or stop command has the ID of the program's latest execution."""
        run = self.run(namespec)
        return run is not None and run.is_same(command)

    def stop_by_command(self, namespec: str, command: RunCommand | None = None) -> bool:
        """Record a stop that an agent commands; return whether the caller must stop the process.

        Args:
            command: identifies the run to stop, or is None for whichever run is active.
        """
        if command is not None:
            self.cancel(namespec, command)
            if not self.is_last_run(namespec, command):
                return False

        phase = self._leaving_phase or Phase.STOPPED_BY_COMMAND
        return self.programs.end(self.programs.get(namespec), phase)

    def stop_locally(
        self, namespec: str, caller: Hashable = None, *, is_trusted: bool = True
    ) -> None:
        """Record that Supervisor is stopping the process, as for `supervisorctl stop`.

        Nothing changes if the run is already ending for another reason.

        Args:
            caller: identifies who asked for the stop, so that `remove` can recognise the stops of
                an update. None matches no caller.
            is_trusted: the caller may change the desired state of the cluster.
        """
        program = self.programs.get(namespec)
        if self._leaving_phase:
            self.programs.end(program, self._leaving_phase)
            return

        if run := self._deferred_run(program):
            self.programs.begin_successor(program, run)
        if program.active_run is None:
            return

        if is_trusted:
            since_s = self.conditions.silent_since_s
            silent_ms = 0 if since_s is None else round((self._monotonic_s() - since_s) * 1000)
            stop = {"stopped_at": self._new_timestamp(), "silent_ms": silent_ms}
            self.programs.end(program, Phase.STOPPED_LOCALLY, **stop)
        else:
            self.programs.end(program, Phase.STOPPED_UNTRUSTED)
        self.programs.set_local_stop(program, LocalStop(caller))
        program.stopped_here_s = self._monotonic_s()
        program.was_stop_reported = self.conditions.is_connected()

    def is_between_runs(self, namespec: str) -> bool:
        """Return whether a program does not run, but comes back unless an operator stops it.

        Under `failover`, this includes a service that the master retries, restarts or moves.
        """
        program = self.programs.get(namespec)
        return self.awaits_restart(namespec) or self.failover.interrupted_run(program) is not None

    def stop_between_runs(self, namespec: str, caller: Hashable, *, is_trusted: bool) -> None:
        """Record the stop of a program for which `is_between_runs` is true; see `stop_locally`."""
        program = self.programs.get(namespec)
        if run := self.failover.interrupted_run(program):
            # This run only carries the stop, and is never spawned.
            before = program.was_taken, program.is_released
            self.programs.begin_successor(program, run)
            program.was_taken, program.is_released = before
        self.stop_locally(namespec, caller, is_trusted=is_trusted)

    # --- what happens to the process -------------------------------------------------------

    def spawned(self, namespec: str) -> None:
        """Record that the run has a new process, which is STARTING."""
        program = self.programs.get(namespec)
        if (run := program.active_run) is None:
            return
        self.programs.reap(program)
        program.has_process = True
        program.spawned_s = self._monotonic_s()
        if self.instruction(namespec).has_checks or run.has_passed:
            self.programs.update(
                program, execution=run.execution + 1, has_passed=False, is_unchecked=False
            )
            self.health.refresh(program)

    def running(self, namespec: str) -> None:
        """Record that the process has become RUNNING."""
        program = self.programs.get(namespec)
        if (run := program.active_run) is None:
            return
        if run.phase is Phase.STARTING:
            awaits = not self.health.has_passed(namespec, run)
            self.programs.update(
                program, phase=Phase.RUNNING, has_started=True, awaits_readiness=awaits, error=""
            )
        program.has_process = True
        program.is_running = True
        self.health.refresh(program)

    def set_suspended(self, namespec: str, *, is_suspended: bool) -> None:
        """Record that the permit guard has suspended or continued the program's process."""
        program = self.programs.get(namespec)
        if program.active_run is not None:
            self.programs.update(program, suspended_ns=self._wall_ns() if is_suspended else 0)

    def reaped(self, namespec: str) -> None:
        """Record that the process has exited although its run may continue, as in BACKOFF."""
        self.programs.reap(self.programs.get(namespec))

    def exited(
        self, namespec: str, *, is_expected: bool, autorestarts: bool, error: str = ""
    ) -> bool:
        """Record that a RUNNING process has exited; return whether the run continues.

        Args:
            autorestarts: the program's `autorestart` option asks for a restart after this exit.
            error: describes the exit, for operators.
        """
        self.running(namespec)
        self.reaped(namespec)
        program = self.programs.get(namespec)
        instruction = self.instruction(namespec)
        autorestarts = autorestarts and not instruction.is_scheduled
        is_done = is_expected and not instruction.keeps_running

        if self._leaving_phase:
            # A service manager may have sent SIGTERM to the process too, so its code means nothing.
            is_watched = instruction.is_sequenced or instruction.is_scheduled
            is_interrupted = self.conditions.leaving == "shutdown" and is_watched
            has_completed = is_done and not autorestarts and not is_interrupted
            self.programs.end(program, Phase.COMPLETED if has_completed else self._leaving_phase)
        elif run := program.active_run:
            restarts = autorestarts and not instruction.is_disabled
            if is_expected and restarts:
                # A worker that exits after a number of jobs may never reach ten minutes of uptime.
                self.programs.update(program, failures=0, is_memory_restart=False)
            elif not is_done and not self.health.count_failure(program, self._monotonic_s(), error):
                restarts = False  # for example, the master may choose another host

            phase = Phase.COMPLETED if is_done else Phase.CRASHED
            if restarts:
                self._restart_after_exit(program, run, phase)
            else:
                self.programs.end(program, phase)
        return program.active_run is not None

    def _restart_after_exit(self, program: Program, run: Run, exit_phase: Phase) -> None:
        """Let `autorestart` continue a run, or leave the restart to the master."""
        instruction = self.instruction(program.namespec)
        # Until a run is ready, its restarts belong to one start, which must be able to expire.
        is_deferred = instruction.defers_autorestart and not run.awaits_readiness
        if is_deferred and self.conditions.is_connected():
            self.programs.end(program, Phase.RESTART_DUE)
        else:
            program.exit_phase = exit_phase

    def gave_up(self, namespec: str, error: str = "") -> None:
        """Record that Supervisor has refused to spawn the process, or has stopped retrying."""
        program = self.programs.get(namespec)
        error = error[:ERROR_LENGTH_MAX]
        if self._leaving_phase:
            self.programs.end(program, self._leaving_phase)
        elif program.run is not None and program.run.has_started:
            # Supervisor has already retried, so one more attempt on this host is of no use.
            self.programs.end(program, Phase.CRASHED, error=error, failures=HOST_FAILURES_MAX)
        else:
            self.programs.end(program, Phase.START_FAILED, error=error)

    def gone(self, namespec: str) -> None:
        """Record that the program has no process left. An active run is not affected."""
        program = self.programs.get(namespec)
        if program.run is not None and program.run.is_alive and program.active_run is None:
            self.programs.update(program, is_alive=False)

    # --- what happens to supervisord -------------------------------------------------------

    def remove(self, namespecs: Iterable[str], caller: Hashable = None) -> None:
        """Record that a process group was removed from supervisord, which ends its programs' runs.

        Args:
            caller: identifies who removes the group. Earlier stops by the same caller then count as
                part of an update, and not as an operator's stops.
        """
        for program in map(self.programs.get, namespecs):
            program.is_autostart_over = False
            self.health.end_test(program.namespec)
            if program.run is None:
                continue
            was_stopped = caller is not None and program.local_stop == LocalStop(caller)
            if was_stopped:
                self.programs.set_local_stop(program, None)
                program.stopped_here_s = None
            elif program.run.phase not in REPLACED_BY_UPDATE:
                continue
            self.programs.forget_process(program)
            self.programs.update(program, phase=Phase.STOPPED_BY_UPDATE, stopped_at=0, error="")
            if was_stopped and self.instruction(program.namespec).is_managed:
                report = ProgramReport(program.namespec, 0, replace(program.run, is_alive=False))
                self.programs.updated[program.namespec] = report

    def outdate_completion(self, namespec: str) -> None:
        """Have the master repeat a completed job of the start sequence, which has changed."""
        program = self.programs.get(namespec)
        is_complete = program.run is not None and program.run.phase is Phase.COMPLETED
        if is_complete and self.instruction(namespec).is_sequenced:
            self.programs.update(program, phase=Phase.STOPPED_BY_UPDATE)

    def leave(self, mode: Literal["shutdown", "reload"]) -> list[str]:
        """Record that supervisord begins to stop all programs, for a shutdown or reload.

        Returns:
            the programs whose runs end at once, because they were waiting for `autorestart`.
        """
        has_begun = self.conditions.leaving is not None
        self.conditions.set_leaving(mode)
        if has_begun:
            return []  # the plugin calls this at every state change, and no restart has begun since
        waiting = [each.namespec for each in self.programs if each.exit_phase]
        for program in self.programs:
            if program.exit_phase or program.is_health_restarting:
                self.programs.end(program, _LEAVING_PHASES[mode])
        return waiting

    def reloaded(self) -> None:
        """Record that supervisord has reloaded, which ends the runs of all programs."""
        self.conditions.set_leaving(None)
        self.programs.set_stages({})
        for group in list(self.conditions.loaded_checks):
            self.conditions.set_loaded_checks(group, {})
        self._rules_digest = ""  # so that new processes must pass the checks of the next agent
        self.remove(each.namespec for each in self.programs)

    # --- from one incarnation to the next --------------------------------------------------

    def ended_runs(self) -> tuple[ProgramReport, ...]:
        """Return the ended runs of managed programs, to be saved for the next supervisord."""
        return tuple(
            ProgramReport(report.namespec, 0, replace(report.run, is_alive=False))
            for report in self.programs.reports()
            if report.run is not None
            and report.run.phase not in ACTIVE_PHASES
            and self.instruction(report.namespec).is_managed
        )

    def final_runs(self, since_s: float) -> list[ProgramReport]:
        """Return the latest managed runs that ended after `since_s`, and that nothing continues."""
        changed = [each for each in self.programs if each.changed_s >= since_s]
        return [
            self.programs.report(each.namespec)
            for each in sorted(changed, key=lambda each: each.changed_s)
            if each.run and _is_final(each.run)
            if self.instruction(each.namespec).is_managed
        ][-ENDED_RUNS_MAX:]

    def local_stops(self) -> frozenset[str]:
        """Return the managed programs that were stopped on this host with `supervisorctl stop`.

        The next supervisord must not `autostart` them.
        """
        version = self.programs.stops_version
        if self._managed_stops is None or self._managed_stops[0] != version:
            managed = filter(self._holds_autostart, self.programs)
            self._managed_stops = version, frozenset(each.namespec for each in managed)
        return self._managed_stops[1]

    def restore(self, reports: Iterable[ProgramReport], local_stops: Iterable[str] = ()) -> None:
        """Load the runs and the `supervisorctl stop` records that an earlier supervisord saved.

        `take_changes` does not return the loaded reports.
        """
        for report in reports:
            self.programs.load(report)
            if report.run is not None:
                self._inherit(self.programs.get(report.namespec), report.run)
        for namespec in local_stops:
            self.programs.set_local_stop(self.programs.add(namespec), LocalStop())

    def adopt(self, namespec: str, run: Run | None = None) -> None:
        """Take over a process that has outlived its supervisord.

        Args:
            run: its run, as saved in the PID table. With None, the process counts as autostarted.
        """
        program = self.programs.add(namespec)
        run = replace(run or self.programs.local_run(program, Origin.AUTOSTART), suspended_ns=0)
        self.programs.set_local_stop(program, None)
        self._inherit(program, run)
        program.spawned_s = self._monotonic_s()
        own_id = run.run_id if run.incarnation == self.incarnation else 0
        self.programs.put(ProgramReport(namespec, max(own_id, program.highest_run_id), run))
        if run.phase not in ACTIVE_PHASES:
            self.programs.forget_process(program)

    def _inherit(self, program: Program, run: Run) -> None:
        self._observe(run.generation, run.stopped_at)
        program.generation = max(run.generation, program.generation)
        if run.phase is Phase.STOPPED_LOCALLY:
            self.programs.set_local_stop(program, LocalStop())

    # --- helpers ---------------------------------------------------------------------------

    @property
    def _leaving_phase(self) -> Phase | None:
        """The phase in which all runs end during a shutdown or reload, and otherwise None."""
        return _LEAVING_PHASES[self.conditions.leaving] if self.conditions.leaving else None

    def _holds_autostart(self, program: Program) -> bool:
        """Return whether an earlier `supervisorctl stop` still blocks the program's `autostart`."""
        if program.local_stop is None:
            return False
        is_trusted = program.run is None or program.run.phase is not Phase.STOPPED_UNTRUSTED
        return is_trusted and self.instruction(program.namespec).is_managed

    def _observe(self, *timestamps: int) -> None:
        self._timestamp = max(self._timestamp, *timestamps)

    def _new_timestamp(self) -> int:
        self._timestamp = max(self._wall_ns(), self._timestamp + 1)
        return self._timestamp


def _is_final(run: Run) -> bool:
    """Return whether a run has ended, and this host will not follow it with another by itself."""
    if run.is_alive:
        return False

    # A local stop is final only for a self-fenced program, which cannot start without the agent.
    # If it were not reported, the master would replace the program when its permit expires.
    if run.phase in (Phase.STOPPED_LOCALLY, Phase.STOPPED_BY_UPDATE):
        return run.self_fence_s > 0
    return run.phase in _FINAL
