"""The messages between agents: the values inside heartbeats, records and snapshots."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import ClassVar, Final, Literal

from supvisors.core.protocol.limits import (
    Count,
    CrashedPids,
    EncodedHosts,
    Labels,
    Name,
    NameOrEmpty,
    PermitSeconds,
    PublishedCount,
    Text,
)
from supvisors.core.protocol.records import (
    Assignment,
    Cause,
    DesiredState,
    DirectorRecord,
    Machine,
    RulesRecord,
    TableRecord,
)
from supvisors.domain.immutable import immutable, replace
from supvisors.domain.model import (
    AddressStatus,
    ApplicationStatus,
    ExitFacts,
    HealthStatus,
    ProcessEvent,
    ProcessFacts,
    ProcessStatus,
    SupvisorsState,
)
from supvisors.domain.notice import Notice
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_NOTHING, CauseCode, ProcessCause, ProgramReport, RunCommand


@immutable
class Vote:
    """An agent's vote for a master. The winning vote also identifies that master's term.

    Attributes:
        epoch: increases with every election. A master's commands carry it.
        address: the candidate.
        boot: the incarnation of the candidate's agent. The term ends when that agent exits.
    """

    epoch: Count
    address: Name
    boot: Name


@immutable
class Fence:
    """A replicated record of whether an address is fenced, that is, isolated from the cluster.

    The highest generation wins. Within one generation, a record with `fenced` set wins.

    Attributes:
        generation: incremented by each `unfence`, which cancels the fences of lower generations.
        by: the address whose agent wrote the record.
        auto: the address was fenced because it was silent, not by an operator.
    """

    address: Name
    generation: Count
    fenced: bool
    by: str = ""
    auto: bool = False


@immutable
class Absence:
    """A replicated record of whether an address is switched off on purpose.

    The highest `stamp` wins, and `by` breaks ties.

    Attributes:
        stamp: a timestamp in POSIX ns, above all that the writer had seen for this address.
        by: the address whose agent wrote the record.
    """

    address: Name
    absent: bool
    stamp: Count
    by: Name


#: The timestamp that an entry from `address_list` gets once the roster has changed.
FIRST_STAMP: Final = 1


@immutable
class RosterEntry:
    """A replicated record of whether an address belongs to the cluster.

    The highest `stamp` wins, and `by` breaks ties.

    Attributes:
        slot: its permanent position in the address list.
        host, port: where its agent listens. The port for liveness probes is derived from `port`.
        key: its public CURVE key when it was added, or '' if keys are distributed in another way.
        stamp: a timestamp in POSIX ns, above all that the writer had seen; 0 for an entry that
            exists only in `address_list`.
        by: the address whose agent wrote the record.
    """

    name: str
    slot: Count
    host: str = ""
    port: int = 0
    key: NameOrEmpty = ""
    stamp: Count = 0
    by: NameOrEmpty = ""
    removed: bool = False


@immutable
class LeaseValue:
    """The value of the master lease in NATS, which directors write by compare-and-set.

    Attributes:
        holder, boot: the master's address and incarnation; both '' after it has resigned.
        token: the fencing token, which is the epoch of the holder's commands.
        directors, directors_stamp: the hosts that may take the lease next, and the timestamp of
            their `DirectorRecord` or 0. They are ignored when two leases are compared.
    """

    holder: str
    boot: str
    token: int
    directors: tuple[str, ...] = field(default=(), compare=False)
    directors_stamp: int = field(default=0, compare=False)


@immutable
class AbsentPeer:
    """The part of a heartbeat that describes a host which is unreachable or isolated.

    Attributes:
        agent: the state of its agent according to a liveness probe; see `ProbeReport.agent`. It is
            '' if there is no evidence that the host is alive.
        why: see `ProbeReport.why`.
    """

    address: str
    agent: str = ""
    why: str = ""


@immutable
class Digests:
    """Short hashes of the configuration that must be identical on all hosts.

    A hash is '' if the agent does not have that part of the configuration.

    Attributes:
        options: the values behind the `settings` hash, as `option = value`, so that a difference
            can be named. Empty in a short heartbeat.
        version: the Supvisors version.
    """

    addresses: str = ""
    settings: str = ""
    rules: str = ""
    options: tuple[str, ...] = ()
    version: str = ""


@immutable
class ClusterStop:
    """An operator's request to restart or shut down the whole cluster.

    Attributes:
        cause: the request, whose timestamp distinguishes it from earlier ones.
    """

    action: Literal["restart", "shutdown"]
    cause: Cause


@immutable
class PeerSets:
    """The peers with which an agent has a problem. In a healthy cluster all sets are empty.

    Each field is a set of indexes into the sender's address list, as written by
    `AddressSet.format`.

    Attributes:
        unreachable: peers whose heartbeats have timed out, and that have not announced a return.
        late: peers that are still considered reachable, but whose last heartbeats are missing.
        not_running: peers that are reachable, but not RUNNING in the sender's view.
        silent: from the master, the SILENT and isolated hosts.
        unknown: from the master, the lost hosts whose processes it never knew.
    """

    unreachable: EncodedHosts = ""
    late: EncodedHosts = ""
    not_running: EncodedHosts = ""
    silent: EncodedHosts = ""
    unknown: EncodedHosts = ""


@immutable
class Heartbeat:
    """An agent's report on its own state, sent at every tick.

    The *long form* also has `reachable`, `running`, `late`, `unknown`, every entry of `away`, and
    `digests.options`. An agent sends it while it knows a peer with a different address list or
    different options.

    Attributes:
        number: increases by one with every heartbeat of this incarnation.
        state: the Supvisors state that the sender publishes.
        leads: the sender considers itself the master.
        vote: its candidate, or None before its first vote.
        followed_epoch: the highest epoch of any master that it has followed.
        unknown: from the master, the lost hosts whose processes it never knew.
        ready: its own process snapshot is loaded, so peers can fetch it.
        reachable: the other addresses whose heartbeats it receives or that have announced their
            return, in address list order.
        running: the addresses that are RUNNING in its view, in address list order.
        fences: all fence records that it knows, sorted by address.
        leaving: set in a leave notice. `agent` means that only the agent exits and will return
            within `grace_s`; `supervisord` means that supervisord exits too.
        grace_s: how many seconds peers should wait after the leave notice.
        orphaned: its supervisord is dead, and the processes that it reports as alive are orphans.
        follows: it follows the agent that it votes for as its master.
        late: the addresses in `reachable` whose last heartbeats are missing.
        away: from the master, the SILENT and isolated hosts. From other agents, the hosts that
            respond to their liveness probes.
        absences: from the master, all absence records. From other agents, those that they wrote.
            Empty while all peers have the same `absences_sum`.
        probe_secret: the secret with which its supervisord answers liveness probes, or ''.
        warnings: messages about problems with its host's disk, journal and keys.
        ending: from the master, the request to restart or shut down the cluster, which the next
            master continues.
        peers: its view of the other addresses; None between a member and a director.
        absences_sum: a checksum of all its absence records, or 0 if it has none.
        roster: the highest timestamp and a checksum of its roster; both 0 before the first change.
            None in the short heartbeat that members receive.
        desired_version: from a master that has members, a number that increases when they must
            fetch the desired state and the locations of their programs again.
        endpoint: from a member in NATS mode, its host and `internal_port`, for liveness probes.
        table_batch: from the master, the number of its latest batch of the table; otherwise 0.
        lacks_quorum: it is a director, and reaches too few voters to be a candidate.
        is_member: it runs as a member, which a promoted host does until its agent has restarted.
        directors_stamp: the timestamp of its `DirectorRecord`, or 0 if it follows the option
            `directors`.
        directors: that record, while a reachable peer has an older one.
        is_departing: its supervisord is shutting down, and the rest of the cluster is not.
        removed: from the master, some removed hosts: the latest ones, and those that still send.
        is_starting: it is a director of members, and is still loading the hosts' processes.
        permit_s: the shortest `self_fence` of its programs and runs, or 0 if it needs no permit.
        machine: the supervisord that it serves, and where that runs.
        labels: its option `labels`.
        is_rejected: a director that it cannot reach reports that it was removed from the cluster.
        stall: why its supervisord does not respond, or '' if it does.
        ended: runs that have ended, each with its host; see `ingest/ended_runs.py`.
        crashed_pids: see `LocalTick`.
        cannot_commit: it is the master, but starts nothing; see `Table.obstacle`.
        has_guard: its supervisord has a permit guard; see docs/internals/permits.md.
    """

    number: Count
    state: SupvisorsState
    leads: bool = False
    vote: Vote | None = None
    followed_epoch: Count = 0
    unknown: tuple[Name, ...] = ()
    ready: bool = False
    reachable: tuple[Name, ...] = ()
    running: tuple[Name, ...] = ()
    fences: tuple[Fence, ...] = ()
    digests: Digests = Digests()
    leaving: Literal["agent", "supervisord"] | None = None
    grace_s: Count = 0
    orphaned: bool = False
    follows: bool = False
    late: tuple[str, ...] = ()
    away: tuple[AbsentPeer, ...] = ()
    absences: tuple[Absence, ...] = ()
    probe_secret: str = ""
    warnings: tuple[Notice, ...] = ()
    ending: ClusterStop | None = None
    peers: PeerSets | None = None
    absences_sum: Count = 0
    roster: tuple[Count, Count] | None = None
    desired_version: Count = 0
    endpoint: tuple[str, int] | None = None
    table_batch: Count = 0
    lacks_quorum: bool = False
    is_member: bool = False
    directors_stamp: Count = 0
    directors: DirectorRecord | None = None
    is_departing: bool = False
    permit_s: PermitSeconds = 0
    is_starting: bool = False
    machine: Machine | None = None
    removed: tuple[Name, ...] = ()
    labels: Labels = ()
    is_rejected: bool = False
    stall: str = ""
    ended: tuple[tuple[Name, ProgramReport], ...] = ()
    crashed_pids: CrashedPids = ()
    cannot_commit: bool = False
    has_guard: bool = False

    def repeats(self, other: Heartbeat) -> bool:
        """Return whether another heartbeat has the same content, apart from its numbers."""
        return bool(_CONTENT(self) == _CONTENT(other))


_CONTENT: Final = attrgetter(
    *(each.name for each in fields(Heartbeat) if each.name not in ("number", "table_batch"))
)


@immutable
class HostLost:
    """The master's record that a host is lost, with the last known state of that host.

    These records are saved in `state_dir`, with the field names as keys.

    Attributes:
        address: the lost host.
        boot: the incarnation of its agent.
        beat: the number of the last heartbeat received from that agent. An agent that has
            received a later one has newer information.
        at_ns: the time of the decision, in POSIX ns.
        processes: its processes as it last reported them, not as they are shown after the loss.
        left: its supervisord sent a leave notice, so its processes were stopped.
        witness: the secret with which its supervisord answers liveness probes, or ''.
    """

    address: str
    boot: str
    beat: int
    at_ns: int
    processes: tuple[ProcessInfo, ...]
    left: bool = False
    witness: str = ""


@immutable
class HostSets:
    """The lost and silent hosts that a snapshot omits, so that its size stays bounded.

    The sets have the format of `PeerSets`. In a request, they are the hosts that the requester
    already has. In a response, they are all hosts that the responder knows and has not sent, from
    which the requester can see whether it needs another page.

    Attributes:
        lost, silent: the hosts omitted from `PeerSnapshot.lost` and `PeerSnapshot.silent`.
        roster: the requester also needs the roster.
        member: the requester is this member, and needs only the records of its programs.
        rules_timestamp: the timestamp of the member's stored rules. Rules are sent only if it
            differs.
    """

    lost: EncodedHosts = ""
    silent: EncodedHosts = ""
    roster: bool = False
    member: str = ""
    rules_timestamp: Count = 0


@immutable
class HostRecovered:
    """The master's record that a lost host is reporting again."""

    address: str


