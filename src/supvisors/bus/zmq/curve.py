"""CURVE security for the bus: authenticates connections by key, and identifies senders.

- Only an authorised key can connect. The key is checked again for every message.
- A secured socket never communicates without encryption, even if keys are missing.
- The key of an event client gives no access to the bus, nor a host's key to the event port.
- Each rejection is logged with the key and a hint, at a limited rate.
- While a peer rotates its key, both keys are accepted, and outgoing connections try them
  alternately. A successful connection with the new key shows that the old one is obsolete.

Without a ZAP handler libzmq would accept any key, so the sockets require one
(`ZAP_ENFORCE_DOMAIN`).

libzmq never reconnects after a rejection, or after reaching an unencrypted socket. Connecting
sockets are therefore monitored and reconnected here, so that a key can be added at any time. The
monitor is paused while a connection is established, because monitors would use two fifths of all
file descriptors. The socket's owner calls `revive` if the connection seems to be lost.
"""

from __future__ import annotations

import asyncio
import contextlib
import struct
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

import zmq
from zmq.utils import z85

from supvisors.bus.zmq.handshakes import REMOVED_STATUS, HandshakeFailure, HandshakeLog, failure_of
from supvisors.bus.zmq.monitor import HandshakeMonitor
from supvisors.bus.zmq.sockets import SocketReader
from supvisors.daemon.log import Log
from supvisors.keys import Keys

#: The endpoint to which libzmq sends authentication requests (ZAP, RFC 27).
ZAP_ENDPOINT: Final = "inproc://zeromq.zap.01"
ZAP_VERSION: Final = b"1.0"
BUS_DOMAIN: Final = b"bus"
EVENTS_DOMAIN: Final = b"events"
#: The connection property, in addition to User-Id, that holds the peer's public key.
KEY_PROPERTY: Final = "X-Key"
#: The ZAP status for an unknown key. After 400, libzmq notifies the client and never retries, so
#: agents retry by themselves. After 300, the client is not notified, and retries when the handshake
#: times out. Any event client therefore connects as soon as its key has been added.
REJECTION_STATUS: Final = {BUS_DOMAIN: b"400", EVENTS_DOMAIN: b"300"}
#: Enough for the four messages of a handshake, with 200 ms of latency and one lost packet each.
HANDSHAKE_MS: Final = 5000
#: The delay between a rejection and the next attempt.
RETRY_S: Final = 2.0
#: The delay between a failed handshake and an attempt with the other key of a rotating peer.
ALTERNATE_KEY_S: Final = 0.1
#: For this long after this host's key has changed, peers that use the old key are not logged.
KEY_CHANGE_GRACE_S: Final = 10.0
#: The limit of immediate attempts in `CurveSecurity._reconnect`.
RECONNECTS_MAX: Final = 3

Socket = zmq.Socket[Any]


@dataclass(slots=True)
class _Watched:
    """A secured socket, and the state of its handshakes.

    Attributes:
        monitor: reports its handshakes.
        peer: the peer that it connects to, or '' for a listening socket.
        replace_socket: makes its owner replace it, or None if the owner cannot.
        key: the peer's public key that the socket uses.
        failures: the number of consecutive failed handshakes, or None before the first handshake.
        retry: the timer of the next attempt, if one is scheduled.
    """

    socket: Socket
    monitor: HandshakeMonitor
    peer: str
    replace_socket: Callable[[], None] | None = None
    key: str = ""
    failures: int | None = None
    retry: asyncio.TimerHandle | None = None


