"""Applies the rules for manual starts to Supervisor's own start commands.

Every start by supervisorctl, by Supervisor's web page or by another plugin passes through
`startProcess`.
"""

from __future__ import annotations

import copy
import functools

from supervisor import rpcinterface
from supervisor.process import Subprocess
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import RUNNING_STATES

from supvisors.plugin.control.failover_start import FailoverStart
from supvisors.plugin.control.process_hooks import find_hooks, hooks_of
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.guard import Guard
from supvisors.plugin.rpc.forwarding import PendingCalls


def check_start_commands(guard: Guard, runs: RunControl, calls: PendingCalls) -> None:
    """Patch Supervisor's start commands to follow the cluster's rules.

    `startProcess` records the start, passes it to the master or rejects it with a reason.
    `start all` skips the programs that belong on other hosts.
    """
    interface = SupervisorNamespaceRPCInterface
    start_one = interface.startProcess
    start_all = interface.startAllProcesses
    if hasattr(start_one, "supvisors"):
        return
    find = guard.wrap(find_hooks, None)
    is_job_of_other_host = guard.wrap(runs.tracker.failover.is_job_of_other_host, False)
    is_skipped = guard.wrap(runs.is_skipped_by_start_all, False)
    is_placed_by_master = guard.wrap(runs.tracker.failover.is_placed_by_master, False)

    @functools.wraps(start_one)  # Supervisor shows the docstring to its users
    def startProcess(self: SupervisorNamespaceRPCInterface, name: str, wait: bool = True) -> object:  # noqa: N802
        hooks = find(self.supervisord, name)
        if hooks is None or hooks.is_started_by_agent:
            return start_one(self, name, wait)

        def start_here() -> object:
            with runs.starting(hooks):
                return start_one(self, name, wait)

        if is_placed_by_master(hooks.namespec):
            return FailoverStart(runs, calls, hooks, start_here, wait=bool(wait)).begin()
        return start_here()

    @functools.wraps(start_all)
    def startAllProcesses(self: SupervisorNamespaceRPCInterface, wait: bool = True) -> object:  # noqa: N802
        filtered = copy.copy(self)
        filtered._getAllProcesses = lambda lexical=False: [
            pair for pair in self._getAllProcesses(lexical) if not is_skipped(pair[1])
        ]
        return start_all(filtered, wait)

    def needs_start(process: Subprocess) -> bool:
        hooks = hooks_of(process)
        if hooks is not None and is_job_of_other_host(hooks.namespec):
            return False
        return process.get_state() not in RUNNING_STATES

    rpcinterface.isNotRunning = needs_start  # it selects the processes of a group
    startProcess.supvisors = True  # type: ignore[attr-defined]
    interface.startProcess = startProcess
    interface.startAllProcesses = startAllProcesses
