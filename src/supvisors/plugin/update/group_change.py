"""Replaces the definition of one group, and leaves its unchanged processes running."""

from __future__ import annotations

import copy
from collections.abc import Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from supervisor import events
from supervisor.options import ProcessConfig, ProcessGroupConfig

from supvisors.domain.runs import ACTIVE_PHASES, BY_REVERSAL, BY_UPDATE, Phase, StartMode
from supvisors.plugin.config.config_hook import PATHS
from supvisors.plugin.config.program_kind import floating_ip_of
from supvisors.plugin.config.rule_sections import check_commands_of, checks_of, sections_of
from supvisors.plugin.config.start_mode import is_job, start_mode_of
from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_in
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.control.stop_order import application_order, next_to_stop
from supvisors.plugin.environment.program_environment import changed_files
from supvisors.plugin.own_programs.agent_program import is_own_program
from supvisors.supervision.run_directory import TAP_VARIABLE
from supvisors.supervision.runs.tracker import REPLACED_BY_UPDATE

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

_STOPPED: Final = (Phase.STOPPED_LOCALLY, Phase.STOPPED_UNTRUSTED, Phase.STOPPED_BY_COMMAND)


@dataclass
class GroupChangedEvent:
    """Some processes of a group were replaced. Event listeners do not receive this event."""

    group: str
    replaced: list[ProcessHooks]


