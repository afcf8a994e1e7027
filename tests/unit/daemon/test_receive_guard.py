"""The guard disconnects senders by the bytes that libzmq has received and not delivered."""

from __future__ import annotations

import multiprocessing
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing, contextmanager

import pytest

from supvisors.daemon.receive_guard import (
    InputLimit,
    ReceiveGuard,
    count_delivered,
    reserve_timer_signal,
)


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


def cpu_s_until_disconnection() -> float:
    """Exceed a limit after a slow scan, and keep the main thread busy without using memory."""
    reserve_timer_signal()
    scanned = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as server, connection(server) as ends:
        own = server.getsockname()[1]

        def classify(_host: str, port: int, _remote_port: int) -> InputLimit | None:
            if port != own:
                return None
            end_s = time.thread_time() + 0.02  # as for a thousand sockets
            while time.thread_time() < end_s:
                pass
            scanned.set()
            return InputLimit("the port", 5000)

        with closing(ReceiveGuard(classify)) as guard:
            guard.start(print)
            assert scanned.wait(60)
            began_s = time.process_time()
            transfer(*ends, 8000)
            while not guard.warnings() and time.process_time() < began_s + 5:
                pass
            return time.process_time() - began_s


@pytest.mark.slow
def test_a_flood_that_uses_only_cpu_time_is_disconnected_although_scans_are_slow() -> None:
    # The guard's timer and signal apply to the whole process.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        assert pool.submit(cpu_s_until_disconnection).result() < 3
