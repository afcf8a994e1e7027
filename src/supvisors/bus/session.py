"""The half of the protocol between agents that is the same for every transport.

Invariants: nothing of a cut or unknown peer is taken, and of no peer more than its allowance; what
is not taken is counted under a reason; names that peers make up are never kept.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from types import MappingProxyType

import msgspec

from supvisors.bus import NO_GUARD, Answered, NameGuard, PeerLists
from supvisors.bus.allowance import Allowance
from supvisors.bus.authors import is_own
from supvisors.bus.codec import (
    ANSWER_BYTES_MAX,
    STREAM_BYTES_MAX,
    Answer,
    BusVersionError,
    CallEnvelope,
    CallResultEnvelope,
    ClaimEnvelope,
    Codec,
    Directed,
    Envelope,
    HeartbeatEnvelope,
    NothingYet,
    PastReply,
    PastRequest,
    PeerMessageError,
    RecordEnvelope,
    RecordsReply,
    RelayReply,
    RelayRequest,
    SnapshotReply,
    StreamRequest,
    TablePart,
    VerdictEnvelope,
)
from supvisors.bus.heartbeat_cache import HeartbeatCache
from supvisors.bus.stream import INBOX_RECORDS_MAX, StreamInbox, StreamOutbox
from supvisors.bus.table_channel import TableChannel
from supvisors.core.inputs import (
    BusFact,
    CallReceived,
    CallResultReceived,
    GroupRemoved,
    GroupsReset,
    NameMessageReceived,
    PastReceived,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
)
from supvisors.core.messages import (
    Heartbeat,
    HostLost,
    HostRecovered,
    HostSets,
    NameClaim,
    NameMessage,
    Past,
    PastWanted,
    TableMessage,
)
from supvisors.core.plausibility import (
    are_plausible,
    are_plausible_reports,
    is_count,
    is_plausible_run,
    is_stamp,
    is_wait,
)
from supvisors.core.records import DesiredState

#: Who sent it is not one of our peers.
UNKNOWN = ""
#: The reason under which a machine counts the messages for the holder of its name.
SUSPENDED = "this host's name belongs to another machine"
#: What the first bytes of a beat have, and of no other envelope. Beats are taken whatever else a
#: peer says: it lives. The rest is not even read when a peer has said too much.
_BEAT_MARK = b'"kind":"tick"'
_HEAD_BYTES = 100
#: Requests whose answers are waited for; the oldest one is given up for a new one.
REQUESTS_MAX = 256


def _no_line(_peer: str, _reason: str, _total: int) -> None:
    """Say nothing of what is dropped."""


class BusSession:
    """One agent's place between its core and the network.

    Args:
        address: our own.
        boot: identity of our agent.
        peers: the other addresses.
        lists: asked when a peer fetches.
        codec: what we speak.
        noticed: told peer, reason and total of each message that is dropped.
        kept: how many records of each peer a third host can fetch here.
        directors, names: as in `LocalAgent`.
    """

    def __init__(
        self,
        address: str,
        boot: str,
        peers: Sequence[str],
        lists: PeerLists,
        codec: Codec | None = None,
        noticed: Callable[[str, str, int], None] = _no_line,
        kept: int = INBOX_RECORDS_MAX,
        directors: Sequence[str] = (),
        names: NameGuard = NO_GUARD,
    ) -> None:
        assert address not in peers, f"{address} is its own peer"
        self.address = address
        self.codec = codec or Codec()
        self._heartbeats = HeartbeatCache(self.codec)
        self._lists = lists
        self._names = names
        self._noticed = noticed
        self._kept = kept
        self._outbox = StreamOutbox(boot)
        self._inboxes = {peer: StreamInbox(peer, partial(self.drop, peer), kept) for peer in peers}
        self._allowances = {peer: Allowance() for peer in peers}
        self._cut: set[str] = set()
        self._table = TableChannel(directors, self.drop)
        self._asks = 0
        self._requests: dict[int, tuple[str, Answered]] = {}
        self._counts: dict[tuple[str, str], int] = {}
        self._version_errors: dict[str, str] = {}

    # --- what was dropped ------------------------------------------------------------------

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """Counts of dropped messages, by peer ('' for a stranger) and reason."""
        return MappingProxyType(self._counts)

    @property
    def version_errors(self) -> Mapping[str, str]:
        """An error message for each peer whose latest message had an incompatible bus version."""
        return MappingProxyType(self._version_errors)

    def reject(self, peer: str, error: PeerMessageError) -> None:
        """Count a message from a known peer that could not be decoded."""
        if isinstance(error, BusVersionError):
            outdated = peer if error.version < self.codec.version else self.address
            self._version_errors[peer] = (
                f"messages from {peer} are rejected because it uses bus version {error.version} "
                f"and {self.address} uses bus version {self.codec.version}. Hint: install the same "
                f"Supvisors version on all hosts ({outdated} has the older one), then run "
                "'supervisorctl restart supvisors' on each upgraded host"
            )
        self.drop(peer, error.reason)

    def drop(self, peer: str, reason: str) -> None:
        """Count a message of `peer` that changes nothing."""
        key = (peer if peer in self._inboxes or peer == self.address else UNKNOWN, reason)
        self._counts[key] = total = self._counts.get(key, 0) + 1
        self._noticed(*key, total)

    def open(self, peer: str, data: bytes, local_ms: int) -> Envelope | None:
        """Decode what `peer` sent; None when it is to be dropped, which is counted.

        Args:
            local_ms: date of its arrival, in POSIX ms.
        """
        if not self.admit(peer):
            return None
        is_allowed = self._allowances[peer].take(len(data), local_ms)
        try:
            if is_allowed or _BEAT_MARK in data[:_HEAD_BYTES]:
                envelope = self._heartbeats.decode(peer, data)
                if is_allowed or isinstance(envelope, HeartbeatEnvelope):
                    return self.screen(peer, envelope, local_ms)
        except PeerMessageError as error:
            self.reject(peer, error)
            return None
        self.drop(peer, "rate limit exceeded")
        return None

    def screen(self, peer: str, envelope: Envelope, local_ms: int) -> Envelope | None:
        """Return what `peer` sent; None, and count it, when it cannot be so.

        Args:
            local_ms: date of its arrival, in POSIX ms.
        """
        self._version_errors.pop(peer, None)
        if self._names.is_suspended and not isinstance(envelope, VerdictEnvelope):
            self.drop(peer, SUSPENDED)
        elif not _is_plausible(envelope, local_ms * 1_000_000):
            self.drop(peer, "a counter or timestamp is too far in the future")
        elif not is_own(peer, envelope):
            self.drop(
                peer,
                "the sender claimed that a command or an operator's request came from another host",
            )
        else:
            return envelope
        return None

    def admit(self, peer: str) -> bool:
        """Tell whether anything of `peer` is taken; if not, count what it sent."""
        if peer not in self._inboxes:
            self.drop(peer, "unknown sender")
        elif peer in self._cut:
            self.drop(peer, "the sender is isolated")
        else:
            return True
        return False

    # --- out -------------------------------------------------------------------------------

    def tick(self, heartbeat: Heartbeat, sent_ms: int) -> bytes:
        """Return our beat as every peer gets it."""
        return self.codec.encode(
            HeartbeatEnvelope(self._outbox.boot, self._outbox.seq, sent_ms, heartbeat)
        )

    def short_tick(self, heartbeat: Heartbeat, sent_ms: int) -> bytes:
        """Return our beat as members get it: without our stream, and without other members."""
        said = replace(
            heartbeat,
            heard=(),
            running=(),
            late=(),
            unknown=(),
            peers=None,
            away=(),
            absences=(),
            absences_sum=0,
            roster=None,
            troubles=(),
            witness="",
        )
        return self.codec.encode(HeartbeatEnvelope(self._outbox.boot, 0, sent_ms, said))

    def record(self, record: StreamRecord) -> bytes | None:
        """Append to our stream; return what every peer gets.

        Returns:
            None for a record that is too long to be sent: peers miss it and fetch the list.
        """
        assert _is_of(self.address, record), record
        seq = self._outbox.append(record)
        data = self.codec.encode(RecordEnvelope(self._outbox.boot, seq, record))
        if len(data) <= STREAM_BYTES_MAX:
            return data
        self.drop(self.address, "record too long")
        return None

    def ask(
        self, address: str, boot: str, whole: bool, peer: str, had: HostSets | None = None
    ) -> bytes:
        """Return the request for the stream of `address` that `peer` gets."""
        assert peer in self._inboxes, f"{peer} is no peer"
        self._asks += 1
        after = self._inboxes[address].ask(self._asks, peer, boot, whole)
        return self.codec.encode(StreamRequest(self._asks, address, boot, after, had))

    def table_parts(self, message: TableMessage, bytes_max: int) -> list[bytes]:
        """Return a table message as envelopes of at most `bytes_max` bytes."""
        return [self.codec.encode(part) for part in self._table.split(message, bytes_max)]

    def name_message(self, message: NameMessage) -> bytes:
        """Return a claim or a verdict as an envelope."""
        if isinstance(message, NameClaim):
            return self.codec.encode(ClaimEnvelope(message))
        return self.codec.encode(VerdictEnvelope(message))

    def ask_past(self, wanted: PastWanted) -> bytes:
        """Return the request for events of the past."""
        return self.codec.encode(PastRequest(wanted))

    def past(self, past: Past) -> bytes:
        """Return the answer to such a request."""
        return self.codec.encode(PastReply(past))

    def request(self, peer: str, request: bytes, answered: Answered) -> bytes:
        """Return a request for the `serve` of a peer, and wait for its answer."""
        self._asks += 1
        self._requests[self._asks] = peer, answered
        if len(self._requests) > REQUESTS_MAX:
            del self._requests[next(iter(self._requests))]
        return self.codec.encode(RelayRequest(self._asks, msgspec.Raw(request)))

    def reply(self, request: RelayRequest, answer: bytes) -> bytes:
        """Return the answer to such a request."""
        return self.codec.encode(RelayReply(request.number, msgspec.Raw(answer)))

    # --- in --------------------------------------------------------------------------------

    def take_broadcast(self, peer: str, envelope: Envelope, local_ms: int) -> list[BusFact]:
        """Take what `peer` told everybody; return the facts.

        Args:
            peer: the sender, a peer that we hear.
            local_ms: date of its arrival, in POSIX ms.
        """
        inbox = self._inboxes[peer]
        match envelope:
            case HeartbeatEnvelope(boot, seq, sent_ms, heartbeat):
                if heartbeat.machine is not None and not self._names.admits(
                    peer, heartbeat.machine
                ):
                    return [NameMessageReceived(peer, NameClaim(heartbeat.machine))]
                return inbox.tick(boot, seq, sent_ms, heartbeat, local_ms)
            case TablePart():
                return self.take_table_part(peer, envelope, local_ms)
            case RecordEnvelope(boot, seq, record):
                if _is_of(peer, record):
                    return inbox.record(boot, seq, record)
                self.drop(
                    peer,
                    "the message claims to report on one host, but contains an event of another "
                    "host",
                )
            case _:
                self.drop(peer, "unexpected message type")
        return []

    def take_table_part(self, peer: str, part: TablePart, local_ms: int) -> list[BusFact]:
        """Take a part of a table message; return the message if it is complete."""
        return self._table.take(peer, part, local_ms * 1_000_000)

    def take_request(self, peer: str, envelope: Envelope) -> bytes | None:
        """Take a request of a peer that we hear; return the answer, None for no answer."""
        if not isinstance(envelope, StreamRequest):
            self.drop(peer, "unexpected message type")
        elif envelope.address != self.address and envelope.address not in self._inboxes:
            self.drop(peer, "refers to an unknown host")
        else:
            return self._answer(envelope)
        return None

    def take_directed(self, peer: str, envelope: Directed) -> BusFact:
        """Take a call, or the outcome of a call, of a peer that we hear; return the fact.

        A peer that repeats a call lacks its answer: the core knows which calls it has answered.
        """
        match envelope:
            case CallEnvelope(call):
                return CallReceived(peer, call)
            case CallResultEnvelope(answer):
                return CallResultReceived(peer, answer)
            case ClaimEnvelope(message) | VerdictEnvelope(message):
                return NameMessageReceived(peer, message)

    def take_reply(self, peer: str, envelope: Envelope) -> list[BusFact]:
        """Take an answer of a peer that we hear; return the facts."""
        if isinstance(envelope, PastReply):
            return [PastReceived(peer, envelope.past)]
        if isinstance(envelope, VerdictEnvelope):
            return [self.take_directed(peer, envelope)]
        if isinstance(envelope, RelayReply):
            self._take_relayed(peer, envelope)
            return []
        if not isinstance(envelope, Answer):
            self.drop(peer, "unexpected message type")
            return []
        inbox = self._inboxes.get(envelope.address)
        if inbox is None or envelope.address in self._cut:
            self.drop(
                peer, "refers to an unknown host" if inbox is None else "the sender is isolated"
            )
            return []
        match envelope:
            case NothingYet(number):
                return inbox.no_answer(number, peer)
            case SnapshotReply(number, _, boot, seq, peer_list):
                return inbox.take_snapshot(number, peer, boot, seq, peer_list)
            case RecordsReply(number, address, boot, after, records):
                if all(_is_of(address, record) for record in records):
                    return inbox.take_records(number, peer, boot, after, records)
                self.drop(
                    peer,
                    "the message claims to report on one host, but contains an event of another "
                    "host",
                )
        return []

    def _take_relayed(self, peer: str, reply: RelayReply) -> None:
        if reply.number in self._requests and self._requests[reply.number][0] == peer:
            self._requests.pop(reply.number)[1](bytes(reply.data))
        else:
            self.drop(peer, "late response")

    def _answer(self, ask: StreamRequest) -> bytes:
        for answer_for in (self._records_for, self._list_for):
            if (answer := answer_for(ask)) is not None:
                data = self.codec.encode(answer)
                if len(data) <= ANSWER_BYTES_MAX:
                    return data
                self.drop(self.address, "response too long")
        return self.codec.encode(NothingYet(ask.number, ask.address))

    def _records_for(self, ask: StreamRequest) -> RecordsReply | None:
        if ask.after is None:
            return None
        source = self._outbox if ask.address == self.address else self._inboxes[ask.address]
        records = source.after(ask.boot, ask.after)
        if records is None:
            return None
        return RecordsReply(ask.number, ask.address, ask.boot, ask.after, records)

    def _list_for(self, ask: StreamRequest) -> SnapshotReply | None:
        boot = self._outbox.boot
        seq = self._outbox.seq
        if ask.address != self.address:
            inbox = self._inboxes[ask.address]
            if inbox.listed_seq is None:
                return None
            boot = inbox.boot
            seq = inbox.listed_seq
        peer_list = self._lists(ask.address, ask.had)
        if peer_list is None:
            return None
        return SnapshotReply(ask.number, ask.address, boot, seq, peer_list)

    # --- links -----------------------------------------------------------------------------

    def __contains__(self, peer: str) -> bool:
        return peer in self._inboxes

    def __len__(self) -> int:
        return len(self._inboxes)

    def add(self, peer: str) -> None:
        """Take what an address sends that is new, as if nothing was ever heard under its name."""
        self._inboxes[peer] = StreamInbox(peer, partial(self.drop, peer), self._kept)
        self._allowances[peer] = Allowance()
        self._cut.discard(peer)

    def set_directors(self, names: Sequence[str]) -> None:
        """Accept changes of the assignment table from these hosts from now on."""
        self._table.set_directors(names)

    def cut(self, peer: str) -> None:
        """Take nothing of `peer`, nor of its stream from others, until `join`."""
        self._cut.add(peer)
        if peer in self._inboxes:  # a host that cannot be linked yet has none
            self._inboxes[peer].forget()

    def join(self, peer: str) -> None:
        """Take what `peer` sends again, from its list on."""
        self._cut.discard(peer)

    def is_cut(self, peer: str) -> bool:
        """Tell whether nothing of `peer` is taken."""
        return peer in self._cut


def _is_of(address: str, record: StreamRecord) -> bool:
    """Tell whether `address` may tell this record: of others it says what becomes of them."""
    if isinstance(record, HostLost | HostRecovered | DesiredState):
        return True
    return record.address == address


def _is_plausible(envelope: Envelope, wall_ns: int) -> bool:
    """Tell whether numbers that only rise leave room above them."""
    match envelope:
        case HeartbeatEnvelope(heartbeat=heartbeat):
            if heartbeat.ending is not None and not is_stamp(
                heartbeat.ending.cause.timestamp, wall_ns
            ):
                return False
            if heartbeat.directors is not None and not is_stamp(heartbeat.directors.stamp, wall_ns):
                return False
            epoch = heartbeat.vote.epoch if heartbeat.vote is not None else 0
            counts = is_count(max(epoch, heartbeat.obeyed), wall_ns) and is_wait(heartbeat.grace_s)
            if not heartbeat.fences and not heartbeat.absences:  # as in nearly every heartbeat
                return counts
            return counts and are_plausible((*heartbeat.fences, *heartbeat.absences), wall_ns)
        case CallEnvelope(call):
            if call.run is not None and not is_plausible_run(call.run, wall_ns):
                return False
            return are_plausible(call.desired, wall_ns) and is_wait(call.timeout_s)
        case SnapshotReply(peer_list=peer_list):
            return (
                are_plausible((*peer_list.desired, *peer_list.roster), wall_ns)
                and is_stamp(peer_list.timestamp, wall_ns)
                and all(is_stamp(each.stopped_at, wall_ns) for each in peer_list.locations)
                and are_plausible_reports(peer_list.reports, wall_ns)
                and all(_is_plausible_record(record, wall_ns) for record in peer_list.recent)
            )
        case RecordEnvelope(record=record):
            return _is_plausible_record(record, wall_ns)
        case RecordsReply(records=records):
            return all(_is_plausible_record(record, wall_ns) for record in records)
    return True


def _is_plausible_record(record: StreamRecord, wall_ns: int) -> bool:
    match record:
        case ProcessChanged(report=report):
            return report is None or are_plausible_reports((report,), wall_ns)
        case ReportsChanged() | GroupRemoved() | GroupsReset():
            return are_plausible_reports(record.reports, wall_ns)
        case DesiredState():
            return are_plausible((record,), wall_ns)
    return True
