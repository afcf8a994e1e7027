"""Tracks why each process was last started or stopped. The agent derives the cause of an exit."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from supervisor.states import ProcessStates, SupervisorStates

from supvisors.domain.runs import (
    BY_AUTORESTART,
    BY_AUTOSTART,
    BY_COMMAND,
    BY_LOCAL_COMMAND,
    BY_NOTHING,
    BY_RELOAD,
    BY_REVERSAL,
    BY_SHUTDOWN,
    CauseCode,
    ProcessCause,
)

#: The causes that the master or Supervisor may give for the start that completes a reversal.
_RESUMPTIONS = (CauseCode.UPDATE, CauseCode.RECOVERY, CauseCode.AUTOMATIC)
_FAILED_STATES = (ProcessStates.EXITED, ProcessStates.FATAL)


class Causes:
    """Tracks why one process was last started or stopped, such as by `autostart` or a command.

    Args:
        is_local: returns whether the current request to Supervisor may affect only this host.

    Attributes:
        cause: `BY_NOTHING` before the first start or stop.
        restarts: the number of automatic restarts and retries. Any other start resets it.
        is_counted_restart: the next start counts as an automatic restart, because it follows a
            failed health check, or is a retry or an `autorestart` that the master performs.
        is_automatic: True while Supervisor's `transition` runs, which performs `autostart`,
            `autorestart` and retries.
        is_reverted: a reversal has loaded its definition, and it has yet to start again.
    """

    def __init__(self, is_local: Callable[[], bool] = lambda: False) -> None:
        self.cause = BY_NOTHING
        self.restarts = 0
        self.is_counted_restart = False
        self.is_automatic = False
        self.is_reverted = False
        self._requested_cause: ProcessCause | None = None
        self._is_local = is_local

    @contextmanager
    def attributed_to(self, cause: ProcessCause) -> Iterator[None]:
        """Record `cause` as the reason for the starts and stops within the block."""
        self._requested_cause = cause if cause.text else None
        try:
            yield
        finally:
            self._requested_cause = None

    def run_automatically(self, transition: Callable[[], None]) -> None:
        """Call Supervisor's `transition`, and treat any start during the call as automatic."""
        self.is_automatic = True
        try:
            transition()
        finally:
            self.is_automatic = False

    def record_start(self, state: int) -> None:
        """Record why the process is starting. `state` is its previous `ProcessStates` value."""
        if not self.is_automatic:
            self.cause = self._requested_cause or self._command_cause()
            is_recovery = self.cause.code is CauseCode.RECOVERY and state in _FAILED_STATES
            self.restarts = self.restarts + 1 if self.is_counted_restart or is_recovery else 0
            self.is_counted_restart = False
        elif state == ProcessStates.EXITED:
            self.cause = BY_AUTORESTART
            self.restarts += 1
        elif state == ProcessStates.BACKOFF:  # a retry keeps the cause of its start
            self.restarts += 1
        else:
            self.cause = BY_AUTOSTART
            self.restarts = 0

        # The master may have reacted to the crash of the release before the reversal was reported.
        if self.is_reverted and self.cause.code in _RESUMPTIONS and not self.cause.previous_address:
            self.cause = BY_REVERSAL
        self.is_reverted = False

    def record_stop(self, mood: int, *, is_suspended: bool = False) -> None:
        """Record why the process is stopping. `mood` is supervisord's `SupervisorStates` value."""
        self.cause = shutdown_cause(mood) or self._requested_cause or self._command_cause()

        # Its state stayed RUNNING, so it would seem to have worked beside its replacement.
        if is_suspended:
            text = f"{self.cause.text}; it was suspended, and was not allowed to run again"
            self.cause = self.cause._replace(text=text)

    def set_cause(self, cause: ProcessCause) -> None:
        """Record the reason for a state change that does not go through `spawn` or `stop`."""
        self.cause = cause

    def _command_cause(self) -> ProcessCause:
        return BY_LOCAL_COMMAND if self._is_local() else BY_COMMAND


def shutdown_cause(mood: int) -> ProcessCause | None:
    """Return the reason to report for stops while supervisord shuts down or reloads, if it does."""
    if mood == SupervisorStates.RESTARTING:
        return BY_RELOAD
    return BY_SHUTDOWN if mood < SupervisorStates.RESTARTING else None
