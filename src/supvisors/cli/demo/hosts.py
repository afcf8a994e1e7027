"""The hosts of the demo. Each is a real supervisord with an agent and sample programs.

However the demo exits, it leaves no process, directory or open port behind.
"""

from __future__ import annotations

import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from supvisors.cli.demo import reaper
from supvisors.cli.demo.servers import NatsServers, ServerEndpoint
from supvisors.plugin.config.config_hook import TEMPORARY_DIRECTORY_BYTES_MAX, temporary_directory
from supvisors.supervision import pid_table_files

NAMES: Final = ("alpha", "beta", "gamma", "delta", "epsilon")
PREFIX: Final = "supvisors-demo-"
#: Consecutive ports of one host: four for the agent, of which the second publishes events, and the
#: last one for HTTP.
PORTS_PER_HOST: Final = 6
#: The possible first ports of a host. They are below Linux's range of ephemeral ports, so an
#: outgoing connection cannot occupy one.
PORTS: Final = range(10_000, 16_000, PORTS_PER_HOST)
EVENT_PORT_OFFSET: Final = 1
#: The default number of hosts, and the number of directors and of servers in NATS mode.
TRIO: Final = 3
CLUSTER_NAME: Final = "demo"

CONFIGURATION: Final = """\
[unix_http_server]
file = %(here)s/supervisor.sock

[supervisord]
logfile = %(here)s/supervisord.log
pidfile = %(here)s/supervisord.pid
childlogdir = %(here)s
identifier = {name}
nodaemon = true
silent = true
{user}

[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface

[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface

[supervisorctl]
serverurl = unix://%(here)s/supervisor.sock

[supvisors]
address_list = {address_list}
event_port = {event_port}
inactivity_ticks = 3
"""


