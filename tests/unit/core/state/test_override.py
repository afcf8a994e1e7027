"""A FATAL state that this agent has derived gives way to newer events."""

from __future__ import annotations

from supvisors.core.state.address import Address
from supvisors.core.state.process import Override, Process
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import CauseCode


def test_newer_process_event_immediately_replaces_a_fatal_state_set_by_the_master() -> None:
    alpha = Address("alpha", 0)
    process = Process("shop", "web")
    process.put(alpha, ProcessInfo("shop", "web", ProcessState.STOPPED, event_ns=5))
    process.decided = Override("no host fits", after_ns=5, cause=CauseCode.HOST_LOST)
    assert (process.body().state, *process.cause[:2]) == (
        ProcessState.FATAL,
        "host_lost",
        "no host fits",
    )
    process.put(alpha, ProcessInfo("shop", "web", ProcessState.EXITED, event_ns=6))
    assert (process.body().state, process.cause.code) == (ProcessState.EXITED, "completed")