class CurveSecurity:
    """Applies the current keys to the sockets of one ZeroMQ context.

    Requires a running event loop. Close it after the sockets that it has secured, and before
    terminating the context.

    Args:
        context: the context of all secured sockets.
        keys: the keys from the key store.
        local: this host's address, which is used in hints.
    """

    def __init__(self, context: zmq.Context[Any], keys: Keys, local: str, log: Log) -> None:
        self._local = local
        self._loop = asyncio.get_running_loop()
        self._handshake_log = HandshakeLog(log, self._loop.time)
        #: by `id` of the socket; closed sockets are removed lazily
        self._watched: dict[int, _Watched] = {}
        self._prune_at = 0
        self._using_pending_key: set[str] = set()
        self._rotated_keys: dict[str, str] = {}
        self._changed_s = -KEY_CHANGE_GRACE_S
        self._removed_by: set[str] = set()
        self._set_keys(keys)
        zap = context.socket(zmq.REP)
        zap.setsockopt(zmq.LINGER, 0)
        zap.bind(ZAP_ENDPOINT)
        self._zap = SocketReader(zap, self._respond)

    @property
    def refused(self) -> int:
        """How many connections were rejected because of their key."""
        return self._handshake_log.refused

    # Methods for the transport

    def server(self, socket: Socket) -> None:
        """Secure a socket before it is bound, so that only peers can connect."""
        self._secure_server(socket, BUS_DOMAIN)
        self._watch(socket, "")

    def event_server(self, socket: Socket) -> None:
        """Secure a socket so that only event clients can connect. Its owner must monitor it."""
        self._secure_server(socket, EVENTS_DOMAIN)

    def client(
        self, socket: Socket, peer: str, replace_socket: Callable[[], None] | None = None
    ) -> None:
        """Secure a socket before its only `connect`, so that it can reach only `peer`.

        If the peer's key is missing, the handshakes fail until the key is added.

        Args:
            replace_socket: makes the owner replace the socket, and secure the new one here. Without
                it, only the old key of a rotating peer is tried.
        """
        socket.curve_publickey = self._keys.public.encode("ascii")
        socket.curve_secretkey = self._keys.secret.encode("ascii")
        socket.setsockopt(zmq.HANDSHAKE_IVL, HANDSHAKE_MS)
        self._watch(socket, peer, replace_socket, self._set_server_key(socket, peer))

    def revive(self, socket: Socket) -> None:
        """Have a socket recreated if its connection ended while its handshake monitor was paused.

        libzmq may have stopped reconnecting such a socket.
        """
        watched = self._watched[id(socket)]
        if watched.replace_socket is not None and watched.monitor.has_missed_disconnect:
            watched.replace_socket()

    def sender(self, frame: zmq.Frame) -> str | None:
        """Return the peer that sent a frame, or None if its key is no longer authorised.

        Args:
            frame: received with `copy=False` on a socket that `server` has secured.
        """
        try:
            name = frame.get("User-Id")
            key = frame.get(KEY_PROPERTY)
        except zmq.ZMQError:  # the connection has no such property
            return None
        return str(name) if self._names_by_key[BUS_DOMAIN].get(str(key)) == name else None

    # Methods for the engine

    def reload(self, keys: Keys) -> frozenset[str]:
        """Activate new keys, and return the peers whose key was removed or changed.

        Messages with the old keys are rejected from now on, but their holders still receive
        broadcasts until the caller rebinds the socket. Sockets to a peer with a new, removed or
        changed key are reconnected. A new key pair of this host applies only to new sockets.
        """
        before = self._keys.peers
        if keys.public != self._keys.public:
            self._changed_s = self._loop.time()
        self._set_keys(keys)
        changed = {
            name for name in {*before, *keys.peers} if before.get(name) != keys.peers.get(name)
        }
        for watched in list(self._watched.values()):
            if watched.socket.closed:
                continue
            self._listen_as_needed(watched)
            if watched.peer not in changed or watched.socket.closed:
                continue
            if watched.key == keys.peers.get(watched.peer):
                continue  # the socket already uses the new key
            if watched.replace_socket is not None:
                watched.replace_socket()
            else:
                watched.key = self._set_server_key(watched.socket, watched.peer)
                self._reconnect(watched)
        self._handshake_log.forget()
        return frozenset(changed & set(before))

    def pop_rotated_keys(self) -> dict[str, str]:
        """Return, by peer, the new keys that have been used successfully since the last call."""
        found = self._rotated_keys
        self._rotated_keys = {}
        return found

    def pop_removal_reports(self) -> list[str]:
        """Return and clear the peers that rejected this host as no longer part of the cluster."""
        peers = sorted(self._removed_by)
        self._removed_by.clear()
        return peers

    def close(self) -> None:
        """Release all resources except the secured sockets, which their owners close."""
        for watched in self._watched.values():
            watched.monitor.close()
            if watched.retry is not None:
                watched.retry.cancel()
        self._zap.close()

    def _secure_server(self, socket: Socket, domain: bytes) -> None:
        socket.curve_server = 1
        socket.curve_secretkey = self._keys.secret.encode("ascii")
        socket.setsockopt(zmq.ZAP_DOMAIN, domain)
        socket.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
        socket.setsockopt(zmq.HANDSHAKE_IVL, HANDSHAKE_MS)

    # Keys

    def _set_keys(self, keys: Keys) -> None:
        self._keys = keys
        self._names_by_key = {
            BUS_DOMAIN: {**_by_key(keys.pending), **_by_key(keys.peers)},
            EVENTS_DOMAIN: _by_key(keys.clients),
        }
        self._using_pending_key &= keys.pending.keys()

    def _set_server_key(self, socket: Socket, peer: str) -> str:
        """Set the peer's public key as the socket's server key, and return that key."""
        key = (self._keys.pending if peer in self._using_pending_key else self._keys.peers).get(
            peer
        )
        if key is None:
            # With a throwaway key, the socket stays secured and every handshake fails.
            key = zmq.curve_keypair()[0].decode("ascii")
            self._handshake_log.log_failure(HandshakeFailure.NO_KEY, peer, self._hint_values(peer))
        socket.curve_serverkey = key.encode("ascii")
        return key

    def _hint_values(self, peer: str) -> dict[str, str]:
        """Return the values for the placeholders in a hint."""
        return {"peer": peer or "ADDRESS", "local": self._local, "own_key": self._keys.public}

    # The ZAP handler

    def _respond(self, request: list[zmq.Frame]) -> None:
        frames = [frame.bytes for frame in request]
        self._zap.socket.send_multipart([ZAP_VERSION, frames[1], *self._authenticate(frames)])

    def _authenticate(self, frames: list[bytes]) -> list[bytes]:
        """Return the status code, status text, User-Id and properties for a ZAP request."""
        domain = frames[2]
        ip = frames[3].decode("ascii", "replace")
        mechanism = frames[5]
        if mechanism != b"CURVE" or len(frames[6]) != 32:
            return [b"400", b"no key", b"", b""]
        key = z85.encode(frames[6]).decode("ascii")
        name = self._names_by_key.get(domain, {}).get(key)
        if name is None and domain == BUS_DOMAIN and key in self._keys.removed:
            self._handshake_log.refuse_removed(key, ip)
            return [b"%d" % REMOVED_STATUS, b"removed", b"", b""]
        if name is None:
            self._handshake_log.refuse(
                domain.decode("ascii", "replace"), key, ip, self._name_of(key)
            )
            return [REJECTION_STATUS.get(domain, b"400"), b"unknown key", b"", b""]
        return [b"200", b"", name.encode(), _property(KEY_PROPERTY, key)]

    def _name_of(self, key: str) -> str:
        """Return the name of the host or client that has this key, or '' if it is unknown."""
        if key == self._keys.public:
            return self._local
        return next((names[key] for names in self._names_by_key.values() if key in names), "")

    # Failed handshakes

    def _watch(
        self,
        socket: Socket,
        peer: str,
        replace_socket: Callable[[], None] | None = None,
        key: str = "",
    ) -> None:
        if len(self._watched) >= self._prune_at:
            for each in list(self._watched.values()):
                if each.socket.closed and not each.monitor.listens:
                    del self._watched[id(each.socket)]
            self._prune_at = 2 * len(self._watched)
        monitor = HandshakeMonitor(
            socket, lambda event, value: self._handle_handshake(watched, event, value)
        )
        watched = _Watched(socket, monitor, peer, replace_socket, key)
        monitor.listen()
        self._watched[id(socket)] = watched

    def _listen_as_needed(self, watched: _Watched) -> None:
        """Pause a monitor after a successful handshake, unless the peer is rotating its key."""
        if watched.replace_socket is None:
            return
        if watched.peer not in self._keys.pending:
            if watched.failures == 0:
                watched.monitor.pause()
        elif watched.monitor.has_missed_disconnect:
            watched.replace_socket()
        else:
            with contextlib.suppress(zmq.ZMQError):  # without descriptors `revive` does it later
                watched.monitor.listen()

    def _handle_handshake(self, watched: _Watched, event: int, value: int) -> None:
        if event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
            self._succeeded(watched)
            self._listen_as_needed(watched)
        else:
            watched.failures = (watched.failures or 0) + 1
            self._failed(watched, event, value)

    def _succeeded(self, watched: _Watched) -> None:
        watched.failures = 0
        if watched.retry is not None:
            watched.retry.cancel()
            watched.retry = None
        # A replaceable socket never changes its key, so this key is the one that succeeded.
        if watched.replace_socket is not None and watched.key == self._keys.pending.get(
            watched.peer
        ):
            self._rotated_keys[watched.peer] = watched.key

    def _failed(self, watched: _Watched, event: int, value: int) -> None:
        changes = watched.replace_socket is not None and watched.peer in self._keys.pending
        if changes and event != zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            if watched.retry is None:
                watched.retry = self._loop.call_later(ALTERNATE_KEY_S, self._try_other_key, watched)
            return
        failure = failure_of(event, value, bool(watched.peer), watched.failures or 0)
        if failure is HandshakeFailure.REMOVED:
            self._removed_by.add(watched.peer)
        is_late = failure in (HandshakeFailure.OTHER_KEY_OF_OURS, HandshakeFailure.INCOMING_ABORTED)
        if is_late and self._loop.time() < self._changed_s + KEY_CHANGE_GRACE_S:
            return
        if failure is not None and not (watched.peer and watched.peer not in self._keys.peers):
            self._handshake_log.log_failure(failure, watched.peer, self._hint_values(watched.peer))
        is_permanent = event in (
            zmq.EVENT_HANDSHAKE_FAILED_AUTH,
            zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL,
        )
        if watched.peer and is_permanent and watched.retry is None:
            watched.retry = self._loop.call_later(RETRY_S, self._reconnect, watched)

    def _try_other_key(self, watched: _Watched) -> None:
        """Reconnect to a peer that is rotating its key, using the other of its two keys."""
        watched.retry = None
        if watched.replace_socket is not None and not watched.socket.closed:
            self._using_pending_key ^= {watched.peer} & self._keys.pending.keys()
            watched.replace_socket()

    def _reconnect(self, watched: _Watched) -> None:
        if watched.retry is not None:
            watched.retry.cancel()
            watched.retry = None
        socket = watched.socket
        if socket.closed:
            return
        last = socket.getsockopt(zmq.LAST_ENDPOINT)
        assert isinstance(last, bytes)
        endpoint = last.rstrip(b"\0").decode()
        if not endpoint:  # secured, but not connected yet
            return
        for _ in range(RECONNECTS_MAX):
            with contextlib.suppress(zmq.ZMQError):  # libzmq may have disconnected already
                socket.disconnect(endpoint)
            socket.connect(endpoint)
            # Reading EVENTS re-arms the edge-triggered descriptor. If a message has already
            # arrived, neither it nor any later one would be signalled, so connect again.
            if not int(socket.get(zmq.EVENTS)) & zmq.POLLIN:
                return


def _by_key(keys: Mapping[str, str]) -> dict[str, str]:
    return {key: name for name, key in keys.items()}


def _property(name: str, value: str) -> bytes:
    """Encode a connection property in the ZMTP format (RFC 23)."""
    data = value.encode("ascii")
    return bytes([len(name)]) + name.encode("ascii") + struct.pack("!I", len(data)) + data
