"""Runs a real supervisord with the plugin on loopback, in its own directory."""

from __future__ import annotations

import functools
import json
import os
import pwd
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar
from xmlrpc.client import Fault, ServerProxy

import zmq
from supervisor import supervisorctl
from supervisor.xmlrpc import SupervisorTransport

import supvisors
from supvisors.supervision import fence_guard, pid_table_files
from tests.support.forked import run_forked
from tests.support.ports import free_port as free_port

T = TypeVar("T")
Subscriber = tuple[zmq.Context[Any], zmq.Socket[Any]]

#: The default timeout of every wait. It is generous because the machine may be busy.
TIMEOUT_S = 120.0

#: How long the clean-up waits for the processes that may outlive supervisord for a moment.
LATE_EXIT_TIMEOUT_S = 10.0
#: The longest `sleep` that counts as such a process. Longer ones stand for services.
SHORT_SLEEP_S = 2.0

#: The polling interval for a starting host. Each request takes CPU time away from its startup.
START_S = 0.04

#: Enough connections to reuse every descriptor number that supervisord has freed in a small test.
CONNECTIONS = 50

#: The environment variable that marks the processes of a host, so that they can be found.
MARK = "SUPVISORS_LIVE_SITE"

#: If set, a test fails when its supervisord has another version. See `make test-supervisor-4.2`.
EXPECTED_SUPERVISOR = os.environ.get("SUPVISORS_EXPECTED_SUPERVISOR")

BASE = """
[unix_http_server]
file = %(here)s/supervisor.sock

[supervisord]
logfile = %(here)s/supervisord.log
pidfile = %(here)s/supervisord.pid
childlogdir = %(here)s
identifier = alpha
loglevel = debug
nodaemon = true
user = {user}

[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface

[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface

[supervisorctl]
serverurl = unix://%(here)s/supervisor.sock
"""


def wait_for(
    condition: Callable[[], T],
    what: str | Callable[[], str] = "",
    timeout_s: float = TIMEOUT_S,
    every_s: float = 0.005,
) -> T:
    """Poll `condition` and return its first true value.

    Raise `AssertionError` with the description `what` after `timeout_s`. The polling interval
    starts at `every_s` and grows during a long wait, because requests to supervisord cost CPU time.
    """
    began_s = time.monotonic()
    pause = threading.Event()
    while not (value := condition()):
        waited_s = time.monotonic() - began_s
        if waited_s > timeout_s:
            raise AssertionError(f"did not happen: {what() if callable(what) else what}")
        pause.wait(max(every_s, min(waited_s / 20, 0.1)))
    return value


def command_line(pid: int) -> list[str]:
    """Return the arguments of a process, including the program name."""
    return Path(f"/proc/{pid}/cmdline").read_bytes().decode().split("\0")[:-1]


def descriptors(pid: int) -> list[str]:
    """Return the files and sockets that a process has open."""
    found = []
    for fd in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):  # closed since it was listed
            found.append(os.readlink(fd))
    return sorted(found)


def wait_program(pid: int, program: str) -> None:
    """Wait until a forked process has called `exec` for the given program."""
    wait_for(lambda: command_line(pid)[:1] == [program], f"{pid} executes {program}")


