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
from supvisors.plugin.control.needed_agent import NeededAgent
from supvisors.plugin.control.process_hooks import find_hooks, hooks_of
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.guard import Guard
from supvisors.plugin.rpc.forwarding import PendingCalls


def check_start_commands(guard: Guard, runs: RunControl, calls: PendingCalls) -> None:
    """Patch Supervisor's start commands to follow the cluster's rules."""
    if hasattr(SupervisorNamespaceRPCInterface.startProcess, "supvisors"):
        return
    _check_single_starts(guard, runs, calls)
    _select_processes_to_start(guard, runs)


def _check_single_starts(guard: Guard, runs: RunControl, calls: PendingCalls) -> None:
    """Make `startProcess` record the start, pass it to the master or reject it with a reason."""
    interface = SupervisorNamespaceRPCInterface
    start_one = interface.startProcess
    policy = runs.tracker.failover
    find = guard.wrap(find_hooks, None)
    skips_unscheduled_job = guard.wrap(runs.skips_unscheduled_job, False)
    only_resumes_schedule = guard.wrap(policy.only_resumes_schedule, False)
    was_started_too_early = guard.wrap(policy.was_started_too_early, False)
    is_placed_by_master = guard.wrap(policy.is_placed_by_master, False)
    agent = NeededAgent(guard)

    @functools.wraps(start_one)  # Supervisor shows the docstring to its users
    def startProcess(self: SupervisorNamespaceRPCInterface, name: str, wait: bool = True) -> object:  # noqa: N802
        hooks = find(self.supervisord, name)
        if hooks is None or hooks.is_started_by_agent:
            return start_one(self, name, wait)
        if skips_unscheduled_job(hooks) or agent.takes_start(hooks):
            return True

        def start_here() -> object:
            with runs.starting(hooks):
                return start_one(self, name, wait)

        def start_agent() -> bool:
            return agent.start_for(self.supervisord, hooks.namespec)

        start = FailoverStart(runs, calls, hooks, start_here, start_agent, wait=bool(wait))
        if only_resumes_schedule(hooks.namespec):
            return start.resume_schedule()
        if was_started_too_early(hooks.namespec):
            return start.restart(self.stopProcess(name, True))
        if is_placed_by_master(hooks.namespec):
            return start.begin()
        return start_here()

    startProcess.supvisors = True  # type: ignore[attr-defined]
    interface.startProcess = startProcess


def _select_processes_to_start(guard: Guard, runs: RunControl) -> None:
    """Make `start all` and the start of a group skip the programs that belong on other hosts."""
    interface = SupervisorNamespaceRPCInterface
    start_all = interface.startAllProcesses
    policy = runs.tracker.failover
    is_skipped = guard.wrap(runs.is_skipped_by_start_all, False)
    is_skipped_by_group_start = guard.wrap(policy.is_skipped_by_group_start, False)
    was_started_too_early = guard.wrap(policy.was_started_too_early, False)

    @functools.wraps(start_all)
    def startAllProcesses(self: SupervisorNamespaceRPCInterface, wait: bool = True) -> object:  # noqa: N802
        filtered = copy.copy(self)
        filtered._getAllProcesses = lambda lexical=False: [
            pair for pair in self._getAllProcesses(lexical) if not is_skipped(pair[1])
        ]
        return start_all(filtered, wait)

    def needs_start(process: Subprocess) -> bool:
        hooks = hooks_of(process)
        if hooks is not None and is_skipped_by_group_start(hooks.namespec):
            return False
        if hooks is not None and was_started_too_early(hooks.namespec):
            return True
        return process.get_state() not in RUNNING_STATES

    rpcinterface.isNotRunning = needs_start  # it selects the processes of a group
    interface.startAllProcesses = startAllProcesses
