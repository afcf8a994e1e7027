"""The short form of `make thousand`: three directors and twenty members, in both engines."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.live.harness import TIMEOUT_S, wait_for
from tests.live.large_site import Shape, launched


@pytest.mark.parametrize("is_star", [False, True], ids=["hub", "star"])
def test_all_members_come_up_and_each_event_arrives_once(tmp_path: Path, is_star: bool) -> None:
    with launched(tmp_path / "site", Shape(23, is_star)) as site:
        site.wait_all(site.is_up, TIMEOUT_S)
        told = site.tell(rate=200, seconds=0.5)
        assert sum(map(len, told.values())) == 100
        site.wait_all(lambda picture: told.items() <= dict(picture.events).items(), TIMEOUT_S)
        if not is_star:
            wait_for(lambda: told.items() <= site.stored().items(), site.summary, every_s=0.5)
        assert site.errors() == []
