"""The verbs that supervisord performs for the agent, none of which waits.

Invariants: every verb gets exactly one result: done, or a fault in Supervisor's terms.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from supervisor.options import split_namespec
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import ProcessStates, SupervisorStates
from supervisor.xmlrpc import Faults, RPCError, getFaultDescription

from supvisors.plugin.command_line import without_command_line
from supvisors.plugin.group_update import GroupUpdate
from supvisors.plugin.tap.process_hooks import CHANNELS, ProcessHooks, hooks_of, monotonic_ns
from supvisors.plugin.tap.run_control import RunControl
from supvisors.runs import RunCommand
from supvisors.shared.run_json import command_from_json

#: Most that is read of a log.
TAIL_BYTES_MAX = 64 * 1024


class SupervisorActions:
    """Verbs on one supervisord.

    Args:
        supervisord: Supervisor's `Supervisor` object.
        soon: makes its loop turn once more at once.
        handle_probe: has supervisord answer peers (`ProbePort.take`).
    """

    def __init__(
        self,
        supervisord: Any,
        soon: Callable[[], None],
        handle_probe: Callable[[str, str, int], str],
        update: GroupUpdate,
        runs: RunControl,
    ) -> None:
        self._runs = runs
        self._tracker = runs.tracker
        self._supervisord = supervisord
        self._rpc = SupervisorNamespaceRPCInterface(supervisord)
        self._soon = soon
        self._take_witness = handle_probe
        #: by namespec and channel, the end of the log before our last start
        self._run_began: dict[tuple[str, str], tuple[int, int]] = {}
        self._table: dict[str, Callable[..., str | None]] = {
            "start": self._start,
            "stop": self._stop,
            "cancel": self._cancel,
            "renew": lambda since_s: self._tracker.renew(float(since_s)),
            "tail": self._tail,
            "restart": self._restart,
            "shutdown": self._shutdown,
            "witness": self._witness,
            "reread": lambda: json.dumps(update.reread()),
            "update": lambda digest: json.dumps(update.begin(digest)),
            "progress": lambda: json.dumps(update.progress()),
        }

    def perform(self, line: dict[str, Any]) -> dict[str, Any]:
        """Perform `{"do": verb, "id": …, **arguments}` and return its result.

        A verb is refused after its `until_ns`, a date on the clock of `monotonic_ns`. So a frozen
        supervisord performs no stale order when it goes on.

        Returns:
            `{"type": "done", "id": …}`, with `fault` (a name of Supervisor's `Faults`) and
            `text` when it was refused, with `result` when something was asked for.
        """
        arguments = {k: v for k, v in line.items() if k not in ("do", "id", "until_ns")}
        done = {"type": "done", "id": line.get("id")}
        verb = self._table.get(str(line.get("do")))
        try:
            if verb is None:
                raise RPCError(Faults.UNKNOWN_METHOD, str(line.get("do")))
            until_ns = line.get("until_ns")
            if until_ns is not None and monotonic_ns() > until_ns:
                raise RPCError(
                    Faults.FAILED,
                    "the request expired before supervisord read it; supervisord was blocked or "
                    "suspended",
                )
            result = verb(**arguments)
        except RPCError as error:
            return {**done, "fault": getFaultDescription(error.code), "text": error.text}
        except (TypeError, ValueError) as error:
            return {**done, "fault": "INCORRECT_PARAMETERS", "text": str(error)}
        self._soon()
        return done if result is None else {**done, "result": result}

    def _start(self, namespec: str, extra_args: str = "", cause: str = "", run: Any = None) -> None:
        command = None if run is None else command_from_json(run)
        hooks = self._target(namespec, command)
        if command is not None and self._tracker.is_last_run(hooks.namespec, command):
            return  # the master repeats a command until it receives the report
        try:
            with self._runs.starting(hooks, command), hooks.causes.given(cause):
                for channel, log in hooks.logs.items():
                    self._run_began[namespec, channel] = log.end()
                hooks.start_with_args(extra_args, lambda: self._rpc.startProcess(namespec, False))
        except RPCError as error:
            error.text = without_command_line(error.text, hooks.process.config.command)
            raise

    def _stop(self, namespec: str, cause: str = "", run: Any = None) -> None:
        command = None if run is None else command_from_json(run)
        hooks = self._target(namespec, command)
        was_active = self._tracker.stop_by_command(hooks.namespec, command)
        with hooks.causes.given(cause):
            if was_active and hooks.process.state == ProcessStates.EXITED:
                # Supervisor cannot stop a process that is waiting for `autorestart`.
                hooks.causes.assume(cause)
                hooks.process.change_state(ProcessStates.STOPPED)
            elif was_active or command is None:
                self._rpc.stopProcess(namespec, False)

    def _cancel(self, namespec: str, run: Any) -> None:
        self._tracker.cancel(namespec, command_from_json(run))

    def _target(self, namespec: str, command: RunCommand | None) -> ProcessHooks:
        """Return the process to start or stop. A command that fails here still uses up its ID."""
        try:
            if self._supervisord.options.mood < SupervisorStates.RUNNING:
                raise RPCError(Faults.SHUTDOWN_STATE)
            return self._hooks(namespec)
        except RPCError:
            if command is not None:
                self._tracker.cancel(namespec, command)
            raise

    def _tail(self, namespec: str, argument: str) -> str:
        """Return the end of a log; `argument` is the channel and a number of bytes.

        With an offset and a file id after these, return that `LogPiece` as JSON. The word `run`
        stands for the place of the last start that an agent ordered, else for the end.
        """
        logs = self._hooks(namespec).logs
        channel, length, *place = argument.split()
        if channel not in CHANNELS or int(length) < 0:
            raise ValueError(
                f"invalid log request '{argument}'; expected a channel and a size, such as "
                "'stdout 4000'"
            )
        if (log := logs.get(channel)) is None:
            raise RPCError(Faults.NO_FILE, f"{namespec} has no {channel} log file")
        count = min(int(length), TAIL_BYTES_MAX)
        try:
            if place:
                began = self._run_began.get((namespec, channel)) or log.end()
                offset, file_id = began if place == ["run"] else map(int, place)
                return json.dumps(log.read(count, offset, file_id), ensure_ascii=False)
            return log.read(count, -count, 0).text
        except OSError as error:
            raise RPCError(Faults.NO_FILE, f"{log.path}: {error.strerror}") from error

    def _restart(self) -> None:
        self._leave(SupervisorStates.RESTARTING)

    def _shutdown(self) -> None:
        self._leave(SupervisorStates.SHUTDOWN)

    def _leave(self, mood: int) -> None:
        # a shutdown that goes on is not turned into a restart
        self._supervisord.options.mood = min(mood, self._supervisord.options.mood)

    def _witness(self, secret: str, host: str, port: int) -> None:
        problem = self._take_witness(secret, host, port)
        if problem:
            raise RPCError(Faults.FAILED, problem)

    def _hooks(self, namespec: str) -> ProcessHooks:
        hooks = hooks_of(self._process(namespec))
        assert hooks is not None, "every process is held from its creation on"
        return hooks

    def _process(self, namespec: str) -> Any:
        group_name, process_name = split_namespec(namespec)
        group = self._supervisord.process_groups.get(group_name)
        process = group.processes.get(process_name) if group else None
        if process is None:
            raise RPCError(Faults.BAD_NAME, namespec)
        return process


def failed(line: dict[str, Any]) -> dict[str, Any]:
    """Return the result of a verb that an error of ours or of Supervisor's ended.

    Without one, the agent would wait for ever.
    """
    text = (
        f"internal error in supervisord during the action '{line.get('do')}'. "
        "Hint: see supervisord's log"
    )
    return {"type": "done", "id": line.get("id"), "fault": "FAILED", "text": text}
