"""Saves the last process snapshots of hosts that a restarted agent may be unable to reach.

The assignment table has only the runs that the master manages, and not their PIDs. Saving every
process event of every host would cost too much, so a snapshot is saved only when its host stops
reporting, and all snapshots are saved when this agent exits.
"""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.membership import Membership
from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.outputs import PersistReports
from supvisors.core.shared import Shared
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState
from supvisors.domain.process_info import ProcessInfo


class LastReports:
    """Saves the last known process states of other hosts to disk, for use after a restart."""

    def __init__(self, shared: Shared, membership: Membership, losses: HostLosses) -> None:
        self._addresses = shared.addresses
        self._outbox = shared.outbox
        self._membership = membership
        self._losses = losses
        #: The previous agent's snapshots of the hosts for which this agent has none yet.
        self._inherited: dict[str, HostLost] = {}
        self._inherited_hosts = NO_ADDRESSES
        self._saved_hosts = NO_ADDRESSES

    def load(self, saved: Iterable[HostLost]) -> None:
        """Load the other hosts' process states that were saved before this agent's restart."""
        self._inherited = {report.address: report for report in saved}
        self._inherited_hosts = self._addresses.set_of(self._inherited)
        self._saved_hosts = self._inherited_hosts

    def processes(self, name: str, probe_secret: str) -> tuple[ProcessInfo, ...]:
        """Return a host's saved process states, or () if its supervisord has restarted since.

        `probe_secret` identifies the current run of that supervisord.
        """
        report = self._inherited.get(name)
        return report.processes if report is not None and report.witness == probe_secret else ()

    def tick(self) -> None:
        """Save the snapshots of the hosts whose agents are down, if that set has changed."""
        down = self._addresses.in_state(AddressState.SILENT) | self._membership.leaving
        hosts = down & self._losses.listed_hosts
        if hosts | (self._inherited_hosts & self._losses.unlisted) != self._saved_hosts:
            self._save(hosts)

    def save_all(self) -> None:
        """Save the snapshot of every host, because this agent is exiting."""
        self._save(self._losses.listed_hosts)

    def _save(self, hosts: AddressSet) -> None:
        self._inherited_hosts &= self._losses.unlisted
        names = (address.name for address in self._addresses.of(self._inherited_hosts))
        self._inherited = {name: self._inherited[name] for name in names}
        reports = (*self._inherited.values(), *self._losses.last_known_states(hosts))
        if reports or self._saved_hosts:
            self._outbox.emit(PersistReports(reports))
        self._saved_hosts = hosts | self._inherited_hosts
