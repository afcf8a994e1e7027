"""The state machine of an address, and everything that this agent knows about the address.

An address changes state only through `TRANSITIONS`, and `cluster/membership.py` decides when to
fire a trigger. A process snapshot can be loaded before the first heartbeat. In that case `CHECKED`
is fired again after the heartbeat.

The records of the local tap must arrive in one unbroken sequence for each run of supervisord.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Final, Literal, NamedTuple

from supvisors.core.protocol.inputs import ProcessListLoaded, TapRecord
from supvisors.core.protocol.messages import Heartbeat, HostLost
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState, AddressStatus

NEVER: Final = float("-inf")


class AddressTrigger(Enum):
    """An event that can change the state of an address. The value is the reason in the log."""

    HEARTBEAT = "heartbeat received"
    CHECKED = "its process list was loaded"
    CHECK_FAILED = "its process list was not received in time"
    ABSENT = "no heartbeat arrived during startup"
    SILENT_FOR_MASTER = "the master cannot reach it either"
    NOT_EXPECTED = "it is new or was shut down on purpose, so the cluster does not wait for it"
    INACTIVE = "heartbeat timed out and no other host can reach it"
    DIED = "its supervisord is dead and no host can reach its agent"
    LEFT = "its supervisord was shut down"
    ORPHANED = (
        "its supervisord died, but its agent is alive and monitors the programs that still run"
    )
    FENCED = "it was fenced"
    LINK_CLOSED = "the connection to it was closed"
    FENCED_BY_PEER = "it has fenced this host, and isolation applies in both directions"
    UNFENCED = "it was unfenced"
    UNFENCED_BY_PEER = "it has unfenced this host"
    REMOVED = "it was removed from the cluster"


def _transitions(
    trigger: AddressTrigger, after: AddressState, *befores: AddressState
) -> dict[tuple[AddressState, AddressTrigger], AddressState]:
    return {(before, trigger): after for before in befores}


_UNKNOWN, _CHECKING, _RUNNING, _SILENT, _ISOLATING, _ISOLATED = AddressState

#: The next state for each state and trigger (semantics, section 3). Other pairs change nothing.
TRANSITIONS: Final[Mapping[tuple[AddressState, AddressTrigger], AddressState]] = {
    **_transitions(AddressTrigger.HEARTBEAT, _CHECKING, _UNKNOWN, _SILENT),
    **_transitions(AddressTrigger.CHECKED, _RUNNING, _CHECKING),
    **_transitions(AddressTrigger.CHECK_FAILED, _SILENT, _CHECKING),
    **_transitions(AddressTrigger.ABSENT, _SILENT, _UNKNOWN),
    **_transitions(AddressTrigger.SILENT_FOR_MASTER, _SILENT, _UNKNOWN),
    **_transitions(AddressTrigger.NOT_EXPECTED, _SILENT, _UNKNOWN),
    **_transitions(AddressTrigger.INACTIVE, _SILENT, _CHECKING, _RUNNING),
    **_transitions(AddressTrigger.DIED, _SILENT, _RUNNING),
    **_transitions(AddressTrigger.LEFT, _SILENT, _UNKNOWN, _CHECKING, _RUNNING),
    **_transitions(AddressTrigger.ORPHANED, _SILENT, _UNKNOWN, _CHECKING, _RUNNING),
    **_transitions(AddressTrigger.FENCED, _ISOLATING, _UNKNOWN, _CHECKING, _RUNNING, _SILENT),
    **_transitions(AddressTrigger.LINK_CLOSED, _ISOLATED, _ISOLATING),
    **_transitions(
        AddressTrigger.FENCED_BY_PEER, _ISOLATED, _UNKNOWN, _CHECKING, _RUNNING, _SILENT, _ISOLATING
    ),
    **_transitions(AddressTrigger.UNFENCED, _UNKNOWN, _ISOLATING, _ISOLATED),
    **_transitions(AddressTrigger.UNFENCED_BY_PEER, _UNKNOWN, _ISOLATED),
    **_transitions(
        AddressTrigger.REMOVED, _ISOLATED, _UNKNOWN, _CHECKING, _RUNNING, _SILENT, _ISOLATING
    ),
}

#: States in which the messages of an address are ignored.
ISOLATED_STATES: Final = frozenset({_ISOLATING, _ISOLATED})
#: States in which a peer's stream is applied, whether or not its supervisord is alive.
_FOLLOWED: Final = frozenset({_CHECKING, _RUNNING})
#: States in which the cluster no longer waits for an address.
SETTLED_STATES: Final = frozenset({_RUNNING, _SILENT, _ISOLATED})


@dataclass(slots=True)
class Liveness:
    """The timestamps and flags that determine whether a host counts as alive.

    Times are values of `Clock.now`, in seconds.

    Attributes:
        received_s: when its last heartbeat arrived.
        confirmed_s: when `Reachability.is_confirmed` last held while this host could not reach it.
        reaches_us_s: when it last reported that it receives this host's heartbeats.
        renewed_s: when its agent restarted, if the address was usable at that time.
        unknown_s: when this agent began to wait for it.
        checking_s: when this agent began to wait for its process snapshot.
        asked_s: when that snapshot was requested; infinite while the request is queued.
        grace_s: the end of the grace period in which it is not marked as SILENT.
        gone_incarnation: the agent that sent a leave notice for its supervisord.
        is_abandoned: its supervisord died, and no agent reports the programs that still run.
        relay: the peer that forwards its stream, or None if it is directly reachable.
        is_isolated_mutually: it is isolated only because it has fenced this host.
    """

    received_s: float = NEVER
    confirmed_s: float = NEVER
    reaches_us_s: float = NEVER
    renewed_s: float = NEVER
    unknown_s: float = 0.0
    checking_s: float = NEVER
    asked_s: float = NEVER
    grace_s: float = NEVER
    gone_incarnation: str | None = None
    is_abandoned: bool = False
    relay: str | None = None
    is_isolated_mutually: bool = False

    def postpone(self, pause_s: float) -> None:
        """Extend the host's timeouts by `pause_s`, the time for which this agent was paused."""
        self.received_s += pause_s
        self.confirmed_s += pause_s
        self.reaches_us_s += pause_s
        self.unknown_s += pause_s
        self.checking_s += pause_s
        self.asked_s += pause_s
        self.grace_s += pause_s


