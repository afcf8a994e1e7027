"""CURVE for the bus: admits connections by their keys, and names the sender of a message.

Invariants:
  - a key that is not in force gets no connection and gives no message. An admitted key is checked
    again with every message;
  - a socket that was armed never speaks in the clear, whatever keys are missing;
  - the key of an event client opens no socket of the bus, and the other way round;
  - a refusal is logged with the key and the cure, and refusals cannot fill the log;
  - while a peer changes its key, it is let in with either, and called with one and the other in
    turn. That it was reached with the new one says that the old one is not needed any more.

Without a handler libzmq would accept any key, so the sockets also insist on one
(`ZAP_ENFORCE_DOMAIN`). libzmq never tries again after it was told that it is refused, or after it
met a socket that talks in the clear; so a socket that connects is watched and connected anew,
and a key that is added later is enough. The watch rests while a connection stands, since its
descriptors would be two fifths of all; the socket's owner calls `revive` when it is in doubt.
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
from supvisors.bus.zmq.monitor import HandshakeMonitor, read_always
from supvisors.keys import Keys
from supvisors.system.log import Log

#: Where libzmq asks (RFC 27).
ZAP_ENDPOINT: Final = "inproc://zeromq.zap.01"
ZAP_VERSION: Final = b"1.0"
BUS_DOMAIN: Final = b"bus"
EVENTS_DOMAIN: Final = b"events"
#: Property of a connection beside its User-Id: the key that it was opened with.
KEY_PROPERTY: Final = "X-Key"
#: What a key that is not in the store is answered. After a 400 ZeroMQ tells the client and never
#: tries again, which agents do by themselves. After a 300 it says nothing, and tries again when the
#: handshake takes too long: so any event client gets in as soon as its key is here.
REFUSALS: Final = {BUS_DOMAIN: b"400", EVENTS_DOMAIN: b"300"}
#: A handshake takes four ways; with 200 ms and a lost packet on each this is enough.
HANDSHAKE_MS: Final = 5000
#: From a refusal to the next try.
RETRY_S: Final = 2.0
#: From a handshake that failed to a try with the other key of a peer that changes it.
TURN_S: Final = 0.1
#: So long after a change of our own key peers may still call with the one before.
CHANGE_S: Final = 10.0
#: How often a socket is connected anew at once; see `_connect_anew`.
ANEW_MAX: Final = 3

Socket = zmq.Socket[Any]


@dataclass(slots=True)
class _Watched:
    """A socket that was armed.

    Attributes:
        monitor: tells of its handshakes.
        peer: the peer that it connects to, '' for a socket that is bound.
        anew: has its owner take another socket instead; None where the owner does not.
        key: the one of the peer.
        failures: handshakes in a row that failed, None before the first handshake.
        retry: the next try, while one is to come.
    """

    socket: Socket
    monitor: HandshakeMonitor
    peer: str
    anew: Callable[[], None] | None = None
    key: str = ""
    failures: int | None = None
    retry: asyncio.TimerHandle | None = None


class CurveSecurity:
    """The keys in force for the sockets of one ZeroMQ context.

    Made inside the running loop. To be closed after the sockets that it armed and before the
    context is ended.

    Args:
        context: the context of all sockets that are armed.
        keys: as the store holds them.
        local: our own address, for the words of a cure.
    """

    def __init__(self, context: zmq.Context[Any], keys: Keys, local: str, log: Log) -> None:
        self._local = local
        self._loop = asyncio.get_running_loop()
        self._handshake_log = HandshakeLog(log, self._loop.time)
        #: by the identity of their sockets; those that are closed stay for a time
        self._watched: dict[int, _Watched] = {}
        self._prune_at = 0
        self._turned: set[str] = set()
        self._changed_over: dict[str, str] = {}
        self._changed_s = -CHANGE_S
        self._removed_by: set[str] = set()
        self._set_keys(keys)
        self._zap = context.socket(zmq.REP)
        self._zap.setsockopt(zmq.LINGER, 0)
        self._zap.bind(ZAP_ENDPOINT)
        read_always(self._zap, self._answer)

    @property
    def refused(self) -> int:
        """How many connections were refused for their key."""
        return self._handshake_log.refused

    # --- what the mesh uses ----------------------------------------------------------------

    def server(self, socket: Socket) -> None:
        """Let only the keys of peers connect to a socket that is going to be bound."""
        self._arm(socket, BUS_DOMAIN)
        self._watch(socket, "")

    def event_server(self, socket: Socket) -> None:
        """Let only the keys of event clients connect; its handshakes are its owner's to watch."""
        self._arm(socket, EVENTS_DOMAIN)

    def client(self, socket: Socket, peer: str, anew: Callable[[], None] | None = None) -> None:
        """Let a socket that is going to be connected, once, talk to one peer alone.

        Without a key of that peer it talks to nobody, until the key comes.

        Args:
            anew: takes another socket instead, which it has armed here. Without it a peer that
                changes its key is called with the old one alone.
        """
        socket.curve_publickey = self._keys.public.encode("ascii")
        socket.curve_secretkey = self._keys.secret.encode("ascii")
        socket.setsockopt(zmq.HANDSHAKE_IVL, HANDSHAKE_MS)
        self._watch(socket, peer, anew, self._set_server_key(socket, peer))

    def revive(self, socket: Socket) -> None:
        """Have a client socket replaced by its owner, if its connection has ended unseen."""
        watched = self._watched[id(socket)]
        if watched.anew is not None and watched.monitor.has_missed_an_end:
            watched.anew()

    def sender(self, frame: zmq.Frame) -> str | None:
        """Return which peer sent a frame, None when its key is not in force any more.

        Args:
            frame: as a socket that `server` armed received it, with `copy=False`.
        """
        try:
            name = frame.get("User-Id")
            key = frame.get(KEY_PROPERTY)
        except zmq.ZMQError:  # the connection has no such property
            return None
        return str(name) if self._resolver[BUS_DOMAIN].get(str(key)) == name else None

    # --- what the agent uses ---------------------------------------------------------------

    def reload(self, keys: Keys) -> frozenset[str]:
        """Put other keys in force; return the peers whose key is gone or another one.

        No message of these peers is taken any more. Sockets to a peer with a new, removed or
        changed key are connected anew. These peers still hear a bound socket until the caller binds
        it anew. Another own pair is that of the sockets that are armed from now on.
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
                continue  # it has changed over to it before
            if watched.anew is not None:
                watched.anew()
            else:
                watched.key = self._set_server_key(watched.socket, watched.peer)
                self._connect_anew(watched)
        self._handshake_log.forget()
        return frozenset(changed & set(before))

    def changed_over(self) -> dict[str, str]:
        """Return which peers were found, since the last call, to use the key they change to."""
        found = self._changed_over
        self._changed_over = {}
        return found

    def take_removal_reports(self) -> list[str]:
        """Return the peers that have rejected this host as removed since the last call."""
        peers = sorted(self._removed_by)
        self._removed_by.clear()
        return peers

    def close(self) -> None:
        """Let go of everything but the sockets that were armed, which are their owner's."""
        for watched in self._watched.values():
            watched.monitor.close()
            if watched.retry is not None:
                watched.retry.cancel()
        self._loop.remove_reader(self._zap.FD)
        self._zap.close()

    def _arm(self, socket: Socket, domain: bytes) -> None:
        socket.curve_server = 1
        socket.curve_secretkey = self._keys.secret.encode("ascii")
        socket.setsockopt(zmq.ZAP_DOMAIN, domain)
        socket.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
        socket.setsockopt(zmq.HANDSHAKE_IVL, HANDSHAKE_MS)

    # --- the keys --------------------------------------------------------------------------

    def _set_keys(self, keys: Keys) -> None:
        self._keys = keys
        self._resolver = {
            BUS_DOMAIN: {**_by_key(keys.coming), **_by_key(keys.peers)},
            EVENTS_DOMAIN: _by_key(keys.clients),
        }
        self._turned &= keys.coming.keys()

    def _set_server_key(self, socket: Socket, peer: str) -> str:
        """Let a socket talk to the holder of a key of this peer; return that key."""
        key = (self._keys.coming if peer in self._turned else self._keys.peers).get(peer)
        if key is None:
            # A key whose secret nobody has: the socket stays armed, and meets only refusals.
            key = zmq.curve_keypair()[0].decode("ascii")
            self._handshake_log.tell(HandshakeFailure.NO_KEY, peer, self._cures(peer))
        socket.curve_serverkey = key.encode("ascii")
        return key

    def _cures(self, peer: str) -> dict[str, str]:
        """Return the values that a cure may name."""
        return {"peer": peer or "ADDRESS", "local": self._local, "own_key": self._keys.public}

    # --- libzmq asks -----------------------------------------------------------------------

    def _answer(self) -> None:
        frames = self._zap.recv_multipart(zmq.NOBLOCK)
        self._zap.send_multipart([ZAP_VERSION, frames[1], *self._judge(frames)])

    def _judge(self, frames: list[bytes]) -> list[bytes]:
        """Return status, its text, User-Id and properties of a connection that is asked for."""
        domain = frames[2]
        ip = frames[3].decode("ascii", "replace")
        mechanism = frames[5]
        if mechanism != b"CURVE" or len(frames[6]) != 32:
            return [b"400", b"no key", b"", b""]
        key = z85.encode(frames[6]).decode("ascii")
        name = self._resolver.get(domain, {}).get(key)
        if name is None and domain == BUS_DOMAIN and key in self._keys.removed:
            self._handshake_log.refuse_removed(key, ip)
            return [b"%d" % REMOVED_STATUS, b"removed", b"", b""]
        if name is None:
            self._handshake_log.refuse(
                domain.decode("ascii", "replace"), key, ip, self._name_of(key)
            )
            return [REFUSALS.get(domain, b"400"), b"unknown key", b"", b""]
        return [b"200", b"", name.encode(), _property(KEY_PROPERTY, key)]

    def _name_of(self, key: str) -> str:
        """Return whose key it is in any domain, '' when it is nobody's."""
        if key == self._keys.public:
            return self._local
        return next((names[key] for names in self._resolver.values() if key in names), "")

    # --- handshakes that fail --------------------------------------------------------------

    def _watch(
        self, socket: Socket, peer: str, anew: Callable[[], None] | None = None, key: str = ""
    ) -> None:
        if len(self._watched) >= self._prune_at:
            for each in list(self._watched.values()):
                if each.socket.closed and not each.monitor.listens:
                    del self._watched[id(each.socket)]
            self._prune_at = 2 * len(self._watched)
        monitor = HandshakeMonitor(socket, lambda event, value: self._hear(watched, event, value))
        watched = _Watched(socket, monitor, peer, anew, key)
        monitor.listen()
        self._watched[id(socket)] = watched

    def _listen_as_needed(self, watched: _Watched) -> None:
        """Let a monitor rest after a good handshake, unless the peer is about to change its key."""
        if watched.anew is None:
            return
        if watched.peer not in self._keys.coming:
            if watched.failures == 0:
                watched.monitor.rest()
        elif watched.monitor.has_missed_an_end:
            watched.anew()
        else:
            with contextlib.suppress(zmq.ZMQError):  # without descriptors `revive` does it later
                watched.monitor.listen()

    def _hear(self, watched: _Watched, event: int, value: int) -> None:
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
        # a socket whose owner takes others has had no other key, so it is this one that opened
        if watched.anew is not None and watched.key == self._keys.coming.get(watched.peer):
            self._changed_over[watched.peer] = watched.key

    def _failed(self, watched: _Watched, event: int, value: int) -> None:
        changes = watched.anew is not None and watched.peer in self._keys.coming
        if changes and event != zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            if watched.retry is None:
                watched.retry = self._loop.call_later(TURN_S, self._turn, watched)
            return
        failure = failure_of(event, value, bool(watched.peer), watched.failures or 0)
        if failure is HandshakeFailure.REMOVED:
            self._removed_by.add(watched.peer)
        is_late = failure in (HandshakeFailure.OTHER_KEY_OF_OURS, HandshakeFailure.LEFT)
        if is_late and self._loop.time() < self._changed_s + CHANGE_S:
            return
        if failure is not None and not (watched.peer and watched.peer not in self._keys.peers):
            self._handshake_log.tell(failure, watched.peer, self._cures(watched.peer))
        for_ever = event in (zmq.EVENT_HANDSHAKE_FAILED_AUTH, zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL)
        if watched.peer and for_ever and watched.retry is None:
            watched.retry = self._loop.call_later(RETRY_S, self._connect_anew, watched)

    def _turn(self, watched: _Watched) -> None:
        """Call a peer that changes its key with the other one."""
        watched.retry = None
        if watched.anew is not None and not watched.socket.closed:
            self._turned ^= {watched.peer} & self._keys.coming.keys()
            watched.anew()

    def _connect_anew(self, watched: _Watched) -> None:
        if watched.retry is not None:
            watched.retry.cancel()
            watched.retry = None
        socket = watched.socket
        if socket.closed:
            return
        last = socket.getsockopt(zmq.LAST_ENDPOINT)
        assert isinstance(last, bytes)
        endpoint = last.rstrip(b"\0").decode()
        if not endpoint:  # armed, and not connected yet
            return
        for _ in range(ANEW_MAX):
            with contextlib.suppress(zmq.ZMQError):  # libzmq may have given it up itself
                socket.disconnect(endpoint)
            socket.connect(endpoint)
            # This makes its descriptor tell of the first message. One that is here already, in
            # no time, would never be told of, and nor would those that follow.
            if not int(socket.get(zmq.EVENTS)) & zmq.POLLIN:
                return


def _by_key(keys: Mapping[str, str]) -> dict[str, str]:
    return {key: name for name, key in keys.items()}


def _property(name: str, value: str) -> bytes:
    """Return a property as ZMTP has it (RFC 23)."""
    data = value.encode("ascii")
    return bytes([len(name)]) + name.encode("ascii") + struct.pack("!I", len(data)) + data
