"""The sending and receiving ends of an agent's stream of records. This module does no I/O.

A stream is identified by an address and the incarnation (`boot`) of its agent. An inbox delivers a
snapshot first, and then each later record exactly once and in order. It reports a gap once, before
the records that follow the gap. A late message from a replaced incarnation never makes the inbox
switch back. The memory use of both ends is bounded.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from supvisors.core.protocol.inputs import (
    BusInput,
    HeartbeatReceived,
    PeerSnapshot,
    SnapshotReceived,
    StreamGap,
    StreamRecord,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import Heartbeat

#: How many of this agent's records a peer can fetch. A peer that is further behind gets a snapshot.
OUTBOX_RECORDS_MAX: Final = 2000
#: How many records of each peer are buffered for third hosts to fetch.
INBOX_RECORDS_MAX: Final = 200
#: The lower limit on a director, where 200 records for each of 1,000 members would double its
#: memory.
MEMBER_RECORDS_MAX: Final = 20
#: How many records may wait for a missing earlier record or for a snapshot.
EARLY_RECORDS_MAX: Final = 500
#: How many replaced incarnations are remembered for each peer.
PAST_BOOTS_MAX: Final = 8
#: The limit of pending fetches for one peer's stream. Above it, the oldest is abandoned.
PENDING_FETCHES_MAX: Final = 8
#: The consecutive heartbeats that confirm a doubtful incarnation; see `_accept_successor`.
CONFIRMING_HEARTBEATS: Final = 3


class _Ring:
    """A ring buffer with the latest records of a stream. `seq` is the number of the last one."""

    def __init__(self, size: int) -> None:
        self.seq = 0
        self._records: deque[StreamRecord] = deque(maxlen=size)

    def restart(self, seq: int) -> None:
        self.seq = seq
        self._records.clear()

    def append(self, record: StreamRecord) -> None:
        self.seq += 1
        self._records.append(record)

    def after(self, seq: int) -> tuple[StreamRecord, ...] | None:
        """Return the records after `seq`, or None if some of them are no longer buffered."""
        count = self.seq - seq
        if count > len(self._records):
            return None
        return tuple(self._records)[-count:] if count > 0 else ()


class StreamOutbox:
    """Numbers the records that this agent broadcasts, and buffers the latest for resending.

    Args:
        boot: the unique ID of this run of the agent.
        size: how many records are buffered.
    """

    def __init__(self, boot: str, size: int = OUTBOX_RECORDS_MAX) -> None:
        self.boot = boot
        self._ring = _Ring(size)

    @property
    def seq(self) -> int:
        """Number of the last record, 0 before the first."""
        return self._ring.seq

    def append(self, record: StreamRecord) -> int:
        """Add a record, and return its number."""
        self._ring.append(record)
        return self._ring.seq

    def after(self, boot: str, seq: int) -> tuple[StreamRecord, ...] | None:
        """Return the records after `seq`; None if they are gone or `boot` is not this agent's."""
        return self._ring.after(seq) if boot == self.boot else None


