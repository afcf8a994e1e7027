"""The base class for storing the assignment table, on a quorum of hosts or in JetStream.

A store loads the latest committed table for a new master, and commits the master's changes in
batches. Each batch carries the master's epoch, so that the writes of a former master are rejected.
See docs/internals/storage.md.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Final, Protocol

from supvisors.core.protocol.messages import (
    NO_VERSION,
    Batch,
    SavedTable,
    TableFetch,
    TableMessage,
    TableProbe,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.protocol.outputs import SendTableMessage
from supvisors.core.protocol.records import VOTERS_KEY, ClusterRecord, VoterRecord
from supvisors.core.replication.quorum import Quorum
from supvisors.core.replication.replica import Replica
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.immutable import replace
from supvisors.domain.notice import Notice

#: The time after which a master repeats its request, until it has waited for `PATIENCE_S`.
RETRY_S: Final = 0.25
#: The same after that time, and the time between two fetches.
SLOW_RETRY_S: Final = 1.0
#: How long a new master waits for hosts that it does not need, and before a wait is a problem.
PATIENCE_S: Final = 2.0
#: How long a follower may lag behind before that is a problem.
LAG_S: Final = 10.0
#: How long the warning about a restored table is shown.
NOTICE_S: Final = 600.0
#: A move to or from NATS mode skips this many epochs. Hosts that were the last to leave the
#: previous topology may have reached higher epochs there, and their copies must not win later.
MOVE_EPOCH_STEP: Final = 1000
_TABLE_LOST_ALONE: Final = Notice(
    "table_lost",
    "this host could not read its assignment table, so it starts all programs except those whose "
    "stop is saved in another file, and completed jobs may run again",
    "check that the right programs are running, or run 'supvisors cluster restore FILE'",
)


class Election(Protocol):
    """The interface through which a store reads the election result and forces a new epoch."""

    vote: Vote | None
    leads: bool
    master: Address | None

    def exceed(self, epoch: int) -> None:
        """Set the minimum epoch (the number of a master's term) for future elections."""


class Store(ABC):
    """Base class that replicates and saves the master's records (the assignment table).

    It keeps this agent's copy up to date, as the master or as a follower.

    Attributes:
        is_departing: this host is shutting down, and the rest of the cluster is not.
    """

    def __init__(self, shared: Shared, quorum: Quorum, election: Election) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._quorum = quorum
        self._election = election

        self._replica = Replica(shared)
        self.table = Table()
        self.is_departing = False

        self._present = self._local.as_set
        self._away = NO_ADDRESSES
        self._reported: TableState | None = None
        self._fetched_s = NEVER
        self._notice: Notice | None = None
        self._notice_s = NEVER

        self._led: Vote | None = None
        self._reset()

    def _reset(self) -> None:
        """Clear the state of this agent's term as master, such as the uncommitted batch."""
        #: our epoch, or None if this agent is not the master or a higher epoch exists
        self._epoch: Vote | None = None
        self._batch: Batch | None = None
        self._batch_count = 0
        self._saved_states: dict[Address, TableState] = {}
        self._responded = NO_ADDRESSES
        self._waiting_s = self._clock.now
        self._retry_s: float | None = None

    # --- for the core ----------------------------------------------------------------------

    def load(self, saved: SavedTable | None, incarnation: str) -> None:
        """Load the table that was read from disk. `saved` is None without disk storage."""
        self._replica.load(saved, incarnation)
        self.table.load(self._replica.records.values())
        self._waiting_s = self._clock.now
        if self._is_from_other_store:
            self._election.exceed(self._replica.version.epoch + MOVE_EPOCH_STEP)
        self.count_voters()

    @property
    def due_s(self) -> float | None:
        """The monotonic time of the next retry of a request or a disk write, or None."""
        dues = (self._retry_s, self._replica.due_s)
        return min((at_s for at_s in dues if at_s is not None), default=None)

    @property
    def committed_batch(self) -> int:
        """The sequence number of this master's latest batch of table changes; 0 on a follower.

        Followers compare it with their own copy to find out whether they must fetch changes.
        """
        return self._replica.version.number if self.table.is_writable else 0

    @property
    def warnings(self) -> tuple[Notice, ...]:
        """The warnings for operators about problems with replicating or saving the table."""
        notice = self._notice if self._clock.now < self._notice_s + NOTICE_S else None
        return tuple(filter(None, (self.table.problem, notice)))

    @property
    def may_exit(self) -> bool:
        """Whether this agent can exit now without needlessly weakening the cluster's quorum.

        A voter that shuts down waits for its removal from the voters if that lowers the quorum. It
        also waits if the quorum ends with it, so that the master can still move its programs.
        """
        quorum = self._quorum
        # The other host of a pair may have only just returned, and must first get its vote back.
        successors = quorum.directors if quorum.is_pair else quorum.voters
        staying = (self._present & successors) - self._away
        if not self.is_departing or self._local not in quorum.voters:
            return True
        if not staying or not quorum.is_reached(self._present):
            return True  # there will be no master
        return quorum.is_reached(staying) and not quorum.should_shrink(self._away)

    def disk_of_promise(self, epoch: Vote | None) -> str | None:
        """Return the ID of the local storage if `epoch` is the latest master term, and is saved.

        Otherwise return None. The ID changes when the host loses its saved table.
        """
        saved = self._replica.saved
        return saved.disk if epoch == self._replica.promise == saved.promise else None

    def count_voters(self) -> None:
        """Recompute the voters and the quorum size from the stored voter list and the host list."""
        record = self._replica.records.get(VOTERS_KEY)
        if isinstance(record, VoterRecord):
            self._quorum.update(record)
        else:
            self._quorum.update(None, self._replica.version.address)

    def review_founding(self, present: AddressSet, *, is_configured: bool) -> None:
        """Decide whether this host may begin a new cluster of two, whose second host is not up yet.

        Only the first director may, so two new hosts without a network do not both begin one.

        Args:
            is_configured: the hosts come from the options. A host that has joined is never first.
        """
        quorum = self._quorum
        is_new = self._replica.version == NO_VERSION and not self._replica.saved.is_lost
        if not (quorum.is_pair and is_new and is_configured):
            quorum.may_found = False
            return
        quorum.may_found = quorum.directors.first() == self._local.as_set == present

    def advance(self, present: AddressSet, away: AddressSet, *, is_tick: bool) -> None:
        """Load and commit the table as the master, or fetch its latest changes as a follower.

        Call this after the election and before the orchestration.

        Args:
            present: the reachable hosts, including this one.
            away: the hosts that are absent or are shutting down.
        """
        self._present = present
        self._away = away
        led = self._election.vote if self._election.leads else None
        if led != self._led:
            self._led = led
            self._step_down()
            if led is not None:
                self._begin_epoch(led)
        if self._epoch is not None:
            self._lead(self._epoch)
        elif led is None:
            self._follow(is_tick)
        self._save()

    @abstractmethod
    def flush(self, *, may_change_voters: bool) -> None:
        """Start to commit the queued writes as one batch, unless a commit is in progress."""

    def finish_write(self, *, is_saved: bool) -> None:
        """Handle the end of a write of the table to disk, and report the result to the master."""
        self._replica.finish_write(is_saved=is_saved)
        self._report()
        self._save()

    def receive(self, peer: Address, message: TableMessage) -> None:
        """Handle a peer's table replication message. The sender must already be authorized."""
        match message:
            case TableState():
                self._handle_state(peer, message)
            case TableFetch(epoch, version):
                is_served = self.table.is_writable or self._has_batch or epoch.address == peer.name
                if is_served and epoch == self._replica.promise:
                    self._send(peer.name, TableUpdate(epoch, self._replica.since(version)))
            case TableUpdate(epoch, batch) if epoch == self._epoch:
                is_newer = batch.version > self._replica.version and self._replica.fits(batch)
                if is_newer and self._batch is None and not self.table.is_writable:
                    self._adopt(batch)
            case TableUpdate(epoch, batch):
                if self._accept(peer, epoch):
                    self._catch_up(epoch, batch.version, batch)
            case TableProbe(epoch, version):
                if self._accept(peer, epoch):
                    self._reported = None
                    self._catch_up(epoch, version, None)

        self._save()

    # --- as a follower ---------------------------------------------------------------------

    @property
    def _is_director(self) -> bool:
        return self._local in self._quorum.directors

    @property
    def _has_batch(self) -> bool:
        """Whether this agent is the master and has written to the table in its current epoch."""
        return self._epoch is not None and self._replica.version.is_of(self._epoch)

    def _accept(self, peer: Address, epoch: Vote) -> bool:
        """Return whether a master's epoch is accepted, so that its changes may be applied.

        If a conflicting epoch was accepted earlier, send that epoch to the master.
        """
        vote = self._election.vote
        if epoch.address != peer.name or (vote is not None and vote.address != peer.name):
            return False
        if self._replica.accept(epoch):
            return True
        self._send_state(peer.name)
        return False

    def _has(self, epoch: Vote, batch_number: int) -> bool:
        version = self._replica.version
        return version.is_of(epoch) and version.number >= batch_number

    def _catch_up(self, epoch: Vote, version: Version | None, batch: Batch | None) -> None:
        if version is None or not version.is_of(epoch) or self._has(epoch, version.number):
            return
        if batch is not None and self._replica.fits(batch):
            self._adopt(batch)
        else:
            self._fetch(epoch.address, epoch)

    def _follow(self, is_tick: bool) -> None:
        master = self._election.master
        epoch = self._election.vote
        table = self.table
        replica = self._replica
        now = self._clock.now
        table.problem = None

        if master is None or master.heartbeat is None or epoch is None:
            table.is_current = False
            self._waiting_s = now
            return

        self._quorum.is_forced = False
        is_accepted = replica.accept(epoch)
        committed = master.heartbeat.table_batch
        table.is_current = self._has(epoch, committed)
        if table.is_current or not committed:
            self._waiting_s = now
        elif is_accepted:
            self._fetch(master.name, epoch)

        if now >= self._waiting_s + LAG_S:
            table.problem = Notice(
                "table_not_received",
                "this host has not received the latest assignment table from the master, "
                f"{master.name}",
                "check the network between the two hosts",
            )

        if not is_tick:
            return
        if not is_accepted and not self._is_director:
            replica.promise = epoch  # no master relies on the promise of a host that has no vote
        elif not is_accepted or self._quorum.lacks(self._local, replica.saved.disk):
            self._send_state(master.name)

    def _fetch(self, source: str, epoch: Vote) -> None:
        if self._clock.now >= self._fetched_s + SLOW_RETRY_S:
            self._fetched_s = self._clock.now
            self._send(source, TableFetch(epoch, self._replica.version))

    def _adopt(self, batch: Batch) -> None:
        """Apply a batch of table changes from another host to the local copy."""
        self._replica.append(batch)
        if batch.base is None:
            self.table.load(batch.records)
        else:
            self.table.apply(batch.records)
        self._fetched_s = NEVER
        self.count_voters()

    def _save(self) -> None:
        self._replica.save()
        self._report()

    def _report(self) -> None:
        """Send the master the table version and epoch on the local disk, if they changed."""
        saved = self._replica.saved
        if saved is self._reported or saved.promise is None:
            return
        self._reported = saved
        if saved.promise == self._epoch:
            self._handle_state(self._local, saved)
        elif saved.promise == self._replica.promise:
            self._send_state(saved.promise.address)

    def _send_state(self, master: str) -> None:
        if self._is_director and self._addresses.peer(master) is not None:
            self._send(master, self._replica.saved)

    def _send(self, address: str | None, message: TableMessage) -> None:
        if not self._addresses.is_alone:
            self._outbox.emit(SendTableMessage(address, message))

    # --- as the master ---------------------------------------------------------------------

    @abstractmethod
    def _lead(self, epoch: Vote) -> None:
        """As the master, load the latest assignment table if needed, and retry pending requests."""

    @abstractmethod
    def _handle_acknowledgement(self, epoch: Vote, host: Address, state: TableState) -> None:
        """Handle a host's report of the table version that it has saved for this master's epoch."""

    def _begin_epoch(self, epoch: Vote) -> None:
        self._epoch = epoch
        self._fetched_s = NEVER
        self._retry_s = self._clock.now
        # An epoch that we have led before cannot be resumed, because its batches are numbered.
        if epoch != self._replica.promise and self._replica.accept(epoch):
            self._reported = None
            self._save()
        else:
            assert self._replica.promise is not None, "only a promise rejects an epoch"
            self._give_up(self._replica.promise.epoch)

    def _step_down(self) -> None:
        batch = self._batch
        self.table.step_down()
        self.table.is_current = False
        self.table.problem = None
        if batch is not None and batch.version == self._replica.version:
            self.table.apply(batch.records)  # as on a follower, the next master decides its fate
        self._reset()

    def _give_up(self, other_epoch: int) -> None:
        """Stop writing in the current epoch (term as master), and require one above `other_epoch`.

        If this agent remains the master, it continues in a higher epoch.
        """
        assert self._epoch is not None, "only a master has an epoch to give up"
        self._election.exceed(max(other_epoch, self._epoch.epoch + 1))
        self._step_down()

    def _handle_state(self, host: Address, state: TableState) -> None:
        epoch = self._epoch
        if epoch is None or state.promise is None:
            return
        if state.promise == epoch:
            if not self.table.is_writable:
                self._saved_states[host] = state
                self._responded |= host.as_set
            self._handle_acknowledgement(epoch, host, state)
        elif state.promise.epoch >= epoch.epoch:
            self._give_up(state.promise.epoch)

    @property
    def _is_overdue(self) -> bool:
        return self._clock.now >= self._waiting_s + PATIENCE_S

    @property
    def _awaits_directors(self) -> bool:
        """Whether to keep waiting for a reachable voting host to report its table version."""
        return not self._is_overdue and bool(
            (self._present & self._quorum.directors) - self._responded
        )

    def _is_retry_due(self) -> bool:
        """Return whether a request must be repeated now, and if so schedule the next retry."""
        if self._retry_s is None or self._clock.now < self._retry_s:
            return False
        self._retry_s = self._clock.now + (SLOW_RETRY_S if self._is_overdue else RETRY_S)
        return True

    def _fetch_newest(self, epoch: Vote, hosts: AddressSet) -> bool:
        """Request the newest table that these hosts have; return False if ours is as new."""
        found = [(s.version, host) for host, s in self._saved_states.items() if host in hosts]
        version, host = max(found, default=(NO_VERSION, self._local))
        if version <= self._replica.version:
            return False
        self._fetch(host.name, epoch)
        return True

    def _completeness(self, *, has_lost_quorum: bool = False) -> tuple[ClusterRecord, ...]:
        """Return the record with which a new master marks the table as incomplete or complete.

        Args:
            has_lost_quorum: too few voters still have their table, so ours may be outdated.
        """
        stored = self._replica.records.get(ClusterRecord().key)
        record = stored if isinstance(stored, ClusterRecord) else None

        # With `cluster recover`, an operator has accepted whatever the reachable hosts have.
        if self._quorum.is_forced:
            is_marked = record is not None and record.is_incomplete
            return (replace(record, is_incomplete=False),) if record and is_marked else ()

        # A new cluster has no table either, but none of its hosts has a damaged file.
        states = (self._replica.saved, *self._saved_states.values())
        is_blank = self._replica.version == NO_VERSION
        if not has_lost_quorum and not (is_blank and any(each.is_lost for each in states)):
            return ()

        # A single host can start no second copy, and it has saved its stops in other files too.
        if self._addresses.is_alone:
            self._warn("the assignment table is lost", _TABLE_LOST_ALONE)
            return ()

        self._outbox.note("the assignment table is incomplete", level="warn")
        record = record or ClusterRecord(created_ns=self._clock.wall_ns)
        return (replace(record, is_incomplete=True),)

    @property
    def _is_from_nats(self) -> bool:
        """Whether the local copy of the assignment table was last committed in NATS JetStream."""
        record = self._replica.records.get(VOTERS_KEY)
        return isinstance(record, VoterRecord) and record.is_from_nats

    @property
    @abstractmethod
    def _is_from_other_store(self) -> bool:
        """Whether the cluster has switched to or from NATS since the local table was committed."""

    def _skip_epochs(self, epoch: Vote) -> bool:
        """Move to a much higher epoch if the cluster has just switched to or from NATS mode.

        Return whether the current epoch was given up. The jump keeps table copies from the previous
        mode from looking newer.
        """
        least = self._replica.version.epoch + MOVE_EPOCH_STEP
        is_too_low = self._is_from_other_store and epoch.epoch < least
        if is_too_low:
            self._give_up(least)
        return is_too_low

    def _next_version(self, epoch: Vote) -> Version:
        self._batch_count += 1
        return Version(epoch.epoch, self._batch_count, epoch.address, epoch.boot)

    def _commit(self) -> None:
        """Mark the pending batch of changes as committed, now that it is stored durably."""
        assert self._batch is not None, "no batch is in flight"
        if self.table.is_writable:
            self.table.commit_batch()
        else:
            self.table.apply(self._batch.records)
        self.table.is_writable = True
        self.table.is_current = True
        self.table.problem = None
        self._batch = None
        self._retry_s = None
        self._saved_states = {}

    def _warn(self, reason: str, notice: Notice) -> None:
        self._outbox.note(reason, level="warn")
        self._notice = notice
        self._notice_s = self._clock.now
