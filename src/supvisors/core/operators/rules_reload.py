"""The rules file is read anew: all hosts have the new rules in force, or none has.

Must not touch: files, which the agent reads and holds; what rules mean.
Invariants: the master decides alone and once, after every RUNNING address has read rules of one
digest. The decision is a fact in beats: the new rules are in force somewhere. An agent that has
read rules for this reload and hears that takes them too. So neither a lost message nor the loss of
the master leaves anybody behind, nor does anybody go ahead.
Tests: tests/core/operators/test_rules_reload.py, tests/live/test_rules_reload.py.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.peer_rpc import Outcome, PeerCalls
from supvisors.core.inputs import RulesRead
from supvisors.core.messages import CallResult, Request, Vote
from supvisors.core.outputs import RunLocal
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.model import AddressState

#: How long a host may take to read its rules file, and how long to say that they are in force.
READ_S: Final = 4
APPLY_S: Final = 3
#: What is said in the place of a digest.
NO_FILE: Final = "no rules_file is set"
#: How long the agent that was asked waits for the master.
PATIENCE_S: Final = READ_S + APPLY_S + 1


@dataclass(slots=True)
class _Round:
    """A reload that the master leads.

    Attributes:
        number: its identity.
        asker: name of the address at which an operator asked for it.
        leader: the mastership that leads it.
        due_s: when who is missing is waited for no longer.
        missing: the addresses that have not answered yet.
        digests: of the rules that were read, by address.
        faults: why an address has read none.
        is_decided: the new rules are in force from now on.
    """

    number: str
    asker: str
    leader: Vote | None
    outcome: Outcome
    due_s: float
    missing: set[str]
    digests: dict[str, str] = field(default_factory=dict)
    faults: dict[str, str] = field(default_factory=dict)
    is_decided: bool = False


class RulesReload:
    """Reloads of the rules at one agent.

    Args:
        digest: of the rules that the agent begins with.
    """

    def __init__(
        self, shared: Shared, calls: PeerCalls, leadership: Leadership, digest: str
    ) -> None:
        self._clock = shared.clock
        self._addresses, self._local = shared.addresses, shared.addresses.local
        self._calls, self._leadership = calls, leadership
        self._publisher, self._outbox = shared.publisher, shared.outbox
        self._round: _Round | None = None
        self._held = ""
        self._digest = digest

    @property
    def due_s(self) -> float | None:
        """When `advance` is wanted, None for never."""
        return self._round.due_s if self._round is not None else None

    # --- everybody -------------------------------------------------------------------------

    def order(self, wanted: Request, master: Address, outcome: Outcome) -> None:
        """Pass an operator's wish on to the master."""
        if master is self._local:
            self._begin(self._calls.new_id(), wanted.by, outcome)
        else:
            taken = partial(_told, outcome, master.name)
            self._calls.ask(master, "request", "", "", taken, request=wanted, patience_s=PATIENCE_S)

    def lead(self, number: str, wanted: Request) -> None:
        """Lead a reload that a peer asks for; the answer comes when it is over."""
        self._begin(number, wanted.by, self._calls.done)

    def hold(self, number: str) -> None:
        """Take note for which reload the agent reads the rules file, and holds what is in it."""
        self._held = number

    def put_in_force(self, read: RulesRead) -> None:
        """Let the rules count that were read, and publish the statuses that change with them."""
        self._digest = read.digest
        self._publisher.reread(read.rules)
        for address in self._addresses:
            self._publisher.loading(address)
        self._outbox.note("new rules applied", ("digest", read.digest or None))

    def advance(self) -> None:
        """Take the rules that others have in force; tell an operator the outcome of a reload."""
        if self._held and any(self._has_decided(peer) for peer in self._addresses):
            self._apply()
        if self._round is not None:
            self._go_on(self._round)

    def _has_decided(self, peer: Address) -> bool:
        is_heard = peer.state is AddressState.RUNNING and peer.beat is not None
        return is_heard and peer.beat is not None and peer.beat.digests.reload == self._held

    def _apply(self) -> None:
        self._outbox.emit(RunLocal(self._calls.new_id(), "apply_rules", "", self._held))
        self._held = ""

    # --- the master ------------------------------------------------------------------------

    def _begin(self, number: str, by: str, outcome: Outcome) -> None:
        if self._round is not None:
            text = "another rules reload is in progress. Hint: try again"
            outcome(CallResult(number, "FAILED", text))
            return
        awake = [a for a in self._addresses if self._is_awake(a)]
        leader = self._leadership.obeys
        names = {address.name for address in awake}
        asker = by.partition("#")[0]
        this = _Round(number, asker, leader, outcome, self._clock.now + READ_S, names)
        self._round = this
        for address in awake:
            taken = partial(self._answered, this, address.name)
            self._calls.ask(address, "read_rules", "", number, taken, leader)

    def _is_awake(self, address: Address) -> bool:
        return address is self._local or address.state is AddressState.RUNNING

    def _answered(self, this: _Round, name: str, answer: CallResult) -> None:
        if name not in this.missing:  # too late
            return
        this.missing.remove(name)
        if answer.fault:
            this.faults[name] = answer.text
        else:
            this.digests[name] = answer.result

    def _go_on(self, this: _Round) -> None:
        if this.is_decided:
            behind = self._behind(this)
            if not behind or self._clock.now >= this.due_s:
                self._end(this, *_outcome(self._lines(this, behind), is_whole=not behind))
            return
        if this.missing and self._clock.now < this.due_s:
            return
        why_not = self._why_not(this)
        if why_not:
            self._end(this, "FAILED", f"the rules were not reloaded: {why_not}")
            return
        this.is_decided, this.due_s = True, self._clock.now + APPLY_S
        self._held = this.number
        self._apply()

    def _why_not(self, this: _Round) -> str:
        """Return why the new rules cannot be in force, '' when they can."""
        if self._leadership.obeys != this.leader or not self._leadership.leads:
            return f"{self._local.name} is no longer the master. Hint: try again"
        for name in this.missing:
            this.faults[name] = f"no response within {READ_S} s"
        this.missing.clear()
        names = [a.name for a in self._addresses if a.name in this.digests]
        said = [f"{name}: {why.rstrip('.')}" for name, why in sorted(this.faults.items())]
        if said:
            return "; ".join([*said, *(f"{name}: rules file is valid" for name in names)])
        asker = this.asker if this.asker in this.digests else self._local.name
        others = [name for name in names if this.digests[name] != this.digests[asker]]
        if not others:
            return ""
        verb = "has" if len(others) == 1 else "have"
        found = ", ".join(f"{name}: {self._about(this, name)}" for name in names)
        return (
            f"{', '.join(others)} {verb} a different rules file from {asker} (checksums: "
            f"{found}). Hint: make the files the same, then try again"
        )

    def _about(self, this: _Round, name: str) -> str:
        """Return which rules an address has read, and whether they are news."""
        digest = this.digests[name]
        address = self._addresses[name]
        as_before = " (unchanged)" if digest == self._in_force(address) else ""
        return f"{digest or NO_FILE}{as_before}"

    def _in_force(self, address: Address) -> str | None:
        if address is self._local:
            return self._digest
        return address.beat.digests.rules if address.beat is not None else None

    def _behind(self, this: _Round) -> list[str]:
        """Return who has read the new rules and does not say that it has them in force."""
        (digest,) = set(this.digests.values())
        asked = [a for a in self._addresses if a.name in this.digests]
        return [a.name for a in asked if self._in_force(a) != digest]

    def _lines(self, this: _Round, behind: list[str]) -> list[str]:
        """Return a line for each address."""
        lines = []
        for address in self._addresses:
            digest = this.digests.get(address.name)
            if digest is None:
                said = (
                    f"skipped because it is {address.state.name}; 'supvisors status' will warn if "
                    "it comes back with different rules"
                )
            elif address.name in behind:
                said = (
                    f"has not yet confirmed the new rules ({digest}). "
                    "Hint: check with 'supvisors status'"
                )
            else:
                said = f"applied ({digest or NO_FILE})"
            lines.append(f"{address.name}: {said}")
        return lines

    def _end(self, this: _Round, fault: str, text: str) -> None:
        self._round = None
        result = "" if fault else text
        this.outcome(CallResult(this.number, fault, text if fault else "", result))


def _told(outcome: Outcome, master: str, answer: CallResult) -> None:
    """Tell an operator what the master has answered, or that it has not."""
    if answer.unheard:
        text = (
            f"the master {master} did not respond within {PATIENCE_S} s. Hint: run 'supvisors "
            "status' to see whether the hosts use different rules, and try again if they do"
        )
        answer = replace(answer, text=text)
    outcome(answer)


def _outcome(lines: list[str], *, is_whole: bool) -> tuple[str, str]:
    """Return fault and text of a reload that was decided."""
    return ("", "\n".join(lines)) if is_whole else ("FAILED", "; ".join(lines))