class PeerReport(NamedTuple):
    """The hosts that a peer's last heartbeat reported as unreachable, late, silent and so on.

    Attributes:
        reachable_count: the number of addresses that the peer can reach, including itself.
    """

    unreachable: AddressSet = NO_ADDRESSES
    late: AddressSet = NO_ADDRESSES
    unlisted: AddressSet = NO_ADDRESSES
    silent: AddressSet = NO_ADDRESSES
    unknown: AddressSet = NO_ADDRESSES
    reachable_count: int = 1


@dataclass(slots=True)
class StreamPosition:
    """How far this agent has applied the numbered process updates (records) of one host.

    Attributes:
        boot: the ID of the supervisord run that is followed, or None before the first snapshot.
        seq: the sequence number of the last record from that supervisord.
        number: the number of the last process event that was received or covered by a snapshot.
        loaded_incarnation: the agent whose snapshot is loaded, or None if there is none.
        reports_seq: the last record that the address's reports and `leaving` include.
        leaving: why its supervisord is stopping all programs, or None if it is not.
        has_gap: records are missing and have been requested.
    """

    boot: str | None = None
    seq: int = 0
    number: int = 0
    loaded_incarnation: str | None = None
    reports_seq: int = 0
    leaving: Literal["shutdown", "reload"] | None = None
    has_gap: bool = False

    def invalidate(self) -> None:
        """Ignore further records until a new process snapshot is loaded."""
        self.loaded_incarnation = None


@dataclass(slots=True)
class Claims:
    """The hosts that a peer has declared dead. This applies only while that peer is the master.

    Attributes:
        lost: the hosts that it has declared lost, by name. `HostLosses` updates it.
    """

    lost: dict[str, HostLost] = field(default_factory=dict)


