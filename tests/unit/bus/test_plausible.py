"""Limits on counters and timestamps, which ensure that a higher value is always possible."""

from __future__ import annotations

import time

import pytest

from supvisors.core.plausibility import (
    CENTURY_NS,
    DAY_NS,
    are_plausible,
    is_plausible_counter,
    is_plausible_timestamp,
)
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.messages import Absence, Fence
from supvisors.core.protocol.records import Cause, DesiredState

NOW_NS = time.time_ns()


@pytest.mark.parametrize("wall_ns", [0, NOW_NS], ids=["1970", "today"])
def test_realistic_counters_and_timestamps_are_plausible(wall_ns: int) -> None:
    assert is_plausible_counter(50_000, wall_ns), (
        "elections, also for a host whose clock began in 1970"
    )
    assert is_plausible_timestamp(NOW_NS, wall_ns)


def test_plausibility_limits_rise_with_the_clock() -> None:
    count = (NOW_NS + DAY_NS) // 10**9
    stamp = NOW_NS + CENTURY_NS
    assert is_plausible_counter(count, NOW_NS)
    assert not is_plausible_counter(count + 1, NOW_NS)
    assert is_plausible_counter(count + 1, NOW_NS + 10**9)
    assert not is_plausible_timestamp(stamp + 1, NOW_NS)
    assert is_plausible_timestamp(stamp + 1, NOW_NS + 1)


@pytest.mark.parametrize(
    "register",
    [
        Fence("beta", NUMBER_MAX, fenced=True),
        Absence("beta", absent=True, stamp=NUMBER_MAX, by="gamma"),
        DesiredState("shop:web", move=Cause(NUMBER_MAX)),
    ],
)
def test_record_with_the_maximum_number_is_implausible(
    register: Fence | Absence | DesiredState,
) -> None:
    assert not are_plausible((register,), NOW_NS)
