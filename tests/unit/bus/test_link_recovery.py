"""A link recovers from a rejected key, a partition, and a shortage of file descriptors."""

from __future__ import annotations

import asyncio
import os
import resource
import socket
import subprocess
import sys
import time
from collections.abc import Callable

import pytest
import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalLinkConfig, PeerLink
from supvisors.bus.zmq.sockets import create_socket
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.core.protocol.inputs import BusInput, HeartbeatReceived, SnapshotReceived
from supvisors.core.protocol.messages import Heartbeat
from supvisors.daemon.file_limit import open_files
from supvisors.domain.model import SupvisorsState
from supvisors.keys import Keys
from tests.support.bus.drivers import TIMEOUT_S, make_snapshot
from tests.support.journal.harness import RecordingLog
from tests.support.ports import internal_port
from tests.support.tree import ROOT

pytestmark = pytest.mark.slow

PAIRS = {name: [key.decode() for key in zmq.curve_keypair()] for name in ("alpha", "beta")}


class End:
    """One of two transports, in a context of its own."""

    def __init__(self, name: str, ends: dict[str, Endpoint], tick_s: float = 1.0) -> None:
        (self.other,) = ends.keys() - {name}
        self.facts: list[BusInput] = []
        self.log = RecordingLog()
        self._context = zmq.Context()
        self._heartbeats = 0
        self.keys = Keys(PAIRS[name][0], PAIRS[name][1], {self.other: PAIRS[self.other][0]}, {})
        self.security = CurveSecurity(self._context, self.keys, name, self.log)
        agent = LocalAgent("1", lambda *_asked: make_snapshot(1), self.facts.append)
        local = LocalLinkConfig(self._context, ends[name], self.security, tick_s=tick_s)
        self.bus = ZmqTransport(local, [ends[self.other]], agent, self.log)

    def speak(self) -> None:
        self._heartbeats += 1
        self.bus.send_heartbeat(Heartbeat(self._heartbeats, SupvisorsState.OPERATION))
        self.bus.fetch(self.other, "1", whole=True)

    def is_linked(self) -> bool:
        return {HeartbeatReceived, SnapshotReceived} <= set(map(type, self.facts))

    def close(self) -> None:
        self.bus.close()
        self.security.close()
        self._context.term()


async def until(condition: Callable[[], bool], *ends: End) -> None:
    async with asyncio.timeout(TIMEOUT_S):
        while not condition():
            for end in ends:
                end.speak()
            await asyncio.sleep(0.05)


def two_ends() -> tuple[End, End]:
    ends = {name: Endpoint(name, "127.0.0.1", internal_port()) for name in PAIRS}
    return End("alpha", ends), End("beta", ends)


async def refused_while_the_monitors_rest() -> None:
    alpha, beta = two_ends()
    await until(lambda: alpha.is_linked() and beta.is_linked(), alpha, beta)
    beta.security.reload(Keys(beta.keys.public, beta.keys.secret, {}, {}))
    beta.bus.renew()
    await until(
        lambda: any("rejected this host's key" in line for line in alpha.log.lines), alpha, beta
    )
    beta.security.reload(beta.keys)
    alpha.facts.clear()
    await until(alpha.is_linked, alpha, beta)
    alpha.close()
    beta.close()


async def without_descriptors(spare: int) -> None:
    alpha, beta = two_ends()  # their links open in the next loop iteration
    resource.setrlimit(resource.RLIMIT_NOFILE, (200, 200))
    taken = [os.open(os.devnull, os.O_RDONLY) for _ in range(200 - len(open_files()) + 1 - spare)]
    await until(
        lambda: any("cannot create a socket" in line for line in alpha.log.lines + beta.log.lines)
    )
    for file in taken:
        os.close(file)
    await until(lambda: alpha.is_linked() and beta.is_linked(), alpha, beta)
    alpha.close()
    beta.close()  # a socket that was left half open would let this wait for ever


def test_key_rejected_after_the_first_handshake_is_logged_and_retried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # a link that stays silent reconnects in any case
    monkeypatch.setattr(PeerLink, "_check_silence", lambda _link: None)
    asyncio.run(refused_while_the_monitors_rest())


def test_socket_connects_soon_after_its_packets_were_dropped_for_a_long_time() -> None:
    # While a listener's queue is full, the kernel drops SYN packets, as a partition does.
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as listener,
        socket.create_connection(listener.getsockname()),
        zmq.Context() as context,
        create_socket(context, zmq.SUB, 1, 1) as subscriber,
    ):
        subscriber.connect(f"tcp://127.0.0.1:{listener.getsockname()[1]}")
        time.sleep(8)  # the kernel's own next retransmission is at least 3 s later
        listener.accept()[0].close()
        listener.settimeout(2.5)
        listener.accept()[0].close()


def test_delay_between_reconnections_is_at_most_one_tick() -> None:
    async def scenario() -> None:
        ends = {name: Endpoint(name, "127.0.0.1", internal_port()) for name in PAIRS}
        alpha, beta = End("alpha", ends, 0.25), End("beta", ends, 2.0)
        await until(lambda: alpha.is_linked() and beta.is_linked(), alpha, beta)
        streams = [end.bus._links[end.other]._stream for end in (alpha, beta)]
        delays_ms = [each.socket.get(zmq.RECONNECT_IVL_MAX) for each in streams if each]
        alpha.close()
        beta.close()
        assert delays_ms == [250, 1000]

    asyncio.run(scenario())


@pytest.mark.parametrize("spare", range(6))
def test_link_opens_once_file_descriptors_are_available_again(spare: int) -> None:
    command = [sys.executable, "-m", "tests.unit.bus.test_link_recovery", str(spare)]
    subprocess.run(command, cwd=ROOT, timeout=2 * TIMEOUT_S, check=True)


if __name__ == "__main__":
    asyncio.run(without_descriptors(int(sys.argv[1])))
