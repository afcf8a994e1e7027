"""The synchronised C++ client with a real agent, while each of them is restarted."""

from __future__ import annotations

import pytest

from tests.support.client.absence import assert_no_event_is_missed
from tests.support.client.builds import build_release
from tests.support.live.harness import LiveHost

pytestmark = [pytest.mark.slow, pytest.mark.needs("cpp")]


@pytest.fixture(scope="module")
def follow() -> str:
    folder = build_release()
    return str(folder / "examples" / "follow_cluster")


def test_cpp_client_misses_no_event_across_restarts(camera_host: LiveHost, follow: str) -> None:
    assert_no_event_is_missed(camera_host, [follow], 0)
