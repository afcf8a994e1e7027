"""Saves the last process lists of the hosts that a restarted agent may be unable to ask.

The assignment table has only the runs that the master manages, and not their PIDs. Saving every
process event of every host would cost too much, so a list is saved only when its host stops
reporting, and all lists are saved when this agent exits.
"""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.membership import Membership
from supvisors.core.messages import HostLost
from supvisors.core.outputs import PersistReports
from supvisors.core.shared import Shared
from supvisors.core.state.mask import Mask
from supvisors.model import AddressState, ProcessInfo


class LastReports:
    """The process lists on this agent's disk."""

    def __init__(self, shared: Shared, membership: Membership, losses: HostLosses) -> None:
        self._addresses = shared.addresses
        self._outbox = shared.outbox
        self._membership = membership
        self._losses = losses
        #: What the previous agent saved, for the hosts whose lists this agent has not received.
        self._inherited: dict[str, HostLost] = {}
        self._inherited_hosts: Mask = 0
        self._saved_hosts: Mask = 0

    def load(self, saved: Iterable[HostLost]) -> None:
        """Take the lists that the previous agent saved."""
        self._inherited = {report.address: report for report in saved}
        self._inherited_hosts = self._addresses.mask(self._inherited)
        self._saved_hosts = self._inherited_hosts

    def processes(self, name: str, probe_secret: str) -> tuple[ProcessInfo, ...]:
        """Return the saved list of a host, unless it is of another supervisord."""
        report = self._inherited.get(name)
        return report.processes if report is not None and report.witness == probe_secret else ()

    def tick(self) -> None:
        """Save the lists of the hosts whose agents are down, if those hosts have changed."""
        down = self._addresses.in_state(AddressState.SILENT) | self._membership.leaving
        hosts = down & self._losses.listed_hosts
        if hosts | (self._inherited_hosts & self._losses.unlisted) != self._saved_hosts:
            self._save(hosts)

    def save_all(self) -> None:
        """Save the list of every host, because this agent is exiting."""
        self._save(self._losses.listed_hosts)

    def _save(self, hosts: Mask) -> None:
        self._inherited_hosts &= self._losses.unlisted
        names = (address.name for address in self._addresses.of(self._inherited_hosts))
        self._inherited = {name: self._inherited[name] for name in names}
        reports = (*self._inherited.values(), *self._losses.last_words(hosts))
        if reports or self._saved_hosts:
            self._outbox.emit(PersistReports(reports))
        self._saved_hosts = hosts | self._inherited_hosts
