"""Cores that break a rule of control on purpose, each its own.

Holds: one class for each; tests/sim/test_control.py says which rule it breaks.
Must not touch: the rules.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from supvisors.core import ClusterView, Core
from supvisors.core.inputs import CallResultReceived, Input, PeerSnapshot
from supvisors.core.messages import HostSets, Intent, PlanStatus
from supvisors.core.outputs import (
    AppendRecord,
    CompleteRequest,
    Output,
    PersistIntents,
    RunLocal,
    SendCall,
)


class Chatty(Core):
    """It responds twice."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        return [again for o in outputs for again in [o] * (1 + isinstance(o, CompleteRequest))]


class Taciturn(Core):
    """It does not respond."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [o for o in super().handle(now, input_) if not isinstance(o, CompleteRequest)]


class Endless(Core):
    """Nobody else is told that a plan is over."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [o for o in super().handle(now, input_) if not _is_end(o)]


class Impatient(Core):
    """It takes "not yet" for "no"."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        if isinstance(input_, CallResultReceived):
            input_ = replace(input_, answer=replace(input_.answer, not_yet=False))
        return super().handle(now, input_)


class Stubborn(Core):
    """It starts what an operator has stopped."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        _bend(self._orchestrator.intents, "is_held", lambda _name: False)


class Tireless(Core):
    """It restarts without a limit, and at once."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        budget = self._orchestrator._repair._limiter
        _bend(budget, "is_spent", lambda _name, _now: False)
        _bend(budget, "due_s", lambda _name, now: now)


class Hasty(Core):
    """A start is done when it is ordered."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        jobs = self._orchestrator._executor._jobs
        judge = jobs.advance

        def advance(plan: Any, job: Any) -> str | None:
            end: str | None = judge(plan, job)
            return "" if end is None and job.ordered and job.verb == "start" else end

        _bend(jobs, "advance", advance)


class Doubling(Core):
    """What it has started elsewhere it starts here too."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        calls = [o.call for o in outputs if isinstance(o, SendCall) and o.call.verb == "start"]
        return [
            *outputs,
            *(RunLocal(f"2-{c.call_id}", "start", c.namespec, "", c.cause) for c in calls),
        ]


class Tidy(Core):
    """It stops what no rule names."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        return [*outputs, RunLocal(f"tidy-{now}", "stop", "yard:gate", "", "tidying up")]


class Secretive(Core):
    """Nobody else hears of a wish."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [o for o in super().handle(now, input_) if not _is_wish(o)]

    def peer_list(self, address: str, had: HostSets | None = None) -> PeerSnapshot | None:
        told = super().peer_list(address, had)
        return replace(told, intents=()) if told is not None else None


class Forgetful(Core):
    """It keeps no wish over a restart."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [o for o in super().handle(now, input_) if not isinstance(o, PersistIntents)]


class Idle(Core):
    """It starts nothing by itself."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        _bend(self._orchestrator._deployment, "start", lambda *_args, **_options: True)


class Uneven(Core):
    """It gives no host the copy that it lacks."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        _bend(self._orchestrator.copies, "start_lacking", lambda *_args: None)


class Careless(Core):
    """It does not restart what has failed."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        _bend(self._orchestrator._repair, "_restart", lambda *_args: None)


class Discreet(Core):
    """It warns of nothing that does not run."""

    def view(self) -> ClusterView:
        return replace(super().view(), warnings=())


class Amnesiac(Core):
    """It goes on with no plan of the master before."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        _bend(self._orchestrator._executor, "take_over", lambda _plans: None)


class Tolerant(Core):
    """It resolves no conflict."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        _bend(self._orchestrator._repair, "conciliate", lambda *_args: 1)


def _bend(part: Any, name: str, instead: Any) -> None:
    assert hasattr(part, name), f"{part} has no {name} any more"
    setattr(part, name, instead)


def _is_end(output: Output) -> bool:
    return (
        isinstance(output, AppendRecord)
        and isinstance(output.record, PlanStatus)
        and output.record.over
    )


def _is_wish(output: Output) -> bool:
    return isinstance(output, AppendRecord) and isinstance(output.record, Intent)
