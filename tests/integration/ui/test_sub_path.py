"""The web UI behind a reverse proxy that publishes it below sub-paths."""

from __future__ import annotations

import re
import select
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from socketserver import BaseRequestHandler, ThreadingTCPServer

import pytest
from playwright.sync_api import BrowserContext, expect

from supvisors.api.roles import Role
from tests.support.ui.browser import Tab
from tests.support.web.harness import hosted

pytestmark = pytest.mark.needs("chromium", "npm")


@contextmanager
def sub_path_proxy(port: int) -> Iterator[str]:
    """Yield the URL of a proxy that removes the first segment from the path of each request."""

    class Relay(BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as backend:
                while True:
                    source = select.select([self.request, backend], [], [])[0][0]
                    if not (data := source.recv(65536)):
                        return
                    if source is backend:
                        self.request.sendall(data)
                    else:
                        backend.sendall(re.sub(rb"^(GET|POST) /[^/ ]*/", rb"\1 /", data))

    with ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.1]).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def test_each_sub_path_keeps_its_own_session(context: BrowserContext, tmp_path: Path) -> None:
    with hosted(tmp_path) as host, sub_path_proxy(host.port) as url:
        host.write()
        host.start()
        tokens = {"alice": host.alice.token, "bob": host.caller("bob", Role.VIEW).token}
        for name, token in tokens.items():
            Tab(context, f"{url}/{name}/#token={token}").wait_live()
        for name, token in tokens.items():
            tab = Tab(context, f"{url}/{name}/")
            tab.wait_live()
            expect(tab.header).to_contain_text(name)
            tab.page.goto(f"{url}/{name}/api.html", wait_until="commit")
            tab.page.get_by_text("GET /api/v1/version", exact=True).click()
            with tab.page.expect_request(f"{url}/{name}/api/v1/version") as request:
                tab.button("Send request").click()
            assert request.value.headers["authorization"] == f"Bearer {token}"
