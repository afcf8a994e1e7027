"""Applies the ends of runs that a host cannot report in its numbered records.

That needs both its supervisord and its agent. If only the agent works, its heartbeats list the
ends. If only supervisord works, its probe responses do, and the master's heartbeats repeat them.
An ended run never continues, so these reports may be late or repeated.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from supvisors.core.plausibility import are_plausible_reports
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import LostHostState, Process
from supvisors.domain.model import ProcessState
from supvisors.domain.runs import BY_CRASH_IN_STALL, CauseCode, Phase, ProcessCause, ProgramReport

_SHOWN_AS: Final = {
    Phase.COMPLETED: (ProcessState.EXITED, CauseCode.COMPLETED),
    Phase.CRASHED: (ProcessState.FATAL, CauseCode.CRASH),
    Phase.START_FAILED: (ProcessState.FATAL, CauseCode.CRASH),
    Phase.FENCED: (ProcessState.FATAL, CauseCode.SELF_FENCE),
    Phase.STOPPED_LOCALLY: (ProcessState.STOPPED, CauseCode.OPERATOR),
}


def apply_ended_runs(shared: Shared, ended: Iterable[tuple[str, ProgramReport]]) -> None:
    """Store the new ones among these reports of hosts, and show their processes as ended."""
    now_ns = shared.clock.wall_ns
    for name, report in ended:
        host = shared.addresses.get(name)
        process = shared.processes.find(report.namespec)
        if host is None or process is None or host not in process.infos or report.run is None:
            continue
        is_new = are_plausible_reports([report], now_ns) and shared.reports.end(host, report)
        if is_new and process.is_alive_at(host):
            state, cause = _SHOWN_AS.get(report.run.phase, (ProcessState.STOPPED, CauseCode.NONE))
            _show_ended(shared, host, process, state, ProcessCause(cause, report.run.error))


def apply_crashes(shared: Shared, host: Address, pids: Collection[int]) -> None:
    """Show processes as FATAL that have crashed under a stalled supervisord.

    Their runs continue, because supervisord applies `autorestart` when it resumes. The next process
    has another PID, so a late heartbeat changes nothing.
    """
    if not pids:
        return

    for process in shared.processes.known_to(host):
        info = process.infos[host]
        if info.pid in pids and info.state in (ProcessState.STARTING, ProcessState.RUNNING):
            _show_ended(shared, host, process, ProcessState.FATAL, BY_CRASH_IN_STALL)


def _show_ended(
    shared: Shared, host: Address, process: Process, state: ProcessState, cause: ProcessCause
) -> None:
    now_ns = shared.clock.wall_ns
    shown = LostHostState(state, now_ns, now_ns, cause.text, is_declared=False, cause=cause.code)
    shared.processes.presume_ended(host, process, shown)
    shared.publisher.presumed_end(process, host)
    shared.publisher.processes([process])
    shared.publisher.loading(host)
