"""The actions that supervisord performs at the agent's request.

No action blocks. Every request gets exactly one result: success, or one of Supervisor's faults.
"""

from __future__ import annotations

import errno
import json
import os
import signal
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from supervisor.options import split_namespec
from supervisor.process import Subprocess
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import RUNNING_STATES, ProcessStates, SupervisorStates
from supervisor.xmlrpc import Faults, RPCError, getFaultDescription

from supvisors.domain.deployments import StepCommand
from supvisors.domain.runs import BY_NOTHING, COMMAND_TIMEOUT_S, CauseCode, CheckOutcome, RunCommand
from supvisors.plugin.config.config_hook import (
    allows_root,
    check_command,
    process_num_of,
    section_of,
)
from supvisors.plugin.config.host_options import has_timestamps
from supvisors.plugin.config.root_checks import has_other_users, loaded_groups
from supvisors.plugin.config.start_mode import is_job
from supvisors.plugin.control.command_line import without_command_line
from supvisors.plugin.control.fitness import ReleaseExamination
from supvisors.plugin.control.notify_socket import VARIABLES
from supvisors.plugin.control.process_hooks import CHANNELS, ProcessHooks, hooks_of, monotonic_ns
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.environment.program_environment import full_environment
from supvisors.plugin.logs.log_reading import LogPiece
from supvisors.plugin.update.group_update import GroupUpdate
from supvisors.plugin.update.reading import new_definitions, new_paths
from supvisors.supervision.pid_table import start_time
from supvisors.supervision.run_json import cause_from_json, command_from_json, execution_from_json

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The maximum number of bytes that one request reads from a log.
TAIL_BYTES_MAX = 64 * 1024


