"""Performs `supervisorctl reread` and `update` step by step, without blocking supervisord.

An update applies exactly the changes that an earlier reread reported, or fails without changing
anything. Once started, it continues without the agent. Its stops and removals share one caller ID,
so the stops are not recorded as an operator's intent.
"""

from __future__ import annotations

import contextlib
import hmac
import itertools
import secrets
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

import supervisor.options
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import RUNNING_STATES, ProcessStates, SupervisorStates
from supervisor.xmlrpc import Faults, RPCError

from supvisors.domain.runs import BY_UPDATE, HealthState, Phase
from supvisors.plugin.config_hook import PATHS, TAP_VARIABLE
from supvisors.plugin.guard import Guard
from supvisors.plugin.rpc.callers import own_caller
from supvisors.plugin.tap.process_hooks import ProcessHooks, hooks_of, monotonic_ns, spawn_error_of
from supvisors.plugin.tap.run_control import RunControl
from supvisors.supervision.runs.tracker import RunTracker
from supvisors.text.expansion import strict_expansion, without_environment

#: How long to wait for a process to exit after its SIGKILL was due.
KILL_TIMEOUT_S: Final = 30
PROBLEM_LENGTH_MAX: Final = 800
_DIGEST_LENGTH: Final = 16
_LEAVING: Final = (
    "supervisord is shutting down or reloading; it will load the whole configuration when it "
    "starts again"
)
#: Caller IDs for updates. They are negative because HTTP connections count from 0.
_callers: Final = itertools.count(-1, -1)


@dataclass(frozen=True)
class _Step:
    """The update of one group: remove the configuration `old`, then add `new`; each may be None."""

    name: str
    old: Any
    new: Any

    @property
    def change(self) -> str:
        return "added" if self.old is None else "removed" if self.new is None else "changed"

    @property
    def has_agent(self) -> bool:
        configs = [c for group in (self.old, self.new) if group for c in group.process_configs]
        return any((c.environment or {}).get(TAP_VARIABLE) == PATHS.tap for c in configs)


@dataclass
class _Update:
    """The state of a running or finished update.

    Attributes:
        deadline_s: when stopping the current group times out, on `time.monotonic`; None until that
            stop begins.
    """

    digest: str = ""
    steps: deque[_Step] = field(default_factory=deque)
    done: list[_Step] = field(default_factory=list)
    problem: str = ""
    deadline_s: float | None = None
    caller: int = field(default_factory=lambda: next(_callers))

    @property
    def is_in_progress(self) -> bool:
        return bool(self.steps) and not self.problem