# --- which machine may use a name -------------------------------------------------------------


@immutable
class NameClaim:
    """An agent's request for permission to use its host name, which a clone may also be using.

    Attributes:
        is_duplicate: it knows that it has been running at the same time as the holder of the name.
    """

    machine: Machine
    is_duplicate: bool = False


#: `checking`: it is not known yet whether the holder is alive. `in_use`: it is alive. `reserved`:
#: it does not respond, and keeps the name until an operator replaces it.
NameDecision = Literal["granted", "checking", "in_use", "reserved"]


@immutable
class NameResponse:
    """The decision on whether a machine may use a host name.

    It answers a `NameClaim`, or the heartbeat of a machine that does not own its name.

    Attributes:
        holder: None if the name has none, in which case it is granted.
        is_final: it comes from the master, or from a director whose up-to-date table shows that the
            name was released.
    """

    decision: NameDecision
    claimant: Machine
    holder: Machine | None = None
    is_final: bool = False


NameMessage = NameClaim | NameResponse


# --- operator requests, and the data that they carry ------------------------------------


@immutable
class Location:
    """The host to which a single-instance program is assigned.

    The other hosts that have the program use this to avoid starting a second copy.

    Attributes:
        stopped_at: the timestamp at which an operator stopped that run on its host, otherwise 0.
    """

    namespec: Name
    address: Name
    stopped_at: Count = 0


