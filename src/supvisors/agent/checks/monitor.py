"""Checks one process, from its spawn until it exits or its checks change.

The plugin holds the process's health. A monitor compares each result with the health in the last
report, and sends only a difference. It therefore needs no saved state after an agent restart.

The checks are those of the section that supervisord has loaded, or else of the cluster's rules.

Programs share no limit on concurrent attempts, because hanging checks could use up any such limit.
The load is still bounded: a process has one attempt at a time for each check, a program has
`ATTEMPTS_MAX`, and no attempt takes the descriptors that the agent needs for its other work.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
import os
from collections import defaultdict
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Any, Final, Literal

import msgspec

from supvisors.agent.checks.commands import CommandProbe
from supvisors.agent.checks.probes import AttemptError, MemoryProbe, probe_http, probe_tcp
from supvisors.agent.checks.schedule import (
    GRID_S,
    FailureCounts,
    PauseDetector,
    aligned_delay_s,
    first_delay_s,
)
from supvisors.agent.supervisord.local_actions import Supervisord
from supvisors.agent.supervisord.tap_frames import DoneFrame
from supvisors.agent.supervisord.tap_link import TapError
from supvisors.daemon.file_limit import has_spare_files
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import in_thread, start_task
from supvisors.domain.notice import Notice
from supvisors.domain.rules import START_ALLOWANCE_S, Check, CheckKind, ProcessRule
from supvisors.domain.runs import CheckOutcome, HealthState, Run, describe_check
from supvisors.domain.sections import HIDDEN_TEXT, NO_LOADED_CHECKS, LoadedChecks
from supvisors.files.root_commands import ROOT_HINT, why_not_as_root
from supvisors.rules.section_checks import with_section_checks
from supvisors.supervision.fence_guard import now_s
from supvisors.supervision.runs.programs import ERROR_LENGTH_MAX
from supvisors.text.expansion import with_process_num
from supvisors.text.output_search import TextSearch
from supvisors.text.timestamps import without_timestamps

#: The limit on concurrent attempts of one check, for all processes of a program together.
ATTEMPTS_MAX: Final = 8
MEMORY_PERIOD_S: Final = 5
MEMORY_FAILURES: Final = 2
WATCHDOG_GRACE_S: Final = 0.5
#: The longest period of a liveness check whose first result a deployment may be waiting for.
FIRST_PERIOD_S: Final = 5
#: The delay before a request that supervisord could not serve is repeated.
RETRY_S: Final = 1.0
LOG_PIECE_BYTES: Final = 64 * 1024
_SOCKET_LOST: Final = (
    "the notify socket of the process is lost or could not be created",
    "restart the process",
)
_NOT_LOGGED: Final = (
    "the process is older than its check, and its earlier output is in no log file",
    "restart the process",
)
_OUTPUT_LOST: Final = (
    "the text was not found, but may have been lost when its supervisord died",
    "restart the process if it is ready",
)
_FOREIGN_VARIABLE: Final = (
    "the check in the cluster's rules uses the environment of another host",
    "add the check to the program's section on this host, and run 'supvisors cluster update'",
)
_NO_SPARE_FILES: Final = (
    "the agent is close to its limit on open files",
    "raise minfds in [supervisord], and restart supervisord",
)

_checks_of: Final = attrgetter("readiness", "liveness", "memory_limit_bytes")


class _SkippedError(AttemptError):
    """This host may not run a check, such as a command that must not run as root."""


class _InvalidCommandError(AttemptError):
    """The section of a command is missing, or the command cannot be executed."""


class ExecutionFacts(msgspec.Struct):
    """The plugin's facts about a process; see `_describe_execution` in `plugin/actions.py`."""

    pid: int
    uid: int
    section: str
    process_num: int
    spawned_s: float
    logs: dict[str, tuple[int, int]]
    commands: dict[str, tuple[list[str], str]]
    notify: Literal["none", "open", "lost"]
    is_adopted: bool
    directory: str = ""
    environment: dict[str, str] = {}
    root_commands: list[str] = []
    has_other_users: bool = False
    watchdog_s: float = 0.0
    pinged_s: float = 0.0
    paused_s: float = 0.0
    extended_s: float = 0.0
    invalid: str = ""
    is_ready: bool = False
    is_triggered: bool = False
    checks: LoadedChecks = NO_LOADED_CHECKS
    is_on_test: bool = False
    has_timestamps: bool = False
    needs_evidence: bool = False
    ready_line: tuple[str, bool] = ("", False)


