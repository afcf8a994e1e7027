"""A simulated supervisord with its tap, and programs that start, crash and exit.

The resulting process snapshot is maintained by the `Tap` helper of the core's tests, so that the
expected state is not computed by the code under test.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from random import Random
from typing import Final, Literal

from supvisors.core.protocol.inputs import ProcessChanged, ProcessListLoaded, TapRecord
from supvisors.domain.model import ExitFacts, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import (
    BY_AUTORESTART,
    BY_AUTOSTART,
    BY_COMMAND,
    BY_NOTHING,
    BY_RELOAD,
    BY_SELF_FENCE,
    BY_SHUTDOWN,
    CauseCode,
    CheckOutcome,
    Instructions,
    Phase,
    ProcessCause,
    ProgramReport,
    Run,
    RunCommand,
)
from supvisors.supervision.fence_guard import KILL_FACTOR
from supvisors.supervision.runs.tracker import RunTracker
from tests.support.checker.history import Ending, Origin
from tests.support.core.taps import Tap
from tests.support.sim.recorder import HostRecorder
from tests.support.sim.scheduler import Action
from tests.support.sim.workload import Key, Workload

S = ProcessState

PERMIT_POLL_S: Final = 0.1
#: The ring buffer is small, so that an absent agent sometimes misses records.
RING_LENGTH: Final = 40
STARTSECS_S: Final = 1.0
RETRIES: Final = 2


@dataclass
class Running:
    """The state of one program.

    Attributes:
        change_count: increases with every change, which cancels the actions scheduled earlier.
        cause, restarts: as in `ProcessInfo`.
        origin, stop: who started it last, and who stopped it last, for the checker. `stop` is None
            while only a health restart stops it.
    """

    change_count: int = 0
    failures: int = 0
    cause: ProcessCause = BY_NOTHING
    restarts: int = 0
    origin: Origin = Origin.AUTOSTART
    stop: Ending | None = Ending.STOPPED_BY_SUPERVISORCTL


@dataclass
class PluginFiles:
    """The files in `state_dir` that the plugin reads when supervisord starts."""

    instructions: Instructions = Instructions()  # noqa: RUF009  # it is frozen
    ended_runs: tuple[ProgramReport, ...] = ()
    local_stops: frozenset[str] = frozenset()
    #: The last renewal that the fence guard of each run has. Guards outlive supervisord too.
    guards: dict[tuple[str, str, int], float] = field(default_factory=dict)


class Supervisord:
    """One incarnation of a supervisord.

    Args:
        address: its host.
        boot: identifies this incarnation.
        workload: its programs.
        files: the host's disk.
        symptoms: the kinds of the active breakdowns of each program, which the caller updates.
        is_connected: returns whether an agent is connected.
        orphans: the runs in the PID table of a supervisord that died, by namespec.
        recorder: records what really happens.
        rng: decides how its programs behave.
        schedule: runs an action after a delay, unless this supervisord has exited by then.
        wall_ns: the clock of its host.
        on_record: is called with each new tap record.
        known: its processes; None to choose some at random, and start some of those.
    """

    def __init__(
        self,
        *,
        address: str,
        boot: str,
        workload: Workload,
        files: PluginFiles,
        symptoms: Mapping[Key, Collection[str]],
        is_connected: Callable[[], bool],
        orphans: dict[str, Run],
        recorder: HostRecorder,
        rng: Random,
        schedule: Callable[[float, Action], None],
        wall_ns: Callable[[], int],
        monotonic_s: Callable[[], float],
        on_record: Callable[[TapRecord], None],
        known: Iterable[ProcessInfo] | None = None,
    ) -> None:
        self.tap = Tap(
            address, boot, wall_ns=wall_ns, is_connected=is_connected, monotonic_s=monotonic_s
        )
        self.tap.asks_before_restart = True
        self.runs = self.tap.runs
        self.runs.instruct(_with_rules_file(files.instructions, workload))
        self.runs.restore(files.ended_runs, files.local_stops)
        files.ended_runs = ()
        for namespec, run in orphans.items():
            self.runs.adopt(namespec, run)
        self._updates = 0
        self._suspended: set[Key] = set()
        self._is_watching_permit = False
        #: The arguments of `Permit.renew` from the permit guard, which works during a freeze.
        self.unread_renewals: list[tuple[float, float]] = []
        #: The programs that this supervisord has given a new guard, even if it has adopted them.
        self._guarded_again: set[str] = set()
        self.leaving: Literal["shutdown", "reload"] | None = None
        self.is_dead = False
        self._rng, self._schedule = rng, schedule
        self._workload = workload
        self._files = files
        self._symptoms = symptoms
        self._recorder = recorder
        self._wall_ns, self._monotonic_s = wall_ns, monotonic_s
        self._on_record = on_record
        self._programs: dict[Key, Running] = {}
        self._ring: deque[tuple[TapRecord, tuple[ProcessInfo, ...]]] = deque(maxlen=RING_LENGTH)
        self._next_pid = rng.randrange(100, 30_000)

        if known is None:
            self._load_random_groups()
        else:
            self._add_processes(known)
            for info in self.tap.known.values():
                self.tap.track(info)
            self.runs.programs.take_changes()

    def _load_random_groups(self) -> None:
        """Load some of the workload's groups, and schedule the programs with ``autostart``."""
        workload, rng = self._workload, self._rng
        for group in sorted(workload.groups):
            if rng.random() < workload.has_group:
                self._add_processes(self._new_infos(group))
        for key in list(self._programs):
            if rng.random() < workload.program(key).autostart:
                self._schedule(rng.uniform(0.0, 2.0), partial(self._autostart, key))

    # --- the tap ---------------------------------------------------------------------------

    def read(self, cursor: tuple[str, int] | None) -> tuple[ProcessListLoaded, list[TapRecord]]:
        """Return the start of a tap connection: a snapshot at the cursor, and the later records.

        Args:
            cursor: the boot and number of the last record that was handled, or None.
        """
        boot, after = cursor if cursor is not None else ("", 0)
        tap = self.tap
        after = after if boot == tap.boot else 0  # all records of this incarnation
        if after >= tap.seq:
            return tap.loaded(), []
        kept = [(record, before) for record, before in self._ring if record.seq > after]
        first = kept[0][0].seq
        lost = (after + 1, first - 1) if first > after + 1 else None
        number = tap.number - sum(isinstance(record, ProcessChanged) for record, _ in kept)
        loaded = replace(
            tap.loaded(lost),
            seq=first - 1,
            processes=kept[0][1],
            number=number,
            reports_seq=tap.seq,
        )
        return loaded, [record for record, _ in kept]

    def _append(self, record: TapRecord, before: tuple[ProcessInfo, ...]) -> None:
        self._ring.append((record, before))
        self._files.local_stops = self.runs.local_stops()
        if self.leaving != "shutdown" and not self.is_dead:
            self._files.ended_runs = tuple(self.runs.programs.updated.values())
        self._on_record(record)

    def _publish_reports(self) -> None:
        if (record := self.tap.changed_reports()) is not None:
            self._append(record, self._infos())

    def _infos(self) -> tuple[ProcessInfo, ...]:
        return tuple(self.tap.known.values())

    # --- actions of operators and programs -------------------------------------------------

    def apply_random_event(self) -> None:
        """Apply a random event to a program or a group."""
        if self.leaving is not None or self.is_dead:
            return
        draw = self._rng.random()
        if draw < 0.4 * self._workload.updates:
            self._add_group()
        elif draw < 0.7 * self._workload.updates:
            self._remove_group()
        elif draw < self._workload.updates:
            self.update(self._rng.choice(sorted(self._workload.groups)))
        elif self._programs:
            key = self._rng.choice(sorted(self._programs))
            if self._workload.rules.is_managed(key[0]):
                self._touch_managed(key)
            else:
                self._touch(key)

    def _touch(self, key: Key) -> None:
        state = self.tap.known[key].state
        if state in (S.STOPPED, S.EXITED, S.FATAL):
            self.start_manually(key)
        elif state is S.RUNNING:
            draw = self._rng.random()
            if draw < 0.4:
                self.stop_manually(key)
            else:
                self._end(key, expected=draw < 0.6)
        elif state is S.STARTING:
            self.stop_manually(key)

    def start_manually(self, key: Key) -> None:
        """Execute `supervisorctl start`, unless the plugin rejects it."""
        is_possible = key in self._programs and not self.is_dead
        name = ":".join(key)
        if self.runs.failover.is_placed_by_master(name) and self.runs.failover.why_not_in_place(
            name
        ):
            return  # the plugin's request to the master is an operator's `Action.START`
        if is_possible and self.runs.start_manually(name) is None:
            self._start(key, BY_COMMAND, Origin.SUPERVISORCTL)

    def stop_manually(self, key: Key) -> None:
        """Execute `supervisorctl stop`."""
        if key in self._programs and not self.leaving and not self.is_dead:
            self._stop(key, BY_COMMAND, Ending.STOPPED_BY_SUPERVISORCTL)

    def crash(self, key: Key) -> None:
        """Let a running program exit with an unexpected code."""
        if key in self._programs and self.tap.known[key].state is S.RUNNING:
            self._end(key, expected=False)

    def _touch_managed(self, key: Key) -> None:
        draw = self._rng.random()
        runs = self.tap.known[key].state is S.RUNNING
        if draw < self._workload.manual_actions:
            self._touch(key)
        elif runs and draw < self._workload.manual_actions + self._workload.crashes:
            self._end(key, expected=self._rng.random() < 0.1)

    def execute(
        self, action: str, key: Key, cause: ProcessCause, run: RunCommand | None = None
    ) -> str:
        """Perform an agent's `start`, `stop` or `cancel`; return the fault, '' for none."""
        fault = self._execute(action, key, cause, run)
        self._watch_permit()
        self._publish_reports()
        return fault

    def _execute(self, action: str, key: Key, cause: ProcessCause, run: RunCommand | None) -> str:
        name = ":".join(key)
        is_repeated = run is not None and self.runs.is_last_run(name, run)
        if action == "cancel" or self.leaving is not None or (self.is_dead and action == "start"):
            self.tap.command("cancel", name, run)
            return "" if action == "cancel" else "SHUTDOWN_STATE" if self.leaving else "FAILED"
        if self.tap.command(action, name, run, cause):
            if action == "start":
                self._start(key, cause, Origin.AGENT)
            else:
                self._stop_process(key, cause, Ending.STOPPED_BY_AGENT)
            return ""
        if key not in self._programs:
            return "BAD_NAME"
        if action == "stop":
            return "NOT_RUNNING" if run is None else ""
        if is_repeated:
            return ""
        return "ALREADY_STARTED" if self.runs.is_active(name) else "FAILED"

    def record_check(self, key: Key, outcome: CheckOutcome) -> None:
        """Pass the outcome of an agent's check of the current process to the tracker."""
        name = ":".join(key)
        if (run := self.runs.run(name)) is not None:
            self.runs.health.record_check(name, run.execution_id, outcome, "connection refused")
            self._record_health(key)
            self._publish_reports()

    def restart_unhealthy(self, key: Key) -> None:
        """Stop an unhealthy process if the tracker allows that. The orphan keeper never does."""
        name = ":".join(key)
        run = self.runs.run(name)
        if run and not self.is_dead and self.runs.health.restart_unhealthy(name, run.execution_id):
            self._recorder.stopped_unhealthy(key)
            is_restart = self.runs.health.is_restarting(name)
            cause = ProcessCause(CauseCode.UNHEALTHY, run.health_reason)
            self._stop_process(key, cause, None if is_restart else Ending.CRASHED)

    def _is_restarting(self, key: Key) -> bool:
        return self.tap.known[key].state is S.STOPPING and self._programs[key].stop is None

    def _record_health(self, key: Key) -> None:
        name = ":".join(key)
        run = self.runs.run(name)
        if run is not None and self.runs.instruction(name).has_checks:
            self._recorder.checked(key, run.health)

    def renew(self, since_s: float) -> None:
        """Perform an agent's `renew`, which the orphan keeper ignores."""
        if not self.is_dead:
            self.unread_renewals.append((since_s, self._monotonic_s()))
            self._watch_permit()
            self._publish_reports()

    def _read_renewals(self) -> None:
        renewals, self.unread_renewals = self.unread_renewals, []
        for since_s, arrived_s in () if self.is_dead else renewals:
            self.runs.permit.renew(since_s, arrived_s)
            for name, run in self.guarded_runs():
                renewed_s = self._files.guards.get((name, run.incarnation, run.run_id), -math.inf)
                is_valid = arrived_s < renewed_s + run.self_fence_s
                is_own = run.incarnation == self.runs.incarnation or name in self._guarded_again
                if is_valid and is_own:
                    self._files.guards[name, run.incarnation, run.run_id] = max(renewed_s, since_s)

    def follow_permit(self, has_expired: bool) -> None:
        """Record that the permit guard has suspended or continued the programs."""
        self.runs.conditions.lacks_permit = has_expired
        for key, info in self.tap.known.items():
            name = ":".join(key)
            is_suspended = has_expired and bool(info.pid) and self.runs.instruction(name).suspends
            if is_suspended != self._is_suspended(key):
                self.runs.set_suspended(name, is_suspended=is_suspended)
            if is_suspended:
                self._suspended.add(key)
            else:
                self._suspended.discard(key)
        self._publish_reports()

    def _is_suspended(self, key: Key) -> bool:
        return key in self._suspended

    def instruct(self, instructions: Instructions) -> None:
        """Apply the agent's instructions, and confirm the beginning or the end of a pause."""
        previous = self.runs.conditions.instructions
        self.runs.instruct(instructions)
        if any(each.is_paused for each in (*previous.programs, *instructions.programs)):
            self._publish_reports()

    def change_self_fence(self, name: str, command: RunCommand) -> None:
        """Move a running program to a new guard, or to none. The orphan keeper does not."""
        run = self.runs.run(name)
        if run is None or self.is_dead or not self.runs.permit.may_change(name, command):
            return

        self._files.guards.pop((name, run.incarnation, run.run_id), None)
        self._guarded_again.add(name)
        self.runs.permit.change(name, command)
        self._watch_permit()
        self._publish_reports()

    def guarded_runs(self) -> list[tuple[str, Run]]:
        runs = ((each.namespec, each.run) for each in self.runs.programs)
        return [(name, run) for name, run in runs if run and run.is_alive and run.self_fence_s]

    def _watch_permit(self) -> None:
        """Stop the fenced programs, and keep checking while any run depends on the permit."""
        self._read_renewals()
        for name in self.runs.permit.take_fenced():
            group, _, process = name.partition(":")
            self._stop_process((group, process), BY_SELF_FENCE, Ending.FENCED)
        for name, run in self.guarded_runs():
            guard = name, run.incarnation, run.run_id
            renewed_s = self._files.guards.setdefault(guard, self.runs.permit.renewed_s)
            if self._monotonic_s() >= renewed_s + KILL_FACTOR * run.self_fence_s:
                group, _, process = name.partition(":")
                self._stopped((group, process))

        def check_again() -> None:
            self._is_watching_permit = False
            self._watch_permit()

        if self.guarded_runs() and not self._is_watching_permit:
            self._is_watching_permit = True
            self._schedule(PERMIT_POLL_S, check_again)

    def _autostart(self, key: Key) -> None:
        is_possible = key in self._programs and not self.is_dead
        if is_possible and self.runs.autostart(":".join(key)) is None:
            self._start(key, BY_AUTOSTART, Origin.AUTOSTART)

    def _autorestart(self, key: Key) -> None:
        if self.runs.respawn(":".join(key)):
            self._start(key, BY_AUTORESTART, self._programs[key].origin)
        elif self.leaving is None:
            info = self.tap.known[key]
            self.change(key, S.EXITED, expected=info.expected, exit_facts=info.exit)

    def _start(self, key: Key, cause: ProcessCause, origin: Origin) -> None:
        """Spawn the process of a run that the tracker has admitted."""
        program = self._programs[key]
        state = self.tap.known[key].state
        assert state in (S.STOPPED, S.EXITED, S.FATAL), f"{key} was admitted while {state.name}"
        restarts = program.restarts + 1 if cause == BY_AUTORESTART else 0
        program.cause = cause
        program.restarts = restarts
        program.failures = 0
        program.origin = origin
        self._spawn(key)

    def _spawn(self, key: Key) -> None:
        self._next_pid += 1
        self.change(key, S.STARTING, pid=self._next_pid)
        is_lucky = self._rng.random() >= self._workload.program(key).start_failures
        if is_lucky and "cannot start" not in self._symptoms.get(key, ()):
            self._later(key, STARTSECS_S, lambda: self._runs(key))
        else:
            self._later(key, self._rng.uniform(0.05, 0.9), lambda: self._back_off(key))

    def _runs(self, key: Key) -> None:
        self._programs[key].failures = 0
        self.change(key, S.RUNNING, pid=self.tap.known[key].pid)
        self._schedule_exit(key)

    def _schedule_exit(self, key: Key) -> None:
        program = self._workload.program(key)
        if not {"cannot start", "crashes soon"}.isdisjoint(self._symptoms.get(key, ())):
            self._later(key, self._rng.uniform(0.1, 3.0), partial(self._end, key, expected=False))
        elif program.exits:
            expected = self._rng.random() < program.success
            runtime_s = self._rng.uniform(*program.runtime_s)
            self._later(key, runtime_s, lambda: self._end(key, expected=expected))

    def _back_off(self, key: Key) -> None:
        program = self._programs[key]
        self.change(key, S.BACKOFF, exit_facts=ExitFacts(code=1))
        program.failures += 1
        if program.failures > RETRIES:
            program.failures = 0
            self.change(key, S.FATAL)
        else:
            self._later(key, float(program.failures), lambda: self._spawn(key))

    def _end(self, key: Key, expected: bool) -> None:
        if not expected:
            self._recorder.crashed(key)
        autorestarts = self._starts_again(key, expected)
        again = self.runs.exited(":".join(key), is_expected=expected, autorestarts=autorestarts)
        facts = ExitFacts(code=0 if expected else 3)
        self.change(key, S.EXITED, expected=expected, exit_facts=facts, again=again)
        if again:
            self._later(key, self._rng.uniform(0.0, 0.3), partial(self._autorestart, key))

    def _starts_again(self, key: Key, expected: bool) -> bool:
        if self.is_dead:
            return False
        match self._workload.program(key).autorestart:
            case "random":
                return not expected and self._rng.random() < 0.5
            case "unexpected":
                return not expected
            case autorestart:
                return autorestart == "always"

    def _stop(
        self, key: Key, cause: ProcessCause, ending: Ending, caller: int | None = None
    ) -> None:
        """Execute Supervisor's own stop, which skips a process that waits for `autorestart`."""
        is_awake = self.tap.known[key].state in (S.STARTING, S.RUNNING, S.BACKOFF)
        if is_awake or self._is_restarting(key):
            self.runs.stop_locally(":".join(key), caller)
            self._stop_process(key, cause, ending)

    def _stop_process(self, key: Key, cause: ProcessCause, ending: Ending | None) -> None:
        """Stop a process, which takes its time. `ending` is None if the run continues."""
        info = self.tap.known[key]
        self._programs[key].cause = cause
        self._programs[key].stop = ending
        if info.state in (S.BACKOFF, S.EXITED):
            self.change(key, S.STOPPED)
        elif info.state is S.STOPPING:  # a health restart has already sent the signal
            self._recorder.changed(key, S.STOPPING, self._programs[key].origin, ending)
            self._publish_reports()
        else:
            self.change(key, S.STOPPING, pid=info.pid)
            self._schedule_stopped(key)

    def _schedule_stopped(self, key: Key) -> None:
        delay_s = self._rng.uniform(*self._workload.program(key).stop_time_s)
        if self._is_suspended(key):  # it is killed
            self._suspended.discard(key)
            delay_s = 0.01
        self._later(key, delay_s, partial(self._stopped, key))

    def _stopped(self, key: Key) -> None:
        name = ":".join(key)
        self.change(key, S.STOPPED, exit_facts=ExitFacts(signal=15))
        if not self.runs.health.is_restarting(name):
            return
        if self.runs.respawn(name):
            self._recorder.respawned_unhealthy(key)
            self._spawn(key)
        else:
            self._recorder.changed(key, S.EXITED, self._programs[key].origin, Ending.CRASHED)
            self.runs.gone(name)
            self._publish_reports()

    def _add_group(self) -> None:
        known = {group for group, _ in self._programs}
        absent = [group for group in sorted(self._workload.groups) if group not in known]
        if absent:
            group = self._rng.choice(absent)
            before = self._infos()
            infos = self._new_infos(group)
            self._append(self.tap.add(group, infos), before)
            self._add_processes(infos)

    def _remove_group(self) -> None:
        """Remove a group in which nothing runs, as Supervisor requires."""
        groups = {group for group, _ in self._programs}
        idle = (S.STOPPED, S.EXITED, S.FATAL)
        for key, info in self.tap.known.items():
            if info.state not in idle or info.again:
                groups.discard(key[0])
        if groups:
            group = self._rng.choice(sorted(groups))
            before = self._infos()
            self._forget(group)
            self._append(self.tap.remove(group), before)

    def _forget(self, group: str, stopped: frozenset[Key] = frozenset()) -> None:
        self._recorder.removed([key for key in self._programs if key[0] == group], stopped)
        self._programs = {key: p for key, p in self._programs.items() if key[0] != group}

    def update(self, group: str) -> None:
        """Stop a group, remove it and add it again, as `supervisorctl update` does."""
        if self.leaving is not None or self.is_dead:
            return
        awake = (S.STARTING, S.RUNNING, S.BACKOFF)
        keys = [key for key, i in self.tap.known.items() if key[0] == group and i.state in awake]
        self._updates += 1
        for key in sorted(keys):
            self._stop(key, BY_COMMAND, Ending.UNFINISHED_UPDATE, self._updates)
        self._continue_update(group, frozenset(keys), self._updates)

    def _continue_update(self, group: str, stopped: frozenset[Key], caller: int) -> None:
        infos = [info for key, info in self.tap.known.items() if key[0] == group]
        if self.leaving is not None or self.is_dead or not infos:
            return
        if any(info.state is S.STOPPING for info in infos):
            self._schedule(0.05, partial(self._continue_update, group, stopped, caller))
        elif not any(info.state in (S.STARTING, S.RUNNING, S.BACKOFF) for info in infos):
            before = self._infos()
            self._forget(group, stopped)
            self._append(self.tap.remove(group, caller=caller), before)
            before = self._infos()
            added = self._new_infos(group)
            self._append(self.tap.add(group, added), before)
            self._add_processes(added)

    # --- shutdown and reload ---------------------------------------------------------------

    def leave(self, mode: Literal["shutdown", "reload"]) -> None:
        """Begin to stop everything."""
        assert self.leaving is None, "it leaves once"
        self.leaving = mode

        # A program that waits for `autorestart` has no process, so its run ends without an event.
        ending = Ending.UPDATED if mode == "reload" else Ending.SHUT_DOWN
        for key, program in sorted(self._programs.items()):
            if self.runs.programs.get(":".join(key)).exit_phase:
                self._recorder.changed(key, S.STOPPED, program.origin, ending)

        self._append(self.tap.leaving(mode), self._infos())
        if mode == "shutdown":
            self._recorder.shutting_down()
        for key in sorted(self._programs):
            if mode == "reload":
                self._stop(key, BY_RELOAD, Ending.UPDATED)
            elif self._exits_on_shutdown(key):
                self._end(key, expected=self._rng.random() < 0.5)
            else:
                self._stop(key, BY_SHUTDOWN, Ending.SHUT_DOWN)
        self._publish_reports()

    def _exits_on_shutdown(self, key: Key) -> bool:
        share = self._workload.exits_on_shutdown
        return share > 0 and self.tap.known[key].state is S.RUNNING and self._rng.random() < share

    def save_ended_runs(self) -> None:
        """Write the file that the plugin writes at the end of an orderly shutdown."""
        self._files.ended_runs = self.runs.ended_runs()

    def orphans(self) -> dict[str, Run]:
        """Return the runs in the PID table, by namespec."""
        reports = self.runs.programs.reports()
        return {each.namespec: each.run for each in reports if each.run and each.run.is_alive}

    def die(self) -> None:
        """Die without stopping the programs. The agent reports those that no longer run."""
        self.is_dead = True
        if self.runs.permit.fence_due_s is not None:
            reports = self.runs.programs.reports()  # the orphan keeper's tracker has no permit
            self.runs = self.tap.runs = RunTracker(self.tap.boot, self._wall_ns)
            self.runs.restore(reports)
            self._watch_permit()
        for key, info in list(self.tap.known.items()):
            if info.state is S.STARTING:
                self._runs(key)
            elif info.state is S.BACKOFF:
                self.change(key, S.FATAL)
            elif self._is_restarting(key):
                self._end(key, expected=False)
            elif info.again:
                self.change(key, S.EXITED, expected=info.expected, exit_facts=info.exit)

    def finish(self) -> None:
        """Take over the stops and the jobs of the previous supervisord."""
        for key, info in self.tap.known.items():
            if info.state is S.STOPPING:
                self._schedule_stopped(key)
            elif info.state is S.RUNNING:
                self._schedule_exit(key)
        self._watch_permit()

    @property
    def idle(self) -> bool:
        """Whether none of its processes is alive."""
        alive = (S.STARTING, S.RUNNING, S.BACKOFF, S.STOPPING)
        return not any(info.state in alive for info in self.tap.known.values())

    def reset(self) -> None:
        """Start again after a reload, possibly with different groups."""
        before = self._infos()
        self._recorder.removed(self._programs)
        workload = self._workload
        groups = [
            group for group in sorted(workload.groups) if self._rng.random() < workload.has_group
        ]
        infos = [info for group in groups for info in self._new_infos(group)]
        self.leaving = None
        self._programs = {(info.group, info.name): Running() for info in infos}
        self._recorder.installed(self._programs)
        self._append(self.tap.reset(infos), before)
        for key in sorted(self._programs):
            if workload.program(key).autostart:
                self._later(key, self._rng.uniform(0.0, 1.0), partial(self._autostart, key))

    # --- helpers ---------------------------------------------------------------------------

    def _new_infos(self, group: str) -> tuple[ProcessInfo, ...]:
        workload = self._workload
        programs = {name: workload.program((group, name)) for name in workload.groups[group]}
        return tuple(
            ProcessInfo(
                group,
                name,
                S.STOPPED,
                index=workload.indexes.get(f"{group}:{name}"),
                program=workload.section((group, name)),
                timing=program.timing,
                kind=program.kind,
            )
            for name, program in programs.items()
            if self.tap.address not in program.missing_on
        )

    def _add_processes(self, infos: Iterable[ProcessInfo]) -> None:
        for info in infos:
            self._programs[info.group, info.name] = Running()
            self.tap.known[info.group, info.name] = info
        self._recorder.installed(self._programs)

    def _later(self, key: Key, delay_s: float, action: Action) -> None:
        """Schedule an action, which any earlier change of the program cancels."""
        program = self._programs[key]
        change_count = program.change_count

        def due() -> None:
            if self._programs.get(key) is not program or program.change_count != change_count:
                return

            # A suspended process does nothing, and no new one is spawned without a permit.
            info = self.tap.known[key]
            is_held = not info.pid and self.runs.conditions.forbids_spawn(":".join(key))
            if is_held or (self._is_suspended(key) and info.state is not S.STOPPING):
                self._schedule(PERMIT_POLL_S, due)
            else:
                action()

        self._schedule(delay_s, due)

    def change(
        self,
        key: Key,
        state: ProcessState,
        *,
        pid: int = 0,
        expected: bool = True,
        exit_facts: ExitFacts | None = None,
        again: bool = False,
    ) -> None:
        """Set the state of a program, and emit a tap record."""
        before = self._infos()
        program = self._programs[key]
        program.change_count += 1
        exited = Ending.COMPLETED if expected else Ending.CRASHED
        if self.leaving == "shutdown" and self._workload.program(key).autorestart == "always":
            exited = Ending.SHUT_DOWN  # only the shutdown keeps it from starting again
        if (run := self.runs.run(":".join(key))) and run.phase is Phase.RESTART_DUE:
            exited = Ending.RESTART_DUE
        endings = {
            S.STOPPING: program.stop,
            S.STOPPED: program.stop,
            S.EXITED: None if again else exited,
            S.FATAL: Ending.CRASHED,
        }
        self._recorder.changed(key, state, program.origin, endings.get(state))
        record = self.tap.change(
            *key,
            state,
            wall_ns=self._wall_ns(),
            pid=pid,
            expected=expected,
            exit_facts=exit_facts,
            cause=program.cause,
            restarts=program.restarts,
            again=again,
        )
        self._record_health(key)
        self._append(record, before)


def _with_rules_file(saved: Instructions, workload: Workload) -> Instructions:
    """Add what the plugin reads from the rules file when supervisord starts."""
    from_file = replace(saved, group_rules=tuple(workload.rules.group_rules))
    return saved if saved.has_stored_rules else from_file
