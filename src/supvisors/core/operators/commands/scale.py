"""`scale`: sets how many of the processes of a program may run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from supvisors.core import rejections
from supvisors.core.operators.command import DesiredCommand, Records
from supvisors.core.operators.components import Components
from supvisors.core.operators.program_wait import ProgramWait
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.limits import Count, Name
from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.core.reconciler.model import SlotOutcome, State
from supvisors.core.rejections import RequestRejectedError


class Scale(DesiredCommand, frozen=True, tag="scale"):
    """Sets the count of the program `GROUP:PROGRAM`."""

    names: tuple[Name]
    count: Count = 0

    kind = CauseKind.SCALE

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), count=self.count)

    def records(self, core: Components, cause: Cause) -> Records:
        maximum = len(core.slots.processes_of(cause.subject))
        if self.count > maximum:
            text = rejections.bad_count(cause.subject, self.count, maximum)
            raise RequestRejectedError("BAD_ARGUMENTS", text)
        return core.slots.scaled(cause)

    def wait(self, core: Components) -> Wait:
        return _ScaleWait(core, self)


class _ScaleWait(ProgramWait):
    def __init__(self, core: Components, command: Scale) -> None:
        super().__init__(core, command)
        self._command = command

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(self.core.slots.processes_of(self._command.names[0]))

    def has_arrived(self, outcomes: Sequence[SlotOutcome]) -> bool:
        return all(each.slot.desired.scale.timestamp >= self.timestamp for each in outcomes)

    def should_be_down(self, outcome: SlotOutcome) -> bool:
        desired = outcome.slot.desired
        if desired.is_surplus:
            return desired.scale.count == self._command.count  # or a later command has lowered it
        return outcome.status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR)
