"""A program of ours in supervisord: it comes back after every death, and not after a refusal.

Supervisor gives up on a program that dies `startretries` times within its `startsecs`. A program
that is given up is missed until somebody notices, so its back-off is ours: it has an end, and
no last try. Its state is BACKOFF meanwhile, in which Supervisor can stop it.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from supervisor import events
from supervisor.process import ProcessStates

from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.process_hooks import hooks_of
from supvisors.shared.expansion import without_environment
from supvisors.shared.plain_text import printable

#: A program that dies is back at once, after its next death in this time, then twice as late
#: after each further one, up to the second.
BACKOFF_S = 0.1
BACKOFF_MAX_S = 10.0
#: After a life of this length, a death is the first one again.
STEADY_S = 10.0


class OwnProgram:
    """The process of one of our programs.

    Args:
        title: its name in supervisord's log.
        is_it: tells whether a `Subprocess` is this program.

    Attributes:
        refusal: why it does not serve, in one line for the operator; '' when it does.
        wait_reason: the temporary condition that made its last start fail, or ''.
        deaths: how often it has died in a row.
    """

    def __init__(self, guard: Guard, title: str, is_it: Callable[[Any], bool]) -> None:
        self.refusal = ""
        self.wait_reason = ""
        self._has_reported_wait = False  # since its last start
        self.deaths = 0
        # on `time.monotonic`
        self._born_s = 0.0
        self._due_s = 0.0
        self._guard = guard
        self._title = title
        self._is_it = is_it
        self._supervisord: Any = None

    def subscribe(self, supervisord: Any) -> None:
        """Watch the program in a supervisord that starts or reloads."""
        self._supervisord = supervisord
        self.serves()
        self.deaths = 0
        events.subscribe(events.ProcessStateEvent, self._guard.wrap(self._on_state, None))
        events.subscribe(events.ProcessGroupRemovedEvent, self._guard.wrap(self._on_removed, None))

    def process(self) -> Any:
        """Return its `Subprocess`, None when the configuration has none."""
        groups = self._supervisord.process_groups.values()
        return next((p for g in groups for p in g.processes.values() if self._is_it(p)), None)

    def serves(self) -> None:
        """The program accepted its configuration."""
        self.refusal = ""
        self.wait_reason = ""

    def wait(self, reason: str) -> None:
        """Record a temporary start-up failure. The program exits and is retried with back-off."""
        if printable(reason) != self.wait_reason:
            self._guard.say("warn", f"{self._title} cannot start yet, retrying: {reason}")
        self.wait_reason = printable(reason)
        self._has_reported_wait = True
        if (hooks := hooks_of(self.process())) is not None:
            hooks.causes.restarts = 0  # or the attempts would be reported as a crash loop

    def refuse(self, text: str) -> None:
        """Note why the program does not serve, and say it in supervisord's log."""
        self.refusal = printable(text)  # supervisorctl shows it as it is
        self._guard.say("error", text)

    def admit_spawn(self, process: Any) -> bool:
        """Hold back automatic restarts of a program that has died too often, or refused.

        One that refused its configuration goes FATAL, with the refusal where `supervisorctl
        status` shows it. One that died waits in BACKOFF until its time has come.
        """
        if not self._is_it(process):
            return True
        if self.refusal:
            return self._may_spawn_refused(process)
        hooks = hooks_of(process)
        if hooks is None or not hooks.causes.by_itself or time.monotonic() >= self._due_s:
            return True
        process.change_state(ProcessStates.BACKOFF)  # nothing when it is in it
        return False

    def _may_spawn_refused(self, process: Any) -> bool:
        if process.state == ProcessStates.FATAL:  # an operator's start
            self.serves()
            return True
        process.spawnerr = self.refusal
        process.delay = 0
        process.backoff = 0
        process.system_stop = True
        process.laststart = process.laststart or time.time()
        if (hooks := hooks_of(process)) is not None:
            hooks.note_fatal_reason(self.refusal)
        process.change_state(ProcessStates.FATAL)
        return False

    def _on_state(self, event: Any) -> None:
        process = event.process
        if not self._is_it(process):
            return
        match process.state:
            case ProcessStates.STARTING:
                self._born_s = time.monotonic()
                self._has_reported_wait = False
            case ProcessStates.STOPPED:  # by an operator, who may start it with a corrected file
                self.serves()
                self.deaths = 0
                self._due_s = 0.0
            case ProcessStates.EXITED:
                self._died()
            case ProcessStates.BACKOFF:
                if event.from_state == ProcessStates.STARTING:
                    self._died()
                self._wait_in_backoff(process)

    def _died(self) -> None:
        """Count a death, and set the time before which the program is not started by itself."""
        now = time.monotonic()
        if now >= self._born_s + STEADY_S:
            self.deaths = 0
        self.deaths += 1
        if not self._has_reported_wait:  # this exit has another cause
            self.wait_reason = ""
        self._due_s = now + _backoff_s(self.deaths)

    def _wait_in_backoff(self, process: Any) -> None:
        """Take Supervisor's own count of tries back, so that there is no last one.

        Its `delay` only wakes the loop: `admit_spawn` holds the program back.
        """
        process.backoff = min(0, process.config.startretries)
        if self.refusal:
            process.delay = 0  # nothing to wait for: the next turn makes it FATAL
            return
        wait_s = self._due_s - time.monotonic()
        process.delay = time.time() + max(0.0, wait_s)
        if self.wait_reason:
            process.spawnerr = f"cannot start yet (retrying automatically): {self.wait_reason}"
        elif wait_s > 0:
            why = without_environment(process.spawnerr or "exited")
            process.spawnerr = (
                f"{why}: failed {self.deaths} times in a row, retrying in {wait_s:.1f} s"
            )
            self._guard.say("warn", f"{self._title}: {process.spawnerr}")

    def _on_removed(self, _event: Any) -> None:
        """Let a program that `update` replaces begin anew."""
        if (self.refusal or self.deaths) and self.process() is None:
            self.serves()
            self.deaths = 0
            self._due_s = 0.0


def _backoff_s(deaths: int) -> float:
    """Return how long a program that died `deaths` times in a row is kept from its next try."""
    if deaths < 2:
        return 0.0
    doublings = min(deaths - 2, 10)  # a power without an end would be slow one day
    return min(BACKOFF_S * 2.0**doublings, BACKOFF_MAX_S)
