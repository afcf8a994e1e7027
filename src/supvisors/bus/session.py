"""The part of the protocol between agents that does not depend on the transport.

Messages from unknown or disconnected peers, and messages above a peer's rate limit, are dropped and
counted by reason. Names that are not those of peers are never stored, so a sender cannot fill the
memory by inventing them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from types import MappingProxyType

import msgspec

from supvisors.bus import NO_GUARD, NameGuard, ResponseCallback, SnapshotSource
from supvisors.bus.authors import has_valid_author
from supvisors.bus.codec import (
    ANSWER_BYTES_MAX,
    STREAM_BYTES_MAX,
    Answer,
    BusVersionError,
    CallEnvelope,
    CallResultEnvelope,
    ClaimEnvelope,
    Codec,
    DecisionEnvelope,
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
)
from supvisors.bus.heartbeat_cache import HeartbeatCache
from supvisors.bus.stream import INBOX_RECORDS_MAX, StreamInbox, StreamOutbox
from supvisors.bus.table_channel import TableChannel
from supvisors.bus.token_bucket import TokenBucket
from supvisors.core.inputs import (
    BusInput,
    CallReceived,
    CallResultReceived,
    GroupRemoved,
    GroupsReset,
    HistoryReceived,
    NameMessageReceived,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
)
from supvisors.core.messages import (
    EventHistory,
    Heartbeat,
    HistoryQuery,
    HostLost,
    HostRecovered,
    HostSets,
    NameClaim,
    NameMessage,
    TableMessage,
)
from supvisors.core.plausibility import (
    are_plausible,
    are_plausible_reports,
    is_plausible_counter,
    is_plausible_run,
    is_plausible_timestamp,
    is_plausible_wait,
)
from supvisors.core.records import DesiredState

#: Stands for any sender that is not a known peer.
UNKNOWN = ""
#: The reason under which a machine counts the messages for the holder of its name.
SUSPENDED = "this host's name belongs to another machine"
#: Only a heartbeat has this in its first `_HEAD_BYTES`. Heartbeats are accepted even above the rate
#: limit, because they show that the peer is alive. Other messages are then not decoded.
_HEARTBEAT_MARK = b'"kind":"tick"'
_HEAD_BYTES = 100
#: The limit of pending requests. Above it, the oldest request is abandoned.
REQUESTS_MAX = 256


def _ignore_drop(_peer: str, _reason: str, _total: int) -> None:
    """Do not log dropped messages."""


class BusSession:
    """Converts the core's outputs to messages, and messages to its inputs (facts). Does no I/O.

    Args:
        address: this host's address.
        boot: this agent's incarnation.
        peers: the other addresses.
        lists: returns a process snapshot when a peer fetches one.
        codec: the codec to use, by default that of the current bus version.
        noticed: called with the peer, the reason and the total for each dropped message.
        inbox_size: how many records of each peer are buffered for third hosts to fetch.
        directors: the hosts that may change the assignment table; empty for all hosts.
        names: decides which messages are accepted when two machines use the same host name.
    """

    def __init__(
        self,
        address: str,
        boot: str,
        peers: Sequence[str],
        lists: SnapshotSource,
        codec: Codec | None = None,
        noticed: Callable[[str, str, int], None] = _ignore_drop,
        inbox_size: int = INBOX_RECORDS_MAX,
        directors: Sequence[str] = (),
        names: NameGuard = NO_GUARD,
    ) -> None:
        assert address not in peers, f"{address} is its own peer"
        self.address = address
        self.codec = codec or Codec()
        self._heartbeats = HeartbeatCache(self.codec)
        self._lists = lists
        self._names = names
        self._on_drop = noticed
        self._inbox_size = inbox_size
        self._outbox = StreamOutbox(boot)
        self._inboxes = {
            peer: StreamInbox(peer, partial(self.drop, peer), inbox_size) for peer in peers
        }
        self._allowances = {peer: TokenBucket() for peer in peers}
        self._cut: set[str] = set()
        self._table = TableChannel(directors, self.drop)
        self._request_number = 0
        self._requests: dict[int, tuple[str, ResponseCallback]] = {}
        self._counts: dict[tuple[str, str], int] = {}
        self._version_errors: dict[str, str] = {}

    # Dropped messages

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """The number of dropped messages, by peer ('' for an unknown sender) and reason."""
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
        """Count a dropped message from `peer`."""
        key = (peer if peer in self._inboxes or peer == self.address else UNKNOWN, reason)
        total = self._counts.get(key, 0) + 1
        self._counts[key] = total
        self._on_drop(*key, total)

    def open(self, peer: str, data: bytes, local_ms: int) -> Envelope | None:
        """Decode and check a message. If it must be dropped, count it and return None.

        Args:
            local_ms: the POSIX time of its arrival.
        """
        if not self.admit(peer):
            return None
        is_allowed = self._allowances[peer].consume(len(data), local_ms)
        try:
            if is_allowed or _HEARTBEAT_MARK in data[:_HEAD_BYTES]:
                envelope = self._heartbeats.decode(peer, data)
                if is_allowed or isinstance(envelope, HeartbeatEnvelope):
                    return self.screen(peer, envelope, local_ms)
        except PeerMessageError as error:
            self.reject(peer, error)
            return None
        self.drop(peer, "rate limit exceeded")
        return None

    def screen(self, peer: str, envelope: Envelope, local_ms: int) -> Envelope | None:
        """Return a decoded message if it is acceptable; else count it as dropped and return None.

        A message is dropped if a counter or timestamp is too far in the future, if it names a false
        author, or if another machine is using this host's name.

        Args:
            local_ms: the POSIX time of its arrival.
        """
        self._version_errors.pop(peer, None)
        if self._names.is_suspended and not isinstance(envelope, DecisionEnvelope):
            self.drop(peer, SUSPENDED)
        elif not _is_plausible(envelope, local_ms * 1_000_000):
            self.drop(peer, "a counter or timestamp is too far in the future")
        elif not has_valid_author(peer, envelope):
            self.drop(
                peer,
                "the sender claimed that a command or an operator's request came from another host",
            )
        else:
            return envelope
        return None

    def admit(self, peer: str) -> bool:
        """Return whether messages from `peer` are accepted. If not, count a dropped message."""
        if peer not in self._inboxes:
            self.drop(peer, "unknown sender")
        elif peer in self._cut:
            self.drop(peer, "the sender is isolated")
        else:
            return True
        return False

    # Sending

    def tick(self, heartbeat: Heartbeat, sent_ms: int) -> bytes:
        """Encode this agent's heartbeat."""
        return self.codec.encode(
            HeartbeatEnvelope(self._outbox.boot, self._outbox.seq, sent_ms, heartbeat)
        )

    def short_heartbeat(self, heartbeat: Heartbeat, sent_ms: int) -> bytes:
        """Encode the heartbeat for members, which omits the stream position and other members."""
        short = replace(
            heartbeat,
            reachable=(),
            running=(),
            late=(),
            unknown=(),
            peers=None,
            away=(),
            absences=(),
            absences_sum=0,
            roster=None,
            warnings=(),
            probe_secret="",
        )
        return self.codec.encode(HeartbeatEnvelope(self._outbox.boot, 0, sent_ms, short))

    def record(self, record: StreamRecord) -> bytes | None:
        """Append a record to this agent's stream, and return it encoded.

        Returns:
            None if the record is too long to send. Peers then detect a gap and fetch a snapshot.
        """
        assert _may_report(self.address, record), record
        seq = self._outbox.append(record)
        data = self.codec.encode(RecordEnvelope(self._outbox.boot, seq, record))
        if len(data) <= STREAM_BYTES_MAX:
            return data
        self.drop(self.address, "record too long")
        return None

    def ask(
        self, address: str, boot: str, whole: bool, peer: str, had: HostSets | None = None
    ) -> bytes:
        """Encode a request to `peer` for the records or the process snapshot of host `address`."""
        assert peer in self._inboxes, f"{peer} is no peer"
        self._request_number += 1
        after = self._inboxes[address].ask(self._request_number, peer, boot, whole)
        return self.codec.encode(StreamRequest(self._request_number, address, boot, after, had))

    def table_parts(self, message: TableMessage, bytes_max: int) -> list[bytes]:
        """Split a message about the assignment table into parts of at most `bytes_max` bytes."""
        return [self.codec.encode(part) for part in self._table.split(message, bytes_max)]

    def name_message(self, message: NameMessage) -> bytes:
        """Encode an agent's request to use a host name, or a director's decision on it."""
        if isinstance(message, NameClaim):
            return self.codec.encode(ClaimEnvelope(message))
        return self.codec.encode(DecisionEnvelope(message))

    def ask_past(self, wanted: HistoryQuery) -> bytes:
        """Encode a request for past events."""
        return self.codec.encode(PastRequest(wanted))

    def past(self, past: EventHistory) -> bytes:
        """Encode the response to a request for past events."""
        return self.codec.encode(PastReply(past))

    def request(self, peer: str, request: bytes, answered: ResponseCallback) -> bytes:
        """Encode a JSON request to a peer, and register `answered` to receive the response."""
        self._request_number += 1
        self._requests[self._request_number] = peer, answered
        if len(self._requests) > REQUESTS_MAX:
            del self._requests[next(iter(self._requests))]
        return self.codec.encode(RelayRequest(self._request_number, msgspec.Raw(request)))

    def reply(self, request: RelayRequest, answer: bytes) -> bytes:
        """Encode the response to a `RelayRequest`."""
        return self.codec.encode(RelayReply(request.number, msgspec.Raw(answer)))

    # Receiving

    def handle_broadcast(self, peer: str, envelope: Envelope, local_ms: int) -> list[BusInput]:
        """Handle a broadcast message, and return the resulting facts.

        Args:
            peer: the sender, which `admit` has accepted.
            local_ms: the POSIX time of its arrival.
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
                return self.handle_table_part(peer, envelope, local_ms)
            case RecordEnvelope(boot, seq, record):
                if _may_report(peer, record):
                    return inbox.record(boot, seq, record)
                self.drop(
                    peer,
                    "the message claims to report on one host, but contains an event of another "
                    "host",
                )
            case _:
                self.drop(peer, "unexpected message type")
        return []

    def handle_table_part(self, peer: str, part: TablePart, local_ms: int) -> list[BusInput]:
        """Collect a part of an assignment table message, and return the message once complete."""
        return self._table.handle_part(peer, part, local_ms * 1_000_000)

    def handle_request(self, peer: str, envelope: Envelope) -> bytes | None:
        """Return the response to an admitted peer's fetch, or None if the request is invalid."""
        if not isinstance(envelope, StreamRequest):
            self.drop(peer, "unexpected message type")
        elif envelope.address != self.address and envelope.address not in self._inboxes:
            self.drop(peer, "refers to an unknown host")
        else:
            return self._answer(envelope)
        return None

    def handle_directed(self, peer: str, envelope: Directed) -> BusInput:
        """Convert a peer's call, call result or message about a host name to a core input.

        Repeated calls are passed on too, because the caller has not received the result. The core
        knows which calls it has already executed.
        """
        match envelope:
            case CallEnvelope(call):
                return CallReceived(peer, call)
            case CallResultEnvelope(answer):
                return CallResultReceived(peer, answer)
            case ClaimEnvelope(message) | DecisionEnvelope(message):
                return NameMessageReceived(peer, message)

    def handle_reply(self, peer: str, envelope: Envelope) -> list[BusInput]:
        """Handle a response from an admitted peer, and return the resulting facts."""
        if isinstance(envelope, PastReply):
            return [HistoryReceived(peer, envelope.past)]
        if isinstance(envelope, DecisionEnvelope):
            return [self.handle_directed(peer, envelope)]
        if isinstance(envelope, RelayReply):
            self._handle_relay_reply(peer, envelope)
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
                return inbox.handle_snapshot(number, peer, boot, seq, peer_list)
            case RecordsReply(number, address, boot, after, records):
                if all(_may_report(address, record) for record in records):
                    return inbox.handle_records(number, peer, boot, after, records)
                self.drop(
                    peer,
                    "the message claims to report on one host, but contains an event of another "
                    "host",
                )
        return []

    def _handle_relay_reply(self, peer: str, reply: RelayReply) -> None:
        if reply.number in self._requests and self._requests[reply.number][0] == peer:
            self._requests.pop(reply.number)[1](bytes(reply.data))
        else:
            self.drop(peer, "late response")

    def _answer(self, ask: StreamRequest) -> bytes:
        for answer_for in (self._records_for, self._snapshot_for):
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

    def _snapshot_for(self, ask: StreamRequest) -> SnapshotReply | None:
        boot = self._outbox.boot
        seq = self._outbox.seq
        if ask.address != self.address:
            inbox = self._inboxes[ask.address]
            if inbox.delivered_seq is None:
                return None
            boot = inbox.boot
            seq = inbox.delivered_seq
        peer_list = self._lists(ask.address, ask.had)
        if peer_list is None:
            return None
        return SnapshotReply(ask.number, ask.address, boot, seq, peer_list)

    # Peers

    def __contains__(self, peer: str) -> bool:
        return peer in self._inboxes

    def __len__(self) -> int:
        return len(self._inboxes)

    def add(self, peer: str) -> None:
        """Accept messages from a new peer, and discard any earlier state under its name."""
        self._inboxes[peer] = StreamInbox(peer, partial(self.drop, peer), self._inbox_size)
        self._allowances[peer] = TokenBucket()
        self._cut.discard(peer)

    def set_directors(self, names: Sequence[str]) -> None:
        """Accept changes of the assignment table from these hosts from now on."""
        self._table.set_directors(names)

    def cut(self, peer: str) -> None:
        """Drop messages from `peer`, and its records sent by other hosts, until `join`."""
        self._cut.add(peer)
        if peer in self._inboxes:  # a host that cannot be linked yet has none
            self._inboxes[peer].forget()

    def join(self, peer: str) -> None:
        """Accept messages from `peer` again. Its stream resumes with a snapshot."""
        self._cut.discard(peer)

    def is_cut(self, peer: str) -> bool:
        """Return whether `peer` was disconnected with `cut`."""
        return peer in self._cut


