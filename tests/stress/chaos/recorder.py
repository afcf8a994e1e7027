"""A supervisord extension that records what supervisord does and who asked for it.

It uses only Supervisor's events and the call stack, and nothing of the Supvisors plugin, so a bug
in the plugin cannot hide itself. `runs.py` turns the records into the checker's input.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import time
import traceback
from enum import StrEnum
from pathlib import Path
from typing import Any, Final, NamedTuple

from supervisor import events
from supervisor.states import SupervisorStates, getProcessStateDescription

LOG_NAME: Final = "supervisord.records"

#: Must follow the section of Supvisors, so that orphans are adopted before BOOTED is recorded.
SECTION: Final = f"""
[rpcinterface:recorder]
supervisor.rpcinterface_factory = {__name__}:install
"""


class Event(StrEnum):
    """What a record reports."""

    #: Supervisord has started or reloaded, and has adopted `programs` as running processes.
    BOOTED = "booted"
    #: Follows BOOTED, with all programs of the configuration.
    LOADED = "loaded"
    ADDED = "added"
    REMOVED = "removed"
    #: A process has entered `state`.
    CHANGED = "changed"
    #: Precedes each CHANGED once supervisord has received the request to shut down.
    SHUTTING_DOWN = "shutting-down"
    #: Supervisord has stopped everything, to shut down or to reload.
    EXITED = "exited"
    #: The fault injector writes these two, because supervisord cannot.
    KILLED = "killed"
    POWER_CUT = "power-cut"


class Caller(StrEnum):
    """Who made supervisord act."""

    SUPERVISORD = "supervisord"
    SUPERVISORCTL = "supervisorctl"
    #: `stopProcessGroup`, which only `supervisorctl update` calls in chaos runs.
    UPDATE = "update"
    RELOAD = "reload"
    SHUTDOWN = "shutdown"
    AGENT = "agent"


class Record(NamedTuple):
    """One line of the log.

    Attributes:
        at_s: on the monotonic clock, which all hosts share.
        is_expected: for EXITED, whether the exit status is one of `exitcodes`.
        connection: the number of the XML-RPC connection that is being served, if any.
    """

    at_s: float
    event: Event
    programs: tuple[str, ...] = ()
    state: str = ""
    caller: Caller = Caller.SUPERVISORD
    is_expected: bool = False
    connection: int | None = None


def append(directory: Path, event: Event, **fields: Any) -> Record:
    """Append a record to the log of a host, in a single write."""
    record = Record(time.monotonic(), event, **fields)
    fd = os.open(directory / LOG_NAME, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    os.write(fd, f"{json.dumps(record)}\n".encode())
    os.close(fd)
    return record


def read(directory: Path) -> list[Record]:
    """Return the complete records of a host."""
    path = directory / LOG_NAME
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [
        Record(at_s, Event(event), tuple(programs), state, Caller(caller), *rest)
        for at_s, event, programs, state, caller, *rest in map(json.loads, lines)
    ]


def install(supervisord: Any) -> object:
    """Start recording. Supervisord calls this at each start and reload; it adds no RPC method."""
    _Recorder(supervisord)
    return object()


class _Recorder:
    def __init__(self, supervisord: Any) -> None:
        self._supervisord = supervisord
        self._directory = Path(supervisord.options.here)
        self._groups: dict[str, tuple[str, ...]] = {}
        self._run_main_loop = supervisord.runforever
        supervisord.runforever = self._run  # no event reports the end of the main loop
        events.subscribe(events.SupervisorRunningEvent, self._on_boot)
        events.subscribe(events.ProcessGroupAddedEvent, self._on_addition)
        events.subscribe(events.ProcessGroupRemovedEvent, self._on_removal)
        # Run before the plugin's callback. Otherwise another host could react to a change before
        # it has its timestamp, and the history would show the effect before its cause.
        events.callbacks.insert(0, (events.ProcessStateEvent, self._on_change))

    def _run(self) -> None:
        try:
            self._run_main_loop()
        finally:
            is_reload = self._supervisord.options.mood == SupervisorStates.RESTARTING
            caller = Caller.RELOAD if is_reload else Caller.SHUTDOWN
            append(self._directory, Event.EXITED, caller=caller)

    def _on_boot(self, _event: Any) -> None:
        groups = self._supervisord.process_groups
        processes = [process for group in groups.values() for process in group.processes.values()]
        adopted = [_namespec(process) for process in processes if process.pid]
        append(self._directory, Event.BOOTED, programs=adopted)
        self._add(Event.LOADED, *groups)

    def _add(self, event: Event, *groups: str) -> None:
        for name in groups:
            processes = self._supervisord.process_groups[name].processes.values()
            self._groups[name] = tuple(map(_namespec, processes))
        programs = [program for name in groups for program in self._groups[name]]
        append(self._directory, event, programs=programs)

    def _on_addition(self, event: Any) -> None:
        self._add(Event.ADDED, event.group)

    def _on_removal(self, event: Any) -> None:
        _, connection = self._caller()
        programs = self._groups.pop(event.group, ())
        append(self._directory, Event.REMOVED, programs=programs, connection=connection)

    def _on_change(self, event: Any) -> None:
        options = self._supervisord.options
        # Supervisord reaps its children before it handles the signals that it has queued.
        is_signalled = signal.SIGTERM in options.signal_receiver._signals_recvd
        if is_signalled or options.mood == SupervisorStates.SHUTDOWN:
            append(self._directory, Event.SHUTTING_DOWN)
        caller, connection = self._caller()
        append(
            self._directory,
            Event.CHANGED,
            programs=[_namespec(event.process)],
            state=getProcessStateDescription(event.process.state),
            caller=caller,
            is_expected=bool(event.expected),
            connection=connection,
        )

    def _caller(self) -> tuple[Caller, int | None]:
        """Return who is acting right now, and over which XML-RPC connection."""
        frames = {  # the innermost frame of each name
            frame.f_code.co_name: frame
            for frame, _ in reversed(list(traceback.walk_stack(sys._getframe())))
            if frame.f_globals["__name__"].startswith("supervisor.")
        }
        if "transition" in frames or "finish" in frames:  # an RPC call may reap other processes
            return Caller.SUPERVISORD, None
        if "allfunc" in frames:  # the deferred part of a call that concerns a whole group
            return Caller.UPDATE, frames["more"].f_locals["self"].request.channel.channel_number
        if "continue_request" in frames:
            request = frames["continue_request"].f_locals["request"]
            return Caller.SUPERVISORCTL, request.channel.channel_number
        if "stop_all" in frames:
            is_reload = self._supervisord.options.mood == SupervisorStates.RESTARTING
            return (Caller.RELOAD if is_reload else Caller.SHUTDOWN), None
        return Caller.AGENT, None


def _namespec(process: Any) -> str:
    return f"{process.group.config.name}:{process.config.name}"
