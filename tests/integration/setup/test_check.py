"""`supvisors check` on a running supervisord does not report that supervisord's own ports."""

from __future__ import annotations

import json
import socket

from tests.support.cli.harness import run
from tests.support.live.harness import LiveHost, free_port


def test_check_reports_a_used_port_only_if_another_process_holds_it(host: LiveHost) -> None:
    """It holds its HTTP port, and its agent the event port."""
    users = "username = me\npassword = secret\n"
    host.write(f"[inet_http_server]\nport = 127.0.0.1:{free_port()}\n{users}")
    host.start()
    assert json.loads(run("check", host.conf, "--json").stdout)["findings"] == []
    with socket.create_server(("127.0.0.1", 0)) as other_client:
        port = other_client.getsockname()[1]
        host.write("", f"address_list = alpha\nevent_port = {port}\n")
        (finding,) = json.loads(run("check", host.conf, "--json").stdout)["findings"]
    assert finding["problem"] == f"another process is listening on 127.0.0.1:{port}"
