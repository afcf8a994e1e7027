"""One machine per address of the list: is it there, and do we know its processes?

Invariants: an address changes state by a row of `TRANSITIONS` only; the records of the local
tap are followed in one unbroken sequence per boot.

What does not fit the table: a list may be loaded before the first beat. It is remembered, and
`CHECKED` is fired again after the beat. When a trigger is due is `membership.py`'s to say.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Final, Literal, NamedTuple

from supvisors.core.inputs import ProcessListLoaded, TapRecord
from supvisors.core.messages import Heartbeat, HostLost
from supvisors.core.state.mask import Mask
from supvisors.model import AddressState, AddressStatus

NEVER: Final = float("-inf")


class AddressTrigger(Enum):
    """A cause that moves an address; the value is the reason that a note gives."""

    BEAT = "heartbeat received"
    CHECKED = "its process list was loaded"
    CHECK_FAILED = "its process list was not received in time"
    ABSENT = "no heartbeat arrived during startup"
    TOLD = "the master cannot reach it either"
    NOT_EXPECTED = "it was shut down on purpose, so the cluster does not wait for it"
    INACTIVE = "heartbeat timed out and no other host can reach it"
    DIED = "its supervisord is dead and no host can reach its agent"
    LEFT = "its supervisord was shut down"
    ORPHANED = (
        "its supervisord died, but its agent is alive and monitors the programs that still run"
    )
    FENCED = "it was fenced"
    LINK_CUT = "the connection to it was closed"
    NAMES_US = "it has fenced this host, and isolation applies in both directions"
    UNFENCED = "it was unfenced"
    FORGIVES_US = "it has unfenced this host"
    REMOVED = "it was removed from the cluster"


def _rows(
    trigger: AddressTrigger, after: AddressState, *befores: AddressState
) -> dict[tuple[AddressState, AddressTrigger], AddressState]:
    return {(before, trigger): after for before in befores}


_UNKNOWN, _CHECKING, _RUNNING, _SILENT, _ISOLATING, _ISOLATED = AddressState

#: Semantics, section 3. A pair that is not listed changes nothing.
TRANSITIONS: Final[Mapping[tuple[AddressState, AddressTrigger], AddressState]] = {
    **_rows(AddressTrigger.BEAT, _CHECKING, _UNKNOWN, _SILENT),
    **_rows(AddressTrigger.CHECKED, _RUNNING, _CHECKING),
    **_rows(AddressTrigger.CHECK_FAILED, _SILENT, _CHECKING),
    **_rows(AddressTrigger.ABSENT, _SILENT, _UNKNOWN),
    **_rows(AddressTrigger.TOLD, _SILENT, _UNKNOWN),
    **_rows(AddressTrigger.NOT_EXPECTED, _SILENT, _UNKNOWN),
    **_rows(AddressTrigger.INACTIVE, _SILENT, _CHECKING, _RUNNING),
    **_rows(AddressTrigger.DIED, _SILENT, _RUNNING),
    **_rows(AddressTrigger.LEFT, _SILENT, _UNKNOWN, _CHECKING, _RUNNING),
    **_rows(AddressTrigger.ORPHANED, _SILENT, _UNKNOWN, _CHECKING, _RUNNING),
    **_rows(AddressTrigger.FENCED, _ISOLATING, _UNKNOWN, _CHECKING, _RUNNING, _SILENT),
    **_rows(AddressTrigger.LINK_CUT, _ISOLATED, _ISOLATING),
    **_rows(AddressTrigger.NAMES_US, _ISOLATED, _UNKNOWN, _CHECKING, _RUNNING, _SILENT, _ISOLATING),
    **_rows(AddressTrigger.UNFENCED, _UNKNOWN, _ISOLATING, _ISOLATED),
    **_rows(AddressTrigger.FORGIVES_US, _UNKNOWN, _ISOLATED),
    **_rows(AddressTrigger.REMOVED, _ISOLATED, _UNKNOWN, _CHECKING, _RUNNING, _SILENT, _ISOLATING),
}

#: States in which nothing that an address says changes anything.
SHUT_OUT: Final = frozenset({_ISOLATING, _ISOLATED})
#: States in which the stream of a peer counts, whatever it says of its supervisord.
_FOLLOWED: Final = frozenset({_CHECKING, _RUNNING})
#: States in which nobody waits for an address any more.
JUDGED: Final = frozenset({_RUNNING, _SILENT, _ISOLATED})


@dataclass(slots=True)
class Liveness:
    """The signs of life of an address; `Membership` writes them. Times are those of `now`, in s.

    Attributes:
        received_s: when it was heard last.
        shared_s: when two peers or more heard it last, while it was not heard here.
        reaches_us_s: when it last said that it hears this address.
        renewed_s: when its agent was started again, while each of us heard the other.
        unknown_s: since when it is waited for.
        checking_s: since when its list is waited for.
        asked_s: when that list was asked for; infinite while other lists come first.
        grace_s: until when it is not judged.
        gone_incarnation: of the agent that said good-bye for its supervisord.
        is_forsaken: its supervisord died without an agent to report the programs that it left.
        relay: the peer that we follow it through, None when we hear it ourselves.
        is_isolated_mutually: it is isolated only because it fences this address.
    """

    received_s: float = NEVER
    shared_s: float = NEVER
    reaches_us_s: float = NEVER
    renewed_s: float = NEVER
    unknown_s: float = 0.0
    checking_s: float = NEVER
    asked_s: float = NEVER
    grace_s: float = NEVER
    gone_incarnation: str | None = None
    is_forsaken: bool = False
    relay: str | None = None
    is_isolated_mutually: bool = False

    def postpone(self, pause_s: float) -> None:
        """Judge it as if the time in which we did not look had not passed."""
        self.received_s += pause_s
        self.shared_s += pause_s
        self.reaches_us_s += pause_s
        self.unknown_s += pause_s
        self.checking_s += pause_s
        self.asked_s += pause_s
        self.grace_s += pause_s


class PeerReport(NamedTuple):
    """The word of a peer's last beat on other addresses; the sets are those of `PeerSets`.

    Attributes:
        heard_count: how many addresses it hears, its own included.
    """

    unheard: Mask = 0
    late: Mask = 0
    unlisted: Mask = 0
    silent: Mask = 0
    unknown: Mask = 0
    heard_count: int = 1


@dataclass(slots=True)
class StreamPosition:
    """How far the records of an address were heard; `core/ingest/` writes it.

    Attributes:
        boot: supervisord whose records are followed, None before its list is loaded.
        seq: number of the last record seen of that supervisord.
        number: number of its last process event that was seen, or that its list includes.
        loaded_incarnation: of the agent whose list is loaded, None when none is.
        reports_seq: number of the last record that its reports and `leaving` include.
        leaving: why its supervisord is stopping all programs, or None if it is not.
        has_gap: records of it are missing, and it was asked for them.
    """

    boot: str | None = None
    seq: int = 0
    number: int = 0
    loaded_incarnation: str | None = None
    reports_seq: int = 0
    leaving: Literal["shutdown", "reload"] | None = None
    has_gap: bool = False

    def invalidate(self) -> None:
        """Let no record count until the whole list is fetched again."""
        self.loaded_incarnation = None


@dataclass(slots=True)
class Claims:
    """The decisions that the agent of an address has announced; they count while it leads.

    Attributes:
        lost: hosts by name; `HostLosses` writes them.
    """

    lost: dict[str, HostLost] = field(default_factory=dict)


@dataclass(slots=True, eq=False)
class Address:
    """One entry of the address list. It is a key by its identity, and sorts in list order.

    `StatusPublisher` writes `status`, and `Membership` the fields that come from heartbeats.

    Attributes:
        index, bit: its place in the address list, and the `Mask` of it alone.
        remote_time_ms, local_time_ms: dates of its newest beat, in POSIX ms, 0 before the first.
        status: the body that clients know, None before the first.
        incarnation: identity of its agent, '' before its first beat; always so for the local one.
        secret: of the witness of its supervisord, '' when none is known.
        heartbeat: the last one, None before the first; always so for the local one.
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
    report: PeerReport = field(default_factory=PeerReport)
    liveness: Liveness = field(default_factory=Liveness)
    stream: StreamPosition = field(default_factory=StreamPosition)
    claims: Claims = field(default_factory=Claims)
    bit: Mask = field(init=False)

    def __post_init__(self) -> None:
        self.bit = 1 << self.index

    def __lt__(self, other: Address) -> bool:
        return self.index < other.index

    def after(self, trigger: AddressTrigger) -> AddressState:
        """Return the state to which a trigger leads; `AddressTable.fire` goes there."""
        return TRANSITIONS.get((self.state, trigger), self.state)

    @property
    def is_orphaned(self) -> bool:
        """Whether its agent said last that its supervisord is dead and what still runs there."""
        heartbeat = self.heartbeat
        return heartbeat is not None and heartbeat.orphaned and heartbeat.leaving != "supervisord"

    @property
    def is_leaving(self) -> bool:
        """Whether its supervisord is shutting down or reloading, and therefore starts nothing."""
        return self.stream.leaving is not None

    @property
    def is_followed(self) -> bool:
        """Whether its list and its records count."""
        return self.state in _FOLLOWED or (self.state is _SILENT and self.is_orphaned)

    @property
    def has_left(self) -> bool:
        """Whether its supervisord said good-bye, and nothing was heard since."""
        return self.liveness.gone_incarnation == self.incarnation

    @property
    def ahead_ms(self) -> int:
        """How far its clock is ahead of the one here, or seemed to be when it was heard last."""
        return self.remote_time_ms - self.local_time_ms

    def here_ms(self, date_ns: int) -> int:
        """Return a date by its clock, in POSIX ns, as one by the clock here, in POSIX ms."""
        return date_ns // 1_000_000 - self.ahead_ms

    def ago_s(self, date_ns: int, wall_ns: int) -> float:
        """Return how long ago a date by its clock is, at a date by ours; both in POSIX ns."""
        return (wall_ns // 1_000_000 - self.here_ms(date_ns)) / 1000

    def date(self, remote_ms: int, local_ms: int) -> None:
        """Remember the dates of its newest beat, by its clock and by ours, in POSIX ms."""
        self.remote_time_ms = remote_ms
        self.local_time_ms = local_ms

    def forget(self) -> None:
        """Know nothing of its agent any more: the next one under this name is another host's."""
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
        """Take from a peer the identity of an agent whose beats were not heard here."""
        self.incarnation = incarnation
        self.secret = secret
        if self.heartbeat is not None:
            self.heartbeat = replace(self.heartbeat, number=0)

    def load(self, loaded: ProcessListLoaded) -> None:
        """Follow the supervisord of a process list, from the record that the list includes.

        Raises:
            AssertionError: the list is older than what was seen of the same supervisord.
        """
        assert loaded.boot != self.stream.boot or loaded.seq >= self.stream.seq, (
            f"the process list of {self.name} is true at record {loaded.seq}, "
            f"but record {self.stream.seq} of boot {self.stream.boot} was seen before it"
        )
        self.stream.boot = loaded.boot
        self.stream.seq = loaded.seq
        self.stream.number = loaded.number

    def follow(self, record: TapRecord) -> None:
        """Accept the next record of the local supervisord.

        Raises:
            AssertionError: it is not the next one. The link promises order, and says what is
                lost by a new list, so that a hole here is a mistake of ours.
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
        """Return its status, with the dates of its newest beat.

        Args:
            loading: in percent, in [0;100].
        """
        return AddressStatus(
            self.name, self.state, self.remote_time_ms, self.local_time_ms, loading
        )
