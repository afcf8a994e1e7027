"""Checks that processes are really running after a start, or stopped after a stop.

The fault ALREADY_STARTED also covers a process that is STARTING or in BACKOFF, and NOT_RUNNING
covers one that is STOPPING. For a group, either fault can hide the failure of another process.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from supvisors.agent.handlers.context import CommandContext, CommandRejectedError
from supvisors.api.results import ControlBody
from supvisors.core.state.process import ProcessOnAddress
from supvisors.domain.model import AddressState, ProcessState
from supvisors.text.unknown_names import listed

#: How long this agent's state may lag behind that of the host that responded.
LAG_S: Final = 2.0
_STARTING: Final = (ProcessState.STARTING, ProcessState.BACKOFF)
UP_STATES: Final = (*_STARTING, ProcessState.RUNNING)
_DOWN: Final = (ProcessState.STOPPED, ProcessState.EXITED, ProcessState.FATAL)


class StateVerifier:
    """Follows the processes of one command. Each public method is a `Verified.check`.

    Args:
        name: the name that the caller has given.
        names: the namespecs of the processes to check.
        host: the only host to consider, or '' for all.
        waits: if false, a process that is still starting or stopping is accepted.
    """

    def __init__(self, name: str, names: Sequence[str], host: str, waits: bool) -> None:
        self._name = name
        self._names = names
        self._host = host
        self._on_host = f" on {host}" if host else ""
        self._waits = waits
        self._seen_starting: set[tuple[str, str]] = set()
        self._failure = ""
        self._failed_s = 0.0

    def of_start(
        self, extra_args: str, context: CommandContext, is_changed: bool
    ) -> ControlBody | None:
        if is_changed and not self._waits:
            return self._requested("start")
        if extra_args and not is_changed:
            command = f"'supvisors restart {self._name}'"
            if self._host:
                command = f"'supvisors restart {self._name} --host {self._host}'"
            raise CommandRejectedError(
                "ALREADY_STARTED",
                f"{self._name} is already running{self._on_host}. Hint: to apply 'args', "
                f"restart it, for example with {command}",
            )

        copies = self._copies(context, self._host)
        is_starting = bool(_hosts(copies, _STARTING))
        if self._has_failed(self._not_started(copies, is_changed)) or (self._waits and is_starting):
            return None

        if is_changed:
            state = f"started{self._on_host}"
        elif is_starting:
            state = "already starting; 'supvisors status' shows the progress"
        else:
            hosts = _hosts(copies, UP_STATES)
            state = f"already running on {listed(hosts)}" if hosts else "already running"
        return _body(f"{self._name} is {state}", is_changed, self._idle_hosts(context))

    def of_restart(self, context: CommandContext, is_changed: bool) -> ControlBody:
        if not self._waits:
            return self._requested("restart")
        text = f"{self._name} is restarted{self._on_host}"
        return _body(text, is_changed, self._idle_hosts(context))

    def of_stop(self, context: CommandContext, is_changed: bool) -> ControlBody | None:
        if not is_changed:
            return self._already_stopped(context)
        for host in context.addresses:
            if host.address_name == self._host and host.state is not AddressState.RUNNING:
                when = f"when that {host.state.name} host returns"
                return _body(f"{self._name} will stay stopped{self._on_host} {when}")
        if not self._waits:
            return self._requested("stop")
        return _body(f"{self._name} is stopped{self._on_host}")

    def _already_stopped(self, context: CommandContext) -> ControlBody | None:
        copies = self._copies(context, self._host)
        if self._has_failed([each for each in copies if each.info.state in UP_STATES]):
            return None
        if _hosts(copies, [ProcessState.STOPPING]):
            return None if self._waits else self._requested("stop")
        text = f"{self._name} is already stopped{self._on_host}"
        if unknown := _hosts(copies, [ProcessState.UNKNOWN]):
            text += f", but its state on {listed(unknown)} is unknown"
        if others := _hosts(self._copies(context), UP_STATES):
            text += f"; it keeps running on {listed(others)}"
        return _body(text, is_changed=False)

    def _not_started(
        self, copies: Sequence[ProcessOnAddress], is_changed: bool
    ) -> list[ProcessOnAddress]:
        """Return the copies that have failed to start, or that should have been running already."""
        failed = []
        up = set()
        for each in copies:
            info = each.info
            if info.state in _STARTING:
                self._seen_starting.add((info.namespec, each.address))
            was_starting = (info.namespec, each.address) in self._seen_starting
            has_completed = was_starting and info.state is ProcessState.EXITED and info.expected
            if info.state in UP_STATES or has_completed:
                up.add(info.namespec)
            elif was_starting:
                failed.append(each)

        if failed or is_changed:
            return failed
        return [each for each in copies if each.info.namespec not in up]

    def _has_failed(self, wrong: Sequence[ProcessOnAddress]) -> bool:
        """Return whether some copies are in the wrong state. If that lasts, fail the command."""
        if not wrong:
            self._failure = ""
            return False
        last = max(wrong, key=lambda each: each.info.event_ns)
        name = last.info.namespec
        failure = f"{name} is {last.info.state.name} on {last.address}"
        if failure != self._failure:
            self._failure = failure
            self._failed_s = time.monotonic()
        elif time.monotonic() >= self._failed_s + LAG_S:
            text = f"{failure}. Hint: see 'supvisors why {name}' and its log"
            raise CommandRejectedError("ABNORMAL_TERMINATION", text)
        return True

    def _idle_hosts(self, context: CommandContext) -> list[str]:
        """Return a note if a program without rules runs on only some of the hosts that have it."""
        if self._host or context.rules.is_managed(self._name.partition(":")[0]):
            return []
        copies = self._copies(context)
        running = _hosts(copies, UP_STATES)
        idle = [host for host in _hosts(copies, _DOWN) if host not in running]
        note = (
            f"{self._name} is not running on {listed(idle)}. The program is not "
            "managed, so 'supvisors start' starts it on one host only. Run 'supvisors "
            f"start {self._name} --host HOST' for each other host that should run it"
        )
        return [note] if running and idle else []

    def _copies(self, context: CommandContext, host: str = "") -> list[ProcessOnAddress]:
        copies = (each for name in self._names for each in context.infos(name))
        return [each for each in copies if host in ("", each.address)]

    def _requested(self, action: str) -> ControlBody:
        what = f"the {action} of {self._name}{self._on_host}"
        return _body(f"{what} was requested; 'supvisors status' shows the progress")


def _hosts(copies: Iterable[ProcessOnAddress], states: Collection[ProcessState]) -> list[str]:
    return list(dict.fromkeys(each.address for each in copies if each.info.state in states))


def _body(message: str, is_changed: bool = True, notes: Sequence[str] = ()) -> ControlBody:
    return {"changed": is_changed, "message": message, "notes": list(notes)}
