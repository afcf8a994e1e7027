"""Checks that well-formed rules can work in a cluster, given its options, hosts and processes.

Every command that checks or changes the rules or the hosts uses `validate_rules`. Loading rules
does not, because an agent that refused to start would stop the failover of all other programs too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from supvisors.config import Settings
from supvisors.domain.model import Topology
from supvisors.rules.cluster_rules import ClusterRules, ManagedApplication
from supvisors.rules.dependencies import locate_entry
from supvisors.rules.diagnostics import Diagnostics, join, name_hint
from supvisors.rules.self_fence import AUTO, is_quorum_low, is_unfenced_pair, shortest_s


def validate_rules(
    rules: ClusterRules,
    settings: Settings | None,
    processes: Mapping[str, Collection[str]] | None,
    host_count: int = 0,
) -> Diagnostics:
    """Return the errors and warnings about using rules in a cluster.

    Args:
        settings: None skips the checks that need the options.
        processes: the known process names of each group. None skips the checks that need them.
        host_count: the number of hosts after a planned change, or 0 for the hosts in `settings`.
    """
    found = Diagnostics(rules.file)
    if settings is not None:
        _check_self_fence(rules, settings, host_count or len(settings.addresses), found)
        _check_floating_addresses(rules, settings, found)
    if processes is not None:
        _check_requires(rules, processes, found)
    return found


def host_address_error(host: str) -> tuple[str, str]:
    """Return the problem and the fix for a floating address that belongs to a host."""
    problem = f"this is an address of the host {host}, which would be cut off from the network"
    return problem, "Use an address of the hosts' subnet that no machine has"


def _check_floating_addresses(rules: ClusterRules, settings: Settings, found: Diagnostics) -> None:
    """Reject the addresses in the list of hosts. `daemon/host_addresses.py` finds the others."""
    hosts = {entry.host: entry.name for entry in settings.addresses}
    for each in rules.floating_addresses:
        if each.ip in hosts:
            found.add_error(each.line, each.path, *host_address_error(hosts[each.ip]), each.ip)


def _check_self_fence(
    rules: ClusterRules, settings: Settings, host_count: int, found: Diagnostics
) -> None:
    """Report a timeout that an election could exceed, and a quorum that allows two masters."""
    elements = list(_self_fence_elements(rules))
    min_s = shortest_s(settings)
    for line, path, seconds in elements:
        if seconds != AUTO and seconds < min_s:
            problem = (
                f"the time is shorter than a change of master, which takes {min_s} s with these "
                "options, so an election could stop the program"
            )
            fix = f"Use auto or at least {min_s}, or lower tick_period or inactivity_ticks"
            found.add_error(line, path, problem, fix, str(seconds))
    count = len(settings.voters) or host_count
    quorum = settings.quorum
    # A star always needs a majority, and in NATS mode the servers provide it.
    if not elements or settings.topology is not Topology.MESH:
        return

    line, path, seconds = elements[0]
    value = "auto" if seconds == AUTO else str(seconds)
    if settings.quorum_follows and count == 2 and not is_unfenced_pair(settings, host_count):
        problem = "there are two directors, so the loss of either would stop it on every host"
        fix = "Name a third director, or turn self-fencing off with <self_fence>0</self_fence>"
        found.add_error(line, path, problem, fix, value)
    elif is_quorum_low(settings, count):
        problem = (
            f"the quorum is {quorum} of {count} directors, so both sides of a network partition "
            "can have a master"
        )
        fix = f"Set quorum = {count // 2 + 1} in [supvisors], preferably with 3 or more directors"
        if count == 2:
            fix += ". Or add a witness, or accept that risk with <self_fence>0</self_fence>"
        found.add_error(line, path, problem, fix, value)


def _self_fence_elements(rules: ClusterRules) -> Iterator[tuple[int, str, int]]:
    """Yield the line number, XML path and timeout of each `self_fence` that is not inherited."""
    for application in rules.declared:
        inherited = application.rule.self_fence
        if inherited:
            yield application.line, join(application.path, "self_fence"), inherited
        for program in application.programs:
            if program.rule.self_fence not in (0, inherited):
                yield program.line, join(program.path, "self_fence"), program.rule.self_fence


def _check_requires(
    rules: ClusterRules, processes: Mapping[str, Collection[str]], found: Diagnostics
) -> None:
    """Reject a process that is written as an application, and warn about other unknown entries."""
    for managed in rules.declared:
        entries = _requires_entries(managed)
        if not entries:
            continue

        local_groups = [group for group in processes if rules.application_of(group) is managed]
        own_names = list(dict.fromkeys(name for group in local_groups for name in processes[group]))
        siblings = {*own_names, *(each.text for each in managed.programs if not each.is_pattern)}

        for line, path, entry in entries:
            group = entry.partition(":")[0]
            known_group = processes.get(group) if group else own_names

            # For example, `db` was written instead of `:db`.
            if known_group is None and entry in siblings and entry not in rules.applications:
                problem = f"{entry} is a process, but an entry without a colon names an application"
                found.add_error(line, path, problem, f"Write :{entry} instead", entry)
                continue

            # A host that does not have the application need not have its dependencies either.
            if not local_groups:
                continue

            if hint := _hint_for_unknown_entry(entry, known_group, processes):
                problem = f"{entry} is unknown, so starts and failovers wait until a host runs it"
                found.add_warning(line, path, problem, hint, entry)


def _requires_entries(managed: ManagedApplication) -> list[tuple[int, str, str]]:
    """Return the line, the path and the text of each `requires` entry of an application, once."""
    entries = [(*locate_entry(managed, None, entry), entry) for entry in managed.rule.requires]
    for program in managed.programs:
        entries += [
            (*locate_entry(managed, program, entry), entry) for entry in program.rule.requires
        ]
    return list(dict.fromkeys(entries))


def _hint_for_unknown_entry(
    entry: str, known_group: Collection[str] | None, groups: Collection[str]
) -> str:
    """Return a hint if this host lacks the group or process that an entry names, otherwise ''.

    Args:
        known_group: the process names of the entry's group, or None if this host lacks that group.
    """
    group, _, name = entry.partition(":")
    if known_group is None:
        hint = name_hint(group, groups, "groups")
    elif name and name not in known_group:
        hint = name_hint(entry, (f"{group}:{each}" for each in known_group), "processes")
    else:
        return ""
    return f"{hint}. Ignore this if it exists on another host"
