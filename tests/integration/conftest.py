"""Fixtures of the live tests: real supervisords on loopback."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.live.harness import LiveHost, ReceivedEvents, listen, serving
from tests.support.live.probe import Probe


@pytest.fixture
def host(tmp_path: Path) -> Iterator[LiveHost]:
    """A host that the test configures and starts. The test fails if it leaves anything behind."""
    host = LiveHost(tmp_path)
    try:
        yield host
    finally:
        left = host.clean()
    assert not left


@pytest.fixture(scope="module")
def module_host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveHost]:
    """Like `host`, but shared by the tests of a module, which must leave it unchanged."""
    host = LiveHost(tmp_path_factory.mktemp("host"))
    try:
        yield host
    finally:
        left = host.clean()
    assert not left


@pytest.fixture
def probe(host: LiveHost) -> Probe:
    """Replace the host's agent with a stub that records what the tap sends."""
    return Probe(host)


@pytest.fixture
def received(host: LiveHost) -> Iterator[ReceivedEvents]:
    """The messages of the host's event port. The client subscribes before the host starts."""
    with listen(host.event_port) as received:
        yield received


@pytest.fixture
def camera_host(tmp_path: Path) -> Iterator[LiveHost]:
    """A running host with the program `camera`, which starts only on command."""
    camera = "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\nautostart = false\n"
    with serving(tmp_path, camera) as host:
        yield host
