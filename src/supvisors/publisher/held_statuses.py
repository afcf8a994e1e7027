"""Holds back the statuses that a starting agent derives from only some of the hosts."""

from __future__ import annotations

from supvisors.core.protocol.outputs import EventOutput, Publish, PublishRemoval
from supvisors.domain.model import AddressStatus, ProcessEvent, SupvisorsStatus
from supvisors.wire.sync.cluster import Key, key_of


class HeldStatuses:
    """The latest status of each process and application, until the agent can confirm them."""

    def __init__(self) -> None:
        self._outputs: dict[Key, Publish | PublishRemoval] = {}

    def add(self, output: EventOutput) -> bool:
        """Store an output that may change with another host's report; return whether it may."""
        if not isinstance(output, Publish | PublishRemoval) or isinstance(
            output.body, ProcessEvent | AddressStatus | SupvisorsStatus
        ):
            return False
        self._outputs[key_of(output.body)] = output
        return True

    def outputs(self) -> list[Publish | PublishRemoval]:
        """Return the stored outputs, with those of processes before those of applications."""
        return sorted(self._outputs.values(), key=lambda o: not hasattr(o.body, "process_name"))
