"""Numbers that only rise leave room above them."""

from __future__ import annotations

import time

import pytest

from supvisors.bus.validation import NUMBER_MAX
from supvisors.core.messages import Absence, Fence
from supvisors.core.plausibility import CENTURY_NS, DAY_NS, are_plausible, is_count, is_stamp
from supvisors.core.records import Cause, DesiredState

NOW_NS = time.time_ns()


@pytest.mark.parametrize("wall_ns", [0, NOW_NS], ids=["1970", "today"])
def test_what_a_site_comes_to_in_its_life_is_plausible(wall_ns: int) -> None:
    assert is_count(50_000, wall_ns), "elections, also for a host whose clock began in 1970"
    assert is_stamp(NOW_NS, wall_ns)


def test_above_the_highest_there_is_room_a_moment_later() -> None:
    count = (NOW_NS + DAY_NS) // 10**9
    stamp = NOW_NS + CENTURY_NS
    assert is_count(count, NOW_NS)
    assert not is_count(count + 1, NOW_NS)
    assert is_count(count + 1, NOW_NS + 10**9)
    assert not is_stamp(stamp + 1, NOW_NS)
    assert is_stamp(stamp + 1, NOW_NS + 1)


@pytest.mark.parametrize(
    "register",
    [
        Fence("beta", NUMBER_MAX, fenced=True),
        Absence("beta", absent=True, stamp=NUMBER_MAX, by="gamma"),
        DesiredState("shop:web", move=Cause(NUMBER_MAX)),
    ],
)
def test_a_register_that_no_other_could_follow(register: Fence | Absence | DesiredState) -> None:
    assert not are_plausible((register,), NOW_NS)
