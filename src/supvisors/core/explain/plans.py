"""Groups the starts and stops in progress into plans, one for each command or event."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, Literal

from supvisors.core.explain import cause_texts, check_texts, status_texts, texts
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.records import Cause, CauseKind, Key
from supvisors.core.reconciler.model import (
    BEING_STOPPED,
    FAILURES,
    RETRIES,
    UNSETTLED,
    Cluster,
    Reason,
    SlotOutcome,
    State,
)
from supvisors.core.view import PlanStatus, replica_name
from supvisors.domain.runs import CauseCode

#: The history names at most this many processes of a plan.
NAMES_MAX: Final = 5

_LOCAL_STARTS: Final = frozenset({CauseKind.MANUAL_START, CauseKind.AUTOSTART})
#: The master has no part in these, unless it repeats a start that has failed or was interrupted.
_LOCAL_CAUSES: Final = _LOCAL_STARTS | {CauseKind.NONE, CauseKind.MANUAL_STOP}
_RESTARTS: Final = (CauseKind.AUTORESTART, CauseKind.CRASH)


@dataclass(slots=True, eq=False)
class _Plan:
    """The programs that are still starting or stopping because of one command or event.

    Attributes:
        application: the one that it starts or stops as a whole, otherwise ''.
        targets: that application, or else all processes that it has had.
        who: its name in the history; '' until its beginning has been logged.
        action: "start" or "stop", for the slot that changed last.
        failed: the first process that has failed.
        failure: why it did so.
        overridden_by: a later command that has taken slots from it.
        is_continued: another plan has taken over a slot that was still starting or stopping.
        is_in_update: it began with the failure of a program that an update is testing.
    """

    cause: Cause
    application: str
    slots: dict[Key, SlotOutcome] = field(default_factory=dict)
    targets: set[str] = field(default_factory=set)
    who: str = ""
    action: str = ""
    failed: str = ""
    failure: str = ""
    overridden_by: Cause | None = None
    is_continued: bool = False
    is_in_update: bool = False

    @property
    def why(self) -> str:
        # The host may be reverting the update, so that another release starts than has failed.
        if self.is_in_update:
            return f"restarted during a configuration update on {self.cause.address}"
        return cause_texts.describe(self.cause, self.application)


class Plans:
    """Groups starts and stops into plans, one per command or event, and logs their progress."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._plans: dict[tuple[Cause, str], _Plan] = {}
        self._plan_of: dict[Key, _Plan] = {}
        self._changed: dict[_Plan, None] = {}
        #: The slots that are being retried. Their attempts form no plans.
        self._retried: set[Key] = set()

    def update_slot(self, cluster: Cluster, outcome: SlotOutcome, *, is_ordered: bool) -> None:
        """Add a program to the plan that is starting or stopping it, or remove it when done.

        Args:
            is_ordered: its cause starts or stops the application as a whole.
        """
        slot = outcome.slot
        status = outcome.status
        previous = self.forget(slot.key)
        if previous is not None:
            _conclude(cluster, previous, outcome)
        self._log_retries(outcome)

        is_repeated = status.state is State.WAITING and status.cause.kind in _LOCAL_STARTS
        if status.state not in UNSETTLED or (
            status.cause.kind in _LOCAL_CAUSES and not is_repeated
        ):
            return
        # A follower can receive the end of a run before it regards the host as gone. A replica
        # cannot move, so no start follows until its host returns, which is another cause.
        is_stranded = slot.replica and status.reason is Reason.HOST_UNREACHABLE
        if is_stranded and status.cause.kind in (CauseKind.HOST_LOST, CauseKind.HOST_SHUT_DOWN):
            return

        key = status.cause, slot.namespec.partition(":")[0] if is_ordered else ""
        plan = self._plans.get(key)
        if plan is None:
            is_in_update = bool(slot.update) and status.cause.kind in _RESTARTS
            plan = self._plans[key] = _Plan(*key, is_in_update=is_in_update)
        if previous is not None and previous is not plan:
            previous.is_continued = True
        plan.slots[slot.key] = outcome
        plan.targets.add(plan.application or slot.namespec)
        plan.action = _action_of([outcome])
        self._plan_of[slot.key] = plan
        self._changed[plan] = None

    def _log_retries(self, outcome: SlotOutcome) -> None:
        slot = outcome.slot
        status = outcome.status
        name = replica_name(slot.namespec, slot.replica) if slot.replica else slot.namespec
        if status.reason in RETRIES and slot.key not in self._retried:
            self._retried.add(slot.key)
            facts = ("process", name), ("why", texts.last_failure(outcome))
            self._outbox.note("a program keeps failing", *facts, level="warn", code="retries_began")
        elif slot.key in self._retried and status.state not in (*UNSETTLED, *FAILURES):
            self._retried.remove(slot.key)
            if status.state is State.READY:
                self._outbox.note(
                    "a program has started after retries", ("process", name), code="retries_ended"
                )

    def forget(self, key: Key) -> _Plan | None:
        """Remove a program from its group of starts or stops (its plan), and return that plan."""
        plan = self._plan_of.pop(key, None)
        if plan is not None:
            del plan.slots[key]
            self._changed[plan] = None
        return plan

    def log(self) -> None:
        """Log the groups of starts or stops (plans) that began or ended since the last call."""
        for plan in sorted(self._changed, key=lambda each: bool(each.slots)):
            if not plan.slots:
                del self._plans[plan.cause, plan.application]
                self._log_end(plan)
            elif not plan.who:
                # A drain only waits for a scheduled job, and neither starts nor stops it.
                moved = (each for each in plan.slots.values() if not _is_awaited_job(each))
                names = sorted({each.slot.namespec for each in moved})
                if not names:
                    continue
                plan.who = plan.application or ", ".join(names[:NAMES_MAX])
                plan.action = _action_of(plan.slots.values())
                self._note("a plan begins", plan, code="plan_began")
        self._changed.clear()

    def _log_end(self, plan: _Plan) -> None:
        if not plan.who:
            return
        if plan.overridden_by is not None:
            self._note(
                "a plan was overridden",
                plan,
                cause_texts.describe(plan.overridden_by),
                code="plan_overridden",
            )
        elif plan.failure:
            # The other programs of a drain may be healthy.
            plan.who = plan.application or plan.failed
            self._note("a plan has failed", plan, plan.failure, code="plan_failed")
        elif not plan.is_continued:
            self._note("a plan has ended", plan, code="plan_ended")

    def _note(self, reason: str, plan: _Plan, text: str = "", *, code: str) -> None:
        published = cause_texts.process_cause(plan.cause)
        facts = (
            ("who", plan.who),
            ("verb", plan.action),
            ("why", plan.why),
            ("details", published.details or None),
            ("text", text),
        )
        origin = ("address", plan.cause.address), ("cause", published.code)
        command: tuple[tuple[str, str], ...] = ()
        if published.code is CauseCode.OPERATOR:
            command = cause_texts.command_facts(plan.cause, plan.targets)
        self._outbox.note(reason, *facts, level="debug", code=code, unlogged=origin + command)

    def statuses(
        self, describe_entry: Callable[[str], str], application: str = ""
    ) -> tuple[PlanStatus, ...]:
        """Return the starts and stops in progress, grouped by command or event, sorted by ID.

        Args:
            describe_entry: returns a phrase for the state of an entry of `requires`.
            application: the only one to consider, or '' for all.
        """
        plans = (each for each in self._plans.values() if application in ("", each.application))
        statuses = (_status(plan, describe_entry) for plan in plans)
        return tuple(sorted(statuses, key=lambda each: each.plan_id))


