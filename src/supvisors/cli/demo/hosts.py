"""The hosts of the demo: each a real supervisord with its agent and sample programs.

Invariants: however it ends, nothing is left: no process, no directory, no port.
"""

from __future__ import annotations

import os
import random
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import ServerProxy

from supervisor.xmlrpc import SupervisorTransport

from supvisors.cli.demo import reaper
from supvisors.cli.demo.servers import NatsServers, ServerPlace
from supvisors.plugin.config_hook import TEMPORARY_DIRECTORY_BYTES_MAX, temporary_directory
from supvisors.shared import pid_table_files

NAMES: Final = ("alpha", "beta", "gamma", "delta", "epsilon")
PREFIX: Final = "supvisors-demo-"
#: Ports in a row for one host: four for its agent, the second for events, the last for HTTP.
PORTS_PER_HOST: Final = 6
#: Where each row may begin: below the ports that Linux gives to outgoing connections, so that none
#: of those takes one.
PORTS: Final = range(10_000, 16_000, PORTS_PER_HOST)
EVENT_PORT_OFFSET: Final = 1
#: So many hosts of a cluster are directors, and so many servers it has.
TRIO: Final = 3
SITE: Final = "demo"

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

#: What each sample program is, and its section.
PROGRAMS: Final = {
    "camera": """\
; runs for ever
command = {python} -c "import time; time.sleep(1e6)"
""",
    "radio": """\
; crashes now and then, and Supervisor starts it again
command = {python} -c "import random, time; time.sleep(random.uniform(3, 6)); raise SystemExit(7)"
autorestart = unexpected
""",
    "loader": """\
; does its work and exits as expected
command = {python} -c "import time; time.sleep(2)"
autorestart = unexpected
""",
    "worker": """\
; started and stopped by the demo
command = {python} -c "import time; time.sleep(1e6)"
autostart = false
startsecs = 0
""",
    "probe": """\
; runs for ever, on one host
command = {python} -c "import time; time.sleep(1e6)"
""",
}
APPLICATIONS: Final = {"station": ("camera", "radio"), "survey": ("loader", "worker", "probe")}