class GroupChange:
    """The change from a group's loaded definition to another one.

    Args:
        new: Supervisor's configuration of the group, or None to remove it.
        interrupted: processes that are replaced even if their definition is the same.

    Attributes:
        group: Supervisor's process group before the change, or None if the group is new.
        configs: the new definition of each process, by name.
        outdated: the processes that are replaced or removed.
        rechecked: the processes that are not replaced, but get other health checks.
        order: see `application_order`.
    """

    def __init__(
        self,
        supervisord: Supervisor,
        runs: RunControl,
        name: str,
        new: ProcessGroupConfig | None,
        interrupted: Collection[ProcessHooks] = (),
    ) -> None:
        self._supervisord = supervisord
        self._runs = runs
        self._tracker = runs.tracker
        self.name = name
        self.new = new
        self.group = supervisord.process_groups.get(name)
        self.old = self.group.config if self.group else None
        self.kind = "added" if self.old is None else "removed" if new is None else "changed"
        self.configs = {each.name: each for each in new.process_configs} if new else {}
        self.order = application_order(runs.tracker, self.group)
        members = hooks_in(self.group)
        # The processes of an event listener pool or a FastCGI group share a buffer or a socket.
        is_plain = type(self.old) is type(new) is ProcessGroupConfig
        has_own_program = any(is_own_program(hooks.process) for hooks in members)
        rotated = {
            hooks
            for hooks in members
            if hooks.name in self.configs
            if changed_files(hooks.process.config, self.configs[hooks.name])
        }
        replaced = rotated.union(interrupted)
        has_only_new_rules = new is not None and self.old == new and replaced.isdisjoint(members)
        self._is_in_place = has_only_new_rules or (is_plain and not has_own_program)
        self.outdated = [
            hooks
            for hooks in members
            if hooks.process.config != self.configs.get(hooks.name)
            or hooks in replaced
            or not self._is_in_place
        ]
        outdated = set(self.outdated)
        self.rechecked = [
            hooks
            for hooks in members
            if hooks not in outdated
            and _check_values(hooks.process.config) != _check_values(self.configs[hooks.name])
        ]

    # --- the preview -----------------------------------------------------------------------

    @property
    def has_agent(self) -> bool:
        configs = [c for group in (self.old, self.new) if group for c in group.process_configs]
        return any((c.environment or {}).get(TAP_VARIABLE) == PATHS.tap for c in configs)

    @property
    def added(self) -> list[str]:
        """The namespecs of the processes that the group does not have yet."""
        known = self.group.processes if self.group else ()
        return [f"{self.name}:{name}" for name in self.configs if name not in known]

    @property
    def autostarted(self) -> list[str]:
        """Those of `added` that have `autostart`, and are no scheduled jobs."""
        configs = ((name, self.configs[name.partition(":")[2]]) for name in self.added)
        return [name for name, config in configs if config.autostart and not is_job(config)]

    @property
    def new_addresses(self) -> dict[str, str]:
        """The floating addresses that the group does not have yet, by namespec."""
        known = {"", *(floating_ip_of(hooks.process.config) for hooks in hooks_in(self.group))}
        found = ((name, floating_ip_of(config)) for name, config in self.configs.items())
        return {f"{self.name}:{name}": ip for name, ip in found if ip not in known}

    @property
    def removed(self) -> list[ProcessHooks]:
        return [hooks for hooks in self.outdated if hooks.name not in self.configs]

    @property
    def alive(self) -> list[ProcessHooks]:
        """The outdated processes that have yet to stop."""
        runs = ((hooks, self._tracker.run(hooks.namespec)) for hooks in self.outdated)
        return [hooks for hooks, run in runs if not hooks.is_stopped or (run and run.is_alive)]

    @property
    def running_jobs(self) -> list[ProcessHooks]:
        """The outdated scheduled jobs that are in the middle of a run."""
        return [
            hooks
            for hooks in self.outdated
            if self._tracker.is_active(hooks.namespec)
            if self._tracker.instruction(hooks.namespec).is_scheduled
            or is_job(hooks.process.config)
        ]

    @property
    def restarted(self) -> list[ProcessHooks]:
        """The outdated processes that start again on this host."""
        return [hooks for hooks in self.outdated if self._starts_again(hooks)]

    @property
    def jobs(self) -> list[ProcessHooks]:
        """The init jobs that run again on this host."""
        return [h for h in self.restarted if self._tracker.instruction(h.namespec).is_init_job]

    def _starts_again(self, hooks: ProcessHooks) -> bool:
        name = hooks.namespec
        instruction = self._tracker.instruction(name)
        program = self._tracker.programs.get(name)
        phase = program.run.phase if program.run else None
        is_stopped = instruction.is_held or program.local_stop or phase in _STOPPED
        if is_stopped or instruction.is_scheduled or hooks.name not in self.configs:
            return False
        if is_job(self.configs[hooks.name]):
            return False

        # A command such as a restore is not repeated, even if the update interrupts it.
        is_by_command = start_mode_of(hooks.process.config) is StartMode.BY_COMMAND
        is_over = instruction.is_one_shot or phase is Phase.START_FAILED
        if is_by_command and is_over and not instruction.is_sequenced:
            return False

        if phase in ACTIVE_PHASES:
            return True
        if instruction.assigned_to:
            return False
        if instruction.is_managed and phase in (*REPLACED_BY_UPDATE, Phase.STOPPED_BY_UPDATE):
            return True
        if instruction.is_sequenced and phase is Phase.COMPLETED:
            return True
        has_failover = self._tracker.conditions.has_failover(name) or sections_of(self.new)
        return bool(self.configs[hooks.name].autostart) and not has_failover

    # --- the change ------------------------------------------------------------------------

    def split_off(self, urgent: Collection[ProcessHooks]) -> GroupChange | None:
        """Move some processes into a change of their own, unless they may depend on the others."""
        names = {hooks.name for hooks in urgent}
        if not names or not self._is_in_place or self.added or self.removed:
            return None
        assert self.old is not None
        mixed = copy.copy(self.old)
        mixed.process_configs = [
            self.configs[each.name] if each.name in names else each
            for each in self.old.process_configs
        ]
        self.outdated = [hooks for hooks in self.outdated if hooks not in urgent]
        return GroupChange(self._supervisord, self._runs, self.name, mixed, urgent)

    def stop_next(self, *, is_reversal: bool) -> list[ProcessHooks]:
        """Stop the outdated processes whose turn it is, and return those that were active."""
        due = next_to_stop(self._tracker, self.alive)
        cause = BY_REVERSAL if is_reversal else BY_UPDATE
        return [hooks for hooks in due if self._runs.stop_for_update(hooks, cause)]

    def load(self, interrupted: Collection[str], *, is_reversal: bool) -> list[ProcessHooks]:
        """Load the new definition once nothing is `alive`, and return the new processes.

        Args:
            interrupted: the namespecs of the processes that the update has stopped.

        Raises:
            OSError, ValueError: a log file or a FastCGI socket cannot be opened.
        """
        before = set(hooks_in(self.group))
        restarted = {hooks.namespec for hooks in self.restarted}
        has_jobs = bool(self.jobs)
        returning = self.added if is_reversal else []
        if self.new is not None:
            self._create_logs(self.new)

        # An old migration typically fails on a newer schema, and would block the old release.
        if not is_reversal:
            for namespec in restarted:
                self._tracker.outdate_completion(namespec)

        for config in self.configs.values():
            self._supervisord.options.supvisors_checks |= check_commands_of(config)

        if self._is_in_place:
            self._replace_processes()
        else:
            self._replace_group()

        for name in (hooks.namespec for hooks in self.outdated if hooks.name in self.configs):
            # `autostart` must neither undo a stop nor overtake an init job.
            follows_job = has_jobs and self._tracker.instruction(name).is_sequenced
            self._tracker.programs.add(name).is_autostart_over = (
                follows_job or name not in restarted
            )
        for name in returning:
            self._tracker.programs.add(name).is_autostart_over = name not in interrupted

        group = self._supervisord.process_groups.get(self.name)
        loaded = [hooks for hooks in hooks_in(group) if hooks not in before]
        for hooks in loaded:
            is_due = hooks.namespec in restarted or hooks.namespec in interrupted
            hooks.causes.is_reverted = is_reversal and is_due
        for hooks in (each for each in loaded if each.namespec in interrupted):
            self._start_unmanaged(hooks)
        return loaded

    def _create_logs(self, new: ProcessGroupConfig) -> None:
        """Create the AUTO log files. Unchanged processes keep theirs."""
        for hooks in set(hooks_in(self.group)).difference(self.outdated):
            config = self.configs[hooks.name]
            config.stdout_logfile = hooks.process.config.stdout_logfile
            config.stderr_logfile = hooks.process.config.stderr_logfile
        new.after_setuid()

    def _replace_processes(self) -> None:
        assert self.group is not None
        assert self.new is not None
        outdated = {hooks.name for hooks in self.outdated}
        kept = {name: each for name, each in self.group.processes.items() if name not in outdated}
        for name, process in kept.items():
            process.config = self.configs[name]  # it is equal, but may have another index or checks
        self.group.processes = {
            name: kept.get(name) or config.make_process(self.group)
            for name, config in self.configs.items()
        }
        self.group.config = self.new
        events.notify(GroupChangedEvent(self.name, self.outdated))

    def _replace_group(self) -> None:
        if self.group is not None:
            self._supervisord.remove_process_group(self.name)
        if self.new is not None:
            self._supervisord.add_process_group(self.new)

    def _start_unmanaged(self, hooks: ProcessHooks) -> None:
        """Start an interrupted process that neither the master nor `autostart` would start."""
        is_managed = self._tracker.instruction(hooks.namespec).is_managed
        run = self._tracker.run(hooks.namespec)
        is_due = run is not None and run.phase is Phase.STOPPED_BY_UPDATE
        config = hooks.process.config
        if is_due and not is_managed and not config.autostart and not is_job(config):
            with hooks.causes.attributed_to(BY_UPDATE):
                hooks.process.spawn()


def _check_values(config: ProcessConfig) -> tuple[dict[str, str], dict[str, dict[str, str]]]:
    """Return the checks of a process and their commands, without their locations."""
    commands = {name: section.options for name, section in check_commands_of(config).items()}
    return checks_of(config).values, commands
