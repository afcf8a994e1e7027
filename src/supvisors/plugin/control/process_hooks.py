"""The plugin's state for one process, and its hooks on Supervisor's `Subprocess` object.

Supervisor's events lack the PID of a STARTING process, the exit code and signal, and the cause of a
start or stop. These are known inside `spawn`, `finish`, `stop` and `transition`, so those methods
are wrapped on the instance. `get_execv_args` is wrapped to add extra arguments, and `signal`
because it has no event. The wrappers pass on the results and exceptions of the originals.
"""

from __future__ import annotations

import contextlib
import functools
import os
import shlex
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from supervisor.datatypes import RestartUnconditionally
from supervisor.loggers import FileHandler
from supervisor.options import ProcessException, split_namespec
from supervisor.process import ProcessGroupBase, Subprocess
from supervisor.states import STOPPED_STATES, ProcessStates

from supvisors.domain.runs import BY_NOTHING, Instruction, ProcessCause, Run, RunCommand, StartMode
from supvisors.plugin.config.host_options import has_timestamps
from supvisors.plugin.config.program_kind import floating_ip_of
from supvisors.plugin.config.start_mode import is_job, start_mode_of
from supvisors.plugin.control.background import LAUNCH_VARIABLE, is_launcher, launch_id
from supvisors.plugin.control.causes import Causes
from supvisors.plugin.control.command_line import without_command_line
from supvisors.plugin.control.failed_spawns import forget_closed_pipes
from supvisors.plugin.control.fence_guards import FenceGuard
from supvisors.plugin.control.notify_socket import NotifySocket
from supvisors.plugin.control.process_health import ProcessHealth
from supvisors.plugin.environment.program_environment import environment_of, full_environment
from supvisors.plugin.environment.reading import Content
from supvisors.plugin.guard import Guard
from supvisors.plugin.logs.directories import create_directories
from supvisors.plugin.logs.log_reading import ProgramLog
from supvisors.plugin.logs.ready_line import ReadyLine
from supvisors.plugin.logs.timestamps import stamp_lines
from supvisors.plugin.rpc.callers import is_local
from supvisors.supervision.pid_table import STREAMS, PidEntry, boot_ns, start_time
from supvisors.supervision.process_tree import has_other_end
from supvisors.supervision.runs.programs import Program
from supvisors.text.timestamps import LineStamper

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

ATTRIBUTE = "supvisors"
CHANNELS = ("stdout", "stderr")
#: The wait status used for an adopted process, whose real status is unavailable. It is neither an
#: exit code nor a signal.
UNKNOWN_STATUS = 0x7F
_STDERR_FD = 2
_SPAWNED_STATES = (ProcessStates.STARTING, ProcessStates.RUNNING, ProcessStates.STOPPING)


@dataclass(slots=True)
class ReportedState:
    """The state of a process as last recorded for the agent.

    Attributes:
        again: the process has exited, and Supervisor's `autorestart` will start it again.
    """

    state: int
    expected: bool = True
    pid: int = 0
    event_ns: int = 0
    exit: dict[str, Any] | None = None
    cause: ProcessCause = BY_NOTHING
    restarts: int = 0
    again: bool = False