class SupervisordHost:
    """One host of the demo.

    Attributes:
        directory: holds all that is its own, and is what its processes are found by.
        is_up: its supervisord is meant to run.
    """

    def __init__(self, name: str, directory: Path, first_port: int) -> None:
        self.name = name
        self.directory = directory
        self.first_port = first_port
        self.event_port = first_port + EVENT_PORT_OFFSET
        self.http_port = first_port + PORTS_PER_HOST - 1
        self.is_up = False
        self._frozen: list[int] = []
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def configuration(self) -> Path:
        return self.directory / "supervisord.conf"

    @property
    def supervisor(self) -> Any:
        """The RPC interface of its supervisord."""
        transport = SupervisorTransport(None, None, f"unix://{self.directory}/supervisor.sock")
        return ServerProxy("http://127.0.0.1", transport=transport).supervisor

    def write(self, address_list: str, rest: str) -> None:
        """Write its configuration; `rest` has further options of `[supvisors]`, then programs."""
        text = CONFIGURATION.format(
            name=self.name,
            address_list=address_list,
            event_port=self.event_port,
            user="user = root" if os.getuid() == 0 else "",
        )
        self.configuration.write_text(text + rest)

    def start(self) -> None:
        """Start its supervisord, which starts the agent and the programs."""
        mark = {reaper.MARK: str(self.directory), "TMPDIR": str(self.directory)}
        self._process = subprocess.Popen(
            [sys.executable, "-m", "supervisor.supervisord", "-c", "supervisord.conf"],
            cwd=self.directory,
            env={**os.environ, **mark},
            # not in our process group: a Ctrl-C is ours, and we end it in our own order
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.is_up = True

    def kill(self) -> None:
        """Let it vanish: SIGKILL to its supervisord and all that this has started."""
        assert self._process is not None
        self.is_up = False
        self._process.send_signal(signal.SIGSTOP)  # so that it starts nothing any more
        reaper.kill(self.directory)
        self._process.wait()

    def freeze(self) -> None:
        """Stop its supervisord and its agent in the middle of what they do."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)  # first, since it would replace the agent
        agents = [pid for pid in reaper.marked(self.directory) if _is_agent(pid)]
        self._frozen = [self._process.pid, *agents]
        reaper.send(signal.SIGSTOP, agents)

    def thaw(self) -> None:
        """Let them go on."""
        reaper.send(signal.SIGCONT, self._frozen)

    def has_ended(self) -> bool:
        """Tell whether its supervisord has ended although it is meant to run."""
        return self.is_up and self._process is not None and self._process.poll() is not None

    def was_shut_down(self) -> bool:
        """Tell whether its supervisord has ended in order, as it does for an operator."""
        return self._process is not None and self._process.poll() == 0

    def last_words(self) -> str:
        """Return what its supervisord logged last of us, or at all."""
        log = self.directory / "supervisord.log"
        lines = log.read_text().strip().splitlines() if log.exists() else []
        ours = [line for line in lines if " supvisors: " in line]
        return next(iter(reversed(ours or lines)), "(the log is empty)")

    def reap(self) -> None:
        """Take note of the end of its supervisord, which was ended."""
        if self._process is not None:
            self._process.wait()


#: Returns the end of the configuration of a host, given the names of all.
Furnish = Callable[[SupervisordHost, Sequence[str]], str]


def _is_agent(pid: int) -> bool:
    with suppress(OSError):
        return b"supvisors.agent" in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    return False


@contextmanager
def hosts(
    count: int, furnish: Furnish, server: str | None = None
) -> Iterator[list[SupervisordHost]]:
    """Run hosts on loopback in a temporary directory; end and remove all of it.

    Args:
        server: path of `nats-server`, for hosts on a hub; None for a mesh.
    """
    directory = Path(tempfile.mkdtemp(prefix=PREFIX, dir=_parent()))
    keeper = subprocess.Popen(
        [sys.executable, "-m", reaper.__name__, str(directory)],
        stdin=subprocess.PIPE,
        start_new_session=True,
    )
    made: list[SupervisordHost] = []
    hub: NatsServers | None = None
    try:
        if server is not None:
            hub = _make_hub(directory / "nats", server)
            hub.configure(hub.users(SITE, NAMES[:count], directors_of(NAMES[:count])))
            hub.start()
        made += _make(directory, count, furnish, hub)
        for host in made:
            host.start()
        yield made
    finally:
        reaper.end(directory)
        for host in made:
            host.reap()
        if hub is not None:
            hub.kill()
        shutil.rmtree(directory)
        pid_table_files.remove_stale()
        keeper.communicate()


def _parent() -> str:
    """Return where the demo's directory is made: short enough for the sockets in its hosts'."""
    directory = temporary_directory()
    room = TEMPORARY_DIRECTORY_BYTES_MAX - len(f"/{PREFIX}12345678/{max(NAMES, key=len)}")
    return directory if len(os.fsencode(directory)) <= room else "/tmp"


def directors_of(names: Sequence[str]) -> Sequence[str]:
    """Return the directors among the hosts on a hub."""
    return names[: TRIO if len(names) >= TRIO else 1]


def _make_hub(directory: Path, server: str) -> NatsServers:
    """Return servers that carry the mark, so that they end with the demo."""
    (first,), marked = _free_ports(1), ("env", f"{reaper.MARK}={directory}")
    places = [ServerPlace(first + n, first + TRIO + n, prefix=marked) for n in range(TRIO)]
    return NatsServers(directory, places, server)


def _hub_options(hub: NatsServers, name: str, names: Sequence[str]) -> str:
    return (
        f"cluster = {','.join(hub.urls)}\ncluster_name = {SITE}\n"
        f"cluster_credentials = %(here)s/../{hub.directory.name}/{hub.seed_of(name).name}\n"
        f"directors = {', '.join(directors_of(names))}\n"
    )


def _make(
    directory: Path, count: int, furnish: Furnish, hub: NatsServers | None
) -> list[SupervisordHost]:
    made = [
        SupervisordHost(name, directory / name, port)
        for name, port in zip(NAMES, _free_ports(count), strict=False)
    ]
    address_list = ", ".join(f"<{host.name}>127.0.0.1:{host.first_port}" for host in made)
    for host in made:
        host.directory.mkdir()
        options = _hub_options(hub, host.name, NAMES[:count]) if hub is not None else ""
        host.write(address_list, options + furnish(host, NAMES[:count]))
    return made


def furnish_station(host: SupervisordHost, names: Sequence[str]) -> str:
    """Return the programs of a host for the demo without a page."""
    own = _programs_of(names.index(host.name), len(names))
    python = shlex.quote(sys.executable).replace("%", "%%")
    text = ""
    for application, known in APPLICATIONS.items():
        programs = [name for name in known if name in own]
        text += f"\n[group:{application}]\nprograms = {', '.join(programs)}\n" if programs else ""
        for name in programs:
            text += f"\n[program:{name}]\n{PROGRAMS[name].format(python=python)}stopwaitsecs = 1\n"
    return text


def _programs_of(index: int, count: int) -> set[str]:
    """Return what is configured on a host: the camera on all, the others on one each."""
    homes = {"radio": 0, "worker": 0, "loader": count - 1}
    if count > 1:
        homes["probe"] = 1
    return {"camera", *(name for name, home in homes.items() if home == index)}


def _free_ports(count: int) -> list[int]:
    """Return the first of `PORTS_PER_HOST` ports in a row that are free, for each host.

    They are not bound yet, and another demo may begin now. It leaves them alone as long as the name
    of a socket says so. The system forgets that name with this process.
    """
    firsts: list[int] = []
    while len(firsts) < count:
        first = random.choice(PORTS)
        with suppress(OSError), ExitStack() as tried:
            claim = tried.enter_context(socket.socket(socket.AF_UNIX))
            claim.bind(f"\0supvisors-demo-{first}")
            for port in range(first, first + PORTS_PER_HOST):
                tried.enter_context(socket.socket()).bind(("127.0.0.1", port))
            claim.detach()
            firsts.append(first)
    return firsts