class StreamInbox:
    """Receives the heartbeats and records of one peer, and puts the records in order.

    Args:
        address: the peer.
        dropped: called with the reason for each dropped message.
        size: how many delivered records are buffered for third hosts to fetch.
    """

    def __init__(
        self,
        address: str,
        dropped: Callable[[str], None],
        size: int = INBOX_RECORDS_MAX,
    ) -> None:
        self.address = address
        self.boot = ""
        self._dropped = dropped
        self._replaced_boots: deque[str] = deque(maxlen=PAST_BOOTS_MAX)
        #: Whether the peer itself has confirmed `boot`, and not only a third host.
        self._is_first_hand = False
        self._heartbeat_number = -1
        self._sent_ms = 0
        # An unconfirmed incarnation, the number of its last heartbeat, and its heartbeat count.
        self._candidate = ("", -1, 0)
        self._delivered = _Ring(size)
        self._fetches: dict[int, str] = {}
        self._has_snapshot = False
        self._awaits_snapshot = False
        self._early: dict[int, StreamRecord] = {}
        self._known_seq = 0  # the highest record number that is known to exist
        self._missed_after: int | None = None  # the position of the gap that was reported last

    def forget(self) -> None:
        """Discard the buffered records, and deliver none until the next snapshot arrives.

        The inbox still remembers which earlier runs of the peer's agent have been replaced.
        """
        self._has_snapshot = False
        self._awaits_snapshot = False
        self._delivered.restart(0)
        self._early = {}
        self._known_seq = 0
        self._missed_after = None
        self._fetches.clear()

    # Broadcasts

    def handle_heartbeat(
        self, boot: str, last_seq: int, sent_ms: int, heartbeat: Heartbeat, local_ms: int
    ) -> list[BusInput]:
        """Handle a heartbeat sent after record `last_seq`, and return the inputs for the core."""
        if boot != self.boot:
            if not self._accept_successor(boot, sent_ms, heartbeat.number):
                return []
            if self._is_first_hand:
                self._replaced_boots.append(self.boot)
            self._follow(boot)
        elif heartbeat.number <= self._heartbeat_number:
            self._dropped("late heartbeat")
            return []
        self._is_first_hand = True
        self._candidate = ("", -1, 0)
        self._heartbeat_number = heartbeat.number
        self._sent_ms = sent_ms
        self._known_seq = max(self._known_seq, last_seq)
        return [
            HeartbeatReceived(self.address, sent_ms, local_ms, boot, heartbeat),
            *self._deliver_ready(),
        ]

    def _accept_successor(self, boot: str, sent_ms: int, number: int) -> bool:
        """Return whether a heartbeat with a new run ID (`boot`) means that the peer restarted.

        A delayed heartbeat from a dead incarnation that this agent never saw must not replace the
        live one. Its older timestamp reveals it. But the peer's clock may have been set back, so
        such an incarnation is accepted after `CONFIRMING_HEARTBEATS` heartbeats without one from
        the current incarnation in between.

        An agent that outlived its supervisord may still send heartbeats after its successor has
        started, and be mistaken for the newer one. A replaced incarnation is therefore accepted
        again under the same condition.
        """
        is_later = sent_ms > self._sent_ms
        is_replaced = boot in self._replaced_boots
        if is_replaced and not is_later:
            self._dropped("sent before the agent restarted")
            return False
        if not is_replaced and (is_later or not self._is_first_hand):
            return True
        candidate, last, count = self._candidate
        if boot != candidate:
            last = -1
            count = 0
        if number > last:
            self._candidate = (boot, number, count + 1)
        if self._candidate[2] >= CONFIRMING_HEARTBEATS:
            if is_replaced:
                self._replaced_boots.remove(boot)
            return True
        self._dropped(
            "sent before the agent restarted" if is_replaced else "unconfirmed agent restart"
        )
        return False

    def _follow(self, boot: str) -> None:
        fetches = dict(self._fetches)  # the pending responses may come from the new agent
        self.forget()
        self._fetches = fetches
        self.boot = boot
        self._heartbeat_number = -1
        self._is_first_hand = False

    def _dropped_for_boot(self, boot: str) -> None:
        if boot in self._replaced_boots:
            self._dropped("sent before the agent restarted")
        else:
            self._dropped("from an unknown agent process")

    def record(self, boot: str, seq: int, record: StreamRecord) -> list[BusInput]:
        """Accept record number `seq` from the peer, and return the records that are now in order.

        The result is a list of inputs for the core, which may also report a gap.
        """
        if boot != self.boot:
            self._dropped_for_boot(boot)
            return []
        if seq in self._early or (self._has_snapshot and seq <= self._delivered.seq):
            self._dropped("duplicate")
            return []
        self._known_seq = max(self._known_seq, seq)
        if len(self._early) < EARLY_RECORDS_MAX or seq == self._delivered.seq + 1:
            self._early[seq] = record
        else:
            self._dropped(
                "too many messages were waiting for an earlier message that has not arrived"
            )
        return self._deliver_ready()

    # Fetches

    def begin_fetch(self, number: int, peer: str, boot: str, whole: bool) -> int | None:
        """Register a request to `peer`, and return the record number after which to fetch.

        Return None if a snapshot must be fetched instead. If a snapshot of the current stream is
        requested, new records wait until it arrives.
        """
        follows = self._has_snapshot and boot == self.boot
        self._awaits_snapshot = follows and whole
        while len(self._fetches) >= PENDING_FETCHES_MAX:
            del self._fetches[next(iter(self._fetches))]
        self._fetches[number] = peer
        return self._delivered.seq if follows and not whole else None

    def handle_nothing_yet(self, number: int, peer: str) -> list[BusInput]:
        """Handle a response that `peer` has no snapshot yet, and return the inputs for the core.

        Records that were waiting for that snapshot are now delivered.
        """
        if self._close_request(number, peer):
            self._awaits_snapshot = False
        return self._deliver_ready()

    def handle_snapshot(
        self, number: int, peer: str, boot: str, seq: int, peer_list: PeerSnapshot
    ) -> list[BusInput]:
        """Handle a snapshot that covers records up to `seq`; return the inputs for the core."""
        if not self._close_request(number, peer):
            return []
        if boot != self.boot:
            if peer == self.address or boot in self._replaced_boots:
                self._dropped_for_boot(boot)
                return []
            self._follow(boot)
        self._awaits_snapshot = False
        if self._has_snapshot and seq < self._delivered.seq:
            self._dropped("late response")
            return self._deliver_ready()
        advances = not self._has_snapshot or seq > self._delivered.seq
        # Deliver buffered records first, because a snapshot does not contain all their information.
        held = self._deliver(up_to=seq) if self._has_snapshot else []
        self._has_snapshot = True
        self._missed_after = None
        self._delivered.restart(seq)
        self._discard_obsolete(keeps_later=advances)
        return [*held, SnapshotReceived(self.address, boot, peer_list), *self._deliver_ready()]

    def handle_records(
        self, number: int, peer: str, boot: str, after: int, records: Sequence[StreamRecord]
    ) -> list[BusInput]:
        """Handle fetched records that follow number `after`; return the inputs for the core."""
        if not self._close_request(number, peer):
            return []
        if boot != self.boot or not self._has_snapshot or after > self._delivered.seq:
            self._dropped("late response")
            return []
        fresh = records[self._delivered.seq - after :]
        self._early.update(enumerate(fresh, self._delivered.seq + 1))
        self._missed_after = None
        self._discard_obsolete(keeps_later=bool(fresh))
        return self._deliver_ready()

    def after(self, boot: str, seq: int) -> tuple[StreamRecord, ...] | None:
        """Return the records after `seq` for another host that missed them; None if unavailable."""
        return self._delivered.after(seq) if self._has_snapshot and boot == self.boot else None

    @property
    def delivered_seq(self) -> int | None:
        """The number of the last delivered record, or None before the first snapshot."""
        return self._delivered.seq if self._has_snapshot else None

    def _close_request(self, number: int, peer: str) -> bool:
        if self._fetches.get(number) != peer:
            self._dropped("late response")
            return False
        for older in [each for each in self._fetches if each <= number]:
            del self._fetches[older]
        return True

    # Delivery

    def _discard_obsolete(self, keeps_later: bool) -> None:
        """Discard the buffered records that a response has made obsolete.

        If the response brought nothing new, the peer lacks the records that it announced, and the
        later records are discarded too. The gap is then reported again at the next heartbeat.
        Reporting it now would make the core repeat the request without a pause.
        """
        delivered = self._delivered.seq
        self._early = {s: r for s, r in self._early.items() if keeps_later and s > delivered}
        self._known_seq = max(self._early, default=delivered)

    def _deliver(self, up_to: int) -> list[BusInput]:
        """Deliver the buffered records that follow without a gap, up to number `up_to`."""
        facts: list[BusInput] = []
        while (seq := self._delivered.seq + 1) <= up_to and seq in self._early:
            self._delivered.append(record := self._early.pop(seq))
            facts.append(StreamRecordReceived(self.address, self.boot, record))
        return facts

    def _deliver_ready(self) -> list[BusInput]:
        """Deliver the records that are next in order, and report a new gap if there is one."""
        if not self._has_snapshot or self._awaits_snapshot:
            return []
        facts = self._deliver(up_to=self._delivered.seq + len(self._early))
        delivered = self._delivered.seq
        if self._known_seq > delivered and self._missed_after != delivered:
            self._missed_after = delivered
            facts.append(StreamGap(self.address, self.boot))
        return facts
