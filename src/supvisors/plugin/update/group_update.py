"""Rereads the configuration, and loads or reverts its changes without blocking supervisord.

An update applies exactly the changes that an earlier reread reported, or fails without changing
anything. Once started, it continues without the agent and without the command, and so does the
reversal after a failure. The master follows it through `ProgramReport.update`.
"""

from __future__ import annotations

import hmac
import json
import secrets
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import supervisor.options
from supervisor.options import ProcessGroupConfig
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import SupervisorStates
from supervisor.xmlrpc import Faults, RPCError

from supvisors.domain.notice import Notice
from supvisors.domain.runs import SLOW_STOP_S, UpdateStage
from supvisors.plugin.config.definitions import is_same
from supvisors.plugin.config.start_mode import start_mode_of
from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_in
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.guard import Guard
from supvisors.plugin.update.file_comparison import FileComparison
from supvisors.plugin.update.group_change import GroupChange
from supvisors.plugin.update.trial import Trial, condition
from supvisors.text.expansion import strict_expansion, without_environment

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: How long to wait for a process to exit after its SIGKILL was due.
KILL_TIMEOUT_S: Final = 30
#: After this long without a request, the command counts as interrupted.
COMMAND_SILENCE_S: Final = 5
#: The trial of an interrupted update ends when the new processes have worked for this long.
UNATTENDED_TRIAL_S: Final = 60
PROBLEM_LENGTH_MAX: Final = 800
_DIGEST_LENGTH: Final = 16
_KINDS: Final = ("removed", "changed", "added")
_AGAIN: Final = "Hint: run the update again"


@dataclass
class _Update:
    """One update of this host, or its reversal.

    Attributes:
        batches: the remaining changes. Those of one batch proceed side by side.
        previous: the configuration to which each group returns after a failure, or None for none.
        interrupted: the processes that were running when the update stopped them.
        deadline_s: when the stops time out, on `time.monotonic`.
        problem: the error that has aborted it, or ''.
        failure, output: for a reversal, those of the failed trial.
    """

    trial: Trial
    changes: list[GroupChange] = field(default_factory=list)
    batches: list[list[GroupChange]] = field(default_factory=list)
    previous: dict[str, ProcessGroupConfig | None] = field(default_factory=dict)
    interrupted: set[ProcessHooks] = field(default_factory=set)
    deadline_s: float = 0.0
    is_on_trial: bool = False
    problem: str = ""
    failure: str = ""
    output: str = ""

    @property
    def waiting(self) -> list[GroupChange]:
        return [change for batch in self.batches for change in batch]