def _conclude(cluster: Cluster, plan: _Plan, outcome: SlotOutcome) -> None:
    """Record in a plan that one of its programs has failed, or that a later command overrode it."""
    status = outcome.status
    is_command = status.cause.request != "" and status.cause.request != plan.cause.request
    if is_command and status.cause > plan.cause and status.state is not State.DISABLED:
        plan.overridden_by = status.cause
    elif not plan.failure and (
        status.state in FAILURES
        or status.state is State.DISABLED
        or status.reason is Reason.NO_HOST_FITS
        or (status.state is State.READY and status.reason is Reason.REQUIREMENT)
        or (status.reason is Reason.HALTED and status.cause != plan.cause)
    ):
        plan.failed = outcome.slot.namespec
        plan.failure = f"{plan.failed}: {texts.explain(cluster, outcome)}"


def _action_of(outcomes: Iterable[SlotOutcome]) -> Literal["start", "stop"]:
    return "stop" if any(each.status.state in BEING_STOPPED for each in outcomes) else "start"


def _status(plan: _Plan, describe_entry: Callable[[str], str]) -> PlanStatus:
    cause = plan.cause
    parts = [cause.request] if cause.request else [cause.kind.value, cause.subject, cause.address]
    if plan.application != cause.subject:
        parts.append(plan.application)

    active = {each.slot.namespec for each in plan.slots.values() if _is_active(each)}
    waiting = {each.slot.namespec: each.slot.rule.start_sequence for each in plan.slots.values()}
    waits = tuple(dict.fromkeys(islice(_waits(plan, describe_entry), NAMES_MAX)))

    return PlanStatus(
        "/".join(filter(None, parts)),
        _action_of(plan.slots.values()),
        plan.application,
        tuple(sorted(waiting.keys() - active, key=lambda name: (waiting[name], name))),
        tuple(sorted(active)),
        "; ".join([plan.why, *waits]),
        cause.kind.value,
        cause.address,
        waits,
    )


