"""The core's actions on this host, performed by its supervisord or by the agent itself.

Invariants: every `RunLocal` gets exactly one `LocalResult`, whatever becomes of the connection;
what a frozen supervisord finds when it goes on is refused when it is older than the core waits for
it.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final, Protocol, get_args

from supvisors.agent.startup import StartupError
from supvisors.agent.tap_frames import DoneFrame
from supvisors.agent.tap_link import TapError
from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.inputs import Input, LocalResult
from supvisors.core.messages import MaintenanceAction
from supvisors.core.outputs import RunLocal

NS_PER_S: Final = 1_000_000_000


class Supervisord(Protocol):
    """The performer of verbs: supervisord itself, or its stand-in."""

    async def do(self, verb: str, **arguments: object) -> DoneFrame: ...


class LocalActions:
    """Performs each `RunLocal` of the core, and reports its result.

    Args:
        supervisord: performs the verbs.
        turn: takes what the core is to be told.
        measure: returns statistics as JSON; raises `StartupError` where there are none.
        check_director: checks that this host could direct so many hosts, and returns its public
            key; raises `StartupError` if it could not.
        upkeep: performs an `MaintenanceAction` with its argument, given a way to supervisord.
    """

    def __init__(
        self,
        supervisord: Supervisord,
        turn: Callable[[Input], None],
        measure: Callable[[str], Awaitable[str]],
        upkeep: Callable[[str, str, Callable[..., Awaitable[DoneFrame]]], Awaitable[DoneFrame]],
        check_director: Callable[[int], Awaitable[str]],
    ) -> None:
        self._check_director = check_director
        self._measure = measure
        self._upkeep = upkeep
        self._supervisord = supervisord
        self._turn = turn
        self._tasks: set[asyncio.Task[None]] = set()

    def hand_over(self, stand_in: Supervisord) -> None:
        """Have a stand-in perform all further verbs: supervisord is dead."""
        self._supervisord = stand_in

    def perform(self, action: RunLocal) -> None:
        """Begin to do it."""
        task = asyncio.get_running_loop().create_task(self._perform(action))
        self._tasks.add(task)
        task.add_done_callback(self._end)

    async def _perform(self, action: RunLocal) -> None:
        if action.verb in ("statistics", "check_director"):
            self._turn(await self._examine(action))
            return
        arguments = _arguments(action)

        def do(verb: str, **more: object) -> Awaitable[DoneFrame]:
            return self._supervisord.do(verb, **arguments, **more)

        is_upkeep = action.verb in get_args(MaintenanceAction)
        try:
            done = await (
                self._upkeep(action.verb, action.argument, do) if is_upkeep else do(action.verb)
            )
        except TapError as error:
            text = f"the command may or may not have been executed: {error}"
            self._turn(LocalResult(action.call_id, "FAILED", text, unheard=True))
        else:
            self._turn(LocalResult(action.call_id, done.fault, done.text, done.result))

    async def _examine(self, action: RunLocal) -> LocalResult:
        try:
            if action.verb == "check_director":
                host_count = int(action.argument) if action.argument.isdecimal() else 1
                return LocalResult(action.call_id, result=await self._check_director(host_count))
            return LocalResult(action.call_id, result=await self._measure(action.argument))
        except StartupError as refusal:
            return LocalResult(action.call_id, "FAILED", str(refusal))

    def _end(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.result()  # an error of ours ends this agent


def _arguments(action: RunLocal) -> dict[str, object]:
    """Return the arguments of the plugin's verb."""
    arguments: dict[str, object] = {"until_ns": _now_ns() + TIMEOUT_S * NS_PER_S}
    if action.namespec:
        arguments["namespec"] = action.namespec
    if action.verb in ("start", "stop"):
        arguments["cause"] = action.cause
    if action.run is not None:
        arguments["run"] = action.run
    if action.verb == "start":
        arguments["extra_args"] = action.argument
    elif action.verb == "renew":
        arguments["since_s"] = float(action.argument)
    elif action.verb == "tail":
        arguments["argument"] = action.argument
    return arguments


def _now_ns() -> int:
    """Time that goes on while the machine is suspended, as the plugin takes it, in ns."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)