@dataclass(slots=True)
class Host:
    """The resources that all monitors of a host share.

    Attributes:
        name: the value of `%(host)s`.
        slots: by group, section of the program and element of the rules.
    """

    name: str
    supervisord: Supervisord
    has_unmet_requires: Callable[[str], bool]
    log: Log
    slots: defaultdict[tuple[str, str, str], asyncio.Semaphore] = field(
        default_factory=lambda: defaultdict(lambda: asyncio.Semaphore(ATTEMPTS_MAX))
    )
    commands: CommandProbe = field(default_factory=CommandProbe)
    pauses: PauseDetector = field(default_factory=lambda: PauseDetector(now_s()))
    memory: MemoryProbe = field(default_factory=MemoryProbe)


class Monitor:
    """Runs the checks of one process, each in its own task.

    Attributes:
        rule: the cluster's rule, with the loaded checks as soon as the plugin has sent them.
        run: the last report. Change it with `update`.
        warnings: by element of the rules, why its last attempt could not be made.
    """

    _facts: ExecutionFacts  # set by `_begin`, before any other task starts
    _counts: FailureCounts  # likewise

    def __init__(self, host: Host, namespec: str, rule: ProcessRule, run: Run) -> None:
        self.rule = rule
        self._cluster_rule = rule
        self.run = run
        self.warnings: dict[str, Notice] = {}
        self._host = host
        self._namespec = namespec

        self._loaded = NO_LOADED_CHECKS
        #: The checks that have yet to pass for the first time, if the plugin needs that evidence.
        self._awaited: list[str] = []
        #: One of them could not be attempted, and is no longer awaited.
        self._has_skipped_check = False
        #: Why the awaited liveness check has a command that cannot run, or ''.
        self._command_error = ""
        self._has_new_evidence = asyncio.Event()
        self._began_s = now_s()

        self._has_facts = False
        self._is_triggered = asyncio.Event()
        self._is_late = False
        self._has_been_live = run.health is HealthState.UNHEALTHY
        self._readiness_failure = "no attempt has finished yet", ""
        self._readiness_tried_s = 0.0
        self._command_results: dict[str, str] = {}
        self._root_problems: dict[object, asyncio.Future[str | Exception]] = {}
        #: By channel, the offset and file ID to read next.
        self._log_positions: dict[str, tuple[int, int]] = {}
        self._log_searches: dict[str, TextSearch] = {}
        self._has_lost_output = False

        self._tasks = {"begin": start_task(self._begin())}

    def is_valid_under(self, rule: ProcessRule) -> bool:
        """Return whether a new rule of the cluster leaves the checks of this process unchanged."""
        if _checks_of(rule) == _checks_of(self._cluster_rule):
            return True
        checks = _checks_of(with_section_checks(rule, self._loaded))
        return self._has_facts and checks == _checks_of(self.rule)

    def update(self, run: Run) -> None:
        """Start and cancel tasks so that they match the health in a new report."""
        self.run = run
        if not self._has_facts:
            return
        rule = self.rule
        is_waiting = rule.readiness is not None and not run.has_passed
        self._is_late &= is_waiting
        is_invalid = rule.readiness is None and "readiness" in self._loaded.section.options
        self._set_task("invalid", self._skip_readiness, is_needed=is_invalid and not run.has_passed)
        is_watched = run.health is not HealthState.WAITING
        is_unproven = is_waiting or (rule.readiness is not None and run.is_unchecked)
        self._set_task("readiness", self._check_readiness, is_needed=is_unproven)
        self._set_task("within", self._enforce_deadline, is_needed=is_waiting)
        self._set_task("liveness", self._check_liveness, is_needed=is_watched)
        self._set_task("memory_limit", self._check_memory, is_needed=is_watched)
        self._set_task("restart", self._restart, is_needed=run.health is HealthState.UNHEALTHY)

    def trigger(self) -> None:
        """Evaluate the watchdog now, because the process has sent more than a ping."""
        self._is_triggered.set()

    def close(self) -> None:
        """Cancel all attempts, which kills their commands."""
        for task in self._tasks.values():
            task.cancel()

    def _set_task(
        self, name: str, work: Callable[[], Coroutine[Any, Any, None]], *, is_needed: bool
    ) -> None:
        if is_needed and name not in self._tasks:
            self._tasks[name] = start_task(work())
        elif not is_needed and name in self._tasks:
            self._tasks.pop(name).cancel()
            self.warnings.pop(name, None)

    async def _begin(self) -> None:
        await self._await_facts()
        self._loaded = self._facts.checks
        self.rule = with_section_checks(self.rule, self._loaded)
        if _commands_of(self.rule) != _commands_of(self._cluster_rule):
            await self._await_facts()

        limits = {}
        if (liveness := self.rule.liveness) is not None:
            limits["liveness"] = 1 if liveness.kind is CheckKind.WATCHDOG else liveness.failures
        if self.rule.memory_limit_bytes:
            limits["memory_limit"] = MEMORY_FAILURES
        self._counts = FailureCounts(limits)

        self._log_positions = dict(self._facts.logs)
        if self._facts.needs_evidence:
            self._awaited = list(limits)
            self._begin_readiness_test()
            self._tasks["evidence"] = start_task(self._report_evidence())

        self._has_facts = True
        self.update(self.run)

    # --- requests to supervisord -----------------------------------------------------------

    async def _request(self, action: str, **arguments: object) -> DoneFrame:
        """Perform an action for this process. It is repeated if the connection is lost."""
        while True:
            try:
                return await self._host.supervisord.do(action, namespec=self._namespec, **arguments)
            except TapError:
                await asyncio.sleep(RETRY_S)

    async def _await_facts(self) -> None:
        while not await self._refresh_facts():
            await asyncio.sleep(RETRY_S)

    async def _refresh_facts(self) -> bool:
        """Fetch the facts; return False if the process has exited or supervisord has died."""
        commands = _commands_of(self.rule)
        done = await self._request("execution", execution=self.run.execution_id, commands=commands)

        if not done.fault:
            # msgspec's own parser rejects an environment that is not valid UTF-8.
            self._facts = msgspec.convert(json.loads(done.result), ExecutionFacts)
            if self._facts.invalid:
                self._warn(
                    "notify",
                    "notify_invalid",
                    f"has sent {self._facts.invalid} with an invalid value, which its checks "
                    "ignore",
                    "correct the program; sd_notify(3) lists the valid values",
                )
        return not done.fault

    async def _refresh_notifications(self) -> None:
        if self._facts.notify == "open":
            await self._refresh_facts()

    def _deadline_s(self, within_s: int) -> float:
        """Return by when the process must have finished its start, or a reload that it reported."""
        facts = self._facts
        return max((facts.paused_s or facts.spawned_s) + within_s, facts.extended_s)

    def _readiness_deadline_s(self, check: Check) -> float:
        """Return the same for a readiness check. One that corrects a wrong port begins again."""
        if self._facts.is_on_test:
            return self._began_s + check.within_s
        return self._deadline_s(check.within_s)

    async def _report(self, outcome: CheckOutcome, reason: str = "") -> None:
        execution = self.run.execution_id
        is_newly_late = outcome is CheckOutcome.LATE and self.run.health is not HealthState.LATE
        if outcome in (CheckOutcome.FAILED, CheckOutcome.OVER_LIMIT) or is_newly_late:
            facts = [("process", self._namespec), ("why", reason)]
            self._host.log.write("warn", "a health check failed", facts)
        await self._request("check", execution=execution, outcome=outcome, reason=reason)

    # --- evidence --------------------------------------------------------------------------

    async def _report_evidence(self) -> None:
        """Report which check has yet to pass for the first time, until all have passed."""
        while True:
            self._has_new_evidence.clear()
            awaited = next(iter(self._awaited), "")
            await self._request(
                "evidence",
                execution=self.run.execution_id,
                awaited=awaited,
                has_skipped=self._has_skipped_check,
                error=self._command_error if "liveness" in self._awaited else "",
            )
            if not awaited:
                return
            await self._has_new_evidence.wait()

    def _stop_awaiting(self, element: str, *, is_skipped: bool = False) -> None:
        """Record that a check has passed, or that it cannot be attempted."""
        if element in self._awaited:
            self._awaited.remove(element)
            self._has_skipped_check |= is_skipped
            self._has_new_evidence.set()

    def _begin_readiness_test(self) -> None:
        """Repeat the readiness check of a process that is ready, if its checks are on test."""
        check = self.rule.readiness
        if check is None or not (self._facts.is_on_test and self.run.has_passed):
            return

        self._awaited.insert(0, "readiness")
        self._tasks["test"] = start_task(self._test_readiness(check))

    async def _test_readiness(self, check: Check) -> None:
        deadline_s = now_s() + check.within_s
        while True:
            try:
                failure, hint = await self._attempt_readiness(check)
            except _SkippedError:
                self._stop_awaiting("readiness", is_skipped=True)
                return
            if self._is_untestable(check, failure):
                self.warnings.pop("readiness", None)
                self._stop_awaiting("readiness", is_skipped=True)
                return
            if not failure:
                self._stop_awaiting("readiness")
                return

            if now_s() >= deadline_s:
                result = f"has not passed within {check.within_s} s: {failure}"
                await self._report(
                    CheckOutcome.LATE, self._reason("readiness", check, result, hint)
                )
                return
            await asyncio.sleep(min(check.period_s, deadline_s - now_s()))

    def _is_untestable(self, check: Check, failure: str) -> bool:
        """Return whether only the next start can show if a readiness check works."""
        # A process gets its socket, sends READY=1 and writes its text only when it starts.
        if check.kind is CheckKind.NOTIFY:
            return not self._facts.is_ready
        is_lost = self._has_lost_output or self._facts.is_adopted
        return check.kind is CheckKind.LOG and bool(failure) and is_lost

    # --- readiness -------------------------------------------------------------------------

    async def _check_readiness(self) -> None:
        check = self.rule.readiness
        assert check is not None
        while True:
            began_s = now_s()
            try:
                failure, hint = await self._attempt_readiness(check)
            except _SkippedError:  # the attempts continue, because a reread may allow the check
                await self._skip_readiness()
            else:
                if not failure:
                    await self._report(CheckOutcome.PASSED)
                    return

                self._readiness_failure = failure, hint
                self._readiness_tried_s = began_s
                if self.run.is_unchecked:
                    await self._report(CheckOutcome.WITHDRAWN)
                await self._report_not_ready(check)
            await asyncio.sleep(began_s + check.period_s - now_s())

    async def _attempt_readiness(self, check: Check) -> tuple[str, str]:
        """Return why an attempt failed, or '' if it succeeded, and a hint.

        Raises:
            _SkippedError: this host may not run the check.
        """
        try:
            return await self._attempt("readiness", check), ""
        except _SkippedError:
            raise
        except AttemptError as error:
            return error.notice.title, error.notice.hint

    async def _skip_readiness(self) -> None:
        """Let the process run without its check. `SectionWatch` warns about an invalid one."""
        if not self.run.has_passed:
            await self._report(CheckOutcome.SKIPPED)

    async def _enforce_deadline(self) -> None:
        check = self.rule.readiness
        assert check is not None
        while True:
            await self._refresh_notifications()
            if (left_s := self._readiness_deadline_s(check) - now_s()) <= 0:
                break
            await asyncio.sleep(min(left_s, check.within_s))
        # The process may have become ready while the agent was down, so wait for one attempt.
        while self._readiness_tried_s < self._resumed_s() > now_s() - check.timeout_s:
            await asyncio.sleep(RETRY_S / 10)
        self._is_late = True
        await self._report_not_ready(check)

    async def _report_not_ready(self, check: Check) -> None:
        run = self.run
        was_late = run.health is HealthState.LATE and not self._facts.is_on_test
        is_late = self._is_late or was_late
        result = "has not passed"
        if is_late:
            # A process stays LATE if new rules raise `within`, but it has not missed the new limit.
            is_over = now_s() >= self._deadline_s(check.within_s) or self._is_late
            result += f" within {check.within_s} s" if is_over else " within its previous limit"
        failure, hint = self._readiness_failure
        reason = self._reason("readiness", check, f"{result}: {failure}", hint)
        health = HealthState.LATE if is_late else HealthState.WAITING
        is_new = (run.health, run.health_reason) != (health, reason) or self._facts.is_on_test
        if is_new and run.health is not HealthState.UNHEALTHY:
            await self._report(CheckOutcome.LATE if is_late else CheckOutcome.PENDING, reason)

    # --- liveness --------------------------------------------------------------------------

    async def _check_liveness(self) -> None:
        check = self.rule.liveness
        if check is None:
            return

        while check.kind is CheckKind.WATCHDOG:
            await self._check_watchdog(check)
            self._counts.succeed("liveness")  # it cannot be checked, and must not block a recovery
            self._stop_awaiting("liveness", is_skipped=True)
            if self._facts.notify != "open":
                return
            await asyncio.sleep(RETRY_S)  # supervisord, which receives the pings, may resume

        await self._repeat_liveness(check)

    async def _repeat_liveness(self, check: Check) -> None:
        first_period_s = check.period_s
        if "liveness" in self._awaited:
            first_period_s = min(check.period_s, FIRST_PERIOD_S)

        delay_s = first_delay_s(self._namespec, first_period_s)
        while True:
            await asyncio.sleep(aligned_delay_s(now_s(), delay_s))
            delay_s = check.period_s

            began_s = now_s()
            try:
                failure = await self._attempt("liveness", check)
            except AttemptError as error:
                self._counts.skip("liveness")
                self._handle_impossible_attempt(check, error)
                continue

            if failure:
                delay_s -= now_s() - began_s
                await self._refresh_notifications()
            self._has_been_live |= not failure

            if failure and began_s < self._allowance_end_s(check):
                self._counts.skip("liveness")
                if "liveness" in self._awaited:  # the process is still starting
                    delay_s = min(delay_s, first_period_s)
            else:
                reason = failure and self._reason("liveness", check, f"failed: {failure}")
                await self._count("liveness", reason, began_s)

    def _handle_impossible_attempt(self, check: Check, error: AttemptError) -> None:
        """Fail a deployment if a liveness command does not exist, as after a typing error."""
        if isinstance(error, _InvalidCommandError):
            result = f"cannot run: {error.notice.title}"
            self._command_error = self._reason("liveness", check, result)
            self._has_new_evidence.set()
        else:
            self._stop_awaiting("liveness", is_skipped=True)

    def _allowance_end_s(self, check: Check) -> float:
        """Return the time before which failures of the liveness check do not count."""
        readiness = self.rule.readiness
        is_ready = readiness is not None and self.run.has_passed and not check.within_s
        if (self._has_been_live or is_ready) and not self._facts.paused_s:
            return self._facts.extended_s
        default_s = readiness.within_s if readiness is not None else START_ALLOWANCE_S
        return self._deadline_s(check.within_s or default_s)

    async def _check_watchdog(self, check: Check) -> None:
        """Check the watchdog, and return if the process has no usable notify socket."""
        since_s = now_s()
        while True:
            self._is_triggered.clear()
            began_s = now_s()
            if not await self._refresh_facts() or self._facts.notify == "none":
                return

            facts = self._facts
            if facts.notify == "lost":
                self._set_warning(
                    "liveness", None if facts.is_adopted else AttemptError(*_SOCKET_LOST)
                )
                return

            if self._host.has_unmet_requires(self._namespec):
                since_s = began_s
            self._has_been_live |= facts.pinged_s > 0
            allowed_s = (facts.watchdog_s or math.inf) + WATCHDOG_GRACE_S
            due_s = max(facts.pinged_s, since_s, self._resumed_s()) + allowed_s
            due_s = max(due_s, self._allowance_end_s(check))

            if facts.is_triggered:
                await self._count("liveness", "liveness watchdog failed: WATCHDOG=trigger", began_s)
            elif began_s > due_s:
                reason = f"liveness watchdog failed: no WATCHDOG=1 for {facts.watchdog_s:g} s"
                await self._count("liveness", reason, began_s)
            elif began_s <= facts.pinged_s + allowed_s:
                await self._count("liveness", "", began_s)

            has_failed = facts.is_triggered or began_s > due_s
            # The first ping ends the allowance, but does not wake this task.
            delay_s = RETRY_S if has_failed else min(due_s - now_s(), allowed_s)
            if "liveness" in self._awaited:
                delay_s = min(delay_s, FIRST_PERIOD_S)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(delay_s):
                    await asyncio.sleep(GRID_S)  # this limits the cost of a flood of messages
                    await self._is_triggered.wait()

    async def _check_memory(self) -> None:
        limit_bytes = self.rule.memory_limit_bytes
        while limit_bytes:
            round_ = int(now_s() // MEMORY_PERIOD_S) + 1
            await asyncio.sleep(round_ * MEMORY_PERIOD_S - now_s())
            began_s = now_s()
            try:
                failure = await self._host.memory.probe(self._facts.pid, limit_bytes, round_)
            except AttemptError as error:
                self._set_warning("memory_limit", error)
                self._counts.skip("memory_limit")
                self._stop_awaiting("memory_limit", is_skipped=True)
            else:
                self._set_warning("memory_limit", None)
                await self._count("memory_limit", failure and f"memory_limit {failure}", began_s)

    async def _count(self, element: str, reason: str, began_s: float) -> None:
        """Count a result, which is a success if `reason` is '', and report a change of health."""
        if reason:
            outcome = self._counts.fail(
                element,
                began_s=began_s,
                resumed_s=self._resumed_s(),
                has_unmet_requires=self._host.has_unmet_requires(self._namespec),
            )
        else:
            outcome = self._counts.succeed(element)
            self._stop_awaiting(element)
        is_unhealthy = self.run.health is HealthState.UNHEALTHY
        is_news = outcome is (CheckOutcome.RECOVERED if is_unhealthy else CheckOutcome.FAILED)
        has_failed_test = outcome is CheckOutcome.FAILED and self._facts.is_on_test
        if outcome is None or not (is_news or has_failed_test):
            return

        if outcome is CheckOutcome.FAILED and element == "memory_limit" and self._has_worked:
            outcome = CheckOutcome.OVER_LIMIT
        await self._report(outcome, reason)

    @property
    def _has_worked(self) -> bool:
        """Whether the process has passed a check, or has no liveness check that it could pass."""
        return self._has_been_live or self.run.has_passed or not self.rule.liveness

    async def _restart(self) -> None:
        """Request the restart of an UNHEALTHY process until the plugin performs it.

        The reported health is not enough for a restart. It may date from before a restart of the
        agent, a change of the check or a failure of a required program.
        """
        while True:
            delay_s = RETRY_S
            if self._counts.is_satisfied:  # also if a reload has removed the check that failed
                await self._report(CheckOutcome.RECOVERED)
            elif self._counts.has_failed(
                resumed_s=self._resumed_s(),
                has_unmet_requires=self._host.has_unmet_requires(self._namespec),
            ):
                done = await self._request(
                    "restart_unhealthy",
                    execution=self.run.execution_id,
                    has_worked=self._has_worked,
                )
                delay_s = float(done.result or RETRY_S)
            await asyncio.sleep(delay_s)

    def _resumed_s(self) -> float:
        return self._host.pauses.observe(now_s())

    # --- single attempts -------------------------------------------------------------------

    async def _attempt(self, element: str, check: Check) -> str:
        """Return why an attempt failed, or '' if it succeeded.

        Raises:
            AttemptError: the attempt could not be made, which is also recorded as a warning.
        """
        if check.kind in (CheckKind.EXEC, CheckKind.LOG, CheckKind.NOTIFY):
            await self._refresh_facts()

        output = bytearray()
        group = self._namespec.partition(":")[0]
        try:
            slots = self._host.slots[group, self._facts.section, element]
            async with slots, asyncio.timeout(check.timeout_s):
                failure = await self._probe(element, check, output)
        except TimeoutError:
            failure = f"timed out after {check.timeout_s} s"
        except AttemptError as error:
            self._set_warning(element, error)
            raise

        self._set_warning(element, None)
        if check.kind is CheckKind.EXEC and failure != self._command_results.get(element):
            self._command_results[element] = failure
            facts = [
                ("process", self._namespec),
                ("check", check.target),
                ("result", failure or "passed"),
                ("output", output.decode(errors="replace").strip()),
            ]
            self._host.log.write("info", f"the result of a {element} command changed", facts)
        return failure

    async def _probe(self, element: str, check: Check, output: bytearray) -> str:
        facts = self._facts
        if check.kind in (CheckKind.TCP, CheckKind.HTTP, CheckKind.EXEC) and not has_spare_files():
            raise AttemptError(*_NO_SPARE_FILES)
        if check.target.endswith(HIDDEN_TEXT) or HIDDEN_TEXT in dict(check.headers).values():
            raise _SkippedError(*_FOREIGN_VARIABLE)

        match check.kind:
            case CheckKind.TCP:
                return await probe_tcp(self._target(check))
            case CheckKind.HTTP:
                headers = ((n, with_process_num(v, facts.process_num)) for n, v in check.headers)
                return await probe_http(self._target(check), tuple(headers))
            case CheckKind.LOG:
                return await self._search_output(self._target(check))
            case CheckKind.EXEC:
                return await self._run_command(element, check.target, output)

        if facts.is_ready:  # the plugin has received it before the rule
            return ""
        if facts.notify == "lost":
            raise AttemptError(*_SOCKET_LOST)
        # The plugin records READY=1 itself. A process that got no socket counts as having passed.
        since = " since RELOADING=1 or STOPPING=1" if facts.paused_s else ""
        return f"READY=1 was not received{since}" if facts.notify == "open" else ""

    async def _run_command(self, element: str, name: str, output: bytearray) -> str:
        facts = self._facts
        argv, problem = facts.commands[name]
        if argv and facts.uid == os.geteuid() == 0 and name not in facts.root_commands:
            await self._confirm_root(name, argv)

        variables = facts.environment | {
            "SUPVISORS_PROCESS": self._namespec,
            "SUPVISORS_PROCESS_NUM": str(facts.process_num),
            "SUPVISORS_PID": str(facts.pid),
        }

        try:
            if argv:
                return await self._host.commands.probe(
                    (self._namespec, element),
                    argv,
                    variables=variables,
                    directory=facts.directory,
                    uid=facts.uid,
                    output=output,
                )
        except AttemptError as error:
            problem = str(error)
        raise _InvalidCommandError(
            problem,
            f"set a valid command in [supvisors_check:{name}], then run 'supervisorctl reread'",
        )

    async def _confirm_root(self, name: str, argv: list[str]) -> None:
        """Raise `AttemptError` unless root may run a command. Its files may be on a hung disk."""
        facts = self._facts
        path = facts.environment.get("PATH", os.defpath)
        key = (*argv, facts.has_other_users)
        if key not in self._root_problems:
            self._root_problems[key] = in_thread(
                lambda: why_not_as_root(
                    argv, facts.directory, path, has_other_users=facts.has_other_users
                )
            )

        why = await asyncio.shield(self._root_problems[key])
        if isinstance(why, Exception):
            self._root_problems.pop(key, None)
            raise AttemptError(str(why), "raise the host's task limit") from why
        if why:
            raise _SkippedError(why, f"{ROOT_HINT.format(name)}, then run 'supervisorctl reread'")

    async def _search_output(self, text: str) -> str:
        """Return '' if the process has written a text, and otherwise why the check fails."""
        searched, is_found = self._facts.ready_line
        if searched != text:  # the process has got this check after its spawn
            is_found = await self._search_logs(text)
        return "" if is_found else "the text was not found"

    async def _search_logs(self, text: str) -> bool:
        """Search the log files for the output that was written since the last attempt.

        Raises:
            AttemptError: the text was not found, and some of the output cannot be searched.
        """
        clean = without_timestamps if self._facts.has_timestamps else str
        pending = list(self._log_positions)
        is_logged = "stdout" in pending
        while pending:
            channel = pending.pop(0)
            offset, file_id = self._log_positions[channel]
            argument = f"{channel} {LOG_PIECE_BYTES} {offset} {file_id}"
            done = await self._request("tail", argument=argument)
            if done.fault:
                is_logged &= channel != "stdout"
                continue

            piece, offset, file_id, has_more, has_gap = json.loads(done.result)
            self._has_lost_output |= has_gap
            search = self._log_searches.setdefault(channel, TextSearch(text, clean))
            if search.finds(piece, has_gap=has_gap):
                return True
            self._log_positions[channel] = offset, file_id
            if has_more:
                pending.append(channel)

        if self._facts.is_adopted:
            raise AttemptError(*_OUTPUT_LOST)
        if not is_logged:
            self._has_lost_output = True
            raise AttemptError(*_NOT_LOGGED)
        return False

    def _target(self, check: Check) -> str:
        if check.kind not in (CheckKind.TCP, CheckKind.HTTP):
            return with_process_num(check.target, self._facts.process_num)
        return check.target % {"process_num": self._facts.process_num, "host": self._host.name}

    def _reason(self, element: str, check: Check, result: str, hint: str = "") -> str:
        """Return a text for `health_reason`. A long one loses part of its target, or its hint."""
        is_private = check.kind is CheckKind.LOG and self._loaded.has_private_readiness
        target = "" if is_private else self._target(check)
        subject = f"{element} {describe_check(check.kind, target)}"
        reason = f"{subject} {result}" + (f". Hint: {hint}" if hint else "")
        if len(reason) > ERROR_LENGTH_MAX:
            reason = f"{subject[: ERROR_LENGTH_MAX // 2]} {result}"
        return reason[:ERROR_LENGTH_MAX]

    def _set_warning(self, element: str, error: AttemptError | None) -> None:
        """Record why the attempts of an element cannot be made, or with None that they can."""
        if error is not None:
            why = error.notice
            self._warn(element, why.code, f"is not checked by {element}: {why.title}", why.hint)
        else:
            self.warnings.pop(element, None)

    def _warn(self, key: str, code: str, what: str, hint: str) -> None:
        warning = Notice(code, f"{self._namespec} {what}", hint, key, f"process:{self._namespec}")
        if warning != self.warnings.get(key):
            self.warnings[key] = warning
            self._host.log.write("warn", "a health check cannot run", [("why", warning)])


def _commands_of(rule: ProcessRule) -> list[str]:
    """Return the names of the `[supvisors_check:NAME]` sections that a rule's checks run."""
    checks = filter(None, (rule.readiness, rule.liveness))
    return [check.target for check in checks if check.kind is CheckKind.EXEC]
