"""Records the last `TRANSITIONS_MAX` state changes of each process, oldest first.

Each change has a readable cause, which is built from the data that supervisord reports: who started
or stopped the process (`ProcessInfo.why`) and how it exited (`ExitFacts`).
"""

from __future__ import annotations

from typing import Final

from supvisors.core.clock import NS_PER_MS
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.domain.model import ExitFacts, ProcessState
from supvisors.domain.process_info import ProcessInfo, Transition

TRANSITIONS_MAX: Final = 8


def remember(
    process: Process, address: Address, before: ProcessInfo | None, info: ProcessInfo
) -> None:
    """Append a state change on one host, with its reason, to the process's recent history."""
    state_before = before.state if before is not None else None
    details = info.cause(process.rule.may_exit).details
    _add(
        process,
        Transition(info.event_ns, address.name, state_before, info.state, why(info), details),
    )


def remember_loss(process: Process, address: Address, before: ProcessState) -> None:
    """Append the loss of the host that a process ran on to the process's recent history.

    Args:
        before: the last state of the process on that host.
    """
    lost = process.forced[address]
    at_ns = lost.since_ns + address.ahead_ms * NS_PER_MS  # by the lost host's clock
    _add(process, Transition(at_ns, address.name, before, ProcessState.UNKNOWN, lost.why))


def _add(process: Process, change: Transition) -> None:
    process.history = (*process.history[-(TRANSITIONS_MAX - 1) :], change)


def why(info: ProcessInfo) -> str:
    """Return the reason for a process's state as readable text."""
    if info.state is ProcessState.EXITED:
        return describe_exit(info.exit) + (", Supervisor starts it again" if info.again else "")
    if info.state is ProcessState.BACKOFF:
        return f"it ended too early: {describe_exit(info.exit)}; Supervisor tries again"
    if info.state is ProcessState.FATAL:
        return f"Supervisor gave up: {describe_exit(info.exit)}"
    return info.why.text


def describe_exit(facts: ExitFacts | None) -> str:
    """Return how a run ended, such as "exit code 1 after 2.5 s"."""
    if facts is None:
        return "it ended"
    if facts.signal is not None:
        text = f"signal {facts.signal}"
    elif facts.code is not None:
        text = f"exit code {facts.code}"
    else:
        return facts.spawn_error or "it was not spawned"
    return text if facts.run_time_ms is None else f"{text} after {facts.run_time_ms / 1000:.1f} s"
