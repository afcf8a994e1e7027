"""Derives the health of a process from its checks, and limits its restarts after failures.

A deployment needs *evidence*: each check of a process has passed at least once. If only the checks
have changed, they are *on test* against the running process. Their failure then shows only in the
evidence, because the check is more likely to be wrong than the process.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from supvisors.domain.runs import (
    HOST_FAILURES_MAX,
    STABLE_S,
    CheckOutcome,
    ExecutionId,
    HealthState,
    Instruction,
    Phase,
    Run,
    describe_check,
)
from supvisors.domain.sections import LoadedChecks
from supvisors.supervision.runs.conditions import StartConditions
from supvisors.supervision.runs.programs import ANY_CHECK, ERROR_LENGTH_MAX, Program, ProgramTable

#: The delay before each restart of an unhealthy process. There are no more within the window.
#: A service uses only the first `HOST_FAILURES_MAX` delays, and then the master decides.
HEALTH_RESTART_DELAYS_S: Final = (0, 1, 2, 4, 8)
HEALTH_RESTART_WINDOW_S: Final = 600
#: The delay before each restart for `memory_limit`, of which there can be any number.
MEMORY_RESTART_DELAY_S: Final = 1

#: The states in which the liveness check and the memory limit can make a process UNHEALTHY.
_WATCHED: Final = (HealthState.READY, HealthState.LATE)


class CheckEvidence(NamedTuple):
    """Whether a process has passed all its checks. If so, both texts are ''. They have no secrets.

    Attributes:
        pending: what to wait for, such as "shop:web to pass its liveness check".
        failure: why a check has failed. `pending` is then ''.
        has_skipped: a check could not be attempted, so it has neither passed nor failed.
    """

    pending: str = ""
    failure: str = ""
    has_skipped: bool = False


class HealthTracker:
    """Applies the results of checks, counts failures, and decides on health restarts."""

    def __init__(
        self, programs: ProgramTable, conditions: StartConditions, monotonic_s: Callable[[], float]
    ) -> None:
        self._programs = programs
        self._conditions = conditions
        self._monotonic_s = monotonic_s

    # --- the health state ------------------------------------------------------------------

    def record_check(
        self, namespec: str, execution: ExecutionId, outcome: CheckOutcome, reason: str = ""
    ) -> None:
        """Apply a result of the checks to the process that was checked, if it is still current."""
        program = self._programs.get(namespec)
        run = _checked_run(program, execution)
        if run is None:
            return

        reason = reason[:ERROR_LENGTH_MAX]
        health = run.health
        is_waiting = health is not HealthState.UNHEALTHY and not self.has_passed(namespec, run)
        match outcome:
            case CheckOutcome.LATE | CheckOutcome.FAILED | CheckOutcome.OVER_LIMIT if (
                program.is_on_test
            ):
                program.test_failure = program.test_failure or reason
            case CheckOutcome.PASSED | CheckOutcome.SKIPPED if (
                run.is_unchecked or not run.has_passed
            ):
                is_unchecked = outcome is CheckOutcome.SKIPPED
                self._programs.update(program, has_passed=True, is_unchecked=is_unchecked)
            case CheckOutcome.WITHDRAWN if run.has_passed:
                self._programs.update(program, has_passed=False, is_unchecked=False)
            case CheckOutcome.PENDING if is_waiting and health is HealthState.WAITING:
                self._programs.set_health(program, HealthState.WAITING, reason)
            case CheckOutcome.LATE if is_waiting:
                self._fail(program, HealthState.LATE, reason)
            case CheckOutcome.OVER_LIMIT if health is HealthState.READY:
                self._programs.set_health(program, HealthState.UNHEALTHY, reason)
            case CheckOutcome.FAILED | CheckOutcome.OVER_LIMIT if health in _WATCHED:
                self._fail(program, HealthState.UNHEALTHY, reason)
            case CheckOutcome.RECOVERED if health is HealthState.UNHEALTHY:
                self._set_not_passed(program, HealthState.LATE)

        self.refresh(program)

    def _fail(self, program: Program, health: HealthState, reason: str) -> None:
        self._programs.set_health(program, health, reason)
        if program.run is not None and not program.run.is_failing:
            self._programs.update(program, is_failing=True)

        # A process that has worked for ten minutes is restarted here. With the count of an earlier
        # series, the master would take it for one that is being left UNHEALTHY, and move it.
        if program.run is not None and program.run.failures >= HOST_FAILURES_MAX:
            failures = _earlier_failures(program, program.health_since_s)
            if health is HealthState.UNHEALTHY and not failures:
                self._programs.update(program, failures=0)

    def age_s(self, namespec: str) -> float:
        """Return for how long a process has been in its current health state."""
        return self._monotonic_s() - self._programs.get(namespec).health_since_s

    def has_passed(self, namespec: str, run: Run) -> bool:
        """Return whether the current process has passed its readiness check, or has none."""
        return run.has_passed or not self._conditions.instruction(namespec).readiness

    def refresh(self, program: Program) -> None:
        """Derive the health of an existing process from its state, its checks and their results."""
        run = program.run
        if run is None:
            return

        has_passed = self.has_passed(program.namespec, run)
        is_waiting = run.awaits_readiness and run.health is not HealthState.UNHEALTHY
        if is_waiting and program.is_running and has_passed:
            self._programs.update(program, awaits_readiness=False)

        instruction = self._conditions.instruction(program.namespec)
        if run.is_unchecked and not instruction.readiness:
            self._programs.update(program, is_unchecked=False)

        has_checks = instruction.has_checks
        is_unhealthy = has_checks and run.health is HealthState.UNHEALTHY
        if run.is_failing and program.is_running and has_passed and not is_unhealthy:
            self._programs.update(program, is_failing=False)

        if not has_checks:
            self._programs.set_health(program, HealthState.NONE)
        elif is_unhealthy:
            pass
        elif not has_passed:
            if run.health not in (HealthState.WAITING, HealthState.LATE):
                self._set_not_passed(program, HealthState.WAITING)
        elif program.is_running:
            self._programs.set_health(program, HealthState.READY)
        else:
            self._programs.set_health(
                program, HealthState.WAITING, "the process is not RUNNING yet"
            )

    def apply_instruction(self, program: Program, before: Instruction, *, is_reload: bool) -> None:
        """Adapt an existing process to its new instruction.

        Args:
            is_reload: the rules have changed, which must not interrupt the process.
        """
        after = self._conditions.instruction(program.namespec)
        if is_reload and after.readiness not in ("", before.readiness):
            self._programs.update(program, has_passed=True)
        elif after.readiness and not before.readiness and program.is_running:
            # `autostart` was faster than the program's first instruction.
            self._programs.update(program, awaits_readiness=True)
        is_new_service = is_reload and after.counts_failures and not before.counts_failures
        if is_new_service and len(self._recent_restarts_s(program)) >= len(HEALTH_RESTART_DELAYS_S):
            # Otherwise the new rules would stop a process at once that was being left running.
            self._programs.update(program, failures=HOST_FAILURES_MAX)
        self.refresh(program)

    def apply_loaded_checks(
        self, program: Program, instruction: Instruction, checks: LoadedChecks
    ) -> None:
        """Adapt a process to its new section, given its previous instruction and checks."""
        loaded = self._conditions.checks_of(program.namespec)
        if (loaded.values, loaded.is_complete) == (checks.values, checks.is_complete):
            return

        # A new readiness check must not interrupt a process that is serving.
        if not instruction.readiness:
            self._programs.update(program, has_passed=True)
        program.awaited_check = ANY_CHECK
        self._restart_checks(program)
        self.refresh(program)

    def _restart_checks(self, program: Program) -> None:
        """Make the agent begin the checks of a process again, and ignore its earlier results."""
        if program.has_process and program.run is not None:
            self._programs.update(program, execution=program.run.execution + 1)

    def _set_not_passed(self, program: Program, health: HealthState) -> None:
        kind, _, target = self._conditions.instruction(program.namespec).readiness.partition(" ")
        reason = f"readiness {describe_check(kind, target)} has not passed"
        self._programs.set_health(program, health, reason[:ERROR_LENGTH_MAX])

    # --- evidence --------------------------------------------------------------------------

    def begin_test(self, namespec: str) -> None:
        """Put the changed checks of a process that keeps running on test, or repeat their test."""
        program = self._programs.add(namespec)
        program.is_on_test = True
        program.test_failure = ""
        program.awaited_check = ANY_CHECK
        self._restart_checks(program)

    def end_test(self, namespec: str) -> None:
        """Let the checks act normally again. For a revert, first load the previous checks."""
        program = self._programs.get(namespec)
        if program.is_on_test:
            program.is_on_test = False
            program.test_failure = ""
            self._restart_checks(program)

    def record_evidence(
        self,
        namespec: str,
        execution: ExecutionId,
        awaited: str,
        *,
        has_skipped: bool = False,
        error: str = "",
    ) -> None:
        """Record which check a process has yet to pass, such as `liveness`, or with '' none.

        Args:
            error: why a check can never pass, although the process may be healthy.
        """
        program = self._programs.get(namespec)
        run = _checked_run(program, execution)
        if run is None or not program.awaited_check:
            return

        program.awaited_check = awaited
        program.has_skipped_check = has_skipped
        program.check_error = error[:ERROR_LENGTH_MAX]
        if not awaited and not run.has_passed_all:
            self._programs.update(program, has_passed_all=True)

    def evidence(self, namespec: str) -> CheckEvidence:
        """Return whether every check has passed since the spawn, or since `begin_test`.

        A program that has no checks, or does not run on this host, has nothing to pass.
        """
        program = self._programs.get(namespec)
        if program.test_failure:
            return CheckEvidence(failure=f"{namespec} fails a new check ({program.test_failure})")

        run = program.active_run
        if run is None or not self._conditions.instruction(namespec).has_checks:
            return CheckEvidence()

        # On test, this state dates from the previous checks, which the new ones may correct.
        if run.health in (HealthState.LATE, HealthState.UNHEALTHY) and not program.is_on_test:
            return CheckEvidence(failure=f"{namespec} is {run.health.name} ({run.health_reason})")

        if not self.has_passed(namespec, run):
            return CheckEvidence(pending=f"{namespec} to pass its readiness check")

        # Until the agent has named the awaited check, an error belongs to the previous checks.
        if program.check_error and program.awaited_check != ANY_CHECK:
            return CheckEvidence(failure=f"{namespec} cannot be checked ({program.check_error})")
        if program.awaited_check:
            return CheckEvidence(pending=f"{namespec} to pass its {program.awaited_check} check")
        return CheckEvidence(has_skipped=program.has_skipped_check)

    # --- restarts --------------------------------------------------------------------------

    def restart_delay_s(self, namespec: str, execution: ExecutionId) -> float | None:
        """Return how long until an UNHEALTHY process may be restarted, or None if it may not."""
        program = self._programs.get(namespec)
        instruction = self._conditions.instruction(namespec)
        run = _checked_run(program, execution)
        if run is None or run.health is not HealthState.UNHEALTHY:
            return None
        if self._conditions.leaving is not None or instruction.is_disabled or program.is_on_test:
            return None
        if instruction.is_paused:
            return None

        recent_s = self._recent_restarts_s(program)
        since_s = program.health_since_s
        if not run.is_failing:
            due_s = since_s + MEMORY_RESTART_DELAY_S
        elif instruction.counts_failures:
            failures = _earlier_failures(program, since_s)
            if failures < HOST_FAILURES_MAX:
                due_s = since_s + HEALTH_RESTART_DELAYS_S[failures]
            else:  # neither restarts nor other hosts have helped, so the check may be wrong
                spawned_s = since_s if program.spawned_s is None else program.spawned_s
                due_s = spawned_s + HEALTH_RESTART_WINDOW_S
        elif len(recent_s) < len(HEALTH_RESTART_DELAYS_S):
            due_s = since_s + HEALTH_RESTART_DELAYS_S[len(recent_s)]
        else:
            due_s = recent_s[0] + HEALTH_RESTART_WINDOW_S
        return max(0.0, due_s - self._monotonic_s())

    def restart_unhealthy(
        self, namespec: str, execution: ExecutionId, *, has_worked: bool = True
    ) -> bool:
        """Begin to restart an UNHEALTHY process if that is due; return whether to stop it.

        If `is_restarting` is still True when the process has stopped, the caller must call
        `reaped` and `respawn` of `RunTracker`, and spawn it again. If the master must decide what
        follows, the run ends instead.

        Args:
            has_worked: False if the process has passed no check in its whole start allowance. If
                it was a restart, the master decides at once, instead of waiting that long again.
        """
        program = self._programs.get(namespec)
        run = program.run
        if run is None or self.restart_delay_s(namespec, execution) != 0:
            return False
        self._programs.update(program, health_restarts=run.health_restarts + 1)

        # A server that leaks has not failed, and would leak on any host. Like an expected exit, its
        # restart ends a series of failures. A scheduled job is never repeated.
        if not run.is_failing and not self._conditions.instruction(namespec).is_scheduled:
            self._programs.update(program, failures=0, is_memory_restart=True)
            program.is_health_restarting = True
            return True

        program.health_restarts_s = (*self._recent_restarts_s(program), self._monotonic_s())
        least = HOST_FAILURES_MAX if run.failures and not has_worked else 0
        if self.count_failure(program, program.health_since_s, run.health_reason, least):
            program.is_health_restarting = True
        else:
            self._programs.end(program, Phase.CRASHED, was_unhealthy=True)
        return True

    def is_restarting(self, namespec: str) -> bool:
        """Return whether the process is being stopped only in order to be spawned again.

        Do not pass that stop to `RunTracker.stop_locally`. Any real stop cancels the restart.
        """
        return self._programs.get(namespec).is_health_restarting

    def count_failure(self, program: Program, at_s: float, error: str, least: int = 0) -> bool:
        """Record that the process stopped working; return whether this host may restart it."""
        instruction = self._conditions.instruction(program.namespec)
        failures = 1
        if instruction.counts_failures:
            failures = max(least, _earlier_failures(program, at_s) + 1)
        self._programs.update(
            program,
            failures=failures,
            error=error[:ERROR_LENGTH_MAX],
            is_failing=True,
            is_memory_restart=False,
        )

        if instruction.is_scheduled or (
            failures >= HOST_FAILURES_MAX and self._conditions.has_master
        ):
            return False
        return not (instruction.reports_crashes and self._conditions.is_connected())

    def _recent_restarts_s(self, program: Program) -> list[float]:
        since_s = self._monotonic_s() - HEALTH_RESTART_WINDOW_S
        return [each for each in program.health_restarts_s if each > since_s]


def _checked_run(program: Program, execution: ExecutionId) -> Run | None:
    run = program.run
    is_current = run is not None and run.health and run.execution_id == execution
    return run if is_current and not program.is_health_restarting else None


def _earlier_failures(program: Program, at_s: float) -> int:
    """Return the number of consecutive failures before one at the given time."""
    is_stable = program.spawned_s is not None and at_s >= program.spawned_s + STABLE_S
    return 0 if program.run is None or is_stable else program.run.failures