def _may_report(address: str, record: StreamRecord) -> bool:
    """Return whether a record may appear in the stream of `address`.

    A host may report the loss or recovery of any host, and desired state, but only its own process
    events.
    """
    if isinstance(record, HostLost | HostRecovered | DesiredState):
        return True
    return record.address == address


def _is_plausible(envelope: Envelope, wall_ns: int) -> bool:
    """Return whether no counter or timestamp in a message is too far in the future.

    A huge value must be rejected, because later updates could never exceed it.
    """
    match envelope:
        case HeartbeatEnvelope(heartbeat=heartbeat):
            if heartbeat.ending is not None and not is_plausible_timestamp(
                heartbeat.ending.cause.timestamp, wall_ns
            ):
                return False
            if heartbeat.directors is not None and not is_plausible_timestamp(
                heartbeat.directors.stamp, wall_ns
            ):
                return False
            epoch = heartbeat.vote.epoch if heartbeat.vote is not None else 0
            counts = is_plausible_counter(
                max(epoch, heartbeat.followed_epoch), wall_ns
            ) and is_plausible_wait(heartbeat.grace_s)
            if not heartbeat.fences and not heartbeat.absences:  # as in nearly every heartbeat
                return counts
            return counts and are_plausible((*heartbeat.fences, *heartbeat.absences), wall_ns)
        case CallEnvelope(call):
            if call.run is not None and not is_plausible_run(call.run, wall_ns):
                return False
            return are_plausible(call.desired, wall_ns) and is_plausible_wait(call.timeout_s)
        case SnapshotReply(peer_list=peer_list):
            return (
                are_plausible((*peer_list.desired, *peer_list.roster), wall_ns)
                and is_plausible_timestamp(peer_list.timestamp, wall_ns)
                and all(
                    is_plausible_timestamp(each.stopped_at, wall_ns) for each in peer_list.locations
                )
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
