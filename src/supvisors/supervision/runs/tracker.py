"""Tracks the runs on one host, and decides which starts are allowed.

A *run* is one execution of a program, including Supervisor's automatic restarts. A *report* gives
the cluster a program's last run. *Instructions* are the desired state that the agent passes to the
plugin, such as which programs are stopped or disabled. A program with the rule `self_fence` may run
only while this host has a *lease*, a permission from the master that expires unless it is renewed.

The plugin, the orphan keeper and the simulator all use `RunTracker`. It performs no I/O. Its owner
asks before each start, reports what happens to the processes, and publishes `take_changes`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto
from itertools import filterfalse, islice
from typing import Any, Final, Literal

from supvisors.domain.patterns import OWN_GROUPS, Matcher, Pattern, compile_pattern
from supvisors.domain.runs import (
    ACTIVE_PHASES,
    HOST_FAILURES_MAX,
    PROGRAMS_MAX,
    STABLE_S,
    CheckOutcome,
    ExecutionId,
    GroupRule,
    HealthState,
    Instruction,
    Instructions,
    Origin,
    Phase,
    ProgramReport,
    Run,
    RunCommand,
    hide_url_secrets,
)

ERROR_LENGTH_MAX: Final = 200
#: The delay before each restart of an unhealthy process. There are no more within the window.
HEALTH_RESTART_DELAYS_S: Final = (0, 1, 2, 4, 8)
HEALTH_RESTART_WINDOW_S: Final = 600
#: A deferred `autorestart` waits this long for a new master, which covers an election.
MASTER_WAIT_S: Final = 20

_NO_INSTRUCTION: Final = Instruction("")
_REPLACED_BY_UPDATE: Final = ACTIVE_PHASES | {Phase.CRASHED, Phase.RESTART_DUE, Phase.START_FAILED}
_LEAVING_PHASES: Final = {"shutdown": Phase.SUPERVISORD_EXITED, "reload": Phase.STOPPED_BY_UPDATE}
#: The ends after which the master starts a service again.
_INTERRUPTED: Final = (Phase.CRASHED, Phase.START_FAILED, Phase.STOPPED_BY_COMMAND)


class Rejection(Enum):
    """The reason why a program may not be started."""

    #: The command is for another incarnation or its ID is used up, or `autostart` has already run.
    STALE = auto()
    LEAVING = auto()
    ALIVE = auto()
    DISABLED = auto()
    SURPLUS = auto()
    STOPPED = auto()
    #: The program is new on a member, which cannot know yet whether it was stopped.
    UNCHECKED = auto()
    #: The program is self-fenced, and the start is not the master's.
    SELF_FENCED = auto()
    #: The program's application has `failover`, so its `autostart` is ignored.
    FAILOVER = auto()
    #: The program has `failover`, and the master keeps it running on another host.
    ELSEWHERE = auto()
    #: The program has `failover`, and a start here could duplicate it or split its application.
    NOT_HOME = auto()
    NO_LEASE = auto()
    #: The master's `self_fence` differs from this host's.
    OTHER_RULES = auto()


class RunTracker:
    """Tracks the last run (execution) of each program, during one lifetime of a supervisord.

    Args:
        wall_ns: returns the host's clock in POSIX ns. The clock may be wrong or step back.
        is_connected: returns whether the agent is connected to the plugin.
        monotonic_s: returns the clock for `self_fence` timeouts. It keeps counting while the
            machine is suspended.

    Attributes:
        leaving: why supervisord is stopping all programs, or None if it is not.
    """

    def __init__(
        self,
        incarnation: str,
        wall_ns: Callable[[], int],
        is_connected: Callable[[], bool] = lambda: True,
        monotonic_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        self.incarnation = incarnation
        self.leaving: Literal["shutdown", "reload"] | None = None
        self._wall_ns = wall_ns
        self._is_connected = is_connected
        self._timestamp = 0
        self._may_override_stops = True
        self._instructions: dict[str, Instruction] = {}
        self._unchecked_groups: tuple[str, ...] = ()
        self._unchecked_patterns: list[Pattern] = []
        self.has_stored_rules = False
        self.set_group_rules(())
        self._reports: dict[str, ProgramReport] = {}
        self._changed: dict[str, None] = {}
        #: The highest run ID of any program whose report was dropped.
        self._dropped_run_id = 0
        #: The highest generation of any run of each program. It ends all earlier stops.
        self._generations: dict[str, int] = {}
        #: The programs whose last run was stopped locally, and who stopped it.
        self._local_stops: dict[str, Hashable] = {}
        self._managed_stops: frozenset[str] | None = None
        #: The runs that wait for `autorestart`, and the phase that their last exit would give.
        self._restarting: dict[str, Phase] = {}
        #: The programs for which `autostart` is over, until their group is added again.
        self._autostart_handled: set[str] = set()
        self._monotonic_s = monotonic_s
        #: When the host's lease was last renewed. A new incarnation has no lease.
        self._renewed_s = -math.inf
        #: The `self_fence_s` of each active run that has one.
        self._leased: dict[str, int] = {}
        self._fenced: list[str] = []
        self._rules_digest = ""
        #: The active runs that have a process, and whether that process is RUNNING.
        self._processes: dict[str, bool] = {}
        #: When each program entered its health state, and when it was restarted as UNHEALTHY.
        self._health_since_s: dict[str, float] = {}
        self._health_restarts_s: dict[str, list[float]] = {}
        #: The runs whose unhealthy process is being stopped, and will then be spawned again.
        self._health_restarting: set[str] = set()
        #: When each program's current or last process was spawned or adopted.
        self._spawned_s: dict[str, float] = {}
        #: How a service's last run had ended, before a local command changed its report.
        self._interruptions: dict[str, Phase] = {}
        #: When the host lost contact with the cluster, or None while it has a master.
        self._silent_since_s: float | None = None

    # --- reports ---------------------------------------------------------------------------

    def report(self, namespec: str) -> ProgramReport:
        return self._reports.get(namespec) or ProgramReport(namespec)

    def reports(self) -> tuple[ProgramReport, ...]:
        """Return the last run and highest run ID of each program that had a run or a command."""
        return tuple(self._reports.values())

    def run(self, namespec: str) -> Run | None:
        """Return the last run of a program, or None if it has had none."""
        report = self._reports.get(namespec)
        return report.run if report is not None else None

    def is_active(self, namespec: str) -> bool:
        """Return whether the program's last run is starting or running, and not being stopped."""
        run = self.run(namespec)
        return run is not None and run.phase in ACTIVE_PHASES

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

    # --- instructions ----------------------------------------------------------------------

    def instruct(self, instructions: Instructions) -> None:
        """Store the desired state from the agent, such as which programs are stopped or disabled.

        It replaces the previous instructions. This neither starts nor stops anything.
        """
        # A new program gets its first instruction before the member has fetched its stops.
        names = (each.namespec for each in instructions.programs)
        self._autostart_handled.update(filter(self._is_unchecked, names))
        previous = self._instructions
        self._instructions = {each.namespec: each for each in instructions.programs}
        self._may_override_stops = instructions.may_override_stops
        self._unchecked_groups = instructions.unchecked_groups
        self._unchecked_patterns = list(map(compile_pattern, instructions.unchecked_patterns))
        self.has_stored_rules = instructions.has_stored_rules
        self.set_group_rules(instructions.group_rules)
        self._managed_stops = None
        if not instructions.silent_ms:
            self._silent_since_s = None
        elif self._silent_since_s is None:  # a restarted agent knows less about this
            self._silent_since_s = self._monotonic_s() - instructions.silent_ms / 1000
        self._observe(instructions.timestamp, *(each.stopped_at for each in instructions.programs))
        is_reload = self._rules_digest not in ("", instructions.rules_digest)
        self._rules_digest = instructions.rules_digest
        for namespec in self._processes:
            readiness = self.instruction(namespec).readiness
            before = previous.get(namespec, _NO_INSTRUCTION).readiness
            if is_reload and readiness not in ("", before):
                self._update(namespec, has_passed=True)
            elif readiness and not before and self._processes[namespec]:
                # `autostart` was faster than the program's first instruction.
                self._update(namespec, awaits_readiness=True)
            if is_reload and not previous.get(namespec, _NO_INSTRUCTION).counts_failures:
                self._keep_restart_limit(namespec)
            self._refresh_health(namespec)

    def set_group_rules(self, rules: Sequence[GroupRule]) -> None:
        """Set which groups have `failover`; raise ValueError if a pattern is invalid."""
        self._failover_by_pattern = Matcher({r.text: r.has_failover for r in rules if r.is_pattern})
        self._failover_by_name = {r.text: r.has_failover for r in rules if not r.is_pattern}
        self._failover_by_name.update(dict.fromkeys(OWN_GROUPS, False))

    def _keep_restart_limit(self, namespec: str) -> None:
        """Keep a program at its limit of health restarts when new rules make it a service.

        Otherwise the new rules would stop a process at once that was being left running.
        """
        is_at_limit = len(self._recent_health_restarts_s(namespec)) >= len(HEALTH_RESTART_DELAYS_S)
        if is_at_limit and self.instruction(namespec).counts_failures and self.is_active(namespec):
            self._update(namespec, failures=HOST_FAILURES_MAX)

    def instruction(self, namespec: str) -> Instruction:
        """Return the desired state that the agent has set for the program.

        A program without its own instruction gets that of its group, or else the default.
        """
        own = self._instructions.get(namespec)
        return own or self._instructions.get(f"{namespec.partition(':')[0]}:*", _NO_INSTRUCTION)

    def is_stopped(self, namespec: str) -> bool:
        """Return whether an operator stopped the program, and no later start here undid that."""
        return self.instruction(namespec).stopped_at > self._generations.get(namespec, 0)

    # --- starts ----------------------------------------------------------------------------

    def start_by_command(self, namespec: str, command: RunCommand) -> Rejection | None:
        """Record a start that the master commands; return why it is rejected, or None."""
        is_new = command.run_id > self.report(namespec).highest_run_id
        self.cancel(namespec, command)
        if command.incarnation != self.incarnation or not is_new:
            return Rejection.STALE
        if rejection := self._obstacle(namespec):
            return rejection
        stopped_at = self.instruction(namespec).stopped_at
        if stopped_at and command.generation <= stopped_at:
            return Rejection.STOPPED
        if command.self_fence_s not in (0, self.instruction(namespec).self_fence_s):
            return Rejection.OTHER_RULES
        if command.self_fence_s and self._has_expired(command.self_fence_s, self._monotonic_s()):
            return Rejection.NO_LEASE
        run = Run(
            self.incarnation,
            command.run_id,
            Origin.MASTER,
            command.generation,
            command.round,
            self_fence_s=command.self_fence_s,
            failures=command.failures,
        )
        self._begin(namespec, run)
        return None

    def start_manually(self, namespec: str, *, is_trusted: bool = True) -> Rejection | None:
        """Record a `supervisorctl start` or `start --here`; return why it is rejected, or None.

        For Supervisor's own commands, the caller checks `is_placed_by_master` first.

        Args:
            is_trusted: the caller may change the desired state of the cluster.
        """
        if rejection := self._obstacle(namespec):
            return rejection
        if self.instruction(namespec).self_fence_s:
            return Rejection.SELF_FENCED
        overrides = is_trusted and self._may_override_stops
        if not overrides and self.is_stopped(namespec):
            return Rejection.STOPPED
        generation = self._new_timestamp() if overrides else 0
        self._begin(namespec, self._local_run(namespec, Origin.MANUAL, generation))
        return None

    def autostart(self, namespec: str) -> Rejection | None:
        """Record a start by Supervisor's `autostart`; return why it is rejected, or None.

        A rejection holds until the group is added again. Otherwise, lifting an operator's stop
        would start the program here as well as on the host that the master chooses.
        """
        if namespec in self._autostart_handled:
            return Rejection.STALE
        self._autostart_handled.add(namespec)
        if rejection := self._obstacle(namespec):
            return rejection
        if self._has_failover(namespec):
            return Rejection.FAILOVER
        instruction = self.instruction(namespec)
        if instruction.self_fence_s:
            return Rejection.SELF_FENCED
        is_stopped_here = self._holds_autostart(namespec)
        if is_stopped_here or instruction.is_stopped_elsewhere or self.is_stopped(namespec):
            return Rejection.STOPPED
        if self._is_unchecked(namespec):
            return Rejection.UNCHECKED
        self._begin(namespec, self._local_run(namespec, Origin.AUTOSTART))
        return None

    def respawn(self, namespec: str) -> bool:
        """Return whether Supervisor may spawn the program again, for `autorestart` or a retry.

        If the result is False, the run has ended.
        """
        if namespec in self._leased:
            self._fence_expired(self._monotonic_s())
        since_s = self._silent_since_s
        is_alone = since_s is not None and self._monotonic_s() >= since_s + MASTER_WAIT_S
        if is_alone and self._is_connected() and not self.instruction(namespec).self_fence_s:
            self._take_back_restart(namespec)
        phase = self._restarting.pop(namespec, None)
        if namespec in self._health_restarting:
            self._health_restarting.remove(namespec)
            phase = Phase.CRASHED
        if phase is not None and self.instruction(namespec).is_disabled:
            self._end(namespec, phase)
        return self.is_active(namespec)

    def awaits_restart(self, namespec: str) -> bool:
        """Return whether a process has exited or is stopping, and is going to be started again."""
        is_local = namespec in self._restarting or namespec in self._health_restarting
        return is_local or self._deferred_run(namespec) is not None

    def _deferred_run(self, namespec: str) -> Run | None:
        """Return the run whose `autorestart` was left to the master, unless that is obsolete."""
        run = self.run(namespec)
        if run is None or run.phase is not Phase.RESTART_DUE or self.is_stopped(namespec):
            return None
        instruction = self.instruction(namespec)
        is_held = instruction.is_disabled or instruction.surplus_of
        return None if instruction.assigned_to or is_held else run

    def _take_back_restart(self, namespec: str) -> None:
        """Begin the run that the master would begin for a deferred `autorestart`, if there is one.

        Its ID invalidates a start command that is on its way.
        """
        if (run := self._deferred_run(namespec)) is not None:
            self._begin_successor(namespec, run)

    def _begin_successor(self, namespec: str, run: Run) -> None:
        successor = self._local_run(namespec, run.origin, run.generation)
        self._begin(namespec, replace(successor, round=run.round, has_started=True))

    def is_between_runs(self, namespec: str) -> bool:
        """Return whether a program does not run, but comes back unless an operator stops it.

        Under `failover`, this includes a service that the master retries, restarts or moves.
        """
        return self.awaits_restart(namespec) or self._interrupted_run(namespec) is not None

    def _interrupted_run(self, namespec: str) -> Run | None:
        run = self.run(namespec)
        instruction = self.instruction(namespec)
        if run is None or run.phase not in _INTERRUPTED or not self._has_failover(namespec):
            return None
        is_wanted_here = not (instruction.assigned_to or instruction.is_held or self.leaving)
        return run if instruction.is_service and is_wanted_here else None

    def stop_between_runs(self, namespec: str, caller: Hashable, *, is_trusted: bool) -> None:
        """Record the stop of a program for which `is_between_runs` is true; see `stop_locally`."""
        if (run := self._interrupted_run(namespec)) is not None:
            self._begin_successor(namespec, run)
            self._interruptions[namespec] = run.phase
        self.stop_locally(namespec, caller, is_trusted=is_trusted)

    # --- `supervisorctl start` under `failover` --------------------------------------------

    @property
    def has_master(self) -> bool:
        """Whether the agent is connected and follows a master."""
        return self._is_connected() and self._silent_since_s is None

    def is_placed_by_master(self, namespec: str) -> bool:
        """Return whether `supervisorctl start` must leave the choice of a host to the master."""
        is_single = self._has_failover(namespec) and not self.instruction(namespec).has_replicas
        return is_single and self._obstacle(namespec) is None

    def is_job_of_other_host(self, namespec: str) -> bool:
        """Return whether the start of a group skips a job, so that not every host repeats it."""
        instruction = self.instruction(namespec)
        if instruction.keeps_running or instruction.is_held or namespec in self._local_stops:
            return False
        if instruction.is_sequenced and not instruction.is_service:
            held = [each.is_held for each in self._group_of(namespec) if each.keeps_running]
            if held and all(held):
                return False  # an init job must precede the services that this command starts
        return bool(instruction.assigned_to) and self.is_placed_by_master(namespec)

    def may_ask_master(self, *, is_trusted: bool) -> bool:
        """Return whether a caller's start can be sent to the master as a request."""
        return self.has_master and is_trusted and self._may_override_stops

    def awaits_master(self, namespec: str) -> bool:
        """Return whether a start should wait for a master, because it may belong elsewhere.

        After a reboot, for example, the saved instructions do not show a failover.
        """
        run = self.run(namespec)
        ran_here = run is not None and run.incarnation == self.incarnation
        return not self.has_master and not (ran_here and self.why_not_in_place(namespec) is None)

    def why_not_in_place(self, namespec: str) -> Rejection | None:
        """Return why this host may not start a program with `failover` by itself, or None."""
        instruction = self.instruction(namespec)
        if instruction.assigned_to:
            is_known = self.has_master and not instruction.is_held
            return Rejection.ELSEWHERE if is_known else Rejection.NOT_HOME
        if instruction.self_fence_s:
            return Rejection.SELF_FENCED
        has_left = any(map(self._has_left, self._unit_of(namespec)))
        was_here = instruction.is_assigned_here or self.run(namespec) is not None
        return None if was_here and not has_left else Rejection.NOT_HOME

    def awaits_location(self, namespec: str) -> bool:
        """Return whether a start should wait until this host knows where the program belongs.

        If all services have failed here, the master moves them without a command to this host.
        """
        if rejection := self.why_not_in_place(namespec):
            return rejection is not Rejection.ELSEWHERE
        services = [e for e in self._unit_of(namespec) if e.keeps_running and not e.is_held]
        return bool(services) and all(
            not each.is_assigned_here and self._last_phase(each.namespec) in _INTERRUPTED
            for each in services
        )

    def _unit_of(self, namespec: str) -> list[Instruction]:
        siblings = (e for e in self._group_of(namespec) if e.shares_host and e.is_sequenced)
        return [self.instruction(namespec), *siblings]

    def _last_phase(self, namespec: str) -> Phase | None:
        run = self.run(namespec)
        return self._interruptions.get(namespec, run.phase if run else None)

    def _group_of(self, namespec: str) -> list[Instruction]:
        prefix = f"{namespec.partition(':')[0]}:"
        return [each for name, each in self._instructions.items() if name.startswith(prefix)]

    def _has_left(self, instruction: Instruction) -> bool:
        """Return whether the master may be running a program on another host.

        A member receives the stop command of a move earlier than the new host.
        """
        was_taken = self._last_phase(instruction.namespec) is Phase.STOPPED_BY_COMMAND
        is_moving = was_taken and not instruction.is_assigned_here
        return not instruction.is_held and (is_moving or bool(instruction.assigned_to))

    def retry_failed(self, namespec: str) -> bool:
        """Have the master retry a failed service that may have moved; return whether it is one."""
        run = self._interrupted_run(namespec)
        if run is None or run.phase is Phase.STOPPED_BY_COMMAND:
            return False
        if not self.awaits_location(namespec):
            return False
        self._interruptions[namespec] = run.phase
        self._update(namespec, phase=Phase.STOPPED_BY_UPDATE)
        return True

    def withdraw_stop(self, namespec: str) -> bool:
        """Undo a `supervisorctl stop` on this host; return whether there was one.

        The master then starts the program again, as it does after `supervisorctl update`.
        """
        if namespec not in self._local_stops or self.run(namespec) is None:
            return False
        if self.is_stopped(namespec):
            return False
        self._forget_local_stop(namespec)
        self._update(namespec, phase=Phase.STOPPED_BY_UPDATE, stopped_at=0)
        return True

    # --- stops -----------------------------------------------------------------------------

    def cancel(self, namespec: str, command: RunCommand) -> None:
        """Mark the command's run ID as used, so that a late start with that ID is rejected."""
        self._observe(command.generation)
        report = self.report(namespec)
        if command.incarnation == self.incarnation and command.run_id > report.highest_run_id:
            self._put(ProgramReport(namespec, command.run_id, report.run))

    def is_last_run(self, namespec: str, command: RunCommand) -> bool:
        """Return whether a start or stop command has the ID of the program's latest execution."""
        run = self.run(namespec)
        named = (command.incarnation, command.run_id)
        return run is not None and (run.incarnation, run.run_id) == named

    def stop_by_command(self, namespec: str, command: RunCommand | None = None) -> bool:
        """Record a stop that an agent commands; return whether the caller must stop the process.

        Args:
            command: identifies the run to stop, or is None for whichever run is active.
        """
        if command is not None:
            self.cancel(namespec, command)
            if not self.is_last_run(namespec, command):
                return False
        return self._end(namespec, self._unless_leaving(Phase.STOPPED_BY_COMMAND))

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
        if self.leaving is not None:
            self._end(namespec, _LEAVING_PHASES[self.leaving])
            return
        self._take_back_restart(namespec)
        if self.is_active(namespec):
            if is_trusted:
                since_s = self._silent_since_s
                silent_ms = 0 if since_s is None else round((self._monotonic_s() - since_s) * 1000)
                stop = {"stopped_at": self._new_timestamp(), "silent_ms": silent_ms}
                self._end(namespec, Phase.STOPPED_LOCALLY, **stop)
            else:
                self._end(namespec, Phase.STOPPED_UNTRUSTED)
            self._local_stops[namespec] = caller
            self._managed_stops = None

    # --- self-fencing ----------------------------------------------------------------------

    def renew(self, since_s: float, arrived_s: float = math.inf) -> None:
        """Renew the lease, the master's permission for this host to run `self_fence` programs.

        A run whose lease has already expired must still stop. A start that was issued before the
        expiry must fail too, because the master may have replaced that run, so its ID is marked as
        used.

        Args:
            since_s: when the heartbeat that renews the lease was sent. The lease counts from then.
            arrived_s: when the agent received the renewal, if that was earlier than now. The lease
                has no gap merely because supervisord was too busy to read its renewals.
        """
        now_s = min(arrived_s, self._monotonic_s())
        self._fence_expired(now_s)
        fenced = (each for each in self._instructions.values() if each.self_fence_s)
        expired = [each for each in fenced if self._has_expired(each.self_fence_s, now_s)]
        self._renewed_s = max(self._renewed_s, min(since_s, now_s))
        for each in expired:
            if not self._has_expired(each.self_fence_s, now_s):
                report = self.report(each.namespec)
                self._put(replace(report, highest_run_id=report.highest_run_id + 1))

    @property
    def fence_due_s(self) -> float | None:
        """When the first `self_fence` program must stop unless the master's lease is renewed.

        It is None if no such program is running.
        """
        return self._renewed_s + min(self._leased.values()) if self._leased else None

    def take_fenced(self) -> list[str]:
        """Return and clear the `self_fence` programs whose permission to run (lease) has expired.

        The caller must stop their processes.
        """
        self._fence_expired(self._monotonic_s())
        fenced = self._fenced
        self._fenced = []
        return fenced

    def _has_expired(self, self_fence_s: int, now_s: float) -> bool:
        return now_s >= self._renewed_s + self_fence_s

    def _fence_expired(self, now_s: float) -> None:
        for namespec, self_fence_s in list(self._leased.items()):
            if self._has_expired(self_fence_s, now_s):
                self._end(namespec, Phase.FENCED)
                self._fenced.append(namespec)

    # --- what happens to the process -------------------------------------------------------

    def spawned(self, namespec: str) -> None:
        """Record that the run has a new process, which is STARTING."""
        run = self.run(namespec)
        if run is None or run.phase not in ACTIVE_PHASES:
            return
        self.reaped(namespec)
        self._processes[namespec] = False
        self._spawned_s[namespec] = self._monotonic_s()
        if self.instruction(namespec).has_checks or run.has_passed:
            self._update(namespec, execution=run.execution + 1, has_passed=False)
            self._refresh_health(namespec)

    def running(self, namespec: str) -> None:
        """Record that the process has become RUNNING."""
        run = self.run(namespec)
        if run is None or run.phase not in ACTIVE_PHASES:
            return
        if run.phase is Phase.STARTING:
            awaits = not self._has_passed(namespec, run)
            self._update(
                namespec, phase=Phase.RUNNING, has_started=True, awaits_readiness=awaits, error=""
            )
        self._processes[namespec] = True
        self._refresh_health(namespec)

    def reaped(self, namespec: str) -> None:
        """Record that the process has exited although its run may continue, as in BACKOFF."""
        self._processes.pop(namespec, None)
        self._set_health(namespec, HealthState.NONE)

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
        instruction = self.instruction(namespec)
        is_done = is_expected and not instruction.keeps_running
        if self.leaving is not None:
            # A service manager may have sent SIGTERM to the process too, so its code means nothing.
            is_interrupted = self.leaving == "shutdown" and instruction.is_sequenced
            is_done = is_done and not autorestarts and not is_interrupted
            self._end(namespec, Phase.COMPLETED if is_done else _LEAVING_PHASES[self.leaving])
        elif self.is_active(namespec):
            phase = Phase.COMPLETED if is_done else Phase.CRASHED
            restarts = autorestarts and not instruction.is_disabled
            if is_expected and restarts:
                # A worker that exits after a number of jobs may never reach ten minutes of uptime.
                self._update(namespec, failures=0)
            elif not is_done:
                restarts &= self._count_failure(namespec, self._monotonic_s(), error)
            if restarts and self._defers_autorestart(namespec):
                self._end(namespec, Phase.RESTART_DUE)
            elif restarts:
                self._restarting[namespec] = phase
            else:
                self._end(namespec, phase)
        return self.is_active(namespec)

    def _defers_autorestart(self, namespec: str) -> bool:
        # Until a run is ready, its restarts belong to one start, which must be able to time out.
        run = self.run(namespec)
        was_ready = run is not None and not run.awaits_readiness
        return was_ready and self.instruction(namespec).defers_autorestart and self._is_connected()

    def _count_failure(self, namespec: str, at_s: float, error: str, least: int = 0) -> bool:
        """Record that the process stopped working; return whether this host may restart it."""
        instruction = self.instruction(namespec)
        failures = 0
        if instruction.counts_failures:
            failures = max(least, self._earlier_failures(namespec, at_s) + 1)
        self._update(namespec, failures=failures, error=error[:ERROR_LENGTH_MAX])
        is_exhausted = failures >= HOST_FAILURES_MAX and self._silent_since_s is None
        return not ((is_exhausted or instruction.reports_crashes) and self._is_connected())

    def _earlier_failures(self, namespec: str, at_s: float) -> int:
        """Return the number of consecutive failures before one at the given time."""
        run = self.run(namespec)
        is_stable = at_s >= self._spawned_s.get(namespec, at_s) + STABLE_S
        return 0 if run is None or is_stable else run.failures

    def gave_up(self, namespec: str, error: str = "") -> None:
        """Record that Supervisor has refused to spawn the process, or has stopped retrying."""
        run = self.run(namespec)
        error = error[:ERROR_LENGTH_MAX]
        if self.leaving is not None:
            self._end(namespec, _LEAVING_PHASES[self.leaving])
        elif run is not None and run.has_started:
            # Supervisor has already retried, so one more attempt on this host is of no use.
            self._end(namespec, Phase.CRASHED, error=error, failures=HOST_FAILURES_MAX)
        else:
            self._end(namespec, Phase.START_FAILED, error=error)

    def gone(self, namespec: str) -> None:
        """Record that the program has no process left. An active run is not affected."""
        run = self.run(namespec)
        if run is not None and run.is_alive and run.phase not in ACTIVE_PHASES:
            self._update(namespec, is_alive=False)

    # --- health ----------------------------------------------------------------------------

    def record_check(
        self, namespec: str, execution: ExecutionId, outcome: CheckOutcome, reason: str = ""
    ) -> None:
        """Apply a result of the checks to the process that was checked, if it is still current."""
        run = self._checked_run(namespec, execution)
        if run is None:
            return
        reason = reason[:ERROR_LENGTH_MAX]
        health = run.health
        is_waiting = health is not HealthState.UNHEALTHY and not self._has_passed(namespec, run)
        match outcome:
            case CheckOutcome.PASSED if not run.has_passed:
                self._update(namespec, has_passed=True)
            case CheckOutcome.WITHDRAWN if run.has_passed:
                self._update(namespec, has_passed=False)
            case CheckOutcome.PENDING if is_waiting and health is HealthState.WAITING:
                self._set_health(namespec, HealthState.WAITING, reason)
            case CheckOutcome.LATE if is_waiting:
                self._set_health(namespec, HealthState.LATE, reason)
            case CheckOutcome.FAILED if health in (HealthState.READY, HealthState.LATE):
                self._set_health(namespec, HealthState.UNHEALTHY, reason)
            case CheckOutcome.RECOVERED if health is HealthState.UNHEALTHY:
                self._set_health(namespec, HealthState.LATE, self._not_passed_reason(namespec))
        self._refresh_health(namespec)

    def health_age_s(self, namespec: str) -> float:
        """Return for how long a process has been in its current health state."""
        return self._monotonic_s() - self._health_since_s.get(namespec, 0.0)

    def health_restart_delay_s(self, namespec: str, execution: ExecutionId) -> float | None:
        """Return how long until an UNHEALTHY process may be restarted, or None if it may not."""
        run = self._checked_run(namespec, execution)
        if run is None or run.health is not HealthState.UNHEALTHY:
            return None
        if self.leaving is not None or self.instruction(namespec).is_disabled:
            return None
        recent_s = self._recent_health_restarts_s(namespec)
        since_s = self._health_since_s.get(namespec, 0.0)
        if self.instruction(namespec).counts_failures:
            failures = self._earlier_failures(namespec, since_s)
            if failures < HOST_FAILURES_MAX:
                due_s = since_s + HEALTH_RESTART_DELAYS_S[failures]
            else:  # neither restarts nor other hosts have helped, so the check may be wrong
                due_s = self._spawned_s.get(namespec, since_s) + HEALTH_RESTART_WINDOW_S
        elif len(recent_s) < len(HEALTH_RESTART_DELAYS_S):
            due_s = since_s + HEALTH_RESTART_DELAYS_S[len(recent_s)]
        else:
            due_s = recent_s[0] + HEALTH_RESTART_WINDOW_S
        return max(0.0, due_s - self._monotonic_s())

    def restart_unhealthy(
        self, namespec: str, execution: ExecutionId, *, has_worked: bool = True
    ) -> bool:
        """Begin to restart an UNHEALTHY process if that is due; return whether to stop it.

        If `is_health_restarting` is still True when the process has stopped, the caller must call
        `reaped` and `respawn`, and spawn it again. If the master must decide what follows, the run
        ends instead.

        Args:
            has_worked: False if the process has passed no check in its whole start allowance. If
                it was a restart, a service leaves the host instead of waiting that long again.
        """
        run = self.run(namespec)
        if run is None or self.health_restart_delay_s(namespec, execution) != 0:
            return False
        recent_s = self._recent_health_restarts_s(namespec)
        self._health_restarts_s[namespec] = [*recent_s, self._monotonic_s()]
        self._update(namespec, health_restarts=run.health_restarts + 1)
        since_s = self._health_since_s.get(namespec, 0.0)
        least = HOST_FAILURES_MAX if run.failures and not has_worked else 0
        if self._count_failure(namespec, since_s, run.health_reason, least):
            self._health_restarting.add(namespec)
        else:
            self._end(namespec, Phase.CRASHED, was_unhealthy=True)
        return True

    def is_health_restarting(self, namespec: str) -> bool:
        """Return whether the process is being stopped only in order to be spawned again.

        The caller must not pass that stop to `stop_locally`. Any real stop cancels the restart.
        """
        return namespec in self._health_restarting

    def _checked_run(self, namespec: str, execution: ExecutionId) -> Run | None:
        run = self.run(namespec)
        is_current = run is not None and run.health and run.execution_id == execution
        return run if is_current and namespec not in self._health_restarting else None

    def _recent_health_restarts_s(self, namespec: str) -> list[float]:
        since_s = self._monotonic_s() - HEALTH_RESTART_WINDOW_S
        return [each for each in self._health_restarts_s.get(namespec, ()) if each > since_s]

    def _has_passed(self, namespec: str, run: Run) -> bool:
        return run.has_passed or not self.instruction(namespec).readiness

    def _not_passed_reason(self, namespec: str) -> str:
        check = hide_url_secrets(self.instruction(namespec).readiness)
        return f"readiness {check} has not passed"[:ERROR_LENGTH_MAX]

    def _refresh_health(self, namespec: str) -> None:
        """Derive the health of an existing process from its state, its checks and their results."""
        run = self.run(namespec)
        is_running = self._processes.get(namespec)
        is_waiting = run and run.awaits_readiness and run.health is not HealthState.UNHEALTHY
        if run and is_waiting and is_running and self._has_passed(namespec, run):
            self._update(namespec, awaits_readiness=False)
        if run is None or not self.instruction(namespec).has_checks:
            self._set_health(namespec, HealthState.NONE)
        elif run.health is HealthState.UNHEALTHY:
            pass
        elif not self._has_passed(namespec, run):
            if run.health not in (HealthState.WAITING, HealthState.LATE):
                self._set_health(namespec, HealthState.WAITING, self._not_passed_reason(namespec))
        elif is_running:
            self._set_health(namespec, HealthState.READY)
        else:
            self._set_health(namespec, HealthState.WAITING, "the process is not RUNNING yet")

    def _set_health(self, namespec: str, health: HealthState, reason: str = "") -> None:
        run = self.run(namespec)
        if run is not None and run.health is not health:
            self._health_since_s[namespec] = self._monotonic_s()
        if run is not None and (run.health is not health or run.health_reason != reason):
            self._update(namespec, health=health, health_reason=reason)

    # --- what happens to supervisord -------------------------------------------------------

    def remove(self, namespecs: Iterable[str], caller: Hashable = None) -> None:
        """Record that a process group was removed from supervisord, which ends its programs' runs.

        Args:
            caller: identifies who removes the group. Earlier stops by the same caller then count as
                part of an update, and not as an operator's stops.
        """
        for namespec in namespecs:
            self._autostart_handled.discard(namespec)
            run = self.run(namespec)
            if run is None:
                continue
            if caller is not None and self._local_stops.get(namespec) == caller:
                self._forget_local_stop(namespec)
            elif run.phase not in _REPLACED_BY_UPDATE:
                continue
            self._forget_process(namespec)
            self._update(namespec, phase=Phase.STOPPED_BY_UPDATE, stopped_at=0, error="")

    def drop_old_reports(self, exists: Callable[[str], bool]) -> None:
        """Forget the oldest removed programs, so that the reports stay within `REPORTS_MAX`.

        `take_changes` returns an empty report for each. Call this when programs are removed.
        """
        excess = max(0, len(self._reports) - PROGRAMS_MAX)
        ended = (
            name for name, each in self._reports.items() if not (each.run and each.run.is_alive)
        )
        for namespec in list(islice(filterfalse(exists, ended), excess)):
            run_id = self._reports.pop(namespec).highest_run_id
            self._dropped_run_id = max(self._dropped_run_id, run_id)
            self._changed[namespec] = None
            self._forget_local_stop(namespec)

    def leave(self, mode: Literal["shutdown", "reload"]) -> list[str]:
        """Record that supervisord begins to stop all programs, for a shutdown or reload.

        Returns:
            the programs whose runs end at once, because they were waiting for `autorestart`.
        """
        self.leaving = mode
        waiting = list(self._restarting)
        for namespec in (*waiting, *sorted(self._health_restarting)):
            self._end(namespec, _LEAVING_PHASES[mode])
        return waiting

    def reloaded(self) -> None:
        """Record that supervisord has reloaded, which ends the runs of all programs."""
        self.leaving = None
        self._rules_digest = ""  # so that new processes must pass the checks of the next agent
        self._autostart_handled.clear()
        self.remove(list(self._reports))

    # --- from one incarnation to the next --------------------------------------------------

    def ended_runs(self) -> tuple[ProgramReport, ...]:
        """Return the ended runs of managed programs, to be saved for the next supervisord."""
        return tuple(
            ProgramReport(report.namespec, 0, replace(report.run, is_alive=False))
            for report in self._reports.values()
            if report.run is not None
            and report.run.phase not in ACTIVE_PHASES
            and self.instruction(report.namespec).is_managed
        )

    def local_stops(self) -> frozenset[str]:
        """Return the managed programs that were stopped on this host with `supervisorctl stop`.

        The next supervisord must not `autostart` them.
        """
        if self._managed_stops is None:
            managed = (name for name in self._local_stops if self._holds_autostart(name))
            self._managed_stops = frozenset(managed)
        return self._managed_stops

    def restore(self, reports: Iterable[ProgramReport], local_stops: Iterable[str] = ()) -> None:
        """Load the runs and the `supervisorctl stop` records that an earlier supervisord saved.

        `take_changes` does not return the loaded reports.
        """
        self._local_stops.update(dict.fromkeys(local_stops))
        self._managed_stops = None
        for report in reports:
            self._store(report)
            if report.run is not None:
                self._learn(report.namespec, report.run)

    def adopt(self, namespec: str, run: Run | None = None) -> None:
        """Take over a process that has outlived its supervisord.

        Args:
            run: its run, as saved in the PID table. With None, the process counts as autostarted.
        """
        run = run or self._local_run(namespec, Origin.AUTOSTART)
        self._forget_local_stop(namespec)
        self._learn(namespec, run)
        self._spawned_s[namespec] = self._monotonic_s()
        own_id = run.run_id if run.incarnation == self.incarnation else 0
        self._put(ProgramReport(namespec, max(own_id, self.report(namespec).highest_run_id), run))
        if run.phase not in ACTIVE_PHASES:
            self._forget_process(namespec)

    # --- helpers ---------------------------------------------------------------------------

    def _obstacle(self, namespec: str) -> Rejection | None:
        run = self.run(namespec)
        if self.leaving is not None:
            return Rejection.LEAVING
        if run is not None and run.is_alive:
            return Rejection.ALIVE
        if self.instruction(namespec).surplus_of:
            return Rejection.SURPLUS
        return Rejection.DISABLED if self.instruction(namespec).is_disabled else None

    def _has_failover(self, namespec: str) -> bool:
        group = namespec.partition(":")[0]
        return bool(self._failover_by_name.get(group, self._failover_by_pattern.find(group)))

    def _is_unchecked(self, namespec: str) -> bool:
        group = namespec.partition(":")[0]
        if namespec in self._instructions or group in OWN_GROUPS:
            return False
        matches = (pattern.matches(group) for pattern in self._unchecked_patterns)
        return group in self._unchecked_groups or any(matches)

    def _local_run(self, namespec: str, origin: Origin, generation: int = 0) -> Run:
        # The master may still have a record of a dropped run, and would ignore a lower ID.
        highest = self.report(namespec).highest_run_id or self._dropped_run_id
        return Run(self.incarnation, highest + 2, origin, generation)

    def _begin(self, namespec: str, run: Run) -> None:
        self._autostart_handled.add(namespec)
        self._interruptions.pop(namespec, None)
        self._forget_local_stop(namespec)
        self._learn(namespec, run)
        if (previous := self.run(namespec)) and (previous.health_restarts or previous.error):
            run = replace(run, health_restarts=previous.health_restarts, error=previous.error)
        self._put(ProgramReport(namespec, run.run_id, run))

    def _holds_autostart(self, namespec: str) -> bool:
        """Return whether an earlier `supervisorctl stop` still blocks the program's `autostart`."""
        run = self.run(namespec)
        is_trusted = run is None or run.phase is not Phase.STOPPED_UNTRUSTED
        return (
            is_trusted and namespec in self._local_stops and self.instruction(namespec).is_managed
        )

    def _learn(self, namespec: str, run: Run) -> None:
        self._observe(run.generation, run.stopped_at)
        self._generations[namespec] = max(run.generation, self._generations.get(namespec, 0))
        if run.phase is Phase.STOPPED_LOCALLY:
            self._local_stops[namespec] = None
            self._managed_stops = None

    def _end(self, namespec: str, phase: Phase, **fields: Any) -> bool:
        """Set an active run to the final `phase`; return False if the program has no active run."""
        if not self.is_active(namespec):
            return False
        self._forget_process(namespec)
        self._update(namespec, phase=phase, **fields)
        return True

    def _forget_process(self, namespec: str) -> None:
        """Drop the health and the pending restart of a run that ends."""
        self._restarting.pop(namespec, None)
        self._health_restarting.discard(namespec)
        self.reaped(namespec)

    def _unless_leaving(self, phase: Phase) -> Phase:
        return phase if self.leaving is None else _LEAVING_PHASES[self.leaving]

    def _forget_local_stop(self, namespec: str) -> None:
        if namespec in self._local_stops:
            del self._local_stops[namespec]
            self._managed_stops = None

    def _update(self, namespec: str, **fields: Any) -> None:
        report = self._reports[namespec]
        assert report.run is not None, f"{namespec} has no run to update"
        self._put(ProgramReport(namespec, report.highest_run_id, replace(report.run, **fields)))

    def _put(self, report: ProgramReport) -> None:
        self._store(report)
        self._changed[report.namespec] = None

    def _store(self, report: ProgramReport) -> None:
        self._reports[report.namespec] = report
        run = report.run
        if run is not None and run.self_fence_s and run.phase in ACTIVE_PHASES:
            self._leased[report.namespec] = run.self_fence_s
        else:
            self._leased.pop(report.namespec, None)

    def _observe(self, *timestamps: int) -> None:
        self._timestamp = max(self._timestamp, *timestamps)

    def _new_timestamp(self) -> int:
        self._timestamp = max(self._wall_ns(), self._timestamp + 1)
        return self._timestamp
