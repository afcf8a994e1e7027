"""Lets Supervisor's own stop commands cancel a restart or a retry that has yet to happen.

Such a process is not running, so Supervisor would skip it or reject the command. It would then be
started again, although an operator wants it stopped. The same goes for a launcher that has exited,
and whose workers still run.
"""

from __future__ import annotations

import functools

from supervisor import rpcinterface
from supervisor.http import NOT_DONE_YET
from supervisor.process import Subprocess
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface

from supvisors.domain.runs import ACTIVE_PHASES
from supvisors.plugin.control.process_hooks import ProcessHooks, find_hooks, hooks_of
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.guard import Guard


def _until_next_spawn(hooks: ProcessHooks, response: object) -> object:
    """End the wait for a stop also if the master has started the process between two polls."""
    if not callable(response):
        return response
    spawns = hooks.spawns

    @functools.wraps(response)
    def poll() -> object:
        return hooks.spawns != spawns or response()

    return poll


def extend_stop_commands(guard: Guard, runs: RunControl) -> None:
    """Patch Supervisor's stop commands to treat a process that is being restarted as running."""
    interface = SupervisorNamespaceRPCInterface
    stop_one = interface.stopProcess
    is_running = rpcinterface.isRunning
    if hasattr(stop_one, "supvisors"):
        return
    find = guard.wrap(find_hooks, None)
    cancel_restart = guard.wrap(runs.cancel_restart, False)
    stop_workers = guard.wrap(runs.families.stop_workers, False)

    @functools.wraps(stop_one)  # Supervisor shows the docstring to its users
    def stopProcess(self: SupervisorNamespaceRPCInterface, name: str, wait: bool = True) -> object:  # noqa: N802
        hooks = find(self.supervisord, name)
        if hooks is None:
            return stop_one(self, name, wait)
        had_workers = hooks.is_stopped and stop_workers(hooks)
        if not cancel_restart(hooks) and not had_workers:
            return _until_next_spawn(hooks, stop_one(self, name, wait))

        def wait_until_stopped() -> object:
            run = runs.tracker.run(hooks.namespec)
            is_ending = run is not None and run.is_alive and run.phase not in ACTIVE_PHASES
            return (
                NOT_DONE_YET if is_ending or runs.families.has_remainder(hooks.namespec) else True
            )

        wait_until_stopped.delay = 0  # type: ignore[attr-defined]
        return wait_until_stopped if wait else True

    def is_running_or_restarting(process: Subprocess) -> bool:
        hooks = hooks_of(process)
        if hooks is None or is_running(process):
            return is_running(process)
        namespec = hooks.namespec
        return runs.tracker.is_between_runs(namespec) or runs.families.has_workers(namespec)

    stopProcess.supvisors = True  # type: ignore[attr-defined]
    interface.stopProcess = stopProcess
    rpcinterface.isRunning = is_running_or_restarting  # it selects the processes of a group
