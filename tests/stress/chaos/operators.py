"""Issues commands at real hosts, and records them with their results."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from http.client import HTTPException
from typing import Any, Final
from xml.parsers.expat import ExpatError
from xmlrpc.client import Fault, ProtocolError

from supervisor.xmlrpc import Faults, getFaultDescription

from tests.stress.chaos.commands import PlannedCommand, RpcAction
from tests.stress.chaos.processes import ProcessMonitor
from tests.stress.chaos.workload import programs_of
from tests.support.checker.history import Action, Command, Result, application_of
from tests.support.live.harness import LiveHost

#: What a call raises if supervisord is not running, or exits before its response is complete.
CONNECTION_ERRORS: Final = (OSError, HTTPException, ProtocolError, ExpatError, ValueError)

#: The other commands start and stop nothing, or are recorded by supervisord.
_ACTIONS: Final = {
    RpcAction.START_PROCESS: Action.START,
    RpcAction.START_ARGS: Action.START_HERE,
    RpcAction.STOP_PROCESS: Action.STOP,
    RpcAction.RESTART_PROCESS: Action.RESTART,
    RpcAction.ROLLING_RESTART: Action.ROLLING_RESTART,
    RpcAction.START_APPLICATION: Action.START_APPLICATION,
    RpcAction.STOP_APPLICATION: Action.STOP_APPLICATION,
    RpcAction.RESTART_APPLICATION: Action.RESTART_APPLICATION,
    RpcAction.DISABLE: Action.DISABLE,
    RpcAction.ENABLE: Action.ENABLE,
    RpcAction.DRAIN: Action.DRAIN,
    RpcAction.UNDRAIN: Action.UNDRAIN,
}


class Operators:
    """Operators who work in parallel. Each waits for a result before issuing the next command.

    Attributes:
        transcript: a line for each finished command, for people to read.
    """

    def __init__(self, supervisords: Mapping[str, LiveHost], monitor: ProcessMonitor) -> None:
        self._supervisords = supervisords
        self._monitor = monitor
        self._commands: list[Command] = []
        self._threads: list[threading.Thread] = []
        self._lock = threading.Lock()
        self.transcript: list[str] = []

    def commands(self) -> list[Command]:
        """Return a copy of the commands so far."""
        with self._lock:
            return [replace(command) for command in self._commands]

    @property
    def is_busy(self) -> bool:
        return any(thread.is_alive() for thread in self._threads)

    def begin(self, planned: Sequence[PlannedCommand]) -> None:
        """Issue each command at its time from now on, in the background."""
        start_s = time.monotonic()
        for operator in {each.operator for each in planned}:
            own = [each for each in planned if each.operator == operator]
            self._threads.append(threading.Thread(target=self._work, args=(start_s, own)))
            self._threads[-1].start()

    def _work(self, start_s: float, planned: Sequence[PlannedCommand]) -> None:
        for each in planned:
            threading.Event().wait(start_s + each.at_s - time.monotonic())
            self._issue(self._located(each))

    def _located(self, planned: PlannedCommand) -> PlannedCommand:
        if planned.action is not RpcAction.SUPERVISORCTL_STOP:
            return planned
        hosts = [each.host for each in self._monitor.alive() if each.program == planned.target]
        return replace(planned, host=hosts[0]) if hosts and planned.host not in hosts else planned

    def _issue(self, planned: PlannedCommand) -> None:
        issued_s = time.monotonic()
        command = self._record(planned)
        result, detail = _call(self._supervisords[planned.host], planned)
        with self._lock:
            if command is not None and result is None:
                self._commands.remove(command)
            elif command is not None and result is not None:
                command.result = result
                command.answered_s = time.monotonic()
            self.transcript.append(
                f"{issued_s:.2f} to {time.monotonic():.2f} s: {planned.action} {planned.target} "
                f"at {planned.host}: {detail}"
            )

    def _record(self, planned: PlannedCommand) -> Command | None:
        if planned.action not in _ACTIONS:
            return None
        is_group = planned.target.endswith(":*")
        with self._lock:
            command = Command(
                action=_ACTIONS[planned.action],
                host=planned.host,
                issued_s=time.monotonic(),
                targets=programs_of(application_of(planned.target))
                if is_group
                else (planned.target,),
                waits=True,
                at_a_time=planned.at_a_time,
            )
            self._commands.append(command)
        return command


def _call(host: LiveHost, planned: PlannedCommand) -> tuple[Result | None, str]:
    """Return the result, which is None if the command was never sent, and a text for people."""
    try:
        _invoke(host.rpc(), planned)
    except Fault as fault:
        if fault.faultCode == Faults.SUCCESS:  # it was applied, so it must have its full effect
            return Result.SUCCEEDED, f"succeeded ({fault.faultString})"
        return Result.FAILED, f"{getFaultDescription(fault.faultCode)} ({fault.faultString})"
    except (ConnectionRefusedError, FileNotFoundError):
        return None, "not sent, because supervisord is not running"
    except CONNECTION_ERRORS as error:
        return Result.DISCONNECTED, f"disconnected ({error!r})"
    return Result.SUCCEEDED, "succeeded"


def _invoke(rpc: Any, planned: PlannedCommand) -> None:
    method = getattr(rpc.supvisors, planned.action)
    match planned.action:
        case RpcAction.SUPERVISORCTL_START:
            rpc.supervisor.startProcess(planned.target)
        case RpcAction.SUPERVISORCTL_STOP:
            rpc.supervisor.stopProcess(planned.target)
        case RpcAction.APPLY_RULES:
            method()
        case RpcAction.ROLLING_RESTART:
            rpc.supvisors.restart_programs(planned.target, "", "", "", planned.at_a_time, True, 0)
        case (
            RpcAction.START_PROCESS
            | RpcAction.RESTART_PROCESS
            | RpcAction.START_APPLICATION
            | RpcAction.RESTART_APPLICATION
        ):
            method("", planned.target)  # with the starting strategy of the rules
        case _:
            method(planned.target)
