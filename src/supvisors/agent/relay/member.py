"""Forwards the commands of a member host to a director, which has the state of the whole cluster.

Every command gets exactly one reply. If no director is reachable, queries return the last known
state with a warning, and commands that change other hosts are rejected.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import msgspec

from supvisors.agent.handlers.health import with_member_warnings
from supvisors.agent.relay.follower import FeedFollower
from supvisors.agent.relay.messages import AwaitCommand, RunCommand, decode
from supvisors.agent.relay.service import UNKNOWN_OUTCOME
from supvisors.agent.serving.command_runner import Invocation
from supvisors.api.control_socket import UNAVAILABLE, ClusterSummary, ControlResponse, as_json
from supvisors.api.results import ClusterBody
from supvisors.api.table import ROUTED, CommandSpec, Routing
from supvisors.bus import ResponseCallback
from supvisors.bus.codec import REQUEST_BYTES_MAX
from supvisors.core.operators.waiting import LIMIT_S
from supvisors.core.view import ReachableDirector
from supvisors.domain.notice import Notice

#: This must be shorter than supervisord's timeout for a call.
QUERY_TIMEOUT_S: Final = 8.0
#: After this time without a response to a command, the member asks for the response at every tick.
AWAIT_S: Final = 2.0


@dataclass(frozen=True, slots=True)
class _Forwarded:
    """A forwarded command whose response is still pending."""

    call: Invocation
    director: ReachableDirector
    sent_s: float


class MemberCommands:
    """Runs each command of a member locally or on a director. It requires a running event loop.

    Args:
        address: the name of this host.
        request: sends a JSON request to the named director.
        directors: returns the directors whose heartbeats are current.
        run: runs a command with the local core.
        runs_here: returns whether the process with a given namespec is running on this host.
        is_application: see `lookup.is_application`.
        local_status: returns the warnings, the notes and the cluster information of this host.
        stream: returns the identity of this agent's event stream.
        is_removed: returns whether this host was removed from the cluster.
    """

    def __init__(
        self,
        follower: FeedFollower,
        *,
        address: str,
        request: Callable[[str, bytes, ResponseCallback], None],
        directors: Callable[[], Sequence[ReachableDirector]],
        run: Callable[[Invocation], None],
        runs_here: Callable[[str], bool],
        is_application: Callable[[str], bool],
        local_status: Callable[[], tuple[Sequence[Notice], Sequence[str], ClusterBody]],
        stream: Callable[[], str],
        is_removed: Callable[[], bool],
    ) -> None:
        self._follower = follower
        self._address = address
        self._request = request
        self._directors = directors
        self._run_locally = run
        self._runs_here = runs_here
        self._is_application = is_application
        self._local_status = local_status
        self._stream = stream
        self._is_removed = is_removed
        self._loop = asyncio.get_running_loop()
        self._forwarded: dict[str, _Forwarded] = {}

    def run(self, call: Invocation) -> None:
        """Run a command locally, forward it to a director, or reject it."""
        spec = ROUTED.get(call.method)
        director = self._follower.director()
        is_plain = all(isinstance(param, str | int) for param in call.params)

        if spec is None or not is_plain or self._is_local(spec, call):
            self._run_locally(call)
        elif spec.is_mutating and self._is_removed():
            name = self._address
            fix = f"to let it return, run 'supvisors cluster add {name}' on a director"
            call.reply(fault="FAILED", text=f"{name} was removed from the cluster. Hint: {fix}")
        elif director is None and spec.is_mutating:
            text = (
                f"{self._address} cannot reach any director (a host that can become "
                "master), and only a director can execute this command"
            )
            call.reply(
                fault="FAILED", text=f"{text}. Hint: check 'supvisors status', then try again"
            )
        elif director is None or (director.is_starting and not spec.is_mutating):
            self._run_locally(call)
        else:
            self._forward(call, director, acts=spec.is_mutating)

    def poll(self) -> None:
        """Request overdue responses again, and handle timeouts and lost directors.

        Call it at every tick.
        """
        reachable = {each.incarnation for each in self._directors()} if self._forwarded else ()
        for key, each in list(self._forwarded.items()):
            acts = ROUTED[each.call.method].is_mutating
            waited_s = self._loop.time() - each.sent_s
            is_late = waited_s >= (LIMIT_S + 10 if acts else QUERY_TIMEOUT_S)

            if not is_late and each.director.incarnation in reachable:
                if acts and waited_s >= AWAIT_S:
                    request = as_json(AwaitCommand(key))
                    self._request(each.director.name, request, partial(self._on_response, key))
                continue

            del self._forwarded[key]
            text = f"the command was forwarded to {each.director.name}, which did not respond"
            if acts:
                each.call.reply(fault="FAILED", text=f"{text}: {UNKNOWN_OUTCOME}")
            elif is_late:
                each.call.reply(fault=UNAVAILABLE, text=f"{text}. Hint: try again")
            else:
                self.run(each.call)

    def summary(self) -> ClusterSummary | None:
        """Return the followed director's cluster summary, adapted to this host, or None."""
        summary = self._follower.summary
        if summary is None:
            return None
        fields = with_member_warnings(msgspec.structs.asdict(summary), self._local_status()[0])
        address = self._address
        stream = self._stream()
        return msgspec.structs.replace(summary, address=address, stream=stream, **fields)

    def _is_local(self, spec: CommandSpec, call: Invocation) -> bool:
        values = spec.by_name(call.params)
        if spec.routing is Routing.HERE and values.get("here"):
            return not self._is_application(str(values["name"]))
        if spec.routing is not Routing.NAMED_HOST:
            return spec.routing is Routing.LOCAL
        address = values.get("address", values.get("name"))
        if address == "" and "namespec" in values:
            return self._runs_here(str(values["namespec"]))
        return address in ("", self._address)

    def _forward(self, call: Invocation, director: ReachableDirector, *, acts: bool) -> None:
        params: list[Any] = list(call.params)
        key = secrets.token_hex(8)
        command = RunCommand(
            call.method,
            params,
            call.by,
            director.sent_ms,
            key if acts else "",
            call.role,
            is_from_supervisorctl=call.is_from_supervisorctl,
        )
        request = as_json(command)

        if len(request) > REQUEST_BYTES_MAX // 2:
            call.reply(
                fault="BAD_ARGUMENTS",
                text="the request is too large to send between hosts. Hint: run the command on a "
                "director host (one that is listed in the 'directors' option)",
            )
            return

        self._forwarded[key] = _Forwarded(call, director, self._loop.time())
        self._request(director.name, request, partial(self._on_response, key))

    def _on_response(self, key: str, data: bytes) -> None:
        response = decode(data, ControlResponse)
        forwarded = self._forwarded.pop(key, None)
        if forwarded is None:
            return
        call = forwarded.call
        if response.fault:
            call.reply(fault=response.fault, text=response.text)
        else:
            result = msgspec.json.decode(response.result)
            call.reply(result=self._with_local_status(call.method, result, forwarded.director.name))

    def _with_local_status(self, method: str, result: Any, director: str) -> object:
        """Add this host's own warnings, notes and identity to a director's status result."""
        if method not in ("get_status", "get_warnings", "get_summary"):
            return result
        warnings, notes, cluster = self._local_status()
        if method == "get_warnings":
            return [*result, *map(str, warnings)]
        result.update(with_member_warnings(result, warnings))
        if method == "get_summary":
            return {**result, "address": self._address, "stream": self._stream()}
        merged = {**result["cluster"], **cluster, "through": director}
        return {**result, "notes": list(notes), "cluster": merged}