class SupervisordHost:
    """One host of the demo.

    Attributes:
        directory: contains all files of the host. Its path also identifies the host's processes;
            see `reaper`.
        is_up: the supervisord was started and has not been killed by the demo.
    """

    def __init__(self, name: str, directory: Path, first_port: int) -> None:
        self.name = name
        self.directory = directory
        self.first_port = first_port
        self.event_port = first_port + EVENT_PORT_OFFSET
        self.http_port = first_port + PORTS_PER_HOST - 1
        self.is_up = False
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def configuration(self) -> Path:
        return self.directory / "supervisord.conf"

    @property
    def state_dir(self) -> Path:
        return self.directory / "state"

    def write(self, address_list: str, rest: str) -> None:
        """Write `supervisord.conf`; `rest` holds further `[supvisors]` options, then programs."""
        text = CONFIGURATION.format(
            name=self.name,
            address_list=address_list,
            event_port=self.event_port,
            user="user = root" if os.getuid() == 0 else "",
        )
        self.configuration.write_text(text + rest)

    def start(self) -> None:
        """Start the supervisord, which starts the agent and the programs."""
        mark = {reaper.MARK: str(self.directory), "TMPDIR": str(self.directory)}
        self._process = subprocess.Popen(
            [sys.executable, "-m", "supervisor.supervisord", "-c", "supervisord.conf"],
            cwd=self.directory,
            env={**os.environ, **mark},
            # In a separate session, Ctrl-C reaches only the demo, which then stops the hosts.
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.is_up = True

    def kill(self) -> None:
        """Simulate a host crash: send SIGKILL to the supervisord and all its descendants."""
        assert self._process is not None
        self.is_up = False
        self._process.send_signal(signal.SIGSTOP)  # so that it cannot restart its programs
        reaper.kill(self.directory)
        self._process.wait()

    def has_exited(self) -> bool:
        """Return whether the supervisord has exited without being killed by the demo."""
        return self.is_up and self._process is not None and self._process.poll() is not None

    def was_shut_down(self) -> bool:
        """Return whether the supervisord has exited with status 0, as after a shutdown command."""
        return self._process is not None and self._process.poll() == 0

    def last_log_line(self) -> str:
        """Return the last Supvisors line of supervisord's log, or else its last line."""
        log = self.directory / "supervisord.log"
        lines = log.read_text().strip().splitlines() if log.exists() else []
        supvisors_lines = [line for line in lines if " supvisors: " in line]
        return next(iter(reversed(supvisors_lines or lines)), "(the log is empty)")

    def reap(self) -> None:
        """Wait for the terminated supervisord, so that it does not remain a zombie."""
        if self._process is not None:
            self._process.wait()


#: Returns the last part of a host's configuration, given the host and the names of all hosts.
ConfigureHost = Callable[[SupervisordHost, Sequence[str]], str]


@contextmanager
def hosts(
    count: int, configure: ConfigureHost, server: str | None = None
) -> Iterator[list[SupervisordHost]]:
    """Run hosts on loopback in a temporary directory; on exit, stop them and remove it.

    Args:
        server: the path of `nats-server` for NATS mode, or None for a mesh.
    """
    directory = Path(tempfile.mkdtemp(prefix=PREFIX, dir=_parent_directory()))
    reaper_process = subprocess.Popen(
        [sys.executable, "-m", reaper.__name__, str(directory)],
        stdin=subprocess.PIPE,
        start_new_session=True,
    )
    created: list[SupervisordHost] = []
    nats: NatsServers | None = None
    try:
        if server is not None:
            nats = _create_nats_servers(directory / "nats", server)
            nats.configure(nats.users(CLUSTER_NAME, NAMES[:count], directors_of(NAMES[:count])))
            nats.start()
        created += _create_hosts(directory, count, configure, nats)
        for host in created:
            host.start()
        yield created
    finally:
        reaper.shut_down(directory)
        for host in created:
            host.reap()
        if nats is not None:
            nats.kill()
        shutil.rmtree(directory)
        pid_table_files.remove_stale()
        reaper_process.communicate()


def _parent_directory() -> str:
    """Return a directory for the demo whose path is short enough for the hosts' Unix sockets."""
    directory = temporary_directory()
    length_max = TEMPORARY_DIRECTORY_BYTES_MAX - len(f"/{PREFIX}12345678/{max(NAMES, key=len)}")
    return directory if len(os.fsencode(directory)) <= length_max else "/tmp"


def directors_of(names: Sequence[str]) -> Sequence[str]:
    """Return the demo directors in NATS mode."""
    return names[: TRIO if len(names) >= TRIO else 1]


def _create_nats_servers(directory: Path, server: str) -> NatsServers:
    """Create the demo's NATS servers, marked so that the demo's clean-up process stops them."""
    (first,) = _free_ports(1)
    marked = ("env", f"{reaper.MARK}={directory}")
    endpoints = [ServerEndpoint(first + n, first + TRIO + n, prefix=marked) for n in range(TRIO)]
    return NatsServers(directory, endpoints, server)


def _nats_options(nats: NatsServers, name: str, names: Sequence[str]) -> str:
    return (
        f"cluster = {','.join(nats.urls)}\ncluster_name = {CLUSTER_NAME}\n"
        f"cluster_credentials = %(here)s/../{nats.directory.name}/{nats.seed_of(name).name}\n"
        f"directors = {', '.join(directors_of(names))}\n"
    )


def _create_hosts(
    directory: Path, count: int, configure: ConfigureHost, nats: NatsServers | None
) -> list[SupervisordHost]:
    created = [
        SupervisordHost(name, directory / name, port)
        for name, port in zip(NAMES, _free_ports(count), strict=False)
    ]
    address_list = ", ".join(f"<{host.name}>127.0.0.1:{host.first_port}" for host in created)
    for host in created:
        host.directory.mkdir()
        options = _nats_options(nats, host.name, NAMES[:count]) if nats is not None else ""
        host.write(address_list, options + configure(host, NAMES[:count]))
    return created


def _free_ports(count: int) -> list[int]:
    """Reserve `PORTS_PER_HOST` consecutive free ports per host; return the first port of each.

    The hosts bind the ports only later, and another demo may start in between. Each range is
    therefore reserved by an abstract Unix socket, which the kernel releases when this process
    exits.
    """
    first_ports: list[int] = []
    while len(first_ports) < count:
        first = random.choice(PORTS)
        with suppress(OSError), ExitStack() as stack:
            claim = stack.enter_context(socket.socket(socket.AF_UNIX))
            claim.bind(f"\0supvisors-demo-{first}")
            for port in range(first, first + PORTS_PER_HOST):
                stack.enter_context(socket.socket()).bind(("127.0.0.1", port))
            claim.detach()
            first_ports.append(first)
    return first_ports
