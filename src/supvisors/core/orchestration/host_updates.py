"""Keeps the hosts and their permits up to date in the input of `reconcile()`."""

from __future__ import annotations

from supvisors.core.cluster.acknowledgements import Acknowledgements
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.deployment.standbys import Standbys
from supvisors.core.orchestration.instructions import HostInstructions
from supvisors.core.orchestration.mastership import Mastership
from supvisors.core.orchestration.permits import HostPermits
from supvisors.core.orchestration.revocations import Revocations
from supvisors.core.protocol.messages import Vote
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES
from supvisors.domain.permits import Fencing


class HostUpdates:
    """Passes the changes of the hosts on to the control loop and to the components of self-fencing.

    Attributes:
        permits: the master's renewals.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        hosts: Hosts,
        slots: Slots,
        control_loop: ControlLoop,
        standbys: Standbys,
        mastership: Mastership,
        instructions: HostInstructions,
        acknowledgements: Acknowledgements,
        revocations: Revocations,
    ) -> None:
        self._shared = shared
        self._coordinator = coordinator
        self._table = coordinator.table
        self._leadership = coordinator.leadership
        self._desired = desired
        self._hosts = hosts
        self._slots = slots
        self._control_loop = control_loop
        self._standbys = standbys
        self._mastership = mastership
        self._instructions = instructions
        self._acknowledgements = acknowledgements
        self._revocations = revocations

        self.permits = HostPermits(shared, coordinator, hosts)
        self._epoch: Vote | None = None
        self._was_two_hosts = False

    def _follow(self, name: str) -> None:
        """Note that a host, or its record in the table, may have changed."""
        self._acknowledgements.follow(name)
        self._revocations.follow(name)

    def _permit_s_of(self, address: Address) -> int:
        if address is self._shared.addresses.local:
            return self._instructions.permit_s
        return address.heartbeat.permit_s if address.heartbeat is not None else 0

    def _forget_removed_hosts(self) -> None:
        removed = self._hosts.forget_removed()
        for name in removed:
            self.permits.forget(name)
            self._follow(name)
            self._coordinator.holders.release(name)
            self._control_loop.mark_host(name)
        if removed and self._table.is_writable:
            self._standbys.forget_removed_hosts()

    def follow_record(self, name: str) -> None:
        """Handle a change of a host's record in the table."""
        self._follow(name)

        # A host may have become silent before a new director has received its first table.
        host = self._shared.addresses.set_of([name])
        is_unknown = host.intersects(self._coordinator.losses.unknown)
        if is_unknown or self._hosts.has_other_stored_labels(name):
            self._coordinator.changed |= host

    def refresh(self, *, is_tick: bool) -> None:
        """Evaluate the hosts that have changed, and mark their programs."""
        addresses = self._shared.addresses
        changed = self._coordinator.changed | addresses.local.as_set | self._hosts.added()
        self._coordinator.changed = NO_ADDRESSES
        if is_tick and (self._mastership.led_epoch is not None or self._control_loop.has_slots):
            changed |= self._hosts.in_transition
            if (master := self._leadership.master) is not None:  # see `Host.cut_from`
                changed |= master.report.unreachable & self._coordinator.membership.usable

        has_removals = len(self._hosts.by_name) > len(addresses)
        if self._leadership.followed_vote != self._epoch or has_removals:
            self._epoch = self._leadership.followed_vote
            changed = addresses.all

        self._forget_removed_hosts()

        # A witness has joined or left, which turns self-fencing on or off.
        if self._was_two_hosts != self._coordinator.is_two_hosts:
            self._was_two_hosts = self._coordinator.is_two_hosts
            self._control_loop.mark_all()

        examined = addresses.of(changed & addresses.all)
        for address in examined:
            labels = self._hosts.get(address.name).labels
            if self._hosts.refresh(address):
                if labels != self._hosts.get(address.name).labels:
                    self._slots.forget_labels(address)
                self._control_loop.mark_host(address.name)
            self.permits.handle_permit_request(address, self._permit_s_of(address))
            self._follow(address.name)

        for namespec in self._slots.take_shifted():
            self._desired.affected.add(namespec)
            self._control_loop.mark_program(namespec)

        self._hosts.introduce_from_table(changed & self._coordinator.losses.unknown)
        if self._mastership.has_taken_over and self._table.is_writable:
            self._hosts.write_records(examined)

    def advance_permits(self, *, is_tick: bool) -> None:
        self.permits.advance(is_tick=is_tick)
        self._acknowledgements.advance()
        self._slots.fencing = self._acknowledgements.fencing

        # The master has learned when the permits of its predecessors end, which changes how long
        # it waits for each silent host.
        if self._slots.inherited_s != self.permits.inherited_s:
            self._slots.inherited_s = self.permits.inherited_s
            for address in self._shared.addresses.of(self._hosts.not_reporting):
                self._control_loop.mark_host(address.name)

    def follow_default_fence(self) -> None:
        """Give `auto` to the programs that cannot be suspended, if the others are suspended."""
        by_fencing = {Fencing.PERMITS: self._shared.auto_fence_s, Fencing.NONE: 0}
        fence_s = by_fencing.get(self._acknowledgements.common_fencing)
        for namespec in self._shared.processes.set_default_fence(fence_s):
            if not self._coordinator.directors.is_member:
                self._control_loop.mark_program(namespec)
