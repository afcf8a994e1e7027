"""Decides which machine may use a host name, when several machines have the same configuration.

A clone has the same name, keys and `state_dir` as its original, so nothing on the disk
distinguishes the two. The running supervisord does. The master records the `Machine` of each host
in the table, and that machine is the *holder* of the name. Any other machine is a *claimant*.

Both sides enforce this. `NameHolders` keeps the heartbeats of a claimant away from the rest of the
core, and probes the holder's supervisord. `OwnName` suspends the claimant's own agent, which is
needed because it also receives the messages for the holder. See docs/internals/identity.md.

Waiting times are counted in ticks, so that a pause of this agent is not taken for silence.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.protocol.messages import NameClaim, NameDecision, NameResponse
from supvisors.core.protocol.outputs import ProbeHolders, ProbeTarget, SendNameMessage
from supvisors.core.protocol.records import HostRecord, Machine
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, NEVER, Address
from supvisors.domain.model import Topology
from supvisors.domain.notice import Notice

#: A claimant is a duplicate once the holder has been alive in this many ticks beside it. Fewer
#: could be the last messages of a machine that has just been restarted.
DUPLICATE_TICKS: Final = 3
#: How long a claim is remembered, so that a duplicate stays one when its agent restarts.
CLAIM_MEMORY_S: Final = 3600.0
#: The number of claimants that are remembered for one name.
CLAIMS_MAX: Final = 8
#: The time between two claims of an agent that holds its name, in a mesh or a star.
RECLAIM_S: Final = 30.0
#: The number of directors that such an agent asks if no other host is its master.
ASKED_MAX: Final = 3


@dataclass(slots=True)
class _Claim:
    """Tracks one machine that wants to use a host name that another machine (the holder) has.

    Attributes:
        received_s: when the machine last sent a request for the name, or a heartbeat.
        holder_seen_s: the holder's latest sign of life, as of the previous tick.
        alive_ticks: the number of ticks in which the holder has given a sign of life.
        silent_ticks: the number of ticks since the holder's last sign of life.
        is_duplicate: the machine has been running at the same time as the holder.
        logged: the decision that was last written to the log.
    """

    machine: Machine
    received_s: float
    holder_seen_s: float
    alive_ticks: int = 0
    silent_ticks: int = 0
    is_duplicate: bool = False
    logged: NameDecision | None = None


class NameHolders:
    """Tracks which machine owns each host name, and which other machines try to use that name."""

    def __init__(
        self,
        shared: Shared,
        limits: PeerLimits,
        *,
        topology: Topology,
        directors: Directors,
        membership: Membership,
        absences: Absences,
        table: Table,
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._limits = limits
        self._topology = topology
        self._directors = directors
        self._membership = membership
        self._absences = absences
        self._table = table
        self._claims: dict[str, dict[str, _Claim]] = {}
        self._responded_s: dict[str, float] = {}
        self._probed: tuple[ProbeTarget, ...] = ()

    def holder(self, address: Address) -> Machine | None:
        """Return the machine that owns a host name, or None if any machine may take the name.

        The owner is recorded in the assignment table. The host's latest heartbeat supplies the
        current IP address, and also the owner if the table has no record, as on a member.
        """
        latest = address.heartbeat.machine if address.heartbeat is not None else None
        record = self._record(address.name)
        if record is not None and record.machine is not None and not record.is_released:
            is_current = latest is not None and latest.is_same_host(record.machine)
            return latest if is_current else record.machine
        is_open = self._directors.is_member or (record is not None and record.is_released)
        return None if is_open and not self._membership.is_reachable(address) else latest

    def admits(self, address: Address, machine: Machine) -> bool:
        """Return whether a machine may use a host name: it owns the name, or the name is free."""
        return self._decide(address, self.holder(address), machine) == "granted"

    def is_in_doubt(self, peer: Address) -> bool:
        """Return whether another machine wants a peer's name while the peer is unreachable."""
        claims = self._claims.get(peer.name, {}).values()
        return any(map(self._is_active, claims)) and not self._membership.is_reachable(peer)

    def handle_claim(self, address: Address, claim: NameClaim) -> NameResponse:
        """Record a machine's request to use a host name, and return the decision to send back."""
        holder = self.holder(address)
        machine = claim.machine

        if holder is not None and not holder.is_same_host(machine):
            claims = self._claims.setdefault(address.name, {})
            now = self._clock.now
            known = claims.setdefault(machine.run, _Claim(machine, now, now))
            known.machine = machine
            known.received_s = now
            known.is_duplicate |= claim.is_duplicate
            if len(claims) > CLAIMS_MAX:
                del claims[min(claims, key=lambda run: claims[run].received_s)]
        elif holder is not None:  # a suspended agent receives the holder's heartbeats in this form
            self._responded_s[address.name] = self._clock.now

        decision = self._decide(address, holder, machine)
        # A suspended agent does not learn of promotions, so it may be unable to ask the master.
        record = self._record(address.name)
        is_released = holder is None and record is not None and record.is_released
        is_final = self._table.is_writable or (is_released and self._table.is_current)
        return NameResponse(decision, machine, holder, is_final=is_final)

    def forget_duplicates(self) -> None:
        """Forget the duplicates of other hosts, because this agent resumes after a suspension.

        It has missed the changes of the table, so an operator may have admitted them since. A
        machine that is still a duplicate reports that in its next claim.
        """
        for name, claims in self._claims.items():
            if name != self._addresses.local.name:
                self._claims[name] = {
                    r: each for r, each in claims.items() if not each.is_duplicate
                }

    def handle_probe_response(self, name: str) -> None:
        """Record that the supervisord that owns a host name has responded to a liveness probe."""
        self._responded_s[name] = self._clock.now

    def tick(self) -> None:
        """Update the requests for host names in use, and probe whether the owners are alive."""
        probed = []
        for name in sorted(self._claims):
            address = self._addresses.get(name)
            holder = self.holder(address) if address is not None else None
            if address is None or holder is None:
                self._claims[name] = {}
            elif self._update_claims(address, holder):
                secret = self._secret(address, holder)
                probed.append(ProbeTarget(name, secret, True, holder.ip, holder.port))
            if not self._claims[name]:
                del self._claims[name]
        if tuple(probed) != self._probed:
            self._probed = tuple(probed)
            self._outbox.emit(ProbeHolders(self._probed))

    def warnings(self) -> Iterator[Notice]:
        """Yield a warning for each machine that uses a host name that another machine owns."""
        for name, claims in sorted(self._claims.items()):
            peer = self._addresses.peer(name)
            holder = self.holder(peer) if peer is not None else None
            for claim in filter(self._is_active, claims.values()):
                if peer is not None and holder is not None:
                    decision = self._decide(peer, holder, claim.machine)
                    if decision != "granted":
                        yield explain(name, NameResponse(decision, claim.machine, holder))

    def replace(self, name: str, *, is_lost: bool) -> str:
        """As the master, free a dead machine's host name so that a new machine can use it.

        Return why that is not possible, or '' on success.

        Args:
            is_lost: the failure detector has no sign that the host is alive.
        """
        address = self._addresses.get(name)
        if address is None:
            return f"{name} is not a host of this cluster. Hint: 'supvisors status' lists the hosts"

        if address.state in ISOLATED_STATES:
            return (
                f"{name} cannot be replaced while it is fenced, because fenced hosts are not "
                f"checked for signs of life. Hint: run 'supvisors unfence {name}' first"
            )

        claims = filter(self._is_active, self._claims.get(name, {}).values())
        if not is_lost or not all(self._is_holder_gone(address, claim) for claim in claims):
            holder = self.holder(address)
            where = f" at {holder.ip}" if holder is not None and holder.ip else ""
            return (
                f"{name} cannot be replaced, because its supervisord{where} is still running or "
                "stopped responding only moments ago. Hint: shut down that supervisord or switch "
                "its machine off, wait a few seconds, and try again"
            )

        self.release(name)
        return ""

    def release(self, name: str) -> None:
        """As the master, free a host name so that the next machine to use it becomes its owner."""
        record = self._record(name)
        if self._table.is_writable and record is not None and record.machine is not None:
            self._table.write(replace(record, is_released=True))
            self._outbox.note("host name released for another machine", ("address", name))

    def _record(self, name: str) -> HostRecord | None:
        record = self._table.get(("host", "", name))
        return record if isinstance(record, HostRecord) else None

    def _secret(self, address: Address, holder: Machine) -> str:
        record = self._record(address.name)
        is_recorded = record is not None and record.machine and record.machine.run == holder.run
        return record.probe_secret if record is not None and is_recorded else address.secret

    def _is_active(self, claim: _Claim) -> bool:
        return self._clock.now < claim.received_s + 2 * self._limits.inactivity_s

    def _update_claims(self, address: Address, holder: Machine) -> bool:
        """Recheck the machines that want a host name owned by another, once per heartbeat period.

        Return whether any of these machines is still asking for the name.
        """
        claims = self._claims[address.name]
        for run, claim in list(claims.items()):
            is_expired = self._clock.now >= claim.received_s + CLAIM_MEMORY_S
            if is_expired or holder.is_same_host(claim.machine):
                del claims[run]
                continue
            self._count_tick(address, claim)
            decision = self._decide(address, holder, claim.machine)
            if self._is_active(claim) and decision != claim.logged:
                claim.logged = decision
                if address is not self._addresses.local:
                    self._log(address.name, NameResponse(decision, claim.machine, holder))
        return any(map(self._is_active, claims.values()))

    def _count_tick(self, address: Address, claim: _Claim) -> None:
        seen_s = self._responded_s.get(address.name, NEVER)
        if _sent_last_heartbeat(address, claim.machine):
            claim.received_s = max(claim.received_s, address.liveness.received_s)
        else:
            seen_s = max(seen_s, address.liveness.received_s)
        if not self._is_active(claim):  # the holder is not probed, so its silence means nothing
            claim.silent_ticks = 0
        elif seen_s > claim.holder_seen_s:
            claim.alive_ticks += 1
            claim.silent_ticks = 0
            claim.is_duplicate |= claim.alive_ticks >= DUPLICATE_TICKS
        elif not self._membership.is_held:
            claim.silent_ticks += 1
        claim.holder_seen_s = max(claim.holder_seen_s, seen_s)

    def _decide(self, address: Address, holder: Machine | None, machine: Machine) -> NameDecision:
        if holder is None or holder.is_same_host(machine):
            return "granted"
        claim = self._claims.get(address.name, {}).get(machine.run)
        if claim is None:
            return "checking"
        if not self._is_holder_gone(address, claim):
            return "in_use" if claim.is_duplicate and claim.alive_ticks else "checking"
        if claim.is_duplicate or self._is_unrelated(address, holder, claim):
            return "reserved"
        return "granted"

    def _is_holder_gone(self, address: Address, claim: _Claim) -> bool:
        return address.has_left or claim.silent_ticks >= self._limits.inactivity_ticks

    def _is_unrelated(self, address: Address, holder: Machine, claim: _Claim) -> bool:
        """Return whether a machine that wants a silent host's name seems to be a different machine.

        That requires other hardware and another IP address. The name's owner may only be
        unreachable, so an operator has to decide. In a mesh or a star the result is False, because
        the operator has decided by giving the new machine the address in `address_list`. It is also
        False for directors, because the operator's command needs a master.
        """
        if self._topology is not Topology.NATS or self._directors.includes(address.name):
            return False
        has_left = address.has_left or self._absences.has_left(address.name)
        machine = claim.machine
        is_other = holder.has_other_hardware(machine) and holder.ip != machine.ip
        return is_other and not has_left and not _sent_last_heartbeat(address, machine)

    def _log(self, name: str, response: NameResponse) -> None:
        if response.decision == "granted":
            facts = ("address", name), ("ip", response.claimant.ip)
            self._outbox.note("a new supervisord has taken over a host name", *facts)
        else:
            why = str(explain(name, response))
            self._outbox.note("two machines use one host name", ("why", why), level="warn")


