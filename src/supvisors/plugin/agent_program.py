"""The agent as a program of supervisord: its process, its watchdog, its refusal.

Must not touch: sockets; what a refusal means.
Invariants: the agent is started again after it hangs or dies, however often, and not after it
refused the configuration; an operator's stop and start are done as ordered.
Tests: tests/live/test_agent_program.py, tests/live/test_agent_returns.py.

Supervisor gives up on a program that dies `startretries` times within its `startsecs`. An agent
that is given up is missed until somebody notices, so its back-off is ours: it has an end, and
no last try. Its state is BACKOFF meanwhile, in which Supervisor can stop it.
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

from supvisors.plugin.config_hook import TAP_PATH, TAP_VARIABLE
from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.process_hooks import hooks_of
from supvisors.shared.plain_text import printable

#: TICK_5 events in a row without a beat of the agent after which it is replaced. Ticks are
#: counted, not seconds: a pause of supervisord itself yields one tick, and by then its
#: sockets were read.
SILENT_TICKS_MAX = 3
#: So many more it has for its first word: a host that starts everything at once is slow.
FIRST_WORD_TICKS = 9
#: An agent that dies is back at once, after its next death in this time, then twice as late
#: after each further one, up to the second.
BACKOFF_S = 0.1
BACKOFF_MAX_S = 10.0
#: After a life of this length, a death is the first one again.
STEADY_S = 10.0
#: States of a program that runs, or that Supervisor starts again without being asked.
COMING_BACK = (
    ProcessStates.STARTING,
    ProcessStates.RUNNING,
    ProcessStates.BACKOFF,
    ProcessStates.EXITED,
)


class AgentProgram:
    """The agent's process in one supervisord.

    Attributes:
        refusal: why the agent does not serve, in one line for the operator; '' when it does.
        deaths: how often it has died in a row.
    """

    def __init__(self, guard: Guard) -> None:
        self.refusal = ""
        self.deaths = 0
        self._born_s = self._due_s = 0.0  # on `time.monotonic`
        self._guard = guard
        self._supervisord: Any = None
        self._silent_ticks = 0

    def subscribe(self, supervisord: Any) -> None:
        """Watch the agent in a supervisord that starts or reloads."""
        self._supervisord = supervisord
        self.refusal, self._silent_ticks, self.deaths = "", 0, 0
        events.subscribe(events.Tick5Event, self._guard.wrap(self._on_tick, None))
        events.subscribe(events.ProcessStateEvent, self._guard.wrap(self._on_state, None))

    def process(self) -> Any:
        """Return the agent's `Subprocess`, None when the configuration has none."""
        return agent_of(self._supervisord)

    def pid(self) -> int:
        """Process id of the agent, 0 when it does not run."""
        process = self.process()
        return process.pid if process is not None else 0

    def uid(self) -> int:
        """User that the agent runs as."""
        return user_of(self.process())

    def beat(self) -> None:
        """The agent has said something."""
        self._silent_ticks = 0

    def serves(self) -> None:
        """The agent accepted its configuration."""
        self.refusal = ""

    def refuse(self, text: str) -> None:
        """Note why the agent does not serve, and say it in supervisord's log."""
        self.refusal = printable(text)  # supervisorctl shows it as it is
        self._guard.say("error", text)

    def why_absent(self) -> str:
        """Return one line that tells why no agent answers, and what to do."""
        if self.refusal:
            return self.refusal
        process = self.process()
        if process is None:
            return "there is no [program:supvisors]: run 'supervisorctl update'"
        state = getProcessStateDescription(process.state)
        cure = "run 'supervisorctl start supvisors'"
        if process.state in COMING_BACK:
            cure = "try again in some seconds"
        return f"the agent does not answer, its program is {state}: {cure}, " + (
            "or look at 'supervisorctl tail supvisors'"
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
        is_steady = time.monotonic() >= self._born_s + STEADY_S
        if not process.pid or (self.deaths > 1 and not is_steady):
            return "dies", process.spawnerr or ""
        return "runs", ""

    def admit_spawn(self, process: Any) -> bool:
        """Hold back automatic restarts of an agent that has died too often, or refused.

        One that refused its configuration goes FATAL, with the refusal where `supervisorctl
        status` shows it. One that died waits in BACKOFF until its time has come.
        """
        if not is_agent(process):
            return True
        if self.refusal:
            return self._may_spawn_refused(process)
        hooks = hooks_of(process)
        if hooks is None or not hooks.causes.by_itself or time.monotonic() >= self._due_s:
            return True
        process.change_state(ProcessStates.BACKOFF)  # nothing when it is in it
        return False

    def _may_spawn_refused(self, process: Any) -> bool:
        if process.state == ProcessStates.FATAL:  # an operator's start
            self.serves()
            return True
        process.spawnerr = self.refusal
        process.delay = process.backoff = 0
        process.system_stop = True
        process.laststart = process.laststart or time.time()
        process.change_state(ProcessStates.FATAL)
        return False

    def _on_state(self, event: Any) -> None:
        process = event.process
        if not is_agent(process):
            return
        match process.state:
            case ProcessStates.STARTING:
                self._born_s = time.monotonic()
                self._silent_ticks = -FIRST_WORD_TICKS
            case ProcessStates.STOPPED:  # by an operator, who may start it with a corrected file
                self.serves()
                self.deaths, self._due_s = 0, 0.0
            case ProcessStates.EXITED:
                self._died()
            case ProcessStates.BACKOFF:
                if event.from_state == ProcessStates.STARTING:
                    self._died()
                self._wait_in_backoff(process)

    def _died(self) -> None:
        """Count a death, and set the time before which the agent is not started by itself."""
        now = time.monotonic()
        if now >= self._born_s + STEADY_S:
            self.deaths = 0
        self.deaths += 1
        self._due_s = now + _backoff_s(self.deaths)

    def _wait_in_backoff(self, process: Any) -> None:
        """Take Supervisor's own count of tries back, so that there is no last one.

        Its `delay` only wakes the loop: `admit_spawn` holds the agent back.
        """
        process.backoff = min(0, process.config.startretries)
        if self.refusal:
            process.delay = 0  # nothing to wait for: the next turn makes it FATAL
            return
        wait_s = self._due_s - time.monotonic()
        process.delay = time.time() + max(0.0, wait_s)
        if wait_s > 0:
            why = process.spawnerr or "exited"
            process.spawnerr = f"{why}: {self.deaths} times in a row, so again in {wait_s:.1f} s"
            self._guard.say("warn", f"the agent: {process.spawnerr}")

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
            f"the agent (pid {process.pid}) has not answered for {SILENT_TICKS_MAX} ticks of 5 s: "
            "replacing it",
        )
        os.kill(process.pid, signal.SIGKILL)


def _backoff_s(deaths: int) -> float:
    """Return how long an agent that died `deaths` times in a row is kept from its next try."""
    if deaths < 2:
        return 0.0
    doublings = min(deaths - 2, 10)  # a power without an end would be slow one day
    return min(BACKOFF_S * 2.0**doublings, BACKOFF_MAX_S)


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
    return bool(environment) and environment.get(TAP_VARIABLE) == TAP_PATH


def leave_agent_out_of_stop_all(guard: Guard) -> None:
    """Make `stopAllProcesses` spare the agent, so that it tells every STOPPED.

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
            pair for pair in rpc._getAllProcesses(lexical) if not is_agent(pair[1])
        ]
        return spared

    spare = guard.wrap(without_agent, None)

    @functools.wraps(original)  # Supervisor shows the doc string to its users
    def stopAllProcesses(self: Any, wait: bool = True) -> Any:  # noqa: N802
        return original(spare(self) or self, wait)

    stopAllProcesses.supvisors = True  # type: ignore[attr-defined]
    interface.stopAllProcesses = stopAllProcesses
