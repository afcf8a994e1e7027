"""Starts a stopped agent for a `supervisorctl start` that cannot succeed without it.

Ansible's `name: all` stops every line of `supervisorctl status`, and so the agent too. It later
starts them in alphabetical order, and gives up at the first failure.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from supervisor.states import RUNNING_STATES, ProcessStates

from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_of
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_programs.agent_program import agent_of

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor


class NeededAgent:
    """Starts the agent ahead of the script's own command, and lets that command succeed."""

    def __init__(self, guard: Guard) -> None:
        self._log = guard.log
        #: The agent that was started early, and its count of spawns after that.
        self._started: tuple[ProcessHooks, int] | None = None

    def start_for(self, supervisord: Supervisor, namespec: str) -> bool:
        """Start the agent if an operator has stopped it; return whether it was started."""
        agent = hooks_of(agent_of(supervisord))
        if agent is None or agent.process.state != ProcessStates.STOPPED or not agent.spawns:
            return False

        self._log("info", f"starting the agent, because the start of {namespec} needs it")
        agent.process.spawn()
        self._started = agent, agent.spawns
        return True

    def takes_start(self, hooks: ProcessHooks) -> bool:
        """Return whether a start command is the first for an agent that `start_for` has started."""
        if self._started != (hooks, hooks.spawns) or hooks.process.state not in RUNNING_STATES:
            return False
        self._started = None
        return True
