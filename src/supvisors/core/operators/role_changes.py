"""Runs `cluster promote` and `cluster demote` at the agent where the operator issued them.

A host that is to be promoted first checks that it could work as a director. The master then writes
the change, and this agent responds when the cluster is ready for the next one.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.protocol.messages import CallResult, Request, Vote
from supvisors.core.shared import Shared
from supvisors.domain.model import SupvisorsState

#: Long enough for the restart of an agent and a change of master.
TIMEOUT_S: Final = 40.0

_Done = Callable[[CallResult], None]


@dataclass(frozen=True, slots=True)
class _Waiting:
    """A change that was sent, with the master and the list of directors of that moment."""

    request: Request
    done: _Done
    deadline_s: float
    vote: Vote | None
    directors_stamp: int


class RoleChanges:
    """Runs operators' requests to promote or demote a host.

    Args:
        send_to_master: sends a request to the master, and calls a function with the response.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        send_to_master: Callable[[Request, _Done], None],
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._coordinator = coordinator
        self._changes = coordinator.director_changes
        self._send_to_master = send_to_master
        self._waiting: list[_Waiting] = []

    def begin(self, request: Request, done: _Done) -> None:
        """Begin a host's promotion or demotion; `done` is called once with the result."""
        deadline_s = self._clock.now + TIMEOUT_S

        def checked(result: CallResult) -> None:
            if result.fault:
                text = f"{request.names[0]} was not promoted: {result.text}"
                done(CallResult("", "FAILED", text))
            else:
                self._send(replace(request, argument=result.result), done, deadline_s)

        if request.action == "demote":
            self._send(request, done, deadline_s)
        elif why_not := self._changes.why_not(request):
            done(CallResult("", "FAILED", why_not))
        else:
            host = self._addresses[request.names[0]]
            host_count = str(len(self._addresses))
            self._coordinator.calls.call(host, "check_director", "", host_count, checked)

    def respond(self) -> None:
        """Respond to the promotions and demotions that have finished or timed out."""
        for each in list(self._waiting):
            why = self._why_waiting(each.request)
            if why and self._clock.now < each.deadline_s:
                if self._is_lost(each):
                    self._waiting.remove(each)
                    self._send(each.request, each.done, each.deadline_s)
                continue
            self._waiting.remove(each)
            text = f"{why}. Hint: run 'supvisors status' to see the directors and any warnings"
            each.done(CallResult("", "FAILED", text) if why else CallResult(""))

    def _send(self, request: Request, done: _Done, deadline_s: float) -> None:
        vote = self._coordinator.leadership.followed_vote
        waiting = _Waiting(request, done, deadline_s, vote, self._coordinator.directors.stamp)

        def responded(result: CallResult) -> None:
            # A master that failed before its response may have committed the change.
            if result.fault and not result.is_outcome_unknown:
                done(result)
            else:
                self._waiting.append(waiting)

        self._send_to_master(request, responded)

    def _is_lost(self, waiting: _Waiting) -> bool:
        """Return whether another master has taken over, with the same list of directors."""
        if waiting.vote == self._coordinator.leadership.followed_vote or not self._has_master():
            return False
        is_unchanged = waiting.directors_stamp == self._coordinator.directors.stamp
        return is_unchanged and not self._changes.why_unfinished()

    def _has_master(self) -> bool:
        is_initialising = self._coordinator.system_state.state is SupvisorsState.INITIALIZATION
        return self._coordinator.table.is_current and not is_initialising

    def _why_waiting(self, request: Request) -> str:
        """Return why a host's promotion or demotion is not complete, or '' if it is."""
        (name,) = request.names
        is_director = name in self._coordinator.directors.names
        if is_director != (request.action == "promote"):
            return f"the master has not confirmed the new role of {name} within {TIMEOUT_S:.0f} s"
        if name == self._addresses.local.name:  # this agent is about to restart
            return ""
        why = self._changes.why_unfinished() or self._why_not_ready(name)
        return why and f"the new role of {name} is stored, but {why}"

    def _why_not_ready(self, name: str) -> str:
        """Return why the cluster is not ready again after a host's role change, or '' if it is."""
        parts = self._coordinator
        if not self._has_master():
            return "no master has taken over yet"
        if parts.heartbeats.sent_directors_stamp != parts.directors.stamp:
            return "this host has not confirmed it to the master yet"

        host = self._addresses.get(name)
        is_director = name in parts.directors.names
        if host is None or not (is_director or host in parts.membership.presumed_alive):
            return ""  # a demoted host may be down

        heartbeat = host.heartbeat
        if (
            heartbeat is None
            or not parts.membership.is_usable(host)
            or not (heartbeat.follows or heartbeat.leads)
        ):
            return f"{name} has not rejoined the cluster yet"
        if is_director and host not in parts.quorum.voters:
            return f"{name} does not count for the quorum yet"
        return ""