def alive(pid: int) -> bool:
    """Return whether a process exists and is not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


@dataclass
class ReceivedEvents:
    """The messages that a plain SUB client has received from the event port.

    Attributes:
        messages: the header and body of each message, in order.
        times: the monotonic arrival time of each message, in seconds.
    """

    messages: list[tuple[str, dict[str, Any]]] = field(default_factory=list)
    times: list[float] = field(default_factory=list)

    def bodies(self, header: str, **keys: object) -> list[dict[str, Any]]:
        """Return the bodies of the messages that have this header and these field values."""
        return [
            body
            for name, body in list(self.messages)
            if name == header and all(body[key] == value for key, value in keys.items())
        ]

    def wait(self, header: str, count: int = 1, **keys: object) -> dict[str, Any]:
        """Wait until `count` matching messages have arrived, and return the body of the last."""
        wait_for(
            lambda: len(self.bodies(header, **keys)) >= count,
            lambda: f"{count} of {header} {keys}; received {self.bodies(header)[-20:]}",
        )
        return self.bodies(header, **keys)[count - 1]

    def about(self, group: str, name: str | None = None) -> list[tuple[str, str]]:
        """Return header and state name of every message about a process and its group."""
        found = []
        for header, body in list(self.messages):
            if header == "event" and (body["group"], body["name"]) == (group, name or group):
                found.append((header, str(body["state"])))
            elif header == "process" and (
                body["application_name"],
                body["process_name"],
            ) == (group, name or group):
                found.append((header, body["statename"]))
            elif header == "application" and body["application_name"] == group:
                found.append((header, body["statename"]))
        return found

    def state(self) -> dict[str, str]:
        """Return the latest state name of each process by namespec, except for removed ones."""
        folded = {}
        for body in self.bodies("process"):
            namespec = f"{body['application_name']}:{body['process_name']}"
            folded[namespec] = body["statename"]
        return {name: state for name, state in folded.items() if state != "UNKNOWN"}


def _subscriber(port: int) -> Subscriber:
    context = zmq.Context()
    sock = context.socket(zmq.SUB)
    sock.setsockopt(zmq.RECONNECT_IVL, 10)
    sock.setsockopt(zmq.RCVHWM, 0)
    sock.setsockopt(zmq.LINGER, 0)
    sock.subscribe(b"")
    sock.connect(f"tcp://127.0.0.1:{port}")
    return context, sock


@contextmanager
def listen(
    port: int, run: Callable[[Callable[[], Subscriber]], Subscriber] = lambda make: make()
) -> Iterator[ReceivedEvents]:
    """Subscribe to all messages of an event port, which need not be bound yet.

    Args:
        run: calls the function that creates the socket, for example in another network namespace.
    """
    received = ReceivedEvents()
    stop = threading.Event()
    context, sock = run(lambda: _subscriber(port))

    def receive() -> None:
        while not stop.is_set():
            if not sock.poll(50):
                continue
            header, body = sock.recv_multipart()
            received.times.append(time.monotonic())
            received.messages.append((header.decode(), json.loads(body)))

    thread = threading.Thread(target=receive)
    thread.start()
    try:
        yield received
    finally:
        stop.set()
        thread.join()
        sock.close()
        context.term()


class OneCallTransport(SupervisorTransport):
    """Supervisor's XML-RPC transport, changed to close the connection after each call."""

    def request(self, *arguments: Any, **options: Any) -> Any:
        try:
            return super().request(*arguments, **options)
        finally:
            self.close()


