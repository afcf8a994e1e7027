"""`supvisors check` beside a supervisord that runs: its own ports are as they should be."""

from __future__ import annotations

import json
import socket

from tests.cli.harness import run
from tests.live.harness import Site, free_port


def test_the_own_supervisord_is_no_stranger(site: Site) -> None:
    """It holds its HTTP port, and its agent the event port."""
    users = "username = me\npassword = secret\n"
    site.write(f"[inet_http_server]\nport = 127.0.0.1:{free_port()}\n{users}")
    site.start()
    assert json.loads(run("check", site.conf, "--json").stdout)["findings"] == []
    with socket.create_server(("127.0.0.1", 0)) as stranger:
        port = stranger.getsockname()[1]
        site.write("", f"address_list = alpha\nevent_port = {port}\n")
        (finding,) = json.loads(run("check", site.conf, "--json").stdout)["findings"]
    assert finding["problem"] == f"another process is listening on 127.0.0.1:{port}"
