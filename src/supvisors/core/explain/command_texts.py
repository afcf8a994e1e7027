"""Explains why a restart, a drain or an update leaves a program where it is."""

from __future__ import annotations

from collections.abc import Sequence

from supvisors.core.explain.host_texts import HOSTS_MAX, start_errors
from supvisors.core.explain.pauses import release_hint
from supvisors.core.explain.texts import explain
from supvisors.core.reconciler.model import Cluster, Reason, Slot, SlotOutcome, State
from supvisors.core.reconciler.placement import Obstacle, obstacle
from supvisors.domain.model import application_of


def left_running(slot: Slot, *, is_drain: bool) -> str:
    """Return why a restart or a drain leaves a program running, or '' if it stops the program."""
    name = slot.namespec
    hosts = ", ".join(run.address for run in slot.live_runs)
    if hosts and slot.desired.is_disabled:
        return (
            f"{name} was left running on {hosts} because it is disabled and could not be "
            f"started again. Hint: run 'supvisors enable {name}' first"
        )
    if hosts and is_drain and slot.desired.is_paused:
        application = name.partition(":")[0]
        return f"{application} stays on {hosts}, because it is paused. Hint: {release_hint(slot)}"
    return ""


def would_stay_down(cluster: Cluster, outcome: SlotOutcome, host: str) -> str:
    """Return why an update is refused for a program that it would stop on a host."""
    name = outcome.slot.namespec
    status = outcome.status

    if status.state is State.DISABLED:
        because = "it is disabled"
        fix = f"run 'supvisors enable {name}'"
    elif status.reason is Reason.REQUIREMENT:
        because = f"it requires {status.subject}, which is down"
        fix = f"start or repair {status.subject}"
    elif cluster.host(host).drain is not None:
        because = f"{host} is drained, and no other host can take it"
        fix = f"run 'supvisors undrain {host}'"
    else:
        because = explain(cluster, outcome)
        fix = f"run 'supvisors why {name}', and remove that obstacle"
        if obstacle(cluster, outcome.slot, host, ()) is Obstacle.OVERLOADED:
            fix = f"lower an expected_loading on {host} in an update of its own"

    return (
        f"{name} would not start again after its stop on {host}, because {because}. Hint: {fix}, "
        f"or stop {name} yourself"
    )


def after_failed_drain(slots: Sequence[Slot], host: str) -> str:
    """Return the result of a drain for those of its programs that have returned, or ''."""
    returned = [slot for slot in slots if slot.returned_to == host]
    if not returned:
        return ""

    names = [
        slot.namespec if slot.home is None else application_of(slot.namespec) for slot in returned
    ]
    failures = [
        f"{slot.namespec} did not start on {start_errors(slot, hosts[:HOSTS_MAX])}"
        for slot in returned
        if slot.assignment is not None and (hosts := slot.assignment.failed_hosts)
    ]
    because = failures[0] if failures else "no other host could take it"
    return (
        f"do not switch {host} off: {', '.join(dict.fromkeys(names))} went back there, because "
        f"{because}. Hint: repair the other hosts, run 'supvisors undrain {host}', and then drain "
        "it again"
    )
