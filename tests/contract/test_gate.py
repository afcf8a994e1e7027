"""Without keys another user of the host gives no orders, plays no peer, takes nobody's place."""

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
from supvisors.bus.zmq.gate import PLACES, PLACES_PER_PEER, Gate, OwnUsers
from supvisors.core.inputs import CallReceived, HeartbeatReceived
from supvisors.core.messages import Call, Heartbeat
from supvisors.model import SupvisorsState
from tests.contract.drivers import CODEC, MeshDriver
from tests.contract.test_mesh import TICK, Linked
from tests.intruder import NOBODY, connected_as_nobody
from tests.ports import free_port

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

HIS = f"uid {NOBODY.pw_uid}"
CAUSE = "operator beta#1: start shop:web"
CALL = Call("beta-1", "start", "shop:web", "--as-root", None, "b1", 1, 5, CAUSE)

BEAT = CODEC.encode(HeartbeatEnvelope("b9", 0, 0, Heartbeat(1, SupvisorsState.OPERATION)))

ORDER = f"""
context = zmq.Context()
caller = context.socket(zmq.DEALER)
caller.setsockopt(zmq.ROUTING_ID, b"beta")
caller.setsockopt(zmq.HANDSHAKE_IVL, 300)  # he tries again as often as he can
caller.connect(f"tcp://127.0.0.1:{{port}}")
caller.send({CODEC.encode(CallEnvelope(CALL))!r})
"""
PLAY_A_PEER = f"""
import threading, time
context = zmq.Context()
publisher = context.socket(zmq.PUB)
publisher.bind(f"tcp://127.0.0.1:{{port}}")
def publish():
    while True:
        publisher.send({BEAT!r})
        time.sleep(0.01)
threading.Thread(target=publish, daemon=True).start()
"""
#: Comes again all the time, and says nothing.
AGAIN_AND_AGAIN = """
import threading
def knock():
    held = []
    while True:
        held.append(socket.create_connection(("127.0.0.1", port)))
        del held[:-20]
threading.Thread(target=knock, daemon=True).start()
"""


class Guarded(MeshDriver):
    """Agents as they are without keys: with somebody who answers ZeroMQ's questions."""

    def __init__(self) -> None:
        super().__init__()
        self.run(self._guard)

    def _guard(self) -> None:
        own, *peers = self.ends.values()
        self.gate = Gate(own, peers, {os.geteuid()})
        self._users = OwnUsers(self.context, self.gate)

    def close(self) -> None:
        for agent in self._agents:
            agent.close()
        self.run(self._users.close)
        self.gate.close()
        super().close()


def look(gate: Gate) -> None:
    """What an agent does at every beat."""
    gate.look()


@pytest.fixture
def driver() -> Iterator[Guarded]:
    driver = Guarded()
    yield driver
    driver.close()


def test_another_user_orders_nothing(driver: Guarded) -> None:
    alpha = driver.agent("alpha")
    with connected_as_nobody(driver.ends["alpha"].ask_port, 1, ORDER):
        driver.until(lambda: driver.gate.cut_counts[HIS])
        assert alpha.of(CallReceived) == []


@pytest.mark.parametrize("attack", [ORDER, AGAIN_AND_AGAIN])
def test_another_user_keeps_no_peer_away(driver: Guarded, attack: str) -> None:
    alpha = driver.agent("alpha")
    beta = driver.puppet("beta")
    harmless = replace(CALL, namespec="shop:db")
    with connected_as_nobody(driver.ends["alpha"].ask_port, 1, attack):
        driver.until(lambda: driver.gate.cut_counts[HIS], lambda: look(driver.gate))
        beta.ask("alpha", CODEC.encode(CallEnvelope(harmless)))
        driver.until(lambda: alpha.of(CallReceived))
    assert [fact.call for fact in alpha.of(CallReceived)] == [harmless]


def test_another_user_plays_no_peer(driver: Guarded) -> None:
    with connected_as_nobody(driver.ends["beta"].port, 1, PLAY_A_PEER):
        alpha = driver.agent("alpha")
        driver.until(lambda: driver.gate.cut_counts[HIS])
        assert alpha.of(HeartbeatReceived) == []
    beta = driver.puppet("beta")
    driver.until(lambda: alpha.of(HeartbeatReceived), beta.tick)


def test_idle_connections_of_another_user_are_cut(driver: Guarded) -> None:
    driver.agent("alpha")
    with connected_as_nobody(driver.ends["alpha"].port, 200):
        driver.until(lambda: driver.gate.cut_counts[HIS] >= 200, lambda: look(driver.gate))


def test_where_keys_say_who_it_is_connections_have_a_limit() -> None:
    driver = MeshDriver()
    own, *peers = driver.ends.values()
    gate = Gate(own, peers)
    alpha = driver.agent("alpha")
    beta = driver.agent("beta")
    driver.until(lambda: beta.of(HeartbeatReceived, "alpha"), alpha.tick)
    places = PLACES + PLACES_PER_PEER * len(peers)
    count = 300
    with connected_as_nobody(own.port, count):
        driver.until(lambda: gate.cut_counts[HIS] >= count - places, lambda: look(gate))
        seen = len(beta.of(HeartbeatReceived, "alpha"))
        driver.until(lambda: len(beta.of(HeartbeatReceived, "alpha")) > seen, alpha.tick)
    gate.close()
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
    driver.until(lambda: linked.heard, lambda: beta.tell(TICK))
    driver.run(linked.link.close)
    driver.close()


def test_a_gate_that_is_closed_looks_at_nothing() -> None:
    """An agent that ends may have a beat left, and its descriptors may be another's by then."""
    gate = Gate(Endpoint("alpha", "127.0.0.1", free_port()), [], {0})
    gate.close()
    assert not gate.look()
