"""`cluster promote` and `cluster demote`: change the directors of a running cluster.

The response comes when the cluster is ready for the next change.
"""

from __future__ import annotations

from typing import Final

import msgspec

from supvisors.core.operators.command import AdministrativeCommand, Submission, Written
from supvisors.core.operators.components import Components
from supvisors.core.operators.waiting import Reply, Wait
from supvisors.core.protocol.limits import Name, NameOrEmpty
from supvisors.core.protocol.messages import CallResult
from supvisors.core.rejections import reject_if
from supvisors.domain.model import SupvisorsState

#: Long enough for the restart of an agent and a change of master.
TIMEOUT_S: Final = 40.0


class Promote(AdministrativeCommand, frozen=True, tag="promote"):
    """Makes a member a director, after it has checked that it could work as one.

    Attributes:
        public_key: the result of that check.
    """

    names: tuple[Name]
    public_key: NameOrEmpty = msgspec.field(default="", name="argument")

    def submit(self, core: Components, call: Submission) -> None:
        (name,) = self.names
        deadline_s = core.clock.now + TIMEOUT_S

        def checked(result: CallResult) -> None:
            if result.fault:
                call.respond(CallResult("", "FAILED", f"{name} was not promoted: {result.text}"))
            else:
                command = msgspec.structs.replace(self, public_key=result.result)
                _RoleWait(core, call, command, deadline_s).begin()

        if why_not := core.coordinator.director_changes.why_not_promote(name):
            call.respond(CallResult("", "FAILED", why_not))
        else:
            count = str(len(core.addresses))
            core.coordinator.calls.call(core.addresses[name], "check_director", "", count, checked)

    def execute(self, core: Components) -> Written:
        core.check_writable()
        reject_if(core.coordinator.director_changes.promote(self.names[0], self.public_key))
        return []


class Demote(AdministrativeCommand, frozen=True, tag="demote"):
    """Makes a director a member."""

    names: tuple[Name]

    def submit(self, core: Components, call: Submission) -> None:
        _RoleWait(core, call, self, core.clock.now + TIMEOUT_S).begin()

    def execute(self, core: Components) -> Written:
        core.check_writable()
        reject_if(core.coordinator.director_changes.demote(self.names[0]))
        return []


class _RoleWait(Wait):
    """Waits until a host works in its new role, and repeats a change that a master has lost."""

    def __init__(
        self, core: Components, call: Submission, command: Promote | Demote, deadline_s: float
    ) -> None:
        self.core = core
        self._call = call
        self._command = command
        self._deadline_s = deadline_s
        self._changes = core.coordinator.director_changes
        self._rejection: CallResult | None = None
        self._is_sending = False
        #: The master and the list of directors when the command was last sent.
        self._vote = core.leadership.followed_vote
        self._directors_stamp = 0

    def begin(self) -> None:
        self._send()
        self._call.follow(self, self.reply)

    def _send(self) -> None:
        self._vote = self.core.leadership.followed_vote
        self._directors_stamp = self.core.coordinator.directors.stamp
        self._is_sending = True
        self._call.send(self._command, self._handle_reply)

    def _handle_reply(self, reply: Reply) -> None:
        self._is_sending = False

        # A master that failed before its response may have committed the change.
        if reply.outcome.fault and not reply.outcome.is_outcome_unknown:
            self._rejection = reply.outcome

    def result(self) -> CallResult | None:
        if self._is_sending or self._rejection:
            return self._rejection

        why = self._why_waiting()
        if not why:
            return CallResult("")
        if self.core.clock.now >= self._deadline_s:
            text = f"{why}. Hint: run 'supvisors status' to see the directors and any warnings"
            return CallResult("", "FAILED", text)

        if self._is_lost():
            self._send()
        return None

    def _is_lost(self) -> bool:
        """Return whether another master has taken over, with the same list of directors."""
        if self._vote == self.core.leadership.followed_vote or not self._has_master():
            return False
        is_unchanged = self._directors_stamp == self.core.coordinator.directors.stamp
        return is_unchanged and not self._changes.why_unfinished()

    def _has_master(self) -> bool:
        is_initialising = self.core.coordinator.system_state.state is SupvisorsState.INITIALIZATION
        return self.core.table.is_current and not is_initialising

    def _why_waiting(self) -> str:
        """Return why a host's promotion or demotion is not complete, or '' if it is."""
        (name,) = self._command.names
        is_director = name in self.core.coordinator.directors.names
        if is_director != isinstance(self._command, Promote):
            return f"the master has not confirmed the new role of {name} within {TIMEOUT_S:.0f} s"
        if name == self.core.addresses.local.name:  # this agent is about to restart
            return ""
        why = self._changes.why_unfinished() or self._why_not_ready(name)
        return why and f"the new role of {name} is stored, but {why}"

    def _why_not_ready(self, name: str) -> str:
        """Return why the cluster is not ready again after a host's role change, or '' if it is."""
        parts = self.core.coordinator
        if not self._has_master():
            return "no master has taken over yet"
        if parts.heartbeats.sent_directors_stamp != parts.directors.stamp:
            return "this host has not confirmed it to the master yet"

        host = self.core.addresses.get(name)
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
