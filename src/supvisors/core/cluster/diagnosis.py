"""Builds the warnings about hosts that operators see."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from math import isfinite
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.lease import TTL_S
from supvisors.core.cluster.membership import Membership
from supvisors.core.messages import AbsentPeer, Digests
from supvisors.core.state.address import NEVER, Address
from supvisors.model import AddressState

#: How long the warning about a dropped message is shown.
RECENT_S: Final = 60.0
#: The thresholds for the clock skew warning. The second is larger because a delayed heartbeat looks
#: like a clock that is behind. The other host sees the same skew as ahead.
AHEAD_MS: Final = 2_000
BEHIND_MS: Final = 10_000
#: Limits on the number and length of the warnings that are shown on behalf of one peer.
WARNINGS_MAX: Final = 10
WARNING_LENGTH_MAX: Final = 500
#: Units for durations: the minimum duration in seconds, the seconds per unit, and the name.
_UNITS: Final = ((172_800, 86_400, "days"), (7_200, 3_600, "h"), (120, 60, "min"), (0, 1, "s"))


def format_duration(seconds: float) -> str:
    """Format a duration in a suitable unit, such as "5 min"."""
    lasted_s = max(0.0, seconds)
    unit_s, unit = next((unit_s, unit) for least_s, unit_s, unit in _UNITS if lasted_s >= least_s)
    return f"{lasted_s / unit_s:.0f} {unit}"


def diagnose(
    coordinator: Coordinator, local: Address, *, digests: Digests, now: float
) -> Iterator[str]:
    """Yield the operator warnings about the master and other hosts, the most serious first.

    Args:
        digests: this agent's digests.
        now: the time of the last input, in seconds.
    """
    yield from coordinator.own_name.warnings()
    if coordinator.own_name.is_suspended:
        return
    if coordinator.roster.has_left:
        yield (
            f"{local.name} was removed from the cluster and no longer starts processes "
            "automatically. It cannot see or control the other hosts. Hint: run 'supvisors cluster "
            f"leave' on this host, or add it again with 'supvisors cluster add {local.name}' on a "
            "director"
        )
        return
    if coordinator.leadership.master is None:
        yield why_no_master(coordinator)
    if not coordinator.membership.is_nats_down:  # otherwise the bus reports the cause
        yield from _about_peers(coordinator, digests, now)


def _about_peers(coordinator: Coordinator, digests: Digests, now: float) -> Iterator[str]:
    membership = coordinator.membership
    absences = coordinator.absences
    names = {p.name for p in membership.peers if p.state is AddressState.RUNNING}
    agents = {agent.address: agent for agent in coordinator.detector.known_away() if agent.agent}
    for peer in membership.peers:
        if peer.state is AddressState.RUNNING:
            yield from _about_running(
                peer, membership, names, _comparable(peer, coordinator, digests), now
            )
        elif peer.state is AddressState.SILENT and peer.name in agents and not peer.is_orphaned:
            yield _about_agent(agents[peer.name], peer.liveness.received_s, now)
        elif not (peer.is_orphaned or peer.liveness.is_abandoned):  # reported with the processes
            yield from _about_missing(peer, membership, absences, now)
    for name, why_not in coordinator.enrolment.rejected.items():
        yield f"{name} has a NATS credential but cannot join the cluster: {why_not}"
    for name, count in sorted(membership.dropped.items()):
        if now >= membership.dropped_s[name] + RECENT_S:
            continue
        entry = coordinator.roster.get(name)
        if entry is not None and entry.removed:
            if coordinator.lease is not None:  # elsewhere, it is disconnected in a few seconds
                yield (
                    f"{name} was removed from the cluster but is still connected to NATS. Hint: "
                    f"revoke its credential, or run 'supvisors cluster add {name}' to let it return"
                )
        else:
            yield (
                f"{count} messages from {name} were dropped because that host is isolated or is "
                "not in address_list"
            )


def why_no_master(coordinator: Coordinator) -> str:
    """Return why this host has no master, and what an operator can do about it."""
    if coordinator.own_name.is_suspended:
        return next(coordinator.own_name.warnings())
    membership = coordinator.membership
    directors = coordinator.directors
    lease = coordinator.lease
    if membership.is_nats_down:
        return (
            "no master: no NATS server responds, so automatic starts and failover are suspended. "
            "Hint: check the NATS servers and the network"
        )
    if directors.is_member and membership.usable:
        return (
            "no master: none of the reachable directors (hosts that can become master) is the "
            "master. Hint: run 'supvisors status' on one of them to see why"
        )
    if directors.is_member:
        return (
            f"no master: this host cannot reach any of the directors ({directors.names_text}), the "
            "hosts that can become master. Hint: check those hosts and the network"
        )
    if lease is not None and lease.seen is not None and lease.excludes_us:
        return (
            "no master: this host's 'directors' option names it as a director, but the cluster's "
            f"directors are {', '.join(lease.seen.directors)}, and it follows none of them. Hint: "
            "run 'supvisors cluster promote' for this host on one of them. If they are all lost "
            "for good, run 'supvisors cluster recover' here"
        )
    if lease is None or not coordinator.has_quorum or not membership.assembled:
        voters = coordinator.quorum.voters
        size = coordinator.quorum.size
        count = membership.present.count_in(voters)
        return coordinator.leadership.why_no_master(count, len(voters), size)
    if lease.seen is not None and lease.seen.holder:
        return (
            f"no master: {lease.seen.holder} was the last master; another host takes over "
            f"{TTL_S:.0f} s after the old master last renewed its lease in NATS, provided that a "
            "majority of the NATS servers respond"
        )
    return (
        "no master: no host holds the master lease. Hint: check that a majority of the NATS "
        "servers are running with JetStream enabled"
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
) -> Iterator[str]:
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
        yield (
            f"{peer.name} has been unreachable from this host for {unreachable_s:.0f} s, but "
            f"{relay} can reach it and forwards its state{end}. Hint: check the network from "
            f"{peer.name} to this host"
        )
    elif peer.heartbeat is not None and peer.heartbeat.leaving == "agent":
        yield (
            f"the agent on {peer.name} exited {format_duration(unreachable_s)} ago and has not "
            "come back yet. Hint: unless it is being restarted, run 'supervisorctl start "
            "supvisors' on that host"
        )
    elif not membership.is_usable(peer):
        yield (
            f"{peer.name} does not receive this host's heartbeats, although its own heartbeats "
            f"arrive here. Hint: check the network from this host to {peer.name}"
        )
    ahead_ms = peer.ahead_ms
    if ahead_ms > AHEAD_MS or ahead_ms < -BEHIND_MS:
        side = "ahead of" if ahead_ms > 0 else "behind"
        yield (
            f"the clock of {peer.name} is {abs(ahead_ms) / 1000:.0f} s {side} this host's clock. "
            "Hint: synchronise both clocks with the same time server"
        )
    if peer.heartbeat is not None:
        yield from _differences(peer.name, peer.heartbeat.digests, digests)
        for warning in peer.heartbeat.warnings[:WARNINGS_MAX]:
            yield f"at {peer.name}: {warning[:WARNING_LENGTH_MAX]}"
        for fence in peer.heartbeat.fences:
            if fence.fenced and fence.address in running:
                yield (
                    f"{peer.name} has fenced {fence.address}, which this host sees as RUNNING. "
                    f"Hint: run 'supvisors unfence {fence.address}' on {peer.name}"
                )


def _about_missing(
    peer: Address, membership: Membership, absences: Absences, now: float
) -> Iterator[str]:
    """Yield a warning on why a host is not RUNNING, unless it is marked as switched off."""
    name = peer.name
    silence = f"no heartbeat for {format_duration(now - peer.liveness.received_s)}"
    if peer.liveness.received_s == NEVER:
        silence = (
            "no heartbeat since this host's agent started "
            f"{format_duration(now - peer.liveness.unknown_s)} ago"
        )
    match peer.state:
        case AddressState.ISOLATED if peer.liveness.is_isolated_mutually:
            yield (
                f"{name} has fenced this host, so the two are isolated from each other. Hint: run "
                f"'supvisors unfence' with this host's name on {name}"
            )
        case AddressState.ISOLATING | AddressState.ISOLATED:
            by = next((f for f in membership.fences.all() if f.address == name), None)
            who = f"fenced by {by.by or 'an operator'}" if by is not None else "fenced"
            how = f"{who} because it stopped responding" if by is not None and by.auto else who
            yield (
                f"{name} is {peer.state.name}: {how}. Hint: run 'supvisors unfence {name}' to let "
                "it rejoin"
            )
        case AddressState.CHECKING:
            since = format_duration(now - peer.liveness.checking_s)
            yield (
                f"{name} is CHECKING for {since}: waiting for its process list. Hint: if this "
                "persists, run 'supervisorctl tail supvisors' on both hosts to see why"
            )
        case _ if absences.has_left(name):
            yield (
                f"{name} is {peer.state.name}: its supervisord was shut down ({silence}). Hint: "
                f"start supervisord on that host, or run 'supvisors absent {name}' if the host is "
                "meant to stay off"
            )
        case _ if not absences.is_absent(name):
            yield (
                f"{name} is {peer.state.name}: {silence}. Hint: check that the host, its "
                "supervisord and its network are up"
            )


def _about_agent(away: AbsentPeer, received_s: float, now: float) -> str:
    """Return the warning for an unreachable agent whose supervisord responds to probes."""
    age = (
        f"were last reported {now - received_s:.0f} s ago" if received_s > NEVER else "are unknown"
    )
    match away.agent:
        case "orphaned":
            return (
                f"the supervisord on {away.address} died without stopping its programs, and the "
                f"agent on that host is unreachable. The process states of {away.address} {age}. "
                "Hint: start supervisord on that host, and check the network to that host"
            )
        case "stopped":
            how = "stopped by an operator"
            hint = "run 'supervisorctl start supvisors' on that host"
        case "refused":
            how = f"failed to start: {away.why}"
            hint = "fix the error on that host, then run 'supervisorctl start supvisors'"
        case "dies":
            how = f"it keeps crashing: {away.why}"
            hint = "run 'supervisorctl tail supvisors' on that host to see why"
        case _:
            how = "running but unreachable"
            hint = "check the network to that host"
    return (
        f"the agent on {away.address} is down ({how}), but its supervisord is alive. The host's "
        f"process states {age}. Hint: {hint}"
    )


def _differences(name: str, theirs: Digests, ours: Digests) -> Iterator[str]:
    if theirs.version and ours.version and theirs.version != ours.version:
        yield (
            f"{name} runs Supvisors {theirs.version}, but this host runs {ours.version}. Hint: "
            "upgrade the host with the older version, then restart its supervisord"
        )
    for field, what in (
        ("addresses", "address_list"),
        ("settings", "cluster-wide options"),
    ):
        if getattr(theirs, field) != getattr(ours, field):
            which = _differing_options(name, theirs, ours) if field == "settings" else ""
            yield (
                f"{name} and this host differ in their {what}{which}. Hint: make the [supvisors] "
                "section the same on both hosts"
            )
    if theirs.rules != ours.rules:
        yield (
            f"{name} uses different rules from this host (checksum {theirs.rules or 'none'} "
            f"there, {ours.rules or 'none'} here). Hint: run 'supvisors rules apply FILE' to "
            "install the same rules on all hosts"
        )


def _differing_options(name: str, theirs: Digests, ours: Digests) -> str:
    """Return a text that lists the options that differ between a peer and this host.

    The text is '' unless both agents have sent their options.
    """
    if not (theirs.options and ours.options):
        return ""
    there = [option for option in theirs.options if option not in ours.options]
    here = [option for option in ours.options if option not in theirs.options]
    return f" ({', '.join(there)} on {name}; {', '.join(here)} here)"
