"""Ticks of a large site fall on common instants, and keep their period."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.agent.tick_phase import until_next_tick_s


@given(st.floats(0.05, 60), st.floats(0, 4e9))
def test_the_period_holds_whatever_the_date_is(period_s: float, wall_s: float) -> None:
    assert until_next_tick_s(period_s, wall_s, 300) == pytest.approx(period_s, rel=0.0501)
    assert until_next_tick_s(period_s, wall_s, 3) == period_s


def test_three_hundred_agents_beat_at_ten_instants() -> None:
    dates = [1_800_000_000 + number / 300 for number in range(300)]
    following = {round(date + until_next_tick_s(1.0, date, 300), 3) % 1 for date in dates}
    assert len(following) == 10


def test_a_member_beats_at_those_instants_in_a_site_of_any_size() -> None:
    assert until_next_tick_s(1.0, 1_800_000_000.02, None) == pytest.approx(0.98)
