"""`pause` and `resume`: keep applications on their hosts, and let them fail over again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import msgspec

from supvisors.core.explain.pauses import why_not_in_effect
from supvisors.core.operators.command import DesiredCommand, Records
from supvisors.core.operators.components import Components
from supvisors.core.operators.program_wait import PROBLEMS_MAX
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.limits import Text
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.records import Assignment, Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import HostState, Reason, Slot
from supvisors.core.reconciler.pauses import is_unconfirmed
from supvisors.core.rejections import RequestRejectedError

#: How long both commands wait for a host that reports but does not apply them.
PAUSE_TIMEOUT_S: Final = 30.0


class Pause(DesiredCommand, frozen=True, tag="pause"):
    """Pauses the named applications, or all."""

    reason: Text = ""

    kind = CauseKind.PAUSE

    def records(self, core: Components, cause: Cause) -> Records:
        # The rules also name the applications whose hosts are all down.
        known = {*core.control_loop.applications, *core.processes.rules.applications}
        for name in self.names or sorted(filter(core.slots.is_managed, known)):
            # A repeated command keeps the reason, unless it has one of its own.
            before = core.desired.get(name)
            reason = self.reason or (before.pause.reason if before.is_paused else "")
            yield DesiredState(name, pause=replace(cause, subject=name, reason=reason))

    def wait(self, core: Components) -> Wait:
        return _PauseWait(core, self.names, is_pause=True)


class Resume(DesiredCommand, frozen=True, tag="resume"):
    """Ends the pause of the named applications, or of all.

    Attributes:
        off_host: the host that the operator has confirmed to be off, or ''.
    """

    off_host: str = msgspec.field(default="", name="address")

    kind = CauseKind.RESUME

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.off_host)

    def records(self, core: Components, cause: Cause) -> Records:
        host = cause.address
        if host and not core.cluster.host(host).is_gone:
            text = (
                f"nothing was resumed, because {host} still responds, or did so a few seconds ago. "
                "Hint: resume without the confirmation, or try again if it has only just gone off"
            )
            raise RequestRejectedError("FAILED", text)

        # An application that is already resumed may be waiting for the confirmation.
        ever_paused = [each.name for each in core.desired if each.pause.timestamp]
        for name in self.names or dict.fromkeys([*ever_paused, *_awaiting_permit_of(core, host)]):
            yield DesiredState(name, resume=replace(cause, subject=name))

    def wait(self, core: Components) -> Wait:
        return _PauseWait(core, self.names, is_pause=False)


def _awaiting_permit_of(core: Components, host: str) -> Iterator[str]:
    """Yield the applications that wait because a lost host may still have a permit."""
    for name in core.control_loop.applications:
        for each in core.control_loop.of_application(name):
            run = each.slot.run
            is_waiting = each.slot.awaits_confirmation or each.own_status.reason is Reason.FENCING
            if is_waiting and run is not None and run.address == host:
                yield name


class _PauseWait(Wait):
    """Waits until the hosts have confirmed a pause or its end."""

    def __init__(self, core: Components, names: Sequence[str], *, is_pause: bool) -> None:
        self.core = core
        self._names = names
        self._is_pause = is_pause

    def result(self) -> CallResult | None:
        if not self.core.control_loop.is_up_to_date:
            return None

        is_pause = self._is_pause
        records = [
            each
            for each in self.core.desired
            if (each.pause if is_pause else each.resume).timestamp >= self.timestamp
        ]

        # The records arrive one by one from the master, but together in the table.
        if not any(map(self.core.desired.is_stored, records)):
            return None

        names = self._names or [each.name for each in records]
        slots = [
            each.slot for name in names for each in self.core.control_loop.of_application(name)
        ]
        has_time = self.core.clock.now < self.accepted_s + PAUSE_TIMEOUT_S
        if has_time and any(map(self._is_changing, slots)):
            return None

        cluster = self.core.cluster
        found = (why_not_in_effect(cluster, slot, is_pause=is_pause) for slot in slots)
        if problems := list(dict.fromkeys(filter(None, found))):
            text = "; ".join(problems[:PROBLEMS_MAX])
            return CallResult("", "ABNORMAL_TERMINATION", text)
        return self.reply.outcome

    def _is_changing(self, slot: Slot) -> bool:
        """Return whether a program's host or the table is about to reflect a pause or its end."""
        if slot.run is None:
            return False
        if self.core.cluster.host(slot.run.address).state is HostState.LATE:
            return True

        # After `resume`, the next master must find the run fenced, or it would not replace it.
        stored = self.core.table.stored.get(slot.key)
        is_suspended = isinstance(stored, Assignment) and stored.run.is_fence_suspended
        if is_suspended != slot.run.is_fence_suspended:
            return True
        return is_unconfirmed(slot) and self.core.is_reachable(slot.run)
