"""Remote calls between agents (semantics, section 4).

A call is executed at most once per ID, and has exactly one outcome by its deadline. If no response
arrives, the outcome reports that. A master's call is accepted only if the receiver follows that
master.

The network may lose a call or its response, so an unanswered call is repeated with the same ID. A
call that is rejected with `not_yet` is retried with a new ID until the deadline. The exception is a
start, where the caller must first check that it is still needed. Other failures are not retried.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.protocol.messages import Call, CallResult, LargeCall, Request, RpcAction, Vote
from supvisors.core.protocol.outputs import RunLocal, SendCall, SendCallResult, SendTableMessage
from supvisors.core.protocol.records import Cause, DesiredState
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.model import AddressState
from supvisors.domain.runs import (
    BY_NOTHING,
    COMMAND_TIMEOUT_S,
    EXAMINATION_TIMEOUT_S,
    ProcessCause,
    RunCommand,
)

TIMEOUT_S: Final = COMMAND_TIMEOUT_S
#: The timeout for a configuration check, which runs in a separate process.
CHECK_TIMEOUT_S: Final = 30
#: The timeout for a reread, which includes an examination of the new definitions.
REREAD_TIMEOUT_S: Final = TIMEOUT_S + EXAMINATION_TIMEOUT_S
#: The delay before a retry without a response.
RETRY_S: Final = 0.5
#: The first delay after a `not_yet` rejection, which doubles up to `RETRY_S`. A new master's calls
#: may overtake the heartbeat that announces it, and a failover waits for them.
FIRST_PAUSE_S: Final = 1 / 32
#: With this many pending calls, retries slow down. The responses are probably late rather than
#: lost, and each retry would cause another one.
MANY_CALLS: Final = 32
SLOW_RETRY_S: Final = 2.0
#: At most this many calls per host count as load, so that a hung host does not block the others.
LOAD_PER_ADDRESS: Final = 16
FOREVER_S: Final = float("inf")
#: The number of results that are cached, so that a repeated call is not executed again.
REMEMBERED_MAX: Final = 1000
#: The number of sent heartbeats whose times are remembered.
HEARTBEATS_MAX: Final = 64
#: Calls that are harmless to repeat. They are frequent, so they are neither logged nor remembered.
READS: Final = frozenset(
    {"tail", "statistics", "failure_output", "versions", "deploy"}
    | {"confirm", "renew", "promise", "self_fence"}
)
#: The maximum characters of a result per message, and in total. A character may take six bytes, and
#: a message has at most 65,536.
PART_LENGTH: Final = 10_000
RESULT_LENGTH_MAX: Final = 400_000

#: A callback that receives the result of a call.
ResultHandler = Callable[[CallResult], None]


def ignore_result(_result: CallResult) -> None:
    """Discard a call's result. Used when the effect arrives as a state update anyway."""


def _never() -> bool:
    return False


@dataclass(slots=True)
class _Pending:
    """An outgoing remote call that has neither received a response nor timed out yet.

    Attributes:
        call: the message, or None for a call to the local supervisord.
        patience_s: the timeout for the response.
        retry_s: when to send it again, or `FOREVER_S` for never.
        is_refused: it was rejected with `not_yet`.
        pause_s: the delay after the next such rejection.
        is_void: returns whether the call is obsolete and must not be repeated.
        received: the parts of a long result received so far, which form its end.
    """

    address: Address
    deadline_s: float
    on_result: ResultHandler
    is_read: bool
    call: Call | None = None
    patience_s: int = TIMEOUT_S
    retry_s: float = FOREVER_S
    is_refused: bool = False
    pause_s: float = FIRST_PAUSE_S
    is_void: Callable[[], bool] = _never
    received: str = ""


