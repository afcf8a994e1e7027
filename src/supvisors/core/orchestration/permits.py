"""Grants hosts the permits that they need to run programs with `self_fence`.

`supervision/runs/permit.py` ends them when the permit expires. See docs/address-and-fencing.md.

A renewal names a heartbeat of the host, and the permit counts from the sending of that heartbeat.
The master sends it only after a majority of the voters has acknowledged its epoch since it received
the heartbeat. The majority of a later master includes one of those voters, which reports when it
last confirmed an earlier master. The new master counts from that time, without knowing the
renewals. `tests/simulation/model/permits.pml` is a model of this rule.

Only hosts that ask for a permit get one, so a cluster without `self_fence` sends nothing.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.protocol.messages import Call, CallResult, Vote
from supvisors.core.protocol.outputs import RunLocal
from supvisors.core.reconciler.model import HostState
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet

#: How often a permit is renewed within the host's shortest `self_fence`; at most once per tick.
RENEWALS_PER_PERMIT: Final = 16
#: The unconfirmed rounds that are kept.
ROUNDS_MAX: Final = 8


class _Heartbeat(NamedTuple):
    incarnation: str
    number: int
    received_s: float


@dataclass(slots=True)
class _Round:
    """A batch of permit renewals that waits until the voters confirm that this agent is master.

    Attributes:
        heartbeats: the latest one of each host whose permit is due.
        acknowledged: the voters that have confirmed the epoch since `began_s`.
        earlier_s: the latest time at which one of them may have confirmed an earlier master.
    """

    began_s: float
    heartbeats: dict[Address, _Heartbeat]
    acknowledged: AddressSet = NO_ADDRESSES
    earlier_s: float = NEVER


class HostPermits:
    """Renews the permits without which hosts must stop their `self_fence` programs.

    The master sends the renewals, and each host passes its own on to its supervisord.

    Attributes:
        inherited_s: no permit of an earlier master began later. It is the time of the election
            until the voters report an earlier one, and None if this agent is not the master.
    """

    def __init__(self, shared: Shared, coordinator: Coordinator, hosts: Hosts) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._coordinator = coordinator
        self._calls = coordinator.calls
        self._hosts = hosts

        self._epoch: Vote | None = None
        #: The shortest `self_fence` of each reporting host that needs a permit.
        self._requests_s: dict[Address, int] = {}
        self._has_new_request = False
        self._rounds: deque[_Round] = deque(maxlen=ROUNDS_MAX)
        self.inherited_s: float | None = None

        #: The master that this host last confirmed as a voter, and when.
        self._confirmed: tuple[Vote | None, float] = None, NEVER
        #: When it last confirmed another master, or a later time if that is not enough to know.
        self._earlier_s = NEVER
        self._voters: object = None

    def handle_permit_request(self, host: Address, permit_s: int) -> None:
        """Record the permit duration that a host needs, in seconds; 0 means no permit."""
        if not permit_s or not self._is_reporting(host):
            self._requests_s.pop(host, None)
        elif self._requests_s.get(host) != permit_s:
            self._requests_s[host] = permit_s
            self._has_new_request = True

    def forget(self, name: str) -> None:
        """Forget a host that has left the cluster. Its permit may still be running."""
        self._requests_s = {h: s for h, s in self._requests_s.items() if h.name != name}
        renewed_s = self._hosts.renewed_s.pop(name, NEVER)
        self._earlier_s = max(self._earlier_s, renewed_s)
        if self.inherited_s is not None:
            self.inherited_s = max(self.inherited_s, renewed_s)

    def handle_call(self, call: Call) -> bool:
        """Handle the master's call to renew this host's permit, or to confirm the master's term.

        Return False for any other call.
        """
        if call.action == "renew":
            self._renew_locally(self._calls.heartbeat_sent_s(call.heartbeat))
            self._calls.done(CallResult(call.call_id))
        elif call.action == "confirm":
            self._calls.done(self._confirm(call.call_id, call.leader))
        else:
            return False
        return True

    def _confirm(self, call_id: str, epoch: Vote | None) -> CallResult:
        """As a voter, return the response to a master that asks whether it is still the latest."""
        if (disk := self._coordinator.store.disk_of_promise(epoch)) is None:
            return CallResult(call_id, "FAILED")
        self._check_voters()
        previous, confirmed_s = self._confirmed
        if previous != epoch:
            self._earlier_s = max(self._earlier_s, confirmed_s)
        self._confirmed = epoch, self._clock.now
        ago_ms = int((self._clock.now - self._earlier_s) * 1000)
        return CallResult(call_id, result=disk, confirmed_ago_ms=ago_ms)

    def _check_voters(self) -> None:
        """Count from now if this agent has just started, or if the voters have changed.

        A new agent does not know the confirmations of its predecessor, and a majority of the new
        voters may include none that confirmed the earlier master.
        """
        quorum = self._coordinator.quorum
        if (quorum.record, quorum.voters) != self._voters:
            self._voters = quorum.record, quorum.voters
            self._earlier_s = self._clock.now

    def advance(self, *, is_tick: bool) -> None:
        """As the master, renew the hosts' permits once the voters have confirmed its term.

        A new request for that confirmation is sent whenever a renewal is due.
        """
        self._check_voters()
        epoch = self._coordinator.leadership.vote if self._coordinator.table.is_writable else None
        is_new = epoch != self._epoch
        if is_new:
            self._epoch = epoch
            self._rounds.clear()
            self.inherited_s = None if epoch is None else self._clock.now
        if epoch is None or not self._requests_s:
            return
        self._renew_confirmed(epoch)
        if is_tick or is_new or (self._has_new_request and not self._rounds):
            self._begin_round(epoch)
            self._renew_confirmed(epoch)  # a single voter needs no response

    def _renew_confirmed(self, epoch: Vote) -> None:
        while self._rounds and any(map(self._is_confirmed, self._rounds)):
            round_ = self._rounds.popleft()
            if self._is_confirmed(round_):
                self._renew(epoch, round_)

    def _is_reporting(self, host: Address) -> bool:
        known = self._hosts.by_name.get(host.name)
        return known is not None and known.state is HostState.REPORTING

    def _begin_round(self, epoch: Vote) -> None:
        self._has_new_request = False
        now_s = self._clock.now
        heartbeats = {
            host: self._last_heartbeat(host)
            for host, permit_s in self._requests_s.items()
            if now_s >= self._hosts.renewed_s.get(host.name, NEVER) + permit_s / RENEWALS_PER_PERMIT
        }
        if not heartbeats:
            return

        round_ = _Round(now_s, heartbeats)
        self._rounds.append(round_)

        coordinator = self._coordinator
        if coordinator.lease is not None:
            coordinator.lease.renew_soon()
            return

        self._acknowledge(round_, self._local, self._confirm("", epoch))
        voters = (coordinator.quorum.voters & coordinator.membership.present) - self._local.as_set
        for voter in self._addresses.of(voters):
            self._calls.call(
                voter,
                "confirm",
                "",
                "",
                partial(self._acknowledge, round_, voter),
                epoch,
                is_void=lambda: not self._rounds or self._rounds[-1] is not round_,
            )

    def _last_heartbeat(self, host: Address) -> _Heartbeat:
        if host is self._local or host.heartbeat is None:
            return _Heartbeat(host.incarnation, 0, self._clock.now)
        return _Heartbeat(host.incarnation, host.heartbeat.number, host.liveness.received_s)

    def _acknowledge(self, round_: _Round, voter: Address, response: CallResult) -> None:
        if not response.fault and self._coordinator.quorum.counts(voter, response.result):
            round_.acknowledged |= voter.as_set
            earlier_s = self._clock.now - response.confirmed_ago_ms / 1000
            round_.earlier_s = max(round_.earlier_s, earlier_s)

    def _is_confirmed(self, round_: _Round) -> bool:
        master_lease = self._coordinator.lease
        if master_lease is not None:
            return master_lease.renewed_s >= round_.began_s
        # A lower quorum can elect a master on both sides of a partition.
        quorum = self._coordinator.quorum
        count = round_.acknowledged.count_in(quorum.voters)
        return quorum.is_reached(round_.acknowledged) and 2 * count > len(quorum.voters)

    def _renew(self, epoch: Vote, round_: _Round) -> None:
        if round_.acknowledged and self.inherited_s is not None:  # no voter responds in NATS mode
            self.inherited_s = min(self.inherited_s, max(round_.earlier_s, self._earlier_s))
        for host, heartbeat in round_.heartbeats.items():
            if not self._is_reporting(host):
                continue  # `reconcile()` is already counting down its permit
            renewed_s = self._hosts.renewed_s
            renewed_s[host.name] = max(renewed_s.get(host.name, NEVER), heartbeat.received_s)
            if host is self._local:
                self._renew_locally(round_.began_s)
            else:
                self._calls.renew(host, epoch, heartbeat.incarnation, heartbeat.number)

    def _renew_locally(self, since_s: float) -> None:
        self._outbox.emit(RunLocal(self._calls.new_id(), "renew", "", repr(since_s)))
