"""Detection of processes that crash again and again.

Supervisor restarts such a process for ever and shows it as RUNNING most of the time, so its state
alone does not reveal the problem. A crash is an exit with an unexpected status or a failed start.
Each copy of a process has a record of its crashes, which follows it if it moves because of a
failure. Only warnings depend on the record.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from supvisors.domain.model import AGENT_GROUP, PRESENT_STATES, CauseCode, ProcessState
from supvisors.domain.process_info import ProcessInfo

#: This many consecutive crashes are a crash loop.
LOOP_CRASHES: Final = 3
#: A crash after a longer run is not part of a loop.
SHORT_RUN_S: Final = 120.0
#: A process has to stay up for at least this long to end a crash loop.
RECOVERY_MIN_S: Final = 10.0
#: The program name and exit code of an agent that cannot start, such as while its port is in use.
#: That has a message of its own, and is over once the agent runs.
_AGENT_CANNOT_START: Final = (AGENT_GROUP, 3)

_STOPPED_STATES: Final = frozenset(
    {ProcessState.STOPPING, ProcessState.STOPPED, ProcessState.FATAL, ProcessState.UNKNOWN}
)


class Crashes(NamedTuple):
    """The consecutive crashes of one copy of a process.

    Attributes:
        runs_s: the run times before the latest crashes.
        host: where the latest crash happened.
        spans_hosts: an earlier crash happened on another host.
    """

    runs_s: tuple[float, ...] = ()
    host: str = ""
    spans_hosts: bool = False


NO_CRASHES: Final = Crashes()


def continued_host(before: ProcessInfo | None, info: ProcessInfo, host: str) -> str:
    """Return the host whose record a state change continues, or '' for a fresh start."""
    is_retry = before is not None and before.state is ProcessState.BACKOFF
    if info.state is not ProcessState.STARTING or is_retry:
        return host
    is_restart = info.why.code in (CauseCode.NONE, CauseCode.RECOVERY)
    return (info.why.previous_address or host) if is_restart else ""


def after_change(crashes: Crashes, info: ProcessInfo, host: str) -> Crashes:
    """Return a process's consecutive crashes, updated for a state change on a host."""
    if info.exit is not None and (info.name, info.exit.code) == _AGENT_CANNOT_START:
        return NO_CRASHES
    run_s = _last_run_s(info)
    if info.state is ProcessState.EXITED:
        if info.expected or run_s >= SHORT_RUN_S:
            return NO_CRASHES
        if len(crashes.runs_s) == LOOP_CRASHES and run_s >= _recovery_s(crashes):
            crashes = NO_CRASHES
    elif info.state is not ProcessState.BACKOFF:
        return NO_CRASHES if info.state in _STOPPED_STATES else crashes
    spans_hosts = crashes.spans_hosts or crashes.host not in ("", host)
    return Crashes((*crashes.runs_s, run_s)[-LOOP_CRASHES:], host, spans_hosts)


def after_snapshot(crashes: Crashes, info: ProcessInfo, host: str) -> Crashes:
    """Estimate the run times of a process's consecutive crashes from a snapshot.

    This is needed when state changes were missed, such as after an agent restart.

    A snapshot has only the last exit and the number of automatic restarts. If the last exit looks
    like a crash, the earlier ones are assumed to be the same.
    """
    if info.exit is None or not (info.state in PRESENT_STATES or info.again):
        return NO_CRASHES
    if (info.name, info.exit.code) == _AGENT_CANNOT_START:
        return NO_CRASHES
    if info.state is ProcessState.EXITED:
        has_crashed = not info.expected
    else:
        has_crashed = info.state is ProcessState.BACKOFF or info.exit.code != 0
    if not has_crashed or _last_run_s(info) >= SHORT_RUN_S:
        return NO_CRASHES
    runs_s = (_last_run_s(info),) * min(info.restarts, LOOP_CRASHES)
    return Crashes(runs_s, host) if len(runs_s) > len(crashes.runs_s) else crashes


def is_looping(crashes: Crashes, info: ProcessInfo, host: str, state_age_s: float) -> bool:
    """Return whether a process is in a crash loop, given how long it has been in its state."""
    if len(crashes.runs_s) < LOOP_CRASHES or info.state in _STOPPED_STATES:
        return False
    if crashes.host != host and not crashes.spans_hosts:
        return False  # it has left the only host on which it crashed
    uptime_s = info.timing.startsecs + state_age_s
    return info.state is not ProcessState.RUNNING or uptime_s < _recovery_s(crashes)


def _recovery_s(crashes: Crashes) -> float:
    # Twice the longest run between two crashes, so that the warning lasts until the next one.
    return min(max(RECOVERY_MIN_S, 2 * max(crashes.runs_s[1:])), SHORT_RUN_S)


def _last_run_s(info: ProcessInfo) -> float:
    return (info.exit.run_time_ms or 0) / 1000 if info.exit is not None else 0.0
