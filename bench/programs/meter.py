"""Measures an action: its duration, the daemons' CPU time, and the longest pause of an agent."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from bench.hosts import cpu_s
from bench.programs.shapes import WORKER
from tests.support.live.harness import LiveHost, command_line, wait_for

TIMEOUT_S: Final = 600
PING_PERIOD_S: Final = 0.02

#: The greeting of ZMTP 3.1 without encryption, and the handshake of a SUB socket.
_HELLO: Final = (b"\xff" + bytes(8) + b"\x7f\x03\x01NULL").ljust(
    64, b"\0"
) + b"\x04\x19\x05READY\x0bSocket-Type\0\0\0\x03SUB"
_PING: Final = b"\x04\x07\x04PING\0\0"


class Measurement(NamedTuple):
    """The duration of an action, the CPU time of all daemons, and the longest pause of an agent."""

    wall_s: float
    cpu_s: float
    pause_s: float


class _PauseProbe(threading.Thread):
    """Times the responses to pings on an event port, which the agent's event loop serves."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        self._port = port
        self.is_done = threading.Event()
        self.longest_s = 0.0

    def run(self) -> None:
        while not self.is_done.wait(PING_PERIOD_S):
            # The host may not have started yet, or may lose its power.
            with suppress(OSError), socket.create_connection(("127.0.0.1", self._port)) as link:
                link.sendall(_HELLO)
                self._ping(link)
                while not self.is_done.wait(PING_PERIOD_S):
                    self.longest_s = max(self.longest_s, self._ping(link))

    def _ping(self, link: socket.socket) -> float:
        began_s = time.monotonic()
        link.sendall(_PING)
        received = b""
        while b"PONG" not in received:
            if not (data := link.recv(4096)):
                raise ConnectionResetError
            received += data
        return time.monotonic() - began_s


class Meter:
    """Measures actions on some hosts.

    Attributes:
        hosts: those that have power.
    """

    def __init__(self, hosts: Sequence[LiveHost], *, has_agents: bool) -> None:
        self.hosts = list(hosts)
        self._has_agents = has_agents

    def measure(self, action: Callable[[], object], *, is_boot: bool = False) -> Measurement:
        probes = [_PauseProbe(host.event_port) for host in self.hosts if self._has_agents]
        before = {} if is_boot else self._daemons_cpu_s()
        for probe in probes:
            probe.start()

        began_s = time.monotonic()
        action()
        wall_s = time.monotonic() - began_s

        used_s = sum(now_s - before.get(pid, 0) for pid, now_s in self._daemons_cpu_s().items())
        for probe in probes:
            probe.is_done.set()
            probe.join()
        return Measurement(wall_s, used_s, max((each.longest_s for each in probes), default=0))

    def _daemons_cpu_s(self) -> dict[int, float]:
        found = {}
        for host in self.hosts:
            found[host.pid] = cpu_s(host.pid)
            for pid in host.children():
                with suppress(OSError):
                    if any("supvisors." in argument for argument in command_line(pid)):
                        found[pid] = cpu_s(pid)
        return found

    def wait_for_workers(self, count: int, hosts: Sequence[LiveHost] = ()) -> None:
        """Wait until these hosts, or all, run the workers. It reads /proc, to spare the daemons."""

        def has_all() -> bool:
            pids = [pid for host in hosts or self.hosts for pid in host.children()]
            return len(pids) >= count and sum(map(_is_worker, pids)) == count

        wait_for(has_all, f"the start of {count} workers", TIMEOUT_S, every_s=0.1)


def _is_worker(pid: int) -> bool:
    with suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text().strip() == WORKER
    return False


def run(host: LiveHost, tool: str, line: str) -> str:
    """Run a command line of `supvisors` or `supervisorctl`, which must succeed."""
    command = [str(Path(sys.executable).with_name(tool)), "-c", str(host.conf), *line.split()]
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=TIMEOUT_S, cwd=host.directory
    )
    assert done.returncode == 0, f"'{tool} {line}' has failed: {done.stdout[-500:]}{done.stderr}"
    return done.stdout
