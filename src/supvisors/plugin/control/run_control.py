"""Passes Supervisor's starts, stops and exits to `RunTracker`, and enforces its decisions.

A *run* is one execution of a program. The agent's own process is not tracked, so that nothing here
can keep it from starting.
"""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Hashable, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from supervisor.process import Subprocess
from supervisor.states import RUNNING_STATES, STOPPED_STATES, ProcessStates, SupervisorStates
from supervisor.xmlrpc import Faults, RPCError, getFaultDescription

from supvisors.domain.runs import (
    BY_SELF_FENCE,
    BY_UPDATE,
    CauseCode,
    CheckOutcome,
    ExecutionId,
    Instructions,
    Phase,
    ProcessCause,
    RunCommand,
)
from supvisors.plugin.config.config_hook import process_num_of
from supvisors.plugin.config.failover_rules import read_group_rules
from supvisors.plugin.config.own_instance import state_dir_conflict
from supvisors.plugin.config.rule_sections import checks_of, sections_of
from supvisors.plugin.config.start_mode import is_job
from supvisors.plugin.control.checked_ports import CheckedPorts, PortState
from supvisors.plugin.control.command_line import without_command_line
from supvisors.plugin.control.families import Families
from supvisors.plugin.control.fence_guards import FenceGuard, FenceGuards
from supvisors.plugin.control.notify_socket import NotifySocket
from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_of
from supvisors.plugin.control.start_retries import StartRetries
from supvisors.plugin.control.suspension import Suspension
from supvisors.plugin.guard import Guard
from supvisors.plugin.logs.ready_line import ReadyLine
from supvisors.plugin.main_loop.wake import Wakeups
from supvisors.plugin.own_programs.agent_program import agent_of, is_agent, user_of
from supvisors.plugin.recovery.run_files import RunFiles
from supvisors.plugin.rpc.callers import caller, is_local
from supvisors.plugin.rpc.responses import fault
from supvisors.supervision import fence_guard
from supvisors.supervision.runs.conditions import Rejection
from supvisors.supervision.runs.loaded_checks import awaited_text
from supvisors.supervision.runs.tracker import RunTracker
from supvisors.text.expansion import with_process_num

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

_SHUTDOWN_SIGNALS: Final = frozenset({signal.SIGTERM, signal.SIGINT, signal.SIGQUIT})

_REJECTIONS: Final = {
    Rejection.STALE: (
        "{0} is not started, because a later command or run has made this command obsolete"
    ),
    Rejection.ALIVE: "{0} is still ending or restarting. Hint: try again when it has stopped",
    Rejection.DISABLED: "{0} is disabled: run 'supvisors enable {0}' first",
    Rejection.SURPLUS: "{0} is above the count of {1}. Hint: raise it with 'supvisors scale {1} N'",
    Rejection.STOPPED: (
        "{0} is stopped in the whole cluster, and this command may not override that. Hint: run "
        "'supvisors start {0}' on a director"
    ),
    Rejection.SELF_FENCED: (
        "{0} has self_fence in the rules, so only the master may start it. Hint: run "
        "'supvisors start {0}'"
    ),
    Rejection.NOT_HOME: (
        "{0} has failover in the rules and may belong on another host, and this command cannot "
        "ask the master. Hint: run 'supvisors start {0}' on a director. Without a master, start it "
        "on the host that last ran it. Only if it certainly runs nowhere else, run 'supvisors "
        "start {0} --here', which needs the agent"
    ),
    Rejection.JOB: (
        "{0} is not started, because its section has a schedule that is not in use. Hint: run "
        "'supvisors cluster update'"
    ),
    Rejection.NO_PERMIT: (
        "{0} has self_fence in the rules, and this host has no permit yet. Hint: if this lasts, "
        "check that the master reaches a majority of the directors"
    ),
    Rejection.SUSPENDED: (
        "{0} is not started, because this host has no permit from the directors, which may run it "
        "elsewhere. Hint: reconnect this host or start the other directors. If they are switched "
        "off for good, run 'supvisors cluster recover'"
    ),
    Rejection.REPLACED: "an update is replacing {0}. Hint: try again when it has been loaded",
    Rejection.OTHER_RULES: (
        "the master and this host have different self_fence rules for {0}. Hint: if this lasts, "
        "run 'supvisors rules apply FILE' with the newest rules file"
    ),
}