class GroupUpdate:
    """Rereads the configuration and updates the groups of one supervisord, until it reloads.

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
        self._secret = secrets.token_bytes(16)
        self._update = _Update(Trial(runs.tracker))
        self._state = "finished"
        self._announced: list[GroupChange] = []
        self._announced_digest = ""
        self._tested: set[ProcessHooks] = set()
        self._applied_digest = ""
        self._requested_s = 0.0
        self._unsettled_s = 0.0
        self._is_hooked = False

    # --- requests --------------------------------------------------------------------------

    def reread(self) -> dict[str, Any]:
        """Reread the configuration; return the fields of a `RereadBody`, and our options."""
        found = self._read()
        changes = [each for each in found if not each.has_agent]
        members = (hooks for each in changes for hooks in hooks_in(each.group))
        return {
            **{kind: [each.name for each in changes if each.kind == kind] for kind in _KINDS},
            "restarts": _names(each.restarted for each in changes),
            "stops": _names(set(each.alive).difference(each.restarted) for each in changes),
            "new": [name for each in changes for name in each.added],
            "jobs": _names(each.jobs for each in changes),
            "failing": _names(map(self._failing, changes)),
            "active": not all(hooks.is_stopped for hooks in members),
            "unfinished": self._state == "unfinished",
            "digest": self._digest(changes),
            "rules": json.dumps(self._supervisord.options.supvisors_sections),
            "checks": self._supervisord.options.supvisors_check_sections,
            "option_names": self._supervisord.options.supvisors_option_names,
            "unread": self._supervisord.options.supvisors_unread_options,
            "start_modes": {
                group.name: {each.name: start_mode_of(each) for each in group.process_configs}
                for group in self._supervisord.options.process_group_configs
            },
            "spared": [each.name for each in found if each.has_agent],
            "options": self._supervisord.options.supvisors.effective,
        }

    def perform(self, digest: str, step: str = "apply") -> dict[str, Any]:
        """Perform a step of `update_groups` in `api/table.py`, and return the progress.

        Raises:
            RPCError: the digest is outdated, or the configuration cannot be reread.
        """
        is_up_to_date = step == "finish" and digest == self._digest([])
        if step == "announce":
            self._announce(digest)
        elif step in ("apply", "try"):
            if digest != self._applied_digest:
                self._apply(digest, reverts=step == "try")
        elif digest not in (self._announced_digest, self._applied_digest) and not is_up_to_date:
            text = f"its supervisord was reloaded, or updated by another command. {_AGAIN}"
            raise RPCError(Faults.FAILED, text)
        elif step == "revert":
            self._revert()
        elif not self._update.batches:
            if is_up_to_date and digest != self._announced_digest:
                self._state = "finished"  # a later command has found nothing to change
            if self._state != "reverted" and (is_up_to_date or digest == self._applied_digest):
                self._runs.files.unfinished_groups = frozenset()
            self._update = _Update(Trial(self._tracker))
            self._state = "reverted" if self._state == "reverted" else "finished"
        self._report_stages()
        return self.progress()

    def progress(self) -> dict[str, Any]:
        """Return the state of the last update, as an `UpdateBody`."""
        self._requested_s = time.monotonic()
        update = self._update
        waiting = dict.fromkeys(each.name for each in update.waiting)
        return {
            "digest": self._applied_digest,
            "state": self._state,
            "done": [each.name for each in update.changes if each.name not in waiting],
            "waiting": list(waiting),
            "stopping": _names(each.alive for each in update.waiting),
            "problem": update.problem or update.trial.failure,
            "reverted_for": update.failure,
            "output": update.output or update.trial.output,
            **update.trial.describe(),
        }

    def warning(self) -> Notice | None:
        """Return the warning about an update that was interrupted or reverted, if there is one."""
        is_attended = time.monotonic() < self._requested_s + COMMAND_SILENCE_S
        if self._state == "finished":
            return self._earlier_warning()
        if self._state == "unfinished" and is_attended:
            return None
        update = self._update
        names = sorted({each.name for each in (*self._announced, *update.changes)})
        is_idle = not update.is_on_trial if self._state == "reverted" else not update.changes
        if is_idle and self.comparison.agrees(names):
            self._state = "finished"
            # `supervisorctl update` also ends the difference, but it loads the failed release.
            restored = (c.name for c in self._announced if c.old == self._loaded_config(c.name))
            self._runs.files.unfinished_groups -= set(restored)
            self._report_stages()
            return self._earlier_warning()
        subject = f"the update of {', '.join(names)[:100]}"
        if self._state == "unfinished":
            hint = "run 'supvisors cluster update' again"
            return Notice("update_unfinished", f"{subject} is unfinished", hint)
        return Notice(
            "update_reverted",
            f"{subject} was reverted, so the configuration files differ from the running "
            "definitions. A restart of supervisord would load the files",
            "restore or correct the files, and then run 'supvisors cluster update'",
        )

    def _earlier_warning(self) -> Notice | None:
        """Return a warning about the groups whose last update has ended without a success.

        A supervisord that restarts during or after such an update loads the failed release. That
        agrees with the files, so only a successful update ends this warning.
        """
        names = sorted(self._runs.files.unfinished_groups)
        if not names:
            return None
        return Notice(
            "update_not_confirmed",
            f"the last update of {', '.join(names)[:100]} did not succeed on this host, so the "
            "loaded definitions or the files may be those of a failed release",
            "make sure that the files are correct, and then run 'supvisors cluster update'",
        )

    # --- the files -------------------------------------------------------------------------

    def _read(self) -> list[GroupChange]:
        """Reread the configuration; return the changes in `supervisorctl update` order."""
        if waiting := self._update.waiting:
            text = (
                f"another update is in progress (at the group {waiting[0].name}). Hint: try again "
                "when it has finished"
            )
            raise RPCError(Faults.FAILED, text)
        if self._is_leaving():
            raise RPCError(
                Faults.SHUTDOWN_STATE,
                "supervisord is shutting down or reloading. Hint: try again later",
            )
        try:
            with strict_expansion(supervisor.options):
                SupervisorNamespaceRPCInterface(self._supervisord).reloadConfig()
        except RPCError as error:
            message = without_environment(error.text.removeprefix("CANT_REREAD: "))
            message = " ".join(message.split())[:PROBLEM_LENGTH_MAX]
            hint = "correct the configuration; run 'supvisors cluster check' for details"
            raise RPCError(Faults.CANT_REREAD, f"{message}. Hint: {hint}") from error
        added, _, removed = self._supervisord.diff_to_active()
        # Supervisor would miss a group in which only rule options have changed.
        changed = [
            new
            for new in self._supervisord.options.process_group_configs
            if (old := self._loaded_config(new.name)) is not None and not is_same(old, new)
        ]
        configs = {old.name: None for old in removed} | {new.name: new for new in changed + added}
        return [GroupChange(self._supervisord, self._runs, *each) for each in configs.items()]

    def _read_previewed(self, digest: str) -> list[GroupChange]:
        changes = [each for each in self._read() if not each.has_agent]
        if digest != self._digest(changes):
            text = "the configuration or the active groups changed after the preview"
            raise RPCError(Faults.FAILED, f"nothing was updated because {text}. {_AGAIN}")
        return changes

    def _digest(self, changes: list[GroupChange]) -> str:
        """Return a digest of the changes. It is keyed, so it cannot be used to guess passwords."""
        facts = [(each.name, each.kind, _canonical(each.new)) for each in changes]
        text = ascii([self._applied_digest, facts]).encode()
        return hmac.new(self._secret, text, "sha256").hexdigest()[:_DIGEST_LENGTH]

    def _loaded_config(self, name: str) -> ProcessGroupConfig | None:
        group = self._supervisord.process_groups.get(name)
        return group.config if group else None

    # --- the steps -------------------------------------------------------------------------

    def _announce(self, digest: str) -> None:
        self._announced = self._read_previewed(digest)
        self._announced_digest = digest
        self._runs.files.unfinished_groups |= {each.name for each in self._announced}
        if self._state != "unfinished":
            self._update = _Update(Trial(self._tracker))
        self._state = "unfinished"
        self._update.problem = ""
        self._update.trial.repeat()
        self._update.is_on_trial = bool(self._update.changes)

    def _apply(self, digest: str, *, reverts: bool) -> None:
        changes = self._read_previewed(digest)
        needs_master = any(each.order and each.new and each.alive for each in changes)
        if needs_master and not self._tracker.conditions.has_master:
            raise RPCError(
                Faults.FAILED,
                "nothing was updated because the host has no master, which must start the programs "
                "again. Hint: run the update again when 'supvisors status' shows a master",
            )
        self._applied_digest = digest
        self._state = "unfinished" if digest == self._announced_digest else "finished"
        self._begin(changes)
        self._update.previous = {each.name: each.old for each in changes if reverts}

    def _revert(self) -> None:
        """Return to the previous definitions. Without an update, only begin to warn."""
        failed = self._update
        if failed.changes and not failed.previous:
            return  # it is to be kept, or is itself a reversal
        self._state = "reverted"
        self._announced += failed.changes
        output = failed.trial.last_output()
        touched = {hooks.group for hooks in failed.interrupted}
        self._begin(
            [
                GroupChange(self._supervisord, self._runs, name, old, failed.interrupted)
                for name, old in failed.previous.items()
                if name in touched or old is not self._loaded_config(name)
            ]
        )
        self._update.interrupted = failed.interrupted
        self._update.failure = failed.problem or failed.trial.failure
        self._update.output = output
        self._guard.log("warn", f"reverting the update: {self._update.failure or 'by a command'}")

    def _begin(self, changes: list[GroupChange]) -> None:
        outdated = {hooks for each in changes for hooks in each.outdated}
        unchanged = (h for each in changes for h in hooks_in(each.group) if h not in outdated)
        waits_s = [hooks.process.config.stopwaitsecs for hooks in outdated]
        batches = [[each for each in changes if each.kind == kind] for kind in _KINDS]
        if max(waits_s, default=0) > SLOW_STOP_S:
            # The repair of a server must not wait for a worker that finishes a long job.
            free = (each for each in changes if self._state == "reverted" or not each.jobs)
            repairs = (each.split_off(self._failing(each)) for each in free)
            batches.insert(0, list(filter(None, repairs)))
        self._update = _Update(
            Trial(self._tracker, unchanged),
            changes,
            list(filter(None, batches)),
            deadline_s=time.monotonic() + sum(waits_s) + KILL_TIMEOUT_S,
            is_on_trial=bool(changes),
        )
        self._report_stages()
        self._hook()
        self._soon()

    def _failing(self, change: GroupChange) -> list[ProcessHooks]:
        """Return the outdated processes that should work but do not."""
        found = ((hooks, condition(self._tracker, hooks)) for hooks in change.restarted)
        return [hooks for hooks, each in found if each.failed or each.starting]

    def _report_stages(self) -> None:
        update = self._update
        groups = self._supervisord.process_groups
        tried = update.changes if update.is_on_trial else []
        planned = [*self._announced, *update.changes] if self._state == "unfinished" else []
        names = {
            UpdateStage.TRIAL: _names(hooks_in(groups.get(each.name)) for each in tried),
            UpdateStage.REMOVAL: _names(each.removed for each in planned),
            UpdateStage.REPLACEMENT: _names(each.outdated for each in update.waiting),
        }
        if self._state == "reverted":  # what the update has removed is about to return
            names[UpdateStage.REPLACEMENT] += (n for each in update.waiting for n in each.added)
        if not update.is_on_trial:
            self._end_tests(self._tested)
        self._tracker.programs.set_stages({n: stage for stage in names for n in names[stage]})

    def _end_tests(self, tested: Iterable[ProcessHooks]) -> None:
        for hooks in self._tested.intersection(tested):
            self._tested.remove(hooks)
            self._tracker.health.end_test(hooks.namespec)

    # --- supervisord's loop ----------------------------------------------------------------

    def _is_leaving(self) -> bool:
        return bool(self._supervisord.options.mood < SupervisorStates.RUNNING)

    def _hook(self) -> None:
        """Advance the update after each loop iteration, when no list of groups is in use."""
        if self._is_hooked:
            return
        tick = self._supervisord.tick
        advance = self._guard.wrap(self._advance, False)
        abort = self._guard.wrap(self._abort, None)

        def tick_and_advance(*arguments: Any, **options: Any) -> None:
            if self._update.is_on_trial and not advance():
                abort("internal error in supervisord. Hint: see supervisord's log")
            tick(*arguments, **options)

        self._supervisord.tick = tick_and_advance
        self._is_hooked = True

    def _advance(self) -> bool:
        """Continue the update and its trial, and return True.

        The caller's `Guard` wrapper returns False instead if this raises an exception.
        """
        update = self._update
        if self._is_leaving():
            update.previous = {}
            self._abort("supervisord is shutting down or reloading, and will load the files again")
            return True
        if update.batches:
            self._advance_batch(update.batches[0])
            update.batches = list(filter(None, update.batches))
        for name in update.trial.drop_replaced(self._supervisord):
            update.previous.pop(name, None)
        update.trial.check()
        now_s = time.monotonic()
        if update.trial.failure and not update.previous:
            self._end_tests(self._tested)  # nothing reverts these checks
        if update.previous and (update.problem or update.trial.failure):
            self._revert()
            self._advance()  # before `autorestart` runs the failed program again
        elif update.batches or (self._state != "reverted" and update.trial.unsettled()):
            self._unsettled_s = now_s
        elif now_s > max(self._unsettled_s, self._requested_s) + UNATTENDED_TRIAL_S:
            update.is_on_trial = False
            self._report_stages()
        return True

    def _advance_batch(self, batch: list[GroupChange]) -> None:
        """Stop the groups in the order of their applications, and load those that have stopped."""
        update = self._update
        for change in batch:
            if self._supervisord.process_groups.get(change.name) is not change.group:
                update.previous = {}
                self._abort(f"another command has added or removed {change.name}. {_AGAIN}")
                return
        orders = {change.order for change in batch if change.order and change.alive}
        for change in sorted(batch, key=lambda each: each.order):
            if not change.order or change.order >= max(orders, default=()):
                update.interrupted.update(change.stop_next())
            # An application that stops earlier also starts later.
            is_early = any(other[:1] < change.order[:1] for other in orders)
            if not (change.alive or is_early or update.problem):
                batch.remove(change)
                self._load(change)
        if batch and time.monotonic() > update.deadline_s:
            self._abort(
                f"timed out waiting for the group {batch[0].name} to stop. Hint: check "
                "'supervisorctl status' on that host"
            )

    def _load(self, change: GroupChange) -> None:
        interrupted = {hooks.namespec for hooks in self._update.interrupted}
        try:
            loaded = change.load(interrupted, is_reversal=self._state == "reverted")
        except (OSError, ValueError) as error:
            hint = "fix the cause and run the update again"
            self._abort(f"cannot add the group {change.name} ({error}). Hint: {hint}")
            return
        self._update.trial.add(loaded, self._update.interrupted.intersection(change.outdated))
        if self._state == "reverted":
            self._end_tests(hooks_in(change.group))
        else:
            self._tested.update(change.rechecked)
            self._update.trial.test(change.rechecked)
        self._report_stages()
        self._guard.log("info", f"the update has {change.kind} the group {change.name}")
        self._soon()

    def _abort(self, problem: str) -> None:
        self._update.problem = problem
        self._update.batches = []
        self._update.is_on_trial = False
        self._report_stages()
        self._guard.log("warn", f"the update has failed: {problem}")


def _names(lists: Iterable[Iterable[ProcessHooks]]) -> list[str]:
    return sorted(hooks.namespec for each in lists for hooks in each)


def _canonical(value: object) -> object:
    """Return the content of a configuration object in a form that is equal on every reread."""
    if isinstance(value, list):
        return sorted(map(ascii, map(_canonical, value)))
    if isinstance(value, type) or callable(value) or not hasattr(value, "__dict__"):
        return value
    return [
        (key, _canonical(each)) for key, each in sorted(vars(value).items()) if key != "options"
    ]
