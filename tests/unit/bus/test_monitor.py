"""A flood of failed handshakes leaves time for the agent's heartbeats."""

from __future__ import annotations

import asyncio
import socket
import time

import zmq

from supvisors.bus.zmq.monitor import HandshakeMonitor
from supvisors.bus.zmq.sockets import Socket
from supvisors.daemon.tasks import READ_SLICE_S

HANDSHAKES = 30


def test_a_backlog_of_handshakes_is_reported_while_other_tasks_run() -> None:
    async def run(server: Socket) -> None:
        events: asyncio.Queue[int] = asyncio.Queue()

        def handle_slowly(event: int, _value: int) -> None:
            time.sleep(READ_SLICE_S)  # as on an overloaded machine
            events.put_nowait(event)

        monitor = HandshakeMonitor(server, handle_slowly)
        monitor.listen()
        port = server.bind_to_random_port("tcp://127.0.0.1")
        for _ in range(HANDSHAKES):
            with socket.create_connection(("127.0.0.1", port)) as raw:
                assert raw.recv(1)  # ZeroMQ has accepted it

        try:
            for _ in range(HANDSHAKES):
                async with asyncio.timeout(60):
                    assert await events.get() == zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL
                assert events.qsize() < HANDSHAKES / 2
        finally:
            monitor.close()

    context: zmq.Context[Socket] = zmq.Context()
    with context, context.socket(zmq.ROUTER) as server:
        asyncio.run(run(server))
