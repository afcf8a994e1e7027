"""The warnings and messages about `pause` and `resume`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from supvisors.core.clock import NS_PER_S
from supvisors.core.protocol.records import DesiredState
from supvisors.core.reconciler.model import Cluster, Slot
from supvisors.core.reconciler.pauses import is_unconfirmed
from supvisors.domain.notice import APPLICATION_PAUSED, Notice
from supvisors.domain.schedule import time_text


def pause_warnings(records: Iterable[DesiredState]) -> Iterator[Notice]:
    """Yield a warning for each paused application, so that the pause is not forgotten."""
    for record in records:
        if not record.is_paused:
            continue

        pause = record.pause
        began = time_text(pause.timestamp // NS_PER_S)
        why = f" ({pause.reason})" if pause.reason else ""
        yield Notice(
            APPLICATION_PAUSED,
            f"{record.name} does not fail over, because {pause.operator or 'an operator'} paused "
            f"it at {began} from {pause.issued_at}{why}",
            f"when the maintenance is over, run 'supvisors resume {record.name}'",
            subject=f"application:{record.name}",
        )


def release_hint(slot: Slot) -> str:
    """Return how a program that a pause holds on its host can start elsewhere, or ''."""
    application = slot.namespec.partition(":")[0]
    run = slot.run
    is_on_lost_host = run is not None and run.is_fence_suspended and run.is_presumed
    if slot.desired.is_paused and not is_on_lost_host:
        return f"to let it run on another host, run 'supvisors resume {application}'"

    if run is None or not run.is_fence_suspended:
        return ""
    return confirmation_hint(slot, run.address)


def confirmation_hint(slot: Slot, host: str) -> str:
    """Return how to release a program that a host which cannot be reached may still run."""
    application = slot.namespec.partition(":")[0]
    return (
        f"bring {host} back, or make sure that it is switched off and run "
        f"'supvisors resume {application} --confirm-off {host}'"
    )


def why_not_in_effect(cluster: Cluster, slot: Slot, *, is_pause: bool) -> str:
    """Return why a `pause` or `resume` has not taken effect for a program, or '' if it has.

    The text names the application, so that it is the same for all its programs on one host.
    """
    application = slot.namespec.partition(":")[0]
    if slot.desired.is_paused != is_pause:
        return f"a later command has {'resumed' if is_pause else 'paused'} {application} again"

    run = slot.run
    if run is None:
        return ""
    host = run.address

    if cluster.is_reporting(host):
        if not is_unconfirmed(slot):
            return ""
        return (
            f"the command is stored, but {host} has not applied it to {application} yet. Hint: "
            "check that its supervisord runs, and see its log and 'supvisors cluster versions'"
        )

    if is_pause and (run.is_alive or (run.is_presumed and not slot.replica)):
        return (
            f"{application} is paused and does not fail over, but its host {host} cannot be "
            f"reached. Hint: bring {host} back, or run 'supvisors resume {application}'"
        )
    if not is_pause and run.is_fence_suspended and not slot.replica:
        return (
            f"{application} is resumed, but does not fail over yet, because it may still be "
            f"running on {host}, which cannot be reached. Hint: {release_hint(slot)}"
        )
    return ""
