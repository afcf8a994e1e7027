"""`disable` and `enable`: prevent or allow the starts of programs on all hosts."""

from __future__ import annotations

from supvisors.core.operators.command import MasterlessCommand, Records
from supvisors.core.operators.components import Components
from supvisors.core.protocol.limits import Names
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState


class Disable(MasterlessCommand, frozen=True, tag="disable"):
    """Prevents the starts of processes. Those that run keep running."""

    names: Names

    kind = CauseKind.DISABLE

    def records(self, core: Components, cause: Cause) -> Records:
        return (DesiredState(name, disable=cause) for name in self.names)


class Enable(MasterlessCommand, frozen=True, tag="enable"):
    """Allows disabled processes to start again."""

    names: Names

    kind = CauseKind.ENABLE

    def records(self, core: Components, cause: Cause) -> Records:
        return (DesiredState(name, enable=cause) for name in self.names)
