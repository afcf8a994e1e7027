"""Grants hosts the permits that they need to run programs with `self_fence`.

`supervision/runs/permit.py` ends them when the permit expires. See docs/self-fencing.md.

A renewal names a heartbeat of the host, and the permit counts from the sending of that heartbeat.
The master sends it only after a majority of the voters has acknowledged its epoch since it received
the heartbeat. Every later master needs a promise from one of those voters, so it takes office after
the heartbeat was sent. It can therefore count from its own election without knowing the renewals.

Only hosts that ask for a permit get one, so a cluster without `self_fence` sends nothing.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from functools import partial
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.protocol.messages import Call, CallResult, Vote
from supvisors.core.protocol.outputs import RunLocal
from supvisors.core.reconciler.model import HostState
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet

#: How often a permit is renewed within the host's shortest `self_fence`; at most once per tick.
RENEWALS_PER_PERMIT: Final = 8
#: The unconfirmed rounds that are kept.
ROUNDS_MAX: Final = 8


@dataclass(slots=True)
class _Round:
    """A batch of permit renewals that waits until the voters confirm that this agent is master.

    Attributes:
        heartbeats: for each host, its agent's incarnation and the number of its latest heartbeat.
        acknowledged: the voters that have confirmed the epoch since `began_s`.
    """

    began_s: float
    heartbeats: dict[Address, tuple[str, int]]
    acknowledged: AddressSet = NO_ADDRESSES


class HostPermits:
    """Renews the permits without which hosts must stop their `self_fence` programs.

    The master sends the renewals, and each host passes its own on to its supervisord.

    Attributes:
        elected_s: when this agent took office as master, or None if it is not in office.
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
        #: The shortest `self_fence` of each host that needs a permit.
        self._requests_s: dict[Address, int] = {}
        self._has_new_request = False
        self._rounds: deque[_Round] = deque(maxlen=ROUNDS_MAX)
        self.elected_s: float | None = None

    def handle_permit_request(self, host: Address, permit_s: int) -> None:
        """Record the permit duration that a host needs, in seconds; 0 means no permit."""
        if not permit_s:
            self._requests_s.pop(host, None)
        elif self._requests_s.get(host) != permit_s:
            self._requests_s[host] = permit_s
            self._has_new_request = True

    def forget(self, name: str) -> None:
        """Forget a host that has left the cluster. Its permit may still be running."""
        self._requests_s = {h: s for h, s in self._requests_s.items() if h.name != name}
        renewed_s = self._hosts.renewed_s.pop(name, NEVER)
        if self.elected_s is not None:
            self.elected_s = max(self.elected_s, renewed_s)

    def handle_call(self, call: Call) -> bool:
        """Handle the master's call to renew this host's permit, or to confirm the master's term.

        Return False for any other call.
        """
        if call.action == "renew":
            self._renew_locally(self._calls.heartbeat_sent_s(call.heartbeat))
            self._calls.done(CallResult(call.call_id))
        elif call.action == "confirm":
            disk = self._coordinator.store.disk_of_promise(call.leader)
            fault = "FAILED" if disk is None else ""
            self._calls.done(CallResult(call.call_id, fault, result=disk or ""))
        else:
            return False
        return True

    def advance(self, *, is_tick: bool) -> None:
        """As the master, renew the hosts' permits once the voters have confirmed its term.

        A new request for that confirmation is sent whenever a renewal is due.
        """
        epoch = self._coordinator.leadership.vote if self._coordinator.table.is_writable else None
        is_new = epoch != self._epoch
        if is_new:
            self._epoch = epoch
            self._rounds.clear()
            self.elected_s = None if epoch is None else self._clock.now
        if epoch is None or not self._requests_s:
            return
        if is_tick or is_new or (self._has_new_request and not self._rounds):
            self._begin_round(epoch)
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
            host: (host.incarnation, host.heartbeat.number if host.heartbeat is not None else 0)
            for host, permit_s in self._requests_s.items()
            if now_s >= self._hosts.renewed_s.get(host.name, NEVER) + permit_s / RENEWALS_PER_PERMIT
            and self._is_reporting(host)
        }
        if not heartbeats:
            return
        round_ = _Round(now_s, heartbeats)
        self._rounds.append(round_)
        coordinator = self._coordinator
        if coordinator.lease is not None:
            coordinator.lease.renew_soon()
            return
        if (disk := coordinator.store.disk_of_promise(epoch)) is not None:
            self._acknowledge(round_, self._local, CallResult("", result=disk))
        voters = (coordinator.quorum.voters & coordinator.membership.present) - self._local.as_set
        for voter in self._addresses.of(voters):
            self._calls.call(
                voter,
                "confirm",
                "",
                "",
                partial(self._acknowledge, round_, voter),
                epoch,
                is_void=lambda: self._is_confirmed(round_),
            )

    def _acknowledge(self, round_: _Round, voter: Address, response: CallResult) -> None:
        if not response.fault and self._coordinator.quorum.counts(voter, response.result):
            round_.acknowledged |= voter.as_set

    def _is_confirmed(self, round_: _Round) -> bool:
        master_lease = self._coordinator.lease
        if master_lease is not None:
            return master_lease.renewed_s >= round_.began_s
        # A lower quorum can elect a master on both sides of a partition.
        quorum = self._coordinator.quorum
        count = round_.acknowledged.count_in(quorum.voters)
        return quorum.is_reached(round_.acknowledged) and 2 * count > len(quorum.voters)

    def _renew(self, epoch: Vote, round_: _Round) -> None:
        for host, heartbeat in round_.heartbeats.items():
            if not self._is_reporting(host):
                continue  # `reconcile()` is already counting down its permit
            self._hosts.renewed_s[host.name] = self._clock.now
            if host is self._local:
                self._renew_locally(round_.began_s)
            else:
                self._calls.renew(host, epoch, *heartbeat)

    def _renew_locally(self, since_s: float) -> None:
        self._outbox.emit(RunLocal(self._calls.new_id(), "renew", "", repr(since_s)))