class PeerCalls:
    """Sends remote calls to other agents with retries, and filters duplicate incoming calls.

    Args:
        incarnation: the ID of this run of the agent.

    Attributes:
        due_s: when `expire` must be called next, or None.
        load: the number of pending outgoing calls, counting at most `LOAD_PER_ADDRESS` per host.
    """

    def __init__(self, shared: Shared, incarnation: str) -> None:
        self._clock = shared.clock
        self._local = shared.addresses.local
        self._incarnation = incarnation
        self._outbox = shared.outbox
        self._count = 0
        self.load = 0
        self._waiting: Counter[Address] = Counter()
        #: No timeout or retry is due before this time.
        self._due_s = FOREVER_S
        self._pending: dict[str, _Pending] = {}
        self._callers: dict[str, str] = {}
        self._results: dict[str, CallResult | None] = {}
        self._heartbeats: deque[tuple[int, float]] = deque(maxlen=HEARTBEATS_MAX)

    @property
    def due_s(self) -> float | None:
        return self._due_s if self._pending else None

    @property
    def _retry_s(self) -> float:
        return self._clock.now + (SLOW_RETRY_S if len(self._pending) >= MANY_CALLS else RETRY_S)

    def heartbeat(self, number: int) -> None:
        """Record when this agent sent the heartbeat with this number.

        Each incoming call refers to one of our heartbeats, and its deadline counts from that time.
        """
        self._heartbeats.append((number, self._clock.now))

    def heartbeat_sent_s(self, number: int) -> float:
        """Return when this agent sent the heartbeat with this number, which must be recent."""
        return dict(self._heartbeats)[number]

    # --- outgoing calls --------------------------------------------------------------------

    def call(
        self,
        address: Address,
        action: RpcAction,
        namespec: str,
        argument: str,
        on_result: ResultHandler,
        leader: Vote | None = None,
        *,
        cause: ProcessCause = BY_NOTHING,
        request: Request | None = None,
        run: RunCommand | None = None,
        command: Cause | None = None,
        patience_s: int = TIMEOUT_S,
        is_void: Callable[[], bool] = _never,
    ) -> None:
        """Run an action on a host, which may be the local one, and call `on_result` exactly once.

        Args:
            leader: this agent's claim as master, or None for an operator's command.
            cause, request, run, command: as in `Call`.
            patience_s: the timeout for the response.
            is_void: returns whether the call is obsolete and must not be repeated.
        """
        number = self.new_id()
        pending = _Pending(
            address,
            self._clock.now + patience_s,
            on_result,
            action in READS,
            patience_s=patience_s,
            is_void=is_void,
        )

        first_s = pending.deadline_s if address is self._local else self._retry_s
        self._due_s = min(self._due_s, first_s) if self._pending else first_s
        self._pending[number] = pending
        self._waiting[address] += 1
        if self._waiting[address] <= LOAD_PER_ADDRESS:
            self.load += 1

        self._outbox.note(
            "command sent",
            ("address", address.name),
            ("action", action),
            ("process", namespec or None),
            ("cause", cause.text or None),
            ("details", cause.details or None),
            ("id", number),
            level="debug" if pending.is_read else "info",
        )

        if address is self._local:
            self._outbox.emit(RunLocal(number, action, namespec, argument, cause, run))
            return

        pending.call = Call(
            number,
            action,
            namespec,
            argument,
            leader,
            address.incarnation,
            _last_heartbeat(address),
            TIMEOUT_S,
            cause,
            request,
            run=run,
            command=command,
        )
        pending.retry_s = first_s
        self._send(address, pending.call)

    def _send(self, address: Address, call: Call) -> None:
        if call.request is not None and call.request.is_large:
            self._outbox.emit(SendTableMessage(address.name, LargeCall(call)))
        else:
            self._outbox.emit(SendCall(address.name, call))

    def send_desired_state(self, address: Address, records: tuple[DesiredState, ...]) -> None:
        """Send desired state to a peer once, without waiting for a response."""
        boot = address.incarnation
        heartbeat = _last_heartbeat(address)
        call = Call(
            self.new_id(), "desired", "", "", None, boot, heartbeat, TIMEOUT_S, desired=records
        )
        self._outbox.emit(SendCall(address.name, call))

    def renew(self, address: Address, leader: Vote, agent_boot: str, heartbeat: int) -> None:
        """Renew a host's permit on its self-fencing programs, which it stops if the permit expires.

        The permit counts from the time at which the host sent the heartbeat number `heartbeat`. The
        call is sent only once, because a retry could refer to a later heartbeat.
        """
        call = Call(self.new_id(), "renew", "", "", leader, agent_boot, heartbeat, TIMEOUT_S)
        self._outbox.emit(SendCall(address.name, call))

    def new_id(self) -> str:
        """Return a new cluster-wide unique ID for a remote call or a start or stop operation."""
        self._count += 1
        return f"{self._local.name}-{self._incarnation}-{self._count}"

    def is_run_command(self, call_id: str) -> bool:
        """Return whether a pending remote call starts, cancels or stops a process on a peer."""
        pending = self._pending.get(call_id)
        return pending is not None and pending.call is not None and pending.call.run is not None

    def handle_result(self, peer: Address, response: CallResult) -> None:
        """Handle a peer's response. Late and duplicate responses are ignored."""
        pending = self._pending.get(response.call_id)
        if pending is None or pending.address.name != peer.name:
            return
        is_start = pending.call is not None and pending.call.action == "start"
        if response.not_yet and not is_start and self._clock.now + RETRY_S < pending.deadline_s:
            pending.retry_s = self._clock.now + pending.pause_s
            pending.pause_s = min(2 * pending.pause_s, RETRY_S)
            pending.is_refused = True
            self._find_due()
        elif response.after in (0, len(pending.received)) and response.after < RESULT_LENGTH_MAX:
            pending.received = response.result + (pending.received if response.after else "")
            if not response.before:
                self._finish(replace(response, result=pending.received, after=0))

    def expire(self, is_over: Callable[[Vote], bool] | None = None) -> None:
        """Fail the calls that have timed out, and send the retries that are due.

        Args:
            is_over: returns whether a claim as master has ended, so its calls are not repeated.
        """
        if self._clock.now < self._due_s:
            return

        for number, pending in list(self._pending.items()):
            leader = pending.call.leader if pending.call is not None else None
            if leader is not None and is_over is not None and is_over(leader):
                pending.retry_s = FOREVER_S

            if self._clock.now >= pending.deadline_s:
                where = pending.address.name
                text = f"{where} did not respond within {pending.patience_s} s: "
                text += "the command may or may not have been executed"
                if pending.address.liveness.relay is not None:
                    text += f". Hint: check the network link between {self._local.name} and {where}"
                self._finish(CallResult(number, "FAILED", text, is_outcome_unknown=True))
            elif self._clock.now >= pending.retry_s and pending.is_void():
                pending.retry_s = FOREVER_S
            elif self._clock.now >= pending.retry_s:
                self._retry(number, pending)
        self._find_due()

    def _find_due(self) -> None:
        dues_s = (min(each.deadline_s, each.retry_s) for each in self._pending.values())
        self._due_s = min(dues_s, default=FOREVER_S)

    def _retry(self, number: str, pending: _Pending) -> None:
        """Send a call again. A rejected call gets a new ID and goes to the host's current agent."""
        assert pending.call is not None, "calls to the local supervisord are never retried"
        address = pending.address
        pending.retry_s = self._retry_s

        if pending.is_refused:
            del self._pending[number]
            again = self.new_id()
            pending.call = replace(
                pending.call,
                call_id=again,
                agent_boot=address.incarnation,
                heartbeat=_last_heartbeat(address),
            )
            pending.is_refused = False
            self._pending[again] = pending

        self._send(address, pending.call)

    # --- incoming calls --------------------------------------------------------------------

    def accept(self, peer: Address, call: Call, followed_vote: Vote | None) -> bool:
        """Return whether to execute a peer's call now. Respond to rejected and repeated calls.

        The caller must pass the result of an accepted call to `done`.

        Args:
            followed_vote: the vote for this agent's master, or None if it has no master.
        """
        if call.call_id in self._results or call.call_id in self._callers:
            known = self._results.get(call.call_id)
            if known is not None:
                self._send_result(peer.name, known)
            return False

        why_not = self._why_not(peer, call, followed_vote)
        if call.action not in READS:
            self._remember(call.call_id, None)
        self._callers[call.call_id] = peer.name
        if why_not:
            text = f"{self._local.name} rejected the command: {why_not}"
            self.done(CallResult(call.call_id, "FAILED", text, not_yet=True))
            return False

        self._outbox.note(
            "command received",
            ("by", peer.name),
            ("action", call.action),
            ("process", call.namespec or None),
            ("id", call.call_id),
            level="debug" if call.action in READS else "info",
        )
        return True

    def done(self, response: CallResult) -> None:
        """Deliver the result of a locally executed call to its local or remote caller."""
        caller = self._callers.pop(response.call_id, None)
        if caller is None:
            self._finish(response)
            return
        if response.call_id in self._results:
            self._remember(response.call_id, response)
        self._send_result(caller, response)

    def _send_result(self, caller: str, response: CallResult) -> None:
        """Send a result in parts that each fit in one message, the last part first."""
        if len(response.result) > RESULT_LENGTH_MAX:
            text = (
                "the response is too large to send between hosts. Hint: run the command on "
                f"{self._local.name}"
            )
            response = CallResult(response.call_id, "FAILED", text)
        length = len(response.result)
        for after in range(0, length or 1, PART_LENGTH):
            before = max(0, length - after - PART_LENGTH)
            part = response.result[before : length - after]
            self._outbox.emit(
                SendCallResult(caller, replace(response, result=part, before=before, after=after))
            )

    def _why_not(self, peer: Address, call: Call, followed_vote: Vote | None) -> str:
        if peer.state is not AddressState.RUNNING:
            return f"it does not see the sender, {peer.name}, as RUNNING"
        if call.agent_boot != self._incarnation:
            return "its agent has restarted since the command was sent"

        sent_s = dict(self._heartbeats).get(call.heartbeat)
        if sent_s is None or self._clock.now > sent_s + call.timeout_s:
            return "the command arrived after its deadline"

        if call.leader is not None and call.leader != followed_vote:
            known = (
                (f"its master is {followed_vote.address} (epoch {followed_vote.epoch})")
                if followed_vote
                else "it has no master"
            )
            return (
                f"the command came from {call.leader.address} as master of epoch "
                f"{call.leader.epoch}, but {known}"
            )
        return ""

    def _remember(self, number: str, response: CallResult | None) -> None:
        self._results[number] = response
        if len(self._results) > REMEMBERED_MAX:
            del self._results[next(iter(self._results))]

    def _finish(self, response: CallResult) -> None:
        pending = self._pending.pop(response.call_id, None)
        if pending is None:
            return
        self.load -= self._waiting[pending.address] <= LOAD_PER_ADDRESS
        self._waiting[pending.address] -= 1
        if response.fault and not pending.is_read:
            facts = ("address", pending.address.name), ("id", response.call_id)
            self._outbox.note("command failed", *facts, ("why", response.text), level="warn")
        pending.on_result(response)


def _last_heartbeat(address: Address) -> int:
    return address.heartbeat.number if address.heartbeat is not None else 0
