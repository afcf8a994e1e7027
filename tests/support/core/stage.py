"""Runs one real core among scripted peers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from supvisors.core import Core, CoreOptions, PeerLimits
from supvisors.core.clock import Clock
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.inputs import (
    HeartbeatReceived,
    Input,
    LocalTick,
    PeerSnapshot,
    SnapshotReceived,
    Started,
    StreamRecord,
    StreamRecordReceived,
    TableMessageReceived,
)
from supvisors.core.protocol.messages import (
    NO_VERSION,
    Digests,
    Fence,
    Heartbeat,
    TableProbe,
    TableState,
    TableUpdate,
    Vote,
)
from supvisors.core.protocol.outputs import LogEntry, Output, Publish, SendTableMessage
from supvisors.core.publication import StatusPublisher
from supvisors.core.rulebook import NO_RULES
from supvisors.core.shared import Shared
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process_table import ProcessTable
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
)
from tests.support.core.taps import Tap, tap

LOCAL = "alpha"
USUAL = PeerLimits()
S = SupvisorsState


@dataclass
class Peer:
    """A scripted peer.

    Attributes:
        heartbeat: the template for its heartbeats, which are numbered when they are sent.
        heartbeats: whether it sends a heartbeat every second.
        saves: whether it acknowledges table batches at once, as long as it sends heartbeats.
    """

    name: str
    heartbeat: Heartbeat
    tap: Tap
    boot: str = "1"
    heartbeats: bool = True
    number: int = 0
    ahead_ms: int = 0
    saves: bool = True

    def ticked(self, ms: int, **fields: Any) -> HeartbeatReceived:
        self.number += 1
        heartbeat = replace(self.heartbeat, number=self.number, **fields)
        return HeartbeatReceived(self.name, ms + self.ahead_ms, ms + 1, self.boot, heartbeat)

    def fetched(self, **fields: Any) -> SnapshotReceived:
        known = tuple(self.tap.known.values())
        listed = PeerSnapshot(self.tap.boot, self.tap.seq, known, tap_number=self.tap.number)
        listed = replace(
            listed,
            reports=self.tap.runs.programs.reports(),
            leaving=self.tap.runs.conditions.leaving,
        )
        return SnapshotReceived(self.name, self.boot, replace(listed, **fields))

    def got(self, record: StreamRecord) -> StreamRecordReceived:
        return StreamRecordReceived(self.name, self.boot, record)


@dataclass
class Stage:
    """The core of alpha, its scripted peers and a simulated clock.

    Attributes:
        outputs: all outputs since the last call of `forget`.
    """

    core: Core
    peers: dict[str, Peer]
    now: float = 0.0
    outputs: list[Output] = field(default_factory=list)

    def handle_input(self, input_: Input) -> list[Output]:
        """Pass an input to the core, acknowledge its table batches, and return the outputs."""
        outputs = self.core.handle(self.now, input_)
        self.outputs += outputs
        for state in acknowledgements(outputs):
            for peer in self.peers.values():
                if peer.heartbeats and peer.saves:
                    outputs = outputs + self._acknowledge(TableMessageReceived(peer.name, state))
        return outputs

    def _acknowledge(self, received: TableMessageReceived) -> list[Output]:
        return Stage.handle_input(
            self, received
        )  # a subclass handles these outputs with the others

    def seconds(self, count: int) -> list[Output]:
        """Advance `count` seconds, each with a local tick and the peers' heartbeats."""
        outputs: list[Output] = []
        for _ in range(count):
            self.now += 1.0
            ms = round(self.now * 1000)
            outputs += self.handle_input(LocalTick(LOCAL, ms, ms))
            for peer in self.peers.values():
                if peer.heartbeats:
                    outputs += self.handle_input(peer.ticked(ms))
        return outputs

    def elect(self, master: str, epoch: int) -> None:
        """Make all peers follow the peer `master`, starting with their next heartbeats."""
        vote = Vote(epoch, master, self.peers[master].boot)
        for name, peer in self.peers.items():
            peer.heartbeat = replace(
                peer.heartbeat, vote=vote, leads=name == master, followed_epoch=epoch
            )

    def follow(self) -> None:
        """Make all peers follow the master alpha, starting with their next heartbeats."""
        vote = Vote(self.core.view().epoch, LOCAL, "1")
        for peer in self.peers.values():
            peer.heartbeat = replace(
                peer.heartbeat, vote=vote, leads=False, followed_epoch=vote.epoch
            )

    def forget(self) -> None:
        self.outputs.clear()

    # --- queries ---------------------------------------------------------------------------

    def state(self, name: str) -> AddressState:
        (found,) = (a.state for a in self.core.view().addresses if a.address_name == name)
        return found

    def process(self, name: str = "web") -> ProcessStatus:
        (found,) = (p for p in self.core.view().processes if p.process_name == name)
        return found


