"""The web UI over TLS, and when its token expires."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from supvisors.api.roles import Role
from tests.support.ui.browser import Tab, profile
from tests.support.web.harness import hosted, make_certificate

pytestmark = pytest.mark.needs("chromium", "npm", "openssl")

TLS = "http_certificate = %(here)s/server.crt\nhttp_key = %(here)s/server.key"
LIFETIME_S = 8


def test_page_is_live_over_tls_until_its_token_expires(browser: Browser, tmp_path: Path) -> None:
    with hosted(tmp_path) as host, profile(browser, ignore_https_errors=True) as context:
        tls = make_certificate(host.supervisord.directory, "server")
        host.write(options=TLS)
        conf = host.supervisord.conf
        conf.write_text(conf.read_text().replace("http_anonymous = watch", ""))
        host.supervisord.start()
        replace(host.alice, tls=tls).wait_ready()

        guest = host.caller("guest", Role.VIEW, int(time.time()) + LIFETIME_S)
        tab = Tab(context, replace(guest, tls=tls), "hosts")
        assert tab.page.url.startswith("https://")
        expect(tab.row("alpha")).to_contain_text("RUNNING")

        expect(tab.page.locator("body")).to_contain_text("no longer valid")
        expect(tab.page.locator("body")).not_to_contain_text("RUNNING")
