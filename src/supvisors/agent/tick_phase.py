"""When an agent ticks next, so that the beats of a large site arrive in groups.

Invariants: the time to the next tick is the period within 5 %, whatever the wall clock does.

To wake for a beat costs more than to read it. So ticks fall on one of ten instants of each period,
by the wall clock. Where the clocks of the hosts differ, nothing is gained and nothing lost.
"""

from __future__ import annotations

from typing import Final

#: More would save less; fewer would let an event wait longer behind a group.
INSTANTS: Final = 10
#: In a smaller site hardly any beats would meet.
ADDRESSES_MIN: Final = 30


def until_next_tick_s(period_s: float, wall_s: float, address_count: int | None) -> float:
    """Return the time from the tick at this POSIX time to the next one.

    Args:
        address_count: None at a member, which does not know how large its site is.
    """
    if address_count is not None and address_count < ADDRESSES_MIN:
        return period_s
    step_s = period_s / INSTANTS
    return period_s - ((wall_s + step_s / 2) % step_s - step_s / 2)
