"""Formats the health of a process together with its state, as in `RUNNING (waiting)`."""

from __future__ import annotations

from collections.abc import Iterable

from rich.text import Text

from supvisors.cli.show.console import BAD, BUSY
from supvisors.model import FAILED_HEALTH, HealthState, HealthStatus, ProcessState


def worst_health(statename: str, copies: Iterable[HealthStatus]) -> HealthStatus | None:
    """Return the health to show next to a process state, or None if the state says it all.

    WAITING is shown only next to RUNNING, because a process that is STARTING is never ready.
    """
    is_running = statename == ProcessState.RUNNING.name
    shown = (
        each
        for each in copies
        if each.state in FAILED_HEALTH or (is_running and each.state is HealthState.WAITING)
    )
    return max(shown, key=lambda each: each.state, default=None)


def health_text(statename: str, health: HealthStatus) -> Text:
    """Return a process state followed by the health in parentheses, in the colour of the health."""
    style = BAD if health.state in FAILED_HEALTH else BUSY
    return Text(f"{statename} ({health.state.name.lower()})", style)
