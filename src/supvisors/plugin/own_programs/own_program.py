"""Restarts our own programs after every exit, unless they have rejected their configuration.

Supervisor gives up on a program that exits `startretries` times within `startsecs`, and it then
stays down until an operator notices. Our programs use a capped exponential back-off instead, with
no retry limit. They wait in the state BACKOFF, in which Supervisor can stop them.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from supervisor import events
from supervisor.process import Subprocess
from supervisor.states import ProcessStates

from supvisors.plugin.control.process_hooks import hooks_of
from supvisors.plugin.guard import Guard
from supvisors.text.expansion import without_environment
from supvisors.text.plain_text import printable

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The first restart is immediate. The second waits `BACKOFF_S`, and the delay then doubles up to
#: `BACKOFF_MAX_S`.
BACKOFF_S = 0.1
BACKOFF_MAX_S = 10.0
#: The back-off is reset once the program has run for this long.
STABLE_S = 10.0


class OwnProgram:
    """Supervises the agent or the HTTP server, and restarts it with back-off after each exit.

    Args:
        title: its name in supervisord's log.
        matches: returns whether a `Subprocess` is this program.

    Attributes:
        config_error: why it rejected its configuration, in one line for the operator; otherwise ''.
        wait_reason: the temporary condition that made its last start fail, or ''.
        exit_count: the number of consecutive exits without a stable run.
    """

    def __init__(self, guard: Guard, title: str, matches: Callable[[Subprocess], bool]) -> None:
        self.config_error = ""
        self.wait_reason = ""
        self._has_reported_wait = False  # since its last start
        self.exit_count = 0
        # on `time.monotonic`
        self._started_s = 0.0
        self._due_s = 0.0
        self._guard = guard
        self._title = title
        self._matches = matches
        self._supervisord: Supervisor  # set by `subscribe`

    def subscribe(self, supervisord: Supervisor) -> None:
        """Watch the program in a supervisord that starts or reloads."""
        self._supervisord = supervisord
        self.mark_serving()
        self.exit_count = 0
        events.subscribe(events.ProcessStateEvent, self._guard.wrap(self._on_state, None))
        events.subscribe(events.ProcessGroupRemovedEvent, self._guard.wrap(self._on_removed, None))

    def process(self) -> Subprocess | None:
        """Return the program's `Subprocess`, or None if it is not in the configuration."""
        groups = self._supervisord.process_groups.values()
        return next((p for g in groups for p in g.processes.values() if self._matches(p)), None)

    def mark_serving(self) -> None:
        """Clear the program's recorded configuration error and temporary start-up failure."""
        self.config_error = ""
        self.wait_reason = ""

    def mark_waiting(self, reason: str) -> None:
        """Record a temporary start-up failure. The program exits and is retried with back-off."""
        if printable(reason) != self.wait_reason:
            self._guard.log("warn", f"{self._title} cannot start yet, retrying: {reason}")
        self.wait_reason = printable(reason)
        self._has_reported_wait = True
        if (hooks := hooks_of(self.process())) is not None:
            hooks.causes.restarts = 0  # or the attempts would be reported as a crash loop

    def mark_refused(self, text: str) -> None:
        """Record and log why the program has rejected its configuration."""
        self.config_error = printable(text)  # supervisorctl prints it without escaping
        self._guard.log("error", text)

    def admit_spawn(self, process: Subprocess) -> bool:
        """Return whether Supervisor may spawn the process now. Other programs always may.

        A program that rejected its configuration becomes FATAL, and `supervisorctl status` shows
        the reason. A program that keeps exiting waits in BACKOFF until its delay has passed.
        """
        if not self._matches(process):
            return True
        if self.config_error:
            return self._may_spawn_refused(process)
        hooks = hooks_of(process)
        if hooks is None or not hooks.causes.is_automatic or time.monotonic() >= self._due_s:
            return True
        process.change_state(ProcessStates.BACKOFF)  # no effect if it is already in BACKOFF
        return False

    def _may_spawn_refused(self, process: Subprocess) -> bool:
        if process.state == ProcessStates.FATAL:  # an operator's start
            self.mark_serving()
            return True
        process.spawnerr = self.config_error
        process.delay = 0
        process.backoff = 0
        process.system_stop = True
        process.laststart = process.laststart or time.time()
        if (hooks := hooks_of(process)) is not None:
            hooks.note_fatal_reason(self.config_error)
        process.change_state(ProcessStates.FATAL)
        return False

    def _on_state(self, event: events.ProcessStateEvent) -> None:
        process = event.process
        if not self._matches(process):
            return

        match process.state:
            case ProcessStates.STARTING:
                self._started_s = time.monotonic()
                self._has_reported_wait = False
            case ProcessStates.STOPPED:  # by an operator, who may start it with a corrected file
                self.mark_serving()
                self.exit_count = 0
                self._due_s = 0.0
            case ProcessStates.EXITED:
                self._record_exit()
            case ProcessStates.BACKOFF:
                if event.from_state == ProcessStates.STARTING:
                    self._record_exit()
                self._wait_in_backoff(process)

    def _record_exit(self) -> None:
        """Count an exit, and set the earliest time for an automatic restart."""
        now = time.monotonic()
        if now >= self._started_s + STABLE_S:
            self.exit_count = 0
        self.exit_count += 1
        if not self._has_reported_wait:  # this exit has another cause
            self.wait_reason = ""
        self._due_s = now + _backoff_s(self.exit_count)

    def _wait_in_backoff(self, process: Subprocess) -> None:
        """Reset Supervisor's retry counter, so that it never gives up.

        `process.delay` only wakes the loop. The delay itself is enforced by `admit_spawn`.
        """
        process.backoff = min(0, process.config.startretries)
        if self.config_error:
            process.delay = 0  # the next loop iteration makes it FATAL
            return
        wait_s = self._due_s - time.monotonic()
        process.delay = time.time() + max(0.0, wait_s)
        if self.wait_reason:
            process.spawnerr = f"cannot start yet (retrying automatically): {self.wait_reason}"
        elif wait_s > 0:
            why = without_environment(process.spawnerr or "exited")
            process.spawnerr = (
                f"{why}: failed {self.exit_count} times in a row, retrying in {wait_s:.1f} s"
            )
            self._guard.log("warn", f"{self._title}: {process.spawnerr}")

    def _on_removed(self, _event: events.ProcessGroupRemovedEvent) -> None:
        """Reset the errors and the back-off when `update` removes the program."""
        if (self.config_error or self.exit_count) and self.process() is None:
            self.mark_serving()
            self.exit_count = 0
            self._due_s = 0.0


def _backoff_s(exit_count: int) -> float:
    """Return the delay before the next start, after `exit_count` consecutive exits."""
    if exit_count < 2:
        return 0.0
    doublings = min(exit_count - 2, 10)  # keeps the exponent bounded
    return min(BACKOFF_S * 2.0**doublings, BACKOFF_MAX_S)
