"""This host's part in a deployment: it loads, tests, confirms or reverts the definitions.

The master repeats each `StepCommand`, and may die between any two. Once loading has begun, it
continues without the master and without the agent, and so does the reversal after a failure.
`stages.py` has the stages and their transitions.

Nothing here survives a restart or a reload of supervisord, which loads the files. The master's
next command then tests what has been loaded, and the master reports a release that should not be.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from supervisor.options import ProcessGroupConfig
from supervisor.states import SupervisorStates
from supervisor.xmlrpc import Faults, RPCError

from supvisors.domain.deployments import StepAction, StepCommand, StepReport, StepState
from supvisors.domain.runs import BY_UPDATE, Phase, UpdateStage
from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_in
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.environment.reverted_files import RevertedFiles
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
from supvisors.plugin.update.stages import REVERSAL, TRIAL, Event, Progress, Stage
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


@dataclass
class _Step:
    """This host's part in one deployment.

    Attributes:
        command: the latest one.
        planned: the changes that the files had at the first command.
        earlier_runs: the scheduled jobs that these would have interrupted then; see `_job_runs`.
        previous: the configuration to which each group reverts, or None for a group that is new.
        interrupted: the processes that were running when the deployment stopped them.
        switched_off: the namespecs of those that only the release had started, after its reversal.
        failure, output: why the release has failed, and the end of the failed program's output.
        revert_failure: why the previous definitions do not work either.
        attended_s: when the last command arrived, or when the host last had no master.
        failing_s: when a program of a release that is kept was last seen not to work.
    """

    command: StepCommand
    trial: Trial
    progress: Progress
    planned: list[GroupChange] = field(default_factory=list)
    earlier_runs: set[tuple[str, int]] = field(default_factory=set)
    previous: dict[str, ProcessGroupConfig | None] = field(default_factory=dict)
    interrupted: set[ProcessHooks] = field(default_factory=set)
    switched_off: set[str] = field(default_factory=set)
    failure: str = ""
    output: str = ""
    revert_failure: str = ""
    attended_s: float = 0.0
    failing_s: float = 0.0

    @property
    def stage(self) -> Stage:
        return self.progress.stage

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
        self.reverted_files = RevertedFiles(supervisord)
        self._runs = runs
        self._tracker = runs.tracker
        self._guard = guard
        self._supervisord = supervisord
        self._soon = soon

        # Deployment 0 is a placeholder, which has ended.
        ended = Progress(Stage.KEPT, is_pinned=False)
        self._step = _Step(StepCommand(0, StepAction.KEEP), Trial(runs.tracker), ended)
        self._earlier: deque[int] = deque(maxlen=_EARLIER_MAX)
        self._loading: Loading | None = None
        self._is_hooked = False

    # --- requests --------------------------------------------------------------------------

    def reread(self, *, is_preview: bool = False, key: str = "") -> dict[str, Any]:
        """Reread the configuration, and return what a deployment would change; see `preview`.

        Raises:
            RPCError: the configuration is invalid, or supervisord is shutting down.
        """
        try:
            reading = read_files(self._supervisord, self._runs, is_preview=is_preview)
        except RPCError:
            self.comparison.compare()  # the operator may overlook that this host would not boot
            raise
        self.reverted_files.poll()
        return preview(reading, self._runs, key)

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
            self._report_stages()
        elif command.action is StepAction.KEEP:
            self._keep()
        elif self._may_load(command.action):
            self._load()

        # One command can take the host through several stages, as when it only has to confirm.
        if self._has_settled():
            step.progress.transition(Event.SETTLE)
        if self._may_confirm():
            self._conclude(Event.CONFIRM)
        elif self._is_reversal_over():
            self._conclude(Event.END_REVERSAL)
        return self._report()

    # --- the steps -------------------------------------------------------------------------

    def _begin_step(self, command: StepCommand) -> None:
        earlier = self._step
        earlier.trial.end_tests()
        self._earlier.append(earlier.command.deployment)

        # The earlier release may still be failing, and must not spread to other hosts meanwhile.
        progress = Progress(Stage.PREPARED, is_pinned=earlier.progress.is_pinned)
        step = self._step = _Step(command, Trial(self._tracker), progress)

        # The earlier release has not succeeded, so a reversal returns to the one before it.
        is_unfinished = earlier.stage in (Stage.PREPARED, *TRIAL, *REVERSAL)
        if is_unfinished or earlier.command.deployment == command.replaces:
            step.previous = earlier.previous
            step.interrupted = earlier.interrupted

        # A host that returns after the end of a deployment has nothing to load.
        if command.action not in (StepAction.REVERT, StepAction.KEEP):
            reading = self._read_previewed()
            step.planned = reading.changes if reading is not None else []
            step.earlier_runs = self._job_runs(step.planned)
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
        step = self._step
        if not step.progress.accepts(Event.LOAD):
            return False

        # It is another host's turn, or this host's files are not those of the preview.
        if action is StepAction.PREPARE or step.failure:
            return False

        # A scheduled job has begun a run since the master chose this host.
        report = self._pending_report()
        if report.running_jobs:
            return False

        # The master takes this host for a standby, but a failover may have brought programs here.
        if action is StepAction.LOAD_IF_IDLE:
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

        step.progress.transition(Event.LOAD)
        self._begin_loading(changes, loaded_early)

    def _loaded_early(self) -> list[ProcessHooks]:
        """Return the processes of the groups that may already have definitions of the release."""
        step = self._step
        changed = {each.name for each in step.planned}
        names = (name for name in step.groups if name in step.previous or name not in changed)
        return [hooks for name in names for hooks in self._members(name)]

    def _revert(self) -> None:
        step = self._step
        if not step.progress.accepts(Event.REVERT):
            return
        step.output = step.output or step.trial.last_output()

        # A group whose stop was interrupted still has its old definition, but must start again.
        touched = {hooks.group for hooks in step.interrupted}

        # A standby has loaded nothing, but would read the new values at its first start.
        rotated = touched.union(step.command.rotated)
        previous = (step.previous.get(name) or self._loaded_config(name) for name in rotated)
        self.reverted_files.reject(filter(None, previous))

        changes = [
            self._change(name, old)
            for name, old in step.previous.items()
            if name in touched or old is not self._loaded_config(name)
        ]
        if changes:
            self._guard.log(
                "warn", f"reverting the update: {step.failure or 'the master has requested it'}"
            )

        self.reverted_files.poll()
        step.switched_off = self._switched_on(changes)
        step.progress.transition(Event.REVERT)
        self._begin_loading(changes, [])

    def _keep(self) -> None:
        step = self._step
        if not step.progress.accepts(Event.KEEP):
            return

        step.output = step.output or step.trial.last_output()
        step.trial.end_tests()
        step.progress.transition(Event.KEEP)
        step.failing_s = self._tracker.now_s()
        self._report_stages()

    def _has_settled(self) -> bool:
        """Return whether the master's command shows that it has started what is loaded now."""
        step = self._step
        if not step.progress.accepts(Event.SETTLE) or self._waiting:
            return False
        loaded = tuple(reported_digest(self._loaded_config(name)) for name in step.command.groups)
        return step.command.settled == loaded

    def _may_confirm(self) -> bool:
        step = self._step
        if not step.progress.accepts(Event.CONFIRM):
            return False

        # Other hosts have yet to pass.
        if step.command.action is not StepAction.CONFIRM:
            return False

        # A failover may be about to start an untested program here.
        if step.command.settled is None:
            return False
        return self._trial_report().state is StepState.PASSED

    def _is_reversal_over(self) -> bool:
        step = self._step
        if not step.progress.accepts(Event.END_REVERSAL) or self._waiting:
            return False

        # The previous definitions fail too, so waiting would only delay the report.
        if step.revert_failure:
            return True

        # The master has yet to start the programs. A host that has loaded nothing has none.
        if step.stage is Stage.REVERTING and step.previous:
            return False
        return not step.trial.waiting_for()

    def _conclude(self, event: Event) -> None:
        """End the trial of the release or of the previous definitions."""
        self._step.progress.transition(event)
        self._step.trial.end_tests()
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

        self._loading = Loading(
            self._supervisord,
            changes,
            interrupted=step.interrupted,
            switched_off=step.switched_off,
            failing=lambda change: self._failing(change.restarted),
            is_reversal=step.stage in REVERSAL,
            now_s=self._tracker.now_s,
        )
        self._report_stages()
        self._soon()

    def _switched_on(self, reversal: list[GroupChange]) -> set[str]:
        """Return the namespecs of the processes that only the failed release has started."""
        were_running = {hooks.namespec for hooks in self._step.interrupted}
        return {
            hooks.namespec
            for change in reversal
            for hooks in change.outdated
            if hooks.name in change.configs and not change.configs[hooks.name].autostart
            if hooks.process.config.autostart and hooks.namespec not in were_running
        }

    # --- reports ---------------------------------------------------------------------------

    def _report(self) -> StepReport:
        step = self._step
        if step.stage is Stage.PREPARED:
            return replace(self._pending_report(), failure=step.failure)
        if step.stage in TRIAL:
            return replace(self._trial_report(), failure=step.failure)
        if step.stage is Stage.CONFIRMED:
            return step.trial.results(StepState.CONFIRMED)
        if step.stage in REVERSAL:
            return replace(self._trial_report(), state=StepState.REVERTING, failure=step.failure)

        # After a success, the master ignores the state of a host that keeps what it has loaded.
        return StepReport(
            StepState.REVERTED if step.stage is Stage.REVERTED else StepState.FAILED,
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
        job_runs = self._job_runs(changes)

        return StepReport(
            StepState.PENDING,
            restarts=tuple(namespecs(affected)),
            failing=tuple(namespecs(self._failing(list(affected)))),
            added=tuple(name for each in changes for name in each.added),
            stops=tuple(namespecs(hooks for hooks in removed if not hooks.is_stopped)),
            running_jobs=tuple(sorted(name for name, _ in job_runs)),
            has_earlier_run=not job_runs.isdisjoint(step.earlier_runs),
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

        # A stopped program may be about to start again, which only the master knows.
        if step.stage in (Stage.LOADING, Stage.REVERTING):
            return StepReport(StepState.STARTING)

        # A release may crash soon after its start. The previous definitions need no such test.
        healthy_time_s = step.command.healthy_time_s
        if step.stage is Stage.TESTING and (recent := step.trial.working_for_less(healthy_time_s)):
            groups = ", ".join(sorted({hooks.group for hooks in recent})[:3])
            return StepReport(StepState.TESTING, f"{groups} to stay up for {healthy_time_s} s")
        return step.trial.results(StepState.PASSED)

    def _report_stages(self) -> None:
        """Pass on to the master what the deployment is doing to each program."""
        step = self._step
        stages: dict[str, UpdateStage] = {}

        # A release that fails here must not be tried on the next host by a failover.
        if step.progress.is_pinned:
            members = (hooks for name in step.groups for hooks in self._members(name))
            stages |= dict.fromkeys(namespecs(members), UpdateStage.TRIAL)

        # The release removes these programs, but may still be reverted.
        if step.stage in (Stage.PREPARED, *TRIAL):
            removed = (hooks for each in step.planned for hooks in each.removed)
            stages |= dict.fromkeys(namespecs(removed), UpdateStage.REMOVAL)

        # These programs are stopping, or must stay stopped until their group has been loaded.
        for change in self._waiting:
            stages |= dict.fromkeys(namespecs(change.outdated), UpdateStage.REPLACEMENT)

            # What the release has removed is about to return.
            if step.stage in REVERSAL:
                stages |= dict.fromkeys(change.added, UpdateStage.REPLACEMENT)

        # The master does not know about this reversal yet. While other hosts have the release, it
        # would start these programs again.
        if step.stage in REVERSAL and step.command.action is not StepAction.REVERT:
            stages |= dict.fromkeys(step.switched_off, UpdateStage.REPLACEMENT)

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
            if (self._step.progress.is_pinned or self._waiting) and not advance():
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
            # The quorum is lost, or the agent is down. The programs must not wait for its return.
            step.attended_s = self._tracker.now_s()
            self._start_without_master()
        elif self._tracker.now_s() > step.attended_s + FORGOTTEN_AFTER_S:
            # The master has lost its record of the deployment, so no command will end it.
            self._keep()

        # `supervisorctl update` has loaded something newer, which no reversal may undo.
        for name in step.trial.drop_replaced(self._supervisord):
            step.previous.pop(name, None)

        step.trial.check()
        problem = problem or step.trial.failure
        if step.stage is Stage.KEPT:
            # With `--no-revert`, a failed release stays loaded.
            self._unpin_once_working()
        elif step.stage in REVERSAL:
            # There is nothing further to return to, so a failure is only reported.
            step.revert_failure = step.revert_failure or problem
        elif step.stage in TRIAL and problem:
            # A program of the release has failed, or a group could not be loaded.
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
            if step.stage not in REVERSAL and any(map(self._is_due_init_job, members)):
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

        # A process that has only new checks keeps running, and must pass them during the trial.
        if step.stage in TRIAL:
            step.trial.test(change.rechecked)
        else:
            step.trial.end_tests(change.name)

        report_loaded_sections(self._supervisord)
        self.reverted_files.poll()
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
            # The release has never failed on this host, or has worked for long enough since.
            step.progress.transition(Event.UNPIN)
            self._report_stages()

    def _abort(self, problem: str) -> None:
        step = self._step
        step.failure = step.failure or problem
        step.progress.transition(Event.UNPIN)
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

    def _job_runs(self, changes: list[GroupChange]) -> set[tuple[str, int]]:
        """Return the namespec and the run ID of each scheduled job that loading would interrupt."""
        names = (hooks.namespec for each in changes for hooks in each.running_jobs)
        return {(name, run.run_id) for name in names if (run := self._tracker.run(name))}

    def _failing(self, processes: list[ProcessHooks]) -> list[ProcessHooks]:
        """Return those of the processes that should work but do not."""
        found = ((hooks, condition(self._tracker, hooks)) for hooks in processes)
        return [hooks for hooks, each in found if each.failed or each.starting]