@immutable
class LastKnown:
    """The cluster statuses that a host last saw before it lost contact with all directors.

    They are saved in `state_dir`, with the field names as keys.

    Attributes:
        lives: for each other host, how far its events had been published, in the form of
            `EventHistory.incarnations`.
    """

    addresses: tuple[AddressStatus, ...]
    applications: tuple[ApplicationStatus, ...]
    processes: tuple[ProcessStatus, ...]
    lives: dict[str, list[tuple[str, int]]] = field(default_factory=dict)
    health: tuple[HealthStatus, ...] = ()


#: The requests that reach the master, by the number of `names` that they carry.


@immutable
class Backup:
    """The stored state of a cluster, without secrets; see `core/operators/backups.py`.

    Attributes:
        cluster_id: see `ClusterRecord.created_ns`.
        taken_ns: when it was made, in POSIX ns.
        desired: only the starts, stops, disables, counts and drains that currently apply.
        completed: the runs that have completed and are not to be repeated.
        homes: each colocated application with its `ApplicationRecord.home`.
        last_hosts: each other service that runs once, with the host on which it last worked.
    """

    cluster_id: Count
    taken_ns: Count
    cluster_name: str = ""
    roster: tuple[RosterEntry, ...] = ()
    directors: tuple[str, ...] = ()
    fences: tuple[Fence, ...] = ()
    absent: tuple[str, ...] = ()
    rules: RulesRecord | None = None
    desired: tuple[DesiredState, ...] = ()
    completed: tuple[Assignment, ...] = ()
    homes: tuple[tuple[Name, Text], ...] = ()
    last_hosts: tuple[tuple[str, Name], ...] = ()