@dataclass(slots=True, eq=False)
class Address:
    """One host of the cluster, with its state and everything that this agent knows about it.

    Addresses are hashed by identity and sort in list order.

    `StatusPublisher` updates `status`, and `Membership` updates the fields that come from
    heartbeats.

    Attributes:
        index: the position in the address list.
        as_set: the set that contains only this address.
        remote_time_ms, local_time_ms: the time of its last heartbeat by its own clock and by the
            local clock, in POSIX ms; 0 before the first.
        status: the last published status, or None before the first.
        incarnation: the ID of its agent's run; '' before its first heartbeat, and for the local
            address.
        secret: the secret for liveness probes of its supervisord, or '' if it is unknown.
        heartbeat: its last heartbeat; None before the first, and for the local address.
        stall: why its supervisord does not respond to its agent, or ''.
    """

    name: str
    index: int
    state: AddressState = AddressState.UNKNOWN
    remote_time_ms: int = 0
    local_time_ms: int = 0
    status: AddressStatus | None = None
    incarnation: str = ""
    secret: str = ""
    heartbeat: Heartbeat | None = None
    stall: str = ""
    report: PeerReport = field(default_factory=PeerReport)
    liveness: Liveness = field(default_factory=Liveness)
    stream: StreamPosition = field(default_factory=StreamPosition)
    claims: Claims = field(default_factory=Claims)
    as_set: AddressSet = field(init=False)

    def __post_init__(self) -> None:
        self.as_set = AddressSet(1 << self.index)

    def __lt__(self, other: Address) -> bool:
        return self.index < other.index

    def after(self, trigger: AddressTrigger) -> AddressState:
        """Return the state that this host would have after an event, without changing the state."""
        return TRANSITIONS.get((self.state, trigger), self.state)

    @property
    def is_orphaned(self) -> bool:
        """Whether the host's agent last reported that its supervisord has died."""
        heartbeat = self.heartbeat
        return heartbeat is not None and heartbeat.orphaned and heartbeat.leaving != "supervisord"

    @property
    def is_leaving(self) -> bool:
        """Whether the host's supervisord is shutting down or reloading, and so starts nothing."""
        return self.stream.leaving is not None

    @property
    def is_queued(self) -> bool:
        """Whether the host is CHECKING, and the request for its snapshot has yet to be sent."""
        return self.state is AddressState.CHECKING and self.liveness.asked_s == float("inf")

    @property
    def is_followed(self) -> bool:
        """Whether this agent currently applies the host's process snapshots and updates."""
        return self.state in _FOLLOWED or (self.state is _SILENT and self.is_orphaned)

    @property
    def has_left(self) -> bool:
        """Whether the host's supervisord was shut down, and no new agent has appeared since."""
        return self.liveness.gone_incarnation == self.incarnation

    @property
    def ahead_ms(self) -> int:
        """How many ms the host's clock was ahead of the local clock at its last heartbeat."""
        return self.remote_time_ms - self.local_time_ms

    def to_local_ms(self, remote_ns: int) -> int:
        """Convert a POSIX time from this host's clock (in ns) to the local clock (in ms)."""
        return remote_ns // 1_000_000 - self.ahead_ms

    def ago_s(self, remote_ns: int, wall_ns: int) -> float:
        """Return how many seconds ago `remote_ns`, a time on this host's clock, was.

        `wall_ns` is the current local time. Both are in POSIX ns.
        """
        return (wall_ns // 1_000_000 - self.to_local_ms(remote_ns)) / 1000

    def set_times(self, remote_ms: int, local_ms: int) -> None:
        """Record the time of the last heartbeat on the sender's and the local clock (POSIX ms)."""
        self.remote_time_ms = remote_ms
        self.local_time_ms = local_ms

    def forget(self) -> None:
        """Discard all data about the host's agent, because another machine may reuse the name."""
        self.remote_time_ms = 0
        self.local_time_ms = 0
        self.status = None
        self.incarnation = ""
        self.secret = ""
        self.heartbeat = None
        self.liveness = Liveness()
        self.stream = StreamPosition()
        self.claims = Claims()

    def introduce(self, incarnation: str, secret: str) -> None:
        """Set the run ID and probe secret of the host's agent, as reported by another peer."""
        self.incarnation = incarnation
        self.secret = secret
        if self.heartbeat is not None:
            self.heartbeat = replace(self.heartbeat, number=0)

    def load(self, loaded: ProcessListLoaded) -> None:
        """Record the sequence number of the last update that a host's process snapshot includes.

        Raises:
            AssertionError: the snapshot is older than a record of the same supervisord run.
        """
        assert loaded.boot != self.stream.boot or loaded.seq >= self.stream.seq, (
            f"the process list of {self.name} is true at record {loaded.seq}, "
            f"but record {self.stream.seq} of boot {self.stream.boot} was seen before it"
        )
        self.stream.boot = loaded.boot
        self.stream.seq = loaded.seq
        self.stream.number = loaded.number

    def follow(self, record: TapRecord) -> None:
        """Record the sequence number of the next update from the local supervisord.

        Raises:
            AssertionError: the update is out of sequence. The plugin preserves order and sends a
                new snapshot after any loss, so a gap is an internal error.
        """
        assert self.stream.boot is not None, (
            f"record {record.seq} of {self.name} came before its process list was loaded"
        )
        assert record.boot == self.stream.boot, (
            f"record {record.seq} of {self.name} is of boot {record.boot}, "
            f"the list that was loaded is of boot {self.stream.boot}"
        )
        assert record.seq == self.stream.seq + 1, (
            f"record {record.seq} of {self.name} follows record {self.stream.seq}"
        )
        self.stream.seq = record.seq

    def body(self, loading: int) -> AddressStatus:
        """Return the host's status for clients, with the times of its last heartbeat.

        Args:
            loading: a percentage from 0 to 100.
        """
        return AddressStatus(
            self.name, self.state, self.remote_time_ms, self.local_time_ms, loading
        )
