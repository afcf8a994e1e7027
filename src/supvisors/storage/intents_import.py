"""Converts `intents.json`, which earlier versions saved, into desired state."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from supvisors.core.records import Cause, CauseKind, DesiredState
from supvisors.storage.record_file import SavedIntent


def to_desired_state(intents: Iterable[SavedIntent]) -> Iterator[DesiredState]:
    """Yield the stops, disables, drains and extra arguments that were active."""
    for intent in intents:
        if intent.kind == "address":
            if intent.wanted == "drained":
                cause = Cause(intent.stamp, CauseKind.DRAIN, intent.by, address=intent.name)
                yield DesiredState("", intent.name, stop=cause)
            continue
        namespec, _, replica = intent.name.partition(" at ")
        if intent.wanted == "stopped":
            cause = Cause(intent.stamp, CauseKind.STOP, intent.by, "", namespec, replica)
            yield DesiredState(namespec, replica, stop=cause)
            continue
        if intent.wanted == "disabled":
            cause = Cause(intent.stamp, CauseKind.DISABLE, intent.by, "", namespec, replica)
            yield DesiredState(namespec, replica, disable=cause)
        if intent.argument:
            cause = Cause(
                intent.stamp, CauseKind.START, intent.by, "", namespec, arguments=intent.argument
            )
            yield DesiredState(namespec, replica, arguments=cause)
