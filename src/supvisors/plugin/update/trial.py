"""Tests the processes that a deployment has loaded, or whose checks it has changed."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from supervisor.states import ProcessStates

from supvisors.domain.deployments import StepReport, StepState
from supvisors.domain.runs import HealthState, Phase, ProgramKind
from supvisors.plugin.config.host_options import has_timestamps
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.control.process_hooks import ProcessHooks, find_hooks
from supvisors.plugin.logs.log_reading import ProgramLog
from supvisors.supervision.runs.tracker import RunTracker
from supvisors.text.timestamps import without_timestamps

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: How much of each log of a failed process is reported.
OUTPUT_BYTES_MAX: Final = 4000


class Condition(NamedTuple):
    """The state of one process. No field is set if it need not run.

    Attributes:
        starting: what it has yet to do, such as "shop:web to become ready".
        is_recovering: it is starting after a crash or a failed start.
        failed: why it does not work.
    """

    is_working: bool = False
    starting: str = ""
    is_recovering: bool = False
    failed: str = ""


def condition(tracker: RunTracker, hooks: ProcessHooks) -> Condition:
    """Return whether a process works, or else why it does not."""
    name = hooks.namespec
    health = hooks.health
    run = tracker.run(name)
    instruction = tracker.instruction(name)
    if run is None or instruction.is_scheduled:
        return Condition()

    # After a failover, the old host still has the last run that failed there.
    if instruction.assigned_to and not tracker.is_active(name):
        return Condition()

    if run.health in (HealthState.LATE, HealthState.UNHEALTHY):
        return Condition(failed=f"{name} is {run.health.name}: {run.health_reason}")

    if not tracker.is_active(name):
        verb = {Phase.START_FAILED: "failed to start", Phase.CRASHED: "has exited"}.get(run.phase)
        if verb is None or instruction.is_held:
            return Condition()
        return Condition(failed=f"{name} {verb}: {run.error}")

    if not health.has_recovered(tracker.now_s()):
        starting = f"{name} to recover after it {health.last_failure}"
        return Condition(starting=starting, is_recovering=True)
    if instruction.is_init_job:
        return Condition(starting=f"{name} to complete")
    if run.health is HealthState.WAITING or health.healthy_since_s is None:
        return Condition(starting=f"{name} to become ready")
    return Condition(is_working=True)


def is_serving(tracker: RunTracker, hooks: ProcessHooks) -> bool:
    """Return whether a process is RUNNING at this moment, and passes its checks."""
    run = tracker.run(hooks.namespec)
    is_healthy = run is not None and run.health in (HealthState.NONE, HealthState.READY)
    return is_healthy and bool(hooks.process.state == ProcessStates.RUNNING)


@dataclass
class _Subject:
    """What a trial has seen of one process.

    A worker with a job limit exits and starts again all the time. It need not prove itself again
    after each expected exit, and any other exit fails the trial. So nothing here is ever reset.

    Attributes:
        crashes: those that preceded the trial.
        has_only_new_checks: only its checks have changed, so only their results apply.
        working_since_s: when it first worked, on the monotonic clock.
        has_passed: each of its checks has passed, or could not be attempted.
        has_skipped_check: the latter applies to one.
    """

    crashes: int = 0
    has_only_new_checks: bool = False
    working_since_s: float | None = None
    has_passed: bool = False
    has_skipped_check: bool = False


class Trial:
    """Records the first failure of a new process, which a quick restart could otherwise hide.

    Args:
        unchanged: the other processes of the updated groups. Those that work now must work again
            after the update, but may crash in between, for example while their store restarts.
        were_failing: the namespecs of the programs that did not work before. The failure of such a
            program is no deterioration, so it fails the trial only if the program is required.

    Attributes:
        failure: describes that failure, or is ''.
    """

    def __init__(
        self,
        tracker: RunTracker,
        unchanged: Iterable[ProcessHooks] = (),
        were_failing: Collection[str] = (),
    ) -> None:
        self._tracker = tracker
        self._unchanged = [hooks for hooks in unchanged if is_serving(tracker, hooks)]
        self._were_failing = frozenset(were_failing)

        self._subjects: dict[ProcessHooks, _Subject] = {}
        #: The processes whose failure is no deterioration, with the time at which each was loaded.
        self._excused: dict[ProcessHooks, float] = {}
        #: The processes whose checks are on test, so that their failure restarts nothing.
        self._on_test: set[ProcessHooks] = set()
        #: By namespec, for how long a working process had run when the update stopped it.
        self._uptimes_s: dict[str, float] = {}
        #: Where each log ended when its process entered the trial. Earlier output is not shown.
        self._log_starts: dict[ProgramLog, tuple[int, int]] = {}
        for hooks in self._unchanged:
            self._note_log_starts(hooks)

        self.failure = ""
        self._failure_output = ""

    # --- the processes ---------------------------------------------------------------------

    def add(self, loaded: Iterable[ProcessHooks], stopped: Iterable[ProcessHooks]) -> None:
        """Test the new processes of a group, which replace the ones that were stopped."""
        working = (each for each in stopped if each.health.has_recovered(self._tracker.now_s()))
        self._uptimes_s |= {each.namespec: _run_time_s(each) for each in working}

        for hooks in loaded:
            self._include(hooks, _Subject())

    def watch(self, processes: Iterable[ProcessHooks]) -> None:
        """Test processes that were loaded earlier. Their past crashes may have been fixed."""
        for hooks in processes:
            self._include(hooks, _Subject(crashes=hooks.health.crashes))

    def test(self, rechecked: Iterable[ProcessHooks]) -> None:
        """Test the new checks of processes that are not restarted."""
        for hooks in rechecked:
            self._on_test.add(hooks)
            self._tracker.health.begin_test(hooks.namespec)
            self._include(hooks, _Subject(has_only_new_checks=True))

    def _include(self, hooks: ProcessHooks, subject: _Subject) -> None:
        self._note_log_starts(hooks)

        name = hooks.namespec
        if name in self._were_failing and not self._tracker.instruction(name).is_required:
            self._excused[hooks] = self._tracker.now_s()
        else:
            self._subjects[hooks] = subject

    def _note_log_starts(self, hooks: ProcessHooks) -> None:
        self._log_starts |= {log: log.end() for log in hooks.logs.values()}

    def take_tests(self, earlier: Trial) -> None:
        """Keep the checks of a failed trial on test, until the previous ones have been loaded."""
        self._on_test |= earlier._on_test

    def end_tests(self, group: str = "") -> None:
        """Let the checks of one group or of all act normally again."""
        for hooks in [each for each in self._on_test if group in ("", each.group)]:
            self._on_test.remove(hooks)
            self._tracker.health.end_test(hooks.namespec)

    def drop_replaced(self, supervisord: Supervisor) -> set[str]:
        """Forget the processes that `supervisorctl update` has replaced; return their groups."""
        known = (*self._subjects, *self._excused, *self._unchanged)
        gone = {each for each in known if find_hooks(supervisord, each.namespec) is not each}
        if not gone:
            return set()

        self._subjects = {each: s for each, s in self._subjects.items() if each not in gone}
        self._excused = {each: s for each, s in self._excused.items() if each not in gone}
        self._unchanged = [each for each in self._unchanged if each not in gone]

        groups = {each.group for each in gone}
        for group in groups:
            self.end_tests(group)
        return groups

    # --- checking --------------------------------------------------------------------------

    def check(self) -> None:
        """Note what each process has shown since the last call, and set `failure` at the first."""
        if self.failure:
            return

        for hooks, subject in self._subjects.items():
            self.failure = self._failure_of(hooks, subject)
            if self.failure:
                self._failure_output = self._output(hooks)
                return

            if subject.has_passed or not condition(self._tracker, hooks).is_working:
                continue

            evidence = self._tracker.health.evidence(hooks.namespec)
            subject.working_since_s = subject.working_since_s or self._tracker.now_s()
            subject.has_passed = not evidence.pending
            subject.has_skipped_check = evidence.has_skipped

    def _failure_of(self, hooks: ProcessHooks, subject: _Subject) -> str:
        name = hooks.namespec
        if subject.has_only_new_checks:
            return self._tracker.health.evidence(name).failure

        if hooks.health.crashes > subject.crashes:
            return f"{name} {hooks.health.last_failure}"
        if self._has_quit(hooks):
            return (
                f"{name} has exited without an error; keep it in the foreground, or set "
                "autorestart=false if it is a job"
            )

        now = condition(self._tracker, hooks)
        return self._tracker.health.evidence(name).failure if now.is_working else now.failed

    def _has_quit(self, hooks: ProcessHooks) -> bool:
        """Return whether a server has completed, in less time than its predecessor had run."""
        name = hooks.namespec
        run = self._tracker.run(name)
        if not run or run.phase is not Phase.COMPLETED or name not in self._uptimes_s:
            return False

        instruction = self._tracker.instruction(name)
        is_job = instruction.is_init_job or instruction.is_scheduled
        is_server = kind_of(hooks.process.config) is ProgramKind.SERVER and not is_job
        return is_server and _run_time_s(hooks) < self._uptimes_s[name]

    def waiting_for(self) -> str:
        """Return a phrase such as "shop:web to become ready" for a process that has yet to pass."""
        return next(iter(self._unproven().values()), "")

    def _unproven(self) -> dict[ProcessHooks, str]:
        found = {}
        for hooks, subject in self._subjects.items():
            if subject.has_passed:
                continue
            now = condition(self._tracker, hooks)
            pending = self._tracker.health.evidence(hooks.namespec).pending
            if text := now.starting or pending or (now.failed and f"{hooks.namespec} to recover"):
                found[hooks] = text

        for hooks in self._unchanged:
            if hooks in self._subjects or is_serving(self._tracker, hooks):
                continue
            now = condition(self._tracker, hooks)
            if now.is_recovering or now.failed:
                found[hooks] = f"{hooks.namespec} to recover"
        return found

    def has_init_job(self) -> bool:
        """Return whether one of the new init jobs is running."""
        names = (hooks.namespec for hooks in self._subjects)
        tracker = self._tracker
        return any(tracker.instruction(n).is_init_job and tracker.is_active(n) for n in names)

    def working_for_less(self, time_s: float) -> list[ProcessHooks]:
        """Return the processes that have begun to work less than this many seconds ago."""
        now_s = self._tracker.now_s()
        since_s = {hooks: each.working_since_s or now_s for hooks, each in self._subjects.items()}

        # An excused process may never work, so its time counts from its loading.
        recent = []
        for hooks, began_s in (since_s | self._excused).items():
            run = self._tracker.run(hooks.namespec)
            if run is None or self._tracker.instruction(hooks.namespec).is_scheduled:
                continue

            # One that has completed or was stopped has no more to show.
            if not self._tracker.is_active(hooks.namespec) and run.phase is not Phase.RESTART_DUE:
                continue
            if now_s < began_s + time_s:
                recent.append(hooks)
        return recent

    def is_failing(self) -> bool:
        """Return whether one of the processes does not work at this moment."""
        conditions = (condition(self._tracker, hooks) for hooks in self._subjects)
        return any(each.failed or each.starting for each in conditions)

    # --- results ---------------------------------------------------------------------------

    def results(self, state: StepState) -> StepReport:
        """Return the report of a host that has passed, with what was and was not tested."""
        tested = []
        untested = []
        for hooks, subject in self._subjects.items():
            run = self._tracker.run(hooks.namespec)
            has_completed = hooks.process.laststart and run and run.phase is Phase.COMPLETED
            if subject.has_passed or has_completed:
                tested.append(hooks.namespec)
            else:
                untested.append(hooks.namespec)

        unchecked = [h.namespec for h, each in self._subjects.items() if each.has_skipped_check]
        still_failing = []
        for hooks in self._excused:
            now = condition(self._tracker, hooks)
            if now.failed or now.is_recovering:
                still_failing.append(hooks.namespec)
            elif now.starting:
                unchecked.append(hooks.namespec)

        return StepReport(
            state,
            tested=tuple(tested),
            untested=tuple(untested),
            unchecked=tuple(unchecked),
            still_failing=tuple(still_failing),
        )

    def last_output(self) -> str:
        """Return the end of the output of the process that has failed, or that is not ready."""
        return self._failure_output or next(map(self._output, self._unproven()), "")

    def _output(self, hooks: ProcessHooks) -> str:
        """Return the end of what a process has written to stdout and stderr since the update."""
        texts = []
        for log in hooks.logs.values():
            start, file_id = self._log_starts.get(log, (0, 0))
            end, current_id = log.end()
            offset = max(end - OUTPUT_BYTES_MAX, start if file_id == current_id else 0)
            with suppress(OSError):
                text = log.read(OUTPUT_BYTES_MAX, offset, 0).text.strip("\n")
                if has_timestamps(hooks.process.config):  # they would hide the repeats
                    text = without_timestamps(text)
                texts.append(text.split("\n", 1)[-1] if offset > start else text)
        return "\n".join(map(_without_repeats, filter(None, texts)))


def _run_time_s(hooks: ProcessHooks) -> float:
    return float(hooks.process.laststop - hooks.process.laststart)


def _without_repeats(output: str) -> str:
    """Return the output of the last attempt to start, if all attempts wrote the same lines."""
    lines = output.split("\n")
    periods = (n for n in range(1, len(lines) // 2 + 1) if lines[n:] == lines[:-n])
    return "\n".join(lines[-next(periods, len(lines)) :])
