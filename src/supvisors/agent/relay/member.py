"""The face of a member: its commands, its board and its events are those of a director.

Invariants: every command has one answer. Without a director, questions are answered with the last
known state and a warning, and orders for other hosts are refused.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import msgspec

from supvisors.agent.command_runner import Invocation
from supvisors.agent.relay.follower import FeedFollower
from supvisors.agent.relay.messages import AwaitCommand, RunCommand, decode
from supvisors.agent.relay.service import OWN_COMMANDS, UNKNOWN_OUTCOME
from supvisors.api.control_socket import UNAVAILABLE, ClusterSummary, ControlResponse, as_json
from supvisors.api.table import ROUTED
from supvisors.bus import Answered
from supvisors.bus.codec import ASK_BYTES_MAX
from supvisors.core.operators.waiting import LIMIT_S
from supvisors.core.view import ReachableDirector

#: Below the time that supervisord gives a call.
QUESTION_TIMEOUT_S: Final = 8.0
#: How long an order waits for its answer before the director is asked for it, at every beat.
AWAIT_S: Final = 2.0
#: The commands that concern one host, with the place of its address among their parameters.
_OF_HOST: Final = {
    "tail_process": 1,
    "read_output": 1,
    "get_host_statistics": 0,
    "get_process_statistics": 0,
    "get_versions": 0,
    "check_configuration": 0,
    "reread_configuration": 0,
    "update_groups": 0,
    "get_update": 0,
}


@dataclass(frozen=True, slots=True)
class MemberServices:
    """The parts of the agent that a member's commands use.

    Attributes:
        run: does a command with the core of this host.
        runs_here: tells by a namespec whether that process is present on this host.
        own_facts: returns the warnings and notes that only this host knows, and its role.
        stream: returns the identity of this agent's publisher.
        is_removed: returns whether this host was removed from the cluster.
    """

    address: str
    request: Callable[[str, bytes, Answered], None]
    directors: Callable[[], Sequence[ReachableDirector]]
    run: Callable[[Invocation], None]
    runs_here: Callable[[str], bool]
    own_facts: Callable[[], tuple[Sequence[str], Sequence[str], dict[str, object]]]
    stream: Callable[[], str]
    is_removed: Callable[[], bool]


@dataclass(frozen=True, slots=True)
class _Forwarded:
    """A command that a director has not answered yet."""

    call: Invocation
    director: ReachableDirector
    sent_s: float


class MemberCommands:
    """Forwards the commands of one member. Made inside the running loop."""

    def __init__(self, follower: FeedFollower, services: MemberServices) -> None:
        self._follower = follower
        self._services = services
        self._loop = asyncio.get_running_loop()
        self._forwarded: dict[str, _Forwarded] = {}

    def run(self, call: Invocation) -> None:
        """Do a command here, or have a director do it."""
        spec = ROUTED.get(call.method)
        director = self._follower.director()
        is_plain = all(isinstance(param, str | int) for param in call.params)
        if spec is None or not is_plain or self._is_own(call):
            self._services.run(call)
        elif spec.acts and self._services.is_removed():
            name = self._services.address
            fix = f"to let it return, run 'supvisors cluster add {name}' on a director"
            call.reply(fault="FAILED", text=f"{name} was removed from the cluster. Hint: {fix}")
        elif director is None and spec.acts:
            text = (
                f"{self._services.address} cannot reach any director (a host that can become "
                "master), and only a director can execute this command"
            )
            call.reply(
                fault="FAILED", text=f"{text}. Hint: check 'supvisors status', then try again"
            )
        elif director is None or (director.is_starting and not spec.acts):
            self._services.run(call)
        else:
            self._forward(call, director, acts=spec.acts)

    def look(self) -> None:
        """Ask for answers that may be lost, and end the commands of a director that is gone.

        Called at every beat.
        """
        heard = {each.incarnation for each in self._services.directors()} if self._forwarded else ()
        for key, each in list(self._forwarded.items()):
            acts = ROUTED[each.call.method].acts
            waited_s = self._loop.time() - each.sent_s
            is_late = waited_s >= (LIMIT_S + 10 if acts else QUESTION_TIMEOUT_S)
            if not is_late and each.director.incarnation in heard:
                if acts and waited_s >= AWAIT_S:
                    request = as_json(AwaitCommand(key))
                    self._services.request(
                        each.director.name, request, partial(self._answered, key)
                    )
                continue
            del self._forwarded[key]
            text = f"the command was forwarded to {each.director.name}, which did not respond"
            if acts:
                each.call.reply(fault="FAILED", text=f"{text}: {UNKNOWN_OUTCOME}")
            elif is_late:
                each.call.reply(fault=UNAVAILABLE, text=f"{text}. Hint: try again")
            else:
                self.run(each.call)

    def board(self) -> ClusterSummary | None:
        """Return the board of the director that is followed, as that of this host; else None."""
        board = self._follower.board
        if board is None:
            return None
        warnings = (*board.warnings, *self._services.own_facts()[0])
        address = self._services.address
        stream = self._services.stream()
        return msgspec.structs.replace(board, address=address, stream=stream, warnings=warnings)

    def _is_own(self, call: Invocation) -> bool:
        place = _OF_HOST.get(call.method)
        if place is None or len(call.params) <= place:
            return call.method in OWN_COMMANDS
        address = call.params[place]
        if address == "" and place:
            return self._services.runs_here(str(call.params[0]))
        return address == self._services.address

    def _forward(self, call: Invocation, director: ReachableDirector, *, acts: bool) -> None:
        params: list[Any] = list(call.params)
        key = secrets.token_hex(8)
        asked = RunCommand(call.method, params, call.by, director.sent_ms, key if acts else "")
        request = as_json(asked)
        if len(request) > ASK_BYTES_MAX // 2:
            call.reply(
                fault="BAD_ARGUMENTS",
                text="the request is too large to send between hosts. Hint: run the command on a "
                "director host (one that is listed in the 'directors' option)",
            )
            return
        self._forwarded[key] = _Forwarded(call, director, self._loop.time())
        self._services.request(director.name, request, partial(self._answered, key))

    def _answered(self, key: str, data: bytes) -> None:
        answer = decode(data, ControlResponse)
        forwarded = self._forwarded.pop(key, None)
        if forwarded is None:
            return
        call = forwarded.call
        if answer.fault:
            call.reply(fault=answer.fault, text=answer.text)
        else:
            result = msgspec.json.decode(answer.result)
            call.reply(result=self._as_ours(call.method, result, forwarded.director.name))

    def _as_ours(self, method: str, result: Any, director: str) -> object:
        """Return a result with what the director cannot know of this host."""
        if method not in ("get_status", "get_warnings", "get_board"):
            return result
        warnings, notes, cluster = self._services.own_facts()
        if method == "get_warnings":
            return [*result, *warnings]
        result["warnings"] = list(dict.fromkeys([*result["warnings"], *warnings]))
        if method == "get_board":
            return {**result, "address": self._services.address, "stream": self._services.stream()}
        cluster = {**result["cluster"], **cluster, "through": director}
        return {**result, "notes": list(notes), "cluster": cluster}
