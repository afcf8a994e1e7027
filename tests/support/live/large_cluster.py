"""Runs three real directors and hundreds of simulated members, in NATS mode or as a star.

The members are those of `tests/support/live/members.py`. Each has its own loopback address.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import nats
import zmq
from nats.errors import Error as NatsError
from nats.js.api import AckPolicy, ConsumerConfig

from supvisors.bus.nats import overrides  # noqa: F401 - it silences a warning of nats-py with TLS
from supvisors.bus.nats.server_conf import Role
from supvisors.cli.demo.servers import NatsServers
from supvisors.domain.model import ProcessState
from supvisors.keys import KeyStore
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.members import HANDSHAKE_TIMEOUT_S, PROCESSES, nth_event
from tests.support.live.nats_admin import use_tls
from tests.support.live.nats_setup import CLUSTER_NAME, servers
from tests.support.ports import free_port, internal_port
from tests.support.tree import ROOT

DIRECTORS: Final = ("d1", "d2", "d3")
STREAM: Final = "sv_supvisors_ev"

_APPLICATION: Final = """<application name="app{}"><start_sequence>1</start_sequence>
  <program pattern="-"><start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy></program></application>"""
RULES: Final = f"<root>{''.join(map(_APPLICATION.format, range(5)))}</root>"
PAIR_RULES: Final = f"<root>{_APPLICATION.format(0)}</root>"
PAIR_PROGRAMS: Final = PROCESSES // 5

Event = tuple[str, str, int]


@dataclass(frozen=True, slots=True)
class Shape:
    """The size and configuration of a large cluster.

    Attributes:
        size: the number of hosts, including the directors.
        is_star: use ZeroMQ with keys instead of NATS.
        processes: the number of operating system processes that run the members.
        is_managed: the members' processes are stopped at first, and the rules start them.
        is_secured: each host has its own NATS credential, and all NATS connections use TLS.
        is_paired: members 0 and 1 have the same programs, and so do members 2 and 3, and so on.
            The rules then manage only `PAIR_PROGRAMS` of them.
    """

    size: int
    is_star: bool = False
    processes: int = 1
    is_managed: bool = False
    is_secured: bool = False
    is_paired: bool = False


@dataclass(slots=True)
class ClientView:
    """The cluster state that the client of one director has received.

    Times are monotonic, in seconds.

    Attributes:
        silent: each address that became SILENT, and when.
        states: each Supvisors state, and when it arrived.
        events: the events of each address, in order.
        counts: the number of the members' events for each process state.
    """

    addresses: dict[str, str] = field(default_factory=dict)
    running: set[str] = field(default_factory=set)
    silent: list[tuple[str, float]] = field(default_factory=list)
    states: list[tuple[str, float]] = field(default_factory=list)
    events: dict[str, list[Event]] = field(default_factory=lambda: defaultdict(list))
    counts: Counter[int] = field(default_factory=Counter)

    def apply(self, header: bytes, body: dict[str, Any]) -> None:
        """Update the view with one message from the director's event port."""
        if header == b"event":
            self.events[body["address"]].append((body["group"], body["name"], body["state"]))
            self.counts[body["state"]] += body["address"] not in DIRECTORS
        elif header == b"supvisors":
            self.states.append((body["statename"], time.monotonic()))
        elif self.addresses.get(name := body["address_name"]) != (state := body["statename"]):
            self.addresses[name] = state
            (self.running.add if state == "RUNNING" else self.running.discard)(name)
            if state == "SILENT":
                self.silent.append((name, time.monotonic()))

    def operates_since(self, since_s: float) -> bool:
        """Return whether the state is OPERATION, and was entered after `since_s`."""
        return any(state == "OPERATION" and at_s > since_s for state, at_s in self.states[-1:])


