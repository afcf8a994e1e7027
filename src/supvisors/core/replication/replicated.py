"""The store of mesh and star mode, which replicates the table to a quorum of the voters.

It is the view change and normal operation of Viewstamped Replication, with Raft's single-server
membership changes. `tests/simulation/model/replication.pml` is its model; see
docs/internals/storage.md.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.messages import (
    NO_VERSION,
    Batch,
    TableProbe,
    TableState,
    TableUpdate,
    Vote,
)
from supvisors.core.protocol.records import DIRECTORS_KEY, DirectorRecord, TableRecord, VoterRecord
from supvisors.core.replication.store import RETRY_S, Store
from supvisors.core.replication.table import WHILE_NOT_COMMITTED
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.notice import Notice

#: A recovery skips this many epochs, to exceed those that only the lost hosts knew.
RECOVERY_EPOCH_STEP: Final = 1000
#: The hosts that one warning names.
NAMES_MAX: Final = 10


class ReplicatedStore(Store):
    """Stores the master's records (the assignment table) by replicating them to voting hosts.

    A batch of changes is committed when a quorum of the voters has written it to disk.
    """

    #: Our table was committed by this agent, which has been the master ever since.
    _is_incumbent = False

    def _reset(self) -> None:
        super()._reset()
        self._acknowledged = NO_ADDRESSES
        self._applicants: dict[Address, str] = {}
        self._is_incumbent = self._is_incumbent and self._led is not None

    def recover(self, highest_epoch: int) -> None:
        """Force this agent to become master without a quorum, on an operator's request.

        The reachable hosts that can become master then replace the previous voters.
        """
        self._quorum.is_forced = True
        self._election.exceed(highest_epoch + RECOVERY_EPOCH_STEP)
        self._step_down()

    def flush(self, *, may_change_voters: bool) -> None:
        epoch = self._epoch
        if epoch is None or self._batch is not None or not self.table.is_writable:
            return
        if may_change_voters and (voters := self._next_voters()) is not None:
            self.table.write(voters)
            self._outbox.note("voters changed", ("voters", voters.names), level="debug")
        if records := self.table.begin_batch():
            self._propose(epoch, records)
            # With no disk and no peer, the orchestration needs another iteration.
            if self._batch is None:
                self._retry_s = self._clock.now

    def _next_voters(self) -> VoterRecord | None:
        quorum = self._quorum
        queued = None if self.table.is_committed(DIRECTORS_KEY) else self.table.get(DIRECTORS_KEY)
        if quorum.record is None:
            is_single = quorum.directors == self._local.as_set and queued is None
            return (
                None if is_single else VoterRecord.of({self._local.name: self._replica.saved.disk})
            )

        if isinstance(queued, DirectorRecord) and queued.directors:
            # A demoted host stops voting at once, so it must leave the voters in the same batch.
            return quorum.without_demoted(queued.names)

        self._applicants = {
            host: disk
            for host, disk in self._applicants.items()
            if host in self._present & quorum.directors and quorum.lacks(host, disk)
        }
        return quorum.next_change(self._applicants, self._present, self._away)

    def _propose(self, epoch: Vote, records: tuple[TableRecord, ...]) -> None:
        self._batch = Batch(self._replica.version, self._next_version(epoch), records)
        self._replica.append(self._batch)
        self.count_voters()  # new voters apply from their own batch on
        self._acknowledged = NO_ADDRESSES
        self._waiting_s = self._clock.now
        self._retry_s = self._clock.now + RETRY_S
        self._send(None, TableUpdate(epoch, self._batch))
        self._save()

    def _handle_acknowledgement(self, epoch: Vote, host: Address, state: TableState) -> None:
        quorum = self._quorum
        if state.version.is_of(epoch) and quorum.lacks(host, state.disk):
            self._applicants[host] = state.disk
        if self._batch is None or state.version != self._batch.version:
            return
        if quorum.counts(host, state.disk):
            self._acknowledged |= host.as_set
        if quorum.is_reached(self._acknowledged):
            self._commit()
            self._is_incumbent = True

    def _lead(self, epoch: Vote) -> None:
        if not self._has_batch:
            self._prepare(epoch)
        if self._batch is None and self.table.is_writable:
            self._retry_s = None
        if not self._is_retry_due():
            return
        quorum = self._quorum
        self._send(None, TableProbe(epoch, self._replica.version if self._has_batch else None))
        if not self._is_overdue:
            return
        self.table.problem = self._explain()
        replaced = quorum.replaced(self._applicants)
        if replaced and not quorum.is_reached(quorum.voters - replaced):
            self._give_up(epoch.epoch)  # only a new epoch can replace the voters

    def _prepare(self, epoch: Vote) -> None:
        """As a new master, fetch the newest assignment table and start to commit it in our epoch.

        This waits until a quorum has accepted our epoch, so that no committed change is missed.
        """
        quorum = self._quorum

        # Unless quorums overlap, any reachable director may have the newest table.
        has_overlap = not (quorum.is_low or quorum.is_forced or quorum.record is None)
        if (not has_overlap or self._is_from_nats) and self._awaits_directors:
            return
        if not quorum.may_elect(self._responded) and not self._is_overdue:
            return

        # With a low quorum, both sides of a partition may have committed changes. The master that
        # stays keeps its own table.
        keeps_own_table = quorum.is_low and self._is_incumbent
        if not keeps_own_table and self._fetch_newest(epoch, quorum.voters):
            return

        # Without a quorum of voters that still have their table, any director's copy may be newer.
        has_quorum = quorum.is_reached(self._promised())
        if not has_quorum and self._fetch_newest(epoch, quorum.directors):
            return

        records = self._first_records(has_quorum=has_quorum)
        if records is None or self._skip_epochs(epoch):
            return

        quorum.is_forced = False
        self._propose(epoch, records)

    def _first_records(self, *, has_quorum: bool) -> tuple[TableRecord, ...] | None:
        """Return the records to store in a new master's first batch, or None if it must wait."""
        quorum = self._quorum
        disks = {host: state.disk for host, state in self._saved_states.items()}

        # The voters are recorded only for a new cluster of several hosts, or after NATS mode.
        if has_quorum:
            is_first = quorum.record is None and quorum.directors != self._local.as_set
            voters = (quorum.with_disks(disks),) if is_first or self._is_from_nats else ()
            return (*voters, *self._completeness())

        # The second host of a new cluster becomes a voter when it arrives.
        if quorum.may_found and disks:
            return (VoterRecord.of({self._local.name: disks[self._local]}),)

        # The voters are replaced for `cluster recover`, or if no director can have a newer table.
        if disks and (quorum.is_forced or quorum.directors <= self._responded):
            return self._replace_voters(disks)
        return None

    @property
    def _is_from_other_store(self) -> bool:
        return self._is_from_nats

    def _promised(self) -> AddressSet:
        """Return the voters that have accepted our epoch and have not lost their saved table."""
        is_blank = self._replica.version == NO_VERSION and not self._quorum.is_low
        return AddressSet.of(
            host
            for host, state in self._saved_states.items()
            # A damaged file proves that the cluster is not new.
            if self._quorum.counts(host, state.disk) and not (is_blank and state.is_lost)
        )

    def _replace_voters(self, disks: dict[Address, str]) -> tuple[TableRecord, ...]:
        if self._quorum.directors == self._local.as_set and self._quorum.record is None:
            return self._completeness()

        voters = VoterRecord.of({host.name: disk for host, disk in disks.items()})
        quorum = self._quorum
        if not quorum.is_forced and quorum.voters and self._promised() == quorum.voters:
            return (voters,)  # the other voters are no longer directors, as after a move to a star
        if quorum.is_pair and quorum.record is not None and self._promised():
            # One of two voters is off or has a new disk. The other has all that they committed.
            return voters, *self._completeness()
        if not quorum.is_forced:
            return voters, *self._completeness(has_lost_quorum=True)

        self._warn(
            "the voters had lost their quorum, and were replaced by the reachable directors",
            Notice(
                "voters_replaced",
                "'cluster recover' has continued with the newest assignment table that it found, "
                "so recent starts, stops and other changes may be lost",
                "check that the right programs are running, and repeat recent commands if "
                "necessary. This warning ends ten minutes after the recovery",
            ),
        )
        return voters, *self._completeness()

    def _explain(self) -> Notice:
        quorum = self._quorum
        done = self._acknowledged if self._has_batch else self._promised()
        missing = [host.name for host in self._addresses.of(quorum.voters - done)]

        cause = "the newest copy has not arrived from another host"
        if missing and not quorum.is_reached(done):
            cause = (
                f"{quorum.size} of the voters must save it, and these have not: "
                f"{', '.join(missing[:NAMES_MAX])}"
            )

        return Notice(
            "table_not_committed",
            "the master starts and stops nothing, because the assignment table cannot be "
            f"committed: {cause}. {WHILE_NOT_COMMITTED}",
            "check the disks and the network of those hosts. If they are lost for good, run "
            "'supvisors cluster recover' on the master",
        )
