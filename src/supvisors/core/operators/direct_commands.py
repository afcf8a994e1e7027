"""Commands that need no master: a process is started here, or stopped wherever it runs.

Must not touch: how a command reaches a host (`peer_rpc.py`), whether a process should run.
Invariants: every order has one response. It comes when supervisord has taken it, or, with `wait`,
when the process has come to its end, or when `LIMIT_S` is over.
Tests: tests/core/operators/test_direct_commands.py, tests/live/test_orders.py.

Source: semantics, section 4: stops and local starts act directly, without the master.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from supvisors.core.cluster.intent_scope import lift_at, reach, stopped
from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.inputs import DirectCommand
from supvisors.core.messages import CallResult, Intent
from supvisors.core.operators.forwarding import LIMIT_S, RequestForwarder, author
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.outputs import CompleteRequest
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process, date_ns
from supvisors.model import PRESENT_STATES, AddressState, ProcessInfo, ProcessState


@dataclass(slots=True)
class _Part:
    """One process on one address, as part of an order.

    Attributes:
        since_ns: date of what the address said of it last before.
        answer: what supervisord said, None before it did.
        end: how it ended, '' for well, None before it did: what comes after does not count.
        waits: it has ended by itself, and can be stopped when its supervisord has started it again.
        was_stopping: it was seen STOPPING since the order.
    """

    process: Process
    address: Address
    since_ns: int
    answer: CallResult | None = None
    end: str | None = None
    waits: bool = False
    was_stopping: bool = False


@dataclass(slots=True)
class _Pending:
    """An order that has no response yet.

    Attributes:
        cause: what the hosts are told of it.
        kept: what the master said of the wish that goes with it, None before it did.
    """

    order: DirectCommand
    parts: tuple[_Part, ...]
    deadline_s: float
    cause: str
    kept: CallResult | None = None

    def outcome(self) -> CompleteRequest | None:
        """Return the response to the order, None while there is none."""
        if self.kept is None or any(part.answer is None for part in self.parts):
            return None
        if faults := list(self._faults()):
            text = "; ".join(dict.fromkeys(answer.text for answer in faults))
            return CompleteRequest(self.order.request, faults[0].fault, text)
        ends = [part.end for part in self.parts] if self.order.wait else []
        if None in ends:
            return None
        return _response(self.order, self.kept, "; ".join(filter(None, ends)))

    def _faults(self) -> Iterator[CallResult]:
        for part in self.parts:
            answer = part.answer
            if answer is not None and answer.fault and not _is_done_anyway(self.order, part):
                yield answer


class DirectCommands:
    """The orders of operators at one agent.

    Attributes:
        due_s: when `respond` is wanted, None for never.
    """

    def __init__(
        self,
        shared: Shared,
        calls: PeerCalls,
        intents: Intents,
        plans: PlanLog,
        forwarder: RequestForwarder,
    ) -> None:
        self._clock = shared.clock
        self._intents = intents
        self._plans = plans
        self._forwarder = forwarder
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._processes = shared.processes
        self._calls = calls
        self._outbox = shared.outbox
        self._pending: list[_Pending] = []

    @property
    def due_s(self) -> float | None:
        return min((pending.deadline_s for pending in self._pending), default=None)

    def take(self, order: DirectCommand) -> None:
        """Order it where it belongs, and keep what is wanted by it."""
        refused = self._intents.why_no_start(order.namespecs)
        if refused and order.verb == "start":
            self._outbox.emit(CompleteRequest(order.request, "FAILED", refused))
            return
        parts = tuple(part for name in order.namespecs for part in self._parts(order, name))
        starting = [name for name in order.namespecs if self._plans.covers(name)]
        if not parts and not starting and not any(map(self._may_start, order.namespecs)):
            text = (
                f"{', '.join(order.namespecs)} is not running on any host: there is nothing to stop"
            )
            self._outbox.emit(CompleteRequest(order.request, "NOT_RUNNING", text))
            return
        names = ", ".join(order.namespecs)
        cause = f"operator {author(self._local, order)}: {order.verb} {names}"
        pending = _Pending(order, parts, self._clock.now + LIMIT_S, cause)
        self._pending.append(pending)
        written = self._want(order, cause)
        self._forwarder.spread(written, partial(setattr, pending, "kept"))
        for part in parts:
            if not part.waits:
                self._ask(pending, part)

    def _ask(self, pending: _Pending, part: _Part) -> None:
        order, where, name = pending.order, part.address, part.process.namespec
        taker = partial(setattr, part, "answer")
        self._calls.ask(where, order.verb, name, order.argument, taker, cause=pending.cause)

    def _stop_when_back(self, pending: _Pending, part: _Part) -> None:
        """Stop what its supervisord has started again: it refuses to stop what is not running."""
        info = part.process.infos.get(part.address)
        if info is None or (info.state not in PRESENT_STATES and not info.again):
            part.waits, part.answer = False, CallResult("")
        elif not info.again or not self._is_here(part.address):  # who is gone is told as ever
            part.waits = False
            self._ask(pending, part)

    def _may_start(self, name: str) -> bool:
        """Tell whether a rule may start what is down, so that a stop has something to say."""
        process = self._processes.find(name)
        return process is not None and process.managed and not self._intents.is_held(name)

    def _want(self, order: DirectCommand, cause: str) -> tuple[Intent, ...]:
        """Write what an operator wants by an order (semantics, section 4).

        What no rule names is neither started nor held back by us, so that it has no register but
        of its extra arguments.
        """
        found = [self._processes.find(name) for name in order.namespecs]
        known = [process for process in found if process is not None]
        managed = [process for process in known if process.managed]
        if order.verb == "start":
            here = (self._local, self._intents, cause, self._clock.wall_ns)
            written = tuple(each for process in managed for each in lift_at(process, *here))
            known = [process for process in known if self._local not in process.alive]
        else:
            names = [name for process in managed for name in stopped(process, self._addresses)]
            written = self._intents.write("process", names, "stopped", cause, self._clock.wall_ns)
        run = [process.namespec for process in known]
        return written + self._intents.run_with(run, order.argument, cause, self._clock.wall_ns)

    def _parts(self, order: DirectCommand, name: str) -> Iterator[_Part]:
        process = self._processes.find(name)
        if process is None:  # removed since the caller looked
            return
        starts = order.verb == "start"
        near = reach(process, self._addresses)
        stopping = [address for address in process.present if near is None or address in near]
        for address in [self._local] if starts else stopping:
            yield _Part(process, address, date_ns(process.infos.get(address)))
        for address, info in process.infos.items():
            if not starts and info.again and self._is_here(address):
                yield _Part(process, address, info.event_ns, waits=True)

    def _is_here(self, address: Address) -> bool:
        return address.state is AddressState.RUNNING

    def respond(self) -> None:
        """Respond to those that have come to their end, or have waited too long."""
        for pending in list(self._pending):
            for part in pending.parts:
                if part.waits:
                    self._stop_when_back(pending, part)
                if part.end is None and part.answer is not None:
                    part.end = _end_of(pending.order, part)
            response = pending.outcome()
            if response is None and self._clock.now >= pending.deadline_s:
                names = ", ".join(pending.order.namespecs)
                text = f"{names}: timed out after {LIMIT_S:.0f} s. Hint: check the process log"
                response = CompleteRequest(pending.order.request, "FAILED", text)
            if response is not None:
                self._pending.remove(pending)
                self._outbox.emit(response)


def _response(order: DirectCommand, kept: CallResult, failed: str) -> CompleteRequest:
    """Return the response to what is over, and to the wish that went with it."""
    if failed:
        return CompleteRequest(order.request, "ABNORMAL_TERMINATION", failed)
    if kept.fault:
        done = "the process was stopped" if order.verb == "stop" else "the process was started"
        text = (
            f"{done}, but the master did not confirm that it saved this as the state in which to "
            "keep the process: "
            f"{kept.text}"
        )
        return CompleteRequest(order.request, "FAILED", text)
    return CompleteRequest(order.request)


def _is_done_anyway(order: DirectCommand, part: _Part) -> bool:
    """Tell whether somebody else's stop came first."""
    assert part.answer is not None, "the caller has looked"
    info = part.process.infos.get(part.address)
    if order.verb != "stop" or part.answer.fault != "NOT_RUNNING" or info is None:
        return False
    ends = info.state is ProcessState.STOPPING or info.state not in PRESENT_STATES
    return ends and info.event_ns != part.since_ns


def _end_of(order: DirectCommand, part: _Part) -> str | None:
    """Return how a part ended, '' for well, None while it has not."""
    info = part.process.infos.get(part.address)
    if info is None:  # removed meanwhile: it runs no more
        return ""
    if order.verb == "stop":
        part.was_stopping |= info.state is ProcessState.STOPPING
        # the end itself may have gone unheard, and a list shows the next run
        is_next = part.was_stopping and info.state is not ProcessState.STOPPING
        return "" if is_next or info.state not in PRESENT_STATES else None
    if date_ns(info) == part.since_ns or not _is_over(info):
        return None
    return "" if _has_started(info) else f"{info.namespec} is {info.state.name}"


def _is_over(info: ProcessInfo) -> bool:
    """Tell whether a start has come to its end, well or not."""
    return info.state is ProcessState.RUNNING or info.state not in PRESENT_STATES


def _has_started(info: ProcessInfo) -> bool:
    exited_well = info.state is ProcessState.EXITED and info.expected
    return info.state is ProcessState.RUNNING or exited_well
