"""Applies the loss of a host to its processes, in the same way on all agents.

Agents notice a silent host at different times, and may have received different last records from
it. The master therefore declares the loss, including the process states, in its stream and its
snapshots (semantics, section 5).

An agent that has a newer heartbeat from the host than the master keeps its own data. When the
host's snapshot is loaded again, it replaces all assumed states.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import reduce
from operator import or_
from typing import Final

from supvisors.core.clock import NS_PER_MS
from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.membership import Membership
from supvisors.core.protocol.messages import HostLost, HostRecovered
from supvisors.core.protocol.outputs import AppendRecord, PublishLoss, PublishSurvival
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.history import remember_loss
from supvisors.core.state.process import Process
from supvisors.domain.model import PRESENT_STATES, AddressState, ProcessState
from supvisors.domain.name_lists import abridged
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_NOTHING

#: The maximum number of processes in the log entry about a lost host.
NAMES_MAX: Final = 20
#: This many followers immediately report a lost host that the master does not know. The number
#: doubles after each step.
REPORTER_COUNT: Final = 4
REPORT_STEP_S: Final = 2.0
_GONE = ISOLATED_STATES | {AddressState.SILENT}

#: A callback that receives the lost host, the loss record, and the processes that changed.
LossObserver = Callable[[Address, HostLost, list[Process]], None]


class HostLosses:
    """Tracks the hosts that the master has declared lost, and updates their processes' states.

    Args:
        on_loss: called for each loss, after it was published to clients.

    Attributes:
        known: the loss records by host name.
    """

    def __init__(
        self, shared: Shared, membership: Membership, absences: Absences, on_loss: LossObserver
    ) -> None:
        self._addresses = shared.addresses
        self._membership = membership
        self._absences = absences
        self._on_loss = on_loss
        self._processes = shared.processes
        self._clock = shared.clock
        self._publisher = shared.publisher
        self._outbox = shared.outbox

        self.known: dict[str, HostLost] = {}
        #: The records that clients have received. A later master may replace those in `known`.
        self._published: dict[str, HostLost] = {}
        #: The hosts in `known`, those that sent their own snapshots, and those whose snapshots came
        #: from other peers.
        self._lost = NO_ADDRESSES
        self._loaded = NO_ADDRESSES
        self._adopted = NO_ADDRESSES
        #: The hosts that any peer has announced as lost, and the announcing peers for each.
        self._claimed = NO_ADDRESSES
        self._claimants: dict[Address, AddressSet] = {}
        #: The hosts that this agent has announced as lost. That applies again if it is elected.
        self._announced = NO_ADDRESSES

        #: The master whose declarations are shown, and the hosts for which they may have changed.
        self._followed_master: Address | None = None
        self._unapplied = NO_ADDRESSES
        #: The hosts that this agent has reported to each master, by the master's incarnation.
        self._reported: dict[str, AddressSet] = {}
        self._asked_s: float | None = None
        self._missed_by_master = NO_ADDRESSES

    @property
    def _gone(self) -> AddressSet:
        return self._addresses.in_state(*_GONE) & self._addresses.others

    @property
    def unknown(self) -> AddressSet:
        """The unreachable or excluded hosts whose processes this agent has never received.

        Hosts that were already declared lost are left out.
        """
        return self._gone - self._loaded - self._lost

    @property
    def unlisted(self) -> AddressSet:
        """The peers whose processes are not known here, either directly or through another peer."""
        return self._addresses.others - (self._loaded | self._adopted | self._lost)

    @property
    def listed_hosts(self) -> AddressSet:
        """The peers whose processes are known here, and that are not lost."""
        return (self._addresses.others & (self._loaded | self._adopted)) - self._lost

    @property
    def reported_to_master(self) -> AddressSet:
        """The dead hosts whose last process states this agent has sent to a master lacking them."""
        return (
            self._lost & self._missed_by_master & reduce(or_, self._reported.values(), NO_ADDRESSES)
        )

    # --- announcements from peers ----------------------------------------------------------

    def handle_record(self, peer: Address, record: HostLost | HostRecovered) -> None:
        """Store a peer's announcement that a host is lost or has recovered.

        A loss takes effect only while the announcing peer is the master.
        """
        if isinstance(record, HostRecovered):
            peer.claims.lost.pop(record.address, None)
            return
        peer.claims.lost[record.address] = record
        if (host := self._addresses.peer(record.address)) is not None:
            self._claimants[host] = self._claimants.get(host, NO_ADDRESSES) | peer.as_set
            self._claimed |= host.as_set
            self._unapplied |= host.as_set

    def handle_snapshot(
        self, peer: Address, lost: Iterable[HostLost], kept: AddressSet, leads: bool
    ) -> None:
        """Mark a peer as alive because its process snapshot arrived, and store its lost hosts.

        `lost` holds the hosts that the peer has declared dead.

        Args:
            kept: the hosts from earlier pages of the snapshot that are still lost.
            leads: this agent is the master, and so announces that the peer has recovered.
        """
        before = peer.claims.lost
        names = (host.name for host in self._addresses.of(kept))
        peer.claims.lost = {name: before[name] for name in names if name in before}
        for record in lost:
            self.handle_record(peer, record)
        self._loaded |= peer.as_set
        self._lost -= peer.as_set
        self._unapplied |= peer.as_set
        was_lost = self.known.pop(peer.name, None) is not None
        if (was_lost and leads) or peer in self._announced:
            self._announced -= peer.as_set
            self._outbox.emit(AppendRecord(HostRecovered(peer.name)))

    def publish_survivors(
        self, peer: Address, infos: Iterable[ProcessInfo], *, is_same_supervisord: bool
    ) -> None:
        """Notify clients of the processes in a host's snapshot that were wrongly reported lost."""
        lost = self._published.pop(peer.name, None)
        if lost is None:
            return

        reported = {info.namespec: info for info in lost.processes if info.state in PRESENT_STATES}
        survivors = []
        for info in infos:
            before = reported.get(info.namespec)
            if before is None or not info.pid or info.state not in PRESENT_STATES:
                continue

            # A process can get its old PID again after a reboot, and a record from the master's
            # table has no PID. In both cases, the time of the last event identifies the run.
            predates_loss = peer.to_local_ms(info.event_ns) <= lost.at_ns // NS_PER_MS
            is_same_process = is_same_supervisord and before.pid == info.pid
            if is_same_process or (predates_loss and before.pid in (0, info.pid)):
                survivors.append(info)

        if survivors:
            self._outbox.emit(PublishSurvival(lost, tuple(survivors), self._clock.wall_ns))

    def forget(self, peer: Address) -> None:
        """Discard all loss data about a host that was removed."""
        self.known.pop(peer.name, None)
        self._published.pop(peer.name, None)
        for claimant in self._addresses.of(self._claimants.pop(peer, NO_ADDRESSES)):
            claimant.claims.lost.pop(peer.name, None)
        self._lost -= peer.as_set
        self._loaded -= peer.as_set
        self._adopted -= peer.as_set
        self._claimed -= peer.as_set
        self._announced -= peer.as_set
        self._unapplied -= peer.as_set

    # --- declaring losses ------------------------------------------------------------------

    def declare(
        self, wall_ns: int, is_new_master: bool, is_certain: Callable[[Address], bool]
    ) -> list[Address]:
        """As the master, declare unreachable or excluded hosts dead, and update their processes.

        Args:
            wall_ns: the current time in POSIX ns.
            is_new_master: this agent has just become master, and repeats earlier declarations.
            is_certain: returns whether there is no sign that a host is alive.

        Returns:
            the hosts that were newly declared lost.
        """
        self._followed_master = None
        due = (self._loaded | self._adopted | self._claimed) - self._lost
        due |= self._lost if is_new_master else NO_ADDRESSES
        declared = []
        for peer in self._addresses.of((due & self._gone) - self._membership.orphaned):
            if peer.name in self.known:
                self._announce(peer, self.known[peer.name])
            elif is_certain(peer) and (lost := self._loss_record(peer, wall_ns)) is not None:
                self._announce(peer, lost)
                self._apply(peer, lost)
                declared.append(peer)
        return declared

    def _announce(self, peer: Address, lost: HostLost) -> None:
        self._announced |= peer.as_set
        self._outbox.emit(AppendRecord(lost))

    def follow_master(self, master: Address, wall_ns: int) -> None:
        """Mark the processes of the hosts that the master has declared dead as ended.

        Also send the master the last known process states of unreachable hosts that it lacks.
        """
        self._report_to_master(master, wall_ns)
        if master is not self._followed_master:
            self._followed_master = master
            self._unapplied = self._claimed
        for peer in self._addresses.of(self._unapplied):
            lost = master.claims.lost.get(peer.name)
            if lost is not None and peer is not master and lost != self.known.get(peer.name):
                if _has_newer_heartbeat(peer, lost):
                    continue
                self._apply(peer, lost)
                peer.stream.invalidate()  # Fetch a new snapshot if its heartbeats resume.
            self._unapplied -= peer.as_set

    def _report_to_master(self, master: Address, wall_ns: int) -> None:
        self._missed_by_master = master.report.unknown
        if not master.report.unknown:
            self._asked_s = None
            return

        reported = self._reported.get(master.incarnation, NO_ADDRESSES)
        # The master has its own saved states of other hosts, but loads none for an absent one.
        shown = self._loaded | self._lost | (self._adopted & self._absences.absent)
        due = (master.report.unknown & self._gone & shown) - reported
        if not due:
            self._asked_s = None
            return

        if self._asked_s is None:
            self._asked_s = self._clock.now
        # Followers take turns, because each report goes to every agent and one is enough.
        before = (self._membership.usable & self._membership.directors) - master.as_set
        place = before.count_in(AddressSet.below(self._addresses.local.index))
        if self._clock.now < self._asked_s + (place // REPORTER_COUNT).bit_length() * REPORT_STEP_S:
            return

        self._reported[master.incarnation] = reported | due
        for peer in self._addresses.of(due):
            lost = self.known.get(peer.name) or self._loss_of(peer, wall_ns)
            self._announce(peer, lost)

    def _loss_record(self, peer: Address, wall_ns: int) -> HostLost | None:
        """Return the record that declares a host lost, with the host's last process states.

        If this agent never had those states, return the newest record from a peer, or None.
        """
        claimants = self._claimants.get(peer, NO_ADDRESSES) & self._membership.usable
        claims = (each.claims.lost.get(peer.name) for each in self._addresses.of(claimants))
        newest = max(filter(None, claims), key=lambda lost: (lost.beat, lost.at_ns), default=None)
        if peer not in self._loaded | self._adopted:
            return newest
        own = self._loss_of(peer, wall_ns)
        is_from_disk = not own.boot
        if is_from_disk and newest is not None and newest.witness == own.witness:
            return self._completed(own, newest)
        return own

    def _completed(self, own: HostLost, reported: HostLost) -> HostLost:
        """Return a record from the table, which has only live runs, with a peer's other states.

        The peer's record may be older, so only the table decides which managed programs were alive.
        The others are kept as STOPPED, or a program that only this host has would disappear.
        """
        known = {info.namespec for info in own.processes}
        is_managed = self._processes.rules.is_managed

        added = []
        for info in reported.processes:
            if info.namespec in known:
                continue
            if info.state in PRESENT_STATES and (reported.left or is_managed(info.group)):
                info = replace(info, state=ProcessState.STOPPED, pid=0, event_ns=0, why=BY_NOTHING)
            added.append(info)
        return replace(own, processes=(*own.processes, *added))

    # --- hosts that may be alive without an agent ------------------------------------------

    def silent(self, unreachable: AddressSet) -> AddressSet:
        """Return the unreachable hosts that may still be running their programs.

        Hosts that are lost, were shut down, or whose processes are unknown here are left out.
        """
        hosts = self._addresses.of(unreachable - self._lost - self.unlisted)
        return AddressSet.of(peer for peer in hosts if peer.secret and not peer.has_left)

    def last_known_states(self, hosts: AddressSet) -> tuple[HostLost, ...]:
        """Return the last known process states of these hosts, as records without a timestamp."""
        return tuple(self._loss_of(peer, 0) for peer in self._addresses.of(hosts))

    def adopt(self, silent: tuple[HostLost, ...]) -> None:
        """Use a peer's copy of the process states of hosts that never sent theirs to this agent."""
        reported = {last.address: last for last in silent}
        peers = list(self._addresses.of(self._addresses.set_of(reported) & self.unlisted))
        touched: list[Process] = []

        for peer in peers:
            last = reported[peer.name]
            self._adopted |= peer.as_set
            if peer.heartbeat is None:
                self._membership.introduce(peer, last.boot, last.witness)
            self._outbox.note(
                "a host has not reported; using the process states that other hosts have for it",
                ("address", peer.name),
            )
            touched += self._processes.replace(peer, last.processes)

        # An application can span these hosts, and would lack some processes after the first one.
        self._publisher.processes(list(dict.fromkeys(touched)))
        for peer in peers:
            self._publisher.loading(peer)

    def _loss_of(self, peer: Address, wall_ns: int) -> HostLost:
        number = peer.heartbeat.number if peer.heartbeat is not None else 0
        infos = self._processes.infos_of(peer)
        left = peer.has_left if peer.heartbeat else self._absences.has_left(peer.name)
        return HostLost(peer.name, peer.incarnation, number, wall_ns, infos, left, peer.secret)

    def _apply(self, peer: Address, lost: HostLost) -> None:
        if not lost.left and peer.name not in self.known:
            self._published[peer.name] = lost
            self._outbox.emit(PublishLoss(lost))
        self.known[peer.name] = lost
        self._lost |= peer.as_set

        if lost.left:
            self._outbox.note("host has shut down", ("address", peer.name), code="host_shut_down")
        else:
            facts = ("address", peer.name), ("processes", _present_names(lost))
            seen = (("first_ms", peer.local_time_ms),)
            self._outbox.note("host lost", *facts, level="warn", code="host_lost", unlogged=seen)

        # An agent that starts after the loss, or gets a second record of it, sees no change.
        shown = {each for each in self._processes.known_to(peer) if each.is_alive_at(peer)}
        touched = self._processes.replace(peer, lost.processes)
        before = {info.namespec: info.state for info in lost.processes}
        for process in self._processes.lose(peer, lost.at_ns, lost.left):
            remember_loss(process, peer, before[process.namespec])
            touched.append(process)
            if process in shown:
                self._publisher.presumed_end(process, peer)
        gone = list(dict.fromkeys(touched))

        self._publisher.processes(gone)
        self._publisher.loading(peer)
        self._on_loss(peer, lost, gone)


def _present_names(lost: HostLost) -> str:
    """Return the names of the processes that were active on a lost host, for the log."""
    names = [info.namespec for info in lost.processes if info.state in PRESENT_STATES]
    return ", ".join(abridged(names, NAMES_MAX)) or "nothing"


def _has_newer_heartbeat(peer: Address, lost: HostLost) -> bool:
    """Return whether this agent has a heartbeat that contradicts the master's loss record.

    That is a heartbeat from the host that is later than the last one that the master had.
    """
    if peer.state in _GONE or peer.state is AddressState.UNKNOWN or peer.heartbeat is None:
        return False
    return peer.incarnation != lost.boot or peer.heartbeat.number > lost.beat
