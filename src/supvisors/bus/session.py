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
from supvisors.bus.codec import (
    RESPONSE_BYTES_MAX,
    STREAM_BYTES_MAX,
    BusVersionError,
    CallEnvelope,
    CallResultEnvelope,
    ClaimEnvelope,
    Codec,
    DecisionEnvelope,
    Directed,
    Envelope,
    FetchReply,
    HeartbeatEnvelope,
    HistoryReply,
    HistoryRequest,
    NothingYet,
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
from supvisors.bus.validation import InvalidValueError, check_host_programs, check_record
from supvisors.core.plausibility import (
    are_plausible,
    are_plausible_reports,
    is_plausible_counter,
    is_plausible_run,
    is_plausible_timestamp,
    is_plausible_wait,
)
from supvisors.core.protocol.inputs import (
    BusInput,
    CallReceived,
    CallResultReceived,
    GroupRemoved,
    GroupsReset,
    HistoryReceived,
    NameMessageReceived,
    OtherVersionReceived,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
)
from supvisors.core.protocol.messages import (
    Call,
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
from supvisors.core.protocol.records import CauseKind, DesiredState
from supvisors.domain.notice import Notice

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
_FOREIGN_EVENT = "the message claims to report on one host, but contains an event of another host"


def _ignore_drop(_peer: str, _reason: str, _total: int) -> None:
    """Do not log dropped messages."""


class BusSession:
    """Converts the core's outputs to messages, and messages to its inputs (facts). Does no I/O.

    Args:
        address: this host's address.
        boot: this agent's incarnation.
        peers: the other addresses.
        snapshots: returns a process snapshot when a peer fetches one.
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
        snapshots: SnapshotSource,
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
        self._snapshots = snapshots
        self._names = names
        self._on_drop = noticed
        self._inbox_size = inbox_size
        self._outbox = StreamOutbox(boot)
        self._inboxes = {
            peer: StreamInbox(peer, partial(self.drop, peer), inbox_size) for peer in peers
        }
        self._allowances = {peer: TokenBucket() for peer in peers}
        self._disconnected: set[str] = set()
        self._table = TableChannel(directors, self.drop)
        self._request_number = 0
        self._requests: dict[int, tuple[str, ResponseCallback]] = {}
        self._counts: dict[tuple[str, str], int] = {}
        self._version_errors: dict[str, Notice] = {}
        #: Why this host's own snapshot was invalid when a peer last requested it, or ''.
        self.snapshot_error = ""

    # Dropped messages

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """The number of dropped messages, by peer ('' for an unknown sender) and reason."""
        return MappingProxyType(self._counts)

    @property
    def version_errors(self) -> Mapping[str, Notice]:
        """An error message for each peer whose latest message had an incompatible bus version."""
        return MappingProxyType(self._version_errors)

    def reject(self, peer: str, error: PeerMessageError) -> None:
        """Count a message from a known peer that could not be decoded."""
        if isinstance(error, BusVersionError):
            outdated = peer if error.version < self.codec.version else self.address
            self._version_errors[peer] = Notice(
                "bus_version_differs",
                f"messages from {peer} are rejected because it uses bus version {error.version} "
                f"and {self.address} uses bus version {self.codec.version}",
                f"install the same Supvisors version on all hosts ({outdated} has the older one), "
                "then run 'supervisorctl restart supvisors' on each upgraded host",
                peer,
            )
        self.drop(peer, error.reason)

    def handle_rejected_broadcast(self, peer: str) -> list[BusInput]:
        """Return the input that a peer is alive, if it is known to use another bus version."""
        return [OtherVersionReceived(peer)] if peer in self._version_errors else []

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
        if self._names.is_suspended and not _is_about_a_name(envelope):
            self.drop(peer, SUSPENDED)
        elif not _is_plausible(envelope, local_ms * 1_000_000):
            self.drop(peer, "a counter or timestamp is too far in the future")
        elif not _has_valid_author(peer, envelope):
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
        elif peer in self._disconnected:
            self.drop(peer, "the sender is isolated")
        else:
            return True
        return False

    # Sending

    def encode_heartbeat(self, heartbeat: Heartbeat, sent_ms: int) -> bytes:
        """Encode this agent's heartbeat."""
        return self.codec.encode(
            HeartbeatEnvelope(self._outbox.boot, self._outbox.seq, sent_ms, heartbeat)
        )

    def short_heartbeat(self, heartbeat: Heartbeat, sent_ms: int) -> bytes:
        """Encode a director's heartbeat for member hosts, with only the fields that they read.

        It must not change when a host joins, because every member would then process it in full.
        """
        short = replace(
            heartbeat,
            digests=replace(heartbeat.digests, addresses="", options=()),
            table_batch=min(heartbeat.table_batch, 1),
            reachable=(),
            running=(),
            late=(),
            unknown=(),
            peers=None,
            away=(),
            ended=(),
            crashed_pids=(),
            absences=(),
            absences_sum=0,
            roster=None,
            warnings=(),
            probe_secret="",
            labels=(),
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

    def encode_fetch(
        self, address: str, boot: str, whole: bool, peer: str, had: HostSets | None = None
    ) -> bytes:
        """Encode a request to `peer` for the records or the process snapshot of host `address`."""
        assert peer in self._inboxes, f"{peer} is no peer"
        self._request_number += 1
        after = self._inboxes[address].begin_fetch(self._request_number, peer, boot, whole)
        return self.codec.encode(StreamRequest(self._request_number, address, boot, after, had))

    def table_parts(self, message: TableMessage, bytes_max: int) -> list[bytes]:
        """Split a message about the assignment table into parts of at most `bytes_max` bytes."""
        return [self.codec.encode(part) for part in self._table.split(message, bytes_max)]

    def name_message(self, message: NameMessage) -> bytes:
        """Encode an agent's request to use a host name, or a director's decision on it."""
        if isinstance(message, NameClaim):
            return self.codec.encode(ClaimEnvelope(message))
        return self.codec.encode(DecisionEnvelope(message))

    def encode_history_request(self, query: HistoryQuery) -> bytes:
        """Encode a request for past events."""
        return self.codec.encode(HistoryRequest(query))

    def encode_history_reply(self, history: EventHistory) -> bytes:
        """Encode the response to a request for past events."""
        return self.codec.encode(HistoryReply(history))

    def request(self, peer: str, request: bytes, on_response: ResponseCallback) -> bytes:
        """Encode a JSON request to a peer, and register `on_response` to receive the response."""
        self._request_number += 1
        self._requests[self._request_number] = peer, on_response
        if len(self._requests) > REQUESTS_MAX:
            del self._requests[next(iter(self._requests))]
        return self.codec.encode(RelayRequest(self._request_number, msgspec.Raw(request)))

    def reply(self, request: RelayRequest, response: bytes) -> bytes:
        """Encode `response` (JSON) as the reply to a member's request, with the same request ID."""
        return self.codec.encode(RelayReply(request.number, msgspec.Raw(response)))

    # Receiving

    def handle_broadcast(self, peer: str, envelope: Envelope, local_ms: int) -> list[BusInput]:
        """Convert a peer's heartbeat, record or table part to a list of inputs for the core.

        Args:
            peer: the sender, which `admit` has accepted.
            local_ms: the POSIX time of its arrival.
        """
        inbox = self._inboxes[peer]
        match envelope:
            case HeartbeatEnvelope(boot, seq, sent_ms, heartbeat):
                machine = heartbeat.machine
                if machine is not None and (
                    self._names.is_suspended or not self._names.admits(peer, machine)
                ):
                    return [NameMessageReceived(peer, NameClaim(machine))]
                return inbox.handle_heartbeat(boot, seq, sent_ms, heartbeat, local_ms)
            case TablePart():
                return self.handle_table_part(peer, envelope, local_ms)
            case RecordEnvelope(boot, seq, record):
                if _may_report(peer, record):
                    return inbox.record(boot, seq, record)
                self.drop(peer, _FOREIGN_EVENT)
            case _:
                self.drop(peer, "unexpected message type")
        return []

    def handle_table_part(self, peer: str, part: TablePart, local_ms: int) -> list[BusInput]:
        """Collect a part of an assignment table message, and return the message once complete."""
        return self._table.handle_part(peer, part, local_ms * 1_000_000)

    def handle_request(self, peer: str, envelope: Envelope) -> bytes | None:
        """Return the encoded records or snapshot that a peer requests; None if it is invalid."""
        if not isinstance(envelope, StreamRequest):
            self.drop(peer, "unexpected message type")
        elif envelope.address != self.address and envelope.address not in self._inboxes:
            self.drop(peer, "refers to an unknown host")
        else:
            return self._serve_fetch(envelope)
        return None

    def handle_directed(self, peer: str, envelope: Directed) -> BusInput:
        """Convert a peer's call, call result or message about a host name to a core input.

        Repeated calls are passed on too, because the caller has not received the result. The core
        knows which calls it has already executed.
        """
        match envelope:
            case CallEnvelope(call):
                return CallReceived(peer, call)
            case CallResultEnvelope(result):
                return CallResultReceived(peer, result)
            case ClaimEnvelope(message) | DecisionEnvelope(message):
                return NameMessageReceived(peer, message)

    def handle_reply(self, peer: str, envelope: Envelope) -> list[BusInput]:
        """Match a peer's response to this agent's request, and return the inputs for the core."""
        if isinstance(envelope, HistoryReply):
            return [HistoryReceived(peer, envelope.past)]
        if isinstance(envelope, DecisionEnvelope):
            return [self.handle_directed(peer, envelope)]
        if isinstance(envelope, RelayReply):
            self._handle_relay_reply(peer, envelope)
            return []
        if not isinstance(envelope, FetchReply):
            self.drop(peer, "unexpected message type")
            return []
        inbox = self._inboxes.get(envelope.address)
        if inbox is None or envelope.address in self._disconnected:
            self.drop(
                peer, "refers to an unknown host" if inbox is None else "the sender is isolated"
            )
            return []
        match envelope:
            case NothingYet(number):
                return inbox.handle_nothing_yet(number, peer)
            case SnapshotReply(number, _, boot, seq, peer_list):
                return inbox.handle_snapshot(number, peer, boot, seq, peer_list)
            case RecordsReply(number, address, boot, after, records):
                if all(_may_report(address, record) for record in records):
                    return inbox.handle_records(number, peer, boot, after, records)
                self.drop(peer, _FOREIGN_EVENT)
        return []

    def _handle_relay_reply(self, peer: str, reply: RelayReply) -> None:
        if reply.number in self._requests and self._requests[reply.number][0] == peer:
            self._requests.pop(reply.number)[1](bytes(reply.data))
        else:
            self.drop(peer, "late response")

    def _serve_fetch(self, request: StreamRequest) -> bytes:
        for reply_for in (self._records_for, self._snapshot_for):
            if (reply := reply_for(request)) is not None:
                data = self.codec.encode(reply)
                if len(data) <= RESPONSE_BYTES_MAX:
                    return data
                self.drop(self.address, "response too long")
        return self.codec.encode(NothingYet(request.number, request.address))

    def _records_for(self, request: StreamRequest) -> RecordsReply | None:
        if request.after is None:
            return None
        source = self._outbox if request.address == self.address else self._inboxes[request.address]
        records = source.after(request.boot, request.after)
        if records is None:
            return None
        if source is self._outbox:
            try:
                for record in records:
                    check_record(record)
            except InvalidValueError:  # the peer would request it for ever, so send a snapshot
                return None
        return RecordsReply(request.number, request.address, request.boot, request.after, records)

    def _snapshot_for(self, request: StreamRequest) -> SnapshotReply | None:
        boot = self._outbox.boot
        seq = self._outbox.seq
        if request.address != self.address:
            inbox = self._inboxes[request.address]
            if inbox.delivered_seq is None:
                return None
            boot = inbox.boot
            seq = inbox.delivered_seq
        peer_list = self._snapshots(request.address, request.had)
        if peer_list is None:
            return None
        if request.address == self.address and not (request.had and request.had.member):
            try:
                check_host_programs(peer_list)
            except InvalidValueError as error:
                self.snapshot_error = str(error)
                return None
            self.snapshot_error = ""
        return SnapshotReply(request.number, request.address, boot, seq, peer_list)

    # Peers

    def __contains__(self, peer: str) -> bool:
        return peer in self._inboxes

    def __len__(self) -> int:
        return len(self._inboxes)

    def add(self, peer: str) -> None:
        """Accept messages from a new peer, and discard any earlier state under its name."""
        self._inboxes[peer] = StreamInbox(peer, partial(self.drop, peer), self._inbox_size)
        self._allowances[peer] = TokenBucket()
        self._disconnected.discard(peer)

    def set_directors(self, names: Sequence[str]) -> None:
        """Accept changes of the assignment table from these hosts from now on."""
        self._table.set_directors(names)

    def disconnect(self, peer: str) -> None:
        """Drop messages from `peer`, and its records sent by other hosts, until `join`."""
        self._disconnected.add(peer)
        if peer in self._inboxes:  # a host that cannot be linked yet has none
            self._inboxes[peer].forget()

    def join(self, peer: str) -> None:
        """Accept messages from a disconnected peer again, starting with a new process snapshot."""
        self._disconnected.discard(peer)

    def is_disconnected(self, peer: str) -> bool:
        """Return whether messages from `peer` are being dropped because it was disconnected."""
        return peer in self._disconnected


def _is_about_a_name(envelope: Envelope) -> bool:
    """Return whether a message claims a host name, as a heartbeat does, or decides on a claim."""
    if isinstance(envelope, HeartbeatEnvelope):
        return envelope.heartbeat.machine is not None
    return isinstance(envelope, ClaimEnvelope | DecisionEnvelope)


def _may_report(address: str, record: StreamRecord) -> bool:
    """Return whether host `address` is allowed to send this record.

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
            return _is_plausible_heartbeat(heartbeat, wall_ns)
        case CallEnvelope(call):
            return _is_plausible_call(call, wall_ns)
        case SnapshotReply(peer_list=peer_list):
            return _is_plausible_snapshot(peer_list, wall_ns)
        case RecordEnvelope(record=record):
            return _is_plausible_record(record, wall_ns)
        case RecordsReply(records=records):
            return all(_is_plausible_record(record, wall_ns) for record in records)
    return True


def _is_plausible_heartbeat(heartbeat: Heartbeat, wall_ns: int) -> bool:
    ending = heartbeat.ending
    if ending is not None and not is_plausible_timestamp(ending.cause.timestamp, wall_ns):
        return False

    directors = heartbeat.directors
    if directors is not None and not is_plausible_timestamp(directors.stamp, wall_ns):
        return False

    voted_epoch = heartbeat.vote.epoch if heartbeat.vote is not None else 0
    if not is_plausible_counter(max(voted_epoch, heartbeat.followed_epoch), wall_ns):
        return False

    if not is_plausible_wait(heartbeat.grace_s):
        return False

    # Nearly every heartbeat has neither, so this saves time.
    if not heartbeat.fences and not heartbeat.absences:
        return True
    return are_plausible((*heartbeat.fences, *heartbeat.absences), wall_ns)


def _is_plausible_call(call: Call, wall_ns: int) -> bool:
    if call.run is not None and not is_plausible_run(call.run, wall_ns):
        return False
    return are_plausible(call.desired, wall_ns) and is_plausible_wait(call.timeout_s)


def _is_plausible_snapshot(snapshot: PeerSnapshot, wall_ns: int) -> bool:
    return (
        are_plausible((*snapshot.desired, *snapshot.roster), wall_ns)
        and are_plausible(snapshot.stops or (), wall_ns)
        and is_plausible_timestamp(snapshot.timestamp, wall_ns)
        and all(is_plausible_timestamp(each.stopped_at, wall_ns) for each in snapshot.locations)
        and are_plausible_reports(snapshot.reports, wall_ns)
        and all(_is_plausible_record(record, wall_ns) for record in snapshot.recent)
    )


def _is_plausible_record(record: StreamRecord, wall_ns: int) -> bool:
    match record:
        case ProcessChanged(report=report):
            return report is None or are_plausible_reports((report,), wall_ns)
        case ReportsChanged() | GroupRemoved() | GroupsReset():
            return are_plausible_reports(record.reports, wall_ns)
        case DesiredState():
            return are_plausible((record,), wall_ns)
    return True


def _has_valid_author(peer: str, envelope: Envelope) -> bool:
    """Return False if a peer's message names another host as the author of a command.

    Data that hosts pass on for each other may name any author. This applies to the desired state,
    to the list of fenced hosts in a heartbeat, and to a master's commands for a forwarded request.
    """
    return not isinstance(envelope, CallEnvelope) or _is_own_call(peer, envelope.call)


def _is_own_call(peer: str, call: Call) -> bool:
    if call.request is not None:
        return call.request.by.startswith(f"{peer}#")
    if call.leader is not None:  # a master names the operator whose request it carries out
        return call.leader.address == peer
    if call.command is not None:  # the text for the end of the cluster may not name its author
        is_own = call.command.request.startswith(f"{peer}#")
        return is_own and call.command.kind is not CauseKind.CLUSTER_END
    return call.action not in ("start", "stop", "cancel")
