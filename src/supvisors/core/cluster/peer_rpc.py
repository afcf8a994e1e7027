"""Commands between hosts: each is done at most once, and has exactly one outcome.

Invariants: a call is done at most once for its id, and has one outcome by its deadline; a lost
answer is an outcome that says so. Only the master that this agent knows is obeyed. The network may
lose a call or its answer, so that a call without an answer is repeated under its id. A caller that
gets `not yet` asks again, under another id, until the deadline; nothing else is tried again by
itself. A refused start is not: its plan looks first whether it is still wanted.

Source: semantics, section 4.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.messages import Call, CallResult, LargeCall, Request, RpcAction, Vote
from supvisors.core.outputs import RunLocal, SendCall, SendCallResult, SendTableMessage
from supvisors.core.records import DesiredState
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.model import AddressState
from supvisors.runs import RunCommand

#: How long a supervisord may take to say that it has taken an order.
TIMEOUT_S: Final = 5
#: The same for a check of its configuration, which is a process of its own.
CHECK_TIMEOUT_S: Final = 30
#: How long after a `not yet`, and without an answer, a call is made again.
AGAIN_S: Final = 0.5
#: While more calls than these wait, each is repeated less often: their answers are late rather than
#: lost, and every repetition would bring one more.
MANY_CALLS: Final = 32
SLOW_AGAIN_S: Final = 2.0
#: Of the calls to one address so many count as load: a host that hangs must not hold up the others.
LOAD_PER_ADDRESS: Final = 16
FOREVER_S: Final = float("inf")
#: Calls of peers whose answers are remembered, so that a repeated call is not done again.
REMEMBERED_MAX: Final = 1000
#: Beats whose times are remembered.
BEATS_MAX: Final = 64
#: Calls that are harmless to repeat. They are frequent, so they are neither logged nor remembered.
READS: Final = frozenset({"tail", "statistics", "progress", "versions", "confirm", "renew"})
#: Characters of a result in one message, where each may take six of 65,536 bytes; and in all.
PART_LENGTH: Final = 10_000
RESULT_LENGTH_MAX: Final = 400_000

#: Takes the outcome of a call.
Outcome = Callable[[CallResult], None]


def ignore_result(_answer: CallResult) -> None:
    """Be the outcome of a call whose effect the next record shows."""


def _never() -> bool:
    return False


@dataclass(slots=True)
class _Pending:
    """A call of ours that has no outcome yet.

    Attributes:
        call: what is asked, None of our own supervisord.
        patience_s: how long an answer may take.
        again_s: when it is made again, FOREVER_S for never.
        is_refused: its answer was `not yet`.
        is_void: tells whether it shall not be made again.
        received: the end of a long result, as far as it has come.
    """

    address: Address
    deadline_s: float
    outcome: Outcome
    is_read: bool
    call: Call | None = None
    patience_s: int = TIMEOUT_S
    again_s: float = FOREVER_S
    is_refused: bool = False
    is_void: Callable[[], bool] = _never
    received: str = ""


class PeerCalls:
    """The calls of one agent.

    Args:
        incarnation: identity of this life of the agent.

    Attributes:
        due_s: when `expire` is wanted, None for never.
        load: how many calls of ours have no outcome yet, `LOAD_PER_ADDRESS` of each at most.
    """

    def __init__(self, shared: Shared, incarnation: str) -> None:
        self._clock = shared.clock
        self._local = shared.addresses.local
        self._incarnation = incarnation
        self._outbox = shared.outbox
        self._count = 0
        self.load = 0
        self._waiting: Counter[Address] = Counter()
        #: no call is due before then
        self._due_s = FOREVER_S
        self._pending: dict[str, _Pending] = {}
        self._callers: dict[str, str] = {}
        self._answers: dict[str, CallResult | None] = {}
        self._beats: deque[tuple[int, float]] = deque(maxlen=BEATS_MAX)

    @property
    def due_s(self) -> float | None:
        return self._due_s if self._pending else None

    @property
    def _again_s(self) -> float:
        return self._clock.now + (SLOW_AGAIN_S if len(self._pending) >= MANY_CALLS else AGAIN_S)

    def heartbeat(self, number: int) -> None:
        """Remember when a beat was said: calls are dated by it."""
        self._beats.append((number, self._clock.now))

    def heartbeat_sent_s(self, number: int) -> float:
        """Return when the heartbeat was sent that an accepted call names."""
        return dict(self._beats)[number]

    # --- what we ask -----------------------------------------------------------------------

    def ask(
        self,
        address: Address,
        verb: RpcAction,
        namespec: str,
        argument: str,
        outcome: Outcome,
        leader: Vote | None = None,
        *,
        cause: str = "",
        request: Request | None = None,
        run: RunCommand | None = None,
        patience_s: int = TIMEOUT_S,
        is_void: Callable[[], bool] = _never,
    ) -> None:
        """Have something done on an address, ours included; `outcome` is called once.

        Args:
            leader: the mastership by which it is ordered, None for an operator's order.
            cause, request, run: as in `Call`.
            patience_s: how long the answer may take.
            is_void: tells whether it shall not be repeated any more.
        """
        number = self.new_id()
        pending = _Pending(
            address,
            self._clock.now + patience_s,
            outcome,
            verb in READS,
            patience_s=patience_s,
            is_void=is_void,
        )
        first_s = pending.deadline_s if address is self._local else self._again_s
        self._due_s = min(self._due_s, first_s) if self._pending else first_s
        self._pending[number] = pending
        self._waiting[address] += 1
        self.load += self._waiting[address] <= LOAD_PER_ADDRESS
        self._outbox.note(
            "command sent",
            ("address", address.name),
            ("action", verb),
            ("process", namespec or None),
            ("cause", cause or None),
            ("id", number),
            level="debug" if pending.is_read else "info",
        )
        if address is self._local:
            self._outbox.emit(RunLocal(number, verb, namespec, argument, cause, run))
            return
        pending.call = Call(
            number,
            verb,
            namespec,
            argument,
            leader,
            address.incarnation,
            _last_beat(address),
            TIMEOUT_S,
            cause,
            request,
            run=run,
        )
        pending.again_s = first_s
        self._send(address, pending.call)

    def _send(self, address: Address, call: Call) -> None:
        if call.request is not None and call.request.is_large:
            self._outbox.emit(SendTableMessage(address.name, LargeCall(call)))
        else:
            self._outbox.emit(SendCall(address.name, call))

    def tell(self, address: Address, records: tuple[DesiredState, ...]) -> None:
        """Send desired state to a peer once, without waiting for a response."""
        boot = address.incarnation
        heartbeat = _last_beat(address)
        call = Call(
            self.new_id(), "desired", "", "", None, boot, heartbeat, TIMEOUT_S, desired=records
        )
        self._outbox.emit(SendCall(address.name, call))

    def renew(self, address: Address, leader: Vote, agent_boot: str, heartbeat: int) -> None:
        """Renew a host's lease from one of its heartbeats. A repetition could name a later one."""
        call = Call(self.new_id(), "renew", "", "", leader, agent_boot, heartbeat, TIMEOUT_S)
        self._outbox.emit(SendCall(address.name, call))

    def new_id(self) -> str:
        """Return an identity that no call and no plan of any agent ever had."""
        self._count += 1
        return f"{self._local.name}-{self._incarnation}-{self._count}"

    def is_run_command(self, call_id: str) -> bool:
        """Return whether a waiting call asks a peer to start, cancel or stop a run."""
        pending = self._pending.get(call_id)
        return pending is not None and pending.call is not None and pending.call.run is not None

    def answered(self, peer: Address, answer: CallResult) -> None:
        """Take the answer of a peer; one that comes too late, or twice, changes nothing."""
        pending = self._pending.get(answer.call_id)
        if pending is None or pending.address.name != peer.name:
            return
        is_start = pending.call is not None and pending.call.verb == "start"
        if answer.not_yet and not is_start and self._clock.now + AGAIN_S < pending.deadline_s:
            pending.again_s = self._clock.now + AGAIN_S
            pending.is_refused = True
            self._find_due()
        elif answer.after in (0, len(pending.received)) and answer.after < RESULT_LENGTH_MAX:
            pending.received = answer.result + (pending.received if answer.after else "")
            if not answer.before:
                self._end(replace(answer, result=pending.received, after=0))

    def expire(self, is_over: Callable[[Vote], bool] | None = None) -> None:
        """Give those calls an outcome whose answers did not come; make those again that are due.

        Args:
            is_over: tells whether a mastership has ended, whose orders are then not repeated.
        """
        if self._clock.now < self._due_s:
            return
        for number, pending in list(self._pending.items()):
            leader = pending.call.leader if pending.call is not None else None
            if leader is not None and is_over is not None and is_over(leader):
                pending.again_s = FOREVER_S
            if self._clock.now >= pending.deadline_s:
                where = pending.address.name
                text = f"{where} did not respond within {pending.patience_s} s: "
                text += "the command may or may not have been executed"
                self._end(CallResult(number, "FAILED", text, unheard=True))
            elif self._clock.now >= pending.again_s and pending.is_void():
                pending.again_s = FOREVER_S
            elif self._clock.now >= pending.again_s:
                self._ask_again(number, pending)
        self._find_due()

    def _find_due(self) -> None:
        dues_s = (min(each.deadline_s, each.again_s) for each in self._pending.values())
        self._due_s = min(dues_s, default=FOREVER_S)

    def _ask_again(self, number: str, pending: _Pending) -> None:
        """Repeat a call that may be lost; make one that was refused anew, of who is there now."""
        assert pending.call is not None, "our own supervisord does not say 'not yet'"
        address = pending.address
        pending.again_s = self._again_s
        if pending.is_refused:
            del self._pending[number]
            again = self.new_id()
            pending.call = replace(
                pending.call,
                call_id=again,
                agent_boot=address.incarnation,
                heartbeat=_last_beat(address),
            )
            pending.is_refused = False
            self._pending[again] = pending
        self._send(address, pending.call)

    # --- what we are asked -----------------------------------------------------------------

    def accept(self, peer: Address, call: Call, obeys: Vote | None) -> bool:
        """Accept a call of a peer, or answer why not; return whether it is to be done now.

        The result of an accepted call is given to `done`.

        Args:
            obeys: the mastership that is obeyed here, None without one.
        """
        if call.call_id in self._answers or call.call_id in self._callers:
            known = self._answers.get(call.call_id)
            if known is not None:
                self._send_result(peer.name, known)
            return False
        why_not = self._why_not(peer, call, obeys)
        if call.verb not in READS:
            self._remember(call.call_id, None)
        self._callers[call.call_id] = peer.name
        if why_not:
            text = f"{self._local.name} rejected the command: {why_not}"
            self.done(CallResult(call.call_id, "FAILED", text, not_yet=True))
            return False
        self._outbox.note(
            "command received",
            ("by", peer.name),
            ("action", call.verb),
            ("process", call.namespec or None),
            ("id", call.call_id),
            level="debug" if call.verb in READS else "info",
        )
        return True

    def done(self, answer: CallResult) -> None:
        """The local supervisord has taken or refused something, for us or for a peer."""
        caller = self._callers.pop(answer.call_id, None)
        if caller is None:
            self._end(answer)
            return
        if answer.call_id in self._answers:
            self._remember(answer.call_id, answer)
        self._send_result(caller, answer)

    def _send_result(self, caller: str, answer: CallResult) -> None:
        """Send a result in parts that each fit in one message, the last part first."""
        if len(answer.result) > RESULT_LENGTH_MAX:
            text = (
                "the response is too large to send between hosts. Hint: run the command on "
                f"{self._local.name}"
            )
            answer = CallResult(answer.call_id, "FAILED", text)
        length = len(answer.result)
        for after in range(0, length or 1, PART_LENGTH):
            before = max(0, length - after - PART_LENGTH)
            part = answer.result[before : length - after]
            self._outbox.emit(
                SendCallResult(caller, replace(answer, result=part, before=before, after=after))
            )

    def _why_not(self, peer: Address, call: Call, obeys: Vote | None) -> str:
        if peer.state is not AddressState.RUNNING:
            return f"it does not see the sender, {peer.name}, as RUNNING"
        if call.agent_boot != self._incarnation:
            return "its agent has restarted since the command was sent"
        said_s = dict(self._beats).get(call.heartbeat)
        if said_s is None or self._clock.now > said_s + call.timeout_s:
            return "the command arrived after its deadline"
        if call.leader is not None and call.leader != obeys:
            known = (
                (f"its master is {obeys.address} (epoch {obeys.epoch})")
                if obeys
                else "it has no master"
            )
            return (
                f"the command came from {call.leader.address} as master of epoch "
                f"{call.leader.epoch}, but {known}"
            )
        return ""

    def _remember(self, number: str, answer: CallResult | None) -> None:
        self._answers[number] = answer
        if len(self._answers) > REMEMBERED_MAX:
            del self._answers[next(iter(self._answers))]

    def _end(self, answer: CallResult) -> None:
        pending = self._pending.pop(answer.call_id, None)
        if pending is None:
            return
        self.load -= self._waiting[pending.address] <= LOAD_PER_ADDRESS
        self._waiting[pending.address] -= 1
        if answer.fault and not pending.is_read:
            self._outbox.note(
                "command failed", ("id", answer.call_id), ("why", answer.text), level="warn"
            )
        pending.outcome(answer)


def _last_beat(address: Address) -> int:
    return address.heartbeat.number if address.heartbeat is not None else 0
