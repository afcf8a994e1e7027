"""The command that returns the availability of an application."""

from __future__ import annotations

import time

from supvisors.agent.handlers.context import CommandContext, CommandRejectedError
from supvisors.api import results
from supvisors.core.clock import NS_PER_MS
from supvisors.journal.availability import PERIOD_MS, Durations


def get_availability(context: CommandContext, name: str) -> results.AvailabilityBody:
    """Return how long an application had each health status, in periods of 30 minutes.

    Raises:
        CommandRejectedError: this agent knows no such application.
    """
    now_ms = time.time_ns() // NS_PER_MS
    periods = context.availability(name, now_ms)
    if periods is None:
        raise CommandRejectedError(
            "BAD_NAME",
            f"this host has no record of an application named '{name}'. Hint: check the name with "
            "'supvisors status', and ask a host that runs the HTTP server",
        )

    total = Durations(*map(sum, zip(*periods.values(), strict=True)))
    body: results.AvailabilityBody = {
        "application_name": name,
        "total": _period(min(periods), now_ms, total),
        "periods": [
            _period(start_ms, min(now_ms, start_ms + PERIOD_MS), durations)
            for start_ms, durations in periods.items()
        ],
    }

    if wanted_ms := sum(total) - total.stopped_ms:
        # Rounded down, so that only an application that was never Down has 100 %.
        body["percent"] = 10_000 * (wanted_ms - total.down_ms) // wanted_ms / 100
    return body


def _period(start_ms: int, end_ms: int, durations: Durations) -> results.AvailabilityPeriod:
    # The difference is negative if the clock was set back, so that a time has passed twice.
    unknown_ms = max(0, end_ms - start_ms - sum(durations))
    return {
        "start_ms": start_ms,
        "end_ms": end_ms,
        "healthy_ms": durations.healthy_ms,
        "progressing_ms": durations.progressing_ms,
        "degraded_ms": durations.degraded_ms,
        "down_ms": durations.down_ms,
        "stopped_ms": durations.stopped_ms,
        "unknown_ms": unknown_ms,
    }
