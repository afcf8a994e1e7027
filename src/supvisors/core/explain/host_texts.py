"""Explains why a host cannot run a program."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.core.reconciler.model import Cluster, HostState, Slot, SlotOutcome
from supvisors.core.reconciler.placement import Obstacle, obstacle
from supvisors.domain.model import NO_INDEX
from supvisors.domain.name_lists import first_names
from supvisors.domain.runs import Phase

#: A text names at most this many hosts.
HOSTS_MAX: Final = 10


def broken_link(cluster: Cluster, hosts: Iterable[str]) -> str:
    """Return a clause that names a broken link between the master and one of these hosts, or ''."""
    for host in hosts:
        if master := cluster.host(host).cut_from:
            return f"the network link between {host} and the master, {master}, is broken"
    return ""


def shared_machine(cluster: Cluster, slot: Slot) -> str:
    """Return a phrase if a program runs on the same machine as a partner, or ''."""
    for run in slot.live_runs:
        if partner := slot.partner_on(cluster.node(run.address)):
            return (
                f"shares the machine of {run.address} with {partner}, although they must be apart"
            )
    return ""


def failed_hosts_of(outcome: SlotOutcome) -> tuple[str, ...]:
    """Return the hosts on which the current attempt to start a program has failed."""
    assignment = outcome.slot.assignment
    if assignment is None or assignment.run.cause != outcome.status.cause:
        return ()
    run = assignment.run
    if run.phase is Phase.START_FAILED:
        return (*assignment.failed_hosts, run.address)
    return assignment.failed_hosts


def no_host(cluster: Cluster, slot: Slot, failed_hosts: Collection[str] = ()) -> str:
    """Return why no host can run a program. In a large cluster, only some hosts are named."""
    names: tuple[str, ...] = slot.candidates
    if slot.replica:
        names = (slot.replica,)
    elif len(cluster.hosts) <= HOSTS_MAX:
        names = tuple(cluster.hosts)
    reasons = [
        f"{name} {reason}"
        for name in names[:HOSTS_MAX]
        if (reason := why_not(cluster, slot, name, failed_hosts))
    ]
    if len(names) > HOSTS_MAX:
        reasons.append(f"and {len(names) - HOSTS_MAX} more")
    listed = "; ".join(reasons) or "no host that its rule allows has the program"
    return f"no host can run it: {listed}"


def local_rule(slot: Slot, cause: Cause) -> str:
    """Return the name of the rule for which `local_host` allows only one host."""
    if slot.desired.is_paused or slot.awaits_confirmation:
        return "the pause of its application"
    if slot.update:
        return "the trial of an update"
    return "autorestart" if cause.kind is CauseKind.AUTORESTART else "the starting strategy LOCAL"


def no_local_host(cluster: Cluster, slot: Slot, host: str, cause: Cause) -> str:
    """Return why a program cannot start on the only host that `local_host` allows."""
    why = why_not(cluster, slot, host) or "cannot run it"
    return f"{local_rule(slot, cause)} allows only {host}, which {why}"


def why_not(cluster: Cluster, slot: Slot, host: str, failed_hosts: Collection[str] = ()) -> str:
    """Return why a program cannot start on a host, or '' if it can.

    The text is a phrase that follows the host's name.
    """
    if host not in cluster.hosts:
        return "is not a host of the cluster"
    if not is_allowed(cluster, slot, host):
        return _why_not_allowed(cluster, slot, host)

    known = cluster.host(host)
    found = obstacle(cluster, slot, host, failed_hosts)
    if known.is_stalled:
        return "has a supervisord that does not respond"
    if (link := broken_link(cluster, [host])) or found in (Obstacle.UNAVAILABLE, Obstacle.LATE):
        return f"gets no commands, because {link}" if link else _UNAVAILABLE[known.state]

    if found is Obstacle.FAILED:
        return f"failed to run it{start_error(slot, host)}"
    if found is Obstacle.DRAINED:
        return "is drained"
    if host not in slot.candidates:
        is_left_over = host in slot.outdated_hosts
        return "has an outdated definition of it" if is_left_over else "does not have the program"
    if found is Obstacle.PARTNER:
        partner = slot.partner_on(cluster.node(host))
        return f"is the machine of {partner}, from which it must stay apart"
    if found is Obstacle.OVERLOADED:
        needed = slot.rule.expected_loading
        return f"has reserved {known.loading} % of its capacity, and {needed} % more is needed"
    return _why_not_home(slot, host, known.loading) if found is Obstacle.NOT_HOME else ""


def _why_not_home(slot: Slot, host: str, loading: int) -> str:
    if slot.home:
        home = ", ".join(slot.home)
        return f"would split its application, which is on {home} and moves only as a whole"
    if names := slot.lacking.get(host):
        why = f"it lacks or may not run {first_names(names, HOSTS_MAX)}"
    else:
        why = f"it lacks room for all programs ({loading} % of its capacity is reserved)"
    return f"cannot take its whole colocated application: {why}"


def is_allowed(cluster: Cluster, slot: Slot, host: str) -> bool:
    """Return whether a program's rule allows it to run on a host."""
    if slot.rule.is_by_index:
        return host == slot.selected_host or host in slot.candidates
    return slot.rule.lists(host, cluster.host(host).labels)


def _why_not_allowed(cluster: Cluster, slot: Slot, host: str) -> str:
    rule = slot.rule
    if not rule.is_by_index or not rule.lists(host, cluster.host(host).labels):
        return "is not among the addresses in its rule"
    if rule.address_index == NO_INDEX:
        return "is not selected, because the name of the application does not end in _N or -N"
    selected = slot.selected_host or "none, because the index is past the end of the list"
    return f"is not selected: {rule.addresses[0]} in its rule selects {selected}"


_UNAVAILABLE: Final[Mapping[HostState, str]] = {
    HostState.REPORTING: "does not follow the master yet, or its supervisord is ending",
    HostState.LATE: "has not reported in time",
    HostState.UNREACHABLE: "has no agent at the moment",
    HostState.LOST: "is not running",
    HostState.SHUT_DOWN: "is shut down",
}


def start_errors(slot: Slot, hosts: Sequence[str]) -> str:
    """Return a text that lists the hosts on which a start has failed, with their errors."""
    groups = groupby(hosts, lambda host: start_error(slot, host))
    return ", ".join(", ".join(names) + error for error, names in groups)


def start_error(slot: Slot, host: str) -> str:
    """Return a host's explanation of a program's failure in parentheses, or '' if it has none."""
    report = slot.reports.get(host)
    error = report.run.error if report is not None and report.run is not None else ""
    return f" ({error})" if error else ""