class ProcessHooks:
    """Wraps one of Supervisor's processes to capture its PID, exit status and reasons for changes.

    Args:
        admit_spawn: called before each spawn; returns False to prevent it.
        flush: records the STARTING event that was deferred until the PID is known.
        defers_exit: returns whether to hide an exit from Supervisor until the process group is
            empty; see `Families.defers_exit`.
        instruction_of: returns the instruction for the program with a namespec.
        arm_fence_guard: returns the guard that the program with a namespec needs, or None.

    Attributes:
        spawns: how often Supervisor has tried to spawn the process.
        logs: the log of each output channel that has a log file.
        log_starts: by channel, the offset and file ID at which the current process's output begins.
        notify: the socket of the current process, if it was spawned with a check that needs one.
        ready_line: the search in its output, if it was spawned with a `log` check.
        spawned_mono_ns: when the current process was spawned, on the clock of `monotonic_ns`.
        descendants: see `PidEntry`.
        stopped_s: when the last stop began, on `time.monotonic`.
        suspended_since_s: since when the permit guard has suspended the process, or None.
        suspended_s: for how long the current process was suspended before.
        command: the master's command that has begun the current run, or None.
        standby: the program's record, once its `autostart` has been rejected.
    """

    suspended_since_s: float | None = None
    suspended_s = 0.0
    command: RunCommand | None = None
    standby: Program | None = None
    notify: NotifySocket | None = None
    ready_line: ReadyLine | None = None

    def __init__(
        self,
        process: Subprocess,
        guard: Guard,
        admit_spawn: Callable[[Subprocess], bool],
        flush: Callable[[ProcessHooks], None],
        defers_exit: Callable[[ProcessHooks, int, int, Callable[[], object]], bool],
        instruction_of: Callable[[str], Instruction],
        arm_fence_guard: Callable[[str], FenceGuard | None],
    ) -> None:
        self.process = process
        self.group = process.group.config.name if process.group else process.config.name
        self.name = process.config.name
        self.namespec = f"{self.group}:{self.name}"

        self.reported = ReportedState(process.state, pid=process.pid)
        self.causes = Causes(guard.wrap(is_local, True))
        self.health = ProcessHealth()
        self.spawns = 0
        self.extra_args = ""
        self.logs = {
            channel: ProgramLog(path, process.config.uid)
            for channel in CHANNELS
            if isinstance(path := getattr(process.config, f"{channel}_logfile"), str)
        }
        self.log_starts: dict[str, tuple[int, int]] = {}
        self.spawned_mono_ns = 0
        self.descendants: tuple[tuple[int, int], ...] = ()
        self.stopped_s = 0.0

        self._adopted: PidEntry | None = None
        self._is_exit_deferred = False
        self._starting: tuple[int, int] | None = None  # wall and monotonic ns
        self._starting_with_args = False
        self._wait_status: int | None = None
        self._fatal_reason = ""

        self._guard = guard
        self._admit_spawn = guard.wrap(admit_spawn, True)
        self._flush = guard.wrap(flush, None)
        self._defers_exit = guard.wrap(defers_exit, False)
        self._fence_guard: FenceGuard | None = None
        self._instruction_of = guard.wrap(instruction_of, Instruction(""))

        self._override_spawn()
        self._override_finish()
        self._override_arguments(arm_fence_guard)
        self._override_causes()

    def _override_spawn(self) -> None:
        process = self.process
        record_start = self._guard.wrap(self.causes.record_start, None)
        watch_logs = self._guard.wrap(self.watch_logs, None)
        prepare_logs = self._guard.wrap(create_directories, None)
        prepare_logs(process.config, is_start=False)
        spawn = process.spawn

        def spawn_with_pid() -> int | None:
            if not self._admit_spawn(process):
                return None
            self.spawns += 1
            record_start(process.state)
            prepare_logs(process.config, is_start=True)
            try:
                return spawn()
            finally:
                self._flush(self)
                watch_logs()
                if not process.pid:
                    forget_closed_pipes(process)

        process.spawn = spawn_with_pid
        self._override_exec()

    def _override_exec(self) -> None:
        process = self.process
        spawn_as_child = process._spawn_as_child

        def prepare_and_exec(*arguments: Any, **keywords: Any) -> None:
            # This is the forked child, in which no exception may return to supervisord's loop.
            with contextlib.suppress(Exception):
                if self.notify is not None:
                    self.notify.export()
                if floating_ip_of(process.config):  # it looks there for the hosts and a pause
                    options = process.config.options.supvisors.effective
                    os.environ["SUPVISORS_STATE_DIR"] = options["state_dir"].strip()
                self._prepare_child(self._instruction_of(self.namespec))
            try:
                process.config.environment = full_environment(process.config)
                if self._fence_guard is not None:
                    self._fence_guard.add_this_process(self.namespec, process.config.stopsignal)
            except Exception:  # it must not run without its variables or its guard
                os._exit(127)
            spawn_as_child(*arguments, **keywords)

        process._spawn_as_child = prepare_and_exec

    def _prepare_child(self, instruction: Instruction) -> None:
        command = self.command or RunCommand("", 0)
        if command.previous_host or instruction.is_init_job:
            os.environ["SUPVISORS_PREVIOUS_HOST"] = command.previous_host
            os.environ["SUPVISORS_MOVE_REASON"] = command.move_reason
        if is_launcher(instruction):
            os.environ[LAUNCH_VARIABLE] = launch_id(os.getppid(), os.getpid())

        # As under cron, a job that reads its input must not wait for ever.
        stdin = self.process.pipes["child_stdin"]
        if stdin is not None and (instruction.is_scheduled or is_job(self.process.config)):
            os.dup2(os.open(os.devnull, os.O_RDONLY), stdin)

    def _override_finish(self) -> None:
        process = self.process
        finish = process.finish

        def finish_with_status(pid: int, status: int) -> None:
            self._wait_status = status
            self._is_exit_deferred = False
            started_s = process.laststart
            if self._may_end_early(self._instruction_of(self.namespec), status):
                process.laststart -= process.config.startsecs  # or Supervisor would run it again
            try:
                finish(pid, status)
            finally:
                process.laststart = started_s
                self._wait_status = None

        def finish_unless_deferred(pid: int, sts: int) -> None:
            finish_now = functools.partial(finish_with_status, pid, sts)
            self._is_exit_deferred = self._defers_exit(self, pid, sts, finish_now)
            if not self._is_exit_deferred:
                finish_now()

        process.finish = finish_unless_deferred

    def _may_end_early(self, instruction: Instruction, status: int) -> bool:
        """Return whether an exit within `startsecs` ends the run, instead of failing its start."""
        config = self.process.config
        if instruction.is_scheduled or is_job(config):
            return True
        if not self.is_expected(status):
            return False

        # The master would repeat a quick `restore` command with Supervisor's defaults for ever.
        is_by_command = start_mode_of(config) is StartMode.BY_COMMAND
        if is_by_command and instruction.is_service and not instruction.is_sequenced:
            return not self.autorestarts(expected=True)
        return instruction.is_one_shot

    def _override_arguments(self, arm_fence_guard: Callable[[str], FenceGuard | None]) -> None:
        process = self.process
        get_execv_args = process.get_execv_args

        def execv_args_with_extra() -> tuple[str, list[str]]:
            filename, argv = get_execv_args()
            # `startProcess` calls this to validate the command before it spawns. Unless the agent
            # made that call, this is a plain start without extra arguments.
            if process.state != ProcessStates.STARTING and not self._starting_with_args:
                self.extra_args = ""
            if self.extra_args:
                argv = [*argv, *shlex.split(self.extra_args)]
            if process.state == ProcessStates.STARTING:  # Supervisor handles an error only here
                self._read_environment()
                self._require_fence_guard(arm_fence_guard)
            return filename, argv

        process.get_execv_args = execv_args_with_extra

    def _read_environment(self) -> None:
        environment = environment_of(self.process.config)
        if environment is None or self.process.pid:
            return

        internal_error = Content({}, "the environment file was not read", "see supervisord's log")
        if failed := self._guard.wrap(environment.read, internal_error)():
            raise ProcessException(f"{failed.problem}. Hint: {failed.hint}")

    def _require_fence_guard(self, arm: Callable[[str], FenceGuard | None]) -> None:
        try:
            self._fence_guard = arm(self.namespec)
        except Exception as error:
            raise ProcessException(
                f"cannot start the guard that self_fence needs ({error}). Hint: check the limits "
                "on processes and open files, and that supervisord's Python has ctypes"
            ) from error

    @functools.cached_property
    def _stampers(self) -> dict[str, LineStamper]:
        return {each: LineStamper() for each in self.logs if has_timestamps(self.process.config)}

    def watch_logs(self) -> None:
        """Observe the output and the open log files of a new or adopted process."""
        if self.ready_line is not None:
            self.ready_line.watch(self.process)

        for dispatcher in self.process.dispatchers.values():
            # The standard output of an event listener has only a `childlog`.
            logger = getattr(dispatcher, "normallog", getattr(dispatcher, "childlog", None))
            if logger is None:
                continue
            for handler in logger.handlers:
                if isinstance(handler, FileHandler):
                    log = self.logs[dispatcher.channel]
                    log.watch(handler, self._guard.wrap)
                    self.log_starts[dispatcher.channel] = log.observed_end()
                    if dispatcher.channel in self._stampers:
                        stamp_lines(handler, self._stampers[dispatcher.channel])

    def _override_causes(self) -> None:
        process = self.process
        causes = self.causes
        record_stop = self._guard.wrap(causes.record_stop, None)
        stop = process.stop
        transition = process.transition

        def stop_with_cause() -> str | None:
            record_stop(
                process.config.options.mood, is_suspended=self.suspended_since_s is not None
            )
            return stop()

        def automatic_transition() -> None:
            # This runs for every process in each iteration of the loop, and most have no next step.
            state = process.state
            is_running = state == ProcessStates.RUNNING
            if is_running and process.laststart + process.config.startsecs <= time.time():
                return
            if state == ProcessStates.STOPPED and self.standby and self.standby.is_autostart_over:
                return

            # A process that is suspended does not prove anything by outlasting `startsecs`.
            if self.suspended_since_s is not None and state == ProcessStates.STARTING:
                return

            # Supervisor would send SIGKILL to a PID that it has already reaped.
            if not self._is_exit_deferred:
                causes.run_automatically(transition)

        process.stop = stop_with_cause
        process.transition = automatic_transition

    @property
    def is_started_by_agent(self) -> bool:
        """Whether a start command from the agent is being executed."""
        return self._starting_with_args

    @property
    def is_adopted(self) -> bool:
        """Whether the current process was spawned by an earlier supervisord."""
        return self._adopted is not None

    @property
    def is_stopped(self) -> bool:
        """Whether the process is in a state that Supervisor regards as stopped."""
        return self.process.state in STOPPED_STATES

    def restore_args(self, extra_args: str) -> None:
        """Restore the extra arguments of an earlier run, unless the process already has some."""
        with contextlib.suppress(ValueError):  # ignore arguments with invalid quoting
            shlex.split(extra_args)
            self.extra_args = self.extra_args or extra_args

    def start_with_args(self, extra_args: str, start: Callable[[], object]) -> object:
        """Call `start` with `extra_args` added to the command line.

        The arguments apply to this run and to Supervisor's automatic restarts of it.

        Raises:
            ValueError: `extra_args` has invalid shell quoting.
        """
        shlex.split(extra_args)
        before = self.extra_args
        self.extra_args = extra_args
        self._starting_with_args = True
        try:
            return start()
        except Exception:
            self.extra_args = before
            raise
        finally:
            self._starting_with_args = False

    def note_spawn(self, mono_ns: int) -> None:
        """Record the time of a spawn, on the clock of `monotonic_ns`."""
        self.spawned_mono_ns = mono_ns
        self.suspended_s = 0.0
        self.descendants = ()
        self._adopted = None
        self._fatal_reason = ""

    def note_fatal_reason(self, reason: str) -> None:
        """Report `reason` instead of the exit code when the process now becomes FATAL."""
        self._fatal_reason = reason

    def defer_starting(self, wall_ns: int, mono_ns: int) -> None:
        """Store the timestamps of a STARTING event until `spawn` returns and the PID is known."""
        self._starting = (wall_ns, mono_ns)

    def take_starting(self) -> tuple[int, int] | None:
        """Return and clear the wall and monotonic timestamps of a deferred STARTING event."""
        timestamps = self._starting
        self._starting = None
        return timestamps

    def pid_entry(self, pid: int, run: Run | None) -> PidEntry:
        """Describe the current process. Its start time is 0 if it has exited."""
        process = self.process
        return PidEntry(
            group=self.group,
            name=self.name,
            pid=pid,
            started=start_time(pid) or 0,
            stopsignal=int(process.config.stopsignal),
            stopwaitsecs=int(process.config.stopwaitsecs),
            stopasgroup=bool(process.config.stopasgroup),
            killasgroup=bool(process.config.killasgroup),
            run=run,
            descendants=self.descendants,
            cause=self.causes.cause,
            pipes=self._adopted.pipes if self._adopted else self._pipes_in_use(),
            exitcodes=tuple(process.config.exitcodes),
        )

    def _pipes_in_use(self) -> tuple[int, ...]:
        """Return `PidEntry.pipes` for the standard streams that some process still has open."""
        inodes = [0] * len(STREAMS)
        for index, name in enumerate(STREAMS):
            pipe = self.process.pipes.get(name)

            # If supervisord was started without standard streams, our end can take their place.
            # The agent would then treat supervisord as a descendant of the program.
            if pipe is not None and pipe > _STDERR_FD and has_other_end(pipe):
                inodes[index] = os.fstat(pipe).st_ino
        return tuple(inodes) if any(inodes) else ()

    def note_survival(self, entry: PidEntry) -> None:
        """Record that the process was adopted from an earlier supervisord, and keep its cause."""
        spawned_mono_ns = boot_ns(entry.started)
        self.note_spawn(spawned_mono_ns)
        self._adopted = entry

        self.health.record(ProcessStates.RUNNING, spawned_mono_ns / 1e9)
        cause = entry.cause._replace(
            text="supervisord: it outlived the supervisord that started it"
        )
        self.causes.set_cause(cause)
        running_ns = int((self.process.laststart + self.process.config.startsecs) * 1e9)
        self.reported = replace(self.reported, cause=cause, event_ns=running_ns)

    def record_state(
        self,
        state: int,
        expected: bool,
        wall_ns: int,
        exit_facts: dict[str, Any] | None,
        again: bool,
    ) -> ReportedState:
        """Record a state change of the process, and return the previous `ReportedState`."""
        if self.notify is not None and state not in _SPAWNED_STATES:
            self.notify.close()
            self.notify = None
        if state == ProcessStates.STOPPING:
            self.stopped_s = time.monotonic()

        before = self.reported
        self.reported = ReportedState(
            state,
            expected,
            self.process.pid,
            wall_ns,
            exit_facts or before.exit,
            self.causes.cause,
            self.causes.restarts,
            again,
        )

        self.health.record(
            state,
            monotonic_ns() / 1e9,
            expected=expected,
            will_restart=self.reported.again,
            exit_facts=exit_facts,
        )
        return before

    def is_expected(self, status: int) -> bool:
        """Return whether a wait status shows an exit with one of the program's `exitcodes`."""
        return os.WIFEXITED(status) and os.WEXITSTATUS(status) in self.process.config.exitcodes

    def autorestarts(self, expected: bool) -> bool:
        """Return whether the `autorestart` option applies to an expected or an unexpected exit."""
        autorestart = self.process.config.autorestart
        if not autorestart or is_job(self.process.config):
            return False
        return autorestart is RestartUnconditionally or not expected

    def start_error(self) -> str:
        """Return why Supervisor has given up on a start, with the exit status if there was one."""
        facts = self.reported.exit or {}
        if facts.get("signal") is not None:
            return f"exited too quickly, by signal {facts['signal']}"
        if facts.get("code") is not None:
            return f"exited too quickly, with exit code {facts['code']}"
        return spawn_error_of(self.process)

    def exit_error(self) -> str:
        """Return how the process is exiting, or '' if that is unknown."""
        facts = self.exit_facts(0) or {}
        if facts.get("signal") is not None:
            return f"killed by signal {facts['signal']}"
        return f"exit code {facts['code']}" if facts.get("code") is not None else ""

    def exit_facts(self, mono_ns: int) -> dict[str, Any] | None:
        """Return the details of the exit or failed start in progress, or None if there is none.

        The keys are `code`, `signal`, `run_time_ms` and `spawn_error`, which is Supervisor's
        message for a failed start. If no process has exited, only `spawn_error` is present.
        """
        if self._fatal_reason and self.process.state == ProcessStates.FATAL:
            return {"spawn_error": self._fatal_reason}

        backoff = self.process.state == ProcessStates.BACKOFF
        spawn_error = spawn_error_of(self.process) if backoff else ""
        status = self._wait_status
        if status is None:
            return {"spawn_error": spawn_error} if backoff else None

        if status == UNKNOWN_STATUS:
            spawn_error = "exit status unknown, because the process outlived its supervisord"
        return {
            "code": os.WEXITSTATUS(status) if os.WIFEXITED(status) else None,
            "signal": os.WTERMSIG(status) if os.WIFSIGNALED(status) else None,
            "run_time_ms": max(0, mono_ns - self.spawned_mono_ns) // 1_000_000,
            "spawn_error": spawn_error,
        }


def spawn_error_of(process: Subprocess) -> str:
    """Return why Supervisor could not start a process, without its command line; '' if it could."""
    return without_command_line(process.spawnerr or "", process.config.command)


def hooks_of(process: Subprocess | None) -> ProcessHooks | None:
    """Return the `ProcessHooks` that the plugin has attached to a `Subprocess`, or None."""
    return getattr(process, ATTRIBUTE, None)


def hooks_in(group: ProcessGroupBase | None) -> list[ProcessHooks]:
    """Return the `ProcessHooks` of the processes in one of Supervisor's groups, or [] for None."""
    return list(filter(None, map(hooks_of, group.processes.values()))) if group else []


def find_hooks(supervisord: Supervisor, name: str) -> ProcessHooks | None:
    """Return the `ProcessHooks` of the process with this name or namespec, or None."""
    group_name, process_name = split_namespec(name)
    group = supervisord.process_groups.get(group_name)
    return hooks_of(group.processes.get(process_name)) if group and process_name else None


def monotonic_ns() -> int:
    """Return a monotonic time in ns that keeps counting while the machine is suspended."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)