class OwnName:
    """Suspends this agent while its host name belongs to another machine, such as a clone.

    Attributes:
        machine: the description of the local machine, or None before the first tick.
        objection: the rejection of this machine's use of the name, or None if it is not suspended.
    """

    def __init__(
        self,
        shared: Shared,
        limits: PeerLimits,
        *,
        topology: Topology,
        directors: Directors,
        membership: Membership,
        leadership: Leadership,
        holders: NameHolders,
    ) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._inactivity_s = limits.inactivity_s
        self._topology = topology
        self._directors = directors
        self._membership = membership
        self._leadership = leadership
        self._holders = holders

        self.machine: Machine | None = None
        self.objection: NameResponse | None = None
        self._is_duplicate = False
        #: the latest response of each director, and when it was received
        self._responses: dict[str, tuple[NameResponse, float]] = {}
        #: the holder in the local table when the master last granted the name, which it overrules
        self._overruled: Machine | None = None
        self._claim_due_s = NEVER
        #: the latest rejection of another machine that uses this name, and when it was received
        self._against_other: tuple[NameResponse, float] | None = None

    @property
    def is_suspended(self) -> bool:
        """Whether this agent is excluded because its host name belongs to another machine.

        A suspended agent sends only requests for its name, and responds to nothing.
        """
        return self.objection is not None

    @property
    def is_unverifiable(self) -> bool:
        """Whether this agent has no record of its name's owner, and a live director has fenced it.

        That director ignores its claims. The agent may be a clone of the fenced host, so it must
        not become master of a second cluster, where it would start the original's programs again.
        """
        return (
            self.machine is not None
            and self._holders.holder(self._local) is None
            and self._membership.is_fenced_out
        )

    def admits(self, name: str, machine: Machine) -> bool:
        """Return whether to accept heartbeats that this machine sends under this host name."""
        peer = self._addresses.peer(name)
        return peer is None or self._holders.admits(peer, machine)

    def receive(self, peer: Address, message: NameClaim | NameResponse) -> None:
        """Handle a peer's request to use its host name, or the response to this agent's request."""
        if isinstance(message, NameResponse):
            if self._directors.includes(peer.name):
                self._handle_response(peer.name, message)
        elif not self._directors.is_member:
            # A suspended director checks the claims too. Otherwise, directors that have all moved
            # would begin that check only as they resume, and would suspend each other in turn.
            response = self._holders.handle_claim(peer, message)
            if self._directors.includes(self._local.name) and not self.is_suspended:
                self._outbox.emit(SendNameMessage(peer.name, response))

    def tick(self, machine: Machine | None) -> None:
        """Store this machine's identity, and periodically ask peers to confirm its host name."""
        self.machine = machine
        self.review()
        self._holders.tick()
        if machine is not None:
            for director in self._directors_to_ask():
                claim = NameClaim(machine, self._is_duplicate)
                self._outbox.emit(SendNameMessage(director.name, claim))

    def review(self) -> None:
        """Suspend this agent if another machine owns its host name, and otherwise resume it.

        The decision uses the directors' responses and the local copy of the assignment table.
        """
        if self.machine is None:
            return

        before = self.objection
        self.objection = self._find_objection(self.machine)
        if self.objection is None:
            if before is not None:
                self._holders.forget_duplicates()
                self._outbox.note("this machine now holds its host name, and joins the cluster")
            return

        self._is_duplicate |= self.objection.decision == "in_use"
        if before is None or before.decision != self.objection.decision:
            why = explain(self._local.name, self.objection)
            self._outbox.note(
                "this machine cannot use its host name", ("why", str(why)), level="warn"
            )

    def warnings(self) -> Iterator[Notice]:
        """Yield warnings about machines, including this one, that use another's host name."""
        name = self._local.name
        if self.objection is not None:
            why = explain(name, self.objection)
            title = f"this machine is excluded from the cluster: {why.title}"
            yield Notice("machine_excluded", title, why.hint)
            return
        if self._against_other is not None and self._is_fresh(self._against_other[1]):
            yield explain(name, self._against_other[0])
        yield from self._holders.warnings()

    def _is_fresh(self, received_s: float) -> bool:
        return self._clock.now < received_s + self._inactivity_s

    def _handle_response(self, director: str, response: NameResponse) -> None:
        if self.machine is None:
            return

        now = self._clock.now
        is_holder = response.holder is not None and response.holder.run == self.machine.run

        if response.claimant.run != self.machine.run:
            # A member shows the warnings of a director, which already include this one.
            if is_holder and response.decision != "granted" and not self._directors.is_member:
                self._against_other = response, now
            return

        self._is_duplicate |= self.is_suspended and response.decision == "in_use"
        if is_holder:
            self._claim_due_s = now + RECLAIM_S
        if response.is_final and response.decision == "granted":
            self._is_duplicate = False
            self._overruled = self._holders.holder(self._local)

        # A follower's table may be outdated, so its response counts only without a master.
        has_final = any(known.is_final for known, _ in self._responses.values())
        if response.is_final:
            self._responses = {director: (response, now)}
        elif self._leadership.master is None and (self.is_suspended or not has_final):
            self._responses[director] = response, now

    def _find_objection(self, machine: Machine) -> NameResponse | None:
        self._responses = {
            director: received
            for director, received in self._responses.items()
            if self._is_fresh(received[1])
        }

        responses = [response for response, _ in self._responses.values()]
        holder = self._holders.holder(self._local)
        has_peers = self._topology is Topology.NATS or not self._addresses.is_alone
        if has_peers and holder not in (None, machine, self._overruled):
            own = self._holders.handle_claim(self._local, NameClaim(machine, self._is_duplicate))
            responses.append(replace(own, is_final=False))

        final = [response for response in responses if response.is_final]
        objections = [response for response in final or responses if response.decision != "granted"]
        if objections:
            return max(objections, key=lambda response: response.decision != "checking")
        # A duplicate stays suspended while no director responds.
        return self.objection if self._is_duplicate else None

    def _directors_to_ask(self) -> list[Address]:
        directors = self._membership.directors & self._addresses.others
        if self.is_suspended:
            return self._addresses.of(directors)
        # In NATS mode, every heartbeat reaches the directors and serves as a claim. Elsewhere they
        # receive heartbeats only from the address that they connect to.
        if self._topology is Topology.NATS or self._clock.now < self._claim_due_s:
            return []
        master = self._leadership.master
        if master is not None and master is not self._local:
            return [master]
        return list(
            islice(self._addresses.each(directors & self._membership.presumed_alive), ASKED_MAX)
        )