class LargeCluster:
    """A running large cluster, created by `launched`.

    Attributes:
        directors, views: the directors, and their clients' state.
        member_runners: the processes that run the members.
        launched_s: the monotonic time at which the first process was started.
    """

    def __init__(self, directory: Path, shape: Shape, nats_servers: NatsServers | None) -> None:
        self.directory = directory
        self.shape = shape
        self.nats_servers = nats_servers
        self.members = [f"m{number:04}" for number in range(shape.size - len(DIRECTORS))]
        self.directors = {name: LiveHost(directory / name) for name in DIRECTORS}
        self.views = {name: ClientView() for name in DIRECTORS}
        self.member_runners: list[subprocess.Popen[bytes]] = []
        self.launched_s = 0.0
        self._ca: str | None = None

    def write(self) -> None:
        """Write the configurations of the directors, and the plan of the members."""
        port = free_port(5)
        members = {
            name: {
                "entry": f"<{name}>127.1.{index // 250}.{index % 250 + 1}:{port}",
                "programs_of": self.members[index - index % 2] if self.shape.is_paired else name,
            }
            for index, name in enumerate(self.members)
        }
        directors = ", ".join(f"<{name}>127.0.0.1:{internal_port()}" for name in DIRECTORS)
        entries = [own["entry"] for own in members.values() if self.shape.is_star]
        listed = ", ".join([directors, *entries])
        security = self._secure()
        cluster = ",".join(self.nats_servers.urls) if self.nats_servers else "star"
        options = {"cluster": cluster, "directors": ", ".join(DIRECTORS)}
        for name, host in self.directors.items():
            host.directory.mkdir()
            own = {"address_list": listed, "event_port": host.event_port, **options}
            own.update(security.get(name, {}))
            if self.shape.is_managed:
                own["rules_file"] = host.directory / "rules.xml"
                rules = PAIR_RULES if self.shape.is_paired else RULES
                (host.directory / "rules.xml").write_text(rules)
            lines = "".join(f"{option} = {value}\n" for option, value in own.items())
            base = BASE.replace("alpha", name).replace("debug", "warn")
            host.write(supvisors=f"{lines}state_dir = %(here)s/state\n", base=base)
        keys = self._exchange_keys(members) if self.shape.is_star else {}
        plan = {"options": options, "directors": directors, "members": members, "keys": keys}
        plan["security"] = security
        text = json.dumps({**plan, "is_managed": self.shape.is_managed})
        (self.directory / "plan.json").write_text(text)

    def _secure(self) -> dict[str, dict[str, str]]:
        """Set up TLS and users on the servers if the shape has them; return each host's options."""
        if self.nats_servers is None or not self.shape.is_secured:
            return {}
        names = [*DIRECTORS, *self.members]
        self._ca = use_tls(self.nats_servers).ca
        for name, block in self.nats_servers.tls.items():
            self.nats_servers.tls[name] = block.replace("{", f"{{ timeout: {HANDSHAKE_TIMEOUT_S},")
        self.nats_servers.configure(self.nats_servers.users(CLUSTER_NAME, names, DIRECTORS))
        return {
            name: {
                "cluster_ca": self._ca,
                "cluster_credentials": str(self.nats_servers.seed_of(name)),
            }
            for name in names
        }

    def _exchange_keys(self, members: dict[str, dict[str, str]]) -> dict[str, str]:
        stores = {n: KeyStore(str(host.directory / "state")) for n, host in self.directors.items()}
        for store in stores.values():
            store.init()
        for own in members.values():
            own["public"], own["secret"] = (key.decode() for key in zmq.curve_keypair())
        keys = {name: store.public() for name, store in stores.items()}
        for name, store in stores.items():
            for other in keys.keys() - {name}:
                store.add(other, keys[other])
            (file,) = Path(store.directory).rglob(f"{other}.pub")
            for member, own in members.items():  # `add` would wait for the disk each time
                file.with_stem(member).write_text(f"{own['public']}\n")
                file.with_stem(member).chmod(file.stat().st_mode)
        return keys

    def launch(self, stack: ExitStack) -> None:
        """Start servers, directors and members at once, and register their cleanup on `stack`.

        Each gets its own session, because Linux may divide CPU time between sessions.
        """
        self.launched_s = time.monotonic()
        if self.nats_servers is not None:
            self.nats_servers.start()
        for host in self.directors.values():
            stack.callback(shutil.rmtree, host.tmpdir)
            host.prefix = ("setsid",)
            host.launch()
            stack.callback(_kill_host, host)
        log = stack.enter_context((self.directory / "members.log").open("wb"))
        command = [
            sys.executable,
            "-m",
            "tests.support.live.members",
            str(self.directory / "plan.json"),
        ]
        for part in range(self.shape.processes):
            runner = subprocess.Popen(
                [*command, *self.members[part :: self.shape.processes]],
                cwd=ROOT,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,
            )
            self.member_runners.append(stack.enter_context(runner))
            stack.callback(runner.kill)

    # --- actions ---------------------------------------------------------------------------

    def command_members(self, *arguments: object) -> dict[str, list[int]]:
        """Send a command to all members.

        Return how many events each member has published, and how often it has marked a director as
        SILENT.
        """
        counts = {}
        for runner in self.member_runners:
            assert runner.stdin is not None
            runner.stdin.write(f"{json.dumps(arguments)}\n".encode())
            runner.stdin.flush()
        for runner in self.member_runners:
            assert runner.stdout is not None
            counts.update(json.loads(runner.stdout.readline()))
        return counts

    def produce_events(self, rate: float, seconds: float) -> dict[str, list[Event]]:
        """Produce `rate` events per second, and return all events of each member so far."""
        counts = self.command_members(
            "publish", round(rate * seconds / len(self.member_runners)), seconds
        )
        return {
            name: [nth_event(name, number + 1) for number in range(count)]
            for name, (count, _) in counts.items()
        }

    def starve(self, duration_s: float, share: float) -> None:
        """Suspend all servers, directors and members, except for a `share` of each second."""
        nats_servers = self.nats_servers.processes.values() if self.nats_servers else ()
        shared = [each.pid for each in (*nats_servers, *self.member_runners)]
        end_s = time.monotonic() + duration_s
        while time.monotonic() < end_s:
            pids = shared + [pid for host in self.directors.values() for pid in host.processes()]
            for number, pause_s in (signal.SIGSTOP, 1 - share), (signal.SIGCONT, share):
                for pid in pids:
                    with suppress(ProcessLookupError):
                        os.kill(pid, number)
                time.sleep(pause_s)

    # --- queries ---------------------------------------------------------------------------

    def wait_all(self, shows: Callable[[ClientView], object], timeout_s: float) -> None:
        """Wait until a condition holds for the clients of all directors."""
        wait_for(lambda: all(map(shows, self.views.values())), self.summary, timeout_s, 0.02)

    def is_up(self, view: ClientView) -> bool:
        """Return whether a client shows OPERATION, and every host as RUNNING."""
        return len(view.running) == self.shape.size and view.operates_since(0)

    def wait_starts(self, timeout_s: float) -> int:
        """Wait until one client has received a RUNNING event per program; return their number.

        One client is enough, because a director other than the master may connect to a member only
        after its first starts.
        """
        total = PROCESSES * len(self.members)
        if self.shape.is_paired:
            total = PAIR_PROGRAMS * len(self.members[::2])
        counts = [p.counts for p in self.views.values()]
        wait_for(
            lambda: any(each[ProcessState.RUNNING] >= total for each in counts),
            self.summary,
            timeout_s,
            0.1,
        )
        return total

    def master(self) -> str:
        """Return the master of the first director, by its log."""
        log = next(iter(self.directors.values())).agent_log()
        return log.rpartition("master changed master=")[2].split()[0]

    def logged(self, text: str) -> int:
        """Return how often a text occurs in the logs of the directors."""
        return sum(host.agent_log().count(text) for host in self.directors.values())

    def silent_count(self) -> int:
        """Return how often a director marked a host as SILENT, according to clients or logs."""
        received = sum(len(view.silent) for view in self.views.values())
        return max(received, self.logged("to=SILENT"))

    def errors(self) -> list[str]:
        """Return the error lines in the logs of directors and members."""
        logs = "".join(host.agent_log() for host in self.directors.values()).splitlines()
        ours = [line for line in logs if line.split()[1:2] in (["error"], ["critical"])]
        return ours + (self.directory / "members.log").read_text().splitlines()

    def stored(self) -> dict[str, list[Event]]:
        """Return the events in the durable stream by address, as a plain client reads them."""
        assert self.nats_servers is not None
        security: dict[str, Any] = {}
        if self._ca is not None:
            security["tls"] = ssl.create_default_context(cafile=self._ca)
            security["nkeys_seed"] = str(self.nats_servers.seed_of(Role.OPERATOR))
        return asyncio.run(_read_stream(self.nats_servers.urls, security))

    def summary(self) -> str:
        """Return the state of the cluster, for a failure message."""
        lines = [
            f"{name}: {view.states[-1:]} {dict(Counter(list(view.addresses.values())))}"
            f" {dict(view.counts)}"
            for name, view in self.views.items()
        ]
        return "\n".join([*lines, *self.errors()[:20]])


