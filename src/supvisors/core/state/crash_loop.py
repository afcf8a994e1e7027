"""Detection of processes that crash again and again.

Supervisor restarts such a process for ever and shows it as RUNNING most of the time, so its state
alone does not reveal the problem. A crash is an exit with an unexpected status or a failed start.
The record of a process on an address is a tuple with the run times of its latest consecutive
crashes, in seconds. Only warnings depend on it.
"""

from __future__ import annotations

from typing import Final

from supvisors.domain.model import AGENT_GROUP, PRESENT_STATES, CauseCode, ProcessInfo, ProcessState

#: This many consecutive crashes are a crash loop.
LOOP_CRASHES: Final = 3
#: A crash after a longer run is not part of a loop.
SHORT_RUN_S: Final = 120.0
#: A process has to stay up for at least this long to end a crash loop.
RECOVERY_MIN_S: Final = 10.0
#: The program name and exit code of an agent that cannot start, such as while its port is in use.
#: That has a message of its own, and is over once the agent runs.
_AGENT_CANNOT_START: Final = (AGENT_GROUP, 3)

Crashes = tuple[float, ...]

_STOPPED_STATES: Final = frozenset(
    {ProcessState.STOPPING, ProcessState.STOPPED, ProcessState.FATAL, ProcessState.UNKNOWN}
)


def is_fresh_start(before: ProcessInfo | None, info: ProcessInfo) -> bool:
    """Return whether a process starts for a reason, such as a command, other than its last exit."""
    is_retry = before is not None and before.state is ProcessState.BACKOFF
    has_moved_here = bool(info.why.previous_address)
    is_restart = info.why.code in (CauseCode.NONE, CauseCode.RECOVERY) and not has_moved_here
    return info.state is ProcessState.STARTING and not is_retry and not is_restart


def after_change(crashes: Crashes, info: ProcessInfo) -> Crashes:
    """Return the run times of a process's consecutive crashes, updated for a state change."""
    if info.exit is not None and (info.name, info.exit.code) == _AGENT_CANNOT_START:
        return ()
    if info.state is ProcessState.BACKOFF:
        return (*crashes, _last_run_s(info))[-LOOP_CRASHES:]
    if info.state is not ProcessState.EXITED:
        return () if info.state in _STOPPED_STATES else crashes
    run_s = _last_run_s(info)
    if info.expected or run_s >= SHORT_RUN_S:
        return ()
    if len(crashes) == LOOP_CRASHES and run_s >= _recovery_s(crashes):
        return (run_s,)
    return (*crashes, run_s)[-LOOP_CRASHES:]


def after_snapshot(crashes: Crashes, info: ProcessInfo) -> Crashes:
    """Estimate the run times of a process's consecutive crashes from a snapshot.

    This is needed when state changes were missed, such as after an agent restart.

    A snapshot has only the last exit and the number of automatic restarts. If the last exit looks
    like a crash, the earlier ones are assumed to be the same.
    """
    if info.exit is None or not (info.state in PRESENT_STATES or info.again):
        return ()
    if info.state is ProcessState.EXITED:
        has_crashed = not info.expected
    else:
        has_crashed = info.state is ProcessState.BACKOFF or info.exit.code != 0
    if not has_crashed or _last_run_s(info) >= SHORT_RUN_S:
        return ()
    return max(crashes, (_last_run_s(info),) * min(info.restarts, LOOP_CRASHES), key=len)


def is_looping(crashes: Crashes, info: ProcessInfo, state_age_s: float) -> bool:
    """Return whether a process is in a crash loop, given how long it has been in its state."""
    if len(crashes) < LOOP_CRASHES or info.state in _STOPPED_STATES:
        return False
    uptime_s = info.timing.startsecs + state_age_s
    return info.state is not ProcessState.RUNNING or uptime_s < _recovery_s(crashes)


def _recovery_s(crashes: Crashes) -> float:
    # Twice the longest run between two crashes, so that the warning lasts until the next one.
    return min(max(RECOVERY_MIN_S, 2 * max(crashes[1:])), SHORT_RUN_S)


def _last_run_s(info: ProcessInfo) -> float:
    return (info.exit.run_time_ms or 0) / 1000 if info.exit is not None else 0.0