def _sent_last_heartbeat(address: Address, machine: Machine) -> bool:
    """Return whether the latest accepted heartbeat of a host came from this machine."""
    latest = address.heartbeat.machine if address.heartbeat is not None else None
    return latest is not None and latest.run == machine.run


def explain(name: str, response: NameResponse) -> Notice:
    """Return why a machine may not use a host name, and what an operator can do about it."""
    assert response.holder is not None, "a name without a holder is granted"
    holder = _describe(response.holder, response.claimant)
    claimant = _describe(response.claimant, response.holder)
    problem = f"the name {name} belongs to the supervisord at {holder}"
    ignored = f"so the machine at {claimant}, which uses the same name, is ignored"

    if response.decision == "checking":
        return Notice(
            "name_being_checked",
            f"{problem}, {ignored} until it is known whether that supervisord is still running. "
            "This takes a few seconds",
            item=name,
        )

    if response.decision == "in_use":
        return Notice(
            "name_in_use",
            f"{problem}, which is running, {ignored}",
            f"shut down supervisord at {claimant}, which also stops any programs that run there, "
            "or give that machine a name of its own",
            name,
        )

    return Notice(
        "name_holder_silent",
        f"{problem}, which does not respond but may come back, {ignored}",
        f"if {holder} is gone for good, run 'supvisors cluster replace {name}' on a director",
        name,
    )


def _describe(machine: Machine, other: Machine) -> str:
    ip = machine.ip or "an unknown IP address"
    if machine.ip != other.ip:
        return ip
    if machine.port != other.port:
        return f"{ip} (internal_port {machine.port})"
    return f"{ip} (MAC address {machine.hardware or 'unknown'})"
