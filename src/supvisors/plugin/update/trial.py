"""Judges the processes that an update has loaded."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from supervisor.states import ProcessStates

from supvisors.domain.runs import HealthState, Phase, ProgramKind
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.control.process_hooks import ProcessHooks, find_hooks, monotonic_ns
from supvisors.plugin.logs.log_reading import ProgramLog
from supvisors.supervision.runs.tracker import RunTracker

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: How much of each log of a failed process is reported.
OUTPUT_BYTES_MAX: Final = 4000


class Condition(NamedTuple):
    """The state of one process. At most one field is set, and none if it need not run."""

    healthy_s: float | None = None
    starting: str = ""
    failed: str = ""


def condition(tracker: RunTracker, hooks: ProcessHooks) -> Condition:
    """Return for how long a process has worked, or else why it does not work."""
    name = hooks.namespec
    health = hooks.health
    now_s = monotonic_ns() / 1e9
    run = tracker.run(name)
    if run is None or tracker.instruction(name).is_scheduled:
        return Condition()
    if run.health in (HealthState.LATE, HealthState.UNHEALTHY):
        return Condition(failed=f"{name} is {run.health.name} ({run.health_reason})")
    if not tracker.is_active(name):
        verb = {Phase.START_FAILED: "failed to start", Phase.CRASHED: "has exited"}.get(run.phase)
        has_failed = verb and not tracker.instruction(name).is_held
        return Condition(failed=f"{name} {verb} ({run.error})" if has_failed else "")
    if not health.has_recovered(now_s):
        return Condition(starting=f"{name} to recover (it {health.last_failure})")
    if tracker.instruction(name).is_init_job:
        return Condition(starting=f"{name} to complete")
    if run.health is HealthState.WAITING or health.healthy_since_s is None:
        return Condition(starting=f"{name} to become ready")
    is_checked = run.health is HealthState.READY
    return Condition(tracker.health.age_s(name) if is_checked else now_s - health.healthy_since_s)


def is_serving(tracker: RunTracker, hooks: ProcessHooks) -> bool:
    """Return whether a process is RUNNING at this moment, and passes its checks."""
    run = tracker.run(hooks.namespec)
    is_healthy = run is not None and run.health in (HealthState.NONE, HealthState.READY)
    return is_healthy and bool(hooks.process.state == ProcessStates.RUNNING)


def _run_time_s(hooks: ProcessHooks) -> float:
    return float(hooks.process.laststop - hooks.process.laststart)


def _without_repeats(output: str) -> str:
    """Return the output of the last attempt to start, if all attempts wrote the same lines."""
    lines = output.split("\n")
    periods = (n for n in range(1, len(lines) // 2 + 1) if lines[n:] == lines[:-n])
    return "\n".join(lines[-next(periods, len(lines)) :])


class Trial:
    """Records the first failure of a new process, which a quick restart could otherwise hide.

    Args:
        unchanged: the other processes of the updated groups. Those that work now must work again
            after the update, but may crash in between, for example while their store restarts.

    Attributes:
        failure: describes that failure, or is ''.
        output: the end of the failed process's output.
    """

    def __init__(self, tracker: RunTracker, unchanged: Iterable[ProcessHooks] = ()) -> None:
        self._tracker = tracker
        self._unchanged = [hooks for hooks in unchanged if is_serving(tracker, hooks)]
        #: The new processes, each with the number of its crashes that do not count.
        self._crashes: dict[ProcessHooks, int] = {}
        #: By namespec, for how long a working process had run when the update stopped it.
        self._uptimes_s: dict[str, float] = {}
        #: The processes that keep running, and whose new checks are on test.
        self._tested: list[ProcessHooks] = []
        self._log_starts: dict[ProgramLog, tuple[int, int]] = {}
        self.failure = ""
        self.output = ""

    def add(self, loaded: Iterable[ProcessHooks], stopped: Iterable[ProcessHooks]) -> None:
        working = (each for each in stopped if each.health.has_recovered(monotonic_ns() / 1e9))
        self._uptimes_s |= {each.namespec: _run_time_s(each) for each in working}
        for hooks in loaded:
            self._crashes[hooks] = 0
            self._log_starts |= {log: log.end() for log in hooks.logs.values()}

    def test(self, rechecked: Iterable[ProcessHooks]) -> None:
        """Test the new checks of processes that keep running."""
        for hooks in rechecked:
            self._tested.append(hooks)
            self._tracker.health.begin_test(hooks.namespec)

    def drop_replaced(self, supervisord: Supervisor) -> set[str]:
        """Forget the processes that `supervisorctl update` has replaced; return their groups."""
        known = (*self._crashes, *self._unchanged)
        gone = {each for each in known if find_hooks(supervisord, each.namespec) is not each}
        self._crashes = {each: n for each, n in self._crashes.items() if each not in gone}
        self._unchanged = [each for each in self._unchanged if each not in gone]
        return {each.group for each in gone}

    def repeat(self) -> None:
        """Forget the past failures, because the operator may have fixed their cause."""
        self._crashes = {hooks: hooks.health.crashes for hooks in self._crashes}
        self.failure = self.output = ""

    def check(self) -> None:
        """Set `failure` if a new process has crashed or failed."""
        for hooks in self._tested:
            self.failure = self.failure or self._tracker.health.evidence(hooks.namespec).failure
        for hooks, crashes in () if self.failure else self._crashes.items():
            self.failure = condition(self._tracker, hooks).failed
            if hooks.health.crashes > crashes:
                self.failure = f"{hooks.namespec} {hooks.health.last_failure}"
            elif self._has_quit(hooks):
                hint = "keep it in the foreground, or set autorestart=false if it is a job"
                self.failure = f"{hooks.namespec} has exited without an error. Hint: {hint}"
            if self.failure:
                self.output = self._output(hooks)
                return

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

    def unsettled(self) -> dict[ProcessHooks, str]:
        """Return the processes that should work but do not, each with a description."""
        disturbed = (hooks for hooks in self._unchanged if not is_serving(self._tracker, hooks))
        found = {hooks: condition(self._tracker, hooks) for hooks in (*self._crashes, *disturbed)}
        texts = {hooks: text for hooks, c in found.items() if (text := c.starting or c.failed)}
        for hooks in (*self._crashes, *self._tested):
            if pending := self._tracker.health.evidence(hooks.namespec).pending:
                texts.setdefault(hooks, pending)
        return texts

    def last_output(self) -> str:
        """Return the end of the output of the process that has failed, or that is not ready."""
        return self.output or next(map(self._output, self.unsettled()), "")

    def describe(self) -> dict[str, Any]:
        """Return the fields of an `UpdateBody` that give the current state of the processes."""
        tracker = self._tracker
        times_s = (condition(tracker, hooks).healthy_s for hooks in self._crashes)
        rules = {hooks.namespec: tracker.instruction(hooks.namespec) for hooks in self._crashes}
        here = (name for name, each in rules.items() if each.is_managed and not each.assigned_to)
        return {
            "healthy_s": round(min((s for s in times_s if s is not None), default=-1.0), 1),
            "starting": list(self.unsettled().values()),
            "jobs": [name for name in rules if rules[name].is_init_job and tracker.is_active(name)],
            "down": [name for name in here if not tracker.is_active(name)],
        }

    def _output(self, hooks: ProcessHooks) -> str:
        """Return the end of what a process has written to stdout and stderr since the update."""
        texts = []
        for log in hooks.logs.values():
            start, file_id = self._log_starts.get(log, (0, 0))
            end, current_id = log.end()
            offset = max(end - OUTPUT_BYTES_MAX, start if file_id == current_id else 0)
            with suppress(OSError):
                text = log.read(OUTPUT_BYTES_MAX, offset, 0).text.strip("\n")
                texts.append(text.split("\n", 1)[-1] if offset > start else text)
        return "\n".join(map(_without_repeats, filter(None, texts)))