class Request:
    """What the bus needs to know of an operator's command; see `core/operators/command.py`.

    Attributes:
        is_large: it may be too large for a normal call, and needs a `LargeCall`.
    """

    __slots__ = ()

    by: str
    is_large: ClassVar[bool] = False

    @property
    def documents(self) -> tuple[RosterEntry | RulesRecord | Backup, ...]:
        """The values in it that the bus validates as it does in other messages."""
        return ()

    def why_invalid(self) -> str:
        """Return why a peer may not send it although its fields have the right types, or ''."""
        return ""


# --- the assignment table --------------------------------------------------------------------


@dataclass(frozen=True, slots=True, order=True)
class Version:
    """A version of the assignment table. Later versions compare higher.

    Attributes:
        epoch, address, boot: the mastership that wrote it; see `Vote`.
        number: of the batch in that epoch, from 1.
    """

    epoch: Count = 0
    number: Count = 0
    address: str = ""
    boot: str = ""

    def is_of(self, master: Vote) -> bool:
        """Return whether this version of the table was written during the given master's term."""
        return (self.epoch, self.address, self.boot) == (master.epoch, master.address, master.boot)


NO_VERSION: Final = Version()


@immutable
class Batch:
    """A set of changes to the assignment table, which turns the version `base` into `version`.

    A batch without a base contains the whole table.
    """

    base: Version | None = None
    version: Version = NO_VERSION
    records: tuple[TableRecord, ...] = field(default=(), repr=False)  # they contain secrets


