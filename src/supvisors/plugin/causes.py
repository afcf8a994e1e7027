"""Why a process was started or stopped last.

Invariants: an end keeps the cause of its start, or of its stop when it was one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from supervisor.states import ProcessStates, SupervisorStates

# `supvisors.model` has the same; a test compares them
BY_AUTOSTART = "supervisord: autostart"
BY_AUTORESTART = "supervisord: autorestart"
BY_SHUTDOWN = "supervisord: shutdown"
BY_RELOAD = "supervisord: reload"
BY_SURVIVAL = "supervisord: it outlived the supervisord that started it"
BY_SELF_FENCE = "self_fence: the host has no lease from the master"
BY_COMMAND = "operator: a command of Supervisor"
BY_LOCAL_COMMAND = "operator: a command of Supervisor, for its host alone"


class Causes:
    """The cause of one process's last start or stop.

    Args:
        is_local: tells whether what Supervisor is asked for right now concerns this host alone.

    Attributes:
        cause: in words, '' before anything happened.
        restarts: how often Supervisor started it again by itself since anybody else did.
        by_itself: Supervisor decides right now by itself what becomes of the process.
    """

    def __init__(self, is_local: Callable[[], bool] = lambda: False) -> None:
        self.cause = ""
        self.restarts = 0
        self.by_itself = False
        self._given = ""
        self._is_local = is_local

    @contextmanager
    def given(self, cause: str) -> Iterator[None]:
        """Let what happens meanwhile happen because of `cause`."""
        self._given = cause
        try:
            yield
        finally:
            self._given = ""

    def run_by_itself(self, transition: Callable[[], object]) -> object:
        """Call Supervisor's `transition`: a start during it is Supervisor's own decision."""
        self.by_itself = True
        try:
            return transition()
        finally:
            self.by_itself = False

    def starts(self, state: int) -> None:
        """It is about to be spawned, out of a state of Supervisor's."""
        if not self.by_itself:
            self.cause = self._given or self._command()
            self.restarts = 0
        elif state == ProcessStates.EXITED:
            self.cause, self.restarts = BY_AUTORESTART, self.restarts + 1
        elif state != ProcessStates.BACKOFF:  # a further try belongs to the same start
            self.cause = BY_AUTOSTART
            self.restarts = 0

    def stops(self, mood: int) -> None:
        """It is about to be stopped, by a supervisord of this mood."""
        self.cause = why_leaving(mood) or self._given or self._command()

    def assume(self, cause: str) -> None:
        """Take a cause that no start or stop of this supervisord has shown."""
        self.cause = cause

    def _command(self) -> str:
        return BY_LOCAL_COMMAND if self._is_local() else BY_COMMAND


def why_leaving(mood: int) -> str:
    """Return why a supervisord of this mood stops everything, '' when it does not."""
    if mood == SupervisorStates.RESTARTING:
        return BY_RELOAD
    return BY_SHUTDOWN if mood < SupervisorStates.RESTARTING else ""
