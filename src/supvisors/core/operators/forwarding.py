"""Forwards operators' commands to the master, and serves the calls of peers.

Every command gets exactly one response. The master accepts a command once its records are
committed, and the agent at which the operator asked then waits for the result.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import msgspec

from supvisors.core import rejections
from supvisors.core.cluster.peer_rpc import CHECK_TIMEOUT_S, REREAD_TIMEOUT_S, TIMEOUT_S
from supvisors.core.explain.cause_texts import process_cause
from supvisors.core.operators.command import Command, Submission, Written
from supvisors.core.operators.commands.programs import StartPrograms
from supvisors.core.operators.components import Components
from supvisors.core.operators.waiting import Reply, WaitingCommands
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest, RemoteQuery, RequestId
from supvisors.core.protocol.messages import Call, CallResult
from supvisors.core.protocol.outputs import CompleteRequest, RunLocal
from supvisors.core.protocol.records import ClusterRecord, Deployment, DesiredState, RulesRecord
from supvisors.core.rejections import MasterNotReadyError, RequestRejectedError
from supvisors.domain.model import AddressState
from supvisors.domain.rules import ExtraArgs

#: The timeouts of the queries for which a host runs a child process.
_SLOW_QUERIES_S: Final = {"check": CHECK_TIMEOUT_S, "reread": REREAD_TIMEOUT_S}

_Done = Callable[[Reply], None]


@dataclass(frozen=True, slots=True)
class _Uncommitted:
    """A command that this agent has executed as the master, and whose records are uncommitted.

    Attributes:
        is_large: its records are only in the table, so a change of master can discard them.
    """

    records: Written
    done: _Done
    deadline_s: float
    result: str
    is_large: bool


class RequestForwarder:
    """Forwards operators' commands to the master, and executes them if this agent is the master."""

    def __init__(self, core: Components, outbox: Outbox) -> None:
        self._core = core
        self._outbox = outbox
        self._clock = core.clock
        self._addresses = core.addresses
        self._local = core.addresses.local
        self._calls = core.coordinator.calls
        self._leadership = core.leadership
        self._table = core.table
        self._desired = core.desired
        self._waiting = WaitingCommands(core.clock, core.leadership)
        self._uncommitted: list[_Uncommitted] = []

    def respond(self) -> None:
        """Respond to the commands that have finished or timed out. Called after every input."""
        for each in list(self._uncommitted):
            if all(map(self._is_stored, each.records)):
                dated = (r for r in each.records if not isinstance(r, ClusterRecord))
                timestamp = min((record.timestamp for record in dated), default=0)
                reply = Reply(CallResult("", result=each.result), timestamp)
            elif self._clock.now >= each.deadline_s:
                why = self._why_uncommitted(is_large=each.is_large)
                reply = Reply(CallResult("", "FAILED", why))
            else:
                continue
            self._uncommitted.remove(each)
            each.done(reply)

        self._core.direct.respond()
        self._waiting.respond()

    def _is_stored(self, record: DesiredState | RulesRecord | Deployment | ClusterRecord) -> bool:
        if isinstance(record, DesiredState):
            return self._desired.is_stored(record)

        # A master that has stepped down keeps its last batch, although that may be discarded.
        if not self._table.is_writable:
            return False

        if isinstance(record, ClusterRecord):
            return not self._table.is_incomplete
        if isinstance(record, RulesRecord):
            return self._core.rules.stored.timestamp >= record.timestamp

        stored = self._table.stored.get(record.key)
        if not isinstance(stored, Deployment) or stored.timestamp != record.timestamp:
            return False
        return stored.is_cancelled or not record.is_cancelled

    def _why_uncommitted(self, *, is_large: bool) -> str:
        if is_large:
            why = self._table.problem or "the master has changed. Hint: run the command again"
            return f"the command may or may not take effect, because it is not stored yet: {why}"
        why = (
            self._table.problem or "the master has changed. Hint: check 'supvisors status --plans'"
        )
        return f"the command takes effect when it is stored, which is still pending: {why}"

    # --- at the operator's host ------------------------------------------------------------

    def start_here(self, input_: DirectCommand) -> None:
        """Start processes on this host, as `supervisorctl start` would."""
        command = StartPrograms(input_.namespecs, by=self._id_of(input_), operator=input_.by)
        self._core.direct.send(
            [(name, self._local) for name in input_.namespecs],
            partial(self._respond, input_.request),
            is_start=True,
            waits=input_.wait,
            cause=command.cause(0),
            arguments=input_.argument,
        )

    def forward(self, input_: MasterRequest) -> None:
        """Send a command to the master, or execute it here if it needs no master."""
        assert isinstance(input_.wanted, Command)
        command = msgspec.structs.replace(input_.wanted, by=self._id_of(input_), operator=input_.by)
        respond = partial(self._respond, input_.request)
        if command.needs_master and self._leadership.master is None:
            text = "no master. Hint: run 'supvisors status' to see why, then try again"
            respond(CallResult("", "FAILED", text, not_yet=True))
            return

        call = Submission(input_.wait, self._send, self._await_commit, respond, self._waiting)
        command.submit(self._core, call)

    def _id_of(self, input_: DirectCommand | MasterRequest) -> str:
        return f"{self._local.name}#{input_.request}"

    def _send(self, command: Command, done: _Done) -> None:
        master = self._leadership.master
        if master is None or master is self._local:
            self._execute(command, done)
            return

        vote = self._leadership.followed_vote
        since = self._desired.timestamp
        sent_s = self._clock.now

        def responded(response: CallResult) -> None:
            # The call can time out before a master that sends nothing is declared lost.
            is_silent = master.liveness.received_s < sent_s + TIMEOUT_S / 2
            is_gone = vote != self._leadership.followed_vote or (is_silent and command.needs_master)
            if response.is_outcome_unknown and is_gone and command.is_repeatable:
                causes = (cause for record in self._desired for cause in record.causes)
                is_executed = any(c.request == command.by and c.timestamp > since for c in causes)
                response = replace(response, not_yet=not is_executed)
            done(Reply.decode(response))

        self._calls.call(master, "request", "", "", responded, request=command)

    # --- queries ---------------------------------------------------------------------------

    def query(self, query: RemoteQuery) -> None:
        """Send a query to one host."""
        address = self._addresses[query.address]
        if address is not self._local and address.state is not AddressState.RUNNING:
            text = f"{address.name} is {address.state.name} and cannot be queried"
            self._respond(query.request, CallResult("", "FAILED", text))
            return

        on_response = partial(self._respond, query.request)
        self._calls.call(
            address,
            query.action,
            query.namespec,
            query.argument,
            on_response,
            patience_s=_SLOW_QUERIES_S.get(query.action, TIMEOUT_S),
        )

    # --- calls of peers --------------------------------------------------------------------

    def serve(self, call: Call) -> None:
        """Handle a peer's validated call: a request for the master, or an action for this host."""
        match call.action:
            case "start":
                self._start(call)
            case "request":
                self._handle_request(call)
            case _:
                self._run(call, call.argument)

    def _handle_request(self, call: Call) -> None:
        assert isinstance(call.request, Command), "the bus checks it"
        if self._leadership.leads:
            self._execute(call.request, lambda reply: self._calls.done(reply.encode(call.call_id)))
        else:
            text = f"{self._local.name} is not the master. Hint: try again"
            self._calls.done(CallResult(call.call_id, "FAILED", text, not_yet=True))

    def _execute(self, command: Command, done: _Done) -> None:
        """Execute a command as the master, and reply once its records are committed."""
        self._core.reconcile(None)
        try:
            command.admit(self._core)
            records = command.execute(self._core)
        except RequestRejectedError as error:
            not_yet = isinstance(error, MasterNotReadyError)
            done(Reply(CallResult("", error.fault, str(error), not_yet=not_yet)))
            return
        self._await_commit(records, done, command.result(records), is_large=command.is_large)

    def _await_commit(
        self, records: Written, done: _Done, result: str = "", *, is_large: bool = False
    ) -> None:
        deadline_s = self._clock.now + TIMEOUT_S / 2  # before the caller gives up
        self._uncommitted.append(_Uncommitted(records, done, deadline_s, result, is_large))

    def _start(self, call: Call) -> None:
        """Start a program for a peer, or reject the call if its extra arguments are not allowed.

        Unless all hosts may add arguments, the arguments stored on this host are used.
        """
        name = call.namespec
        allowed = self._desired.allowed(name)
        argument = call.argument
        if allowed is not ExtraArgs.ALL:
            argument = self._desired.arguments(name, self._local.name)
        if allowed is ExtraArgs.LOCAL and self._core.direct.awaiting_arguments:
            # The start may have overtaken the response to its request. The master repeats it.
            text = f"{self._local.name} has yet to store the extra arguments of a start"
            self._calls.done(CallResult(call.call_id, "FAILED", text, not_yet=True))
        elif call.argument in ("", argument):
            self._run(call, argument)
        else:
            text = rejections.extra_arguments(name, allowed)
            self._calls.done(CallResult(call.call_id, "FAILED", text))

    def _run(self, call: Call, argument: str) -> None:
        cause = call.cause if call.command is None else process_cause(call.command)
        self._outbox.emit(
            RunLocal(call.call_id, call.action, call.namespec, argument, cause, call.run)
        )

    def _respond(self, request: RequestId, response: CallResult) -> None:
        outcome = response.fault, response.text, response.result
        self._outbox.emit(CompleteRequest(request, *outcome, not_yet=response.not_yet))
