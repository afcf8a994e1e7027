"""The master lease in NATS mode: one key that directors write with compare-and-set.

The holder steps down `HOLD_S` after it *sent* its last accepted write. Another director takes the
key only after it has seen the same revision for `TTL_S` by its own clock, or after the holder has
exited. There are therefore never two holders, as long as clock rates differ by less than a third
(semantics, section 4).

Each new token is higher than every epoch that its writer knows. The token is stored in the value
instead of using the revision, because a recreated bucket starts its revisions at 1 again.

Times are values of `Clock.now`, in seconds.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.cluster.directors import Directors
from supvisors.core.protocol.inputs import LeaseResult
from supvisors.core.protocol.messages import LeaseValue, Vote
from supvisors.core.protocol.outputs import ReadLease, WriteLease
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER

TTL_S: Final = 10.0
HOLD_S: Final = TTL_S * 2 / 3
RENEW_S: Final = TTL_S / 4
#: The delay before a second write confirms the acquisition. Old NATS servers could accept two
#: competing writes.
CONFIRM_S: Final = 0.1
#: The time between reads by a director that does not hold the key.
POLL_S: Final = 0.5
#: The same while the holder shuts down, and is about to release the key.
HANDOVER_POLL_S: Final = 0.05
#: Each director waits this much longer than the previous one, so that they do not write at once.
RANK_S: Final = 0.2
#: While a large cluster starts, a response is queued behind the heartbeats of all members.
RESPONSE_TIMEOUT_S: Final = 3.0


@dataclass(frozen=True, slots=True)
class _Operation:
    """A request to read or write the master lease in NATS that has no response yet.

    Attributes:
        value: the value being written, or None for a read.
    """

    number: int
    sent_s: float
    value: LeaseValue | None


class Lease:
    """Acquires and renews the master lease, a key in NATS whose holder is the cluster's master.

    Args:
        incarnation: the ID of this run of the agent.
        rank: this host's position among the directors, starting at 0.
        directors: their names are written into the key, so that no other host takes it.

    Attributes:
        held: this agent's claim as master, or None if it does not hold the lease.
        seen: the last value read or written, or None if the key does not exist.
        seen_s: when the current revision was first seen.
        renewed_s: when the last successful renewal was sent.
        due_s: when `advance` must be called next.
    """

    def __init__(
        self, shared: Shared, incarnation: str, rank: int, directors: Directors | None = None
    ) -> None:
        self._directors = directors
        self._is_forced = False
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._own = shared.addresses.local.name, incarnation
        self._rank = rank

        self._departing: Collection[str] = ()
        self._resigned: Collection[Vote] = ()
        self._in_flight: _Operation | None = None
        self._count = 0

        self._revision = 0
        self._highest = 0
        #: The revision may be outdated: nothing was read yet, or a write's outcome is unknown.
        self._is_unsure = True
        #: The token that this agent holds or has written without confirming it yet, or None.
        self._token: int | None = None

        self._next_s = NEVER
        #: When the last operation that revealed the key's value was sent.
        self._known_s = NEVER
        self._is_renewal_urgent = False

        self.held: Vote | None = None
        self.seen: LeaseValue | None = None
        self.seen_s = NEVER
        self.renewed_s = NEVER
        self.due_s: float | None = None

    @property
    def has_expired(self) -> bool:
        """Whether this agent's master lease has expired but has not been released yet."""
        return self.held is not None and self._clock.now >= self.renewed_s + HOLD_S

    @property
    def excludes_us(self) -> bool:
        """Whether the master lease has a list of eligible hosts that omits this host.

        This host may then not take the lease. The list is ignored if the directors have changed
        since it was written, or if the cluster has had later masters in another topology.
        """
        seen = self.seen
        if seen is None or self._directors is None or self._is_forced or not seen.directors:
            return False
        is_outdated = seen.directors_stamp < self._directors.stamp or seen.token < self._highest
        return self._own[0] not in seen.directors and not is_outdated

    def force(self) -> None:
        """Allow this host to take the free master lease even if it is not listed as eligible."""
        self._is_forced = True

    def is_over(self, mastership: Vote) -> bool:
        """Return whether this agent's term as master, identified by `mastership`, has ended."""
        return mastership != self.held or self.has_expired

    def advance(
        self,
        *,
        may_hold: bool,
        epoch: int,
        departing: Collection[str] = (),
        resigned: Collection[Vote] = (),
    ) -> None:
        """Give up, read, acquire or renew the master lease, whichever is due.

        Args:
            may_hold: this agent is eligible to be master.
            epoch: the highest known epoch.
            departing: the other directors that are shutting down or have shut down.
            resigned: the terms of the masters that have sent a leave notice. Their release of the
                lease fails if a renewal was still in flight.
        """
        now = self._clock.now
        self._departing = departing
        self._resigned = resigned
        self._highest = max(self._highest, epoch)
        may_hold = may_hold and not self.excludes_us

        if self.has_expired:
            self._step_down("the master lease was not renewed in time")
        elif self._token is not None and not may_hold:
            self._step_down("this host is no longer eligible to be master")
        elif self._token is not None and self._highest > self._token:
            self._step_down("another host acquired a newer master lease")
            self._is_unsure = True  # it may have done so in a new bucket, with our revision
            self._next_s = now

        if self._in_flight is not None and now >= self._in_flight.sent_s + RESPONSE_TIMEOUT_S:
            self._in_flight = None
            self._is_unsure = True
        if now >= self._known_s + HOLD_S:  # another bucket may have the same revision by now
            self._is_unsure = True

        if self._in_flight is None and now >= self._next_operation_s(may_hold):
            self._operate(may_hold)
        self._set_due(may_hold)

    def handle_result(self, result: LeaseResult) -> None:
        """Handle the result of reading or writing the lease, unless the request has timed out."""
        operation = self._in_flight
        if operation is None or operation.number != result.number:
            return
        now = self._clock.now
        self._in_flight = None
        if result.outcome != "done":
            self._is_unsure = True
            self._next_s = now + (POLL_S / 2 if result.outcome == "failed" else 0.0)
        elif operation.value is None:
            self._record_value(result.revision, result.value, operation.sent_s)
            self._next_s = now if self._is_ours else now + POLL_S
        else:
            self._written(operation, operation.value, result.revision)

    def renew_soon(self) -> None:
        """Renew the master lease as soon as possible instead of at the next regular time."""
        self._is_renewal_urgent = True
        if self._in_flight is None and not self._is_unsure:
            self._next_s = self._clock.now
            self.due_s = self._clock.now

    def resign(self) -> None:
        """Release the master lease at exit, so that other hosts need not wait for it to expire."""
        if self._token is not None:
            self._step_down("the agent is exiting")
        if self._is_ours:
            self._write(LeaseValue("", "", self._highest))

    # --- helpers ---------------------------------------------------------------------------

    @property
    def _is_ours(self) -> bool:
        return self.seen is not None and (self.seen.holder, self.seen.boot) == self._own

    @property
    def _free_s(self) -> float:
        """The earliest time at which this host may take the lease.

        A deleted lease must expire first, because its holder may not have noticed the deletion.
        """
        if (seen := self.seen) is None:
            is_free = self._highest == 0
        else:
            is_free = not seen.holder or Vote(seen.token, seen.holder, seen.boot) in self._resigned
        before = self._directors.names[: self._rank] if self._directors is not None else ()
        rank = self._rank - sum(name in self._departing for name in before)
        return self.seen_s + rank * RANK_S + (0.0 if is_free else TTL_S)

    def _next_operation_s(self, may_hold: bool) -> float:
        """Return the monotonic time at which the master lease must next be read or written."""
        if self._is_unsure:
            return self._next_s
        if self._is_ours:
            return self._next_s if self._token is not None else NEVER
        if not may_hold:
            return self._next_s
        is_handover = self.seen is not None and self.seen.holder in self._departing
        poll_s = self._known_s + HANDOVER_POLL_S if is_handover else self._next_s
        return min(poll_s, self._free_s)

    def _operate(self, may_hold: bool) -> None:
        if self._is_unsure:
            self._read()
        elif self._is_ours and not may_hold:
            self._write(LeaseValue("", "", self._highest))
        elif self._is_ours or (may_hold and self._clock.now >= self._free_s):
            if self._token is None:
                self._token = self._highest + 1
            self._is_renewal_urgent = False
            self._write(LeaseValue(*self._own, self._token))
        else:
            self._read()

    def _set_due(self, may_hold: bool) -> None:
        in_flight = self._in_flight
        due_s = (
            self._next_operation_s(may_hold)
            if in_flight is None
            else in_flight.sent_s + RESPONSE_TIMEOUT_S
        )
        self.due_s = due_s if self.held is None else min(due_s, self.renewed_s + HOLD_S)

    def _read(self) -> None:
        self._outbox.emit(ReadLease(self._begin(None)))

    def _write(self, value: LeaseValue) -> None:
        if (directors := self._directors) is not None:
            value = replace(value, directors=directors.names, directors_stamp=directors.stamp)
        self._outbox.emit(WriteLease(self._begin(value), self._revision, value))

    def _begin(self, value: LeaseValue | None) -> int:
        self._count += 1
        self._in_flight = _Operation(self._count, self._clock.now, value)
        return self._count

    def _written(self, operation: _Operation, value: LeaseValue, revision: int) -> None:
        is_second = value == self.seen
        self._record_value(revision, value, operation.sent_s)
        if value.token != self._token or not value.holder:
            self._next_s = self._clock.now + POLL_S
        elif not is_second:
            self._next_s = self._clock.now + CONFIRM_S
        else:
            if self.held is None:
                self._is_forced = False
                self._outbox.note(
                    "master lease acquired", ("token", value.token), code="lease_acquired"
                )
            self.held = Vote(value.token, *self._own)
            self.renewed_s = operation.sent_s
            self._next_s = operation.sent_s + (0.0 if self._is_renewal_urgent else RENEW_S)

    def _record_value(self, revision: int, value: LeaseValue | None, sent_s: float) -> None:
        # A key that is still missing may have been taken and deleted since the previous read.
        is_in_doubt = value is None and sent_s >= self._known_s + HOLD_S
        if (revision, value) != (self._revision, self.seen) or is_in_doubt:
            self.seen_s = self._clock.now
        self._known_s = sent_s

        if value is None and self.seen is not None:
            self._outbox.note(
                "master lease not found; its NATS bucket was deleted or recreated", level="warn"
            )

        self._revision = revision
        self.seen = value
        self._is_unsure = False
        if self._token is not None and not self._is_ours:
            self._step_down(
                "the master lease no longer exists in NATS"
                if value is None
                else "another host holds the master lease"
            )
        self._highest = max(self._highest, value.token if value is not None else 0)

    def _step_down(self, why: str) -> None:
        if self.held is not None:
            facts = ("token", self.held.epoch), ("why", why)
            self._outbox.note("master lease released", *facts, level="warn", code="lease_released")
        self.held = None
        self._token = None
