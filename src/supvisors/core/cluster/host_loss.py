"""The processes of a lost host: the master declares their states, and all agents show them.

Invariants: an agent that heard more of a host than the master did shows what it heard; what a
host says itself, once its list is loaded again, replaces all that was concluded from its loss.

Source: semantics, section 5. The agents of one view have judged the host at other instants and
may have heard other last records. So the master's word goes into its stream and its list.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import reduce
from operator import or_
from typing import Final

from supvisors.core.cluster.membership import Membership
from supvisors.core.messages import HostLost, HostRecovered
from supvisors.core.outputs import AppendRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.core.state.history import remember_loss
from supvisors.core.state.mask import Mask
from supvisors.core.state.process import Process
from supvisors.model import PRESENT_STATES, AddressState

#: Processes that a note names of a host.
NAMES_MAX: Final = 20
#: So many followers tell a master at once what it does not know; after each step twice as many.
TESTIFY_COUNT: Final = 4
TESTIFY_STEP_S: Final = 2.0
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

    def __init__(self, shared: Shared, membership: Membership, on_loss: LossObserver) -> None:
        self._addresses = shared.addresses
        self._membership = membership
        self._on_loss = on_loss
        self._processes = shared.processes
        self._clock = shared.clock
        self._publisher = shared.publisher
        self._outbox = shared.outbox
        self.known: dict[str, HostLost] = {}
        #: the hosts of `known`; those whose own lists came; those whose lists came from others
        self._lost = 0
        self._loaded = 0
        self._adopted = 0
        #: the hosts whose loss a peer has announced, and for each of them the peers that have
        self._claimed = 0
        self._claimants: dict[Address, Mask] = {}
        #: the master whose word is shown, and the hosts of which it may have said something else
        self._heeded: Address | None = None
        self._unheeded = 0
        #: by the incarnation of a master, the hosts of which this agent has told it
        self._testified: dict[str, Mask] = {}
        self._asked_s: float | None = None
        self._missed_by_master = 0

    @property
    def _gone(self) -> Mask:
        return self._addresses.in_state(*_GONE) & self._addresses.others

    @property
    def unknown(self) -> Mask:
        """The hosts that are gone, and of which this agent can say nothing."""
        return self._gone & ~self._loaded & ~self._lost

    @property
    def unlisted(self) -> Mask:
        """The peers whose processes are not known here, by their own word or another peer's."""
        return self._addresses.others & ~(self._loaded | self._adopted | self._lost)

    @property
    def listed_hosts(self) -> Mask:
        """The peers whose processes are known here, and that are not lost."""
        return self._addresses.others & (self._loaded | self._adopted) & ~self._lost

    @property
    def testified(self) -> Mask:
        """The lost hosts of which this agent has told a master, and that the last one lacks."""
        return self._lost & self._missed_by_master & reduce(or_, self._testified.values(), 0)

    # --- what peers announce ---------------------------------------------------------------

    def hear(self, peer: Address, record: HostLost | HostRecovered) -> None:
        """Take a record of a peer; it counts while that peer is obeyed."""
        if isinstance(record, HostRecovered):
            peer.claims.lost.pop(record.address, None)
            return
        peer.claims.lost[record.address] = record
        if (host := self._addresses.peer(record.address)) is not None:
            self._claimants[host] = self._claimants.get(host, 0) | peer.bit
            self._claimed |= host.bit
            self._unheeded |= host.bit

    def listed(self, peer: Address, lost: Iterable[HostLost], kept: Mask, leads: bool) -> None:
        """Take the list of a peer: it tells of itself again, and of these lost hosts.

        Args:
            kept: the hosts of earlier pages that are still lost.
            leads: this agent is the master, who tells the others of a host that is back.
        """
        before = peer.claims.lost
        names = (host.name for host in self._addresses.of(kept))
        peer.claims.lost = {name: before[name] for name in names if name in before}
        for record in lost:
            self.hear(peer, record)
        self._loaded |= peer.bit
        self._lost &= ~peer.bit
        self._unheeded |= peer.bit
        if self.known.pop(peer.name, None) is not None and leads:
            self._outbox.emit(AppendRecord(HostRecovered(peer.name)))

    def forget(self, peer: Address) -> None:
        """Know nothing of the loss of an address that was removed."""
        self.known.pop(peer.name, None)
        for claimant in self._addresses.of(self._claimants.pop(peer, 0)):
            claimant.claims.lost.pop(peer.name, None)
        self._lost &= ~peer.bit
        self._loaded &= ~peer.bit
        self._adopted &= ~peer.bit
        self._claimed &= ~peer.bit
        self._unheeded &= ~peer.bit

    # --- verdicts --------------------------------------------------------------------------

    def declare(
        self, wall_ns: int, anew: bool, is_certain: Callable[[Address], bool]
    ) -> list[Address]:
        """As the master: declare lost who is gone.

        Args:
            wall_ns: date in POSIX ns.
            anew: this agent has just become the master, and tells what was declared before too.
            is_certain: whether nothing speaks against it that a host is gone.

        Returns:
            those that were not declared lost before.
        """
        self._heeded = None
        due = (self._loaded | self._adopted | self._claimed) & ~self._lost
        due |= self._lost if anew else 0
        declared = []
        for peer in self._addresses.of(due & self._gone & ~self._membership.orphaned):
            if peer.name in self.known:
                self._outbox.emit(AppendRecord(self.known[peer.name]))
            elif is_certain(peer) and (lost := self._verdict(peer, wall_ns)) is not None:
                self._outbox.emit(AppendRecord(lost))
                self._apply(peer, lost)
                declared.append(peer)
        return declared

    def assume(self, peer: Address, wall_ns: int) -> None:
        """Let a host be lost in a dry run, at this date in POSIX ns."""
        self._apply(peer, self._loss_of(peer, wall_ns))

    def heed(self, master: Address, wall_ns: int) -> None:
        """As a follower: show what the master has declared, and tell it what it does not know."""
        self._testify(master, wall_ns)
        if master is not self._heeded:
            self._heeded = master
            self._unheeded = self._claimed
        for peer in self._addresses.of(self._unheeded):
            lost = master.claims.lost.get(peer.name)
            if lost is not None and peer is not master and lost != self.known.get(peer.name):
                if _knows_better(peer, lost):
                    continue
                self._apply(peer, lost)
                peer.stream.invalidate()  # if it beats again after all, it is asked
            self._unheeded &= ~peer.bit

    def _testify(self, master: Address, wall_ns: int) -> None:
        self._missed_by_master = master.report.unknown
        told = self._testified.get(master.incarnation, 0)
        due = master.report.unknown & self._gone & (self._loaded | self._lost) & ~told
        if not due:
            self._asked_s = None
            return
        if self._asked_s is None:
            self._asked_s = self._clock.now
        # every testimony goes to every agent, and one is enough
        before = self._membership.usable & self._membership.directors & ~master.bit
        place = (before & (self._addresses.local.bit - 1)).bit_count()
        if self._clock.now < self._asked_s + (place // TESTIFY_COUNT).bit_length() * TESTIFY_STEP_S:
            return
        self._testified[master.incarnation] = told | due
        for peer in self._addresses.of(due):
            lost = self.known.get(peer.name) or self._loss_of(peer, wall_ns)
            self._outbox.emit(AppendRecord(lost))

    def _verdict(self, peer: Address, wall_ns: int) -> HostLost | None:
        """Return the loss of a host; usable peers may know one that the master never met."""
        if peer.bit & (self._loaded | self._adopted):
            return self._loss_of(peer, wall_ns)
        claimants = self._addresses.of(self._claimants[peer] & self._membership.usable)
        said = [p.claims.lost[peer.name] for p in claimants if peer.name in p.claims.lost]
        return max(said, key=lambda lost: (lost.heartbeat, lost.at_ns), default=None)

    # --- hosts that may live without their agents ------------------------------------------

    def silent(self, unheard: Mask) -> Mask:
        """Return those of these hosts that may live without their agents, and whose lists came."""
        hosts = self._addresses.of(unheard & ~self._lost & ~self.unlisted)
        return sum(peer.bit for peer in hosts if peer.secret and not peer.has_left)

    def last_words(self, hosts: Mask) -> tuple[HostLost, ...]:
        """Return what was heard last of these hosts, without a date."""
        return tuple(self._loss_of(peer, 0) for peer in self._addresses.of(hosts))

    def adopt(self, silent: tuple[HostLost, ...]) -> None:
        """Show the processes of hosts whose lists never came here, as others heard them last."""
        told = {last.address: last for last in silent}
        for peer in self._addresses.of(self._addresses.mask(told) & self.unlisted):
            last = told[peer.name]
            self._adopted |= peer.bit
            if peer.heartbeat is None:
                self._membership.introduce(peer, last.boot, last.witness)
            self._outbox.note(
                "a host's agent is down; using the process states that other hosts report for it",
                ("address", peer.name),
            )
            self._publisher.processes(self._processes.replace(peer, last.processes))
            self._publisher.loading(peer)

    def _loss_of(self, peer: Address, wall_ns: int) -> HostLost:
        number = peer.heartbeat.number if peer.heartbeat is not None else 0
        infos = self._processes.infos_of(peer)
        left = peer.has_left
        return HostLost(peer.name, peer.incarnation, number, wall_ns, infos, left, peer.secret)

    def _apply(self, peer: Address, lost: HostLost) -> None:
        self.known[peer.name] = lost
        self._lost |= peer.bit
        self._outbox.note(
            "host lost",
            ("address", peer.name),
            ("processes", _ran(lost)),
            ("shut_down", lost.left),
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
    if peer.state in _GONE or peer.state is AddressState.UNKNOWN or peer.heartbeat is None:
        return False
    return peer.incarnation != lost.boot or peer.heartbeat.number > lost.heartbeat
