"""The other hosts, as this one reaches them: the bus, its keys, the witnesses.

Must not touch: what is said, and what becomes of it.
Invariants: a key that was removed acts soon after the next beat: nothing is taken from its holder
any more, and nothing is told to it. Other keys cost no peer a beat.
Tests: tests/live/test_cluster.py, tests/live/test_netns.py.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Sequence
from typing import Any, Final

import zmq

from supvisors.agent.witness_monitor import WitnessMonitor
from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.gate import Gate, OwnUsers
from supvisors.bus.zmq.peer_link import LocalEnd
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.config import AddressEntry, Settings
from supvisors.core.outputs import (
    AppendRecord,
    AttendWitnesses,
    BusOutput,
    CutLink,
    FetchPast,
    FetchStream,
    RestoreLink,
    SendCall,
    SendCallResult,
    SendHeartbeat,
)
from supvisors.keys import Keys, KeysError, KeyStore
from supvisors.system.far_ends import knows_users
from supvisors.system.log import Log

#: Why messages are dropped in a healthy system too: agents start again, and lines are slow.
#: They are counted and logged, and are nothing to look at.
_USUAL: Final = frozenset(
    {"cut", "doubtful boot", "duplicate", "late answer", "late tick", "old boot", "unknown boot"}
)
_REFUSED: Final = "refused for their key"
_CUT: Final = "connections cut"
_IN_THE_CLEAR: Final = (
    "agents talk in the clear, and this system does not say whose a connection is: any user of "
    "this host can give orders; run 'supvisors keys init' and exchange keys"
)
_WITHOUT_KEYS: Final = (
    "agents talk without keys, on this machine and with root and their own user alone; "
    "to encrypt that, run 'supvisors keys init' and exchange keys"
)
#: From a beat to the look at the keys: it has left by then, and until the next one those connect
#: again whom other keys disconnect.
AFTER_BEAT_S: Final = 0.1
#: How long an operator is told of a message that was dropped.
RECENT_S: Final = 60.0


class PeerBus:
    """The bus of one agent.

    Args:
        context: ZeroMQ context; the caller ends it.
        keys: None to talk in the clear, on loopback only.
        witnesses: of their supervisords; closed with this object.

    Raises:
        BusPortTaken: another process listens on `internal_port`.
    """

    def __init__(
        self,
        context: zmq.Context[Any],
        settings: Settings,
        keys: Keys | None,
        agent: LocalAgent,
        witnesses: WitnessMonitor,
        log: Log,
    ) -> None:
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._key_look: asyncio.TimerHandle | None = None
        self._witnesses = witnesses
        self._counted: dict[tuple[str, str], tuple[int, float]] = {}
        self._keys = keys
        self._store = KeyStore(settings.state_dir) if keys and settings.state_dir else None
        local = settings.local.name
        self._peers = [e.name for e in settings.addresses if e.name != local]
        self._security = CurveSecurity(context, keys, local, log) if keys is not None else None
        own, peers = (
            _endpoint(settings.local),
            [_endpoint(e) for e in settings.addresses if e.name != local],
        )
        self._gate, self._own_users = self._guarded(context, own, peers)
        try:
            self._transport = ZmqTransport(
                LocalEnd(context, own, self._security), peers, agent, log
            )
        except Exception:
            self._close_security()
            raise
        self._tell_of_users()

    def _guarded(
        self, context: zmq.Context[Any], own: Endpoint, peers: Sequence[Endpoint]
    ) -> tuple[Gate, OwnUsers | None]:
        """Return the watcher of the connections and, without keys, the check of their users."""
        if self._keys is not None or not peers:
            return Gate(own, peers), None
        if not knows_users():
            return Gate(own, peers), None
        gate = Gate(own, peers, _users())
        return gate, OwnUsers(context, gate)

    def _tell_of_users(self) -> None:
        """Say who may speak where no keys say it."""
        if self._own_users is not None:
            facts = [("users", ", ".join(map(str, sorted(_users()))))]
            reason = "without keys agents talk to programs of these users alone"
            self._log.write("info", reason, facts)
        elif self._peers and self._keys is None:
            self._log.write("warn", _IN_THE_CLEAR)

    def perform(self, output: BusOutput | AttendWitnesses) -> None:
        """Do what the core asks of the bus and of the witnesses."""
        match output:
            case SendHeartbeat(beat):
                self._transport.tick(beat)
            case AppendRecord(record):
                self._transport.record(record)
            case FetchStream(address, incarnation, whole, via, had):
                self._transport.fetch(address, incarnation, whole, via, had)
            case FetchPast(address, wanted):
                self._transport.ask_past(address, wanted)
            case SendCall(address, call):
                self._transport.call(address, call)
            case SendCallResult(address, answer):
                self._transport.answer(address, answer)
            case CutLink(address):
                self._transport.cut(address)
            case RestoreLink(address):
                self._transport.join(address)
            case AttendWitnesses():
                self._witnesses.attend(output)

    def look(self) -> None:
        """Take note of what was dropped since, and of other keys. Called at every beat."""
        refused = self._security.refused if self._security is not None else 0
        self._gate.look()
        cuts = {(whose, _CUT): count for whose, count in self._gate.cut_counts.items()}
        counts = {**self._transport.counts, ("", _REFUSED): refused, **cuts}
        now = time.monotonic()
        for what, count in counts.items():
            if count != self._counted.get(what, (0, 0.0))[0]:
                self._counted[what] = (count, now)
        if self._key_look is not None:
            self._key_look.cancel()
        self._key_look = self._loop.call_later(AFTER_BEAT_S, self._look_at_keys)

    def _look_at_keys(self) -> None:
        """Put the keys in force that are there now."""
        if self._store is None or self._keys is None or self._security is None:
            return
        try:
            for name, key in self._security.changed_over().items():
                self._store.settle(name, key)
            keys = self._store.reload(self._keys)
        except KeysError as error:
            self._log.write("warn", "the keys stay as they were", [("why", error)])
            return
        if keys is None:
            return
        is_ours = keys.public != self._keys.public
        self._keys = keys
        gone = self._security.reload(keys)
        facts = [("peers", len(keys.peers)), ("gone", len(gone)), ("own", keys.public)]
        self._log.write("info", "other keys are in force", facts)
        if is_ours:
            self._transport.renew()
        elif gone:
            self._transport.rebind_publisher()

    def lacking_keys(self) -> list[str]:
        """Return whose key is not known here, and what to do."""
        if self._keys is None:
            return []
        return [
            f"no key of {name} is known here, so it is not heard: run "
            f"'supvisors keys show' there and 'supvisors keys add {name} KEY' here"
            for name in self._peers
            if name not in self._keys.peers
        ]

    def notes(self) -> tuple[str, ...]:
        """Return the facts that an operator should know and that need no cure."""
        return (_WITHOUT_KEYS,) if self._own_users is not None else ()

    def warnings(self) -> list[str]:
        """Return what an operator should look at, beside `lacking_keys`."""
        found = self._witnesses.warnings()
        if self._peers and self._keys is None and self._own_users is None:
            found.append(_IN_THE_CLEAR)
        since_s = time.monotonic() - RECENT_S
        for (peer, reason), (count, last_s) in sorted(self._counted.items()):
            if last_s < since_s or reason in _USUAL or not count:
                continue
            if reason == _REFUSED:
                found.append(
                    f"{count} connections were {_REFUSED}: the log says which and the cure"
                )
            elif reason == _CUT:
                found.append(
                    f"{count} connections of {peer} to the ports between agents were cut: "
                    "if that is an agent, give all agents keys or the same user"
                )
            else:
                found.append(f"{count} messages of {peer or 'nobody known'} were dropped: {reason}")
        return found

    def close(self) -> None:
        """Let go of everything; the last beat still leaves."""
        if self._key_look is not None:
            self._key_look.cancel()
        self._witnesses.close()
        self._transport.close()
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


def _endpoint(entry: AddressEntry) -> Endpoint:
    assert entry.port is not None, f"settings leave {entry} without a port"
    return Endpoint(entry.name, entry.host, entry.port)