@immutable
class SavedTable:
    """The assignment table as a host stores it on disk, or one incremental write to that file.

    Attributes:
        disk: the ID of this copy, or '' if there is none yet. A copy that was lost gets a new ID.
        promise: the highest epoch that the host has accepted.
        is_lost: the cluster has a table that this host lacks, because its copy was damaged or
            because it was a member.
    """

    disk: str = ""
    promise: Vote | None = None
    table: Batch = Batch()
    is_lost: bool = False


@immutable
class TableProbe:
    """A master's request that the directors report the state of their copies of the table.

    Each director also promises to reject masters with a lower epoch (election number).

    Attributes:
        version: the one that they should have, or None while the master loads the table.
    """

    epoch: Vote
    version: Version | None = None


@immutable
class TableState:
    """A host's report to the master on which version of the assignment table it has on disk.

    The fields are as in `SavedTable`. `disk` is '' if the director cannot save anything.
    """

    promise: Vote | None = None
    version: Version = NO_VERSION
    disk: NameOrEmpty = ""
    is_lost: bool = False


@immutable
class TableFetch:
    """A request for the changes of the assignment table since `version`.

    It is exchanged between the master of `epoch` and one of its followers.
    """

    epoch: Vote
    version: Version


@immutable
class TableUpdate:
    """Changes of the assignment table, pushed by the master or sent in response to a fetch."""

    epoch: Vote
    batch: Batch


@immutable
class LargeCall:
    """A call that may exceed the normal size limit, so it is compressed and sent in parts.

    It travels like a table message, and only directors may send it.
    """

    call: Call


TableMessage = TableProbe | TableState | TableFetch | TableUpdate | LargeCall


# --- event history, and calls between agents ---------------------------------------------


@immutable
class HistoryQuery:
    """A request for the process events of one incarnation of a supervisord.

    Attributes:
        number: identifies the request, and is repeated in the response.
        boot: the boot ID of that incarnation.
        after: only events with a higher number are requested.
    """

    number: Count
    address: Name
    boot: Name
    after: Count


@immutable
class PublishedEvent:
    """A process event as it was published to clients.

    Attributes:
        number: the number of the event within the incarnation of its supervisord.
        exit, restarts, reason, cause, previous_address: as in `ProcessFacts`.
    """

    number: int
    body: ProcessEvent
    exit: ExitFacts | None = None
    restarts: int = 0
    reason: str = ""
    cause: NameOrEmpty = ""
    previous_address: NameOrEmpty = ""

    @classmethod
    def of(cls, number: int, body: ProcessEvent, facts: ProcessFacts | None) -> PublishedEvent:
        """Create an instance from a process event and its optional details, such as the exit."""
        if facts is None:
            return cls(number, body)
        why = facts.reason, facts.cause, facts.previous_address
        return cls(number, body, facts.exit, facts.restarts, *why)

    @property
    def facts(self) -> ProcessFacts:
        """The details to publish with the event: exit, restart count and reason."""
        cause = ProcessCause(CauseCode.NONE, self.reason, "", self.previous_address)
        return replace(ProcessFacts.of(self.exit, self.restarts, cause), cause=self.cause)


