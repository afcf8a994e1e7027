"""Says what an operator can do about the status of a program."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from supvisors.core.explain import stays
from supvisors.core.explain.pauses import confirmation_hint, release_hint
from supvisors.core.explain.status_texts import ERRORS, PLACES, RECOVER, START, templates
from supvisors.core.explain.texts import (
    WITHOUT_HOST,
    awaits_reconnection,
    broken_link_of,
    duplicate_hosts,
    is_excluded,
    last_host,
    unready_run,
)
from supvisors.core.protocol.records import CauseKind
from supvisors.core.reconciler.model import Cluster, HostState, Reason, Slot, SlotOutcome, State
from supvisors.domain.model import HealthState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import Phase

_InfoAt = Callable[[str, str], ProcessInfo | None]
_NOT_SPAWNED: Final = (
    "correct the program's section in Supervisor's configuration on {host} and run "
    "'supvisors cluster update'"
)
_LOG_UNREACHABLE: Final = "read its log when {host} is reachable again"
_NO_LOG: Final = "set stdout_logfile and stderr_logfile to files on {host} to see its output"
_SILENT: Final = frozenset({Reason.HOST_UNREACHABLE, Reason.START_OVERDUE, Reason.STOP_OVERDUE})
_KEEP: Final = "run 'supvisors conciliate --keep HOST {name}' to choose the copy that stays"
_NOT_LOCAL: Final = "give the command on another host, or choose another strategy"
_UNHEALTHY: Final = (
    f"{ERRORS}. If neither restarts nor other hosts help, it is left running, and restarted "
    "again within ten minutes"
)


def hint(
    cluster: Cluster, outcome: SlotOutcome, info_at: _InfoAt = lambda _name, _host: None
) -> str:
    """Return what an operator can do about a program's status, or '' if nothing is needed.

    Args:
        info_at: returns the last reported state for a namespec and a host.
    """
    slot = outcome.slot
    if outcome.status.reason in WITHOUT_HOST and (release := release_hint(slot)):
        return release
    if outcome.status.reason is Reason.FENCING and awaits_reconnection(cluster, outcome):
        return confirmation_hint(slot, outcome.status.subject)
    if outcome.status.reason is Reason.FENCING and slot.rule.suspends:
        return ""
    if outcome.status.state is State.UNSCHEDULABLE and (lack := _lack_hint(cluster, slot, info_at)):
        return lack

    text = _feasible_hint(cluster, outcome, _hint_template(cluster, outcome))
    if slot.replica:
        text = text.replace("start {name}'", "start {name} --host {host}'")

    info = info_at(slot.namespec, last_host(outcome))
    text = _with_readable_log(text, cluster, outcome, info).format(
        name=slot.namespec,
        application=slot.namespec.partition(":")[0],
        subject=outcome.status.subject,
        host=last_host(outcome),
    )
    return stays.with_choices(text, cluster, outcome)


def _lack_hint(cluster: Cluster, slot: Slot, info_at: _InfoAt) -> str:
    """Return how to proceed if an application has no home, because the hosts lack a program."""
    if not slot.rule.has_failover:
        return ""

    for host, names in slot.lacking.items():
        if not names or not cluster.host(host).accepts_starts:
            continue

        # No command accepts the name of a program that no host has listed.
        name = names[0]
        is_known = any(info_at(name, each) for each in cluster.hosts)
        stop = f"run 'supvisors stop {name}'" if is_known else "stop those that require it"
        return (
            f"start a host that has {name}, or add it on {host} and run 'supvisors cluster "
            f"update'. To run the other programs without it, {stop}"
        )
    return ""


def _hint_template(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return the hint for the most specific cause of a status, or ''."""
    status = outcome.status

    # Only one host is allowed, because of `autorestart` or because a command has asked for LOCAL.
    if status.reason is Reason.NO_HOST_FITS and status.subject:
        if status.cause.kind is CauseKind.AUTORESTART:
            return RECOVER
        if status.cause.request:
            return _NOT_LOCAL

    if is_excluded(cluster, outcome):
        return PLACES
    if status.reason in _SILENT and broken_link_of(cluster, outcome):
        return "repair that link. A pending start or stop then continues"
    if duplicate_hosts(outcome):
        return _KEEP
    if text := templates(status)[1]:
        return text

    # It counts as ready, but its current process fails its liveness check.
    run = unready_run(outcome)
    return _UNHEALTHY if run is not None and run.health is HealthState.UNHEALTHY else ""


def _feasible_hint(cluster: Cluster, outcome: SlotOutcome, text: str) -> str:
    """Replace the template of a hint if its advice would not work for this program."""
    slot = outcome.slot
    host = outcome.status.subject
    if text == RECOVER and host not in cluster.hosts:
        text = START  # the host was removed from the cluster

    if text == RECOVER and not set(slot.candidates) - {host}:
        return "bring {subject} back, because no other host can run it"
    if text == START and slot.desired.is_disabled:
        return "run 'supvisors enable {name}', then 'supvisors start {name}'"
    return text


def see_errors(info: ProcessInfo, host: str) -> str:
    """Return a hint on how to see the error output of a process on a host that reports."""
    return (ERRORS if info.has_log else _NO_LOG).format(name=info.namespec, host=host)


def _with_readable_log(
    text: str, cluster: Cluster, outcome: SlotOutcome, info: ProcessInfo | None
) -> str:
    """Replace the advice to run `tail` in a hint's template if that command would fail."""
    run = outcome.slot.run
    if cluster.host(last_host(outcome)).state is not HostState.REPORTING:
        return text.replace(ERRORS, _LOG_UNREACHABLE)
    if info is None:
        return text
    was_spawned = info.exit is not None and info.exit.run_time_ms is not None
    if run is not None and run.phase is Phase.START_FAILED and not was_spawned:
        return text.replace(ERRORS, _NOT_SPAWNED)
    return text if info.has_log else text.replace(ERRORS, _NO_LOG)