class GroupUpdate:
    """Rereads the configuration and updates the groups of one supervisord, until it reloads.

    Args:
        soon: makes supervisord run its next loop iteration without waiting.
        runs: has the results of the health checks, and restarts unhealthy processes.
    """

    def __init__(
        self, guard: Guard, supervisord: Any, soon: Callable[[], None], runs: RunControl
    ) -> None:
        self._runs = runs
        self._tracker = runs.tracker
        self._guard = guard
        self._supervisord = supervisord
        self._soon = soon
        self._secret = secrets.token_bytes(16)
        self._run = _Update()
        self._is_hooked = False

    def reread(self) -> dict[str, Any]:
        """Reread the configuration; return the pending changes, their digest and our options."""
        found = self._read()
        steps = [step for step in found if not step.has_agent]
        return {
            **{
                w: [s.name for s in steps if s.change == w] for w in ("added", "changed", "removed")
            },
            "digest": self._digest(steps),
            "spared": [step.name for step in found if step.has_agent],
            "options": self._supervisord.options.supvisors.effective,
        }

    def begin(self, digest: str) -> dict[str, Any]:
        """Start to apply the configuration changes that `digest` identifies; return the progress.

        An update that has already started is not started again.

        Raises:
            RPCError: the changes no longer match the digest, or the configuration cannot be reread.
        """
        if digest != self._run.digest or not digest:
            steps = [step for step in self._read() if not step.has_agent]
            if digest != self._digest(steps):
                text = "the configuration or the active groups changed after the preview"
                raise RPCError(
                    Faults.FAILED, f"nothing was updated because {text}. Hint: run the update again"
                )
            self._run = _Update(digest, deque(steps))
            self._hook()
        return self.progress()

    def progress(self) -> dict[str, Any]:
        """Return the progress of the last update, and the current health of the groups."""
        run = self._run
        groups = self._supervisord.process_groups
        processes = {
            f"{step.name}:{name}": process
            for step in run.done
            if step.new is not None and step.name in groups
            for name, process in groups[step.name].processes.items()
        }
        starting_states = (ProcessStates.STARTING, ProcessStates.BACKOFF)
        return {
            "digest": run.digest,
            "done": [step.name for step in run.done],
            "waiting": [step.name for step in run.steps],
            "problem": run.problem,
            "starting": [
                name for name, process in processes.items() if process.state in starting_states
            ],
            "failed": [f"{name} {why}" for name, p in processes.items() if (why := _failure(p))],
            "down": [
                name
                for name in processes
                if (last := self._tracker.run(name)) and last.phase is Phase.STOPPED_BY_UPDATE
            ],
            "groups": [
                health for each in groups.values() if (health := _group_health(each, self._tracker))
            ],
        }

    def _read(self) -> list[_Step]:
        """Reread the configuration; return the changes in `supervisorctl update` order."""
        if self._run.is_in_progress:
            text = (
                f"another update is in progress (at the group {self._run.steps[0].name}). Hint: "
                "try again when it has finished"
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
        added, changed, removed = self._supervisord.diff_to_active()
        groups = self._supervisord.process_groups
        return [
            *(_Step(old.name, old, None) for old in removed),
            *(_Step(new.name, groups[new.name].config, new) for new in changed),
            *(_Step(new.name, None, new) for new in added),
        ]

    def _digest(self, steps: list[_Step]) -> str:
        """Return a digest of the steps. It is keyed, so it cannot be used to guess passwords."""
        facts = [
            self._run.digest,
            *((step.name, step.change, _canonical(step.new)) for step in steps),
        ]
        text = ascii(facts).encode()
        return hmac.new(self._secret, text, "sha256").hexdigest()[:_DIGEST_LENGTH]

    def _is_leaving(self) -> bool:
        return bool(self._supervisord.options.mood < SupervisorStates.RUNNING)

    def _hook(self) -> None:
        """Advance the update after each loop iteration, when no list of groups is in use."""
        if self._is_hooked:
            return
        tick = self._supervisord.tick
        advance = self._guard.wrap(self._advance, False)

        def tick_and_advance(*arguments: Any, **options: Any) -> Any:
            if self._run.is_in_progress and not advance():
                self._run.problem = "internal error in supervisord. Hint: see supervisord's log"
            return tick(*arguments, **options)

        self._supervisord.tick = tick_and_advance
        self._is_hooked = True

    def _advance(self) -> bool:
        """Continue to remove or add the next group of the update, and return True.

        The caller's `Guard` wrapper returns False instead if this raises an exception.
        """
        run = self._run
        step = self._run.steps[0]
        group = self._supervisord.process_groups.get(step.name)
        if self._is_leaving() and run.deadline_s is None:
            run.problem = _LEAVING
        elif (group.config if group else None) is not step.old:
            run.problem = (
                f"the group {step.name} was added or removed by another command during the "
                "update. Hint: run the update again"
            )
        elif group is None or self._remove(group):
            self._add(step)
        if run.problem:
            self._guard.log("warn", f"the update has failed: {run.problem}")
        return True

    def _remove(self, group: Any) -> bool:
        """Stop a group and remove it once it has stopped; return whether it has been removed."""
        run = self._run
        name = group.config.name
        if run.deadline_s is None:
            wait_s = max((c.stopwaitsecs for c in group.config.process_configs), default=0)
            run.deadline_s = time.monotonic() + wait_s + KILL_TIMEOUT_S
        with own_caller(run.caller):
            for process in sorted(group.processes.values()):
                if problem := self._stop(process):
                    run.problem = f"cannot remove the group {name}: {problem[:PROBLEM_LENGTH_MAX]}"
                    return False
            if self._supervisord.remove_process_group(name):
                return True
        if time.monotonic() > run.deadline_s:
            run.problem = (
                f"timed out waiting for the group {name} to stop. Hint: check 'supervisorctl "
                "status' on that host"
            )
        return False

    def _stop(self, process: Any) -> str | None:
        """Stop a process or cancel its restart. Return Supervisor's error message, if any."""
        hooks = hooks_of(process)
        with hooks.causes.attributed_to(BY_UPDATE) if hooks else contextlib.nullcontext():
            if hooks is not None:
                self._runs.cancel_restart(hooks)
            return process.stop() if process.state in RUNNING_STATES else None

    def _add(self, step: _Step) -> None:
        run = self._run
        run.deadline_s = None
        if step.new is not None and self._is_leaving():
            run.problem = _LEAVING
            return
        try:
            if step.new is not None:
                self._supervisord.add_process_group(step.new)
        except (OSError, ValueError) as error:  # a log file or a FastCGI socket cannot be opened
            run.problem = (
                f"cannot add the group {step.name} ({error}). Hint: fix the cause and run the "
                "update again"
            )
            return
        run.done.append(run.steps.popleft())
        self._guard.log("info", f"the update has {step.change} the group {step.name}")
        self._soon()


def _canonical(value: Any) -> Any:
    """Return the content of a configuration object in a form that is equal on every reread."""
    if isinstance(value, list):
        return sorted(map(ascii, map(_canonical, value)))
    if isinstance(value, type) or callable(value) or not hasattr(value, "__dict__"):
        return value
    return [
        (key, _canonical(each)) for key, each in sorted(vars(value).items()) if key != "options"
    ]


def _failure(process: Any) -> str:
    if process.state == ProcessStates.FATAL:
        return f"is FATAL ({spawn_error_of(process)})"
    hooks = hooks_of(process)
    if process.state == ProcessStates.EXITED and hooks is not None and not hooks.reported.expected:
        return f"exited with status {process.exitstatus}"
    return ""


class _Condition(NamedTuple):
    """What one process adds to the fields of a `GroupHealthBody`. At most one field is set."""

    healthy_s: float | None = None
    starting: str = ""
    failed: str = ""


def _condition(hooks: ProcessHooks, tracker: RunTracker, now_s: float) -> _Condition:
    name = hooks.namespec
    health = hooks.health
    run = tracker.run(name)
    checked = run.health if run is not None else HealthState.NONE
    is_alive = hooks.process.state in RUNNING_STATES or hooks.reported.again
    if run is not None and checked in (HealthState.LATE, HealthState.UNHEALTHY):
        return _Condition(failed=f"{name} is {checked.name} ({run.health_reason})")
    if not health.has_recovered(now_s):
        if is_alive:
            return _Condition(starting=f"{name} to recover (it {health.last_failure})")
        return _Condition(failed=f"{name} {health.last_failure} and is not running")
    if checked is HealthState.WAITING:
        return _Condition(starting=f"{name} to become ready")
    if checked is HealthState.READY:
        return _Condition(tracker.health.age_s(name))
    if health.healthy_since_s is not None:
        return _Condition(now_s - health.healthy_since_s)
    return _Condition(starting=name if is_alive else "")


def _group_health(group: Any, tracker: RunTracker) -> dict[str, Any] | None:
    """Return a group's uptime, crashes and starting or failed processes, as a `GroupHealthBody`.

    Return None if no process of the group runs or has failed.
    """
    now_s = monotonic_ns() / 1e9
    members = [hooks for each in group.processes.values() if (hooks := hooks_of(each)) is not None]
    conditions = [_condition(hooks, tracker, now_s) for hooks in members]
    healthy_s = [each.healthy_s for each in conditions if each.healthy_s is not None]
    starting = [each.starting for each in conditions if each.starting]
    failed = [each.failed for each in conditions if each.failed]
    crashed = [hooks for hooks in members if hooks.health.crashes]
    if not (healthy_s or starting or failed or crashed):
        return None
    last_crash = f"{crashed[-1].namespec} {crashed[-1].health.last_failure}" if crashed else ""
    return {
        "name": group.config.name,
        "healthy_s": round(min(healthy_s, default=-1.0), 1),
        "starting": starting,
        "failed": failed,
        "crashes": sum(hooks.health.crashes for hooks in crashed),
        "last_crash": last_crash,
    }
