"""NATS servers of one's own on this machine, for the demo.

Invariants: every server is ended by its process id.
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
    """Return the program: the one on the path, else the one beside this Python; None without."""
    return shutil.which(PROGRAM) or shutil.which(PROGRAM, path=os.path.dirname(sys.executable))


@dataclass(frozen=True, slots=True)
class ServerPlace:
    """Where one server listens.

    Attributes:
        port, route_port: for agents, and for the other servers.
        prefix: the words before its command, such as those of a network namespace.
    """

    port: int
    route_port: int
    host: str = "127.0.0.1"
    prefix: Sequence[str] = ()


class NatsServers:
    """Some servers that are one cluster, with JetStream on file.

    Args:
        directory: for their configurations, logs and streams; it is made.
        program: path of `nats-server`.

    Attributes:
        names: the `server_name` of each place, which also names its files in `directory`.
        tls: by the name of a server, its `tls` block for clients and for the other servers.
    """

    def __init__(self, directory: Path, places: Sequence[ServerPlace], program: str) -> None:
        self.directory = directory
        self.places = list(places)
        self.names = [f"n{index}" for index in range(len(places))]
        self.tls: dict[str, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self._program = program
        self._more = ""
        directory.mkdir(parents=True, exist_ok=True)
        self.configure("")

    @property
    def urls(self) -> list[str]:
        """The servers, as the option `cluster` names them."""
        scheme = "tls" if self.tls else "nats"
        return [f"{scheme}://{place.host}:{place.port}" for place in self.places]

    def configure(self, more: str | None = None, *, has_jetstream: bool = True) -> None:
        """Write the configurations; running servers take them at SIGHUP.

        Args:
            more: further lines for all, such as the output of `supvisors keys nats`. None keeps
                the lines of the previous call.
        """
        if more is not None:
            self._more = more
        routes = [f"nats://{place.host}:{place.route_port}" for place in self.places]
        for index, (name, place) in enumerate(zip(self.names, self.places, strict=True)):
            store = json.dumps(str(self.directory / name))
            listen = json.dumps(f"{place.host}:{place.route_port}")
            others = json.dumps(routes[:index] + routes[index + 1 :])
            tls = self.tls.get(name, "")
            lines = [f"server_name: {name}", f'listen: "{place.host}:{place.port}"', tls]
            lines += [f"jetstream {{ store_dir: {store} }}"] * has_jetstream
            if len(routes) > 1:
                lines += [f"cluster {{ name: sv, listen: {listen}, routes: {others}", tls, "}"]
            (self.directory / f"{name}.conf").write_text("\n".join([*lines, self._more]))

    def seed_of(self, name: str) -> Path:
        """Return the file for `cluster_credentials` of a host; the first call makes it."""
        path = self.directory / f"{name}.nk"
        if not path.exists():
            path.touch(0o600)
            path.write_bytes(new_seed())
        return path

    def users(self, site: str, names: Sequence[str], directors: Sequence[str]) -> str:
        """Return the lines by which `configure` admits these hosts and one user of each role.

        The seed of such a user is `seed_of(role)`.
        """
        keys = {name: public_nkey(self.seed_of(name).read_bytes()) for name in names}
        role_users = [
            RoleUser(role, role, public_nkey(self.seed_of(role).read_bytes())) for role in Role
        ]
        return account(site, keys, directors, role_users)

    def reload(self) -> None:
        """Have the servers read their configurations; one that is still starting ends by it."""
        for process in self.processes.values():
            process.send_signal(signal.SIGHUP)

    def start(self, *indexes: int) -> None:
        """Start some servers, or all; nothing waits for them, as no agent does."""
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
        """End some servers at once, or all."""
        for index in indexes or list(self.processes):
            process = self.processes.pop(index)
            process.kill()
            process.wait()
