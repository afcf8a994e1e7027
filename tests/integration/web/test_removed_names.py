"""A removed name fails with a message that names its replacement."""

from __future__ import annotations

from xmlrpc.client import Fault

import pytest

from supvisors.base.removed import REPLACEMENTS
from tests.support.web.harness import Host


def test_removed_routes_and_headers_name_their_replacement(host: Host) -> None:
    paths = host.alice.get("openapi.json").json["paths"]
    for old, new in REPLACEMENTS["route"].items():
        assert new in paths
        host.alice.post(old).assert_error(404, new)
    host.alice.get("events?header=board").assert_error(400, "use summary")
    host.alice.get("history?header=happening").assert_error(400, "use history")


def test_removed_methods_name_their_replacement(host: Host) -> None:
    rpc = host.supervisord.rpc()
    methods = rpc.system.listMethods()
    for old, new in REPLACEMENTS["command"].items():
        assert f"supvisors.{new}" in methods
        with pytest.raises(Fault, match=f"UNKNOWN_METHOD.*{new}"):
            getattr(rpc.supvisors, old)()
