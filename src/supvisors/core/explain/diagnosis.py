"""Builds the findings and warnings about hosts that operators see."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from dataclasses import astuple, replace
from math import isfinite
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.leadership import NAMES_MAX
from supvisors.core.cluster.lease import TTL_S
from supvisors.core.cluster.membership import Membership
from supvisors.core.findings import Action, Finding, ProblemCause, action
from supvisors.core.protocol.messages import AbsentPeer, Digests
from supvisors.core.replication.table import TABLE_INCOMPLETE
from supvisors.core.state.address import NEVER, Address
from supvisors.domain.model import AddressState, HealthLevel
from supvisors.domain.notice import RULE_OPTIONS_INVALID, Notice, format_duration

#: How long the warning about a dropped message is shown.
RECENT_S: Final = 60.0
#: The thresholds for the clock skew warning. The second is larger because a delayed heartbeat looks
#: like a clock that is behind. The other host sees the same skew as ahead.
AHEAD_MS: Final = 2_000
BEHIND_MS: Final = 10_000
#: Limits on the number and length of the warnings that are shown on behalf of one peer.
WARNINGS_MAX: Final = 10
WARNING_LENGTH_MAX: Final = 500


def diagnose(
    coordinator: Coordinator,
    local: Address,
    *,
    digests: Digests,
    drained: Container[str],
    now: float,
) -> Iterator[Finding]:
    """Yield the findings about the master and other hosts, the most serious first.

    Args:
        digests: this agent's digests.
        drained: the drained hosts. Their shutdown is expected, as long as a quorum remains.
        now: the time of the last input, in seconds.
    """
    if coordinator.own_name.is_suspended:
        yield from map(_outside_cluster, coordinator.own_name.warnings())
        return

    yield from map(Finding, coordinator.own_name.warnings())
    if coordinator.roster.has_left:
        yield _outside_cluster(
            Notice(
                "host_removed",
                f"{local.name} was removed from the cluster and no longer starts processes "
                "automatically. It cannot see or control the other hosts",
                "run 'supvisors cluster leave' on this host, or add it again with 'supvisors "
                f"cluster add {local.name}' on a director",
                subject=f"host:{local.name}",
            )
        )
        return

    if coordinator.leadership.master is None:
        yield _no_master(coordinator)
    elif not (coordinator.directors.is_member or coordinator.has_quorum):
        reason = "the master cannot reach enough hosts, so it starts nothing"
        title = "The cluster has no quorum"
        yield Finding(None, ProblemCause.NO_MASTER, "", title, reason, HealthLevel.DOWN)
    elif coordinator.table.is_incomplete:
        title = "The cluster has lost stored state"
        reason = str(TABLE_INCOMPLETE)
        yield Finding(TABLE_INCOMPLETE, ProblemCause.NO_MASTER, "", title, reason, HealthLevel.DOWN)

    if not coordinator.membership.is_nats_down:  # otherwise the bus reports the cause
        yield from _about_peers(coordinator, digests, drained, now)


def stalled_supervisords(hosts: Iterable[Address]) -> Iterator[Finding]:
    """Yield a finding for each host whose agent reports that supervisord does not respond."""
    for host in hosts:
        if host.stall and host.state is AddressState.RUNNING:
            warning = Notice(
                "supervisord_not_responding",
                f"the supervisord on {host.name} does not respond: {host.stall}. Nothing can start "
                "there, and services that fail are moved",
                "check the disks of its log files, or resume it with 'kill -CONT'",
            )
            cause = ProblemCause.SUPERVISORD_DIED
            title = f"The supervisord on {host.name} does not respond"
            subject = f"host:{host.name}"
            yield Finding(warning, cause, subject, title, host.stall, HealthLevel.DEGRADED)


def invalid_applications(own: Iterable[Notice], peers: Iterable[Address]) -> Iterator[Finding]:
    """Yield a finding for each application that an invalid option keeps from starting.

    Such an application has no rules, so only the warning of a host shows that it should run.
    """
    warnings = list(own)
    for peer in peers:
        if peer.state is AddressState.RUNNING and peer.heartbeat is not None:
            warnings += peer.heartbeat.warnings

    for name in sorted({each.item for each in warnings if each.code == RULE_OPTIONS_INVALID}):
        yield Finding(
            None,
            ProblemCause.PROCESS_FAILED,
            subject=f"process:{name}:*",
            title=f"{name} is not started",
            reason="its options are invalid",
            impact=HealthLevel.DEGRADED,
            is_down=True,
        )


def _outside_cluster(warning: Notice) -> Finding:
    """Return the finding of an excluded or removed host, which explains why nothing starts here."""
    title = "This host is not part of the cluster"
    return Finding(
        warning, ProblemCause.NO_MASTER, warning.subject, title, str(warning), HealthLevel.DOWN
    )


def _no_master(coordinator: Coordinator) -> Finding:
    # `recover_quorum` is not offered: only an operator can know that hosts are lost for good.
    warning = why_no_master(coordinator)
    title = "The cluster has no master"
    reason = str(warning).removeprefix("no master: ")
    return Finding(warning, ProblemCause.NO_MASTER, "", title, reason, HealthLevel.DOWN)


def _about_peers(
    coordinator: Coordinator, digests: Digests, drained: Container[str], now: float
) -> Iterator[Finding]:
    membership = coordinator.membership
    absences = coordinator.absences
    names = {p.name for p in membership.peers if p.state is AddressState.RUNNING}
    agents = {agent.address: agent for agent in coordinator.detector.known_away() if agent.agent}

    for peer in membership.peers:
        if peer.state is AddressState.RUNNING:
            ours = _comparable(peer, coordinator, digests)
            warnings = _about_running(peer, membership, names, ours, now)
            yield from (Finding(each.about(f"host:{peer.name}")) for each in warnings)
        elif peer.state is AddressState.SILENT and peer.name in agents and not peer.is_orphaned:
            yield _about_agent(agents[peer.name], peer.liveness.received_s, now)
        elif not peer.is_orphaned:  # reported with the processes
            may_leave = peer.name in drained and not coordinator.lacks_quorum
            found = _about_missing(peer, membership, absences, now, may_leave=may_leave)
            yield from map(_abandoned, found) if peer.liveness.is_abandoned else found
        yield from map(Finding, _reported_by(peer))

    for name, why_not in coordinator.enrolment.rejected.items():
        yield Finding(
            Notice(
                "host_cannot_join",
                f"{name} has a NATS credential but cannot join the cluster: {why_not}",
                item=name,
            )
        )

    for name, count in sorted(membership.dropped.items()):
        if now >= membership.dropped_s[name] + RECENT_S:
            continue
        entry = coordinator.roster.get(name)
        if entry is not None and entry.removed:
            if coordinator.lease is not None:  # elsewhere, it is disconnected in a few seconds
                yield Finding(
                    Notice(
                        "removed_host_connected",
                        f"{name} was removed from the cluster but is still connected to NATS",
                        f"revoke its credential, or run 'supvisors cluster add {name}' to let it "
                        "return",
                        name,
                    )
                )
        else:
            yield Finding(
                Notice(
                    "messages_dropped",
                    f"{count} messages from {name} were dropped because that host is isolated or "
                    "is not in address_list",
                    item=name,
                )
            )


def _reported_by(peer: Address) -> Iterator[Notice]:
    """Yield a peer's own warnings, which for a CHECKING host may explain why it cannot join."""
    if peer.state in (AddressState.RUNNING, AddressState.CHECKING) and peer.heartbeat is not None:
        for warning in peer.heartbeat.warnings[:WARNINGS_MAX]:
            code, title, hint, item, subject = (
                text[:WARNING_LENGTH_MAX] for text in astuple(warning)
            )
            yield Notice(code, f"at {peer.name}: {title}", hint, item, subject).reported_by(
                peer.name
            )


