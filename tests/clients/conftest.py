"""Fixtures that the tests of several clients share."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.harness import LiveHost, serving


@pytest.fixture
def camera_host(tmp_path: Path) -> Iterator[LiveHost]:
    """A running host with the program `camera`, which starts only on command."""
    camera = "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\nautostart = false\n"
    with serving(tmp_path, camera) as host:
        yield host
