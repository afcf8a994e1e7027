"""Whether the agents of other hosts let a key in.

Invariants: it ends after `LOOK_S`, even if agents are silent.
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

#: An agent looks at its keys once a second: so one that refuses is asked again until then.
LOOK_S: Final = 4.0
AGAIN_S: Final = 0.3
POLL_MS: Final = 50

_EVENTS: Final = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_HANDSHAKE_FAILED_AUTH


class KeyProbeResult(Enum):
    """What becomes of a call."""

    KNOWS = auto()
    REFUSES = auto()
    SILENT = auto()
    STRANGER = auto()


@dataclass(frozen=True, slots=True)
class KeyProbeTarget:
    """An agent that is asked.

    Attributes:
        port: its `internal_port`.
        keys: its public keys: any of them may be in force there.
    """

    name: str
    host: str
    port: int
    keys: tuple[str, ...]


class _Call:
    """One peer, called as one of its keys."""

    def __init__(
        self, context: zmq.Context[Any], name: str, url: str, key: str, pair: tuple[str, str]
    ) -> None:
        self.name = name
        self.again_s = 0.0
        self._context = context
        self._url = url
        self._keys = key.encode(), *(half.encode() for half in pair)
        self._open()

    def _open(self) -> None:
        self._socket: zmq.Socket[Any] = self._context.socket(zmq.SUB)  # it subscribes to nothing
        self._socket.setsockopt(zmq.LINGER, 0)
        self._socket.setsockopt(zmq.IPV6, int(socket.has_dualstack_ipv6()))
        server, public, secret = self._keys
        self._socket.curve_serverkey = server
        self._socket.curve_publickey = public
        self._socket.curve_secretkey = secret
        # pyzmq names it by a descriptor, and the name of the last one may not be free yet
        endpoint = f"inproc://supvisors.probe.{secrets.token_hex(8)}"
        self._monitor = self._socket.get_monitor_socket(_EVENTS, endpoint)
        self._socket.connect(self._url)

    def close(self) -> None:
        self._socket.disable_monitor()
        self._monitor.close(linger=0)
        self._socket.close()

    def answer(self) -> KeyProbeResult | None:
        """Return what was answered since, None for nothing; after a refusal, call again."""
        if self.again_s and time.monotonic() > self.again_s:
            self.again_s = 0.0
            self.close()
            self._open()
        if not self._monitor.poll(0):
            return None
        (event,) = struct.unpack("=H", self._monitor.recv_multipart()[0][:2])
        if event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
            return KeyProbeResult.KNOWS
        self.again_s = time.monotonic() + AGAIN_S
        return KeyProbeResult.REFUSES


def ask(peers: Sequence[KeyProbeTarget], pair: tuple[str, str]) -> dict[str, KeyProbeResult]:
    """Return name -> the answer of that agent to a caller with this public and secret key."""
    answers = {
        peer.name: KeyProbeResult.SILENT if peer.keys else KeyProbeResult.STRANGER for peer in peers
    }
    found: queue.SimpleQueue[tuple[KeyProbeTarget, str]] = queue.SimpleQueue()
    for peer in peers:
        # daemons, so that nobody waits for a name server longer than for an agent
        threading.Thread(target=_look_up, args=(peer, found), daemon=True).start()
    ends_s = time.monotonic() + LOOK_S
    with _calls() as (context, calls):
        while time.monotonic() < ends_s:
            if not {KeyProbeResult.SILENT, KeyProbeResult.REFUSES} & set(answers.values()):
                break
            with suppress(queue.Empty):
                peer, url = found.get(timeout=POLL_MS / 1000)
                calls += (_Call(context, peer.name, url, key, pair) for key in peer.keys)
            for call in calls:
                if answers[call.name] is not KeyProbeResult.KNOWS:
                    answers[call.name] = call.answer() or answers[call.name]
    return answers


@contextmanager
def _calls() -> Iterator[tuple[zmq.Context[Any], list[_Call]]]:
    calls: list[_Call] = []
    with zmq.Context() as context:
        context.set(zmq.MAX_SOCKETS, 8192)
        try:
            yield context, calls
        finally:
            for call in calls:
                call.close()


def _look_up(peer: KeyProbeTarget, found: queue.SimpleQueue[tuple[KeyProbeTarget, str]]) -> None:
    with suppress(OSError, UnicodeError):
        info = socket.getaddrinfo(peer.host, peer.port, type=socket.SOCK_STREAM)
        host = info[0][4][0]
        found.put(
            (
                peer,
                f"tcp://[{host}]:{peer.port}" if ":" in str(host) else f"tcp://{host}:{peer.port}",
            )
        )
