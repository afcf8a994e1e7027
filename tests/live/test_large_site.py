"""The short form of `make thousand`: three directors and twenty members, in both engines."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.core.reconciler.model import PENDING_MAX
from tests.live.harness import TIMEOUT_S, wait_for
from tests.live.large_site import Shape, launched
from tests.live.members import PROCESSES


@pytest.mark.parametrize(
    "is_star", [False, pytest.param(True, marks=pytest.mark.long("live-long"))], ids=["hub", "star"]
)
def test_all_members_come_up_and_each_event_arrives_once(tmp_path: Path, is_star: bool) -> None:
    with launched(tmp_path / "site", Shape(23, is_star)) as site:
        site.wait_all(site.is_up, TIMEOUT_S)
        told = site.tell(rate=200, seconds=0.5)
        assert sum(map(len, told.values())) == 100
        site.wait_all(lambda picture: told.items() <= dict(picture.events).items(), TIMEOUT_S)
        if not is_star:
            wait_for(lambda: told.items() <= site.stored().items(), site.summary, every_s=0.5)
        assert site.errors() == []


@pytest.mark.long("live-long")
def test_rules_start_more_processes_than_orders_may_be_under_way(tmp_path: Path) -> None:
    with launched(tmp_path / "site", Shape(23, is_managed=True)) as site:
        assert len(site.members) * PROCESSES > 2 * PENDING_MAX
        site.wait_starts(PROCESSES, TIMEOUT_S)
        site.wait_all(site.is_up, TIMEOUT_S)
        counts = site.order("count")
        assert {events for events, _ in counts.values()} == {2 * PROCESSES}  # each of them once
        assert site.errors() == []
