"""Applies the rules for manual starts to Supervisor's own start commands.

Every start by supervisorctl, by Supervisor's web page or by another plugin passes through
`startProcess`.
"""

from __future__ import annotations

import copy
import functools
from collections.abc import Callable
from typing import Any

from supervisor.rpcinterface import SupervisorNamespaceRPCInterface

from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.process_hooks import find_hooks
from supvisors.plugin.tap.run_control import RunControl


def check_start_commands(guard: Guard, runs: RunControl) -> None:
    """Patch Supervisor's start commands to follow the cluster's rules.

    `startProcess` records the start or rejects it with a reason. `start all` skips the programs
    that belong on other hosts.
    """
    interface = SupervisorNamespaceRPCInterface
    start_one: Callable[..., Any] = interface.startProcess
    start_all: Callable[..., Any] = interface.startAllProcesses
    if hasattr(start_one, "supvisors"):
        return
    find = guard.wrap(find_hooks, None)
    is_skipped = guard.wrap(runs.is_skipped_by_start_all, False)

    @functools.wraps(start_one)  # Supervisor shows the docstring to its users
    def startProcess(self: Any, name: Any, wait: bool = True) -> Any:  # noqa: N802
        hooks = find(self.supervisord, name)
        if hooks is None or hooks.is_started_by_agent:
            return start_one(self, name, wait)
        with runs.starting(hooks):
            return start_one(self, name, wait)

    @functools.wraps(start_all)
    def startAllProcesses(self: Any, wait: bool = True) -> Any:  # noqa: N802
        filtered = copy.copy(self)
        filtered._getAllProcesses = lambda lexical=False: [
            pair for pair in self._getAllProcesses(lexical) if not is_skipped(pair[1])
        ]
        return start_all(filtered, wait)

    startProcess.supvisors = True  # type: ignore[attr-defined]
    interface.startProcess = startProcess
    interface.startAllProcesses = startAllProcesses
