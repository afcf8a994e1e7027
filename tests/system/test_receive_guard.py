"""The guard disconnects senders by the bytes that libzmq has received and not delivered."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager

from supvisors.system.receive_guard import InputLimit, ReceiveGuard, count_delivered


@contextmanager
def guarded(limit: InputLimit) -> Iterator[tuple[ReceiveGuard, socket.socket]]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        own = server.getsockname()[1]
        with closing(ReceiveGuard(lambda _host, port, _: limit if port == own else None)) as guard:
            yield guard, server


@contextmanager
def connection(server: socket.socket) -> Iterator[tuple[socket.socket, socket.socket]]:
    with socket.create_connection(server.getsockname()) as sender, server.accept()[0] as receiver:
        yield sender, receiver


def transfer(sender: socket.socket, receiver: socket.socket, size: int) -> None:
    sender.sendall(bytes(size))
    assert len(receiver.recv(size, socket.MSG_WAITALL)) == size


def test_only_undelivered_bytes_count_towards_the_limit() -> None:
    with guarded(InputLimit("the port", 5000)) as (guard, server), connection(server) as ends:
        for _ in range(10):
            transfer(*ends, 4000)
            count_delivered(ends[1].fileno(), 4000)
            guard.scan()
        assert guard.warnings() == []
        transfer(*ends, 8000)
        guard.scan()
        assert ends[0].recv(1) == b""
        guard.scan()
        (warning,) = map(str, guard.warnings())
        assert warning.startswith("1 connections on the port were closed")


def test_heartbeats_do_not_count_towards_the_limit() -> None:
    limit = InputLimit("the port", 5000, heartbeat_bytes_per_s=10**12)
    with guarded(limit) as (guard, server), connection(server) as ends:
        for _ in range(10):
            transfer(*ends, 4000)
            guard.scan()
        assert guard.warnings() == []


def test_a_silent_connection_is_closed_first_when_there_are_too_many() -> None:
    with (
        guarded(InputLimit("the port", connections_max=1)) as (guard, server),
        connection(server) as silent,
        connection(server) as active,
    ):
        transfer(*active, 500)
        guard.scan()
        assert silent[0].recv(1) == b""
        transfer(*active, 1)
        assert "too many" in guard.warnings()[0].title
