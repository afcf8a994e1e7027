"""Configures the HTTP servers of a cluster."""

from __future__ import annotations

from typing import Final

from supvisors.api.roles import Role
from supvisors.storage.tokens import TokenStore, new_token
from tests.support.live.cluster import LiveCluster
from tests.support.ports import free_port
from tests.support.web.harness import Caller

NAMES: Final = ("director", "desk", "far")


def serve_http(hosts: LiveCluster, name: str) -> Caller:
    port = free_port()
    hosts.write(name, NAMES, f"{hosts.options}\nhttp_port = {port}\nhttp_anonymous = watch")
    token, record = new_token("ann", Role.WATCH, 0)
    TokenStore(str(hosts.directory / name / "state")).add(record)
    return Caller(port, token)