@contextmanager
def launched(directory: Path, shape: Shape) -> Iterator[LargeCluster]:
    """Create `directory`, and yield a new cluster that has just been launched in it."""
    directory.mkdir()
    with ExitStack() as stack:
        nats_servers = (
            None if shape.is_star else stack.enter_context(servers(directory, started=False))
        )
        cluster = LargeCluster(directory, shape, nats_servers)
        cluster.write()
        stack.enter_context(_clients(cluster))
        cluster.launch(stack)
        yield cluster


def _kill_host(host: LiveHost) -> None:
    for pid in host.processes():  # otherwise the agent would report supervisord's exit
        os.kill(pid, signal.SIGSTOP)
    host.end_processes()
    host.wait_ended()


@contextmanager
def _clients(cluster: LargeCluster) -> Iterator[None]:
    context: zmq.Context[Any] = zmq.Context()
    poller = zmq.Poller()
    stop = threading.Event()
    views = {}
    for name, director in cluster.directors.items():
        sock = context.socket(zmq.SUB)
        sock.setsockopt(zmq.RCVHWM, 0)
        sock.setsockopt(zmq.RECONNECT_IVL, 20)
        for header in (b"supvisors", b"address", b"event"):
            sock.subscribe(header)
        sock.connect(f"tcp://127.0.0.1:{director.event_port}")
        poller.register(sock, zmq.POLLIN)
        views[sock] = cluster.views[name]

    def receive() -> None:
        while not stop.is_set():
            for sock, _ in poller.poll(50):
                views[sock].apply(sock.recv(), json.loads(sock.recv()))

    thread = threading.Thread(target=receive)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        context.destroy(linger=0)


async def _read_stream(urls: list[str], security: dict[str, Any]) -> dict[str, list[Event]]:
    found: dict[str, list[Event]] = defaultdict(list)
    client = await nats.connect(urls, **security)
    try:
        stream = client.jetstream(timeout=30)
        left = (await stream.stream_info(STREAM)).state.messages
        config = ConsumerConfig(ack_policy=AckPolicy.NONE)
        reader = await stream.pull_subscribe("", stream=STREAM, config=config)
        while left > 0:
            for message in await reader.fetch(min(left, 1000), timeout=30):
                left -= 1
                body = json.loads(message.data)["body"]
                found[body["address"]].append((body["group"], body["name"], body["state"]))
    except (NatsError, TimeoutError):  # the stream is not made yet, or has no leader
        found.clear()
    finally:
        await client.close()
    return found
