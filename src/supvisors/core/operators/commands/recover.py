"""`cluster recover` in a cluster with a quorum. Without one, it is the input `RecoverQuorum`."""

from __future__ import annotations

from supvisors.core.operators.command import AdministrativeCommand, Written
from supvisors.core.operators.components import Components


class AcceptTable(AdministrativeCommand, frozen=True, tag="accept_table"):
    """Lets a cluster that has lost stored state continue with what is left."""

    accepts_incomplete_table = True

    def execute(self, core: Components) -> Written:
        core.check_writable()
        return core.table.accept_as_complete()
