"""Opens and inspects connections to the HTTP server."""

from __future__ import annotations

import select
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from websockets.sync.client import ClientConnection, connect

from tests.support.live.harness import TIMEOUT_S
from tests.support.web.harness import Caller


def is_closed(sock: socket.socket) -> bool:
    poll = select.poll()
    poll.register(sock, select.POLLRDHUP)
    return bool(poll.poll(0))


@contextmanager
def opened(caller: Caller, base: str = "", **options: Any) -> Iterator[ClientConnection]:
    url = f"{base or caller.url.replace('http', 'ws')}/api/v1/live"
    if caller.tls is not None:
        # This client reads and writes in two threads. With TLS 1.3, a session ticket can arrive
        # while it writes its request, and OpenSSL may then lose that request.
        caller.tls.maximum_version = ssl.TLSVersion.TLSv1_2
    options |= {"subprotocols": ["supvisors.v1"], "ssl": caller.tls, "max_queue": None}
    with connect(url, proxy=None, open_timeout=TIMEOUT_S, **options) as socket:
        assert socket.subprotocol == "supvisors.v1"
        yield socket
