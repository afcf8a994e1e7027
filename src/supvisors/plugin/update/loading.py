"""Replaces the definitions of some groups, without blocking supervisord while processes stop."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Final

from supvisors.domain.runs import SLOW_STOP_S
from supvisors.plugin.control.process_hooks import ProcessHooks
from supvisors.plugin.update.group_change import GroupChange
from supvisors.plugin.update.reading import KINDS

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: How long to wait for a process to exit after its SIGKILL was due.
KILL_TIMEOUT_S: Final = 30


class LoadingError(Exception):
    """The remaining definitions cannot be loaded. The message explains why."""


class Loading:
    """Stops the outdated processes in the order of their applications, and loads their groups.

    Args:
        interrupted: the processes that the deployment has stopped. This object adds to the set.
        switched_off: the namespecs of the processes that are stopped for good, and not interrupted.
        failing: returns the outdated processes of a change that should work but do not.
        now_s: returns the time on a monotonic clock.
    """

    def __init__(
        self,
        supervisord: Supervisor,
        changes: list[GroupChange],
        *,
        interrupted: set[ProcessHooks],
        switched_off: Collection[str],
        failing: Callable[[GroupChange], list[ProcessHooks]],
        is_reversal: bool,
        now_s: Callable[[], float],
    ) -> None:
        self._supervisord = supervisord
        self._interrupted = interrupted
        self._switched_off = switched_off
        self._is_reversal = is_reversal
        self._now_s = now_s

        waits_s = [h.process.config.stopwaitsecs for each in changes for h in each.outdated]
        self._deadline_s = now_s() + sum(waits_s) + KILL_TIMEOUT_S

        # The changes of one batch proceed side by side.
        batches = [[each for each in changes if each.kind == kind] for kind in KINDS]

        # The repair of a server must not wait for a worker that finishes a long job.
        if max(waits_s, default=0) > SLOW_STOP_S:
            free = (each for each in changes if is_reversal or not each.jobs)
            repairs = (each.split_off(failing(each)) for each in free)
            batches.insert(0, [each for each in repairs if each is not None])
        self._batches = [batch for batch in batches if batch]

    @property
    def waiting(self) -> list[GroupChange]:
        """The changes that have not been loaded yet."""
        return [change for batch in self._batches for change in batch]

    def cancel(self) -> None:
        """Load nothing more."""
        self._batches = []

    def advance(self, on_loaded: Callable[[GroupChange, list[ProcessHooks]], None]) -> None:
        """Stop the processes whose turn it is, and load the groups that have stopped.

        Args:
            on_loaded: receives each loaded change, and its new processes.

        Raises:
            LoadingError: a stop has timed out, or a group cannot be added.
        """
        if not self._batches:
            return
        batch = self._batches[0]

        for change in batch:
            if self._supervisord.process_groups.get(change.name) is not change.group:
                raise LoadingError(f"another command has added or removed {change.name}")

        orders = {change.order for change in batch if change.order and change.alive}
        for change in sorted(batch, key=lambda each: each.order):
            if not change.order or change.order >= max(orders, default=()):
                stopped = change.stop_next(is_reversal=self._is_reversal)
                self._interrupted.update(h for h in stopped if h.namespec not in self._switched_off)

            # An application that stops earlier also starts later. The first number of an order is
            # the application's stop sequence.
            is_early = any(other[:1] < change.order[:1] for other in orders)
            if not change.alive and not is_early:
                batch.remove(change)
                on_loaded(change, self._load(change))

        if not batch:
            del self._batches[0]
        elif self._now_s() > self._deadline_s:
            raise LoadingError(f"the group {batch[0].name} has not stopped, even after SIGKILL")

    def _load(self, change: GroupChange) -> list[ProcessHooks]:
        interrupted = {hooks.namespec for hooks in self._interrupted}
        try:
            return change.load(interrupted, is_reversal=self._is_reversal)
        except (OSError, ValueError) as error:
            raise LoadingError(f"the group {change.name} cannot be added: {error}") from error
