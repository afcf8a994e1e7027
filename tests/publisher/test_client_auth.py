"""The door for other hosts: clients' keys alone open it, and a key that is removed acts at once.

On 127.0.0.1, which is a host like any other to ZeroMQ.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest
import zmq

from supvisors.keys import KeyKind, KeyStore
from supvisors.model import SupvisorsState, SupvisorsStatus
from supvisors.publisher import HOST, ClientAuth, CurvePort, Publisher
from supvisors.publisher.port import CONNECTIONS_MAX, MESSAGES_PER_S_MAX
from supvisors.publisher.zmtp import Violation
from supvisors.wire import encode
from supvisors.wire.requests import SnapshotRequest
from tests.journal.harness import Heard
from tests.ports import free_port
from tests.publisher.harness import BODIES, TIMEOUT_S, Socket
from tests.soak.peers import zmtp30

Pair = tuple[str, str]

#: A greeting of ZMTP 2, which knows no keys.
OLD = zmtp30.SIGNATURE + b"\x01\x02"


def pair() -> Pair:
    public, secret = zmq.curve_keypair()
    return public.decode(), secret.decode()


class Site:
    """A host with a store of keys, and a publisher behind a door."""

    def __init__(self, state_dir: Path) -> None:
        self.store = KeyStore(str(state_dir))
        self.public = self.store.init()
        self.log = Heard()

    def open(self) -> None:
        directory = str(Path(self.store.directory).parent)
        self.auth = ClientAuth(directory, self.store.load(), "alpha", self.log)
        self.port_number = free_port()
        self.port = CurvePort(HOST, self.port_number, self.auth)
        self.publisher = Publisher([self.port])
        self._clients: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._sockets: list[Socket] = []

    def client(self, keys: Pair | None, server: str = "", kind: int = zmq.SUB) -> Socket:
        client: Socket = self._clients.socket(kind)
        self._sockets.append(client)
        client.setsockopt(zmq.LINGER, 0)
        if keys is not None:
            client.curve_publickey, client.curve_secretkey = (key.encode() for key in keys)
            client.curve_serverkey = (server or self.public).encode()
        if kind == zmq.SUB:
            client.subscribe(b"supvisors")
        else:  # an XSUB client floods, and reads nothing
            client.setsockopt(zmq.SNDHWM, 0)
            client.setsockopt(zmq.RCVHWM, 1)
        client.connect(f"tcp://{HOST}:{self.port_number}")
        return client

    async def until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < deadline
            self.publisher.drain()
            await asyncio.sleep(0.002)

    async def hears(self, client: Socket) -> bool:
        """Publish until a client hears it."""

        def heard() -> bool:
            self.publisher.publish(BODIES[0])
            return bool(client.poll(0))

        await self.until(heard)
        return tuple(client.recv_multipart()) == encode(BODIES[0])

    def close(self) -> None:
        for client in self._sockets:
            client.close()
        self.publisher.close()
        self.auth.close()
        self._clients.term()


@contextlib.asynccontextmanager
async def opened(tmp_path: Path, *clients: tuple[str, Pair]) -> AsyncIterator[Site]:
    site = Site(tmp_path)
    for name, keys in clients:
        site.store.add(name, keys[0], KeyKind.CLIENT)
    site.open()
    try:
        yield site
    finally:
        site.close()


def test_a_client_with_a_key_hears_and_others_do_not(tmp_path: Path) -> None:
    async def run() -> None:
        mine = pair()
        peers = pair()
        strangers = pair()
        async with opened(tmp_path, ("viewer", mine)) as site:
            site.store.add("beta", peers[0])
            site.auth.look()
            outside = [
                site.client(peers),  # a member of the bus
                site.client(strangers),
                site.client(None),
                site.client(mine, server=strangers[0]),
            ]
            assert await site.hears(site.client(mine))
            await site.until(lambda: len(site.log.lines) >= 3)
            await site.until(lambda: any(strangers[0] in line for line in site.log.lines))
            await site.until(
                lambda: any("cannot be used as a client key" in line for line in site.log.lines)
            )
            assert await site.hears(site.client(mine))
            assert not any(client.poll(0) for client in outside)
            said = " ".join(site.log.lines)
            assert f"supvisors keys client add NAME '{strangers[0]}'" in said
            assert "a host key cannot be used as a client key" in said

    asyncio.run(run())


def test_one_key_cannot_take_the_places_of_others(tmp_path: Path) -> None:
    async def run() -> None:
        greedy = pair()
        mine = pair()
        async with opened(tmp_path, ("greedy", greedy), ("viewer", mine)) as site:
            held = [site.client(greedy) for _ in range(CONNECTIONS_MAX + 30)]
            await site.until(lambda: site.port.cut_counts["too many connections"])
            clients = [site.client(mine) for _ in range(3)]
            for client in clients:
                assert await site.hears(client)
            assert any(client.poll(0) for client in held)

    asyncio.run(run())


@pytest.mark.parametrize(
    ("messages", "violation"),
    [
        ([b"hello"] * 2, Violation.NO_SUBSCRIPTION),
        ([b"\x01%d" % number for number in range(300)], Violation.SUBSCRIPTIONS),
        ([b"\x01%250d" % number for number in range(10)], Violation.SUBSCRIPTIONS),
        ([b"\x01event"] * (MESSAGES_PER_S_MAX + 1), Violation.MESSAGE_RATE),
    ],
)
def test_a_client_with_a_key_is_disconnected_for_a_flood(
    tmp_path: Path, messages: list[bytes], violation: Violation
) -> None:
    async def run() -> None:
        mine = pair()
        async with opened(tmp_path, ("viewer", mine)) as site:
            hostile = site.client(mine, kind=zmq.XSUB)
            for message in messages:
                hostile.send(message)
            beside = site.client(mine)  # it may subscribe while the registrations are shifted
            await site.until(lambda: site.port.cut_counts[violation])
            assert await site.hears(beside)

    asyncio.run(run())


def test_a_client_with_a_key_is_disconnected_if_it_reads_no_responses(tmp_path: Path) -> None:
    async def run() -> None:
        mine = pair()
        data = bytes(1_000_000)
        async with opened(tmp_path, ("viewer", mine)) as site:
            hostile = site.client(mine, kind=zmq.XSUB)
            for number in range(60):
                topic = SnapshotRequest(f"h{number}", 0, ("process",)).topic
                hostile.send(b"\x01" + topic)
                await site.until(lambda: site.port._requesters or site.port.cut_counts)
                site.port.send((topic, b"{}", data), copy=False)
            assert site.port.cut_counts[Violation.UNREAD]

    asyncio.run(run())


def test_who_was_refused_gets_in_when_his_key_comes(tmp_path: Path) -> None:
    """The same socket, which a stock client never touches again."""

    async def run() -> None:
        mine = pair()
        others = pair()
        async with opened(tmp_path, ("other", others)) as site:
            client = site.client(mine)
            other = site.client(others)
            assert await site.hears(other)
            await site.until(lambda: any(mine[0] in line for line in site.log.lines))
            assert not client.poll(100)
            site.store.add("viewer", mine[0], KeyKind.CLIENT)
            site.publisher.cut_keys(site.auth.look())
            assert await site.hears(client)
            # who was refused may have been between two tries
            assert site.port.cut_counts["the client's key was removed or replaced"] <= 1, (
                "the other one stays"
            )

    asyncio.run(run())


def test_a_key_that_is_removed_acts_at_once(tmp_path: Path) -> None:
    async def run() -> None:
        mine = pair()
        others = pair()
        async with opened(tmp_path, ("viewer", mine), ("other", others)) as site:
            client = site.client(mine)
            other = site.client(others)
            assert await site.hears(client)
            assert await site.hears(other)
            last = SupvisorsStatus(SupvisorsState.SHUTDOWN)  # behind all that is on its way
            site.publisher.publish(last)
            while tuple(client.recv_multipart()) != encode(last):
                pass
            site.store.remove("viewer", KeyKind.CLIENT)
            site.publisher.cut_keys(site.auth.look())
            for _ in range(50):
                site.publisher.publish(BODIES[0])
                await site.until(lambda: not site.publisher.has_messages())
            assert await site.hears(other)
            assert not client.poll(100)
            site.store.add("viewer", mine[0], KeyKind.CLIENT)
            site.publisher.cut_keys(site.auth.look())
            assert await site.hears(client)

    asyncio.run(run())


@pytest.mark.parametrize("data", [b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01", b"\x01\0", OLD])
def test_who_cannot_have_a_key_is_cut_at_once(tmp_path: Path, data: bytes) -> None:
    async def run() -> None:
        async with opened(tmp_path) as site:
            reader, writer = await asyncio.open_connection(HOST, site.port_number)
            writer.write(data)
            with contextlib.suppress(ConnectionResetError):
                heard = await asyncio.wait_for(reader.read(), TIMEOUT_S)
                assert len(heard) <= len(zmtp30.SIGNATURE) + 2
            writer.close()

    asyncio.run(run())
