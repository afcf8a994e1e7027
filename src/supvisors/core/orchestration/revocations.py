"""Ends the permit of a lost host before the master replaces its programs, and restores it later.

1. The master commits `HostRecord.is_revoked`. Each director that has it stops acknowledging.
2. It asks each for a *promise*, which says when that director's last acknowledgement is over.
3. With the promises of a majority it knows when the permit ends, and passes that to `reconcile()`.
4. When the host is back and the replaced runs are dead, it clears `is_revoked`.

The record is on the voters' disks, so the promises outlast their reboots and any election. See
docs/internals/permits.md, and the model in `tests/simulation/model/revocations.pml`.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from supvisors.core.cluster.acknowledgements import Acknowledgements
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.protocol.messages import CallResult, Vote
from supvisors.core.protocol.records import HostRecord, slot_key
from supvisors.core.reconciler.model import HostState, LostPermit, PermitWait
from supvisors.core.reconciler.permits import must_not_continue
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.domain.immutable import replace
from supvisors.domain.permits import PERMIT_MARGIN, Fencing

#: The ports of a switch return seconds apart after its reboot. A master that has regained its
#: quorum waits this long for a host, whose suspended programs may have their data in memory. The
#: spanning tree protocol blocks a port for 30 s.
RECONNECT_WAIT_S: Final = 35.0


@dataclass(slots=True)
class _Promises:
    """The answers for one revocation, and the voters that have yet to answer a call.

    Attributes:
        ends_s: by voter, when its last acknowledgement is over.
    """

    ends_s: dict[Address, float] = field(default_factory=dict)
    pending: set[Address] = field(default_factory=set)


class Revocations:
    """Revokes and restores permits as the master, and maintains `Hosts.permits` on any director."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        hosts: Hosts,
        control_loop: ControlLoop,
        acknowledgements: Acknowledgements,
    ) -> None:
        self._addresses = shared.addresses
        self._reports = shared.reports
        self._clock = shared.clock
        self._coordinator = coordinator
        self._table = coordinator.table
        self._desired = desired
        self._hosts = hosts
        self._control_loop = control_loop
        self._acknowledgements = acknowledgements

        #: The hosts that are lost, or whose record still says so.
        self._watched: set[str] = set()
        self._changed: set[str] = set()
        self._promises: dict[str, _Promises] = {}
        self._epoch: Vote | None = None

    @property
    def has_work(self) -> bool:
        return bool(self._changed)

    def follow(self, name: str) -> None:
        """Note that a host, or its record in the table, may have changed."""
        record = self._hosts.record(name)
        is_lost = self._hosts.get(name).state is HostState.LOST
        if name in self._watched or (record and (record.lost_at or is_lost)):
            self._watched.add(name)
            self._changed.add(name)

    def revoke(self, *, may_act: bool, is_tick: bool) -> None:
        """Advance the revocations of the lost hosts. Call this before `reconcile()`."""
        epoch = self._coordinator.leadership.vote if may_act else None
        if epoch != self._epoch:
            self._epoch = epoch
            self._promises.clear()
            is_tick = True

        names = sorted(self._watched if is_tick else self._changed)
        self._changed.clear()
        for name in names:
            permit = self._permit_of(name, asks_again=is_tick)
            if self._hosts.set_permit(name, permit):
                self._control_loop.mark_host(name)

    def restore(self) -> None:
        """Let the hosts that are back have permits again. Call this after `reconcile()`."""
        if self._epoch is None or not self._control_loop.is_up_to_date:
            return
        for name in sorted(self._watched.difference(self._hosts.permits)):
            record = self._hosts.record(name)
            if record is None or not record.lost_at:
                self._watched.discard(name)
            elif self._hosts.get(name).state is HostState.REPORTING and not self._has_old_copy(
                name
            ):
                self._promises.pop(name, None)
                self._table.write(replace(record, lost_at=0, is_revoked=False))

    def _has_old_copy(self, name: str) -> bool:
        for namespec, report in self._reports.of_host(name).items():
            outcome = self._control_loop.get(slot_key(namespec))
            if outcome is not None and report.run and must_not_continue(outcome, name, report.run):
                return True
        return False

    # --- one lost host ---------------------------------------------------------------------

    def _permit_of(self, name: str, *, asks_again: bool) -> LostPermit | None:
        """Return what is known of a host's permit, or None if no replacement needs to wait."""
        record = self._hosts.record(name)
        if record is None or self._hosts.get(name).state is not HostState.LOST:
            return None
        if self._needs_confirmation(name):
            return LostPermit(PermitWait.STANDING, self._write_loss(record).lost_at)
        if not (record.has_guard and self._acknowledgements.fencing is Fencing.PERMITS):
            return None

        record = self._write_loss(record, revokes=not self._may_reconnect(name))
        if not record.is_revoked:
            wait = PermitWait.RECONNECTION if record.lost_at else PermitWait.PROMISES
            return LostPermit(wait, record.lost_at)

        # Only the master asks for promises, and only for those that a reboot cannot undo.
        if self._epoch is None or not self._table.is_committed(record.key):
            return LostPermit(PermitWait.PROMISES, record.lost_at)

        # A standing permit is asked about again, because its host may give it up.
        if name not in self._promises:
            self._promises[name] = _Promises()
            asks_again = True
        promises = self._promises[name]
        if asks_again and self._end_s(promises) in (None, math.inf):
            self._ask(name, promises)

        end_s = self._end_s(promises)
        if end_s is None:
            return LostPermit(PermitWait.PROMISES, record.lost_at)
        wait = PermitWait.STANDING if end_s == math.inf else PermitWait.EXPIRY
        acknowledged_s = end_s - PERMIT_MARGIN * self._acknowledgements.permit_s
        return LostPermit(wait, record.lost_at, end_s, acknowledged_s)

    def _needs_confirmation(self, name: str) -> bool:
        # With `cluster recover`, an operator has confirmed that the former voters are off.
        quorum = self._coordinator.quorum
        address = self._addresses.get(name)
        is_former_voter = address is not None and address in quorum.directors - quorum.voters
        return self._acknowledgements.fencing is Fencing.CONFIRMATION and not is_former_voter

    def _write_loss(self, record: HostRecord, *, revokes: bool = False) -> HostRecord:
        """As the master, record when a host was lost; return its record."""
        if self._epoch is None:
            return record
        changed = replace(
            record,
            lost_at=record.lost_at or self._desired.new_timestamp(),
            is_revoked=record.is_revoked or revokes,
        )
        if changed != record:
            self._table.write(changed)
        return changed

    def _may_reconnect(self, name: str) -> bool:
        """Return whether a host may only be the last to return after an outage of the network."""
        regained_s = self._acknowledgements.regained_s
        address = self._addresses.get(name)
        if address is None or address.liveness.received_s >= regained_s:
            return False
        return self._clock.now < regained_s + RECONNECT_WAIT_S

    def _ask(self, name: str, promises: _Promises) -> None:
        coordinator = self._coordinator
        local = self._addresses.local
        present = coordinator.membership.present | local.as_set
        for voter in self._addresses.of(coordinator.quorum.voters & present):
            if voter.name == name or voter in promises.pending:
                continue

            has_guard = voter.heartbeat is not None and voter.heartbeat.has_guard
            if not (self._acknowledgements.has_guard if voter is local else has_guard):
                promises.ends_s[voter] = NEVER
                continue

            promises.pending.add(voter)
            on_result = partial(self._handle_promise, name, promises, voter)
            coordinator.calls.call(voter, "promise", "", name, on_result, self._epoch)

    def _handle_promise(
        self, name: str, promises: _Promises, voter: Address, response: CallResult
    ) -> None:
        promises.pending.discard(voter)
        try:
            left_s = float(response.result)
        except ValueError:  # the call has failed, and is repeated at the next tick
            return
        if not math.isnan(left_s):
            promises.ends_s[voter] = self._clock.now + left_s
            self._changed.add(name)

    def _end_s(self, promises: _Promises) -> float | None:
        """Return when the permit is certainly over, or None without the promises of a majority."""
        voters = self._coordinator.quorum.voters
        times_s = sorted(at_s for voter, at_s in promises.ends_s.items() if voter in voters)
        if 2 * len(times_s) <= len(voters):
            return None
        return times_s[len(voters) // 2]
