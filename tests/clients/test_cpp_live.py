"""The synchronised C++ client beside a real agent, that is killed, and itself ended."""

from __future__ import annotations

import pytest

from tests.clients.absence import nothing_is_missed
from tests.clients.builds import build_release
from tests.live.harness import Site

pytestmark = [pytest.mark.slow, pytest.mark.needs("cpp")]


@pytest.fixture(scope="module")
def follow() -> str:
    folder = build_release()
    return str(folder / "examples" / "follow_cluster")


def test_nothing_is_missed(camera_site: Site, follow: str) -> None:
    cursor = str(camera_site.directory / "cursor")
    nothing_is_missed(camera_site, (follow, str(camera_site.event_port), cursor), 0)
