"""Fetches the snapshots and records of peers, and passes them to the other components.

A peer's records are applied only while its snapshot is loaded and it is not isolated. Records that
the snapshot already covers are skipped.
"""

from __future__ import annotations

from functools import partial
from typing import assert_never

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates, stops_of
from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.ingest.ended_runs import apply_crashes, apply_ended_runs
from supvisors.core.ingest.list_fetches import ListFetches
from supvisors.core.ingest.process_changes import ProcessChangeHandler
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    HistoryReceived,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.core.protocol.messages import HostLost, HostRecovered, HostSets
from supvisors.core.protocol.outputs import FetchStream
from supvisors.core.protocol.records import DesiredState
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address, AddressTrigger
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet


class PeerStreams:
    """Fetches and applies each peer's process snapshot and the stream of updates that follows."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        changes: ProcessChangeHandler,
        desired: DesiredStates,
        limits: PeerLimits,
    ) -> None:
        self._membership = coordinator.membership
        self.apply_ended = partial(apply_ended_runs, shared)
        self.apply_crashes = partial(apply_crashes, shared)
        self._changes = changes
        self._processes = shared.processes
        self._reports = shared.reports
        self._losses = coordinator.losses
        self._desired = desired
        self._addresses = shared.addresses

        self._asked_about: dict[Address, AddressSet] = {}
        #: The peers that were asked for a new snapshot. The bus buffers their records meanwhile.
        self._awaited = NO_ADDRESSES
        #: The peers whose snapshots have missing pages.
        self._paged = NO_ADDRESSES
        #: The lost hosts in each peer's pages so far. A duplicate page may arrive after the last.
        self._received_lost: dict[Address, AddressSet] = {}
        self._lists = ListFetches(
            shared.clock,
            self._membership,
            self._request_snapshot,
            limits.connect_s,
            has_members=coordinator.directors.has_members,
        )

        self._directors = coordinator.directors
        self._director_changes = coordinator.director_changes
        self._table = coordinator.table
        self._roster = coordinator.roster
        self._enrolment = coordinator.enrolment
        #: The directors whose rosters may have entries that the local one lacks.
        self._ahead = NO_ADDRESSES
        self._publisher = shared.publisher
        self._outbox = shared.outbox

    def handle(
        self,
        peer: Address,
        fact: StreamRecordReceived | StreamGap | SnapshotReceived | HistoryReceived,
        leads: bool,
    ) -> None:
        """Handle a peer's process update or snapshot, its past events, or a gap in its updates.

        Args:
            leads: this agent is the master.
        """
        match fact:
            case StreamRecordReceived():
                self._on_record(peer, fact)
            case StreamGap():
                self._on_gap(peer, fact)
            case SnapshotReceived():
                self._awaited -= peer.as_set
                self._on_snapshot(peer, fact, leads)
            case HistoryReceived(past=history):
                self._changes.sequencer.handle_history(peer, history)
            case _:
                assert_never(fact)

    def _on_gap(self, peer: Address, missed: StreamGap) -> None:
        if self._accepts_records(peer, missed.incarnation):
            peer.stream.has_gap = True
            self.fetch(peer)

    def fetch(self, peer: Address) -> None:
        """Request a peer's process snapshot or missing updates if needed. Safe to repeat."""
        heartbeat = peer.heartbeat
        if not peer.is_followed or heartbeat is None:
            return
        is_new = heartbeat.ready and peer.stream.loaded_incarnation != peer.incarnation
        is_ahead = self._roster.lacks(heartbeat) and self._directors.includes(peer.name)
        self._ahead = self._ahead.with_member(peer, is_ahead)
        if peer in self._paged or ((is_new or is_ahead) and peer.liveness.relay is None):
            self._lists.request(peer)
        elif peer.liveness.relay is not None or peer.stream.has_gap:
            self._send_fetch(peer, whole=False)
        elif (unlisted := self._unlisted(peer)) or peer in self._awaited:
            self._asked_about[peer] = self._asked_about.get(peer, NO_ADDRESSES) | unlisted
            self._lists.request(peer)

    def tick(self) -> None:
        """Send the periodic requests for peer data that heartbeats do not trigger.

        They fetch the updates of peers that are reachable only through another host, the remaining
        pages of snapshots, and snapshots that have not arrived.
        """
        self._paged = AddressSet.of(
            peer for peer in self._addresses.of(self._paged) if peer.is_followed
        )
        if self._table.is_writable:  # a snapshot may have arrived before this agent was the master
            demoted = self._addresses.set_of(self._director_changes.demoted)
            self._awaited |= demoted & self._membership.usable
        self._lists.advance()
        due = self._membership.relayed | self._paged | self._ahead | self._awaited
        for peer in self._addresses.of(due):
            self.fetch(peer)

    def _request_snapshot(self, peer: Address) -> None:
        is_loaded = peer.stream.loaded_incarnation == peer.incarnation
        self._awaited = self._awaited.with_member(peer, is_loaded)
        self._send_fetch(peer, whole=True)

    def _send_fetch(self, peer: Address, *, whole: bool) -> None:
        via = peer.liveness.relay
        received_hosts = None
        if via is not None and not self._directors.includes(via):
            return

        if peer not in self._paged:
            self._received_lost.pop(peer, None)

        asked = self._addresses[via] if via is not None else peer
        if asked not in self._membership.needs_long_form:
            listed = self._addresses.all - self._losses.unlisted
            received_hosts = HostSets(
                self._received_lost.get(peer, NO_ADDRESSES).format(), listed.format()
            )
        if peer in self._ahead:  # index sets are meaningless while the rosters differ
            received_hosts = HostSets(roster=True)

        self._outbox.emit(FetchStream(peer.name, peer.incarnation, whole, via, received_hosts))

    def _unlisted(self, peer: Address) -> AddressSet:
        """Return the hosts whose process states this agent lacks and should request from a peer.

        Their agents exited before sending a snapshot here. A peer that also misses their heartbeats
        includes their processes in its own snapshot. Each peer is asked only once per host.
        """
        known = peer.report.late - peer.report.unlisted
        if not known or not self._directors.includes(peer.name):
            return NO_ADDRESSES
        return (known & self._losses.unlisted) - self._asked_about.get(peer, NO_ADDRESSES)

    def _merge_desired(self, peer: Address, snapshot: PeerSnapshot) -> None:
        self._desired.merge(snapshot.desired)
        if snapshot.stops is not None and self._director_changes.accept_handover(peer.name):
            self._desired.merge(stops_of(peer.name, snapshot.stops))

    def _on_snapshot(self, peer: Address, fetched: SnapshotReceived, leads: bool) -> None:
        """Apply a peer's snapshot: its processes, the host list, desired state and lost hosts."""
        if peer.state in ISOLATED_STATES:
            self._membership.drop(peer.name, "the sender is isolated")
            return
        if not peer.is_followed:
            return

        if fetched.incarnation != peer.incarnation:
            if peer.liveness.relay is None:
                return
            self._membership.introduce(peer, fetched.incarnation, peer.secret)

        snapshot = fetched.peer_list
        self._enrolment.merge(snapshot.roster)
        if self._addresses.get(peer.name) is None:  # it has removed itself
            return
        self._merge_desired(peer, snapshot)

        is_same_incarnation = peer.stream.boot == snapshot.tap_boot
        self._catch_up(peer, snapshot)

        self._reports.load(peer, snapshot, is_same_incarnation=is_same_incarnation)
        has_new_hosts = self._apply_hosts(peer, snapshot, leads)
        is_whole = peer not in self._paged
        self._losses.publish_survivors(
            peer, snapshot.processes, is_same_supervisord=is_same_incarnation
        )
        self._changes.load(peer, snapshot.processes)
        peer.stream.loaded_incarnation = fetched.incarnation
        if is_whole:
            self._membership.step(peer, AddressTrigger.CHECKED)

        self._changes.sequencer.handle_snapshot(
            peer, snapshot.tap_boot, peer.stream.number, snapshot.recent
        )
        self._publisher.loading(peer)

        if is_whole:
            self._lists.done(peer)
        elif has_new_hosts:  # otherwise each duplicate page would double the requests
            self._lists.next_page(peer)

    def _apply_hosts(self, peer: Address, snapshot: PeerSnapshot, leads: bool) -> bool:
        """Store a peer snapshot's data on lost and unreachable hosts. Return whether any is new."""
        left_out = snapshot.left_out or HostSets()
        lost = AddressSet.parse(left_out.lost) & self._addresses.all
        before = self._received_lost.get(peer, NO_ADDRESSES)
        self._losses.handle_snapshot(peer, snapshot.lost, before & lost, leads)
        unlisted = self._losses.unlisted
        self._losses.adopt(snapshot.silent)
        received_hosts = before | self._addresses.set_of(each.address for each in snapshot.lost)
        self._received_lost[peer] = received_hosts
        lacking = (lost - received_hosts) | (
            AddressSet.parse(left_out.silent) & self._losses.unlisted
        )
        has_hosts = bool(snapshot.lost or snapshot.silent)  # otherwise the requests would never end
        self._paged = self._paged.with_member(peer, lacking and has_hosts)
        return received_hosts != before or self._losses.unlisted != unlisted

    def _on_record(self, peer: Address, received: StreamRecordReceived) -> None:
        """Apply a peer's next update: a process change, a host loss or an operator command."""
        if peer.state in ISOLATED_STATES:
            self._membership.drop(peer.name, "the sender is isolated")
            return
        if not self._accepts_records(peer, received.incarnation):
            return

        peer.stream.has_gap = False
        match received.record:
            case HostLost() | HostRecovered() as loss:
                self._losses.handle_record(peer, loss)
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

    def _catch_up(self, peer: Address, snapshot: PeerSnapshot) -> None:
        """Apply the records that were missed while the peer was unreachable or its agent was down.

        They must continue from the last applied record. Otherwise only the snapshot shows their
        effect. In both cases, the peer's stream then continues after the snapshot.
        """
        for record in snapshot.recent:
            is_from_peer = record.address == peer.name and record.boot == peer.stream.boot
            if is_from_peer and record.seq == peer.stream.seq + 1:
                self._record(peer, record)

        peer.stream.boot = snapshot.tap_boot
        peer.stream.seq = snapshot.tap_seq
        peer.stream.has_gap = False
        peer.stream.number = snapshot.tap_number

    def _accepts_records(self, peer: Address, incarnation: str) -> bool:
        return peer.is_followed and incarnation == peer.stream.loaded_incarnation

    def _record(self, peer: Address, record: TapRecord) -> None:
        if record.seq <= peer.stream.seq:  # covered by the snapshot
            return
        if not self._processes.has_room_for(peer, record):
            # Skipping only this record could hide a running copy. A new snapshot either fits or is
            # rejected, and until one arrives the host is treated like a host without an agent.
            self._outbox.note("a host has too many programs", ("address", peer.name), level="warn")
            peer.stream.invalidate()
            return

        peer.stream.seq = record.seq
        self._reports.apply(peer, record)
        match record:
            case ReportsChanged():
                self._changes.update_health(peer, record)
            case ProcessChanged():
                self._changes.change(peer, record)
            case GroupAdded() | GroupRemoved() | GroupsReset():
                self._changes.replace(peer, record)
            case SupervisordLeaving():
                self._changes.leaving(peer, record)
            case _:
                assert_never(record)
