"""The administration of NATS servers as `docs/large-clusters.md` describes it.

The servers must have the users of `NatsServers.users`, because replacing one needs the system user.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import ssl
import subprocess
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from supvisors.bus.nats.server_conf import Role
from supvisors.bus.nats.subjects import Subjects, api
from supvisors.cli.demo.servers import NatsServers
from tests.support.bus.raw_user import RawUser
from tests.support.live.harness import wait_for
from tests.support.ports import free_port
from tests.support.tree import ROOT

PAGE: Final = ROOT / "docs" / "large-clusters.md"
POLL_S: Final = 0.3
_NOT_A_PEER: Final = 10044


def blocks() -> list[str]:
    """Return the commands and configurations that the page shows."""
    return re.findall(r"^ *```text\n(.*?)^ *```$", PAGE.read_text(), re.M | re.S)


def documented(fragment: str) -> str:
    """Return the only code block of the page that contains this text."""
    (block,) = (text for text in blocks() if fragment in text)
    return block


class Authority:
    """A certificate authority in a new directory, run with the commands of the page."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.ca = str(directory / "ca.pem")
        directory.mkdir()
        self._run(documented("keyCertSign"))

    def issue(self, name: str, days: int = 365) -> dict[str, str]:
        """Create or renew a certificate; return the paths of its `cert` and its `key`."""
        script = documented("subjectAltName").replace("-days 365", f"-days {days}")
        self._run(script, SERVERS=name)
        return {"cert": f"{self.directory}/{name}.pem", "key": f"{self.directory}/{name}.key"}

    def server_block(self, name: str = "localhost", days: int = 365) -> str:
        """Create or renew a certificate; return the `tls` block of a server that uses it."""
        files = self.issue(name, days)
        block = {"cert_file": files["cert"], "key_file": files["key"], "ca_file": self.ca}
        return f"tls: {json.dumps(block)}"

    def _run(self, script: str, **variables: str) -> None:
        subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", script],
            cwd=self.directory,
            env={**os.environ, **variables},
            check=True,
            capture_output=True,
        )


def use_tls(nats_servers: NatsServers) -> Authority:
    """Give loopback servers a certificate for clients and for each other; before they start."""
    authority = Authority(nats_servers.directory / "ca")
    nats_servers.places = [replace(place, host="localhost") for place in nats_servers.places]
    nats_servers.tls = dict.fromkeys(nats_servers.names, authority.server_block())
    nats_servers.configure()
    return authority


def connect(nats_servers: NatsServers, role: Role, index: int | None = None) -> RawUser:
    """Connect to one server, by default the one that has run longest."""
    url = nats_servers.urls[next(iter(nats_servers.processes)) if index is None else index]
    return RawUser(url, nats_servers.seed_of(role))


def request(
    nats_servers: NatsServers, role: Role, subject: str, body: object = None
) -> dict[str, Any]:
    """Return the response to one request, or an empty one if there is none within a second."""
    try:
        user = connect(nats_servers, role)
    except (ssl.SSLError, ConnectionError):  # on a busy machine, the TLS handshake can time out
        return {}
    with closing(user):
        response: dict[str, Any] = json.loads(user.request(subject, body, "_INBOX.x") or b"{}")
        # A server that is reloading its users may reject a new connection.
        assert not user.errors or not user.is_open, user.errors
    return response


def current_replicas(nats_servers: NatsServers, cluster_name: str) -> dict[str, set[str]]:
    """Return the servers with a current copy of the lease, the table and the events."""
    subjects = Subjects(cluster_name)
    return {
        stream: _current(
            request(nats_servers, Role.OPERATOR, api("INFO", stream)).get("cluster", {})
        )
        for stream in (subjects.lease_stream, subjects.table_stream, subjects.event_stream)
    }


def _current(group: dict[str, Any]) -> set[str]:
    if not group.get("leader"):
        return set()
    return {
        group["leader"],
        *(peer["name"] for peer in group.get("replicas", ()) if peer["current"]),
    }


def wait_replicated(nats_servers: NatsServers, cluster_name: str) -> None:
    """Wait until every server has a current copy of all three streams."""
    wait_for(
        lambda: all(
            names == set(nats_servers.names)
            for names in current_replicas(nats_servers, cluster_name).values()
        ),
        lambda: f"copies on {nats_servers.names}: {current_replicas(nats_servers, cluster_name)}",
        every_s=POLL_S,
    )


def start_replacement(nats_servers: NatsServers, index: int, *, keeps_address: bool = False) -> str:
    """Destroy a server and its data, and start one with a new name; return the old name."""
    old_name = nats_servers.names[index]
    if index in nats_servers.processes:
        nats_servers.kill(index)
    shutil.rmtree(nats_servers.directory / old_name)
    new_name = f"n{max(int(name[1:]) for name in nats_servers.names) + 1}"
    nats_servers.names[index] = new_name
    if not keeps_address:
        nats_servers.places[index] = replace(
            nats_servers.places[index], port=free_port(), route_port=free_port()
        )
    if nats_servers.tls:
        nats_servers.tls[new_name] = nats_servers.tls[old_name]
    nats_servers.configure()
    nats_servers.reload()
    nats_servers.start(index)

    def has_joined() -> bool:
        reports = (
            request(nats_servers, Role.SYSTEM, "$SYS.REQ.SERVER.PING.JSZ", {"server_name": name})
            for name in nats_servers.names
        )
        groups = (report.get("data", {}).get("meta_cluster", {}) for report in reports)
        return any(_current(group) >= set(nats_servers.names) for group in groups)

    wait_for(has_joined, f"{new_name} joins the JetStream cluster", every_s=POLL_S)
    return old_name


def replace_server(
    nats_servers: NatsServers, index: int, cluster_name: str, *, keeps_address: bool = False
) -> None:
    """Replace one of three servers for good, and wait until the new one has all the data.

    Args:
        keeps_address: the new server listens where the old one did. Otherwise the URLs change.
    """
    remove_peer(nats_servers, start_replacement(nats_servers, index, keeps_address=keeps_address))
    wait_replicated(nats_servers, cluster_name)


def remove_peer(nats_servers: NatsServers, name: str) -> None:
    """Remove a server from JetStream, as `nats server cluster peer-remove` does."""

    def is_removed() -> bool:
        response = request(nats_servers, Role.SYSTEM, "$JS.API.SERVER.REMOVE", {"peer": name})
        # The response to an earlier attempt may have come too late.
        return "success" in response or response.get("error", {}).get("err_code") == _NOT_A_PEER

    wait_for(is_removed, f"{name} is removed", every_s=POLL_S)