class SupervisorActions:
    """Performs the agent's requests on one supervisord.

    Args:
        soon: makes supervisord run its next loop iteration without waiting.
        handle_probe: configures the liveness probe port; see `ProbePort.configure`.
        examine: see `Fitness.refresh`.
    """

    def __init__(
        self,
        supervisord: Supervisor,
        soon: Callable[[], None],
        handle_probe: Callable[[str, str, int], str],
        update: GroupUpdate,
        runs: RunControl,
        examine: Callable[[], bool],
    ) -> None:
        self._runs = runs
        self._tracker = runs.tracker
        self._supervisord = supervisord
        self._rpc = SupervisorNamespaceRPCInterface(supervisord)
        self._soon = soon
        self._configure_probes = handle_probe
        self._update = update
        #: The examination of the definitions that the last `reread` has found.
        self._release = ReleaseExamination(supervisord.options, {})
        #: (namespec, channel) -> the offset and file ID of the log's end before the agent's last
        #: start command.
        self._run_log_positions: dict[tuple[str, str], tuple[int, int]] = {}
        self._handlers: dict[str, Callable[..., str | None]] = {
            "start": self._start,
            "stop": self._stop,
            "cancel": self._cancel,
            "self_fence": self._change_self_fence,
            "renew": self._renew,
            "signal": self._signal,
            "tail": self._tail,
            "examine": lambda: json.dumps({"is_finished": examine()}),
            "execution": self._describe_execution,
            "check": self._record_check,
            "evidence": self._record_evidence,
            "restart_unhealthy": self._restart_unhealthy,
            "restart": self._restart,
            "shutdown": self._shutdown,
            "answer_probes": self._handle_probe_request,
            "reread": self._reread,
            "release_defects": lambda: json.dumps(self._release.defects()),
            "release_details": self._describe_release,
            "deploy": lambda argument: update.perform(StepCommand.decode(argument)).encode(),
            "failure_output": lambda: json.dumps(update.failure_output()),
        }

    def perform(self, request: dict[str, Any]) -> dict[str, Any]:
        """Perform the request `{"do": action, "id": …, **arguments}` and return its result.

        A request is rejected after its deadline `until_ns`, on the clock of `monotonic_ns`. This
        keeps a supervisord that was suspended from executing stale commands when it resumes.
        A renewal of the permit is never stale, because it applies as of the time when it was sent.

        Returns:
            `{"type": "done", "id": …}`. A failure adds `fault` (a name in Supervisor's `Faults`)
            and `text`. An action that returns a value adds `result`.
        """
        arguments = {k: v for k, v in request.items() if k not in ("do", "id", "until_ns")}
        done = {"type": "done", "id": request.get("id")}
        action = self._handlers.get(str(request.get("do")))

        try:
            if action is None:
                raise RPCError(
                    Faults.UNKNOWN_METHOD, f"the plugin has no action {request.get('do')}"
                )
            until_ns = request.get("until_ns")
            if action == self._renew:
                arguments["until_ns"] = until_ns
            elif until_ns is not None and monotonic_ns() > until_ns:
                raise RPCError(
                    Faults.FAILED,
                    "the request expired before supervisord read it; supervisord was blocked or "
                    "suspended",
                )
            result = action(**arguments)
        except RPCError as error:
            return {**done, "fault": getFaultDescription(error.code), "text": error.text}
        except (TypeError, ValueError) as error:
            return {**done, "fault": "INCORRECT_PARAMETERS", "text": str(error)}

        self._soon()
        return done if result is None else {**done, "result": result}

    def _start(
        self, namespec: str, extra_args: str = "", cause: object = BY_NOTHING, run: object = None
    ) -> None:
        command = None if run is None else command_from_json(run)
        cause = cause_from_json(cause)
        hooks = self._target(namespec, command)
        if command is not None and self._tracker.is_last_run(hooks.namespec, command):
            return  # the master repeats a command until it receives the report
        try:
            with self._runs.starting(hooks, command), hooks.causes.attributed_to(cause):
                for channel, log in hooks.logs.items():
                    self._run_log_positions[namespec, channel] = log.end()
                hooks.start_with_args(extra_args, lambda: self._start_process(hooks))
        except RPCError as error:
            error.text = without_command_line(error.text, hooks.process.config.command)
            raise

    def _start_process(self, hooks: ProcessHooks) -> None:
        try:
            self._rpc.startProcess(hooks.namespec, False)
        except RPCError as error:
            is_unusable = error.code in (Faults.NO_FILE, Faults.NOT_EXECUTABLE) and hooks.is_stopped
            if not is_unusable or not self._tracker.instruction(hooks.namespec).is_managed:
                raise

            # Event listeners expect BACKOFF and FATAL, as after `autostart`. Supervisor's retries
            # would only delay the master, which repeats the start or tries another host.
            hooks.process.spawn()
            if hooks.process.state == ProcessStates.BACKOFF:
                hooks.process.give_up()
            if not hooks.process.pid:
                raise

    def _stop(self, namespec: str, cause: object = BY_NOTHING, run: object = None) -> None:
        command = None if run is None else command_from_json(run)
        cause = cause_from_json(cause)
        hooks = self._target(namespec, command)
        was_active = self._tracker.stop_by_command(hooks.namespec, command)

        # The process has crashed during a stall, and the agent only prevents its `autorestart`.
        # Supervisor reports the exit as it would have without the stall.
        is_shown_running = hooks.process.state == ProcessStates.RUNNING
        if cause.code is CauseCode.CRASH and is_shown_running and not start_time(hooks.process.pid):
            return

        with hooks.causes.attributed_to(cause):
            if was_active and hooks.process.state == ProcessStates.EXITED:
                # Supervisor cannot stop a process that is waiting for `autorestart`.
                hooks.causes.set_cause(cause)
                hooks.process.change_state(ProcessStates.STOPPED)
            elif was_active and hooks.process.state not in RUNNING_STATES:
                hooks.causes.set_cause(cause)  # this cancels the restart of an unhealthy process
            elif was_active or command is None:
                self._rpc.stopProcess(namespec, False)

    def _signal(self, namespec: str, argument: str) -> None:
        """Send a signal. Supervisor's own method would make the state UNKNOWN after an error."""
        if argument not in signal.Signals.__members__:
            raise RPCError(Faults.BAD_SIGNAL, argument)
        hooks = self._hooks(namespec)
        if not (pid := hooks.process.pid):
            raise RPCError(Faults.NOT_RUNNING, namespec)

        try:
            os.kill(pid, signal.Signals[argument])
        except OSError as error:
            raise RPCError(Faults.FAILED, f"cannot signal PID {pid}: {error.strerror}") from error

    def _renew(self, since_s: float, until_ns: int) -> None:
        self._runs.renew(float(since_s), arrived_s=until_ns / 1e9 - COMMAND_TIMEOUT_S)

    def _change_self_fence(self, namespec: str, run: object) -> None:
        self._runs.change_self_fence(self._hooks(namespec), command_from_json(run))

    def _cancel(self, namespec: str, run: object) -> None:
        self._tracker.cancel(namespec, command_from_json(run))

    def _target(self, namespec: str, command: RunCommand | None) -> ProcessHooks:
        """Return the plugin's state for the process to start or stop, or raise `RPCError`.

        On an error, the command's run ID is still marked as used, so it cannot start anything
        later.
        """
        try:
            if self._supervisord.options.mood < SupervisorStates.RUNNING:
                raise RPCError(Faults.SHUTDOWN_STATE)
            return self._hooks(namespec)
        except RPCError:
            if command is not None:
                self._tracker.cancel(namespec, command)
            raise

    def _tail(self, namespec: str, argument: str) -> str:
        """Return the end of a process's log, or the part after a given position.

        Args:
            argument: `CHANNEL BYTES` returns the last bytes as text. `CHANNEL BYTES OFFSET FILE_ID`
                returns the `LogPiece` at that position as JSON. `CHANNEL BYTES run` does the same
                from the agent's last start of the process, or from its last spawn without one.
        """
        hooks = self._hooks(namespec)
        channel, length, *position = argument.split()
        if channel not in CHANNELS or int(length) < 0:
            raise ValueError(
                f"invalid log request '{argument}'; expected a channel and a size, such as "
                "'stdout 4000'"
            )
        if channel == "stderr" and hooks.process.config.redirect_stderr:
            raise RPCError(
                Faults.NO_FILE, f"{namespec} has redirect_stderr, so its errors are in stdout"
            )
        if (log := hooks.logs.get(channel)) is None:
            raise RPCError(
                Faults.NO_FILE,
                f"{namespec} has no {channel} log file. Hint: set {channel}_logfile to a file in "
                "its section of Supervisor's configuration, and run 'supvisors cluster update'",
            )

        count = min(int(length), TAIL_BYTES_MAX)
        try:
            if position:
                spawned = hooks.log_starts.get(channel)
                began = self._run_log_positions.get((namespec, channel)) or spawned or log.end()
                offset, file_id = began if position == ["run"] else map(int, position)
                return json.dumps(log.read(count, offset, file_id), ensure_ascii=False)
            return log.read(count, -count, 0).text
        except OSError as error:
            # Supervisor creates the log at the first start, for which a job may wait for a month.
            is_scheduled = self._tracker.instruction(namespec).is_scheduled
            may_be_idle = is_scheduled or is_job(hooks.process.config)
            if error.errno == errno.ENOENT and may_be_idle and not hooks.process.laststart:
                nothing = LogPiece(text="", offset=0, file_id=0, more=False, gap=False)
                return json.dumps(nothing) if position else nothing.text

            text = f"{log.path}: {error.strerror}"
            if error.errno == errno.EINVAL:
                fix = f"set {channel}_logfile to a regular file, and run 'supervisorctl update'"
                text += f". Hint: {fix}"
            raise RPCError(Faults.NO_FILE, text) from error

    def _describe_execution(self, namespec: str, execution: object, commands: list[str]) -> str:
        """Return the facts that the agent needs to check a process, as JSON.

        Times are in seconds, on the clock of `monotonic_ns`. `notify` is 'none' if the process was
        spawned without a need for a socket, and 'lost' if it cannot reach one.

        Args:
            commands: the names of the `[supvisors_check:NAME]` sections to include.
        """
        hooks = self._hooks(namespec)
        run = self._tracker.run(namespec)
        if run is None or not run.health or run.execution_id != execution_from_json(execution):
            raise RPCError(Faults.NOT_RUNNING, namespec)

        config = hooks.process.config
        program = self._tracker.programs.get(namespec)
        sections = self._supervisord.options.supvisors_checks
        facts = {
            "pid": hooks.process.pid,
            "uid": os.geteuid() if config.uid is None else config.uid,
            "section": section_of(config),
            "process_num": process_num_of(config),
            "spawned_s": hooks.spawned_mono_ns / 1e9 + hooks.suspended_s,
            "logs": hooks.log_starts,
            "has_timestamps": has_timestamps(config),
            "commands": {name: check_command(sections, name) for name in commands},
            "notify": "lost" if hooks.is_adopted else "none",
            "is_adopted": hooks.is_adopted,
            "checks": self._tracker.conditions.checks_of(namespec),
            "is_on_test": program.is_on_test,
            "needs_evidence": bool(program.awaited_check),
        }

        if commands:
            facts["directory"] = config.directory or ""
            facts["environment"] = _environment(hooks)
            facts["root_commands"] = [name for name in sections if allows_root(sections[name])]
            facts["has_other_users"] = has_other_users(loaded_groups(self._supervisord))
        if hooks.ready_line is not None:
            facts["ready_line"] = hooks.ready_line.text, hooks.ready_line.is_found
        if hooks.notify is not None:
            facts |= hooks.notify.describe()
        return json.dumps(facts)

    def _record_check(self, namespec: str, execution: object, outcome: str, reason: str) -> None:
        checked = execution_from_json(execution)
        self._tracker.health.record_check(namespec, checked, CheckOutcome(outcome), str(reason))

    def _record_evidence(
        self,
        namespec: str,
        execution: object,
        awaited: str,
        has_skipped: bool = False,
        error: str = "",
    ) -> None:
        self._tracker.health.record_evidence(
            namespec,
            execution_from_json(execution),
            str(awaited),
            has_skipped=bool(has_skipped),
            error=str(error),
        )

    def _restart_unhealthy(
        self, namespec: str, execution: object, has_worked: bool = True
    ) -> str | None:
        """Restart an UNHEALTHY process, or return the time in seconds until that is allowed."""
        hooks = self._hooks(namespec)
        delay_s = self._runs.restart_unhealthy(
            hooks, execution_from_json(execution), has_worked=has_worked
        )
        return None if delay_s is None else str(delay_s)

    def _reread(self, argument: str = "") -> str:
        """Return what an update would change, and begin to examine its new definitions.

        Args:
            argument: `preview` or `begin`, and the key for the digests of the environment files.
        """
        purpose, _, key = argument.partition(" ")
        found = self._update.reread(is_preview=purpose == "preview", key=key)
        groups = {*found["added"], *found["changed"]}
        configs = new_definitions(self._supervisord, self._runs, groups)

        self._release.cancel()
        self._release = ReleaseExamination(self._supervisord.options, configs)
        return json.dumps(found)

    def _describe_release(self) -> str:
        """Return the other fields of a `RereadBody` that come from the finished examination."""
        findings = self._release.findings()
        details = {name: each.detail for name, each in findings.items() if each.detail}
        existing = {name: each.paths for name, each in findings.items()}
        paths = new_paths(self._supervisord, existing)
        return json.dumps({"defect_details": details, "new_paths": paths})

    def _restart(self) -> None:
        self._set_mood(SupervisorStates.RESTARTING)

    def _shutdown(self) -> None:
        self._set_mood(SupervisorStates.SHUTDOWN)

    def _set_mood(self, mood: int) -> None:
        # `min` keeps a shutdown in progress from becoming a restart.
        self._supervisord.options.mood = min(mood, self._supervisord.options.mood)

    def _handle_probe_request(self, secret: str, host: str, port: int) -> None:
        problem = self._configure_probes(secret, host, port)
        if problem:
            raise RPCError(Faults.FAILED, problem)

    def _hooks(self, namespec: str) -> ProcessHooks:
        hooks = hooks_of(self._process(namespec))
        assert hooks is not None, "every process has hooks from its creation"
        return hooks

    def _process(self, namespec: str) -> Subprocess:
        group_name, process_name = split_namespec(namespec)
        group = self._supervisord.process_groups.get(group_name)
        process = group.processes.get(process_name) if group and process_name else None
        if process is None:
            raise RPCError(Faults.BAD_NAME, namespec)
        return process


def _environment(hooks: ProcessHooks) -> dict[str, str]:
    """Return the environment with which Supervisor spawns a process, without that of sd_notify."""
    config = hooks.process.config
    variables = {name: value for name, value in os.environ.items() if name not in VARIABLES}
    variables["SUPERVISOR_ENABLED"] = "1"
    variables["SUPERVISOR_PROCESS_NAME"] = hooks.name
    variables["SUPERVISOR_GROUP_NAME"] = hooks.group
    if url := config.serverurl or config.options.serverurl:
        variables["SUPERVISOR_SERVER_URL"] = url
    return {**variables, **full_environment(config)}


def failed(request: dict[str, Any]) -> dict[str, Any]:
    """Return the result for a request that raised an internal error.

    Without a result, the agent would wait forever.
    """
    text = (
        f"internal error in supervisord during the action '{request.get('do')}'. "
        "Hint: see supervisord's log"
    )
    return {"type": "done", "id": request.get("id"), "fault": "FAILED", "text": text}
