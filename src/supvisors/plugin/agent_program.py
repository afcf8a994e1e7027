"""The agent as a program of supervisord: its process, its watchdog, its refusal.

Invariants: the agent is started again after it hangs or dies, however often, and not after it
refused the configuration; an operator's stop and start are done as ordered.
"""

from __future__ import annotations

import copy
import functools
import os
import signal
import time
from collections.abc import Callable
from typing import Any

from supervisor import events
from supervisor.process import ProcessStates
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import getProcessStateDescription

from supvisors.plugin.config_hook import PATHS, TAP_VARIABLE
from supvisors.plugin.guard import Guard
from supvisors.plugin.http_program import is_http_server
from supvisors.plugin.own_program import STEADY_S, OwnProgram
from supvisors.plugin.tap.process_hooks import spawn_error_of

#: TICK_5 events in a row without a beat of the agent after which it is replaced. Ticks are
#: counted, not seconds: a pause of supervisord itself yields one tick, and by then its
#: sockets were read.
SILENT_TICKS_MAX = 3
#: So many more it has for its first word: a host that starts everything at once is slow.
FIRST_WORD_TICKS = 9
#: States of a program that runs, or that Supervisor starts again without being asked.
COMING_BACK = (
    ProcessStates.STARTING,
    ProcessStates.RUNNING,
    ProcessStates.BACKOFF,
    ProcessStates.EXITED,
)


class AgentProgram(OwnProgram):
    """The agent's process in one supervisord."""

    def __init__(self, guard: Guard) -> None:
        super().__init__(guard, "the agent", is_agent)
        self._silent_ticks = 0

    def subscribe(self, supervisord: Any) -> None:
        super().subscribe(supervisord)
        self._silent_ticks = 0
        events.subscribe(events.Tick5Event, self._guard.wrap(self._on_tick, None))

    def pid(self) -> int:
        """Process id of the agent, 0 when it does not run."""
        process = self.process()
        return process.pid if process is not None else 0

    def uid(self) -> int:
        """User that the agent runs as."""
        return user_of(self.process())

    def heartbeat(self) -> None:
        """The agent has said something."""
        self._silent_ticks = 0

    def why_absent(self) -> str:
        """Return one line that tells why no agent answers, and what to do."""
        if self.refusal:
            return self.refusal
        if self.wait_reason:
            return f"the agent cannot start yet (retrying automatically): {self.wait_reason}"
        process = self.process()
        if process is None:
            return (
                "supervisord has no program named supvisors, which runs the agent. Hint: run "
                "'supervisorctl update' to add it"
            )
        if process.state == ProcessStates.BACKOFF and self.deaths > 1:
            return (
                f"the agent does not answer because it has exited {self.deaths} times in a row "
                "(retrying automatically). Hint: run 'supervisorctl tail supvisors' to see why"
            )
        state = getProcessStateDescription(process.state)
        hint = "run 'supervisorctl start supvisors'"
        if process.state in COMING_BACK:
            hint = "try again in a few seconds"
        return f"the agent does not answer, and its process is {state}. Hint: {hint}, " + (
            "or check its log with 'supervisorctl tail supvisors'"
        )

    def fate(self) -> tuple[str, str]:
        """Return for peers that do not hear the agent what became of it, and why.

        It is `runs`, `stopped` by an operator, `refused` its options, or `dies` again and again.
        """
        if self.refusal:
            return "refused", self.refusal
        process = self.process()
        if process is None or process.state in (ProcessStates.STOPPED, ProcessStates.STOPPING):
            return "stopped", ""
        if self.wait_reason:
            return "dies", self.wait_reason
        is_steady = time.monotonic() >= self._born_s + STEADY_S
        if not process.pid or (self.deaths > 1 and not is_steady):
            return "dies", spawn_error_of(process)
        return "runs", ""

    def _on_state(self, event: Any) -> None:
        super()._on_state(event)
        if event.process.state == ProcessStates.STARTING and is_agent(event.process):
            self._silent_ticks = -FIRST_WORD_TICKS

    def _on_tick(self, _event: Any) -> None:
        process = self.process()
        # STARTING may last: a user may have written any `startsecs`
        if process is None or process.state not in (ProcessStates.STARTING, ProcessStates.RUNNING):
            return
        self._silent_ticks += 1
        if self._silent_ticks <= SILENT_TICKS_MAX:
            return
        self._silent_ticks = 0
        self._guard.say(
            "warn",
            f"the agent (pid {process.pid}) has not responded for {SILENT_TICKS_MAX * 5} s, so it "
            "is killed and restarted",
        )
        os.kill(process.pid, signal.SIGKILL)


def agent_of(supervisord: Any) -> Any:
    """Return the agent's `Subprocess`, None when the configuration has none."""
    for group in supervisord.process_groups.values():
        for process in group.processes.values():
            if is_agent(process):
                return process
    return None


def user_of(process: Any) -> int:
    """Return the user that a process runs as, supervisord's own for None."""
    uid = process.config.uid if process is not None else None
    return os.getuid() if uid is None else int(uid)


def is_agent(process: Any) -> bool:
    """Tell whether a process was given this tap's address."""
    environment = process.config.environment
    return bool(environment) and environment.get(TAP_VARIABLE) == PATHS.tap


def is_ours(process: Any) -> bool:
    """Tell whether a process is the agent or the door."""
    return is_agent(process) or is_http_server(process)


def leave_agent_out_of_stop_all(guard: Guard) -> None:
    """Make `stopAllProcesses` spare agent and door, so that they tell every STOPPED.

    Supervisor would stop it with the rest, and its clients would hear nothing of the end of
    the others. `supervisorctl stop supvisors` stops it, and it stays stopped.
    """
    interface = SupervisorNamespaceRPCInterface
    original: Callable[..., Any] = interface.stopAllProcesses
    if hasattr(original, "supvisors"):
        return

    def without_agent(rpc: Any) -> Any:
        spared = copy.copy(rpc)
        spared._getAllProcesses = lambda lexical=False: [
            pair for pair in rpc._getAllProcesses(lexical) if not is_ours(pair[1])
        ]
        return spared

    spare = guard.wrap(without_agent, None)

    @functools.wraps(original)  # Supervisor shows the doc string to its users
    def stopAllProcesses(self: Any, wait: bool = True) -> Any:  # noqa: N802
        return original(spare(self) or self, wait)

    stopAllProcesses.supvisors = True  # type: ignore[attr-defined]
    interface.stopAllProcesses = stopAllProcesses
