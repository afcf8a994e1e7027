"""Supervises the agent, which runs as a program of supervisord.

The agent is restarted whenever it hangs or dies, without a limit, unless it has rejected the
configuration. An operator can still stop and start it.
"""

from __future__ import annotations

import copy
import functools
import os
import signal
import time
from typing import TYPE_CHECKING

from supervisor import events
from supervisor.process import Subprocess
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import ProcessStates, getProcessStateDescription

from supvisors.plugin.config.config_hook import PATHS
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_programs.http_program import is_http_server
from supvisors.plugin.own_programs.own_program import STABLE_S, OwnProgram
from supvisors.supervision.run_directory import TAP_VARIABLE

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The agent is killed after this many consecutive TICK_5 events without a heartbeat. Counting ticks
#: instead of seconds tolerates a pause of supervisord itself: a pause produces only one tick, and
#: supervisord reads its sockets before that.
SILENT_TICKS_MAX = 3
#: Extra ticks allowed before the first heartbeat, because a host is slow while it starts all its
#: programs.
STARTUP_TICKS = 9
#: The states in which a program is running or will be restarted automatically.
RESTARTABLE_STATES = (
    ProcessStates.STARTING,
    ProcessStates.RUNNING,
    ProcessStates.BACKOFF,
    ProcessStates.EXITED,
)


class AgentProgram(OwnProgram):
    """The agent's process, with a watchdog that kills it if it stops responding."""

    def __init__(self, guard: Guard) -> None:
        super().__init__(guard, "the agent", is_agent)
        self._silent_ticks = 0

    def subscribe(self, supervisord: Supervisor) -> None:
        super().subscribe(supervisord)
        self._silent_ticks = 0
        events.subscribe(events.Tick5Event, self._guard.wrap(self._on_tick, None))

    def pid(self) -> int:
        """Return the agent's process ID, or 0 if it is not running."""
        process = self.process()
        return process.pid if process is not None else 0

    def uid(self) -> int:
        """Return the ID of the user that the agent runs as."""
        return user_of(self.process())

    def heartbeat(self) -> None:
        """Reset the watchdog. Call this for every message from the agent."""
        self._silent_ticks = 0

    def why_absent(self) -> str:
        """Return a one-line message that explains why the agent does not respond, with a hint."""
        if self.config_error:
            return self.config_error
        if self.wait_reason:
            return f"the agent cannot start yet (retrying automatically): {self.wait_reason}"

        process = self.process()
        if process is None:
            return (
                "supervisord has no program named supvisors, which runs the agent. Hint: run "
                "'supervisorctl update' to add it"
            )
        if process.state == ProcessStates.BACKOFF and self.exit_count > 1:
            return (
                f"the agent does not answer because it has exited {self.exit_count} times in a row "
                "(retrying automatically). Hint: run 'supervisorctl tail supvisors' to see why"
            )

        state = getProcessStateDescription(process.state)
        hint = "run 'supervisorctl start supvisors'"
        if process.state in RESTARTABLE_STATES:
            hint = "try again in a few seconds"
        return f"the agent does not answer, and its process is {state}. Hint: {hint}, " + (
            "or check its log with 'supervisorctl tail supvisors'"
        )

    def status_for_peers(self) -> tuple[str, str]:
        """Return the agent's status and its reason, for peers that cannot reach the agent.

        The status is `runs`, `stopped` (by an operator), `refused` (it rejected its configuration)
        or `dies` (it keeps exiting). The reason crosses the network unencrypted, so it is a fixed
        text: the error itself can quote the configuration.
        """
        if self.config_error:
            return "refused", "invalid configuration; 'supvisors check' on that host shows why"
        process = self.process()
        if process is None or process.state in (ProcessStates.STOPPED, ProcessStates.STOPPING):
            return "stopped", ""
        if self.wait_reason:
            return "dies", "a port, an address or a file is not available yet"
        is_steady = time.monotonic() >= self._started_s + STABLE_S
        if not process.pid or (self.exit_count > 1 and not is_steady):
            return "dies", "its process exits or cannot be spawned"
        return "runs", ""

    def _on_state(self, event: events.ProcessStateEvent) -> None:
        super()._on_state(event)
        if event.process.state == ProcessStates.STARTING and is_agent(event.process):
            self._silent_ticks = -STARTUP_TICKS

    def _on_tick(self, _event: events.Tick5Event) -> None:
        process = self.process()
        # STARTING is monitored too, because the user may have set a long `startsecs`.
        if process is None or process.state not in (ProcessStates.STARTING, ProcessStates.RUNNING):
            return
        self._silent_ticks += 1
        if self._silent_ticks <= SILENT_TICKS_MAX:
            return
        self._silent_ticks = 0
        self._guard.log(
            "warn",
            f"the agent (pid {process.pid}) has not responded for {SILENT_TICKS_MAX * 5} s, so it "
            "is killed and restarted",
        )
        os.kill(process.pid, signal.SIGKILL)


def agent_of(supervisord: Supervisor) -> Subprocess | None:
    """Return the agent's `Subprocess`, or None if the configuration has no agent."""
    for group in supervisord.process_groups.values():
        for process in group.processes.values():
            if is_agent(process):
                return process
    return None


def user_of(process: Subprocess | None) -> int:
    """Return the user ID of a process, or that of supervisord if `process` is None."""
    uid = process.config.uid if process is not None else None
    return os.getuid() if uid is None else uid


def is_agent(process: Subprocess) -> bool:
    """Return whether a process is the agent, recognised by our socket's path in its environment."""
    environment = process.config.environment
    return bool(environment) and environment.get(TAP_VARIABLE) == PATHS.tap


def is_own_program(process: Subprocess) -> bool:
    """Return whether a process is the agent or the HTTP server."""
    return is_agent(process) or is_http_server(process)


def leave_agent_out_of_stop_all(guard: Guard) -> None:
    """Make `stopAllProcesses` skip the agent and the HTTP server.

    Otherwise they would stop with the other programs, and their clients would miss the STOPPED
    events. `supervisorctl stop supvisors` still stops the agent.
    """
    interface = SupervisorNamespaceRPCInterface
    original = interface.stopAllProcesses
    if hasattr(original, "supvisors"):
        return

    def without_agent(rpc: SupervisorNamespaceRPCInterface) -> SupervisorNamespaceRPCInterface:
        spared = copy.copy(rpc)
        spared._getAllProcesses = lambda lexical=False: [
            pair for pair in rpc._getAllProcesses(lexical) if not is_own_program(pair[1])
        ]
        return spared

    spare = guard.wrap(without_agent, None)

    @functools.wraps(original)  # Supervisor shows the doc string to its users
    def stopAllProcesses(self: SupervisorNamespaceRPCInterface, wait: bool = True) -> object:  # noqa: N802
        return original(spare(self) or self, wait)

    stopAllProcesses.supvisors = True  # type: ignore[attr-defined]
    interface.stopAllProcesses = stopAllProcesses
