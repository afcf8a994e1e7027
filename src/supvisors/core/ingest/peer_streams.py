"""The streams of the peers: their lists and records, from the bus to the parts concerned.

Invariants: what a peer says is heard only while its list is loaded and it is not shut out; a
record that the list included is not heard again.
"""

from __future__ import annotations

from typing import assert_never

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.ingest.list_fetches import ListFetches
from supvisors.core.ingest.process_changes import ProcessChangeHandler
from supvisors.core.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PastReceived,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.core.messages import (
    HostLost,
    HostRecovered,
    HostSets,
)
from supvisors.core.outputs import FetchStream
from supvisors.core.records import DesiredState
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address, AddressTrigger
from supvisors.core.state.mask import Mask, format_mask, parse_mask, with_member


class PeerStreams:
    """The streams of all peers."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        changes: ProcessChangeHandler,
        desired: DesiredStates,
        limits: PeerLimits,
    ) -> None:
        self._membership = coordinator.membership
        self._changes = changes
        self._reports = shared.reports
        self._losses = coordinator.losses
        self._desired = desired
        self._addresses = shared.addresses
        self._asked_about: dict[Address, Mask] = {}
        #: the peers that were asked for their lists anew; the bus holds their records back
        self._awaited: Mask = 0
        #: the peers of whose lists pages are missing
        self._paged: Mask = 0
        #: the lost hosts that the pages of a list had; a page may come again after the last one
        self._had: dict[Address, Mask] = {}
        self._lists = ListFetches(
            shared.clock,
            self._membership,
            self._ask_list,
            limits.inactivity_s,
            has_members=coordinator.directors.has_members,
        )
        self._directors = coordinator.directors
        self._roster = coordinator.roster
        self._enrolment = coordinator.enrolment
        #: the directors whose rosters may have what ours lacks
        self._ahead: Mask = 0
        self._publisher = shared.publisher
        self._outbox = shared.outbox

    def hear(
        self,
        peer: Address,
        fact: StreamRecordReceived | StreamGap | SnapshotReceived | PastReceived,
        leads: bool,
    ) -> None:
        """Take what a peer tells.

        Args:
            leads: this agent is the master.
        """
        match fact:
            case StreamRecordReceived():
                self._on_record(peer, fact)
            case StreamGap():
                self._on_gap(peer, fact)
            case SnapshotReceived():
                self._awaited &= ~peer.bit
                self._on_snapshot(peer, fact, leads)
            case PastReceived(past=past):
                self._changes.sequencer.answered(peer, past)
            case _:
                assert_never(fact)

    def _on_gap(self, peer: Address, missed: StreamGap) -> None:
        """Ask for the records that did not come."""
        if self._is_heard(peer, missed.incarnation):
            peer.stream.has_gap = True
            self.fetch(peer)

    def fetch(self, peer: Address) -> None:
        """Ask, once more perhaps, for what is needed of a peer: its list, or its records."""
        heartbeat = peer.heartbeat
        if not peer.is_followed or heartbeat is None:
            return
        is_new = heartbeat.ready and peer.stream.loaded_incarnation != peer.incarnation
        is_ahead = self._roster.lacks(heartbeat) and self._directors.may(peer.name)
        self._ahead = with_member(self._ahead, peer.bit, is_ahead)
        if self._paged & peer.bit or ((is_new or is_ahead) and peer.liveness.relay is None):
            self._lists.want(peer)
        elif peer.liveness.relay is not None or peer.stream.has_gap:
            self._ask(peer, whole=False)
        elif (unlisted := self._unlisted(peer)) or self._awaited & peer.bit:
            self._asked_about[peer] = self._asked_about.get(peer, 0) | unlisted
            self._lists.want(peer)

    def tick(self) -> None:
        """Request what no heartbeat triggers: relayed streams, pages and pending snapshots."""
        self._paged = sum(peer.bit for peer in self._addresses.of(self._paged) if peer.is_followed)
        self._lists.advance()
        due = self._membership.relayed | self._paged | self._ahead | self._awaited
        for peer in self._addresses.of(due):
            self.fetch(peer)

    def _ask_list(self, peer: Address) -> None:
        is_loaded = peer.stream.loaded_incarnation == peer.incarnation
        self._awaited = with_member(self._awaited, peer.bit, is_loaded)
        self._ask(peer, whole=True)

    def _ask(self, peer: Address, *, whole: bool) -> None:
        via = peer.liveness.relay
        had = None
        if via is not None and not self._directors.may(via):
            return
        if not self._paged & peer.bit:
            self._had.pop(peer, None)
        asked = self._addresses[via] if via is not None else peer
        if not self._membership.unlike & asked.bit:
            listed = self._addresses.all & ~self._losses.unlisted
            had = HostSets(format_mask(self._had.get(peer, 0)), format_mask(listed))
        if self._ahead & peer.bit:  # sets of indexes say nothing while the rosters differ
            had = HostSets(roster=True)
        self._outbox.emit(FetchStream(peer.name, peer.incarnation, whole, via, had))

    def _unlisted(self, peer: Address) -> Mask:
        """Return the hosts whose agents ended before their lists came here, and that a peer knows.

        The snapshot of a peer that misses those beats too has that list; each peer is asked once.
        """
        known = peer.report.late & ~peer.report.unlisted
        if not known or not self._directors.may(peer.name):
            return 0
        return known & self._losses.unlisted & ~self._asked_about.get(peer, 0)

    def _on_snapshot(self, peer: Address, fetched: SnapshotReceived, leads: bool) -> None:
        """Take the list of a peer."""
        if peer.state in SHUT_OUT:
            self._membership.drop(peer.name, "the sender is isolated")
            return
        if not peer.is_followed:
            return
        if fetched.incarnation != peer.incarnation:
            if peer.liveness.relay is None:
                return
            self._membership.introduce(peer, fetched.incarnation, peer.secret)
        told = fetched.peer_list
        self._enrolment.merge(told.roster)
        if self._addresses.get(peer.name) is None:  # it has removed itself
            return
        self._desired.merge(told.desired)
        self._catch_up(peer, told.recent)
        is_same_life = peer.stream.boot == told.tap_boot
        peer.stream.boot = told.tap_boot
        peer.stream.seq = told.tap_seq
        peer.stream.has_gap = False
        peer.stream.number = told.tap_number
        self._reports.load(peer, told, is_same_incarnation=is_same_life)
        has_news = self._take_hosts(peer, told, leads)
        is_whole = not self._paged & peer.bit
        self._changes.load(peer, told.processes)
        peer.stream.loaded_incarnation = fetched.incarnation
        if is_whole:
            self._membership.step(peer, AddressTrigger.CHECKED)
        self._changes.sequencer.listed(peer, told.tap_boot, peer.stream.number, told.recent)
        self._publisher.loading(peer)
        if is_whole:
            self._lists.done(peer)
        elif has_news:  # else each page that comes twice would double the requests
            self._lists.next_page(peer)

    def _take_hosts(self, peer: Address, told: PeerSnapshot, leads: bool) -> bool:
        """Take what a list says of lost and silent hosts; return whether any of them is new."""
        left_out = told.left_out or HostSets()
        lost = parse_mask(left_out.lost) & self._addresses.all
        before = self._had.get(peer, 0)
        self._losses.listed(peer, told.lost, before & lost, leads)
        unlisted = self._losses.unlisted
        self._losses.adopt(told.silent)
        had = self._had[peer] = before | self._addresses.mask(each.address for each in told.lost)
        lacking = (lost & ~had) | (parse_mask(left_out.silent) & self._losses.unlisted)
        tells_any = bool(told.lost or told.silent)  # else the peer would be asked for ever
        self._paged = with_member(self._paged, peer.bit, lacking != 0 and tells_any)
        return had != before or self._losses.unlisted != unlisted

    def _on_record(self, peer: Address, got: StreamRecordReceived) -> None:
        """Take the next record of a peer's stream."""
        if peer.state in SHUT_OUT:
            self._membership.drop(peer.name, "the sender is isolated")
            return
        if not self._is_heard(peer, got.incarnation):
            return
        peer.stream.has_gap = False
        match got.record:
            case HostLost() | HostRecovered() as verdict:
                self._losses.hear(peer, verdict)
            case DesiredState() as desired:
                self._desired.merge([desired])
            case record if record.address == peer.name and record.boot == peer.stream.boot:
                self._record(peer, record)
            case _:
                self._membership.drop(
                    peer.name,
                    (
                        "the sender reported a change to a process on another host, but may "
                        "report only its own processes"
                    ),
                )

    def _catch_up(self, peer: Address, recent: tuple[ProcessChanged, ...]) -> None:
        """Hear the records that came while we did not hear the peer, or its agent was away.

        They have to follow on what was heard last; else only the list tells of them.
        """
        for record in recent:
            of_it = record.address == peer.name and record.boot == peer.stream.boot
            if of_it and record.seq == peer.stream.seq + 1:
                self._record(peer, record)

    def _is_heard(self, peer: Address, incarnation: str) -> bool:
        return peer.is_followed and incarnation == peer.stream.loaded_incarnation

    def _record(self, peer: Address, record: TapRecord) -> None:
        if record.seq <= peer.stream.seq:  # the list included it
            return
        peer.stream.seq = record.seq
        self._reports.apply(peer, record)
        match record:
            case ReportsChanged():
                pass
            case ProcessChanged():
                self._changes.change(peer, record)
            case GroupAdded() | GroupRemoved() | GroupsReset():
                self._changes.replace(peer, record)
            case SupervisordLeaving():
                self._changes.leaving(peer, record)
            case _:
                assert_never(record)
