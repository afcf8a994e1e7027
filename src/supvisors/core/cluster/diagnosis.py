"""The warnings about addresses, in sentences.

Must not touch: what is decided.
Tests: tests/core/cluster/test_diagnosis.py.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from math import isfinite
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.lease import TTL_S
from supvisors.core.cluster.membership import Membership
from supvisors.core.messages import Away, Digests
from supvisors.core.state.address import NEVER, Address
from supvisors.model import AddressState

#: How long an operator is told of a message that was dropped.
RECENT_S: Final = 60.0
#: From this on clocks differ. A beat that comes late looks like a clock that is behind, so that
#: takes more; the other host sees the same clock ahead.
AHEAD_MS: Final = 2_000
BEHIND_MS: Final = 10_000
#: What a peer may have us say of its own troubles.
TROUBLES_MAX: Final = 10
TROUBLE_LENGTH_MAX: Final = 500
#: From these numbers of seconds on a time is told in another unit: seconds in it, and its name.
_UNITS: Final = ((172_800, 86_400, "days"), (7_200, 3_600, "h"), (120, 60, "min"), (0, 1, "s"))


def lasting(seconds: float) -> str:
    """Return a time in the unit in which people say it."""
    lasted_s = max(0.0, seconds)
    unit_s, unit = next((unit_s, unit) for least_s, unit_s, unit in _UNITS if lasted_s >= least_s)
    return f"{lasted_s / unit_s:.0f} {unit}"


def diagnose(
    coordinator: Coordinator, local: Address, *, digests: Digests, has_witness: bool, now: float
) -> Iterator[str]:
    """Yield what is not as it should be, the most serious first.

    Args:
        digests: ours.
        has_witness: our supervisord proves to peers that it lives, as all should.
        now: time of the last input, in s.
    """
    if coordinator.roster.has_left:
        yield (
            f"{local.name} was removed from the site, and starts nothing by itself: run "
            "'supvisors cluster leave' here, or 'supvisors cluster add' at a director"
        )
        return
    if coordinator.leadership.master is None:
        yield _why_no_master(coordinator)
    if not coordinator.membership.is_cut_off:  # else the engine says why no peer is known
        yield from _about_peers(coordinator, digests, has_witness, now)


def _about_peers(
    coordinator: Coordinator, digests: Digests, has_witness: bool, now: float
) -> Iterator[str]:
    membership, absences = coordinator.membership, coordinator.absences
    names = {p.name for p in membership.peers if p.state is AddressState.RUNNING}
    agents = {agent.address: agent for agent in coordinator.detector.known_away() if agent.agent}
    for peer in membership.peers:
        if peer.state is AddressState.RUNNING:
            yield from _about(peer, membership, names, _comparable(peer, coordinator, digests), now)
        elif peer.state is AddressState.SILENT and peer.name in agents and not peer.is_orphaned:
            yield _about_agent(agents[peer.name], peer.liveness.heard_s, now)
        elif not (peer.is_orphaned or peer.liveness.is_forsaken):  # of those `Orphans` tells
            yield from _about_missing(peer, membership, absences, now)
    without = [p.name for p in membership.peers if p.beat is not None and not p.beat.witness]
    if has_witness and without:
        yield (
            f"no supervisord proves that it lives at {', '.join(without)}: upgrade Supvisors "
            "there, else a host whose agent is down counts as lost"
        )
    for name, count in sorted(membership.dropped.items()):
        entry = coordinator.roster.get(name)
        # its last words are expected; on a hub they go on until its credential is revoked
        is_parting = entry is not None and entry.removed and coordinator.lease is None
        if now < membership.dropped_s[name] + RECENT_S and not is_parting:
            yield f"{count} messages of {name} were dropped: it is isolated, or not in address_list"


def _why_no_master(coordinator: Coordinator) -> str:
    membership, directors, lease = coordinator.membership, coordinator.directors, coordinator.lease
    count, quorum = 1 + membership.usable.bit_count(), coordinator.absences.quorum
    if membership.is_cut_off:
        return (
            "no master: no server of the hub answers, so nothing is started or repaired by itself"
        )
    if directors.is_member and membership.usable:
        return "no master: no director that is heard here leads; 'supvisors status' there says why"
    if directors.is_member:
        return f"no master: none of the directors is heard here: {directors.words}"
    if not coordinator.has_directors and membership.assembled:
        return (
            f"no master: {membership.director_count} of the directors {directors.words} hear each "
            "other here, and a master needs more than half of them"
        )
    if lease is None or count < quorum or not membership.assembled:
        return coordinator.leadership.why_no_master(count, quorum)
    if lease.seen is not None and lease.seen.holder:
        return (
            f"no master: {lease.seen.holder} had the lease last, and another director takes it "
            f"{TTL_S:.0f} s after its last renewal, if most of the servers answer"
        )
    return "no master: no director holds the lease; it needs most of the servers, with JetStream"


def _comparable(peer: Address, coordinator: Coordinator, ours: Digests) -> Digests:
    """Return our digests; as the peer's that of the addresses, where lists differ by design."""
    knows_less = coordinator.directors.is_member or not coordinator.membership.judges & peer.bit
    if peer.beat is None:
        return ours
    theirs = peer.beat.digests
    if coordinator.roster.is_changing(peer.beat):  # the default of the quorum changes with it
        ours = (
            ours if coordinator.directors.has_members else replace(ours, settings=theirs.settings)
        )
        return replace(ours, addresses=theirs.addresses)
    is_free = knows_less or coordinator.roster.has_changed
    return replace(ours, addresses=theirs.addresses) if is_free else ours


