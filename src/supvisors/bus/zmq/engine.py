"""The engine for a mesh or a star: the ZeroMQ transport, its keys and its connection guard.

Removing a key takes effect shortly after the next heartbeat. From then on, its holder can neither
send nor receive. Reloading keys does not make the other peers miss a heartbeat.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.recent import RecentCounts
from supvisors.bus.zmq.connection_guard import ConnectionGuard, LocalUserAuthenticator
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.sockets import BusPortInUseError
from supvisors.bus.zmq.transport import NotLoopbackError, ZmqTransport
from supvisors.core.protocol.inputs import RemovalReported
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import LeaseOutput, TableStreamOutput
from supvisors.daemon.connection_inspector import can_identify_peers
from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice, as_hint
from supvisors.keys import Keys, KeysError, KeyStore

_REFUSED: Final = "rejected because of their key"
_DISCONNECTED: Final = "connections cut"
_UNENCRYPTED: Final = Notice(
    "bus_unencrypted",
    "agents communicate without encryption, and this operating system cannot identify the user of "
    "a connection, so any local user can send commands",
    "run 'supvisors keys init' and exchange the public keys",
)
_WITHOUT_KEYS: Final = (
    "agents communicate without keys, which works only on this machine and only for root and the "
    "agent's own user. Hint: to encrypt the connections, run 'supvisors keys init' and exchange "
    "the public keys"
)
#: The delay from a heartbeat to the reload of the keys. The heartbeat has been sent by then, and
#: peers that the reload disconnects can reconnect before the next one.
KEY_RELOAD_DELAY_S: Final = 0.1
#: How long a removed host stays connected, so that it learns of its removal.
FAREWELL_S: Final = 5.0
#: How far the clock that timestamped a roster entry may be behind this host's clock.
CLOCK_SKEW_MAX_NS: Final = 600 * 1_000_000_000


class ZmqEngine:
    """Connects an agent directly to its peers with ZeroMQ, and manages the encryption keys.

    Args:
        context: the ZeroMQ context, which the caller must terminate.
        own, peers: the endpoints of this agent and of the others.
        keys: the current keys and their store. None disables encryption, for loopback only.

    Raises:
        BusPortInUseError: another process listens on `internal_port`.
    """

    server = ""

    def __init__(
        self,
        context: zmq.Context[Any],
        own: Endpoint,
        peers: Sequence[Endpoint],
        keys: tuple[Keys, KeyStore] | None,
        agent: LocalAgent,
        log: Log,
        tick_s: float = 1.0,
    ) -> None:
        self._context = context
        self._own = own
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._key_timer: asyncio.TimerHandle | None = None
        self._recent = RecentCounts()
        self._handle = agent.handle_fact
        self._keys = self._stored_keys = keys[0] if keys else None
        self._store = keys[1] if keys else None
        #: Only this thread uses `_store`, and changes `_stored_keys` and `_unsaved_keys`.
        self._worker = DiskWorker("keys")
        self._peers = dict.fromkeys(peer.name for peer in peers)
        self._removal_timers: dict[str, asyncio.TimerHandle] = {}
        #: by address, why this host cannot connect to it
        self._unlinked: dict[str, Notice] = {}
        #: new peers that are not linked yet because our own port is in use
        self._pending: dict[str, Endpoint] = {}
        #: by address, the change of its key that has failed and is retried, and the error
        self._unsaved_keys: dict[str, tuple[Callable[[], None], KeysError]] = {}
        self._security = CurveSecurity(context, keys[0], own.name, log) if keys else None
        self._authenticator: LocalUserAuthenticator | None = None
        self._checks_users = keys is None and can_identify_peers()
        self._connection_guard = ConnectionGuard(
            own, peers, _users() if self._checks_users else None
        )
        try:
            if peers:
                self._start_authenticator()
            self.bus = ZmqTransport(
                LocalLinkConfig(context, own, self._security, tick_s=tick_s), peers, agent, log
            )
        except Exception:
            self._close_security()
            raise
        if peers:
            self._log_allowed_users()

    def _start_authenticator(self) -> None:
        """Without keys, start checking the local user of every connection."""
        if self._checks_users and self._authenticator is None:
            self._authenticator = LocalUserAuthenticator(self._context, self._connection_guard)

    def _log_allowed_users(self) -> None:
        """Without keys, log which local users may connect."""
        if self._authenticator is not None:
            facts = [("users", ", ".join(map(str, sorted(_users()))))]
            reason = (
                "no keys are configured, so the agent accepts connections only from these local "
                "users"
            )
            self._log.write("info", reason, facts)
        elif self._keys is None:
            self._log.write("warn", str(_UNENCRYPTED))

    def table_stream(self, operation: TableStreamOutput) -> None:
        """Fail, because the assignment table is stored in JetStream only in NATS mode."""
        raise AssertionError("only NATS mode stores the table in a stream")

    def lease(self, operation: LeaseOutput) -> None:
        """Fail, because only NATS mode has a lease. Here the master is elected by voting."""
        raise AssertionError(f"{operation} requires NATS mode")

    def nats_health(self) -> None:
        """Return None, because there are no NATS servers."""

    def poll(self) -> None:
        """Retry pending links, check the connections, and schedule a reload of the keys."""
        for peer in list(self._pending.values()):
            self._link(peer)
        refused = self._security.refused if self._security is not None else 0
        if self._security is not None:
            for name in self._security.pop_removal_reports():
                self._loop.call_soon(self._handle, RemovalReported(name))
        if self._peers:
            self._connection_guard.scan()
        cuts = {
            (owner, _DISCONNECTED): count
            for owner, count in self._connection_guard.disconnect_counts.items()
        }
        self._recent.update({("", _REFUSED): refused, **cuts})
        if self._key_timer is not None:
            self._key_timer.cancel()
        self._key_timer = self._loop.call_later(KEY_RELOAD_DELAY_S, self._reload_keys)

    def _reload_keys(self) -> None:
        """Save pending key changes, and activate the stored keys if they have changed."""
        if self._store is None or self._keys is None or self._security is None:
            return
        for name, key in self._security.pop_rotated_keys().items():
            self._write_key(name, partial(self._store.activate_pending, name, key))
        self._worker.refresh(self._sync_keys)
        if (keys := self._stored_keys) is None or keys is self._keys:
            return
        is_ours = keys.public != self._keys.public
        self._keys = keys
        gone = self._security.reload(keys)
        facts = [("peers", len(keys.peers)), ("removed", len(gone)), ("own_key", keys.public)]
        self._log.write("info", "host keys reloaded", facts)
        if is_ours:
            self.bus.renew()
        elif gone:
            self.bus.rebind_publisher()

    def host_keys(self) -> Keys | None:
        """Return the stored keys, or the last known ones while the disk hangs."""
        self._worker.refresh(self._sync_keys)
        return self._stored_keys

    def _sync_keys(self) -> None:
        for name, (write, _) in list(self._unsaved_keys.items()):
            self._try_write(name, write)
        try:
            if self._store and self._stored_keys:
                self._stored_keys = self._store.reload(self._stored_keys) or self._stored_keys
        except KeysError as error:
            self._log.write(
                "warn", "cannot reload the host keys, keeping the previous keys", [("why", error)]
            )

    def _write_key(self, name: str, write: Callable[[], None]) -> None:
        """Change the stored key of an address. A failure is retried after each heartbeat."""
        self._worker.run(partial(self._try_write, name, write))

    def _try_write(self, name: str, write: Callable[[], None]) -> None:
        has_failed = self._unsaved_keys.pop(name, None) is not None
        try:
            write()
        except KeysError as error:
            self._unsaved_keys[name] = write, error
            if not has_failed:
                facts = [("address", name), ("why", error)]
                self._log.write(
                    "warn", "the stored public key of a host cannot be updated; retrying", facts
                )

    # Roster changes

    def update_roster(self, entries: Sequence[RosterEntry]) -> None:
        """Store the keys of new hosts and connect. Removed hosts are dropped after a delay."""
        others = [entry for entry in entries if entry.name != self._own.name]
        for entry in others:
            self._unlinked.pop(entry.name, None)
            self._pending.pop(entry.name, None)
            self._worker.run(partial(self._unsaved_keys.pop, entry.name, None))
            if (timer := self._removal_timers.pop(entry.name, None)) is not None:
                timer.cancel()
                self.bus.remove(entry.name)
            if entry.removed:
                self._peers.pop(entry.name, None)
                timer = self._loop.call_later(FAREWELL_S, self._remove_peer, entry.name)
                self._removal_timers[entry.name] = timer
            elif entry.key and self._store is not None:
                self._write_key(entry.name, partial(self._update_key, entry, self._store))
        self._reload_keys()
        for entry in others:
            if not entry.removed:
                self._link(Endpoint(entry.name, entry.host, entry.port))

    def _update_key(self, entry: RosterEntry, store: KeyStore) -> None:
        """Store the public key of a host's roster entry, unless the stored key is much newer."""
        if store.stored_ns(entry.name) < entry.stamp + CLOCK_SKEW_MAX_NS:
            store.add(entry.name, entry.key)

    def _link(self, peer: Endpoint) -> None:
        self._peers[peer.name] = None
        self._connection_guard.add(peer)
        self._start_authenticator()
        try:
            self.bus.add(peer)
        except NotLoopbackError:
            self._fail(
                peer.name,
                "it is on another machine, and connections between machines require keys",
                "create keys on every host, and restart the agents",
            )
        except BusPortInUseError as error:
            if peer.name not in self._pending:
                self._pending[peer.name] = peer
                why = f"another process is using port {error.port} (retrying automatically)"
                self._fail(peer.name, why, f"'ss -ltnp sport = :{error.port}' shows it")
        else:
            if self._pending.pop(peer.name, None) is not None:
                del self._unlinked[peer.name]

    def _fail(self, name: str, why: str, hint: str) -> None:
        self._unlinked[name] = Notice(
            "host_not_linked",
            f"{name} was added to the cluster, but this host cannot connect to it, because {why}",
            hint,
            name,
        )
        self._log.write(
            "warn",
            "cannot connect to a newly added host",
            [("address", name), ("why", why), ("hint", hint)],
        )

    def _remove_peer(self, name: str) -> None:
        del self._removal_timers[name]
        self.bus.remove(name)
        self._write_key(name, partial(self._remove_key, name))

    def _remove_key(self, name: str) -> None:
        if self._store is not None and name in self._store.peers():
            self._store.revoke(name)

    # Warnings

    def shared_warnings(self) -> list[Notice]:
        """Return warnings about unbound ports, missing or unsaved keys, and unlinked hosts."""
        known = self._keys.peers if self._keys is not None else self._peers
        lacking = (
            Notice(
                "key_missing",
                f"this host has no key for {name} and cannot connect to it",
                f"run 'supvisors keys show' on that host, then 'supvisors keys add {name} KEY' "
                "here",
                name,
            )
            for name in self._peers
            if name not in known
        )
        unsaved = (
            Notice(
                "key_not_saved",
                f"the new key of {name} could not be saved yet, and the agent keeps retrying: "
                f"{error.file}: {error.problem}",
                as_hint(error.hint),
                name,
            )
            for name, (_, error) in self._unsaved_keys.copy().items()
        )
        return [*self.bus.bind_warnings(), *unsaved, *lacking, *self._unlinked.values()]

    def peer_warnings(self) -> dict[str, Notice]:
        """Return, by address, a warning about each peer whose host name does not resolve."""
        return self.bus.lookup_warnings()

    def notes(self) -> tuple[str, ...]:
        """Return a note if agents communicate without keys."""
        return (_WITHOUT_KEYS,) if self._authenticator is not None else ()

    def warnings(self) -> list[Notice]:
        """Return warnings if local users cannot be identified, or connections were rejected.

        Connections that this agent has closed recently are reported too.
        """
        is_open = self._peers and self._keys is None and self._authenticator is None
        warnings = [_UNENCRYPTED] if is_open else []
        return warnings + [
            Notice(
                "key_rejected",
                f"{count} connections were {_REFUSED}",
                "'supervisorctl tail supvisors' shows the keys and how to fix this",
                owner,
            )
            if what == _REFUSED
            else Notice(
                "user_rejected",
                f"{count} connections from {owner} to the agent's internal ports were closed "
                "because that user is not allowed",
                "if the connections come from another agent, give all agents keys or run them as "
                "the same user",
                owner,
            )
            for owner, what, count in self._recent
        ]

    def close(self) -> None:
        """Release all resources. The last heartbeat is still sent."""
        for timer in (self._key_timer, *self._removal_timers.values()):
            if timer is not None:
                timer.cancel()
        self.bus.close()
        self._close_security()

    def _close_security(self) -> None:
        if self._authenticator is not None:
            self._authenticator.close()
        self._connection_guard.close()
        self._worker.close()
        if self._security is not None:
            self._security.close()


def _users() -> frozenset[int]:
    """Return the IDs of the local users that may connect without a key."""
    return frozenset((0, os.geteuid()))
