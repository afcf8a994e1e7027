"""This host's part in a deployment: it loads, tests, confirms or reverts the definitions.

The master repeats each `StepCommand`, and may die between any two. Once loading has begun, it
continues without the master and without the agent, and so does the reversal after a failure.

Nothing here survives a restart or a reload of supervisord, which loads the files. The master's
next command then tests what has been loaded, and the master reports a release that should not be.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final

from supervisor.options import ProcessGroupConfig
from supervisor.states import SupervisorStates
from supervisor.xmlrpc import Faults, RPCError

from supvisors.domain.deployments import StepAction, StepCommand, StepReport, StepState
from supvisors.domain.runs import BY_UPDATE, Phase, UpdateStage
from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_in
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.guard import Guard
from supvisors.plugin.update.file_comparison import FileComparison
from supvisors.plugin.update.group_change import GroupChange
from supvisors.plugin.update.loading import Loading, LoadingError
from supvisors.plugin.update.reading import (
    Reading,
    namespecs,
    preview,
    read_files,
    report_loaded_sections,
    reported_digest,
)
from supvisors.plugin.update.trial import Trial, condition

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: A failed release that is kept stays on this host until it has worked for this long.
KEPT_TRIAL_S: Final = 60
#: A trial ends if a master has sent no command for this long, as after the loss of its table.
#: Otherwise a crash could revert the release weeks later.
FORGOTTEN_AFTER_S: Final = 600
#: The late commands of this many earlier deployments are recognised and rejected.
_EARLIER_MAX: Final = 16


class _Stage(Enum):
    """How far this host has come in a deployment."""

    #: It knows the changes, and has loaded none of them.
    PREPARED = auto()
    #: It is loading the release, or testing it.
    TRIAL = auto()
    CONFIRMED = auto()
    #: It is loading the previous definitions, or waiting until they work.
    REVERTING = auto()
    REVERTED = auto()
    #: The deployment has ended without a reversal, and the release may be failing.
    KEPT = auto()


@dataclass
class _Step:
    """This host's part in one deployment.

    Attributes:
        command: the latest one.
        planned: the changes that the files had at the first command.
        previous: the configuration to which each group reverts, or None for a group that is new.
        interrupted: the processes that were running when the deployment stopped them.
        is_pinned: the master keeps the programs of its groups on this host when they fail.
        is_settled: the master has started all that it had to, since the last group was loaded.
        failure, output: why the release has failed, and the end of the failed program's output.
        revert_failure: why the previous definitions do not work either.
        attended_s: when the last command arrived, or when the host last had no master.
        failing_s: when a program of a release that is kept was last seen not to work.
    """

    command: StepCommand
    trial: Trial
    stage: _Stage = _Stage.PREPARED
    planned: list[GroupChange] = field(default_factory=list)
    previous: dict[str, ProcessGroupConfig | None] = field(default_factory=dict)
    interrupted: set[ProcessHooks] = field(default_factory=set)
    is_pinned: bool = False
    is_settled: bool = False
    failure: str = ""
    output: str = ""
    revert_failure: str = ""
    attended_s: float = 0.0
    failing_s: float = 0.0

    @property
    def groups(self) -> list[str]:
        return list(dict.fromkeys([*self.command.groups, *self.previous]))


class GroupUpdate:
    """Executes the master's commands about deployments for one supervisord, until it reloads.

    Args:
        soon: makes supervisord run its next loop iteration without waiting.
    """

    def __init__(
        self, guard: Guard, supervisord: Supervisor, soon: Callable[[], None], runs: RunControl
    ) -> None:
        self.comparison = FileComparison(guard, supervisord)
        self._runs = runs
        self._tracker = runs.tracker
        self._guard = guard
        self._supervisord = supervisord
        self._soon = soon

        # Deployment 0 is a placeholder, which has ended.
        self._step = _Step(StepCommand(0, StepAction.KEEP), Trial(runs.tracker), _Stage.KEPT)
        self._earlier: deque[int] = deque(maxlen=_EARLIER_MAX)
        self._loading: Loading | None = None
        self._is_hooked = False

    # --- requests --------------------------------------------------------------------------

    def reread(self, *, is_preview: bool = False) -> dict[str, Any]:
        """Reread the configuration, and return what a deployment would change; see `preview`.

        Raises:
            RPCError: the configuration is invalid, or supervisord is shutting down.
        """
        return preview(read_files(self._supervisord, self._runs, is_preview=is_preview), self._runs)

    def failure_output(self) -> str:
        """Return the end of the output of the program that has failed the last deployment."""
        return self._step.output or self._step.trial.last_output()

    def perform(self, command: StepCommand) -> StepReport:
        """Do what the master asks for, unless that has been done, and report the progress.

        Raises:
            RPCError: the command belongs to an earlier deployment, or supervisord is shutting down.
        """
        if command.deployment in self._earlier:
            raise RPCError(Faults.FAILED, "the command belongs to an earlier update")
        if self._is_leaving():
            raise RPCError(Faults.SHUTDOWN_STATE)

        if command.deployment != self._step.command.deployment:
            self._begin_step(command)
        step = self._step
        step.command = command
        step.attended_s = self._tracker.now_s()

        if command.action is StepAction.REVERT:
            self._revert()
        elif command.action is StepAction.KEEP:
            self._keep()
        elif step.stage is _Stage.PREPARED and self._may_load(command.action):
            self._load()

        loaded = tuple(reported_digest(self._loaded_config(name)) for name in command.groups)
        step.is_settled |= command.settled == loaded and not self._waiting
        self._conclude()
        return self._report()

    # --- the steps -------------------------------------------------------------------------

    def _begin_step(self, command: StepCommand) -> None:
        earlier = self._step
        earlier.trial.end_tests()
        self._earlier.append(earlier.command.deployment)
        step = self._step = _Step(command, Trial(self._tracker))

        # The earlier release has not succeeded, so a reversal returns to the one before it.
        is_unfinished = earlier.stage in (_Stage.PREPARED, _Stage.TRIAL, _Stage.REVERTING)
        if is_unfinished or earlier.command.deployment == command.replaces:
            step.previous = earlier.previous
            step.interrupted = earlier.interrupted
        step.is_pinned = earlier.is_pinned

        if command.action not in (StepAction.REVERT, StepAction.KEEP):
            reading = self._read_previewed()
            step.planned = reading.changes if reading is not None else []
        self._hook()
        self._report_stages()

    def _read_previewed(self) -> Reading | None:
        """Reread the files. If they are not those of the preview, fail the step and return None."""
        try:
            reading = read_files(self._supervisord, self._runs)
        except RPCError:  # its text may quote a command line
            self._step.failure = "its files have changed since the preview, and are invalid"
            return None

        if reading.digest != self._step.command.files:
            self._step.failure = "its files have changed since the preview"
            return None
        return reading

    def _may_load(self, action: StepAction) -> bool:
        if action is StepAction.PREPARE or self._step.failure:
            return False
        if action is StepAction.LOAD_IF_IDLE:
            report = self._pending_report()
            return not report.restarts and not report.is_active
        return True

    def _load(self) -> None:
        step = self._step
        reading = self._read_previewed()
        if reading is None:
            return

        # A deployment that this one replaces may be in the middle of stopping further groups.
        names = [each.name for each in (*reading.changes, *self._waiting)]
        changes = [self._change(name, reading.configs.get(name)) for name in dict.fromkeys(names)]

        # The host may have loaded a part of the release without testing it, as after a reboot.
        loaded_early = self._loaded_early()
        for change in changes:
            step.previous.setdefault(change.name, change.old)

        step.stage = _Stage.TRIAL
        self._begin_loading(changes, loaded_early)

    def _loaded_early(self) -> list[ProcessHooks]:
        """Return the processes of the groups that may already have definitions of the release."""
        step = self._step
        changed = {each.name for each in step.planned}
        names = (name for name in step.groups if name in step.previous or name not in changed)
        return [hooks for name in names for hooks in self._members(name)]

    def _revert(self) -> None:
        step = self._step
        if step.stage in (_Stage.REVERTING, _Stage.REVERTED):
            return
        step.output = step.output or step.trial.last_output()

        touched = {hooks.group for hooks in step.interrupted}
        changes = [
            self._change(name, old)
            for name, old in step.previous.items()
            if name in touched or old is not self._loaded_config(name)
        ]
        if changes:
            self._guard.log(
                "warn", f"reverting the update: {step.failure or 'the master has requested it'}"
            )

        step.stage = _Stage.REVERTING
        self._begin_loading(changes, [])

    def _keep(self) -> None:
        step = self._step
        if step.stage in (_Stage.KEPT, _Stage.REVERTED):
            return

        step.output = step.output or step.trial.last_output()
        step.trial.end_tests()
        step.stage = _Stage.KEPT
        step.failing_s = self._tracker.now_s()
        self._report_stages()

    def _conclude(self) -> None:
        """End the trial of the release or of the previous definitions, if it is over."""
        step = self._step
        command = step.command

        if step.stage is _Stage.TRIAL and command.action is StepAction.CONFIRM:
            # A failover may be about to start an untested program here.
            if command.settled is None or self._trial_report().state is not StepState.PASSED:
                return
            step.stage = _Stage.CONFIRMED
        elif step.stage is _Stage.REVERTING and not self._waiting:
            # Without a change, there is nothing that the master would have to start.
            is_started = step.is_settled or not step.previous
            if not step.revert_failure and (not is_started or step.trial.waiting_for()):
                return
            step.stage = _Stage.REVERTED
        else:
            return

        step.trial.end_tests()
        step.is_pinned = False
        self._report_stages()

    def _change(self, name: str, new: ProcessGroupConfig | None) -> GroupChange:
        return GroupChange(self._supervisord, self._runs, name, new, self._step.interrupted)

    def _begin_loading(self, changes: list[GroupChange], retested: list[ProcessHooks]) -> None:
        step = self._step
        outdated = {hooks for each in changes for hooks in each.outdated}
        unchanged = [h for each in changes for h in hooks_in(each.group) if h not in outdated]

        earlier_trial = step.trial
        step.trial = Trial(self._tracker, unchanged, step.command.were_failing)
        step.trial.take_tests(earlier_trial)
        step.trial.watch(hooks for hooks in retested if hooks not in outdated)
        step.is_pinned = True
        step.is_settled = False

        self._loading = Loading(
            self._supervisord,
            changes,
            interrupted=step.interrupted,
            failing=lambda change: self._failing(change.restarted),
            is_reversal=step.stage is _Stage.REVERTING,
            now_s=self._tracker.now_s,
        )
        self._report_stages()
        self._soon()

    # --- reports ---------------------------------------------------------------------------

    def _report(self) -> StepReport:
        step = self._step
        if step.stage is _Stage.PREPARED:
            return replace(self._pending_report(), failure=step.failure)
        if step.stage is _Stage.TRIAL:
            return replace(self._trial_report(), failure=step.failure)
        if step.stage is _Stage.CONFIRMED:
            return step.trial.results(StepState.CONFIRMED)
        if step.stage is _Stage.REVERTING:
            return replace(self._trial_report(), state=StepState.REVERTING, failure=step.failure)

        # After a success, the master ignores the state of a host that keeps what it has loaded.
        return StepReport(
            StepState.REVERTED if step.stage is _Stage.REVERTED else StepState.FAILED,
            failure=step.failure,
            revert_failure=step.revert_failure,
            has_other_files=not self.comparison.agrees(step.groups),
        )

    def _pending_report(self) -> StepReport:
        """Describe what loading would do now. An application may have moved since the preview."""
        step = self._step
        changes = [self._change(each.name, each.new) for each in step.planned]
        members = [hooks for name in step.groups for hooks in self._members(name)]

        affected = {hooks for each in changes for hooks in each.restarted}
        retested = [*self._loaded_early(), *(h for each in changes for h in each.rechecked)]
        affected.update(hooks for hooks in retested if self._tracker.is_active(hooks.namespec))
        affected.update(self._failing(retested))
        removed = (hooks for each in changes for hooks in each.removed)

        return StepReport(
            StepState.PENDING,
            restarts=tuple(namespecs(affected)),
            failing=tuple(namespecs(self._failing(list(affected)))),
            added=tuple(name for each in changes for name in each.added),
            stops=tuple(namespecs(hooks for hooks in removed if not hooks.is_stopped)),
            has_init_jobs=any(each.jobs for each in changes),
            is_active=not all(hooks.is_stopped for hooks in members),
        )

    def _trial_report(self) -> StepReport:
        step = self._step
        if waiting := self._waiting:
            stopping = namespecs(hooks for each in waiting for hooks in each.alive)
            if not stopping:
                return StepReport(StepState.LOADING)
            return StepReport(StepState.LOADING, f"{', '.join(stopping[:3])} to stop", is_slow=True)

        if waiting_for := step.trial.waiting_for():
            return StepReport(StepState.STARTING, waiting_for, is_slow=step.trial.has_init_job())
        if not step.is_settled:
            return StepReport(StepState.STARTING)

        healthy_time_s = step.command.healthy_time_s
        if step.stage is _Stage.TRIAL and (recent := step.trial.working_for_less(healthy_time_s)):
            groups = ", ".join(sorted({hooks.group for hooks in recent})[:3])
            return StepReport(StepState.TESTING, f"{groups} to stay up for {healthy_time_s} s")
        return step.trial.results(StepState.PASSED)

    def _report_stages(self) -> None:
        """Pass on to the master what the deployment is doing to each program."""
        step = self._step
        stages: dict[str, UpdateStage] = {}

        if step.is_pinned:
            members = (hooks for name in step.groups for hooks in self._members(name))
            stages |= dict.fromkeys(namespecs(members), UpdateStage.TRIAL)

        if step.stage in (_Stage.PREPARED, _Stage.TRIAL):
            removed = (hooks for each in step.planned for hooks in each.removed)
            stages |= dict.fromkeys(namespecs(removed), UpdateStage.REMOVAL)

        for change in self._waiting:
            stages |= dict.fromkeys(namespecs(change.outdated), UpdateStage.REPLACEMENT)

            # What the release has removed is about to return.
            if step.stage is _Stage.REVERTING:
                stages |= dict.fromkeys(change.added, UpdateStage.REPLACEMENT)

        self._tracker.programs.set_stages(stages)

    # --- supervisord's loop ----------------------------------------------------------------

    def _hook(self) -> None:
        """Advance the step after each loop iteration, when no list of groups is in use."""
        if self._is_hooked:
            return
        tick = self._supervisord.tick
        advance = self._guard.wrap(self._advance, False)
        abort = self._guard.wrap(self._abort, None)

        def tick_and_advance(*arguments: Any, **options: Any) -> None:
            if (self._step.is_pinned or self._waiting) and not advance():
                abort("internal error in supervisord; see its log")
            tick(*arguments, **options)

        self._supervisord.tick = tick_and_advance
        self._is_hooked = True

    def _advance(self) -> bool:
        """Continue loading and testing, and return True.

        The caller's `Guard` wrapper returns False instead if this raises an exception.
        """
        step = self._step
        if self._is_leaving():
            self._abort("supervisord is shutting down or reloading")
            return True

        problem = self._advance_loading()
        if not self._tracker.conditions.has_master:
            step.attended_s = self._tracker.now_s()
            self._start_without_master()
        elif self._tracker.now_s() > step.attended_s + FORGOTTEN_AFTER_S:
            self._keep()

        # `supervisorctl update` has loaded something newer, which no reversal may undo.
        for name in step.trial.drop_replaced(self._supervisord):
            step.previous.pop(name, None)

        step.trial.check()
        problem = problem or step.trial.failure
        if step.stage is _Stage.KEPT:
            self._unpin_once_working()
        elif step.stage is _Stage.REVERTING:
            step.revert_failure = step.revert_failure or problem
        elif step.stage is _Stage.TRIAL and problem:
            step.failure = step.failure or problem

            # Without the agent, nothing would start the programs that the reversal stops. Until
            # it returns, `autorestart` keeps the release running as well as it can.
            if step.command.reverts and self._tracker.conditions.is_connected():
                self._revert()
                self._advance()  # before `autorestart` runs the failed program again
        return True

    def _advance_loading(self) -> str:
        """Load the groups that have stopped. Return why the others cannot be loaded, or ''."""
        if self._loading is None:
            return ""
        try:
            self._loading.advance(self._handle_loaded)
        except LoadingError as error:
            self._guard.log("warn", f"the update has failed: {error}")
            self._loading.cancel()
            self._report_stages()
            return str(error)
        return ""

    def _start_without_master(self) -> None:
        """Start the services that the deployment has stopped, once no master is expected."""
        step = self._step
        if self._waiting:
            return

        for name in step.previous:
            members = self._members(name)

            # The new release must not overtake its migration, which only the master starts.
            if step.stage is not _Stage.REVERTING and any(map(self._is_due_init_job, members)):
                continue
            for hooks in members:
                if self._tracker.resume_after_update(hooks.namespec):
                    with hooks.causes.attributed_to(BY_UPDATE):
                        hooks.process.spawn()

    def _is_due_init_job(self, hooks: ProcessHooks) -> bool:
        run = self._tracker.run(hooks.namespec)
        has_completed = run is not None and run.phase is Phase.COMPLETED
        return self._tracker.instruction(hooks.namespec).is_init_job and not has_completed

    def _handle_loaded(self, change: GroupChange, loaded: list[ProcessHooks]) -> None:
        step = self._step
        step.trial.add(loaded, step.interrupted.intersection(change.outdated))
        if step.stage is _Stage.TRIAL:
            step.trial.test(change.rechecked)
        else:
            step.trial.end_tests(change.name)

        report_loaded_sections(self._supervisord)
        self._report_stages()
        self._guard.log("info", f"the update has {change.kind} the group {change.name}")
        self._soon()

    def _unpin_once_working(self) -> None:
        """Let a release that was kept fail over again, when a failure may be due to its host."""
        step = self._step
        now_s = self._tracker.now_s()
        if self._waiting or step.trial.is_failing():
            step.failing_s = now_s
        elif not step.failure or now_s > step.failing_s + KEPT_TRIAL_S:
            step.is_pinned = False
            self._report_stages()

    def _abort(self, problem: str) -> None:
        step = self._step
        step.failure = step.failure or problem
        step.is_pinned = False
        self._loading = None
        self._report_stages()
        self._guard.log("warn", f"the update was interrupted: {problem}")

    # --- helpers ---------------------------------------------------------------------------

    @property
    def _waiting(self) -> list[GroupChange]:
        return self._loading.waiting if self._loading is not None else []

    def _is_leaving(self) -> bool:
        return bool(self._supervisord.options.mood < SupervisorStates.RUNNING)

    def _members(self, group: str) -> list[ProcessHooks]:
        return hooks_in(self._supervisord.process_groups.get(group))

    def _loaded_config(self, name: str) -> ProcessGroupConfig | None:
        group = self._supervisord.process_groups.get(name)
        return group.config if group else None

    def _failing(self, processes: list[ProcessHooks]) -> list[ProcessHooks]:
        """Return those of the processes that should work but do not."""
        found = ((hooks, condition(self._tracker, hooks)) for hooks in processes)
        return [hooks for hooks, each in found if each.failed or each.starting]
