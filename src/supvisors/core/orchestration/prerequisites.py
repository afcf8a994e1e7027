"""The processes that have to run before another one may start by itself.

Must not touch: the steps of a plan, which heeds this by its order (`plan.py`).
Invariants: a process that an operator has stopped is not waited for, since the operator knows that
it lacks.
Tests: tests/core/orchestration/test_deployment.py, tests/core/orchestration/test_disabled.py.

Source: semantics, section 7: a required process that fails ends the start of what follows it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from supvisors.core.cluster.intent_scope import has_loaded
from supvisors.core.cluster.intents import Intents
from supvisors.core.state.process import Process
from supvisors.core.view import Awaited
from supvisors.model import ProcessState, StartingFailureStrategy

#: States of a process that was not started yet, as far as is known.
NEVER_RAN: Final = frozenset({ProcessState.STOPPED, ProcessState.UNKNOWN})


def awaited(process: Process, members: Iterable[Process], intents: Intents) -> Iterator[Process]:
    """Yield what is required, has an earlier rank and is not there.

    Args:
        members: the processes of its application.
    """
    for other in members:
        is_down = _needs(process, other) and not (other.alive or has_loaded(other, intents))
        if is_down and intents.wanted(other.namespec) != "stopped":
            yield other


def behind_disabled_loaders(due: Collection[Process], intents: Intents) -> set[Process]:
    """Return the processes of a start that follow a required loader which nobody may run."""
    loaders = [
        p for p in due if p.rule.wait_exit and not p.alive and intents.is_disabled(p.namespec)
    ]
    return {process for process in due if any(_needs(process, loader) for loader in loaders)}


def loaders_of(process: Process, members: Iterable[Process]) -> list[Process]:
    """Return the required loaders of earlier ranks in the application of a process."""
    return [other for other in members if other.rule.wait_exit and _needs(process, other)]


def _needs(process: Process, other: Process) -> bool:
    """Tell whether a failure of the other process ends the start before this one."""
    rule = other.rule
    is_before = 0 < rule.start_sequence < process.rule.start_sequence
    goes_on = rule.starting_failure_strategy is StartingFailureStrategy.CONTINUE
    return rule.required and is_before and not goes_on


def what_keeps(process: Process, members: Iterable[Process], intents: Intents) -> Awaited | None:
    """Return what keeps a process that never ran from its start, None where nothing does.

    Args:
        members: the processes of its application.
    """
    status = process.status
    is_lost = process.newest in process.forced
    has_run = status is None or status.state not in NEVER_RAN or is_lost
    if has_run or not process.managed or intents.is_held(process.namespec):
        return None
    first = next(awaited(process, members, intents), None)
    return Awaited(first.namespec, _state_of(first, intents)) if first is not None else None


def _state_of(process: Process, intents: Intents) -> str:
    if intents.is_disabled(process.namespec):
        return "disabled"
    return process.status.state.name if process.status is not None else "not known"
