"""A flood on any port costs the agent little memory, loses no event, and shows in `status`.

The default test ends each flood as soon as it is reported. The long test runs each for `LONG_S` on
a new cluster, and prints the figures (pytest -s).
"""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import zmq

from supvisors.bus.endpoint import INVITATION_PORT_OFFSET, REQUEST_PORT_OFFSET
from supvisors.bus.invitation import read_invitation
from supvisors.keys import KeyKind, KeyStore
from supvisors.keys.pairs import new_pair
from tests.support.cli.harness import run
from tests.support.live import zmtp_flooder
from tests.support.live.cluster import LiveCluster, cluster, now, pause
from tests.support.live.harness import wait_for
from tests.support.runner.scale import LIVE_SCALE

pytestmark = pytest.mark.slow

GROWTH_MIB_MAX = 50
LONG_S = 10 * LIVE_SCALE
EVENT_HOST = "127.0.0.9"
#: The third host of the cluster never starts. The flooder uses its key and its port.
HOSTS = ("alpha", "beta")
#: STARTING, RUNNING, STOPPING and STOPPED.
STATES = [10, 20, 40, 0]


class Flood(NamedTuple):
    """A target, a kind of `zmtp_flooder`, and a part of the warning that is expected."""

    target: str
    kind: str
    warning: str
    has_keys: bool = True

    def __str__(self) -> str:
        return f"{self.target}-{self.kind}{'' if self.has_keys else '-no-keys'}"


SHORT = [
    Flood("events", "empty-parts", "the client sent a multi-part message"),
    Flood("curve-events", "parts", "event port of event_host were closed"),
    Flood("broadcasts", "subscriptions", "internal_port were closed"),
    Flood("requests", "large-parts", "internal_port + 2 were closed"),
    Flood("invitations", "parts", "invitation port were closed because their"),
]
ALL = [
    *SHORT,
    Flood("events", "parts", "the client sent a multi-part message"),
    Flood("events", "subscriptions", "too many subscriptions"),
    Flood("events", "snapshots", "too many messages per second"),
    Flood("events", "connections", "too many connections"),
    Flood("curve-events", "empty-parts", "event port of event_host were closed"),
    Flood("curve-events", "subscriptions", "too many subscriptions"),
    Flood("curve-events", "connections", "too many"),
    Flood("requests", "large-messages", "messages from gamma were dropped"),
    Flood("requests", "connections", "connections"),
    Flood("invitations", "connections", "invitation port were closed because there"),
    Flood("broadcasts", "empty-parts", "internal_port were closed", has_keys=False),
    Flood("requests", "empty-parts", "internal_port + 2 were closed", has_keys=False),
    Flood("peer", "empty-parts", "links to other hosts were closed", has_keys=False),
]


