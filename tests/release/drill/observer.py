"""Threads that send requests to the service, and sample the process tables and the health."""

from __future__ import annotations

import http.client
import os
import socket
import threading
import time
import uuid
import xmlrpc.client
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from tests.release.drill.measures import Copy, Observations
from tests.support.debian.hosts import Host

#: The network namespace from which the requests are sent.
CLIENT = "client"
PROGRAMS = ("redis", "celery", "gunicorn", "nginx", "floating_ip", "mailer", "dashboard")
#: The floating address in `shop/additions.conf`.
SERVICE_IP = "10.77.0.50"
UNIT_CGROUP = "system.slice/supervisor.service"
PANEL_LOG = "/run/panel.log"
GREEN = "GREEN"
PERIOD_S = 0.1
HEALTH_PERIOD_S = 1.0
CONNECT_TIMEOUT_S = 0.3
RESPONSE_TIMEOUT_S = 2.0


def supervised_pids(host: Host) -> list[int]:
    """Return the processes of the host's supervisor.service, with this machine's PIDs."""
    pids: list[int] = []
    for folder, _, _ in os.walk(host.cgroup / UNIT_CGROUP):
        with suppress(OSError):  # the unit has stopped
            pids += map(int, Path(folder, "cgroup.procs").read_text().split())
    return pids


def copies_on(host: Host) -> set[Copy]:
    """Return the copies in the host's process table, including those that outlive supervisord."""
    found: set[Copy] = set()
    for pid in supervised_pids(host):
        with suppress(OSError):  # the process has exited
            command = Path(f"/proc/{pid}/cmdline").read_text()
            group = os.getpgid(pid)
            found |= {Copy(name, host.name, group) for name in PROGRAMS if name in command}
    return found


def status_of(host: Host) -> dict[str, Any]:
    """Return the result of the XML-RPC method `get_status`, or {} if the host does not respond."""
    with closing(http.client.HTTPConnection(host.name)) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(RESPONSE_TIMEOUT_S)
        try:
            connection.sock.connect(str(host.path("/run/supervisor.sock")))
            connection.request("POST", "/RPC2", xmlrpc.client.dumps((), "supvisors.get_status"))
            (status,), _ = xmlrpc.client.loads(connection.getresponse().read())
        except (OSError, http.client.HTTPException, xmlrpc.client.Error):
            return {}
    assert isinstance(status, dict)
    return status


def panel_of(host: Host) -> str:
    """Return the text that the host's alarm panel shows, or '' if the host is off."""
    try:
        return host.path(PANEL_LOG).read_text().splitlines()[-1].partition(" ")[2]
    except (OSError, IndexError):
        return ""


class Observer:
    """Records the observations of all hosts. The client knows only the floating address."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts = hosts
        self._responses_s: list[float] = []
        self._failures_s: list[float] = []
        self._copies: list[tuple[float, frozenset[Copy]]] = []
        self._health: list[tuple[float, str]] = []
        self._green: list[tuple[float, frozenset[str]]] = []
        self._stopped = threading.Event()

    def copies(self) -> frozenset[Copy]:
        """Return the copies that exist now."""
        return frozenset(copy for host in self._hosts.values() for copy in copies_on(host))

    def failed_requests(self, begin_s: float) -> int:
        """Return how many requests have got no correct response since `begin_s`."""
        return sum(time_s >= begin_s for time_s in self._failures_s)

    def since(self, begin_s: float) -> Observations:
        """Return the observations from `begin_s` until now."""
        responses_s = sorted(time_s for time_s in self._responses_s if time_s >= begin_s)
        copies = [sample for sample in self._copies if sample[0] >= begin_s]
        health = sorted(sample for sample in self._health if sample[0] >= begin_s)
        end_s = time.monotonic()
        copies.append((end_s, self.copies()))
        green = [sample for sample in self._green if sample[0] >= begin_s]
        return Observations(begin_s, end_s, responses_s, copies, health, green)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Record observations until the context ends."""
        samplers = (self._sample_copies, self._sample_panels)
        loops = [partial(self._repeat, sample, PERIOD_S) for sample in samplers]
        requests = partial(self._repeat, self._send_request, PERIOD_S)
        loops.append(partial(self._hosts["alpha"].net.inside, CLIENT, requests))
        for host in self._hosts.values():
            loops.append(partial(self._repeat, partial(self._sample_health, host), HEALTH_PERIOD_S))
        threads = [threading.Thread(target=loop) for loop in loops]
        for thread in threads:
            thread.start()
        try:
            yield
            assert all(thread.is_alive() for thread in threads), "an observer thread has failed"
        finally:
            self._stopped.set()
            for thread in threads:
                thread.join()

    def _repeat(self, step: Callable[[], None], period_s: float) -> None:
        while not self._stopped.wait(period_s):
            step()

    def _sample_copies(self) -> None:
        self._copies.append((time.monotonic(), self.copies()))

    def _sample_panels(self) -> None:
        green = (name for name, host in self._hosts.items() if panel_of(host) == GREEN)
        self._green.append((time.monotonic(), frozenset(green)))

    def _sample_health(self, host: Host) -> None:
        # The application is Healthy whenever the cluster is, and also while a spare host is off.
        if health := status_of(host).get("application_health", {}).get("shop"):
            self._health.append((time.monotonic(), health))

    def _send_request(self) -> None:
        order = uuid.uuid4().hex
        connection = http.client.HTTPConnection(SERVICE_IP, timeout=CONNECT_TIMEOUT_S)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("GET", f"/?{order}")
            connection.sock.settimeout(RESPONSE_TIMEOUT_S)
            if connection.getresponse().read() == f"stored {order}".encode():
                self._responses_s.append(time.monotonic())
                return
        self._failures_s.append(time.monotonic())