def why_no_master(coordinator: Coordinator) -> Notice:
    """Return why this host has no master, and what an operator can do about it."""
    if coordinator.own_name.is_suspended:
        return next(coordinator.own_name.warnings())

    membership = coordinator.membership
    lease = coordinator.lease

    if membership.is_nats_down:
        return Notice(
            "no_nats_server",
            "no master: no NATS server responds, so there are no automatic starts or failovers",
            "check the NATS servers and the network",
        )

    if coordinator.awaits_roster and coordinator.quorum.may_elect(membership.present):
        return Notice(
            "roster_lost",
            "no master: this host has lost its list of hosts, and reaches none of those that its "
            f"keys or its table name ({', '.join(coordinator.roster.missing[:NAMES_MAX])})",
            "copy roster.json, and directors.json if it exists, from the state_dir of a director, "
            "then run 'supervisorctl restart supvisors'. If those hosts are gone for good, run "
            "'supvisors cluster recover'",
        )

    if coordinator.directors.is_member:
        return _why_member_has_no_master(coordinator)
    if coordinator.lacks_partner and membership.assembled:
        return _why_pair_has_no_master(coordinator)

    if lease is not None and lease.seen is not None and lease.excludes_us:
        return Notice(
            "not_a_director",
            "no master: this host's 'directors' option names it as a director, but the cluster's "
            f"directors are {', '.join(lease.seen.directors)}, and it follows none of them",
            "run 'supvisors cluster promote' for this host on one of them. If they are all lost "
            "for good, run 'supvisors cluster recover' here",
        )

    if lease is None or not coordinator.has_quorum or not membership.assembled:
        voters = coordinator.quorum.voters
        size = coordinator.quorum.size
        count = membership.present.count_in(voters)
        return coordinator.leadership.why_no_master(count, len(voters), size)

    if lease.seen is not None and lease.seen.holder:
        return Notice(
            "lease_not_expired",
            f"no master: {lease.seen.holder} was the last master; another host takes over "
            f"{TTL_S:.0f} s after the old master last renewed its lease in NATS, provided that a "
            "majority of the NATS servers respond",
        )

    return Notice(
        "lease_not_held",
        "no master: no host holds the master lease",
        "check that a majority of the NATS servers are running with JetStream enabled",
    )


