"""How long a process has been running without a failure, for rolling updates.

The plugin sees every state change, so a crash is recorded even if Supervisor restarts the process
between two polls or while the agent is down.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, Final

from supervisor.states import ProcessStates

#: The longest time for which a process has to stay up to recover from a crash.
RECOVERY_MAX_S: Final = 120.0


class ProcessHealth:
    """The failures of one process since its group was added. Times are monotonic, in seconds.

    Attributes:
        crashes: the number of exits with an unexpected status.
        last_failure: a description of the latest crash or failed start, or ''.
        healthy_since_s: when the process became RUNNING after its latest failure or stop, or None.
            An automatic restart after an expected exit does not change it.
    """

    def __init__(self) -> None:
        self.crashes = 0
        self.last_failure = ""
        self.healthy_since_s: float | None = None
        self._recovery_s: float | None = None
        self._crashed_s = -math.inf

    def record(
        self,
        state: int,
        now_s: float,
        *,
        expected: bool = True,
        will_restart: bool = False,
        exit_facts: Mapping[str, Any] | None = None,
    ) -> None:
        """Update the process's crash count and healthy time after a state change.

        Args:
            exit_facts: the exit code, signal and run time, if the process has exited.
        """
        if self.has_recovered(now_s):
            self._recovery_s = None

        if state == ProcessStates.RUNNING:
            if self.healthy_since_s is None:
                self.healthy_since_s = now_s
        elif state == ProcessStates.BACKOFF:
            self.last_failure = "failed to start"
            self.healthy_since_s = None
            self._recovery_s = self._recovery_s or 0.0
        elif state == ProcessStates.EXITED and not expected:
            self._crashed_s = now_s
            self._record_crash(exit_facts or {})
        elif state == ProcessStates.EXITED and not will_restart:  # a job that has succeeded
            self.healthy_since_s = None
            self._recovery_s = None
        elif state == ProcessStates.STOPPING:
            self.healthy_since_s = None

    def has_recovered(self, now_s: float) -> bool:
        """Return whether the process never failed, or has stayed up long enough since."""
        if self._recovery_s is None:
            return True
        return self.healthy_since_s is not None and now_s >= self.healthy_since_s + self._recovery_s

    def has_crashed_lately(self, now_s: float) -> bool:
        """Return whether a copy that took over after the last crash may not have recovered yet."""
        return not self.has_recovered(now_s) and now_s < self._crashed_s + RECOVERY_MAX_S

    def _record_crash(self, facts: Mapping[str, Any]) -> None:
        run_s = (facts.get("run_time_ms") or 0) / 1000
        self.crashes += 1
        self.last_failure = f"crashed after {run_s:.1f} s"
        if facts.get("signal") is not None:
            self.last_failure += f" with signal {facts['signal']}"
        elif facts.get("code") is not None:
            self.last_failure += f" with exit code {facts['code']}"
        self.healthy_since_s = None
        # A program that crashes every minute looks healthy for most of that minute.
        self._recovery_s = max(self._recovery_s or 0.0, min(2 * run_s, RECOVERY_MAX_S))
