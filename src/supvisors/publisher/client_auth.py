"""Authentication of event clients on other hosts, by their keys.

Invariants: a connection whose key is not in force any more is cut, and nothing that it sends is
heard; a refused client gets in as soon as its key is there. Encryption runs in a thread that serves
these clients alone.
"""

from __future__ import annotations

from typing import Any, Final

import zmq

from supvisors.bus.zmq.curve import KEY_PROPERTY, CurveSecurity
from supvisors.keys import Keys, KeysError, KeyStore
from supvisors.system.log import Log

#: Stands for the key of whoever was not let in.
REFUSED: Final = ""


class ClientAuth:
    """Lets in the clients whose keys are in the store.

    Made inside the running loop.

    Args:
        state_dir: where the store is.
        keys: as the store holds them.
        local: our own address, for the words of a cure.
    """

    def __init__(self, state_dir: str, keys: Keys, local: str, log: Log) -> None:
        self.context: zmq.Context[Any] = zmq.Context()
        self._log = log
        self._store = KeyStore(state_dir)
        self._keys = keys
        self._in_force = frozenset(keys.clients.values())
        self._security = CurveSecurity(self.context, keys, local, log)

    def arm(self, socket: zmq.Socket[Any]) -> None:
        """Let only the keys of clients connect to a socket that is going to be bound."""
        self._security.event_server(socket)

    def key_of(self, frame: zmq.Frame) -> str | None:
        """Return the key of the client that sent a frame, None when it is not in force."""
        try:
            key = str(frame.get(KEY_PROPERTY))
        except zmq.ZMQError:  # the connection has no such property
            return None
        return key if key in self._in_force else None

    def look(self) -> frozenset[str]:
        """Put the keys in force that are there now.

        Returns:
            The keys of the connections to cut: those that are not in force any more. `REFUSED` is
            among them if new keys came, so that refused clients try again at once.
        """
        try:
            keys = self._store.reload(self._keys)
        except KeysError as error:
            self._log.write(
                "warn", "cannot reload the client keys, keeping the previous keys", [("why", error)]
            )
            return frozenset()
        if keys is None:
            return frozenset()
        before = self._in_force
        self._keys = keys
        self._in_force = frozenset(keys.clients.values())
        self._security.reload(keys)
        gone = before - self._in_force
        came = self._in_force - before
        facts = [("clients", len(keys.clients)), ("removed", len(gone))]
        self._log.write("info", "client keys reloaded", facts)
        return gone | {REFUSED} if came else gone

    def close(self) -> None:
        """Let go of everything; the port is closed before."""
        self._security.close()
        self.context.term()