def _why_pair_has_no_master(coordinator: Coordinator) -> Notice:
    quorum = coordinator.quorum
    partner = next(peer for peer in coordinator.membership.peers if peer in quorum.directors)
    name = partner.name

    if quorum.voters == partner.as_set:
        return Notice(
            "no_quorum",
            f"no quorum: {name} has continued without this host and has the latest state, so "
            "nothing starts here until it can be reached",
            f"bring {name} back. If it is switched off for good, confirm that with 'supvisors "
            f"cluster recover'. Changes that were made on {name} alone are then lost",
        )
    return Notice(
        "no_quorum",
        f"no quorum: only 1 of 2 hosts can be reached, and {name} may still be running its "
        "programs, so this host takes nothing over and has no master",
        f"bring {name} back. If it is switched off, confirm that with 'supvisors cluster recover' "
        "to continue without it. An automatic failover needs a third host as a witness",
    )


def _why_member_has_no_master(coordinator: Coordinator) -> Notice:
    membership = coordinator.membership
    for peer in filter(membership.is_usable, membership.peers):
        if peer.heartbeat is not None and peer.heartbeat.follows and peer.heartbeat.vote:
            return coordinator.leadership.why_cut_off(peer.heartbeat.vote.address)

    if membership.usable:
        return Notice(
            "directors_without_master",
            "no master: none of the reachable directors (hosts that can become master) is the "
            "master",
            "run 'supvisors status' on one of them to see why",
        )

    names = coordinator.directors.names_text
    return Notice(
        "directors_unreachable",
        f"no master: this host cannot reach any of the directors ({names}), the hosts that can "
        "become master",
        "check those hosts and the network",
    )


def _comparable(peer: Address, coordinator: Coordinator, ours: Digests) -> Digests:
    """Return the local configuration digests, adjusted for comparison with a peer's.

    Where a difference is expected, such as during a change of the host list, the peer's digest is
    copied so that no warning results.
    """
    knows_less = coordinator.directors.is_member or peer not in coordinator.membership.observers
    if peer.heartbeat is None:
        return ours
    theirs = peer.heartbeat.digests
    if coordinator.roster.is_changing(peer.heartbeat):  # the default of the quorum changes with it
        ours = (
            ours if coordinator.directors.has_members else replace(ours, settings=theirs.settings)
        )
        return replace(ours, addresses=theirs.addresses)
    is_free = knows_less or coordinator.roster.has_changed
    return replace(ours, addresses=theirs.addresses) if is_free else ours