def _about(
    peer: Address, membership: Membership, running: set[str], digests: Digests, now: float
) -> Iterator[str]:
    unheard_s, relay = now - peer.liveness.heard_s, peer.liveness.relay
    if relay is not None:
        left_s = membership.believed_until_s(peer) - now
        end = (
            f"; it counts as lost in {lasting(left_s)} if nobody else does"
            if isfinite(left_s)
            else ""
        )
        yield (
            f"{peer.name} is not heard here since {unheard_s:.0f} s, but {relay} "
            f"hears it and passes it on{end}: look at the network from {peer.name} to here"
        )
    elif peer.beat is not None and peer.beat.leaving == "agent":
        yield (
            f"the agent of {peer.name} has ended {lasting(unheard_s)} ago, and is waited "
            "for: 'supervisorctl start supvisors' there starts it, if it was not a restart"
        )
    elif not membership.is_usable(peer):
        yield f"{peer.name} is heard here and does not hear this address: look at the network to it"
    ahead_ms = peer.ahead_ms
    if ahead_ms > AHEAD_MS or ahead_ms < -BEHIND_MS:
        side = "ahead of" if ahead_ms > 0 else "behind"
        yield (
            f"the clock of {peer.name} is {abs(ahead_ms) / 1000:.0f} s {side} the one here: "
            "set both by the same time server"
        )
    if peer.beat is not None:
        yield from _differences(peer.name, peer.beat.digests, digests)
        for trouble in peer.beat.troubles[:TROUBLES_MAX]:
            yield f"at {peer.name}: {trouble[:TROUBLE_LENGTH_MAX]}"
        for fence in peer.beat.fences:
            if fence.fenced and fence.address in running:
                yield (
                    f"{peer.name} has fenced {fence.address}, which runs here: "
                    f"run 'supvisors unfence {fence.address}' at {peer.name}"
                )


def _about_missing(
    peer: Address, membership: Membership, absences: Absences, now: float
) -> Iterator[str]:
    """Yield why an address is not RUNNING; nothing when an operator has said that it is off."""
    name = peer.name
    unheard = f"not heard for {lasting(now - peer.liveness.heard_s)}"
    if peer.liveness.heard_s == NEVER:
        unheard = (
            f"not heard since the agent here began, {lasting(now - peer.liveness.unknown_s)} ago"
        )
    match peer.state:
        case AddressState.ISOLATED if peer.liveness.is_isolated_mutually:
            yield (
                f"{name} has fenced this address, so it is isolated here: "
                f"run 'supvisors unfence' on the side of {name}"
            )
        case AddressState.ISOLATING | AddressState.ISOLATED:
            by = next((f for f in membership.fences.all() if f.address == name), None)
            who = f"fenced by {by.by or 'an operator'}" if by is not None else "fenced"
            how = f"{who}, since it was silent" if by is not None and by.auto else who
            yield f"{name} is {peer.state.name}: {how}; 'supvisors unfence {name}' lets it back"
        case AddressState.CHECKING:
            since = lasting(now - peer.liveness.checking_s)
            yield (
                f"{name} is CHECKING for {since}: its process list is on its way; where that takes "
                "long, 'supervisorctl tail supvisors' there and here shows why"
            )
        case _ if absences.has_left(name):
            yield (
                f"{name} is {peer.state.name}: its supervisord was shut down, and it is {unheard}; "
                f"start it there, or run 'supvisors absent {name}' if it is to stay off"
            )
        case _ if not absences.is_absent(name):
            yield (
                f"{name} is {peer.state.name}: {unheard}; look whether that host, its supervisord "
                "and its network are up"
            )


def _about_agent(away: Away, heard_s: float, now: float) -> str:
    """Return what to do about an agent that is not heard while its witness answers."""
    heard = f"as last heard {now - heard_s:.0f} s ago" if heard_s > NEVER else "not known here"
    match away.agent:
        case "orphaned":
            return (
                f"the supervisord of {away.address} died alone, and its agent is not heard: what "
                f"runs there is {heard}; start supervisord there, and look at the network to it"
            )
        case "stopped":
            how, cure = "stopped by an operator", "'supervisorctl start supvisors' there ends that"
        case "refused":
            how = f"refused: {away.why}"
            cure = "correct that there, and run 'supervisorctl start supvisors'"
        case "dies":
            how = f"it dies again and again: {away.why}"
            cure = "'supervisorctl tail supvisors' there shows why"
        case _:
            how, cure = "it runs and is not heard", "look at the network to it"
    return (
        f"the agent of {away.address} is down ({how}), and its supervisord lives: "
        f"what runs there is {heard}; {cure}"
    )


def _differences(name: str, theirs: Digests, ours: Digests) -> Iterator[str]:
    if theirs.version and ours.version and theirs.version != ours.version:
        yield (
            f"{name} has Supvisors {theirs.version}, and this address {ours.version}: "
            "upgrade the older one, then restart its supervisord"
        )
    for field, what in (
        ("addresses", "address_list"),
        ("settings", "options that must be the same everywhere"),
    ):
        if getattr(theirs, field) != getattr(ours, field):
            which = _which(name, theirs, ours) if field == "settings" else ""
            yield (
                f"{name} has other {what} than this address{which}: "
                "make [supvisors] the same on both"
            )
    if theirs.rules != ours.rules:
        yield (
            f"{name} has other rules in force than this address ({theirs.rules or 'none'} there, "
            f"{ours.rules or 'none'} here): make the rules files the same, then run "
            "'supvisors rules reload'"
        )


def _which(name: str, theirs: Digests, ours: Digests) -> str:
    """Return which options differ, where both agents tell them."""
    if not (theirs.options and ours.options):
        return ""
    there = [option for option in theirs.options if option not in ours.options]
    here = [option for option in ours.options if option not in theirs.options]
    return f" ({', '.join(there)} at {name}; {', '.join(here)} here)"
