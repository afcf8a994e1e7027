"""Fixtures for the tests of the HTTP server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.web.harness import PROGRAMS, Host, hosted


@pytest.fixture(scope="module")
def host(
    tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest
) -> Iterator[Host]:
    """A host that serves all tests of a file, with the file's `SECTIONS` added."""
    with hosted(tmp_path_factory.mktemp("http")) as host:
        host.write(PROGRAMS + getattr(request.module, "SECTIONS", ""))
        host.start()
        host.supervisord.wait_output("camera", "hello")
        yield host


@pytest.fixture
def fresh(tmp_path: Path) -> Iterator[Host]:
    """A host that the test writes and starts."""
    with hosted(tmp_path) as host:
        yield host
