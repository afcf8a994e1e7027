"""The engine that needs nothing installed: ZeroMQ as a mesh or a star, with its keys and its gate.

Invariants: a key that was removed acts soon after the next beat: nothing is taken from its holder
any more, and nothing is told to it. Other keys cost no peer a beat.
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
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.gate import Gate, OwnUsers
from supvisors.bus.zmq.peer_link import LocalEnd
from supvisors.bus.zmq.sockets import BusPortInUseError
from supvisors.bus.zmq.transport import NotLoopbackError, ZmqTransport
from supvisors.core.inputs import RemovalReported
from supvisors.core.messages import RosterEntry
from supvisors.core.outputs import LeaseOutput, TableStreamOutput
from supvisors.keys import Keys, KeysError, KeyStore
from supvisors.system.far_ends import knows_users
from supvisors.system.log import Log

_REFUSED: Final = "rejected because of their key"
_CUT: Final = "connections cut"
_IN_THE_CLEAR: Final = (
    "agents communicate without encryption, and this operating system cannot identify the user of "
    "a connection, so any local user can send commands. Hint: run 'supvisors keys init' and "
    "exchange the public keys"
)
_WITHOUT_KEYS: Final = (
    "agents communicate without keys, which works only on this machine and only for root and the "
    "agent's own user. Hint: to encrypt the connections, run 'supvisors keys init' and exchange "
    "the public keys"
)
#: From a beat to the look at the keys: it has left by then, and until the next one those connect
#: again whom other keys disconnect.
AFTER_BEAT_S: Final = 0.1
#: How long a removed address is still answered, so that it learns of its removal.
FAREWELL_S: Final = 5.0
#: How far the clock that stamps an entry may be behind ours.
CLOCKS_APART_NS: Final = 600 * 1_000_000_000


class ZmqEngine:
    """The ZeroMQ links of one agent.

    Args:
        context: the caller ends it.
        own, peers: where this address and the others listen.
        keys: those in force and their store; None to talk in the clear, on loopback only.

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
    ) -> None:
        self._context = context
        self._own = own
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._key_look: asyncio.TimerHandle | None = None
        self._recent = RecentCounts()
        self._take = agent.take
        self._keys = keys[0] if keys else None
        self._store = keys[1] if keys else None
        self._peers = dict.fromkeys(peer.name for peer in peers)
        self._farewells: dict[str, asyncio.TimerHandle] = {}
        #: by address, why it cannot be talked with
        self._unlinked: dict[str, str] = {}
        #: new peers that are not linked yet because our own port is in use
        self._pending: dict[str, Endpoint] = {}
        #: by address, the change of its key that has failed and is retried, and the error
        self._unsaved_keys: dict[str, tuple[Callable[[], None], str]] = {}
        self._security = CurveSecurity(context, keys[0], own.name, log) if keys else None
        self._own_users: OwnUsers | None = None
        self._checks_users = keys is None and knows_users()
        self._gate = Gate(own, peers, _users() if self._checks_users else None)
        try:
            if peers:
                self._guard()
            self.bus = ZmqTransport(LocalEnd(context, own, self._security), peers, agent, log)
        except Exception:
            self._close_security()
            raise
        if peers:
            self._tell_of_users()

    def _guard(self) -> None:
        """Without keys, have the user of every connection checked."""
        if self._checks_users and self._own_users is None:
            self._own_users = OwnUsers(self._context, self._gate)

    def _tell_of_users(self) -> None:
        """Say who may speak where no keys say it."""
        if self._own_users is not None:
            facts = [("users", ", ".join(map(str, sorted(_users()))))]
            reason = (
                "no keys are configured, so the agent accepts connections only from these local "
                "users"
            )
            self._log.write("info", reason, facts)
        elif self._keys is None:
            self._log.write("warn", _IN_THE_CLEAR)

    def table_stream(self, operation: TableStreamOutput) -> None:
        """Fail, because only NATS mode has a stream."""
        raise AssertionError("only NATS mode stores the table in a stream")

    def lease(self, operation: LeaseOutput) -> None:
        """Be asked never: directors that ZeroMQ links elect their master."""
        raise AssertionError(f"{operation} requires NATS mode")

    def nats_health(self) -> None:
        """Return None, because there are no NATS servers."""

    def look(self) -> None:
        """Take note of connections that were refused or cut since, and of other keys."""
        for peer in list(self._pending.values()):
            self._link(peer)
        refused = self._security.refused if self._security is not None else 0
        for name in self._security.take_removal_reports() if self._security is not None else ():
            self._loop.call_soon(self._take, RemovalReported(name))
        if self._peers:
            self._gate.look()
        cuts = {(whose, _CUT): count for whose, count in self._gate.cut_counts.items()}
        self._recent.take({("", _REFUSED): refused, **cuts})
        if self._key_look is not None:
            self._key_look.cancel()
        self._key_look = self._loop.call_later(AFTER_BEAT_S, self._look_at_keys)

    def _look_at_keys(self) -> None:
        """Put the keys in force that are there now."""
        if self._store is None or self._keys is None or self._security is None:
            return
        for name, (write, _) in list(self._unsaved_keys.items()):
            self._write_key(name, write)
        for name, key in self._security.changed_over().items():
            self._write_key(name, partial(self._store.settle, name, key))
        try:
            keys = self._store.reload(self._keys)
        except KeysError as error:
            self._log.write(
                "warn", "cannot reload the host keys, keeping the previous keys", [("why", error)]
            )
            return
        if keys is None:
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

    def _write_key(self, name: str, write: Callable[[], None]) -> None:
        """Change the stored key of an address. A failure is retried after each heartbeat."""
        has_failed = self._unsaved_keys.pop(name, None) is not None
        try:
            write()
        except KeysError as error:
            self._unsaved_keys[name] = write, str(error)
            if not has_failed:
                facts = [("address", name), ("why", error)]
                self._log.write(
                    "warn", "the stored public key of a host cannot be updated; retrying", facts
                )

    # --- addresses that come and go --------------------------------------------------------

    def change(self, entries: Sequence[RosterEntry]) -> None:
        """Take the keys of new addresses and link to them; let removed ones go in a moment."""
        others = [entry for entry in entries if entry.name != self._own.name]
        for entry in others:
            self._unlinked.pop(entry.name, None)
            self._pending.pop(entry.name, None)
            self._unsaved_keys.pop(entry.name, None)
            if (farewell := self._farewells.pop(entry.name, None)) is not None:
                farewell.cancel()
                self.bus.remove(entry.name)
            if entry.removed:
                self._peers.pop(entry.name, None)
                farewell = self._loop.call_later(FAREWELL_S, self._let_go, entry.name)
                self._farewells[entry.name] = farewell
            elif entry.key and self._store is not None:
                self._write_key(entry.name, partial(self._take_key, entry, self._store))
        self._look_at_keys()
        for entry in others:
            if not entry.removed:
                self._link(Endpoint(entry.name, entry.host, entry.port))

    def _take_key(self, entry: RosterEntry, store: KeyStore) -> None:
        """An entry has the key of its day: one that was stored much later has replaced it."""
        if store.stored_ns(entry.name) < entry.stamp + CLOCKS_APART_NS:
            store.add(entry.name, entry.key)

    def _link(self, peer: Endpoint) -> None:
        self._peers[peer.name] = None
        self._gate.add(peer)
        self._guard()
        try:
            self.bus.add(peer)
        except NotLoopbackError:
            self._fail(
                peer.name,
                "it is on another machine, and connections between machines require keys. Hint: "
                "create keys on every host, and restart the agents",
            )
        except BusPortInUseError as error:
            if peer.name not in self._pending:
                self._pending[peer.name] = peer
                why = f"another process is using port {error.port} (retrying automatically)"
                self._fail(peer.name, f"{why}; 'ss -ltnp sport = :{error.port}' shows it")
        else:
            if self._pending.pop(peer.name, None) is not None:
                del self._unlinked[peer.name]

    def _fail(self, name: str, why: str) -> None:
        self._unlinked[name] = (
            f"{name} was added to the cluster, but this host cannot connect to it, because {why}"
        )
        self._log.write(
            "warn", "cannot connect to a newly added host", [("address", name), ("why", why)]
        )

    def _let_go(self, name: str) -> None:
        del self._farewells[name]
        self.bus.remove(name)
        self._write_key(name, partial(self._remove_key, name))

    def _remove_key(self, name: str) -> None:
        if self._store is not None and name in self._store.peers():
            self._store.revoke(name)

    # --- for operators ---------------------------------------------------------------------

    def troubles(self) -> list[str]:
        """Return whose key is not known here, and what to do."""
        known = self._keys.peers if self._keys is not None else self._peers
        lacking = (
            f"this host has no key for {name} and cannot connect to it. Hint: run 'supvisors keys "
            f"show' on that host, then 'supvisors keys add {name} KEY' here"
            for name in self._peers
            if name not in known
        )
        unsaved = (
            f"the new key of {name} could not be saved yet, and the agent keeps retrying: {error}"
            for name, (_, error) in self._unsaved_keys.items()
        )
        return [*self.bus.bind_warnings(), *unsaved, *lacking, *self._unlinked.values()]

    def peer_warnings(self) -> dict[str, str]:
        """Return, by address, a warning about each peer whose host name does not resolve."""
        return self.bus.lookup_warnings()

    def notes(self) -> tuple[str, ...]:
        """Return that agents talk without keys, if they do."""
        return (_WITHOUT_KEYS,) if self._own_users is not None else ()

    def warnings(self) -> list[str]:
        """Return the connections that were refused or cut lately."""
        is_open = self._peers and self._keys is None and self._own_users is None
        return [_IN_THE_CLEAR] * bool(is_open) + [
            f"{count} connections were {_REFUSED}: 'supervisorctl tail supvisors' shows the keys "
            "and how to fix this"
            if what == _REFUSED
            else f"{count} connections from {whose} to the agent's internal ports were closed "
            "because that user is not allowed. Hint: if the connections come from another agent, "
            "give all agents keys or run them as the same user"
            for whose, what, count in self._recent
        ]

    def close(self) -> None:
        """Let go of everything; the last beat still leaves."""
        for timer in (self._key_look, *self._farewells.values()):
            if timer is not None:
                timer.cancel()
        self.bus.close()
        self._close_security()

    def _close_security(self) -> None:
        if self._own_users is not None:
            self._own_users.close()
        self._gate.close()
        if self._security is not None:
            self._security.close()


def _users() -> frozenset[int]:
    """Return the users that may speak for an agent of this machine without a key."""
    return frozenset((0, os.geteuid()))
