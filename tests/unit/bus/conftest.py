"""Fixtures for a NATS server that all tests share; each test uses its own cluster name."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.support.bus.nats_hosts import NatsHosts
from tests.support.bus.raw_user import RawUser
from tests.support.live.nats_setup import servers


@pytest.fixture(scope="session")
def nats_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with servers(tmp_path_factory.mktemp("nats"), 1, started=False) as nats_servers:
        # a puppet cannot reassemble a response that is split into parts
        nats_servers.configure("max_payload: 12MB")
        nats_servers.start()
        RawUser(nats_servers.urls[0]).close()
        yield nats_servers.urls[0]


@pytest.fixture
def hosts() -> Iterator[NatsHosts]:
    with closing(NatsHosts()) as made:
        yield made
