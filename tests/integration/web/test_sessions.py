"""Expiry of sign-in tickets and sessions."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from starlette.requests import HTTPConnection

from supvisors.api.roles import Role
from supvisors.config.http import parse_http
from supvisors.daemon.log import Log
from supvisors.web.http.access import AccessControl, ExpiringDict
from supvisors.web.problems import HttpError
from tests.support.disks import swallowing
from tests.support.live.harness import wait_for
from tests.support.web.harness import Host

REQUEST = HTTPConnection({"type": "http", "headers": [], "client": ("192.0.2.1", 1)})
SETTINGS = parse_http({"http_port": "8080"}, {}, lambda _: ("", None))


def test_sign_in_link_expires_after_a_minute_and_a_session_after_twelve_idle_hours() -> None:
    now = 0
    access = AccessControl(SETTINGS, None, Log(), lambda: now)
    early, late = (access.make_link("ann", Role.VIEW).partition("#t=")[2] for _ in range(2))
    now = 59
    caller = access.open_session(REQUEST, early)
    now = 60
    with pytest.raises(HttpError, match="run 'supvisors ui' again"):
        access.open_session(REQUEST, late)
    for _ in range(3):
        now += 11 * 3600
        asyncio.run(access.confirm(caller))
    now += 12 * 3600
    with pytest.raises(HttpError, match="valid token"):
        asyncio.run(access.confirm(caller))


@pytest.mark.parametrize(
    ("address", "options"), [("127.0.0.1", {}), ("192.0.2.1", {"http_anonymous": "watch"})]
)
def test_a_token_is_needed_by_default_and_beyond_loopback(
    address: str, options: dict[str, str]
) -> None:
    settings = parse_http({"http_port": "8080", **options}, {}, lambda _: ("", None))
    request = HTTPConnection({"type": "http", "headers": [], "client": (address, 1)})
    with pytest.raises(HttpError, match="valid token"):
        asyncio.run(AccessControl(settings, None, Log()).identify(request, None))


def test_a_full_expiring_dict_evicts_the_oldest_entry() -> None:
    entries = ExpiringDict[str](1000, 2)
    for key in "abac":
        entries.put(key, key)
    assert [entries.get(key) for key in "abc"] == ["a", None, "c"]


@pytest.mark.needs("root", "fuse")
def test_requests_without_a_token_are_served_while_the_disk_of_the_tokens_hangs(host: Host) -> None:
    tokens = host.supervisord.directory / "state/tokens"
    with ThreadPoolExecutor() as pool, swallowing(tokens) as has_swallowed:
        pool.submit(host.alice.status_of, "me")
        wait_for(has_swallowed, "the server reads the token")
        assert host.anonymous.status_of("me") == 200
    assert host.alice.status_of("me") == 200
