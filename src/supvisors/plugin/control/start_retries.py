"""Keeps a very large `startretries` from tying a service to a host on which it cannot start.

Supervisor reports a failed start only after the last retry, which may be days away. The plugin
therefore lets Supervisor give up early, and the master continues the retries, here or elsewhere.
If the master disappears before that, the host resumes them.
"""

from __future__ import annotations

from supervisor.states import ProcessStates

from supvisors.domain.runs import BY_AUTORESTART
from supvisors.plugin.control.process_hooks import ProcessHooks
from supvisors.supervision.runs.tracker import RunTracker


class StartRetries:
    """Hands the retries of failed starts over to the master, and takes them back without one."""

    def __init__(self, tracker: RunTracker) -> None:
        self._tracker = tracker
        self._watched: dict[ProcessHooks, None] = {}

    def watch(self, hooks: ProcessHooks) -> None:
        """Follow a process that has entered the state BACKOFF."""
        self._watched[hooks] = None

    def poll(self) -> None:
        """Give up or resume the retries that are due. Call this in each loop iteration."""
        for hooks in list(self._watched):
            process = hooks.process
            namespec = hooks.namespec

            if process.state == ProcessStates.BACKOFF:
                allowed = process.config.startretries
                if self._tracker.hand_over_retries(namespec, process.backoff, allowed):
                    process.give_up()
            elif process.state != ProcessStates.FATAL or not self._tracker.awaits_restart(namespec):
                del self._watched[hooks]
            elif self._tracker.respawn(namespec):
                with hooks.causes.attributed_to(BY_AUTORESTART):
                    process.spawn()
