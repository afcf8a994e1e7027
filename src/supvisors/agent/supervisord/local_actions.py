"""Executes the core's actions on this host, in supervisord or in the agent itself.

Every `RunLocal` gets exactly one `LocalResult`, even if the connection is lost. Each action has a
deadline, so a supervisord that was frozen rejects the actions for which the core no longer waits.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final, Protocol, get_args

from supvisors.agent.startup import StartupError
from supvisors.agent.supervisord.tap_frames import DoneFrame
from supvisors.agent.supervisord.tap_link import TapError
from supvisors.core.protocol.inputs import Input, LocalResult
from supvisors.core.protocol.messages import MaintenanceAction
from supvisors.core.protocol.outputs import RunLocal
from supvisors.daemon.log import LEVELS, Log
from supvisors.domain.runs import COMMAND_TIMEOUT_S

NS_PER_S: Final = 1_000_000_000


class Supervisord(Protocol):
    """The interface for performing actions, such as a start or stop, on local programs.

    `TapLink` implements it by asking supervisord, and `OrphanKeeper` after supervisord has died.
    """

    async def do(self, action: str, **arguments: object) -> DoneFrame: ...


class LocalActions:
    """Performs requested actions, such as starts and stops, on this host and reports the results.

    Args:
        handle_input: passes a result to the core.
        measure: returns statistics as JSON; raises `StartupError` if none are available.
        maintenance: performs a `MaintenanceAction`, given a function that sends an action to
            supervisord.
        check_director: checks that this host could be a director of the given number of hosts, and
            returns its public key; raises `StartupError` if it could not.
        renew_guards: passes a renewal of the permit to the fence guards.
    """

    def __init__(
        self,
        supervisord: Supervisord,
        handle_input: Callable[[Input], None],
        measure: Callable[[str], Awaitable[str]],
        maintenance: Callable[[str, Callable[..., Awaitable[DoneFrame]]], Awaitable[DoneFrame]],
        check_director: Callable[[int], Awaitable[str]],
        renew_guards: Callable[[float], None],
        log: Log,
    ) -> None:
        self._log = log
        self._renew_guards = renew_guards
        self._check_director = check_director
        self._measure = measure
        self._maintenance = maintenance
        self._supervisord = supervisord
        self._handle_input = handle_input
        self._tasks: set[asyncio.Task[None]] = set()

    def replace_supervisord(self, replacement: Supervisord) -> None:
        """Send all further actions to `replacement`, because supervisord has died."""
        self._supervisord = replacement
        self._renew_guards = lambda _since_s: None  # its self-fenced programs must end

    def perform(self, call: RunLocal) -> None:
        """Start a local action, such as a start or stop, and report its result to the core."""
        task = asyncio.get_running_loop().create_task(self._perform(call))
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)

    async def _perform(self, call: RunLocal) -> None:
        if call.action in ("statistics", "check_director", "log_level"):
            self._handle_input(await self._perform_in_agent(call))
            return
        if call.action == "renew":
            self._renew_guards(float(call.argument))
        arguments = _arguments(call)

        def do(name: str, **own: object) -> Awaitable[DoneFrame]:
            # The queries that follow a maintenance action have their own arguments and no deadline.
            return self._supervisord.do(name, **(arguments if name == call.action else own))

        is_maintenance = call.action in get_args(MaintenanceAction)
        try:
            done = await (self._maintenance(call.action, do) if is_maintenance else do(call.action))
        except TapError as error:
            text = f"the command may or may not have been executed: {error}"
            self._handle_input(LocalResult(call.call_id, "FAILED", text, is_outcome_unknown=True))
        else:
            self._handle_input(LocalResult(call.call_id, done.fault, done.text, done.result))

    async def _perform_in_agent(self, call: RunLocal) -> LocalResult:
        if call.action == "log_level":
            if call.argument not in LEVELS:  # a peer can send anything
                return LocalResult(call.call_id, "BAD_ARGUMENTS", "unknown log level")
            self._log.set_level("info")  # the change is logged at any old and new level
            self._log.write("info", "log level changed", [("level", call.argument)])
            self._log.set_level(call.argument)
            return LocalResult(call.call_id)
        try:
            if call.action == "check_director":
                host_count = int(call.argument) if call.argument.isdecimal() else 1
                return LocalResult(call.call_id, result=await self._check_director(host_count))
            return LocalResult(call.call_id, result=await self._measure(call.argument))
        except StartupError as error:
            return LocalResult(call.call_id, "FAILED", str(error))

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.result()  # an internal error is raised here, and terminates the agent


def _arguments(call: RunLocal) -> dict[str, object]:
    """Return the keyword arguments that the plugin expects for an action."""
    arguments: dict[str, object] = {"until_ns": _now_ns() + COMMAND_TIMEOUT_S * NS_PER_S}
    if call.namespec:
        arguments["namespec"] = call.namespec
    if call.action in ("start", "stop"):
        arguments["cause"] = call.cause
    if call.run is not None:
        arguments["run"] = call.run
    if call.action == "start":
        arguments["extra_args"] = call.argument
    elif call.action == "renew":
        arguments["since_s"] = float(call.argument)
    elif call.action in ("tail", "signal", "deploy", "reread"):
        arguments["argument"] = call.argument
    return arguments


def _now_ns() -> int:
    """Return the time in ns on the plugin's clock, which includes time spent in suspend."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)
