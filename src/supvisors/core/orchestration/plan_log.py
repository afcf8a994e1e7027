"""The plans and decisions of the master, as every agent shows them.

Must not touch: how a plan goes on (`plan_executor.py`), why something was decided.
Invariants: only the word of the master that is obeyed is shown; the next master tells the plans of
the one before as its own, or they are gone; a decision ends when anything newer is heard.
Tests: tests/core/orchestration/test_plan_log.py, tests/sim/.

Source: semantics, sections 5 and 6.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from supvisors.core.messages import PlanStatus, StateOverride
from supvisors.core.orchestration.plan import Plan
from supvisors.core.outputs import AppendRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.model import ProcessInfo, ProcessState

#: How long the end of a plan may be ahead of what it did.
LATE_S: Final = 1.0
#: How long the starts of a master count that is voted for, and not heard.
OVERHEARD_S: Final = 15.0
#: Plans that are over and whose outcome is remembered, for those who wait for it.
ENDED_MAX: Final = 200
#: Of a step with more processes it is not told where they start: each word repeats the whole plan.
HOMES_MAX: Final = 64
#: Processes that a note names of a plan.
NAMES_MAX: Final = 5


class PlanLog:
    """The plans and overrides that this agent knows.

    Attributes:
        ended: the plans that are over, by id, the oldest first.
        left: as the master, what the one before has left to us.
    """

    def __init__(self, shared: Shared) -> None:
        self._clock = shared.clock
        self._local = shared.addresses.local
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._publisher, self._outbox = shared.publisher, shared.outbox
        self._master: tuple[str, str] | None = None
        self._shown: dict[str, PlanStatus] = {}
        self._decided: dict[str, StateOverride] = {}
        self._former: set[str] = set()
        self._late: dict[str, tuple[PlanStatus, float]] = {}
        self.ended: dict[str, PlanStatus] = {}
        self.left: tuple[PlanStatus, ...] = ()
        self._overheard: dict[str, PlanStatus] = {}
        self._has_obeyed = False
        #: when this agent first voted for a master, which it may never hear
        self._voted_s = math.inf
        #: by namespec, the plan for which a loader has done its work last
        self._loaded: dict[str, str] = {}

    @property
    def shown(self) -> tuple[PlanStatus, ...]:
        """The plans under way, by id."""
        return tuple(plan for _, plan in sorted(self._shown.items()))

    @property
    def of_others(self) -> tuple[PlanStatus, ...]:
        """What others have told and may be gone on with, for who was not there to hear it."""
        own = self._local.claims.plans
        return tuple(p for p in self.shown if p.rest is not None and p.plan_id not in own)

    def is_under_way(self, plan_id: str) -> bool:
        """Tell whether a plan has begun, and is not over."""
        return plan_id in self._shown

    def covers(self, namespec: str) -> bool:
        """Tell whether a plan under way concerns a process."""
        return any(namespec in plan.active or namespec in plan.waiting for plan in self.shown)

    def note_load(self, info: ProcessInfo) -> None:
        """A loader has ended well: its supervisord may forget that before the next master looks."""
        name = info.namespec
        for plan in self._shown.values():
            is_awaited = plan.rest is not None and name in plan.active and plan.verb == "start"
            if is_awaited and info.cause.startswith(plan.why):
                self._loaded[name] = plan.plan_id

    def has_loaded(self, plan_id: str, namespec: str) -> bool:
        """Tell whether a loader was heard to end well, after a plan had started it."""
        return self._loaded.get(namespec) == plan_id

    # --- as the master ---------------------------------------------------------------------

    def tell(self, plan: PlanStatus, hosts: Iterable[Address] = ()) -> None:
        """Tell everybody how far a plan has come.

        Args:
            hosts: of a plan that is over, the addresses that it concerned.
        """
        said = self._local.claims.plans
        if plan.over:
            heard = (
                (a.name, a.stream.boot, a.stream.seq)
                for a in sorted(hosts)
                if a is not self._local and a.stream.boot is not None
            )
            plan = replace(plan, heard=tuple(heard))
        if said.get(plan.plan_id) == plan:
            return
        _keep(said, plan)
        self._outbox.emit(AppendRecord(plan))
        self._show(plan)

    def tell_homes(self, plan: Plan) -> None:
        """Tell where starts were just ordered, so that the next master orders them nowhere else."""
        placed, plan.placed = plan.placed, {}
        told = self._local.claims.plans.get(plan.plan_id)
        if placed and told is not None and told.rest and len(told.active) <= HOMES_MAX:
            homes = tuple(sorted((dict(told.rest.homes) | placed).items()))
            self.tell(replace(told, rest=replace(told.rest, homes=homes)))

    def decide(self, process: Process, why: str) -> None:
        """Let a process that runs nowhere count as FATAL."""
        at_ns, address = process.newest_ns, process.newest
        after = address.name if address is not None else ""
        self._say(StateOverride(process.namespec, ProcessState.FATAL, why, max(0, at_ns), after))
        self._outbox.note(
            "process declared FATAL", ("process", process.namespec), ("why", why), level="warn"
        )

    def take_back(self, process: Process) -> None:
        """Something newer was heard of a process: no decision about it counts any more."""
        if process.namespec in self._local.claims.overrides:
            self._say(StateOverride(process.namespec, None))

    def _say(self, decided: StateOverride) -> None:
        _keep_decided(self._local, decided)
        self._outbox.emit(AppendRecord(decided))
        self._decide(decided)

    # --- as anybody ------------------------------------------------------------------------

    def hear(self, peer: Address, record: PlanStatus | StateOverride) -> None:
        """Take a record of a peer; it counts while that peer is obeyed."""
        is_obeyed = self._master == (peer.name, peer.incarnation)
        if isinstance(record, PlanStatus):
            _keep(peer.claims.plans, record)
            if record.is_left:
                return  # shown until the next master tells what becomes of it
            if is_obeyed and self._is_ahead(record):
                self._late[record.plan_id] = (record, self._clock.now + LATE_S)
            elif is_obeyed:
                self._show(record)
        else:
            _keep_decided(peer, record)
            if is_obeyed:
                self._decide(record)

    def flush(self) -> None:
        """Show the end of those plans whose last changes have come, or do not come."""
        for plan, due_s in list(self._late.values()):
            if self._clock.now >= due_s or not self._is_ahead(plan):
                self._show(plan)

    def _is_ahead(self, plan: PlanStatus) -> bool:
        """Tell whether a plan is over, and what it did has not been heard from its hosts.

        Each host has a stream of its own, and the master had heard them so far.
        """
        if not plan.over or plan.plan_id not in self._shown:
            return False
        for name, boot, seq in plan.heard:
            peer = self._addresses.peer(name)
            if peer is not None and peer.stream.boot == boot and peer.stream.seq < seq:
                return True
        return False

    def listed(
        self,
        peer: Address,
        plans: tuple[PlanStatus, ...],
        decided: tuple[StateOverride, ...],
        of_others: tuple[PlanStatus, ...] = (),
    ) -> None:
        """Take all that a peer says of its plans, in the place of what it said before.

        Args:
            of_others: what a master has told it; that counts for who has not heard any yet.
        """
        for plan in () if self._has_obeyed else of_others:
            known = self._overheard.get(plan.plan_id)
            if known is None or _steps_left(plan) < _steps_left(known):
                self._overheard[plan.plan_id] = plan
        peer.claims.plans = {plan.plan_id: plan for plan in plans}
        peer.claims.overrides = {each.namespec: each for each in decided}
        if self._master == (peer.name, peer.incarnation):
            self._show_all(peer)

    @property
    def due_s(self) -> float | None:
        """When `flush` is wanted, None for never."""
        return min((due_s for _, due_s in self._late.values()), default=None)

    def heed(self, master: Address | None, incarnation: str) -> None:
        """Show what the master says, whoever it is now.

        Args:
            incarnation: identity of the agent of `master`.
        """
        obeyed = (master.name, incarnation) if master is not None else None
        if obeyed == self._master:
            return
        self._master = obeyed
        if master is self._local and master is not None:
            self._succeed()
            # what was decided about a process still holds
            master.claims.overrides = dict(self._decided)
            for decided in self._decided.values():
                self._outbox.emit(AppendRecord(decided))
            # who follows us again still knows what we decided when we led before
            for namespec in sorted(self._former - self._decided.keys()):
                self._outbox.emit(AppendRecord(StateOverride(namespec, None)))
            self._former.clear()
        if master is not None:
            self._voted_s = min(self._voted_s, self._clock.now)
            self._show_all(master)

    def _succeed(self) -> None:
        """Tell the plans of the master before as ours, so that all go on showing them."""
        for over, _ in list(self._late.values()):
            self._show(over)
        found = {name: plan for name, plan in self._overheard.items() if self._is_safe(plan)}
        found |= self._shown
        self.left = tuple(plan for _, plan in sorted(found.items()) if plan.rest is not None)
        self._local.claims.plans = {plan.plan_id: plan for plan in self.left}
        for plan in self.left:
            self._outbox.emit(AppendRecord(plan))

    def _is_safe(self, overheard: PlanStatus) -> bool:
        """Tell whether a plan may go on, which a master that was not heard here may have ended."""
        if math.isinf(self._voted_s):
            return True
        steps = overheard.rest.steps if overheard.rest is not None else ()
        is_recent = self._clock.now < self._voted_s + OVERHEARD_S
        return is_recent and all(step.verb == "start" for step in steps)

    def forget_local(self) -> None:
        """This agent leads no more: who follows it later shows none of its plans."""
        for plan in self._local.claims.plans.values():
            text = f"{self._local.name} stopped being the master while executing the command"
            over = replace(
                plan,
                waiting=(),
                active=(),
                over=True,
                fault="FAILED",
                text=text,
                rest=None,
                is_left=plan.rest is not None,
            )
            self._outbox.emit(AppendRecord(over))
        self._former |= self._local.claims.overrides.keys()
        self._local.claims.plans, self._local.claims.overrides = {}, {}
        if self._master is not None and self._master[0] == self._local.name:
            self._master = None  # it may lead anew, in another term, and then begins afresh

    def _show_all(self, master: Address) -> None:
        if master is self._local or master.stream.boot is not None:  # else it has told nothing yet
            self._has_obeyed = True
            self._overheard.clear()
        for plan in self.shown:
            if plan.plan_id not in master.claims.plans:
                del self._shown[plan.plan_id]
                self._publisher.plan(plan.application, None)
        for plan in master.claims.plans.values():
            self._show(plan)
        for namespec in sorted(self._decided.keys() - master.claims.overrides.keys()):
            self._decide(StateOverride(namespec, None))
        for decided in master.claims.overrides.values():
            self._decide(decided)

    def _show(self, plan: PlanStatus) -> None:
        self._late.pop(plan.plan_id, None)
        self._note(plan)
        if plan.over:
            self.ended[plan.plan_id] = plan
            if len(self.ended) > ENDED_MAX:
                del self.ended[next(iter(self.ended))]
            if self._shown.pop(plan.plan_id, None) is not None:
                self._publisher.plan(plan.application, None)
        else:
            self._shown[plan.plan_id] = plan
            self._publisher.plan(plan.application, plan)

    def _note(self, plan: PlanStatus) -> None:
        """Say that a plan begins or ends: every agent does, whoever carries it out."""
        if plan.over == (plan.plan_id not in self._shown):
            return
        before = self._shown.get(plan.plan_id, plan)
        names = ", ".join([*dict.fromkeys((*before.active, *before.waiting))][:NAMES_MAX])
        reason = "a plan begins"
        if plan.over:
            reason = "a plan has failed" if plan.fault else "a plan has ended"
        self._outbox.note(
            reason,
            ("who", plan.application or names),
            ("verb", plan.verb),
            ("why", plan.why),
            ("text", plan.text),
            level="debug",
        )

    def _decide(self, decided: StateOverride) -> None:
        if decided.state is None:
            self._decided.pop(decided.namespec, None)
        else:
            self._decided[decided.namespec] = decided
        process = self._processes.decide(decided)
        if process is not None:
            self._publisher.process(process)


def _steps_left(plan: PlanStatus) -> int:
    return len(plan.rest.steps) if plan.rest is not None else 0


def _keep(said: dict[str, PlanStatus], plan: PlanStatus) -> None:
    if plan.over:
        said.pop(plan.plan_id, None)
    else:
        said[plan.plan_id] = plan


def _keep_decided(address: Address, decided: StateOverride) -> None:
    if decided.state is None:
        address.claims.overrides.pop(decided.namespec, None)
    else:
        address.claims.overrides[decided.namespec] = decided
