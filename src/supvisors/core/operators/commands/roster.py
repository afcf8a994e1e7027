"""`cluster add`, `remove` and `replace`: change the hosts of the cluster."""

from __future__ import annotations

from typing import Literal

import msgspec

from supvisors.core.operators.command import AdministrativeCommand, Written
from supvisors.core.operators.components import Components
from supvisors.core.protocol.limits import Name, Names
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.rejections import reject_if


class AddHost(AdministrativeCommand, frozen=True, tag="add_address"):
    """Adds a host, or updates the endpoint and the key of one that exists.

    Attributes:
        scope: with `new`, it is rejected if the name is in use.
    """

    names: tuple[Name]
    entry: RosterEntry
    scope: Literal["", "new"] = msgspec.field(default="", name="argument")

    @property
    def documents(self) -> tuple[RosterEntry]:
        return (self.entry,)

    def why_invalid(self) -> str:
        matches = self.names == (self.entry.name,) and not self.entry.removed
        return "" if matches else "the host list entry does not match the host to add"

    def execute(self, core: Components) -> Written:
        coordinator = core.coordinator
        reject_if(core.why_not_hosts(len({*core.addresses.names, *self.names})))
        reject_if(coordinator.director_changes.why_busy(self.entry.name))
        reject_if(coordinator.enrolment.add(self.entry, must_be_new=self.scope == "new"))
        return []


class RemoveHosts(AdministrativeCommand, frozen=True, tag="remove_address"):
    """Removes all the named hosts, or none.

    Attributes:
        scope: with `dead`, it is rejected unless all are known to be dead.
    """

    names: Names
    scope: Literal["", "dead"] = msgspec.field(default="", name="argument")

    def execute(self, core: Components) -> Written:
        reject_if(core.why_not_hosts(len(set(core.addresses.names).difference(self.names))))
        core.check_writable()  # its copy may lack runs or a promotion
        core.removals.remove(self.names, must_be_dead=self.scope == "dead")
        return []


class ReplaceHost(AdministrativeCommand, frozen=True, tag="replace_address"):
    """Frees the name of a dead host for another machine."""

    names: tuple[Name]

    def execute(self, core: Components) -> Written:
        core.check_writable()
        (name,) = self.names
        peer = core.addresses.peer(name)
        is_lost = peer is not None and core.coordinator.detector.is_certain(peer)
        reject_if(core.coordinator.holders.replace(name, is_lost=is_lost))
        return []