class Target:
    """Two hosts, of which alpha is flooded while beta produces events."""

    def __init__(self, hosts: LiveCluster, context: zmq.Context[Any], has_keys: bool) -> None:
        self.hosts = hosts
        self.alpha = hosts.by_name["alpha"]
        self._keys: dict[str, list[str]] = {}
        self._remote = self._set_up_keys(context) if has_keys else None
        hosts.start(*HOSTS)
        if self._remote is not None:
            wait_for(lambda: self._remote and self._remote.poll(100), hosts.logs)
        self.event_count = 0

    def _set_up_keys(self, context: zmq.Context[Any]) -> zmq.Socket[Any]:
        stores = {
            name: KeyStore(str(s.directory / "state")) for name, s in self.hosts.by_name.items()
        }
        public = {name: store.init() for name, store in stores.items()}
        for name, store in stores.items():
            for other in self.hosts.others(name):
                store.add(other, public[other])
            more = f"event_host = {EVENT_HOST}" if name == "alpha" else ""
            options = f"{self.hosts.options}\nstate_dir = %(here)s/state\n{more}"
            self.hosts.write(name, self.hosts.names, options)
        viewer = new_pair()
        flooder = new_pair()
        stores["alpha"].add("viewer", viewer[0], KeyKind.CLIENT)
        stores["alpha"].add("flooder", flooder[0], KeyKind.CLIENT)
        self._keys["bus"] = [public["alpha"], stores["gamma"].load().secret]
        self._keys["events"] = [public["alpha"], flooder[1]]
        client: zmq.Socket[Any] = context.socket(zmq.SUB)
        client.curve_publickey, client.curve_secretkey = (key.encode() for key in viewer)
        client.curve_serverkey = public["alpha"].encode()
        client.subscribe(b"")
        client.connect(f"tcp://{EVENT_HOST}:{self.alpha.event_port}")
        return client

    def _arguments(self, target: str) -> list[object]:
        port = self.hosts.port("alpha")
        bus = self._keys.get("bus", [])
        if target == "invitations":
            key = read_invitation(self.alpha.rpc().supvisors.invite(10)).key
            return ["DEALER", "127.0.0.1", port + INVITATION_PORT_OFFSET, key, new_pair()[1]]
        arguments: dict[str, list[object]] = {
            "events": ["SUB", "127.0.0.1", self.alpha.event_port],
            "curve-events": [
                "SUB",
                EVENT_HOST,
                self.alpha.event_port,
                *self._keys.get("events", []),
            ],
            "broadcasts": ["SUB", "127.0.0.1", port, *bus],
            "requests": ["DEALER", "127.0.0.1", port + REQUEST_PORT_OFFSET, *bus],
            "peer": ["PUB", "127.0.0.1", self.hosts.port("gamma")],
        }
        return arguments[target]

    def flood(self, flood: Flood, duration_s: float) -> float:
        """Run a flood for at least `duration_s`, check it, and return the growth in MiB."""
        pid = self.alpha.agent_pid()
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak
        before_mib = peak_mib(pid)
        command = [
            sys.executable,
            zmtp_flooder.__file__,
            flood.kind,
            *self._arguments(flood.target),
        ]

        def is_reported() -> bool:
            assert peak_mib(pid) - before_mib < GROWTH_MIB_MAX, flood
            return any(flood.warning in line for line in self.hosts.status("alpha")["warnings"])

        with subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE):
            end_s = now() + duration_s
            wait_for(is_reported, lambda: f"{flood}: {self.hosts.status('alpha')['warnings']}")
            self._check_events()
            while now() < end_s:
                pause(0.2)
                self._check_events()
            assert is_reported()
        assert self.alpha.agent_pid() == pid
        return peak_mib(pid) - before_mib

    def _check_events(self) -> None:
        self.hosts.cause_events("beta", observers=HOSTS)
        self.event_count += len(STATES)
        local = [
            body["state"] for body in self.hosts.received["alpha"].bodies("event", name="radio")
        ]
        assert local == STATES * (self.event_count // len(STATES))
        remote: list[int] = []
        while self._remote is not None and len(remote) < len(STATES):
            wait_for(lambda: self._remote and self._remote.poll(100), "the remote client's events")
            header, body = self._remote.recv_multipart()
            if header == b"event" and (event := json.loads(body))["name"] == "radio":
                remote.append(event["state"])
        assert self._remote is None or remote == STATES

    def check_fails(self, *floods: Flood) -> None:
        done = run("status", "--check", "-c", self.alpha.conf)
        assert done.returncode == 1
        assert [flood for flood in floods if flood.warning not in done.stdout] == []


def peak_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def threads_that_accept(pid: int, number: signal.Signals) -> int:
    """Return how many threads of a process do not block a signal, or are waiting for it."""
    count = 0
    for status in Path(f"/proc/{pid}/task").glob("*/status"):
        with suppress(FileNotFoundError, ProcessLookupError):  # the thread has exited
            blocked = int(status.read_text().partition("SigBlk:")[2].split()[0], 16)
            count += not blocked & 1 << (number - 1)
    return count


@contextmanager
def target(directory: Path, has_keys: bool = True) -> Iterator[Target]:
    context: zmq.Context[Any] = zmq.Context()
    try:
        with cluster(directory, options="synchro_timeout = 5") as hosts:
            yield Target(hosts, context, has_keys)
    finally:
        context.destroy(linger=0)


def test_a_flood_on_each_port_is_disconnected_and_reported(tmp_path: Path) -> None:
    with target(tmp_path) as flooded:
        # Any other thread would take the timer signal from the receive guard.
        assert threads_that_accept(flooded.alpha.agent_pid(), signal.SIGPROF) <= 1
        for flood in SHORT:
            flooded.flood(flood, 0)
        flooded.check_fails(SHORT[-1])


# A flood reaches its full speed only if the sender and libzmq each have a CPU.
@pytest.mark.alone
@pytest.mark.long("live-long")
@pytest.mark.parametrize("flood", ALL, ids=str)
def test_sustained_flood_uses_little_memory_and_loses_no_event(
    tmp_path: Path, flood: Flood
) -> None:
    with target(tmp_path, flood.has_keys) as flooded:
        growth_mib = flooded.flood(flood, LONG_S)
        flooded.check_fails(flood)
        print(f"{flood}: grew by {growth_mib:.1f} MiB, {flooded.event_count} events, none lost")
