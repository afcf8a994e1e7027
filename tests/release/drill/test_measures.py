"""The drill computes outages, overlaps and failures correctly from its observations."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.release.drill.measures import Copy, Observations
from tests.release.drill.pager import SHOP_ALARM, Message, alert_failures, open_alerts

ONE = frozenset({Copy("redis", "alpha", 10), Copy("nginx", "alpha", 11)})
TWO = ONE | {Copy("redis", "beta", 10)}


def minute(*outages: tuple[int, int]) -> Observations:
    """Return a minute with one copy and a response every second, except within the outages."""
    responses_s = [s for s in range(61) if not any(begin < s < end for begin, end in outages)]
    return Observations(0, 60, responses_s, [(0, ONE)], [(s, "Healthy") for s in range(61)])


@pytest.mark.parametrize(
    ("outages", "expected_s"), [([(5, 8), (20, 27)], 7), ([(-1, 9)], 9), ([(40, 61)], 20)]
)
def test_outage_is_the_longest_gap_including_those_at_both_ends(
    outages: list[tuple[int, int]], expected_s: float
) -> None:
    assert minute(*outages).outage_s() == expected_s


def test_overlap_adds_all_periods_with_two_copies() -> None:
    seen = replace(minute(), copies=[(0, ONE), (10, TWO), (13, ONE), (20, TWO), (22, frozenset())])
    assert seen.overlap_s() == 5
    assert seen.failures() == []


@pytest.mark.parametrize("second", [Copy("redis", "beta", 10), Copy("redis", "alpha", 12)])
def test_event_fails_if_a_second_copy_remains_on_any_host(second: Copy) -> None:
    seen = replace(minute(), copies=[(0, ONE), (50, ONE | {second})])
    assert seen.overlap_s() == 10
    assert seen.failures() == ["two copies remain of redis"]


@pytest.mark.parametrize("outage", [(55, 61), (55, 60)])
def test_event_fails_without_steady_responses_at_its_end(outage: tuple[int, int]) -> None:
    assert minute(outage).failures() == ["the service did not return"]


def test_event_fails_if_healthy_throughout_an_outage_of_more_than_10_s() -> None:
    assert minute((20, 30)).failures() == []
    assert minute((20, 31)).failures() == ["Healthy throughout an outage of 11 s"]


def test_only_a_status_during_the_outage_shows_that_it_was_detected() -> None:
    seen = minute((20, 40))
    assert replace(seen, health=[(25, "Healthy"), (30, "Down")]).failures() == []
    assert replace(seen, health=[(25, "Healthy"), (45, "Down")]).failures() != []


def test_outage_in_which_no_host_shows_a_status_is_not_healthy() -> None:
    assert replace(minute((20, 40)), health=[(10, "Healthy")]).failures() == []


def test_restarts_count_the_new_copies_of_programs_without_a_fault() -> None:
    moved = frozenset(copy._replace(host="beta") for copy in ONE)
    seen = replace(minute(), copies=[(0, ONE), (10, frozenset()), (20, moved), (30, moved)])
    assert seen.restarts(faulty=["nginx"]) == ["redis"]


def green_until(end_s: int) -> list[tuple[float, frozenset[str]]]:
    """Return samples in which alpha's panel stays green until a time, and beta's is never green."""
    return [(s, frozenset({"alpha"} if s < end_s else ())) for s in range(61)]


def test_event_fails_if_one_panel_stays_green_during_an_outage() -> None:
    seen = replace(minute((10, 40)), health=[(s, "Down") for s in range(61)])
    assert replace(seen, green=green_until(25)).failures() == []
    assert replace(seen, green=green_until(26)).green_s() == 16
    assert len(replace(seen, green=green_until(26)).failures()) == 1


def test_green_panel_during_a_hang_counts_from_the_failed_check() -> None:
    health = [(s, "Healthy" if s < 30 else "Degraded") for s in range(61)]
    seen = replace(minute((10, 40)), health=health, green=green_until(32))
    assert (seen.green_s(), seen.green_s(is_hang=True)) == (22, 2)


@pytest.mark.parametrize(
    ("states", "failures", "is_open"),
    [
        ({15: "DOWN", 41: "HEALTHY"}, 0, False),
        ({15: "DOWN", 30: "HEALTHY"}, 1, False),
        ({15: "DOWN", 41: "HEALTHY", 45: "DOWN"}, 0, True),
        ({}, 2, False),
    ],
)
def test_outage_needs_an_alarm_that_ends_after_it(
    states: dict[int, str], failures: int, is_open: bool
) -> None:
    messages = [Message(time_s, "", SHOP_ALARM, state, "") for time_s, state in states.items()]
    found = alert_failures(messages, minute((10, 40)), must_alert=True, is_paused=False)
    assert (len(list(found)), bool(open_alerts(messages))) == (failures, is_open)