_PORT_TAKEN: Final = (
    "another server listens on port {0}, and would pass the health check in its place. Hint: "
    "find it with 'ss -ltnp sport = :{0}', and stop it"
)


def _stop_process(hooks: ProcessHooks, cause: ProcessCause) -> None:
    process = hooks.process
    if process.state == ProcessStates.EXITED:  # it is waiting for `autorestart`
        hooks.causes.set_cause(cause)
        process.change_state(ProcessStates.STOPPED)
    elif process.state in RUNNING_STATES:
        with hooks.causes.attributed_to(cause):
            process.stop()


class RunControl:
    """Allows or rejects the starts in one supervisord, and tracks how each program's run ends.

    The same instance is used across reloads.

    Args:
        is_connected: returns whether the agent is connected.
        read_renewals: applies the renewals of the permit that the agent has sent.
        socket_directory: returns the directory for notify and guard sockets, or ''.
        on_trigger: called with the namespec of a process whose watchdog must be evaluated now.
    """

    def __init__(
        self,
        guard: Guard,
        incarnation: str,
        is_connected: Callable[[], bool],
        read_renewals: Callable[[], None],
        socket_directory: Callable[[], str],
        on_trigger: Callable[[str], None],
    ) -> None:
        self.tracker = RunTracker(incarnation, time.time_ns, is_connected, fence_guard.now_s)
        self.files = RunFiles(guard)
        self.fence_guards = FenceGuards(guard, self.tracker, socket_directory)
        self.suspension = Suspension(guard, self.tracker, self.fence_guards, socket_directory)
        self.families = Families(guard, self.tracker, self._wake_in, self._on_remainder_ended)
        self._start_retries = StartRetries(self.tracker)
        self._ports = CheckedPorts(self.tracker)
        self._guard = guard
        self._supervisord: Supervisor  # set by `begin`
        self._has_begun = False
        self._wakeups: Wakeups | None = None
        self._is_instructed = False
        self._configs: object = None
        self._rereads = 0
        self._fence_due_s: float | None = None
        self._read_renewals = guard.wrap(read_renewals, None)
        self._socket_directory = socket_directory
        self._on_trigger = on_trigger

    # --- supervisord -----------------------------------------------------------------------

    def begin(self, supervisord: Supervisor, wakeups: Wakeups) -> None:
        """Load the saved state, before a supervisord that starts or reloads spawns anything."""
        is_first = not self._has_begun
        self._has_begun = True
        self._supervisord = supervisord
        self._wakeups = wakeups

        if not is_first:
            self.tracker.reloaded()
            self.tracker.programs.drop_oldest(lambda name: bool(self._process(name)))
            for report in self.tracker.programs.take_changes():
                self._check_gone(report.namespec)

        options = supervisord.options
        directory = options.supvisors.effective.get("state_dir", "").strip()
        if self._guard.wrap(state_dir_conflict, "")(options):
            directory = ""  # the files in there belong to another supervisord
        agent_uid = user_of(agent_of(supervisord))
        self.files.open(options, directory, agent_uid)
        self._guard.wrap(self.suspension.permit_guard.begin, None)(options, directory, agent_uid)

        if not self._is_instructed:
            self.tracker.instruct(self.files.instructions())
        for name in supervisord.process_groups:
            self.load_checks(name)  # before any process is adopted or spawned
        if is_first:
            stops = self.files.local_stops()
            self.tracker.restore(self.files.take_ended_runs(), stops)

        if not self.tracker.conditions.instructions.has_stored_rules:
            with suppress(OSError, ValueError, SyntaxError):  # the agent reports the error
                self.tracker.conditions.set_group_rules(
                    read_group_rules(options.supvisors.effective)
                )

    def end(self, *, is_last: bool) -> None:
        """Kill leftover process groups after supervisord has stopped all its programs.

        Args:
            is_last: supervisord is exiting and not reloading, so the run state is also saved.
        """
        self._wakeups = None
        self.families.close()
        if is_last:
            self.files.close(self.tracker.local_stops(), self.tracker.ended_runs())
        self.suspension.permit_guard.end(is_last=is_last)

    def instruct(self, instructions: Instructions) -> None:
        """Store the desired state from the agent, such as which programs are stopped or disabled.

        It stays valid if the agent exits or supervisord reloads.
        """
        self._is_instructed = True
        self.tracker.instruct(instructions)
        self.suspension.follow_rules()
        self.families.follow_instructions()

    def poll(self) -> None:
        """Check leftover process groups, health restarts and retries, and save the local stops."""
        self.detect_shutdown()
        self.families.poll()
        if self.families.stopping:
            self._respawn_unhealthy()
        self._start_retries.poll()
        self._restart_updated()
        self.suspension.poll(self.families.background_groups())
        self.files.save_stops(self.tracker.local_stops())
        self.files.save_runs(tuple(self.tracker.programs.updated.values()))

    def _restart_updated(self) -> None:
        """Start the paused services that `supervisorctl update` has stopped without a master."""
        programs = self.tracker.programs
        for namespec in list(programs.updated):
            # A deployment starts its own programs, in `plugin/update/`.
            if not programs.report(namespec).is_paused or programs.report(namespec).update:
                continue

            hooks = hooks_of(self._process(namespec))
            if hooks is not None and self.tracker.resume_after_update(namespec):
                with hooks.causes.attributed_to(BY_UPDATE):
                    hooks.process.spawn()

    def fence(self) -> None:
        """Stop the `self_fence` programs whose permit has expired.

        Also schedule a wake-up of the loop for the next expiry.
        """
        now_s = fence_guard.now_s()
        due_s = self.tracker.permit.fence_due_s
        if self.fence_guards.is_overdue or (due_s is not None and due_s <= now_s):
            # Renewals may have arrived during a long loop iteration.
            self.suspension.permit_guard.read()
            self._read_renewals()
        for namespec in self.tracker.permit.take_fenced():
            self._guard.wrap(self._stop_fenced, None)(namespec)
        self.fence_guards.close_finished(now_s)
        due_s = self.tracker.permit.fence_due_s
        if due_s is not None and due_s != self._fence_due_s and self._wakeups is not None:
            self._wakeups.at(time.time() + due_s - fence_guard.now_s())
        self._fence_due_s = due_s

    def renew(self, since_s: float, arrived_s: float) -> None:
        """Apply a renewal from the master; see `Permit.renew`."""
        self.suspension.permit_guard.read()  # these fill the gaps that an election has left
        self.fence_guards.renew(since_s, arrived_s)

    def arm_fence_guard(self, namespec: str) -> FenceGuard | None:
        """Return the guard for a program's next process, or None; raise OSError if it fails."""
        run = self.tracker.run(namespec)
        if run is None or not run.self_fence_s:
            return None
        return self._fence_guard(namespec, run.self_fence_s)

    def _fence_guard(self, namespec: str, self_fence_s: int) -> FenceGuard:
        options = self._supervisord.options
        agent_uid = user_of(agent_of(self._supervisord))
        return self.fence_guards.for_program(namespec, self_fence_s, options, agent_uid)

    def change_self_fence(self, hooks: ProcessHooks, command: RunCommand) -> None:
        """Move a running program to the guard of its new `self_fence`, if that is possible now.

        The master repeats its command until the run's report has the new value.
        """
        namespec = hooks.namespec
        new_s = command.self_fence_s
        if not self.tracker.permit.may_change(namespec, command):
            return

        # A restart is under way, and the new guard would not find what is left of the old process.
        if hooks.process.state == ProcessStates.STOPPING or self.families.has_remainder(namespec):
            return

        # The new guard comes first, so that the program is never without one.
        if new_s and hooks.process.pid and not self._add_to_guard(hooks, new_s):
            return
        self.fence_guards.remove(namespec, except_permit_s=new_s)
        self.tracker.permit.change(namespec, command)
        self._guard.log("info", f"{namespec} now runs with self_fence {new_s}")

    def _add_to_guard(self, hooks: ProcessHooks, self_fence_s: int) -> bool:
        pid = hooks.process.pid
        try:
            if os.getpgid(pid) != pid:
                return False  # it has only just been forked

            # A guard whose permit has expired would kill the program.
            self.fence_guards.close_finished(fence_guard.now_s())
            guard = self._fence_guard(hooks.namespec, self_fence_s)
            guard.add_running(hooks.namespec, pid, hooks.process.config.stopsignal)
        except OSError as error:
            self._guard.log(
                "error",
                f"{hooks.namespec} keeps its previous self_fence, because it cannot get a new "
                f"guard ({error}). Hint: check the limits on processes and open files",
            )
            return False
        return True

    def _stop_fenced(self, namespec: str) -> None:
        hooks = hooks_of(self._process(namespec))
        if hooks is None:
            return
        _stop_process(hooks, BY_SELF_FENCE)
        self._guard.log(
            "warn",
            f"stopping {namespec}, because it has self_fence and this host has no permit from the "
            "master. Hint: check the agent and the network of this host",
        )

    def stop_for_update(self, hooks: ProcessHooks, cause: ProcessCause) -> bool:
        """Stop a process whose definition is being replaced; return whether it was active."""
        programs = self.tracker.programs
        was_active = programs.end(programs.get(hooks.namespec), Phase.STOPPED_BY_UPDATE)
        _stop_process(hooks, cause)
        return was_active

    def detect_shutdown(self) -> None:
        """Check whether supervisord has begun a shutdown or reload, and record that.

        Supervisor's own event for this comes one loop iteration later. It also reaps children
        before it handles its queued signals, and systemd sends SIGTERM to both at the same time.
        """
        options = self._supervisord.options
        is_signalled = not _SHUTDOWN_SIGNALS.isdisjoint(options.signal_receiver._signals_recvd)
        mood = SupervisorStates.SHUTDOWN if is_signalled else options.mood
        if mood < SupervisorStates.RUNNING:
            is_reload = mood == SupervisorStates.RESTARTING
            for namespec in self.tracker.leave("reload" if is_reload else "shutdown"):
                self._check_gone(namespec)

    def remove(self, group: Iterable[ProcessHooks]) -> None:
        """Record that processes were removed from supervisord, which ends their runs."""
        namespecs = []
        for hooks in group:
            namespecs.append(hooks.namespec)
            self.families.stop_workers(hooks)
        self.tracker.remove(namespecs, self._caller())
        for namespec in namespecs:
            self._check_gone(namespec)
        recent = set(namespecs)  # an update is about to add them again
        self.tracker.programs.drop_oldest(lambda name: name in recent or bool(self._process(name)))

    def _caller(self) -> Hashable:
        """Return an ID for Supervisor's current caller, to recognise the stops of an update.

        The ID is normally the caller's connection. Another Supervisor plugin has none, so its ID
        changes with each reread of the configuration. An update begins with a reread, which
        separates the update's stops from that plugin's earlier stops.
        """
        is_main = threading.current_thread() is threading.main_thread()
        if is_main and (connection := caller()) is not None:
            return connection
        configs = self._supervisord.options.process_group_configs
        if configs is not self._configs:
            self._configs = configs
            self._rereads += 1
        return "plugin", self._rereads

    # --- starts ----------------------------------------------------------------------------

    @contextmanager
    def starting(self, hooks: ProcessHooks, command: RunCommand | None = None) -> Iterator[None]:
        """Check that a start is allowed and record it, around the block that starts the process.

        If the block does not spawn the process, the start is recorded as failed.

        Args:
            command: the master's start command, or None for a manual start.

        Raises:
            RPCError: the start is rejected.
        """
        if is_agent(hooks.process):
            yield
            return

        if rejection := self._guard.wrap(self._begin_run, None)(hooks, command):
            raise self.fault(hooks, rejection)

        hooks.command = command
        spawns = hooks.spawns
        error = "Supervisor did not spawn the process"
        try:
            port = self._examine_port(hooks)
            if port and command is not None and command.needs_free_port:
                raise self.start_fault(_PORT_TAKEN.format(port))
            yield
        except (RPCError, ValueError) as failure:
            text = str(failure)
            if isinstance(failure, RPCError):
                text = failure.text.removeprefix(f"{getFaultDescription(failure.code)}: ")
            error = without_command_line(text, hooks.process.config.command)
            raise
        finally:
            if hooks.spawns == spawns:
                self.tracker.gave_up(hooks.namespec, error)
                self._check_gone(hooks.namespec)

    def _examine_port(self, hooks: ProcessHooks) -> int:
        """Test the checked port of a run that has begun; return it if it is taken, or else 0."""
        state = self._guard.wrap(self._ports.examine, PortState.UNKNOWN)(hooks.group, hooks.process)
        if state is PortState.FREE:
            self.tracker.note_free_port(hooks.namespec)
        if state is not PortState.TAKEN:
            return 0
        endpoint = self._ports.endpoint_of(hooks.group, hooks.process)
        return endpoint.port if endpoint is not None else 0

    def _begin_run(self, hooks: ProcessHooks, command: RunCommand | None) -> Rejection | None:
        self.detect_shutdown()
        is_retry = command is not None and self.tracker.is_retry(hooks.namespec, command)
        hooks.causes.is_counted_restart = is_retry
        if command is not None:
            # The master has not received this definition yet.
            is_sequenced = self.tracker.instruction(hooks.namespec).is_sequenced
            if is_sequenced and is_job(hooks.process.config):
                self.tracker.cancel(hooks.namespec, command)
                return Rejection.JOB
            if is_sequenced and self._awaits_old_workers(hooks, command):
                self.tracker.cancel(hooks.namespec, command)  # the master repeats the start
                return Rejection.ALIVE
            return self.tracker.start_by_command(hooks.namespec, command)
        return self.tracker.start_manually(hooks.namespec, is_trusted=not is_local())

    def _awaits_old_workers(self, hooks: ProcessHooks, command: RunCommand) -> bool:
        """Stop the workers that a launcher's next run replaces; return whether any is left."""
        if self.tracker.is_new_command(hooks.namespec, command):
            self.families.stop_workers(hooks)
        return self.families.has_remainder(hooks.namespec)

    def fault(self, hooks: ProcessHooks, rejection: Rejection) -> RPCError:
        """Return Supervisor's fault for a rejected start."""
        if rejection is Rejection.LEAVING:
            return RPCError(Faults.SHUTDOWN_STATE)
        if rejection is Rejection.ALIVE and hooks.process.state in RUNNING_STATES:
            return RPCError(Faults.ALREADY_STARTED, hooks.namespec)
        program = self.tracker.instruction(hooks.namespec).surplus_of
        return self.start_fault(_REJECTIONS[rejection].format(hooks.namespec, program))

    def start_fault(self, text: str) -> RPCError:
        """Log why a start command has failed, and return its fault."""
        self._guard.log("warn", f"rejected a start command: {text}")
        return fault(Faults.SPAWN_ERROR, text)  # supervisorctl crashes on most other faults

    def log_wait_for(self, namespec: str, host: str) -> None:
        """Log why a start command is delayed, because supervisorctl cannot show that."""
        self._guard.log(
            "info",
            f"the start of {namespec} waits for {host}, which has stopped it and may be installing "
            f"a release. Hint: 'supvisors start {namespec}' does not wait",
        )

    def skips_unscheduled_job(self, hooks: ProcessHooks) -> bool:
        """Return whether a section has a schedule that the active rules lack, and warn if so.

        Supervisor's start command then does nothing. It must not fail, because a deployment script
        may give it directly after `supervisorctl update`, before the rules are adopted.
        """
        is_scheduled = self.tracker.instruction(hooks.namespec).is_scheduled
        if is_scheduled or not is_job(hooks.process.config):
            return False
        self._guard.log("warn", _REJECTIONS[Rejection.JOB].format(hooks.namespec))
        return True

    def is_skipped_by_start_all(self, process: Subprocess) -> bool:
        """Return whether `start all` must skip a stopped program that belongs on other hosts.

        A skipped program is logged.
        """
        hooks = hooks_of(process)
        if hooks is None or is_agent(process) or process.state in RUNNING_STATES:
            return False

        instruction = self.tracker.instruction(hooks.namespec)
        if instruction.surplus_of:
            reason = f"which is above the count of {instruction.surplus_of}"
        elif self.tracker.failover.is_placed_by_master(hooks.namespec):
            return False
        elif instruction.assigned_to:
            reason = f"which is assigned to {instruction.assigned_to}"
        elif instruction.is_excluded and self.tracker.run(hooks.namespec) is None:
            reason = "whose rule does not allow this host"
        else:
            return False

        self._guard.log("info", f"'start all' skips {hooks.namespec}, {reason}")
        return True

    def admit_spawn(self, hooks: ProcessHooks) -> bool:
        """Return whether Supervisor may spawn the process now."""
        namespec = hooks.namespec
        if is_agent(hooks.process):
            return True
        if not hooks.causes.is_automatic:
            # Another plugin may call `spawn` without `startProcess`.
            return self.tracker.is_active(namespec) or self._begin_run(hooks, None) is None
        if hooks.process.state == ProcessStates.STOPPED:
            return self._autostart(hooks)
        if self.tracker.conditions.forbids_spawn(namespec):
            return False  # Supervisor tries again in each iteration of its loop
        if self.tracker.instruction(namespec).has_checks and self.families.has_remainder(namespec):
            return False  # old workers could hold the port, or pass the new process's checks
        may_continue = self.tracker.respawn(namespec)
        self._check_gone(namespec)
        return may_continue

    def _autostart(self, hooks: ProcessHooks) -> bool:
        group = hooks.process.group
        if group is None or self._supervisord.process_groups.get(hooks.group) is not group:
            return False  # Supervisor visits a group once more after its removal
        if is_job(hooks.process.config):
            return False

        rejection = self.tracker.autostart(
            hooks.namespec, has_failover=bool(sections_of(group.config))
        )

        if rejection is None:
            self._examine_port(hooks)
        elif rejection is Rejection.STALE:
            hooks.standby = self.tracker.programs.get(hooks.namespec)
        elif rejection in (Rejection.STOPPED, Rejection.DISABLED):
            done = "stopped" if rejection is Rejection.STOPPED else "disabled"
            self._guard.log(
                "info",
                f"autostart of {hooks.namespec} is skipped because an operator has {done} it",
            )
        elif rejection is Rejection.SELF_FENCED:
            self._guard.log("info", f"autostart of {hooks.namespec} is skipped: it has self_fence")
        elif rejection is Rejection.FAILOVER:
            self._guard.log("info", f"autostart of {hooks.namespec} is skipped: it has failover")
        elif rejection is Rejection.UNCHECKED:
            why = "only the master knows whether a new managed program should run on a member"
            self._guard.log("info", f"autostart of {hooks.namespec} is skipped: {why}")
        return rejection is None

    # --- health checks ---------------------------------------------------------------------

    def load_checks(self, group_name: str) -> None:
        """Apply the health checks of a group that has just been added, changed or removed."""
        group = self._supervisord.process_groups.get(group_name)
        processes = group.processes if group is not None else {}
        checks = {name: checks_of(process.config) for name, process in processes.items()}
        self.tracker.load_checks(group_name, checks)

    def prepare_checks(self, hooks: ProcessHooks) -> None:
        """Prepare to hear from a process that is about to be spawned, if its checks need that."""
        if not hooks.process.pid:
            self._await_ready_line(hooks)
            self._open_notify_socket(hooks)

    def _record_check(self, namespec: str, outcome: CheckOutcome) -> None:
        if (run := self.tracker.run(namespec)) is not None:
            self.tracker.health.record_check(namespec, run.execution_id, outcome)

    def _await_ready_line(self, hooks: ProcessHooks) -> None:
        namespec = hooks.namespec
        conditions = self.tracker.conditions

        def wanted() -> str:
            text = awaited_text(conditions.instruction(namespec), conditions.checks_of(namespec))
            return with_process_num(text, process_num_of(hooks.process.config))

        def on_found() -> None:
            if wanted() == text:  # an update may have changed the check since
                self._record_check(namespec, CheckOutcome.PASSED)

        text = wanted()
        hooks.ready_line = ReadyLine(self._guard, text, on_found) if text else None

    def _open_notify_socket(self, hooks: ProcessHooks) -> None:
        namespec = hooks.namespec
        instruction = self.tracker.instruction(namespec)
        if not (instruction.awaits_notify or instruction.watchdog_s):
            return

        def on_readiness(is_ready: bool) -> None:
            if self.tracker.instruction(namespec).awaits_notify:
                outcome = CheckOutcome.PASSED if is_ready else CheckOutcome.WITHDRAWN
                self._record_check(namespec, outcome)

        hooks.notify = NotifySocket(
            self._guard,
            instruction.watchdog_s,
            fence_guard.now_s,
            on_readiness,
            lambda: self._on_trigger(namespec),
        )
        try:
            if not (directory := self._socket_directory()):
                raise OSError("the directory of the PID table is missing")
            socket_map = self._supervisord.options.get_socket_map()
            hooks.notify.open(directory, hooks.process.config.uid, socket_map)
        except OSError as error:
            self._guard.log(
                "error",
                f"cannot create the notify socket of {namespec}: {error}. Hint: remove the cause, "
                "for example by raising minfds, and restart the process",
            )

    def restart_unhealthy(
        self, hooks: ProcessHooks, execution: ExecutionId, *, has_worked: bool
    ) -> float | None:
        """Stop an UNHEALTHY process if its restart is due. `poll` spawns it again.

        Returns:
            the time in seconds until the restart is due, or None if it has begun or is not allowed.
        """
        self.detect_shutdown()
        run = self.tracker.run(hooks.namespec)
        if run is None or not hooks.process.config.command:  # adopted, and no longer configured
            return None
        if not self.tracker.health.restart_unhealthy(
            hooks.namespec, execution, has_worked=has_worked
        ):
            return self.tracker.health.restart_delay_s(hooks.namespec, execution)
        self._guard.log("warn", f"stopping {hooks.namespec}: {run.health_reason}")
        self.families.record(hooks, is_unhealthy=True)
        with hooks.causes.attributed_to(ProcessCause(CauseCode.UNHEALTHY, run.health_reason)):
            hooks.process.stop()
        return None

    def cancel_restart(self, hooks: ProcessHooks) -> bool:
        """Record Supervisor's stop command if the process is being restarted; return if it was."""
        # The agent's own stop arrives here too, when the run has ended but the process still runs.
        is_running = hooks.process.state in RUNNING_STATES
        if is_running or not self.tracker.is_between_runs(hooks.namespec):
            return False
        hooks.causes.record_stop(self._supervisord.options.mood)
        self.tracker.stop_between_runs(hooks.namespec, self._caller(), is_trusted=not is_local())
        if hooks.process.state in (ProcessStates.EXITED, ProcessStates.FATAL):
            hooks.process.change_state(ProcessStates.STOPPED)
        elif not hooks.process.pid:
            self._check_gone(hooks.namespec)
        return True

    def _respawn_unhealthy(self) -> None:
        for hooks in [each for each in self.families.stopping if not each.process.pid]:
            del self.families.stopping[hooks]
            namespec = hooks.namespec
            if self.tracker.health.is_restarting(namespec) and self.tracker.respawn(namespec):
                hooks.causes.is_counted_restart = True
                text = f"restarted because {hooks.causes.cause.text}"
                with hooks.causes.attributed_to(ProcessCause(CauseCode.UNHEALTHY, text)):
                    hooks.process.spawn()
            self._check_gone(namespec)

    # --- changes of state ------------------------------------------------------------------

    def observe(self, hooks: ProcessHooks, state: int, expected: bool) -> bool:
        """Record a process's state change; return whether `autorestart` will start it again."""
        self.detect_shutdown()
        tracker = self.tracker
        namespec = hooks.namespec
        restarts = state == ProcessStates.EXITED and hooks.autorestarts(expected)
        if is_agent(hooks.process):
            return restarts and tracker.conditions.leaving is None

        is_restarting = tracker.health.is_restarting(namespec)
        match state:
            case ProcessStates.STARTING:
                tracker.spawned(namespec)
            case ProcessStates.BACKOFF:
                tracker.reaped(namespec)
                self._start_retries.watch(hooks)
            case ProcessStates.RUNNING:
                tracker.running(namespec)
            case ProcessStates.STOPPED if is_restarting:
                tracker.reaped(namespec)
            case ProcessStates.STOPPING | ProcessStates.STOPPED if not is_restarting:
                tracker.stop_locally(namespec, self._caller(), is_trusted=not is_local())
            case ProcessStates.EXITED:
                restarts = tracker.exited(
                    namespec, is_expected=expected, autorestarts=restarts, error=hooks.exit_error()
                )
            case ProcessStates.FATAL:
                tracker.gave_up(namespec, hooks.start_error())

        self._observe_stop(hooks, state)
        self.suspension.observe(hooks, state)
        return restarts

    def _observe_stop(self, hooks: ProcessHooks, state: int) -> None:
        if state == ProcessStates.STOPPING:
            self.families.observe_stop(hooks)
        elif state in STOPPED_STATES and state != ProcessStates.UNKNOWN:
            self._check_gone(hooks.namespec)

    def _check_gone(self, namespec: str) -> None:
        """Record that a program has no process left, unless its process group still has members."""
        if not self.families.has_remainder(namespec):
            self.tracker.gone(namespec)

    def _on_remainder_ended(self, namespec: str) -> None:
        process = self._process(namespec)
        if process is None or not process.pid:
            self._check_gone(namespec)

    def _process(self, namespec: str) -> Subprocess | None:
        group_name, _, name = namespec.partition(":")
        group = self._supervisord.process_groups.get(group_name)
        return group.processes.get(name) if group is not None else None

    def _wake_in(self, delay_s: float) -> None:
        if self._wakeups is not None:
            self._wakeups.at(time.time() + delay_s)
