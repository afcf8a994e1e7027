"""Runs local NATS servers for the demo and for tests.

Servers are always stopped by PID, so other NATS servers on the machine are not affected.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from supvisors.bus.nats.nkey import new_seed, public_nkey
from supvisors.bus.nats.server_conf import Role, RoleUser, account

PROGRAM: Final = "nats-server"


def find_server() -> str | None:
    """Return the path of `nats-server` on PATH or next to the interpreter, or None."""
    return shutil.which(PROGRAM) or shutil.which(PROGRAM, path=os.path.dirname(sys.executable))


@dataclass(frozen=True, slots=True)
class ServerEndpoint:
    """The address and ports of one server.

    Attributes:
        port: the port for clients.
        route_port: the port for the other servers.
        prefix: a command that wraps the server's command, such as `ip netns exec NAME`.
    """

    port: int
    route_port: int
    host: str = "127.0.0.1"
    prefix: Sequence[str] = ()


class NatsServers:
    """A cluster of NATS servers with file-based JetStream storage.

    Args:
        directory: holds their configurations, logs and streams. It is created if necessary.
        program: the path of `nats-server`.

    Attributes:
        names: the `server_name` of each server, which also names its files in `directory`.
        tls: by server name, the `tls` block for connections from clients and other servers.
    """

    def __init__(self, directory: Path, places: Sequence[ServerEndpoint], program: str) -> None:
        self.directory = directory
        self.places = list(places)
        self.names = [f"n{index}" for index in range(len(places))]
        self.tls: dict[str, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self._program = program
        self._extra_lines = ""
        directory.mkdir(parents=True, exist_ok=True)
        self.configure("")

    @property
    def urls(self) -> list[str]:
        """The URLs of the servers, in the format of the `cluster` option."""
        scheme = "tls" if self.tls else "nats"
        return [f"{scheme}://{place.host}:{place.port}" for place in self.places]

    def configure(self, extra_lines: str | None = None, *, has_jetstream: bool = True) -> None:
        """Write the configuration files. Running servers apply them on `reload`.

        Args:
            extra_lines: text for every server, such as the output of `supvisors keys nats`. None
                keeps the text of the previous call.
        """
        if extra_lines is not None:
            self._extra_lines = extra_lines
        routes = [f"nats://{place.host}:{place.route_port}" for place in self.places]
        for index, (name, place) in enumerate(zip(self.names, self.places, strict=True)):
            store = json.dumps(str(self.directory / name))
            listen = json.dumps(f"{place.host}:{place.route_port}")
            others = json.dumps(routes[:index] + routes[index + 1 :])
            tls = self.tls.get(name, "")
            lines = [f"server_name: {name}", f'listen: "{place.host}:{place.port}"', tls]
            if has_jetstream:
                lines.append(f"jetstream {{ store_dir: {store} }}")
            if len(routes) > 1:
                lines += [f"cluster {{ name: sv, listen: {listen}, routes: {others}", tls, "}"]
            (self.directory / f"{name}.conf").write_text("\n".join([*lines, self._extra_lines]))

    def seed_of(self, name: str) -> Path:
        """Return the file with a host's secret NATS key (seed), creating it on first use."""
        path = self.directory / f"{name}.nk"
        if not path.exists():
            path.touch(0o600)
            path.write_bytes(new_seed())
        return path

    def users(self, cluster_name: str, names: Sequence[str], directors: Sequence[str]) -> str:
        """Return NATS configuration text that authorizes these hosts and one user for each `Role`.

        Pass the text to `configure`. The secret of a role's user is in the file `seed_of(role)`.
        """
        keys = {name: public_nkey(self.seed_of(name).read_bytes()) for name in names}
        role_users = [
            RoleUser(role, role, public_nkey(self.seed_of(role).read_bytes())) for role in Role
        ]
        return account(cluster_name, keys, directors, role_users)

    def reload(self) -> None:
        """Send SIGHUP to reload the configurations. This terminates a server that is starting."""
        for process in self.processes.values():
            process.send_signal(signal.SIGHUP)

    def start(self, *indexes: int) -> None:
        """Start the given servers, or all, without waiting until they accept connections."""
        for index in indexes or range(len(self.places)):
            conf = self.directory / f"{self.names[index]}.conf"
            with open(conf.with_suffix(".log"), "ab") as log:
                self.processes[index] = subprocess.Popen(
                    [*self.places[index].prefix, self._program, "--config", str(conf)],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                )

    def kill(self, *indexes: int) -> None:
        """Kill the given servers, or all."""
        for index in indexes or list(self.processes):
            process = self.processes.pop(index)
            process.kill()
            process.wait()
