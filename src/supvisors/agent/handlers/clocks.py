"""Converts the timestamps of other hosts to the clock of this host."""

from __future__ import annotations

from typing import Final

from supvisors.agent.handlers.context import CommandContext
from supvisors.core.clock import NS_PER_MS

#: A smaller offset is ignored, because it is indistinguishable from the delay of a heartbeat.
CLOCKS_APART_MS: Final = 2_000


def clock_offsets_ms(context: CommandContext) -> dict[str, int]:
    """Return how far the clock of each host is ahead of the local one, where they differ."""
    ahead_ms = {
        status.address_name: status.remote_time_ms - status.local_time_ms
        for status in context.addresses
    }
    return {name: ms for name, ms in ahead_ms.items() if abs(ms) >= CLOCKS_APART_MS}


def local_date_ms(date_ns: int, ahead_ms: int) -> int:
    """Return another host's timestamp in POSIX ms on our clock. 0 means no timestamp."""
    return date_ns // NS_PER_MS - ahead_ms if date_ns else 0
