"""Checks whether the agents of other hosts accept a key, by attempting a CURVE handshake.

The check returns after `PROBE_TIMEOUT_S` at the latest, even if some agents do not respond.
"""

from __future__ import annotations

import queue
import secrets
import socket
import struct
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

import zmq

#: An agent reloads its keys once a second, so a rejected handshake is retried until this timeout.
PROBE_TIMEOUT_S: Final = 4.0
RETRY_DELAY_S: Final = 0.3
POLL_MS: Final = 50

_EVENTS: Final = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_HANDSHAKE_FAILED_AUTH


class KeyProbeResult(Enum):
    """Whether another host's agent accepted a key in a test handshake, or why it is unknown."""

    ACCEPTED = auto()
    REJECTED = auto()
    NO_RESPONSE = auto()
    #: The agent's public key is not stored on this host, so no handshake is possible.
    NO_PEER_KEY = auto()


@dataclass(frozen=True, slots=True)
class KeyProbeTarget:
    """Another host's agent, on which a key is to be tested with a CURVE handshake.

    Attributes:
        port: the agent's `internal_port`.
        keys: its known public keys. Any one of them may be the active key.
    """

    name: str
    host: str
    port: int
    keys: tuple[str, ...]


class _Handshake:
    """A connection attempt to one peer that expects one of the peer's public keys."""

    def __init__(
        self, context: zmq.Context[Any], name: str, url: str, key: str, pair: tuple[str, str]
    ) -> None:
        self.name = name
        self.retry_at_s = 0.0
        self._context = context
        self._url = url
        self._keys = key.encode(), *(half.encode() for half in pair)
        self._open()

    def _open(self) -> None:
        self._socket: zmq.Socket[Any] = self._context.socket(zmq.SUB)  # with no subscriptions
        self._socket.setsockopt(zmq.LINGER, 0)
        self._socket.setsockopt(zmq.IPV6, int(socket.has_dualstack_ipv6()))
        server, public, secret = self._keys
        self._socket.curve_serverkey = server
        self._socket.curve_publickey = public
        self._socket.curve_secretkey = secret
        # By default, pyzmq names the endpoint after the socket's file descriptor. The previous
        # socket may have had the same descriptor, and its endpoint may still be in use.
        endpoint = f"inproc://supvisors.probe.{secrets.token_hex(8)}"
        self._monitor = self._socket.get_monitor_socket(_EVENTS, endpoint)
        self._socket.connect(self._url)

    def close(self) -> None:
        self._socket.disable_monitor()
        self._monitor.close(linger=0)
        self._socket.close()

    def poll_result(self) -> KeyProbeResult | None:
        """Return the result of a completed handshake, or None. Reconnect after a rejection."""
        if self.retry_at_s and time.monotonic() > self.retry_at_s:
            self.retry_at_s = 0.0
            self.close()
            self._open()
        if not self._monitor.poll(0):
            return None
        (event,) = struct.unpack("=H", self._monitor.recv_multipart()[0][:2])
        if event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
            return KeyProbeResult.ACCEPTED
        self.retry_at_s = time.monotonic() + RETRY_DELAY_S
        return KeyProbeResult.REJECTED


def probe_key(peers: Sequence[KeyProbeTarget], pair: tuple[str, str]) -> dict[str, KeyProbeResult]:
    """Try a (public, secret) key pair on each peer, and return the results by peer name."""
    results = {
        peer.name: KeyProbeResult.NO_RESPONSE if peer.keys else KeyProbeResult.NO_PEER_KEY
        for peer in peers
    }
    resolved: queue.SimpleQueue[tuple[KeyProbeTarget, str]] = queue.SimpleQueue()
    for peer in peers:
        # Daemon threads, so that a slow DNS lookup cannot delay the exit beyond the timeout.
        threading.Thread(target=_resolve, args=(peer, resolved), daemon=True).start()
    deadline_s = time.monotonic() + PROBE_TIMEOUT_S
    with _handshakes() as (context, handshakes):
        while time.monotonic() < deadline_s:
            if not {KeyProbeResult.NO_RESPONSE, KeyProbeResult.REJECTED} & set(results.values()):
                break
            with suppress(queue.Empty):
                peer, url = resolved.get(timeout=POLL_MS / 1000)
                handshakes += (_Handshake(context, peer.name, url, key, pair) for key in peer.keys)
            for handshake in handshakes:
                if results[handshake.name] is not KeyProbeResult.ACCEPTED:
                    results[handshake.name] = handshake.poll_result() or results[handshake.name]
    return results


@contextmanager
def _handshakes() -> Iterator[tuple[zmq.Context[Any], list[_Handshake]]]:
    handshakes: list[_Handshake] = []
    with zmq.Context() as context:
        context.set(zmq.MAX_SOCKETS, 8192)
        try:
            yield context, handshakes
        finally:
            for handshake in handshakes:
                handshake.close()


def _resolve(peer: KeyProbeTarget, resolved: queue.SimpleQueue[tuple[KeyProbeTarget, str]]) -> None:
    with suppress(OSError, UnicodeError):
        info = socket.getaddrinfo(peer.host, peer.port, type=socket.SOCK_STREAM)
        host = info[0][4][0]
        url = f"tcp://[{host}]:{peer.port}" if ":" in str(host) else f"tcp://{host}:{peer.port}"
        resolved.put((peer, url))