def acknowledgements(outputs: Sequence[Output]) -> list[TableState]:
    """Return the responses of a follower that has every batch that the master sends."""
    states = []
    for output in outputs:
        match output:
            case SendTableMessage(None, TableProbe(epoch, version)):
                states.append(TableState(epoch, version or NO_VERSION))
            case SendTableMessage(None, TableUpdate(epoch, batch)):
                states.append(TableState(epoch, batch.version))
    return states


def shared_of(*peers: str) -> Shared:
    """Return the `Shared` state of alpha's core, for testing one component in isolation."""
    addresses = AddressTable((LOCAL, *peers), LOCAL)
    outbox = Outbox()
    processes = ProcessTable(addresses, NO_RULES)
    publisher = StatusPublisher(processes, outbox)
    return Shared(addresses, processes, publisher, outbox, Clock())


def stage(
    *names: str,
    limits: PeerLimits = USUAL,
    fences: Sequence[Fence] = (),
    journal_incarnations: Mapping[str, Sequence[tuple[str, int]]] | None = None,
    met: bool = True,
    is_last: bool = False,
    quorum: int | None = None,
    probe_secret: str = "",
    digests: Digests | None = None,
    is_batched: bool = False,
) -> Stage:
    """Return the core of alpha with the named peers.

    Args:
        met: whether to bring all peers to RUNNING and make alpha the master in epoch 1.
        is_last: whether alpha is last in the address list instead of first.
        digests: the configuration digests of alpha and of its peers.
    """
    peers = {
        name: Peer(
            name,
            Heartbeat(0, S.OPERATION, ready=True, reachable=(LOCAL,), digests=digests or Digests()),
            tap(name),
        )
        for name in names
    }
    addresses = (*names, LOCAL) if is_last else (LOCAL, *names)
    core = Core(
        addresses,
        LOCAL,
        CoreOptions(limits, quorum, is_batched=is_batched),
        incarnation="1",
        digests=digests or Digests(),
        probe_secret=probe_secret,
    )
    made = Stage(core, peers)
    made.handle_input(Started(tuple(fences), journal_incarnations=journal_incarnations or {}))
    if met:
        made.handle_input(tap(LOCAL).loaded())
        made.seconds(1)
        for peer in peers.values():
            made.handle_input(peer.fetched())
        vote = Vote(1, LOCAL, "1")
        for peer in peers.values():
            peer.heartbeat = replace(peer.heartbeat, vote=vote, followed_epoch=1)
        made.seconds(1)
        assert made.core.view().master == LOCAL
        made.forget()
    return made


def published(outputs: Sequence[Output], name: str) -> list[str]:
    """Return the states of an address that were published, in order."""
    bodies = [output.body for output in outputs if isinstance(output, Publish)]
    return [b.state.name for b in bodies if isinstance(b, AddressStatus) and b.address_name == name]


def history_codes(outputs: Sequence[Output]) -> list[str]:
    """Return the codes of the log entries that enter the history."""
    return [output.code for output in outputs if isinstance(output, LogEntry) and output.code]


def reasons(outputs: Sequence[Output]) -> list[str]:
    """Return the messages of the log entries."""
    return [output.reason for output in outputs if isinstance(output, LogEntry)]


def of(kind: type[Any], outputs: Sequence[Output]) -> list[Any]:
    """Return the outputs of one kind."""
    return [output for output in outputs if isinstance(output, kind)]


def changed(peer: Peer, name: str, state: ProcessState, **options: Any) -> StreamRecordReceived:
    """Return the next record of a peer's stream: a process of `shop` changed."""
    return peer.got(peer.tap.change("shop", name, state, **options))