def _about_running(
    peer: Address, membership: Membership, running: set[str], digests: Digests, now: float
) -> Iterator[Notice]:
    unreachable_s = now - peer.liveness.received_s
    relay = peer.liveness.relay
    if relay is not None:
        left_s = membership.trusted_until_s(peer) - now
        end = (
            f"; {peer.name} will be declared lost in {format_duration(left_s)} unless a second "
            "host can reach it"
            if isfinite(left_s)
            else ""
        )
        yield Notice(
            "host_relayed",
            f"{peer.name} has been unreachable from this host for {unreachable_s:.0f} s, but "
            f"{relay} can reach it and forwards its state{end}",
            f"check the network from {peer.name} to this host",
        )
    elif peer.heartbeat is not None and peer.heartbeat.leaving == "agent":
        yield Notice(
            "agent_exited",
            f"the agent on {peer.name} exited {format_duration(unreachable_s)} ago and has not "
            "come back yet",
            "unless it is being restarted, run 'supervisorctl start supvisors' on that host",
        )
    elif not membership.is_usable(peer):
        yield Notice(
            "one_way_link",
            f"{peer.name} does not receive this host's heartbeats, although its own heartbeats "
            "arrive here",
            f"check the network from this host to {peer.name}",
        )

    ahead_ms = peer.ahead_ms
    if ahead_ms > AHEAD_MS or ahead_ms < -BEHIND_MS:
        side = "ahead of" if ahead_ms > 0 else "behind"
        yield Notice(
            "clock_skew",
            f"the clock of {peer.name} is {abs(ahead_ms) / 1000:.0f} s {side} this host's clock",
            "synchronise both clocks with the same time server",
        )

    if peer.heartbeat is not None:
        yield from _differences(peer.name, peer.heartbeat.digests, digests)
        for fence in peer.heartbeat.fences:
            if fence.fenced and fence.address in running:
                yield Notice(
                    "fence_differs",
                    f"{peer.name} has fenced {fence.address}, which this host sees as RUNNING",
                    f"run 'supvisors unfence {fence.address}' on {peer.name}",
                    fence.address,
                )


def _about_missing(
    peer: Address, membership: Membership, absences: Absences, now: float, *, may_leave: bool
) -> Iterator[Finding]:
    """Yield a finding on why a host is not RUNNING, unless it is switched off on purpose."""
    name = peer.name
    silence = f"no heartbeat for {format_duration(now - peer.liveness.received_s)}"
    if peer.liveness.received_s == NEVER:
        silence = (
            "no heartbeat since this host's agent started "
            f"{format_duration(now - peer.liveness.unknown_s)} ago"
        )
    mark_absent = action(f"Mark {name} as switched off", "absent", name=name)

    match peer.state:
        case AddressState.ISOLATED if peer.liveness.is_isolated_mutually:
            warning = Notice(
                "fenced_by_peer",
                f"{name} has fenced this host, so the two are isolated from each other",
                f"run 'supvisors unfence' with this host's name on {name}",
            )
            yield _host_down(name, "isolated", warning, str(warning))

        case AddressState.ISOLATING | AddressState.ISOLATED:
            yield _about_fenced(peer, membership)

        case AddressState.CHECKING:
            since = format_duration(now - peer.liveness.checking_s)
            warning = Notice(
                "host_joining",
                f"{name} is CHECKING for {since}: waiting for its process list",
                "if this persists, run 'supervisorctl tail supvisors' on both hosts to see why",
            )
            cause = ProblemCause.HOST_JOINING
            title = f"{name} is joining"
            yield Finding(
                warning, cause, f"host:{name}", title, str(warning), HealthLevel.PROGRESSING
            )

        case _ if absences.has_left(name) and not may_leave:
            warning = Notice(
                "host_shut_down",
                f"{name} is {peer.state.name}: its supervisord was shut down",
                "start supervisord on that host. If the host is meant to stay off, run 'supvisors "
                f"absent {name}' to clear this warning",
            )
            reason = "its supervisord was shut down. Start it again, unless it is meant to stay off"
            yield _host_down(name, "down", warning, reason, mark_absent)

        case _ if not absences.is_absent(name):
            check = "that the host, its supervisord and its network are up"
            warning = Notice(
                "host_silent", f"{name} is {peer.state.name}: {silence}", f"check {check}"
            )
            yield _host_down(name, "down", warning, f"{silence}. Check {check}", mark_absent)


def _abandoned(down: Finding) -> Finding:
    """Adapt the finding for a host that is down, if its supervisord is known to have died.

    The warning about it is reported with the processes.
    """
    risk = "Its supervisord died, so programs that it left running may now run twice"
    return down._replace(warning=None, reason=f"{down.reason}. {risk}")


def _about_fenced(peer: Address, membership: Membership) -> Finding:
    name = peer.name
    by = next((f for f in membership.fences.all() if f.address == name), None)
    who = f"fenced by {by.by or 'an operator'}" if by is not None else "fenced"
    how = f"{who} because it stopped responding" if by is not None and by.auto else who
    warning = Notice(
        "host_fenced",
        f"{name} is {peer.state.name}: {how}",
        f"run 'supvisors unfence {name}' to let it rejoin",
    )
    reason = f"it was {how}, and cannot rejoin until it is unfenced"
    unfence = [action(f"Unfence {name}", "unfence", name=name)] if by and by.fenced else []
    return _host_down(name, "fenced", warning, reason, *unfence)


