"""Authenticates event clients on other hosts by their public keys.

When a key is removed, its connections are closed and their messages are ignored. A rejected client
can connect as soon as its key is added. Encryption runs in a ZeroMQ thread that serves only these
clients.
"""

from __future__ import annotations

from typing import Any, Final

import zmq

from supvisors.bus.zmq.curve import KEY_PROPERTY, CurveSecurity
from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.log import Log
from supvisors.keys import Keys, KeysError, KeyStore

#: Placeholder for the key of a connection that has not authenticated.
REFUSED: Final = ""


class ClientAuth:
    """Admits the clients whose keys are in the key store. Requires a running event loop.

    Args:
        state_dir: the directory of the key store.
        keys: the current contents of the key store.
        local: this host's address, for hints in log messages.
    """

    def __init__(self, state_dir: str, keys: Keys, local: str, log: Log) -> None:
        self.context: zmq.Context[Any] = zmq.Context()
        self._log = log
        self._store = KeyStore(state_dir)
        self._keys = self._stored_keys = keys
        self._worker = DiskWorker("client keys")
        self._authorised_keys = frozenset(keys.clients.values())
        self._security = CurveSecurity(self.context, keys, local, log)

    def secure_socket(self, socket: zmq.Socket[Any]) -> None:
        """Require an authorised client key on a socket. Call this before binding the socket."""
        self._security.event_server(socket)

    def key_of(self, frame: zmq.Frame) -> str | None:
        """Return the key of the client that sent a frame, or None if it is not authorised."""
        try:
            key = str(frame.get(KEY_PROPERTY))
        except zmq.ZMQError:  # the connection has no such property
            return None
        return key if key in self._authorised_keys else None

    def reload_keys(self) -> frozenset[str]:
        """Reload the key store if it has changed.

        Returns:
            The keys that were removed, whose connections must be closed. If keys were added, the
            result also contains `REFUSED`, so that rejected clients reconnect immediately.
        """
        self._worker.refresh(self._read_keys)
        if (keys := self._stored_keys) is self._keys:
            return frozenset()
        before = self._authorised_keys
        self._keys = keys
        self._authorised_keys = frozenset(keys.clients.values())
        self._security.reload(keys)
        gone = before - self._authorised_keys
        added = self._authorised_keys - before
        facts = [("clients", len(keys.clients)), ("removed", len(gone))]
        self._log.write("info", "client keys reloaded", facts)
        return gone | {REFUSED} if added else gone

    def _read_keys(self) -> None:
        try:
            self._stored_keys = self._store.reload(self._stored_keys) or self._stored_keys
        except KeysError as error:
            self._log.write(
                "warn", "cannot reload the client keys, keeping the previous keys", [("why", error)]
            )

    def close(self) -> None:
        """Release the ZeroMQ context. The port must be closed first."""
        self._worker.close()
        self._security.close()
        self.context.term()