def _waits(plan: _Plan, describe_entry: Callable[[str], str]) -> Iterator[str]:
    """Yield the checks, entries of `requires`, self-fencing and jobs that a plan waits for."""
    own = {each.slot.namespec for each in plan.slots.values()}
    for key in sorted(plan.slots):
        slot = plan.slots[key].slot
        status = plan.slots[key].status
        name = replica_name(slot.namespec, slot.replica) if slot.replica else slot.namespec

        # The line about a store that this plan starts makes one for each of its clients needless.
        if status.reason is Reason.REQUIREMENT and status.subject not in own:
            yield f"{name} requires {status.subject}, which {describe_entry(status.subject)}"
        elif status.reason is Reason.REQUIREMENT_MOVES and status.subject not in own:
            yield f"{name} requires {status.subject}, which moves first"
        elif status.reason is Reason.FENCING:
            yield f"waiting until the copy on {status.subject} is certainly suspended or stopped"
        elif _is_awaited_job(plan.slots[key]):
            hint = status_texts.STOP_JOB.format(subject=name, application=name.partition(":")[0])
            yield f"the scheduled job {name} is still running on {status.cause.address}; {hint}"
        elif status.state is State.STARTING and slot.run and check_texts.awaited_check(slot):
            reported = slot.reported(slot.run)
            check = (reported and reported.health_reason) or check_texts.readiness_check(slot.rule)
            yield f"{slot.run.address}: waiting for {slot.namespec} to become ready ({check})"


def _is_awaited_job(outcome: SlotOutcome) -> bool:
    return outcome.status.reason is Reason.RUNNING_JOB and bool(outcome.slot.rule.schedule)


def _is_active(outcome: SlotOutcome) -> bool:
    """Return whether a program is being started or stopped, as opposed to waiting for its turn."""
    state = outcome.status.state
    if state is State.STOPPING:
        return not any(run.is_active for run in outcome.slot.live_runs)
    return state in (State.STARTABLE, State.STARTING, State.RELOCATING)
