"""Without keys, another local user cannot send commands, impersonate a peer or lock one out."""

from __future__ import annotations

import errno
import os
import resource
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

import pytest

from supvisors.bus.codec import CallEnvelope, HeartbeatEnvelope
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.connection_guard import (
    CONNECTIONS_BASE,
    CONNECTIONS_PER_PEER,
    ConnectionGuard,
    LocalUserAuthenticator,
)
from supvisors.core.protocol.inputs import CallReceived, HeartbeatReceived
from supvisors.core.protocol.messages import Call, Heartbeat
from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.domain.model import SupvisorsState
from tests.support.bus.drivers import CODEC, MeshDriver
from tests.support.bus.links import TICK, Linked
from tests.support.intruder import NOBODY, connected_as_nobody
from tests.support.ports import free_port

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

OTHER_USER = f"uid {NOBODY.pw_uid}"
CAUSE = Cause(0, CauseKind.START, "beta#1")
CALL = Call("beta-1", "start", "shop:web", "--as-root", None, "b1", 1, 5, command=CAUSE)

HEARTBEAT = CODEC.encode(HeartbeatEnvelope("b9", 0, 0, Heartbeat(1, SupvisorsState.OPERATION)))

SEND_COMMAND = f"""
context = zmq.Context()
caller = context.socket(zmq.DEALER)
caller.setsockopt(zmq.ROUTING_ID, b"beta")
caller.setsockopt(zmq.HANDSHAKE_IVL, 300)  # he tries again as often as he can
caller.connect(f"tcp://127.0.0.1:{{port}}")
caller.send({CODEC.encode(CallEnvelope(CALL))!r})
"""
IMPERSONATE_PEER = f"""
import threading, time
context = zmq.Context()
publisher = context.socket(zmq.PUB)
publisher.bind(f"tcp://127.0.0.1:{{port}}")
def publish():
    while True:
        publisher.send({HEARTBEAT!r})
        time.sleep(0.01)
threading.Thread(target=publish, daemon=True).start()
"""
#: Opens connections continuously and sends nothing.
RECONNECT_FOREVER = """
import threading
def knock():
    held = []
    while True:
        held.append(socket.create_connection(("127.0.0.1", port)))
        del held[:-20]
threading.Thread(target=knock, daemon=True).start()
"""


class Guarded(MeshDriver):
    """Runs agents without keys, with a ZAP handler that checks the local user."""

    def __init__(self) -> None:
        super().__init__()
        self.run(self._guard)

    def _guard(self) -> None:
        own, *peers = self.ends.values()
        self.guard = ConnectionGuard(own, peers, {os.geteuid()})
        self._users = LocalUserAuthenticator(self.context, self.guard)

    def close(self) -> None:
        for agent in self._agents:
            agent.close()
        self.run(self._users.close)
        self.guard.close()
        super().close()


def scan(guard: ConnectionGuard) -> None:
    """Scan the connections, as an agent does at every heartbeat."""
    guard.scan()


@pytest.fixture
def driver() -> Iterator[Guarded]:
    driver = Guarded()
    yield driver
    driver.close()


def test_another_user_cannot_send_commands(driver: Guarded) -> None:
    alpha = driver.agent("alpha")
    with connected_as_nobody(driver.ends["alpha"].request_port, 1, SEND_COMMAND):
        driver.until(lambda: driver.guard.disconnect_counts[OTHER_USER])
        assert alpha.of(CallReceived) == []


@pytest.mark.parametrize("attack", [SEND_COMMAND, RECONNECT_FOREVER])
def test_another_user_cannot_lock_out_a_peer(driver: Guarded, attack: str) -> None:
    alpha = driver.agent("alpha")
    beta = driver.puppet("beta")
    harmless = replace(CALL, namespec="shop:db")
    with connected_as_nobody(driver.ends["alpha"].request_port, 1, attack):
        driver.until(lambda: driver.guard.disconnect_counts[OTHER_USER], lambda: scan(driver.guard))
        beta.ask("alpha", CODEC.encode(CallEnvelope(harmless)))
        driver.until(lambda: alpha.of(CallReceived))
    assert [fact.call for fact in alpha.of(CallReceived)] == [harmless]


def test_another_user_cannot_impersonate_a_peer(driver: Guarded) -> None:
    with connected_as_nobody(driver.ends["beta"].port, 1, IMPERSONATE_PEER):
        alpha = driver.agent("alpha")
        driver.until(lambda: driver.guard.disconnect_counts[OTHER_USER])
        assert alpha.of(HeartbeatReceived) == []
    beta = driver.puppet("beta")
    driver.until(lambda: alpha.of(HeartbeatReceived), beta.tick)


def test_idle_connections_of_another_user_are_closed(driver: Guarded) -> None:
    driver.agent("alpha")
    with connected_as_nobody(driver.ends["alpha"].port, 200):
        driver.until(
            lambda: driver.guard.disconnect_counts[OTHER_USER] >= 200, lambda: scan(driver.guard)
        )


def test_number_of_connections_is_limited_when_keys_are_used() -> None:
    driver = MeshDriver()
    own, *peers = driver.ends.values()
    guard = ConnectionGuard(own, peers)
    alpha = driver.agent("alpha")
    beta = driver.agent("beta")
    driver.until(lambda: beta.of(HeartbeatReceived, "alpha"), alpha.tick)
    places = CONNECTIONS_BASE + CONNECTIONS_PER_PEER * len(peers)
    count = 300
    with connected_as_nobody(own.port, count):
        driver.until(
            lambda: guard.disconnect_counts[OTHER_USER] >= count - places, lambda: scan(guard)
        )
        seen = len(beta.of(HeartbeatReceived, "alpha"))
        driver.until(lambda: len(beta.of(HeartbeatReceived, "alpha")) > seen, alpha.tick)
    guard.close()
    driver.close()


def test_a_peer_is_connected_when_there_are_descriptors_again() -> None:
    driver = MeshDriver()
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    beta = driver.puppet("beta")
    linked = Linked(driver, "127.0.0.2", "127.0.0.1")  # the first one is silent
    driver.until(lambda: linked.link._stream)
    taken = []
    resource.setrlimit(resource.RLIMIT_NOFILE, (200, hard))
    try:
        with suppress(OSError):
            while True:
                taken.append(os.open(os.devnull, os.O_RDONLY))
        driver.until(lambda: os.strerror(errno.EMFILE) in linked.link._failure)
    finally:
        for file in taken:
            os.close(file)
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    driver.until(lambda: linked.received, lambda: beta.broadcast(TICK))
    driver.run(linked.link.close)
    driver.close()


def test_closed_guard_does_not_scan_connections() -> None:
    """A last heartbeat may run after the close, when the descriptors have been reused."""
    guard = ConnectionGuard(Endpoint("alpha", "127.0.0.1", free_port()), [], {0})
    guard.close()
    assert not guard.scan()
