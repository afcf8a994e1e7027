"""The processes of a lost host: the master declares their states, and all agents show them.

Must not touch: when a host is gone (`membership.py`), how infos are merged (`process_table.py`).
Invariants: an agent that heard more of a host than the master did shows what it heard; what a
host says itself, once its list is loaded again, replaces all that was concluded from its loss.
Tests: tests/core/cluster/test_host_loss.py, tests/stories/, tests/sim/.

Source: semantics, section 5. The agents of one view have judged the host at other instants and
may have heard other last records. So the master's word goes into its stream and its list.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from supvisors.core.messages import HostLost, HostRecovered
from supvisors.core.outputs import AppendRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.core.state.history import remember_loss
from supvisors.core.state.process import Process
from supvisors.model import PRESENT_STATES, AddressState

#: Processes that a note names of a host.
NAMES_MAX: Final = 20
_GONE = SHUT_OUT | {AddressState.SILENT}

#: Takes a lost host, the verdict, and the processes that changed with it.
LossObserver = Callable[[Address, HostLost, list[Process]], None]


class HostLosses:
    """The hosts that are lost, as this agent shows them.

    Args:
        on_loss: is called for each loss, after clients were told.

    Attributes:
        known: by the name of the address.
    """

    def __init__(self, shared: Shared, on_loss: LossObserver) -> None:
        self._on_loss = on_loss
        self._processes = shared.processes
        self._publisher, self._outbox = shared.publisher, shared.outbox
        self.known: dict[str, HostLost] = {}
        self._testified: set[tuple[str, str]] = set()
        self._adopted: set[str] = set()

    def unknown(self, peers: tuple[Address, ...]) -> tuple[str, ...]:
        """Return who is gone and of whom this agent can say nothing."""
        gone = (peer for peer in peers if peer.state in _GONE and peer.stream.boot is None)
        return tuple(peer.name for peer in gone if peer.name not in self.known)

    def declare(
        self,
        peers: tuple[Address, ...],
        usable: list[Address],
        wall_ns: int,
        anew: bool,
        is_certain: Callable[[Address], bool],
    ) -> list[Address]:
        """As the master: declare lost who is gone.

        Args:
            usable: the usable peers, who may know a host that the master never met.
            wall_ns: date in POSIX ns.
            anew: this agent has just become the master, and tells what was declared before too.
            is_certain: whether nothing speaks against it that a host is gone.

        Returns:
            those that were not declared lost before.
        """
        declared = []
        for peer in peers:
            if peer.state not in _GONE or peer.is_orphaned:
                continue
            if peer.name in self.known:
                if anew:
                    self._outbox.emit(AppendRecord(self.known[peer.name]))
            elif is_certain(peer) and (lost := self._verdict(peer, usable, wall_ns)) is not None:
                self._outbox.emit(AppendRecord(lost))
                self._apply(peer, lost)
                declared.append(peer)
        return declared

    def heed(self, master: Address, peers: tuple[Address, ...], wall_ns: int) -> None:
        """As a follower: show what the master has declared, and tell it what it does not know."""
        self._testify(master, peers, wall_ns)
        for peer in peers:
            lost = master.claims.lost.get(peer.name)
            if lost is None or peer is master or lost == self.known.get(peer.name):
                continue
            if not _knows_better(peer, lost):
                self._apply(peer, lost)
                peer.stream.invalidate()  # if it beats again after all, it is asked

    def _testify(self, master: Address, peers: tuple[Address, ...], wall_ns: int) -> None:
        asked = master.beat.unknown if master.beat is not None else ()
        for peer in peers:
            case = (master.incarnation, peer.name)
            known = peer.stream.boot is not None or peer.name in self.known
            if peer.name in asked and peer.state in _GONE and known and case not in self._testified:
                self._testified.add(case)
                lost = self.known.get(peer.name) or self._loss_of(peer, wall_ns)
                self._outbox.emit(AppendRecord(lost))

    def _verdict(self, peer: Address, usable: list[Address], wall_ns: int) -> HostLost | None:
        if peer.stream.boot is not None or peer.name in self._adopted:
            return self._loss_of(peer, wall_ns)
        said = [p.claims.lost[peer.name] for p in usable if peer.name in p.claims.lost]
        return max(said, key=lambda lost: (lost.beat, lost.at_ns), default=None)

    def found(self, address: Address, leads: bool) -> None:
        """A host tells of itself again.

        Args:
            leads: this agent is the master, who says so to the others.
        """
        if self.known.pop(address.name, None) is not None and leads:
            self._outbox.emit(AppendRecord(HostRecovered(address.name)))

    def has_list(self, peer: Address) -> bool:
        """Tell whether the processes of a host are known here, by its own word or a peer's."""
        return peer.stream.boot is not None or peer.name in self._adopted or peer.name in self.known

    def silent(self, unheard: Iterable[Address]) -> tuple[HostLost, ...]:
        """Return what was heard last of hosts that may live without their agents."""
        return tuple(
            self._loss_of(peer, 0)
            for peer in unheard
            if peer.secret
            and peer.name not in self.known
            and not peer.has_left
            and self.has_list(peer)
        )

    def adopt(self, peers: tuple[Address, ...], silent: tuple[HostLost, ...]) -> None:
        """Show the processes of hosts whose lists never came here, as others heard them last."""
        told = {last.address: last for last in silent}
        for peer in peers:
            last = told.get(peer.name)
            if last is None or self.has_list(peer):
                continue
            self._adopted.add(peer.name)
            if peer.beat is None:
                peer.introduce(last.boot, last.witness)
            self._outbox.note(
                "its agent is down, and others tell what runs there", ("address", peer.name)
            )
            self._publisher.processes(self._processes.replace(peer, last.processes))
            self._publisher.loading(peer)

    def _loss_of(self, peer: Address, wall_ns: int) -> HostLost:
        number = peer.beat.number if peer.beat is not None else 0
        infos = self._processes.infos_of(peer)
        left = peer.has_left
        return HostLost(peer.name, peer.incarnation, number, wall_ns, infos, left, peer.secret)

    def _apply(self, peer: Address, lost: HostLost) -> None:
        self.known[peer.name] = lost
        self._outbox.note(
            "host lost",
            ("address", peer.name),
            ("ran", _ran(lost)),
            ("left", lost.left),
            level="warn",
        )
        touched = self._processes.replace(peer, lost.processes)
        before = {info.namespec: info.state for info in lost.processes}
        for process in self._processes.lose(peer, lost.at_ns, lost.left):
            remember_loss(process, peer, before[process.namespec])
            touched.append(process)
        gone = list(dict.fromkeys(touched))
        self._publisher.processes(gone)
        self._publisher.loading(peer)
        self._on_loss(peer, lost, gone)


def _ran(lost: HostLost) -> str:
    """Return what was present on a host, in words."""
    names = [info.namespec for info in lost.processes if info.state in PRESENT_STATES]
    more = [f"{len(names) - NAMES_MAX} more"] if len(names) > NAMES_MAX else []
    return ", ".join([*names[:NAMES_MAX], *more]) or "nothing"


def _knows_better(peer: Address, lost: HostLost) -> bool:
    """Tell whether this agent heard the host after the master did."""
    if peer.state in _GONE or peer.state is AddressState.UNKNOWN or peer.beat is None:
        return False
    return peer.incarnation != lost.boot or peer.beat.number > lost.beat