class LiveHost:
    """One test host: a real supervisord with the plugin and its agent.

    Every process of the host inherits a private `TMPDIR` and the environment variable `MARK`, which
    `clean` uses to find leftover processes.

    Attributes:
        environment: the other environment variables of supervisord.
        prefix: a wrapper command for supervisord, such as `ip netns exec NAME`.
    """

    def __init__(self, directory: Path, event_port: int | None = None) -> None:
        self.directory = directory
        self.event_port = event_port or free_port()
        self.conf = directory / "supervisord.conf"
        self.environment = dict(os.environ)
        self.prefix: tuple[str, ...] = ()
        self._process: subprocess.Popen[bytes] | None = None

    @functools.cached_property
    def tmpdir(self) -> Path:
        """The host's `TMPDIR`. Its path is short because socket paths have a length limit."""
        return Path(tempfile.mkdtemp(prefix="sv-"))

    # --- configuration ---------------------------------------------------------------------

    def write(self, programs: str = "", supvisors: str | None = None, base: str = BASE) -> None:
        """Write the configuration: the fixed part, `[supvisors]` and the programs."""
        if supvisors is None:
            supvisors = f"address_list = alpha\nevent_port = {self.event_port}\n"
        text = base.format(user="root" if os.getuid() == 0 else os.environ.get("USER", ""))
        if os.getuid() != 0:
            text = text.replace("user = \n", "")
        self.conf.write_text(
            f"{text}\n[supvisors]\n{textwrap.dedent(supvisors)}\n{textwrap.dedent(programs)}\n"
        )

    # --- lifecycle -------------------------------------------------------------------------

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def start(self, ready: bool = True) -> None:
        """Start supervisord. With `ready`, also wait until the agent reports OPERATION."""
        self.launch()
        wait_for(self.responds, lambda: "supervisord responds\n" + self.log(), every_s=START_S)
        if ready:
            self.wait_ready()

    def launch(self) -> None:
        """Start supervisord without waiting for it."""
        self._process = subprocess.Popen(
            [
                *self.prefix,
                *(sys.executable, "-m", "supervisor.supervisord", "-c", str(self.conf)),
            ],
            cwd=self.directory,
            env={**self.environment, "TMPDIR": str(self.tmpdir), MARK: str(self.directory)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )

    def wait_ready(self) -> None:
        """Wait until the agent reports OPERATION through the plugin."""
        wait_for(self._agent_is_ready, lambda: "the agent is ready\n" + self.log(), every_s=START_S)

    def responds(self) -> bool:
        """Return whether supervisord responds. Raise `AssertionError` if it has exited."""
        assert self._process is not None
        if self._process.poll() is not None:
            raise AssertionError(f"supervisord ended: {self._process.returncode}\n{self.log()}")
        try:
            version = self.rpc().supervisor.getSupervisorVersion()
        except (OSError, Fault):  # supervisord returns a fault while it reloads
            return False
        assert EXPECTED_SUPERVISOR in (None, version), f"supervisord has version {version}"
        return True

    def _agent_is_ready(self) -> bool:
        try:
            return bool(self.rpc().supvisors.get_supvisors_state()["statename"] == "OPERATION")
        except (OSError, Fault):
            return False

    def stop(self, timeout_s: float = TIMEOUT_S) -> int:
        """Stop supervisord with SIGTERM and return its exit status."""
        assert self._process is not None
        self.wait_executed()
        self._process.terminate()
        return self._process.wait(timeout_s)

    def wait_ended(self) -> int:
        """Wait until supervisord exits, and return its exit status."""
        assert self._process is not None
        return self._process.wait(TIMEOUT_S)

    def kill(self) -> None:
        """Kill supervisord with SIGKILL. Its children keep running."""
        assert self._process is not None
        self._process.kill()
        self._process.wait(TIMEOUT_S)

    def clean(self) -> list[str]:
        """Stop supervisord, remove leftover processes and files, and return a list of them."""
        if self._process is not None and self._process.poll() is None:
            os.kill(self._process.pid, signal.SIGCONT)
            try:
                self.stop()
            except (subprocess.TimeoutExpired, AssertionError):
                self.kill()
        with suppress(AssertionError):  # a process that remains is reported below
            wait_for(lambda: not self._has_only_exiting_processes(), timeout_s=LATE_EXIT_TIMEOUT_S)
        left = [f"process {pid}: {arguments}" for pid, arguments in self.processes().items()]
        try:
            self.end_processes()
            return left + [f"file {path}" for path in self.tmpdir.rglob("*")]
        finally:
            shutil.rmtree(self.tmpdir)
            for directory in self.pid_tables():  # left by a supervisord that was killed
                shutil.rmtree(directory, ignore_errors=True)

    def _has_only_exiting_processes(self) -> bool:
        commands = self.processes().values()
        return bool(commands) and all(map(_is_about_to_exit, commands))

    def pid_tables(self) -> list[Path]:
        """Return the directories with a PID table of this host, which are outside `directory`."""
        users = {os.geteuid(), pwd.getpwnam("nobody").pw_uid}
        found = pid_table_files.find(users)
        return [Path(path) for path, owner in found if str(self.conf) in owner.conf]

    @property
    def permit_guard(self) -> int:
        """The PID of the permit guard, or 0."""
        return next((pid for pid in self.children() if "permits" in str(command_line(pid))), 0)

    def children(self, supervisord_pid: int | None = None) -> list[int]:
        """Return the process ids of supervisord's children."""
        parent = supervisord_pid or self.pid
        try:
            children = Path(f"/proc/{parent}/task/{parent}/children").read_text()
        except OSError:
            return []
        return [int(pid) for pid in children.split()]

    def processes(self) -> dict[int, list[str]]:
        """Return the command line of each live process of this host by PID, including orphans."""
        mark = f"{MARK}={self.directory}".encode()
        found = {}
        for proc in Path("/proc").glob("[0-9]*"):
            try:
                if mark in (proc / "environ").read_bytes().split(b"\0"):
                    found[int(proc.name)] = command_line(int(proc.name))
            except OSError:
                continue  # the process has exited, or belongs to another user
        return found

    def wait_executed(self, supervisord_pid: int | None = None) -> None:
        """Wait until every child of supervisord has called `exec`.

        Before that, a child still has supervisord's command line and signal handlers. Without the
        plugin, it would even lose its stop signal. During the `exec`, the command line is empty.
        """
        own_pid = supervisord_pid or self.pid
        own = command_line(own_pid)

        def executes(pid: int) -> bool:
            with suppress(OSError):
                return command_line(pid) not in ([], own) or not alive(pid)
            return True  # the child has exited

        wait_for(lambda: all(map(executes, self.children(own_pid))), "the programs are executed")

    def end_processes(self) -> None:
        """Kill all processes of this host, such as those that outlived its supervisord."""

        def have_ended() -> bool:
            # A process has no environment during its `exec`, so a single scan can miss it.
            found = self.processes()
            for pid in found:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            return not found

        wait_for(have_ended, "the processes of the host exit")

    # --- queries ---------------------------------------------------------------------------

    def rpc(self) -> Any:
        """Return a proxy of supervisord's XML-RPC interface."""
        url = f"unix://{self.directory}/supervisor.sock"
        return ServerProxy("http://127.0.0.1", transport=OneCallTransport(None, None, url))

    def check_many_connections(self) -> None:
        """Raise `TimeoutError` unless supervisord responds on each of many open connections.

        The connections stay open, so that they reuse the descriptor numbers that it has freed.
        """
        with ExitStack() as stack:
            for _ in range(CONNECTIONS):
                client = stack.enter_context(socket.socket(socket.AF_UNIX))
                client.settimeout(TIMEOUT_S)
                client.connect(str(self.directory / "supervisor.sock"))
                client.sendall(b"GET /missing HTTP/1.1\r\n\r\n")
                assert client.recv(4) == b"HTTP"

    def run_ctl(
        self, *arguments: str, timeout_s: float = TIMEOUT_S
    ) -> subprocess.CompletedProcess[str]:
        """Run supervisorctl with this host's configuration and wait until it exits."""
        argv = ["supervisorctl", "-c", str(self.conf), *arguments]
        return run_forked(supervisorctl.main, argv, timeout_s=timeout_s)

    def ctl(self, *arguments: str, timeout_s: float = TIMEOUT_S) -> str:
        """Run supervisorctl; return what it prints."""
        done = self.run_ctl(*arguments, timeout_s=timeout_s)
        return done.stdout + done.stderr

    def info(self, namespec: str) -> dict[str, Any]:
        """Return supervisord's `getProcessInfo` result for a process."""
        found: dict[str, Any] = self.rpc().supervisor.getProcessInfo(namespec)
        return found

    def wait_state(self, namespec: str, statename: str) -> dict[str, Any]:
        """Wait until supervisord reports a process in a state, and return the process info."""
        return wait_for(
            lambda: (info := self.info(namespec))["statename"] == statename and info,
            lambda: f"{namespec} {statename}: {self.info(namespec)}\n{self.log()}",
        )

    def stop_restarting_group(self, group: str) -> None:
        """Stop a group whose processes exit and restart all the time.

        `stopProcessGroup` skips a process that is between two runs, so it may have to be repeated.
        """

        def has_stopped() -> bool:
            self.rpc().supervisor.stopProcessGroup(group)
            states = self.states().items()
            return all(state == "STOPPED" for name, state in states if name.startswith(f"{group}:"))

        wait_for(has_stopped, lambda: f"{group} stops: {self.states()}", every_s=0.05)

    def wait_output(self, namespec: str, text: str) -> None:
        """Wait until a process has written a text."""
        read = self.rpc().supervisor.readProcessStdoutLog
        wait_for(lambda: text in read(namespec, 0, 0), f"{namespec} writes {text}")

    def states(self) -> dict[str, str]:
        """Return supervisord's state name of every process by namespec."""
        return {
            f"{info['group']}:{info['name']}": info["statename"]
            for info in self.rpc().supervisor.getAllProcessInfo()
        }

    def agent_pid(self) -> int:
        """Return the PID of the agent, or 0 if it is not running."""
        pid: int = self.info("supvisors")["pid"]
        return pid

    def log(self) -> str:
        """Return supervisord's log."""
        path = self.directory / "supervisord.log"
        return path.read_text() if path.exists() else ""

    def agent_log(self) -> str:
        """Return what the agent printed."""
        text = ""
        for path in sorted(self.directory.glob("supvisors-stdout*")):
            with suppress(FileNotFoundError):  # a reload removes the old logs
                text += path.read_text()
        return text

    def fds(self) -> list[str]:
        """Return the files and sockets that supervisord has open."""
        return descriptors(self.pid)

    def module_path(self, name: str) -> Path:
        """Return the path for a module that comes first on this host's `PYTHONPATH`."""
        directory = self.directory / "path"
        directory.mkdir(exist_ok=True)
        inherited = os.environ.get("PYTHONPATH", "")
        self.environment["PYTHONPATH"] = f"{directory}{os.pathsep}{inherited}"
        return directory / name

    def install(self, version: str) -> None:
        """Give this host its own copy of the package, with another version number."""
        own = self.module_path("supvisors")
        package = Path(supvisors.__file__)
        if not own.exists():
            own.mkdir()
            for part in package.parent.glob("[!_]*"):
                (own / part.name).symlink_to(part)
        (own / package.name).write_text(package.read_text().replace(supvisors.__version__, version))


@contextmanager
def serving(directory: Path, programs: str) -> Iterator[LiveHost]:
    """Run a single host with a state directory, and clean it up afterwards.

    Args:
        programs: further sections of its configuration file.
    """
    host = LiveHost(directory)
    host.write(
        programs,
        f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = %(here)s/state\n",
    )
    try:
        host.start()
        yield host
    finally:
        host.clean()


def _is_about_to_exit(arguments: list[str]) -> bool:
    """Return whether a process that has outlived its supervisord ends by itself in a moment."""
    match arguments:
        case []:
            return True  # the kernel has already released its memory
        case ["sleep", duration_s]:
            # Without `stopasgroup`, Supervisor stops a shell script, but not its current command.
            return float(duration_s) <= SHORT_SLEEP_S
        case _:
            # A fence guard runs until it finds that its programs have been reaped.
            return fence_guard.__file__ in arguments
