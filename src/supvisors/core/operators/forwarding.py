"""Forwards the requests of operators, waits for their outcomes, and serves the calls of peers.

Must not touch: whether a request is done (`core/orchestration/requests.py`).
Invariants: everything asked has one response; a request is forwarded once, and a caller that waits
is told how it ended, whichever master brought it to its end; a wish is kept here and at the master
before it is answered.
Tests: tests/core/operators/test_forwarding.py, tests/live/.

Source: semantics, section 4 (commands, stored intent).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from supvisors.core import refusals
from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.peer_rpc import CHECK_TIMEOUT_S, TIMEOUT_S, PeerCalls
from supvisors.core.inputs import DirectCommand, MasterRequest, RemoteQuery, RequestId, SetIntent
from supvisors.core.messages import Call, CallResult, Intent, Request
from supvisors.core.operators.rules_reload import RulesReload
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.outputs import CompleteRequest, RunLocal
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.model import AddressState, ExtraArgs

#: The words by which operators set registers.
_WORDS: Final[Mapping[tuple[str, str], str]] = {
    ("process", "auto"): "enable",
    ("process", "disabled"): "disable",
    ("address", "auto"): "undrain",
}
#: How long an operator who waits is kept waiting.
LIMIT_S: Final = 600.0
#: How long a plan may be unheard of, or without a master, until nobody seems to go on with it.
UNLED_S: Final = 15.0


def author(entry: Address, asked: DirectCommand | MasterRequest | SetIntent) -> str:
    """Return how causes name a request: its entry address, its identity there, its operator."""
    return f"{entry.name}#{asked.request}" + (f" ({asked.by})" if asked.by else "")


@dataclass(slots=True)
class _Waiting:
    """An operator who waits for a plan.

    Attributes:
        master: the address that took the request.
        unled_s: when nobody is expected to go on with it, None while a master does.
    """

    request: RequestId
    master: str
    deadline_s: float
    unled_s: float | None = None

    @property
    def due_s(self) -> float:
        return min(self.deadline_s, self.unled_s or self.deadline_s)


class RequestForwarder:
    """The requests of operators that need another agent than this one.

    Args:
        execute: takes a request as the master, or tells why not.
        master: returns the master that this agent obeys.
        reload: takes the requests about rules.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        plans: PlanLog,
        calls: PeerCalls,
        execute: Callable[[Request, str], CallResult],
        master: Callable[[], Address | None],
        reload: RulesReload,
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._intents = intents
        self._plans = plans
        self._calls = calls
        self._outbox = shared.outbox
        self._execute = execute
        self._master = master
        self._reload = reload
        self._waiting: dict[str, _Waiting] = {}

    @property
    def due_s(self) -> float | None:
        """When `respond` is wanted, None for never."""
        return min((waiting.due_s for waiting in self._waiting.values()), default=None)

    # --- for the master --------------------------------------------------------------------

    def forward(self, asked: MasterRequest) -> None:
        """Pass a request on to the master."""
        master = self._master()
        if master is None:
            text = "no master. Hint: run 'supvisors status' to see why, then try again"
            self._respond(asked.request, CallResult("", "FAILED", text))
            return
        wanted = replace(asked.wanted, by=author(self._local, asked))
        if wanted.verb == "reload_rules":
            self._reload.order(wanted, master, partial(self._respond, asked.request))
            return
        taken = partial(self._answered, asked, master.name, self._clock.now + LIMIT_S)
        if master is self._local:
            taken(self._execute(wanted, self._calls.new_id()))
        else:
            self._calls.ask(master, "request", "", "", taken, request=wanted)

    def _answered(
        self, asked: MasterRequest, master: str, deadline_s: float, answer: CallResult
    ) -> None:
        ends = asked.wanted.verb in ("restart", "shutdown")
        if answer.fault or not asked.wait or ends:
            self._respond(asked.request, answer)
            return
        self._waiting[answer.call_id] = _Waiting(asked.request, master, deadline_s)

    def respond(self) -> None:
        """Respond to those whose plan is over or is left undone, and to who waited too long."""
        for plan_id, waiting in list(self._waiting.items()):
            answer = self._outcome(plan_id, waiting)
            if answer is not None:
                del self._waiting[plan_id]
                self._respond(waiting.request, answer)

    def _outcome(self, plan_id: str, waiting: _Waiting) -> CallResult | None:
        over = self._plans.ended.get(plan_id)
        if over is not None:
            return CallResult(plan_id, over.fault, over.text)
        if self._master() is not None and self._plans.is_under_way(plan_id):
            waiting.unled_s = None
        elif waiting.unled_s is None:
            waiting.unled_s = self._clock.now + UNLED_S
        elif self._clock.now >= waiting.unled_s:
            text = (
                f"{waiting.master} stopped being the master while executing the command, and no "
                "other host took the command over. Hint: check 'supvisors status', and repeat the "
                "command if necessary"
            )
            return CallResult(plan_id, "FAILED", text)
        if self._clock.now >= waiting.deadline_s:
            text = (
                f"the command has not finished after {LIMIT_S:.0f} s and is still running: follow "
                "it with 'supvisors plans'"
            )
            return CallResult(plan_id, "FAILED", text)
        return None

    # --- registers -------------------------------------------------------------------------

    def set_intent(self, asked: SetIntent) -> None:
        """Write registers; answer when the master has them too."""
        word = _WORDS.get((asked.kind, asked.wanted), asked.wanted)
        why = f"operator {author(self._local, asked)}: {word}"
        written = self._intents.write(
            asked.kind, asked.names, asked.wanted, why, self._clock.wall_ns
        )
        self.spread(written, partial(self._respond, asked.request))

    def spread(self, written: tuple[Intent, ...], outcome: Callable[[CallResult], None]) -> None:
        """Have registers kept by the master before `outcome` is told."""
        master = self._master()
        if master is None or master is self._local or not written:
            outcome(CallResult(""))
            return
        self._calls.ask(master, "intend", "", "", outcome, intents=written)

    # --- queries ---------------------------------------------------------------------------

    def query(self, query: RemoteQuery) -> None:
        """Ask one address."""
        address = self._addresses[query.address]
        if address is not self._local and address.state is not AddressState.RUNNING:
            text = f"{address.name} is {address.state.name} and cannot be queried"
            self._respond(query.request, CallResult("", "FAILED", text))
            return
        taken = partial(self._respond, query.request)
        patience_s = CHECK_TIMEOUT_S if query.verb == "check" else TIMEOUT_S
        self._calls.ask(
            address, query.verb, query.namespec, query.argument, taken, patience_s=patience_s
        )

    # --- what others ask of us -------------------------------------------------------------

    def serve(self, call: Call) -> None:
        """Do a call of a peer that was accepted, or have the local supervisord do it."""
        match call.verb:
            case "start":
                self._start(call)
            case "intend":
                self._intents.confirm(call.intents, self._clock.wall_ns)
                self._calls.done(CallResult(call.call_id))
            case "request":
                self._take_request(call)
            case "read_rules":
                self._reload.hold(call.argument)
                self._run(call, call.argument)
            case _:
                self._run(call, call.argument)

    def _take_request(self, call: Call) -> None:
        assert call.request is not None, "the bus checks it"
        if self._master() is not self._local:
            text = f"{self._local.name} is not the master. Hint: try again"
            self._calls.done(CallResult(call.call_id, "FAILED", text, not_yet=True))
        elif call.request.verb == "reload_rules":
            self._reload.lead(call.call_id, call.request)
        else:
            self._calls.done(self._execute(call.request, call.call_id))

    def _start(self, call: Call) -> None:
        """Start a program with the arguments that were given here, where others may add none."""
        name, allowed = call.namespec, self._intents.allowed(call.namespec)
        argument = call.argument if allowed is ExtraArgs.ALL else self._intents.argument(name)
        if call.argument in ("", argument):
            self._run(call, argument)
        else:
            self._calls.done(
                CallResult(call.call_id, "FAILED", refusals.extra_arguments(name, allowed))
            )

    def _run(self, call: Call, argument: str) -> None:
        self._outbox.emit(
            RunLocal(call.call_id, call.verb, call.namespec, argument, call.cause, call.run)
        )

    def _respond(self, request: RequestId, answer: CallResult) -> None:
        self._outbox.emit(CompleteRequest(request, answer.fault, answer.text, answer.result))
