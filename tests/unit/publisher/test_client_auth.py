"""The authenticated event port accepts only client keys, and key changes apply immediately."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest
import zmq

from supvisors.domain.model import SupvisorsState, SupvisorsStatus
from supvisors.keys import KeyKind, KeyStore
from supvisors.publisher import HOST, ClientAuth, CurvePort, Publisher, connections
from supvisors.publisher.port import CONNECTIONS_MAX, MESSAGES_PER_S_MAX
from supvisors.publisher.zmtp import Violation
from supvisors.wire import encode
from supvisors.wire.requests import SnapshotRequest
from tests.support.journal.harness import RecordingLog
from tests.support.ports import free_port
from tests.support.publisher.harness import BODIES, TIMEOUT_S, Socket
from tests.support.soak.peers import zmtp30

Pair = tuple[str, str]

#: A greeting of ZMTP 2, which knows no keys.
OLD = zmtp30.SIGNATURE + b"\x01\x02"


def pair() -> Pair:
    public, secret = zmq.curve_keypair()
    return public.decode(), secret.decode()


class SecuredPublisher:
    """A key store and a publisher whose port requires client keys."""

    def __init__(self, state_dir: Path) -> None:
        self.store = KeyStore(str(state_dir))
        self.public = self.store.init()
        self.log = RecordingLog()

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

    async def receives(self, client: Socket) -> bool:
        """Publish until the client receives a message, and return whether it is the right one."""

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
async def opened(tmp_path: Path, *clients: tuple[str, Pair]) -> AsyncIterator[SecuredPublisher]:
    server = SecuredPublisher(tmp_path)
    for name, keys in clients:
        server.store.add(name, keys[0], KeyKind.CLIENT)
    server.open()
    try:
        yield server
    finally:
        server.close()


def test_only_a_client_with_a_registered_key_receives_events(tmp_path: Path) -> None:
    async def run() -> None:
        mine = pair()
        peers = pair()
        unknown = pair()
        async with opened(tmp_path, ("viewer", mine)) as server:
            server.store.add("beta", peers[0])
            server.auth.reload_keys()
            outside = [
                server.client(peers),  # a member of the bus
                server.client(unknown),
                server.client(None),
                server.client(mine, server=unknown[0]),
            ]
            assert await server.receives(server.client(mine))
            await server.until(lambda: len(server.log.lines) >= 3)
            await server.until(lambda: any(unknown[0] in line for line in server.log.lines))
            await server.until(
                lambda: any("cannot be used as a client key" in line for line in server.log.lines)
            )
            assert await server.receives(server.client(mine))
            assert not any(client.poll(0) for client in outside)
            logged = " ".join(server.log.lines)
            assert f"supvisors keys client add NAME '{unknown[0]}'" in logged
            assert "a host key cannot" in logged

    asyncio.run(run())


@pytest.mark.slow
def test_one_key_cannot_use_up_all_connections(tmp_path: Path) -> None:
    async def run() -> None:
        greedy = pair()
        mine = pair()
        async with opened(tmp_path, ("greedy", greedy), ("viewer", mine)) as server:
            held = [server.client(greedy) for _ in range(CONNECTIONS_MAX + 30)]
            await server.until(lambda: server.port.disconnect_counts["too many connections"])
            clients = [server.client(mine) for _ in range(3)]
            for client in clients:
                assert await server.receives(client)
            assert any(client.poll(0) for client in held)

    asyncio.run(run())


def test_a_backlog_of_connections_blocks_no_other_work_and_loses_no_subscription(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # On an overloaded machine, one connection can use up the time slice.
    monkeypatch.setattr(connections, "READ_SLICE_S", 0)

    async def run(stack: contextlib.ExitStack) -> None:
        mine = pair()
        async with opened(tmp_path, ("viewer", mine)) as server:
            for _ in range(100):
                raw = stack.enter_context(socket.create_connection((HOST, server.port_number)))
                assert raw.recv(1)  # ZeroMQ has accepted it
            client = server.client(mine)

            server.publisher.drain()
            assert server.publisher.has_messages()

            # The subscription arrives while the event of its connection is still in the backlog.
            assert await server.receives(client)

    with contextlib.ExitStack() as stack:
        asyncio.run(run(stack))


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
        async with opened(tmp_path, ("viewer", mine)) as server:
            hostile = server.client(mine, kind=zmq.XSUB)
            for message in messages:
                hostile.send(message)
            beside = server.client(mine)  # it may subscribe while the registrations are shifted
            await server.until(lambda: server.port.disconnect_counts[violation])
            assert await server.receives(beside)

    asyncio.run(run())


def test_a_client_with_a_key_is_disconnected_if_it_reads_no_responses(tmp_path: Path) -> None:
    async def run() -> None:
        mine = pair()
        data = bytes(1_000_000)
        async with opened(tmp_path, ("viewer", mine)) as server:
            hostile = server.client(mine, kind=zmq.XSUB)
            for number in range(60):
                topic = SnapshotRequest(f"h{number}", 0, ("process",)).topic
                hostile.send(b"\x01" + topic)
                await server.until(lambda: server.port._requesters or server.port.disconnect_counts)
                server.port.send((topic, b"{}", data), copy=False)
            assert server.port.disconnect_counts[Violation.UNREAD]

    asyncio.run(run())


def test_rejected_client_connects_after_its_key_is_added(tmp_path: Path) -> None:
    """The same socket, which a stock client never touches again."""

    async def run() -> None:
        mine = pair()
        others = pair()
        async with opened(tmp_path, ("other", others)) as server:
            client = server.client(mine)
            other = server.client(others)
            assert await server.receives(other)
            await server.until(lambda: any(mine[0] in line for line in server.log.lines))
            assert not client.poll(100)
            server.store.add("viewer", mine[0], KeyKind.CLIENT)
            server.publisher.disconnect_keys(server.auth.reload_keys())
            assert await server.receives(client)
            # who was refused may have been between two tries
            assert server.port.disconnect_counts["the client's key was removed or replaced"] <= 1, (
                "the other one stays"
            )

    asyncio.run(run())


def test_removing_a_key_disconnects_its_client_immediately(tmp_path: Path) -> None:
    async def run() -> None:
        mine = pair()
        others = pair()
        async with opened(tmp_path, ("viewer", mine), ("other", others)) as server:
            client = server.client(mine)
            other = server.client(others)
            assert await server.receives(client)
            assert await server.receives(other)
            last = SupvisorsStatus(SupvisorsState.SHUTDOWN)  # behind all that is on its way
            server.publisher.publish(last)
            for each in (client, other):
                while tuple(each.recv_multipart()) != encode(last):
                    pass

            server.store.remove("viewer", KeyKind.CLIENT)
            server.publisher.disconnect_keys(server.auth.reload_keys())
            for _ in range(50):
                server.publisher.publish(BODIES[0])
                await server.until(lambda: not server.publisher.has_messages())
            assert await server.receives(other)
            assert not client.poll(100)
            server.store.add("viewer", mine[0], KeyKind.CLIENT)
            server.publisher.disconnect_keys(server.auth.reload_keys())
            assert await server.receives(client)

    asyncio.run(run())


@pytest.mark.parametrize("data", [b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01", b"\x01\0", OLD])
def test_protocol_without_curve_support_is_disconnected_immediately(
    tmp_path: Path, data: bytes
) -> None:
    async def run() -> None:
        async with opened(tmp_path) as server:
            reader, writer = await asyncio.open_connection(HOST, server.port_number)
            writer.write(data)
            with contextlib.suppress(ConnectionResetError):
                heard = await asyncio.wait_for(reader.read(), TIMEOUT_S)
                assert len(heard) <= len(zmtp30.SIGNATURE) + 2
            writer.close()

    asyncio.run(run())
