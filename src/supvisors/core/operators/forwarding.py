"""Forwards operators' requests to the master, and serves the calls of peers.

Every request gets exactly one response. The master accepts a request once its records are
committed, and the agent at which the operator asked then waits for the result.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from supvisors.core import rejections
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.peer_rpc import CHECK_TIMEOUT_S, REREAD_TIMEOUT_S, TIMEOUT_S
from supvisors.core.explain.texts import process_cause
from supvisors.core.operators.direct_commands import DirectCommands
from supvisors.core.operators.requests import (
    MASTERLESS,
    MasterNotReadyError,
    RequestRejectedError,
    Requests,
    cause_of,
)
from supvisors.core.operators.role_changes import RoleChanges
from supvisors.core.operators.waiting import WaitingRequests
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest, RemoteQuery, RequestId
from supvisors.core.protocol.messages import Call, CallResult, Request
from supvisors.core.protocol.outputs import CompleteRequest, RunLocal
from supvisors.core.protocol.records import (
    CauseKind,
    ClusterRecord,
    Deployment,
    DesiredState,
    RulesRecord,
)
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.model import AddressState, ExtraArgs

#: How long a command waits for the running hosts to report the rules that it has stored.
CONFIRM_RULES_S: Final = 5.0

#: The requests that only write desired state, so that two of them have the effect of one.
_REPEATABLE: Final = frozenset(CauseKind)

#: The timeouts of the queries for which a host runs a child process.
_SLOW_QUERIES_S: Final = {"check": CHECK_TIMEOUT_S, "reread": REREAD_TIMEOUT_S}

_Done = Callable[[CallResult], None]
#: The records that the master has written for a request.
_WrittenRecord = DesiredState | RulesRecord | Deployment | ClusterRecord
Written = Sequence[_WrittenRecord]


@dataclass(frozen=True, slots=True)
class _Uncommitted:
    """A request that this agent has executed as the master, and whose records are uncommitted.

    Attributes:
        is_large: its records are only in the table, so a change of master can discard them.
    """

    records: Written
    done: _Done
    deadline_s: float
    is_large: bool


@dataclass(frozen=True, slots=True)
class _Unconfirmed:
    """A request to apply new rules, which waits until the hosts have activated them."""

    request: RequestId
    rules: RulesRecord
    hosts: list[Address]
    deadline_s: float


class RequestForwarder:
    """Forwards operators' requests to the master, and executes them if this agent is the master.

    Args:
        execute: carries out a request as the master, and returns the records that it has written.
            It raises `RequestRejectedError`.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        requests: Requests,
        waiting: WaitingRequests,
        rules: ActiveRules,
        execute: Callable[[Request], Written],
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._processes = shared.processes
        self._outbox = shared.outbox
        self._calls = coordinator.calls
        self._leadership = coordinator.leadership
        self._table = coordinator.table
        self._desired = desired
        self._requests = requests
        self._waiting = waiting
        self._rules = rules
        self._execute = execute

        self._direct = DirectCommands(shared, coordinator.calls, desired)
        self._roles = RoleChanges(shared, coordinator, self._send_to_master)

        self._uncommitted: list[_Uncommitted] = []
        self._unconfirmed: list[_Unconfirmed] = []
        #: The requests whose extra arguments this host stores as soon as the master accepts them.
        self._with_arguments: set[str] = set()

    def respond(self) -> None:
        """Respond to the requests that have finished or timed out. Called after every input."""
        for each in list(self._uncommitted):
            if all(map(self._is_stored, each.records)):
                dated = (r for r in each.records if not isinstance(r, ClusterRecord))
                timestamp = min((record.timestamp for record in dated), default=0)
                result = CallResult("", result=str(timestamp))
            elif self._clock.now >= each.deadline_s:
                result = CallResult("", "FAILED", self._why_uncommitted(is_large=each.is_large))
            else:
                continue
            self._uncommitted.remove(each)
            each.done(result)

        for waiting in list(self._unconfirmed):
            while waiting.hosts and self._has_confirmed(waiting.hosts[-1], waiting.rules):
                waiting.hosts.pop()
            if not waiting.hosts or self._clock.now >= waiting.deadline_s:
                self._unconfirmed.remove(waiting)
                self._respond(waiting.request, CallResult(""))

        self._direct.respond()
        self._roles.respond()
        self._waiting.respond()

    def _is_stored(self, record: _WrittenRecord) -> bool:
        if isinstance(record, DesiredState):
            return self._desired.is_stored(record)

        # A master that has stepped down keeps its last batch, although that may be discarded.
        if not self._table.is_writable:
            return False

        if isinstance(record, ClusterRecord):
            return not self._table.is_incomplete
        if isinstance(record, RulesRecord):
            return self._rules.stored.timestamp >= record.timestamp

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

    def _has_confirmed(self, host: Address, rules: RulesRecord) -> bool:
        if host is self._local:
            return self._rules.stored.timestamp >= rules.timestamp
        if host.state is not AddressState.RUNNING or host.heartbeat is None:
            return True
        return host.heartbeat.digests.rules == rules.digest

    # --- at the operator's host ------------------------------------------------------------

    def start_here(self, command: DirectCommand) -> None:
        """Start processes on this host, as `supervisorctl start` would."""
        request = self._with_origin(Request("start_process", command.namespecs), command)
        self._direct.send(
            [(name, self._local) for name in command.namespecs],
            partial(self._respond, command.request),
            is_start=True,
            waits=command.wait,
            cause=cause_of(request, 0),
            arguments=command.argument,
        )

    def forward(self, input_: MasterRequest) -> None:
        """Send a request to the master, or execute it here if it needs no master."""
        request = self._with_origin(input_.wanted, input_)
        master = self._leadership.master
        if request.action in MASTERLESS:
            self._apply_without_master(input_, request)
        elif master is None:
            text = "no master. Hint: run 'supvisors status' to see why, then try again"
            self._respond(input_.request, CallResult("", "FAILED", text, not_yet=True))
        elif request.action in ("promote", "demote"):
            self._roles.begin(request, partial(self._respond, input_.request))
        else:
            drained = request.names[0] if request.action == "drain" else ""
            applications = self._waiting.applications_on(drained)
            self._send_to_master(request, partial(self._accepted, input_, request, applications))

    def _with_origin(self, request: Request, input_: DirectCommand | MasterRequest) -> Request:
        return replace(request, by=f"{self._local.name}#{input_.request}", operator=input_.by)

    def _send_to_master(self, request: Request, done: _Done) -> None:
        master = self._leadership.master
        vote = self._leadership.followed_vote
        since = self._desired.timestamp
        sent_s = self._clock.now

        def responded(response: CallResult) -> None:
            # The call can time out before a master that sends nothing is declared lost.
            is_silent = master is not None and master.liveness.received_s < sent_s + TIMEOUT_S / 2
            is_gone = vote != self._leadership.followed_vote or (
                is_silent and request.action not in MASTERLESS
            )
            if response.is_outcome_unknown and is_gone and request.action in _REPEATABLE:
                causes = (cause for record in self._desired for cause in record.causes)
                is_executed = any(c.request == request.by and c.timestamp > since for c in causes)
                response = replace(response, not_yet=not is_executed)
            done(response)

        if master is None or master is self._local:
            self._execute_as_master(request, done)
        else:
            if request.keeps_arguments:
                self._with_arguments.add(request.by)
                request = replace(request, argument="")
            self._calls.call(master, "request", "", "", responded, request=request)

    def _accepted(
        self, input_: MasterRequest, request: Request, applications: list[str], response: CallResult
    ) -> None:
        number, _, chosen = response.result.partition(" ")
        timestamp = int(number) if number.isdecimal() else 0

        if request.action == "start_any_process":
            request = replace(request, action="start_process", names=(chosen,))
        if request.keeps_arguments and timestamp:
            self._store_arguments(request, timestamp)
        self._with_arguments.discard(request.by)

        if request.action == "restart_process" and request.address and response.result == "0":
            self._restart_duplicates(input_, request)
        elif response.fault or not input_.wait or not timestamp:
            self._respond(input_.request, replace(response, result=chosen))
        elif request.rules is not None:
            rules = replace(request.rules, timestamp=timestamp)
            deadline_s = self._clock.now + CONFIRM_RULES_S
            self._unconfirmed.append(
                _Unconfirmed(input_.request, rules, list(self._addresses), deadline_s)
            )
        else:
            self._waiting.add(input_.request, request, timestamp, applications, result=chosen)

    def _store_arguments(self, request: Request, timestamp: int) -> None:
        """Add the text of the extra arguments to the records of an accepted start or restart."""
        cause = replace(cause_of(request, timestamp), arguments=request.argument)
        is_group_start = request.action == "start_process" and len(request.names) > 1
        for process in self._processes.find_all(request.names):
            is_running = any(request.address in ("", host.name) for host in process.awake)
            if not (is_group_start and is_running):
                replica = self._processes.replica_at(process.namespec, request.address)
                self._desired.write([DesiredState(process.namespec, replica, arguments=cause)])

    def _restart_duplicates(self, input_: MasterRequest, request: Request) -> None:
        """Restart one host's copies directly, because a stored restart would replace all copies."""
        targets = [(name, self._addresses[request.address]) for name in request.names]
        cause = cause_of(request, 0)
        send = partial(self._direct.send, targets, waits=True, cause=cause)
        before = list(map(self._desired.of_slot, request.names))

        def finished(result: CallResult) -> None:
            if input_.wait:
                self._respond(input_.request, result)

        def stopped(result: CallResult) -> None:
            if result.fault:
                finished(result)
            elif before != list(map(self._desired.of_slot, request.names)):
                text = (
                    f"the copy on {request.address} was stopped but not started again, because a "
                    "later command overrides the restart. Hint: check 'supvisors history'"
                )
                finished(CallResult("", "ABNORMAL_TERMINATION", text))
            else:
                send(finished, is_start=True, arguments=request.argument)

        send(stopped, is_start=False)
        if not input_.wait:
            self._respond(input_.request, CallResult(""))

    def _apply_without_master(self, input_: MasterRequest, request: Request) -> None:
        """Apply a request on this agent immediately, and then ask the master to confirm it.

        The master writes the request again with a timestamp above all that it knows, and commits
        it.
        """
        timestamp = self._desired.new_timestamp()
        try:
            records = self._requests.translate(request, timestamp)
        except RequestRejectedError as error:
            self._respond(input_.request, CallResult("", error.fault, str(error)))
            return
        processes = self._processes.find_all(
            request.names if request.action == "stop_process" else ()
        )
        direct = [
            (process.namespec, address)
            for process in processes
            if self._requests.is_direct_stop(process, request.address)
            for address in process.alive
            if request.address in ("", address.name)
        ]
        self._desired.write(records)

        def stopped(confirmation: CallResult, result: CallResult) -> None:
            is_awaited = input_.wait and request.action == "stop_process" and records
            # If the master has changed meanwhile, the command applies as it does without a master.
            if confirmation.fault == "FAILED" and not confirmation.not_yet and not result.fault:
                text = (
                    f"the command applies on the hosts that {self._local.name} can reach, but "
                    f"the master has not confirmed it: {confirmation.text}"
                )
                self._respond(input_.request, CallResult("", "FAILED", text))
            elif result.fault or not is_awaited:
                self._respond(input_.request, result)
            else:
                written = tuple(dict.fromkeys(record.name for record in records))
                self._waiting.add(input_.request, replace(request, names=written), timestamp, [])

        def confirmed(response: CallResult) -> None:
            cause = cause_of(request, 0)
            done = partial(stopped, response)
            self._direct.send(direct, done, is_start=False, waits=input_.wait, cause=cause)

        if self._leadership.leads:
            self._await_commit(records, confirmed)
        elif self._leadership.master is not None and records and request.names:
            self._send_to_master(request, confirmed)
        else:
            confirmed(CallResult(""))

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
        assert call.request is not None, "the bus checks it"
        if not self._leadership.leads:
            text = f"{self._local.name} is not the master. Hint: try again"
            self._calls.done(CallResult(call.call_id, "FAILED", text, not_yet=True))
        else:
            self._execute_as_master(
                call.request, lambda result: self._calls.done(replace(result, call_id=call.call_id))
            )

    def _execute_as_master(self, request: Request, done: _Done) -> None:
        """Execute a request, and respond once its records are committed.

        The result is the timestamp of the records. For `start_any_process`, a space and the
        namespec of the chosen process follow, and for a deployment a space and its number.
        """
        try:
            records = self._execute(request)
        except RequestRejectedError as error:
            not_yet = isinstance(error, MasterNotReadyError)
            done(CallResult("", error.fault, str(error), not_yet=not_yet))
            return

        def committed(response: CallResult) -> None:
            has_name = request.action == "start_any_process" or any(
                isinstance(each, Deployment) for each in records
            )
            if has_name and not response.fault:
                _, chosen, _ = records[0].key
                response = replace(response, result=f"{response.result} {chosen}")
            done(response)

        self._await_commit(records, committed, is_large=request.is_large)

    def _await_commit(self, records: Written, done: _Done, *, is_large: bool = False) -> None:
        # The response must arrive before the caller gives up.
        self._uncommitted.append(
            _Uncommitted(records, done, self._clock.now + TIMEOUT_S / 2, is_large)
        )

    def _start(self, call: Call) -> None:
        """Start a program for a peer, or reject the call if its extra arguments are not allowed.

        Unless all hosts may add arguments, the arguments stored on this host are used.
        """
        name = call.namespec
        allowed = self._desired.allowed(name)
        argument = call.argument
        if allowed is not ExtraArgs.ALL:
            argument = self._desired.arguments(name, self._local.name)
        if allowed is ExtraArgs.LOCAL and self._with_arguments:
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