def _host_down(name: str, state: str, warning: Notice, reason: str, *actions: Action) -> Finding:
    cause = ProblemCause.HOST_DOWN
    title = f"{name} is {state}"
    return Finding(warning, cause, f"host:{name}", title, reason, HealthLevel.DEGRADED, actions)


def _about_agent(away: AbsentPeer, received_s: float, now: float) -> Finding:
    """Return the finding for an unreachable agent whose supervisord responds to probes."""
    age = (
        f"were last reported {now - received_s:.0f} s ago" if received_s > NEVER else "are unknown"
    )

    match away.agent:
        case "orphaned":
            return dead_supervisord(
                away.address,
                Notice(
                    "supervisord_died",
                    f"the supervisord on {away.address} died without stopping its programs, and "
                    f"the agent on that host is unreachable. The process states of {away.address} "
                    f"{age}",
                    "start supervisord on that host, and check the network to that host",
                ),
            )
        case "stopped":
            how = "stopped by an operator"
            hint = "run 'supervisorctl start supvisors' on that host"
        case "refused":
            how = f"failed to start: {away.why}"
            hint = "fix the error on that host, then run 'supervisorctl start supvisors'"
        case "incompatible":
            how = "running with another bus version"
            hint = "install the same version of Supvisors on all hosts"
        case "dies":
            how = f"it keeps crashing: {away.why}"
            hint = "run 'supervisorctl tail supvisors' on that host to see why"
        case _:
            how = "running but unreachable"
            hint = "check the network to that host, and the disk of its state_dir"

    warning = Notice(
        "agent_down",
        f"the agent on {away.address} is down ({how}), but its supervisord is alive. The host's "
        f"process states {age}",
        hint,
    )
    subject = f"host:{away.address}"
    title = f"The agent on {away.address} is down"
    return Finding(
        warning, ProblemCause.AGENT_DOWN, subject, title, str(warning), HealthLevel.DEGRADED
    )


def dead_supervisord(name: str, warning: Notice) -> Finding:
    """Return the finding for a host whose supervisord died without stopping its programs."""
    cause = ProblemCause.SUPERVISORD_DIED
    title = f"The supervisord on {name} died"
    return Finding(warning, cause, f"host:{name}", title, str(warning), HealthLevel.DEGRADED)


def _differences(name: str, theirs: Digests, ours: Digests) -> Iterator[Notice]:
    if theirs.version and ours.version and theirs.version != ours.version:
        yield Notice(
            "version_differs",
            f"{name} runs Supvisors {theirs.version}, but this host runs {ours.version}",
            "upgrade the host with the older version, then restart its supervisord",
        )

    for field, what, which in (
        ("addresses", "address_list", _differing_order(theirs, ours)),
        ("settings", "cluster-wide options", _differing_options(name, theirs, ours)),
    ):
        if getattr(theirs, field) != getattr(ours, field):
            yield Notice(
                "configuration_differs",
                f"{name} and this host differ in their {what}{which}",
                "make the [supvisors] section the same on both hosts",
                field,
            )

    if theirs.rules != ours.rules:
        yield Notice(
            "rules_differ",
            f"{name} uses different rules from this host (checksum {theirs.rules or 'none'} there, "
            f"{ours.rules or 'none'} here)",
            "run 'supvisors rules apply FILE' with the newest rules file",
        )


def _differing_order(theirs: Digests, ours: Digests) -> str:
    """Return a text with the consequence if two address lists have the same entries, or else ''.

    The part of a digest before the dot does not depend on the order.
    """
    if theirs.addresses.partition(".")[0] != ours.addresses.partition(".")[0]:
        return ""
    return " (only in its order, so the host that a rule selects depends on which host is master)"


def _differing_options(name: str, theirs: Digests, ours: Digests) -> str:
    """Return a text that lists the options that differ between a peer and this host.

    The text is '' unless both agents have sent their options.
    """
    if not (theirs.options and ours.options):
        return ""
    there = [option for option in theirs.options if option not in ours.options]
    here = [option for option in ours.options if option not in theirs.options]
    return f" ({', '.join(there)} on {name}; {', '.join(here)} here)"
