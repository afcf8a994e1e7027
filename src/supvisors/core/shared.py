"""The objects that all components of the core share."""

from __future__ import annotations

from dataclasses import dataclass

from supvisors.core.clock import Clock
from supvisors.core.outbox import Outbox
from supvisors.core.publication import StatusPublisher
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process_table import ProcessTable
from supvisors.core.state.reports import Reports


@dataclass(frozen=True, slots=True)
class Shared:
    """The cluster state, the output queue and the clock. `Core` creates one instance."""

    addresses: AddressTable
    processes: ProcessTable
    publisher: StatusPublisher
    outbox: Outbox
    clock: Clock
    #: The option `labels` of this host.
    labels: tuple[str, ...] = ()
    #: The value of the `self_fence` `auto`.
    auto_fence_s: int = 0

    @property
    def reports(self) -> Reports:
        return self.processes.reports