@immutable
class EventHistory:
    """The response to a `HistoryQuery`: some or all of the requested events, in order.

    Attributes:
        number: the number of the query.
        incarnations: the incarnations of that supervisord, newest first, as pairs of boot ID and
            last event number.
    """

    number: Count
    address: Name
    incarnations: tuple[tuple[Name, PublishedCount], ...] = ()
    events: tuple[PublishedEvent, ...] = ()


#: The actions with which an operator maintains one host.
MaintenanceAction = Literal["reread", "failure_output", "versions", "check"]
QueryAction = Literal["tail", "signal", "statistics", "log_level", "examine", MaintenanceAction]
#: The actions of a `Call`. Supervisord starts and stops processes, restarts, shuts down and reads
#: logs. The agent accepts requests as the master, merges desired state and measures its host. For
#: `confirm` and `renew`, see `core/orchestration/permits.py`, and for `promise`
#: `core/orchestration/revocations.py`. The argument of `deploy` is a `StepCommand`.
RpcAction = Literal[
    "start",
    "stop",
    "cancel",
    "self_fence",
    "restart",
    "shutdown",
    "request",
    "desired",
    "check_director",
    "confirm",
    "renew",
    "promise",
    "deploy",
    QueryAction,
]


@immutable
class Call:
    """A remote procedure call from one agent to another agent or to its supervisord.

    Attributes:
        call_id: unique across all agents and their incarnations.
        namespec: the process, if the action concerns one.
        argument: depends on the action; for a start, the extra command-line arguments.
        leader: the term of the master that sends the call, or None for an operator's command.
        agent_boot: the incarnation of the called agent. A later incarnation rejects the call.
        heartbeat: the number of the last heartbeat received from the called agent, which lets that
            agent measure the age of the call on its own clock.
        timeout_s: how long after that heartbeat the call may still be executed.
        cause: why the master starts or stops a process.
        request: the request for the master, if `action` is `request`.
        desired: the records to merge, if `action` is `desired`.
        run: the run that the action refers to; see `RunCommand`. Without it, a start is a manual
            one, and a stop applies to whichever run is active.
        command: the operator's command behind a start or stop without `leader`. The called agent
            checks its author, and formats the cause itself.
    """

    call_id: Name
    action: RpcAction
    namespec: str
    argument: str
    leader: Vote | None
    agent_boot: Name
    heartbeat: Count
    timeout_s: Count
    cause: ProcessCause = BY_NOTHING
    request: Request | None = None
    desired: tuple[DesiredState, ...] = ()
    run: RunCommand | None = None
    command: Cause | None = None


@immutable
class Receipt:
    """The master's confirmation that it has executed an operator's command.

    Attributes:
        timestamp: of the records that the command has written, or 0 if there are none.
        result: the value for the operator, such as the process that the master has chosen.
    """

    timestamp: Count
    result: str = ""


@immutable
class CallResult:
    """The outcome of a call.

    Attributes:
        fault: the name of one of Supervisor's `Faults`, or '' on success.
        text: the error message.
        result: the requested data, such as the log text for `tail`.
        not_yet: nothing was executed because the two agents are not synchronised yet.
        is_outcome_unknown: the call timed out, so it may or may not have been executed.
        before, after: a long result is sent in parts. These are the numbers of characters before
            and after this part.
        confirmed_ago_ms: for `confirm`, how long the voter has not confirmed an earlier master.
        receipt: for a `request` that has succeeded.
    """

    call_id: Name
    fault: str = ""
    text: str = ""
    result: str = ""
    not_yet: bool = False
    is_outcome_unknown: bool = False
    before: int = 0
    after: int = 0
    confirmed_ago_ms: Count = 0
    receipt: Receipt | None = None
