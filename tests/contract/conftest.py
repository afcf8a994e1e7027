"""The one NATS server that the tests of a session share; each test has a site of its own."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.contract.hub_hosts import HubHosts
from tests.contract.raw_user import RawUser
from tests.live.hub import servers


@pytest.fixture(scope="session")
def hub_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with servers(tmp_path_factory.mktemp("hub"), 1, started=False) as hub:
        hub.configure("max_payload: 12MB")  # a puppet takes no answer in parts
        hub.start()
        RawUser(hub.urls[0]).close()
        yield hub.urls[0]


@pytest.fixture
def hosts() -> Iterator[HubHosts]:
    with closing(HubHosts()) as made:
        yield made
