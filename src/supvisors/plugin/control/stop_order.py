"""Applies the stop order of the rules to the stops that supervisord makes without the master."""

from __future__ import annotations

import copy
import functools
import time
from collections.abc import Iterable
from typing import Final

from supervisor.process import ProcessGroupBase

from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_in
from supvisors.plugin.guard import Guard
from supvisors.supervision.runs.tracker import RunTracker

#: After this much of a shutdown, a group stops at once, as under plain Supervisor. By default,
#: systemd kills supervisord after 90 s, and a store must have time to save its data before that.
ORDERED_SHUTDOWN_MAX_S: Final = 60


def next_to_stop(tracker: RunTracker, alive: Iterable[ProcessHooks]) -> list[ProcessHooks]:
    """Return the processes of one group that come first in its stop order."""
    orders = {hooks: tracker.instruction(hooks.namespec).stop_order for hooks in alive}
    first = max(orders.values(), default=())
    return [hooks for hooks, order in orders.items() if order == first]


def application_order(tracker: RunTracker, group: ProcessGroupBase | None) -> tuple[int, ...]:
    """Return `Instruction.application_order` for a group, or () if the rules do not manage it."""
    orders = (tracker.instruction(hooks.namespec).application_order for hooks in hooks_in(group))
    return next(filter(None, orders), ())


def order_shutdown(guard: Guard, tracker: RunTracker, groups: list[ProcessGroupBase]) -> None:
    """Make a shutdown or reload follow the rules. Unmanaged groups keep their places.

    Args:
        groups: supervisord's `stop_groups`, which it stops one by one from the end.
    """
    deadline_s = time.monotonic() + ORDERED_SHUTDOWN_MAX_S

    def stop_next(group: ProcessGroupBase) -> bool:
        if time.monotonic() > deadline_s:
            return False
        due = next_to_stop(tracker, (hooks for hooks in hooks_in(group) if not hooks.is_stopped))
        part = copy.copy(group)
        part.processes = {hooks.name: hooks.process for hooks in due}
        type(group).stop_all(part)
        return True

    stop_in_order = guard.wrap(stop_next, False)

    def stop_all(group: ProcessGroupBase) -> None:
        if not stop_in_order(group):
            type(group).stop_all(group)

    managed = {index: each for index, each in enumerate(groups) if application_order(tracker, each)}
    ordered = sorted(managed.values(), key=lambda group: application_order(tracker, group))
    for index, group in zip(managed, ordered, strict=True):
        groups[index] = group
        group.stop_all = functools.partial(stop_all, group)
