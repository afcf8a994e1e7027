"""Three real hosts with rules. The web UI is served by gamma, which is not the master."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from supvisors.api.roles import Role
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, programs
from tests.support.web.harness import Host

OPTIONS = "synchro_timeout = 100"
RULES = """<root><application name="shop"><start_sequence>1</start_sequence>
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
<program name="loader"><start_sequence>1</start_sequence><wait_exit>true</wait_exit></program>
<program name="db"><start_sequence>2</start_sequence><required>true</required>
<addresses>beta, gamma</addresses></program>
<program pattern="web_"><start_sequence>3</start_sequence></program>
</application></root>"""
PROGRAMS = programs(
    {"shop": ("loader", "db", "web_9", "web_10"), "tool": ("idle", "crash")},
    {
        "loader": "sh -c 'while test -e %(here)s/../gate; do sleep 0.1; done'",
        "db": "sh -c 'echo open at $(basename %(here)s); exec sleep 1000'",
        "crash": "sh -c 'echo no disk >&2; exit 3'",
    },
    dict.fromkeys(("db", "web_9", "web_10", "idle"), "stopsignal = KILL")
    | {"crash": "startsecs = 1000"},
)


class Shop:
    """Starts the hosts. The init job `loader` runs for as long as the file `gate` exists."""

    def __init__(self, cluster: LiveCluster, last_to_start: str = "shop:web_10") -> None:
        self.cluster = cluster
        self.supervisords = cluster.by_name
        self.gate = cluster.directory / "gate"
        self.http_host = Host(cluster.by_name["gamma"])
        self.conf, self.admin = (
            self.http_host.supervisord.conf,
            self.http_host.caller("eve", Role.ADMIN),
        )
        cluster.write(
            "gamma",
            cluster.names,
            f"{cluster.options}\nhttp_port = {self.http_host.port}\nhttp_anonymous = watch",
        )
        cluster.start()
        wait_for(lambda: "HTTP server ready" in self.http_host.log(), self.http_host.log)
        wait_for(lambda: self.places(last_to_start), cluster.logs)

    def places(self, namespec: str) -> list[str]:
        """Return the hosts on which a process runs, according to the supervisords."""
        return copies(self.cluster, namespec)

    def pids(self, *namespecs: str) -> set[int]:
        return {
            host.info(name)["pid"] for host in self.supervisords.values() for name in namespecs
        } - {0}


def _forward(source: socket.socket, sink: socket.socket, is_plugged: threading.Event) -> None:
    """Copy bytes until `source` closes, and pause while `is_plugged` is clear."""
    with suppress(OSError):
        while (data := source.recv(65536)) and is_plugged.wait():
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


@contextmanager
def cable(
    port: int, make: Callable[[], socket.socket] = socket.socket
) -> Iterator[tuple[int, threading.Event]]:
    """Run a TCP proxy to an HTTP server. Yield its port, and an event that pauses it while clear.

    Args:
        make: returns a socket in the server's network namespace.
    """
    is_plugged = threading.Event()
    ends = [socket.create_server(("127.0.0.1", 0))]
    threads: list[threading.Thread] = []

    def begin(work: Callable[..., None], *arguments: object) -> None:
        threads.append(thread := threading.Thread(target=work, args=arguments))
        thread.start()

    def accept() -> None:
        with suppress(OSError):
            while True:
                ends.extend(pair := (ends[0].accept()[0], make()))
                pair[1].connect_ex(("127.0.0.1", port))
                begin(_forward, *pair, is_plugged)
                begin(_forward, *reversed(pair), is_plugged)

    is_plugged.set()
    begin(accept)
    try:
        yield ends[0].getsockname()[1], is_plugged
    finally:
        is_plugged.set()
        for end, thread in zip(ends, threads, strict=True):
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            thread.join()
        for end in ends:
            end.close()
