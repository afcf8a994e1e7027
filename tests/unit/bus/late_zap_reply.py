"""Reproduces a libzmq abort: a peer disconnects while its ZAP request is still pending.

The peer then accepts the reconnection and stays silent. Run as `python -m
tests.unit.bus.late_zap_reply answer|close`.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket as sockets
import sys

import zmq

from supvisors.bus.endpoint import Endpoint, Resolver, system_lookup
from supvisors.bus.zmq.connection_guard import ACCEPTED
from supvisors.bus.zmq.curve import ZAP_ENDPOINT
from supvisors.bus.zmq.peer_link import LocalLinkConfig, PeerLink
from supvisors.daemon.log import Log
from tests.support.ports import internal_port

GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"NULL".ljust(52, b"\0")
#: Time for ZeroMQ's I/O thread, whose progress cannot be observed.
SETTLE_S = 0.3


async def main(then: str) -> None:
    context = zmq.Context()
    questions = context.socket(zmq.ROUTER)
    questions.bind(ZAP_ENDPOINT)
    own, peer = (Endpoint(name, "127.0.0.1", internal_port()) for name in ("alpha", "beta"))
    with sockets.create_server((peer.host, peer.port)) as server:
        link = PeerLink(
            LocalLinkConfig(context, own), peer, Resolver(system_lookup), print, print, Log()
        )
        link.open()
        first, _ = await asyncio.to_thread(server.accept)
        with first:
            first.sendall(GREETING)
            question = questions.recv_multipart()
        second, _ = await asyncio.to_thread(server.accept)
    with second:
        second.recv(1)
        if then == "answer":
            questions.send_multipart([*question[:4], ACCEPTED, b"", b"", b""])
        else:
            link.close()
            await asyncio.sleep(SETTLE_S)
            with contextlib.suppress(ConnectionError):
                second.sendall(GREETING)
        await asyncio.sleep(SETTLE_S)
    link.close()
    context.destroy(linger=0)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
