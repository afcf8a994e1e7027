"""The messages between agents: the values inside heartbeats, records and snapshots."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import Final, Literal

from supvisors.core.records import (
    Assignment,
    Cause,
    DesiredState,
    DirectorRecord,
    Machine,
    RulesRecord,
    TableRecord,
)
from supvisors.model import (
    AddressStatus,
    ApplicationStatus,
    ExitFacts,
    ProcessEvent,
    ProcessFacts,
    ProcessInfo,
    ProcessStatus,
    SupvisorsState,
)
from supvisors.runs import RunCommand


@dataclass(frozen=True, slots=True)
class Vote:
    """The candidate that an agent wants as master.

    Attributes:
        epoch: rises with every election; a master's commands carry it.
        address: the candidate.
        boot: identity of the candidate's agent: mastership ends with it.
    """

    epoch: int
    address: str
    boot: str


@dataclass(frozen=True, slots=True)
class Fence:
    """The register of one address: is it fenced? The highest generation wins, then `fenced`.

    Attributes:
        generation: raised by each `unfence`, which voids the fences of lower ones.
        by: address whose agent wrote it.
        auto: it was written because the address was silent, not because an operator said so.
    """

    address: str
    generation: int
    fenced: bool
    by: str = ""
    auto: bool = False


@dataclass(frozen=True, slots=True)
class Absence:
    """The register of one address: is it away on purpose? The highest stamp wins, then `by`.

    Attributes:
        stamp: POSIX ns, and above every stamp of this address that its writer had seen.
        by: address whose agent wrote it.
    """

    address: str
    absent: bool
    stamp: int
    by: str


#: The stamp of an entry of `address_list` once the roster has changed.
FIRST_STAMP: Final = 1


@dataclass(frozen=True, slots=True)
class RosterEntry:
    """The register of one address: does it belong to the site? The highest stamp wins, then `by`.

    Attributes:
        slot: its place in the order of the site, for good.
        host, port: where its agent and its witness listen.
        key: its public CURVE key as it was added; '' where keys are handed on in another way.
        stamp: POSIX ns, and above every stamp that its writer had seen; 0 for an entry that only
            `address_list` has.
        by: address whose agent wrote it.
    """

    name: str
    slot: int
    host: str = ""
    port: int = 0
    key: str = ""
    stamp: int = 0
    by: str = ""
    removed: bool = False


@dataclass(frozen=True, slots=True)
class LeaseValue:
    """The content of the key that directors write by compare-and-set.

    Attributes:
        holder, boot: the address and the identity of its agent; both '' after it has resigned.
        token: the fencing token, which is the epoch of the holder's orders.
        directors, directors_stamp: the hosts that may take the lease next, and the stamp of their
            `DirectorRecord` or 0. A change of them does not make it another lease.
    """

    holder: str
    boot: str
    token: int
    directors: tuple[str, ...] = field(default=(), compare=False)
    directors_stamp: int = field(default=0, compare=False)


@dataclass(frozen=True, slots=True)
class Away:
    """An agent's report on an address that it does not hear, or that is fenced.

    Attributes:
        agent: what became of its agent, by the word of its supervisord, which lives: `stopped` by
            an operator, `refused` its options, `dies` again and again, `runs`. `orphaned`: it
            answers itself, since its supervisord is dead. '' when nothing says that the host lives.
        why: the refusal, in one line.
    """

    address: str
    agent: str = ""
    why: str = ""


@dataclass(frozen=True, slots=True)
class Digests:
    """Short hashes of what must be the same everywhere; '' for what an agent does not have.

    Attributes:
        options: what `settings` is the hash of, as `option = value`, so that a difference has a
            name; empty of an agent that does not tell.
        version: of Supvisors.
    """

    addresses: str = ""
    settings: str = ""
    rules: str = ""
    options: tuple[str, ...] = ()
    version: str = ""


@dataclass(frozen=True, slots=True)
class Ending:
    """An operator has everything restarted or shut down.

    Attributes:
        cause: the request, whose timestamp distinguishes it from earlier ones.
    """

    verb: Literal["restart", "shutdown"]
    cause: Cause


@dataclass(frozen=True, slots=True)
class PeerSets:
    """The peers of an agent that are not as they should be; every set of a sound site is empty.

    Each is a set of indexes in the address list of the sender, as `core/state/mask.py` writes it.

    Attributes:
        unheard: it does not vouch for them: their beats do not come, and they did not say that
            they will be back.
        late: it vouches for them, and their last beats did not come.
        unlisted: it vouches for them, and they are not RUNNING there.
        silent: as the master, the SILENT and isolated hosts.
        unknown: as the master, the hosts that are gone and whose list it never had.
    """

    unheard: str = ""
    late: str = ""
    unlisted: str = ""
    silent: str = ""
    unknown: str = ""


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """The report of an agent on itself, sent at every tick.

    The *long form* also has `heard`, `running`, `late`, `unknown`, every entry of `away`, and
    `digests.options`. An agent writes it while it knows a peer with another address list or other
    options.

    Attributes:
        number: rises by one with every beat of this agent's life.
        state: the Supvisors state that it publishes.
        leads: it is the master, by its own vote.
        vote: its candidate, None before its first vote.
        obeyed: the highest epoch of a master that it has obeyed.
        unknown: as the master, the hosts that are gone and whose list it never had.
        ready: its own process list is loaded, so that it can be fetched.
        heard: addresses that it vouches for, without its own, in its list order. It hears their
            beats itself, or they have said that they will be back.
        running: addresses that it sees RUNNING, in its list order.
        fences: every fence register it knows, by address.
        leaving: this is its good-bye: the agent ends and will be back within `grace_s`, or
            its supervisord ends.
        grace_s: how long nobody shall judge it after its good-bye, in s.
        orphaned: its supervisord is dead; what its list shows as present runs on without it.
        follows: it obeys another agent as master, the one that it votes for.
        late: of `heard`, those whose last beats did not come.
        away: as the master, the SILENT and isolated hosts; else those whose witnesses answer it.
        absences: as the master, every register of absence; else those that this agent wrote. None
            while all peers have its `absences_sum`.
        witness: the secret by which its supervisord proves that it lives, '' when it has none.
        troubles: what is wrong with disk, journal and keys of its host, in sentences.
        ending: as the master, the request by which everything ends; the next master goes on with
            it.
        peers: what it knows of other addresses; None between a member and a director.
        absences_sum: a checksum of all its registers of absence, 0 without any.
        roster: the highest stamp of its roster and a checksum; both 0 before the first change. None
            in the short heartbeat that members receive.
        desired_version: as the master of members, a number that rises when they must fetch the
            desired state and the locations of their programs again.
        endpoint: as a member on a hub, its host and its `internal_port`, for its witness.
        table_batch: as the master, the number of its latest batch of the table; otherwise 0.
        lacks_quorum: it is a director, and reaches too few voters to be a candidate.
        is_member: it runs as a member, which a promoted host does until its agent has restarted.
        directors_stamp: of its `DirectorRecord`, or 0 if it follows the option `directors`.
        directors: that record, while it hears a peer that has an older one.
        is_departing: its supervisord is shutting down, and the rest of the cluster is not.
        removed: as the master, some removed hosts: the latest ones, and those that still send.
        is_starting: it is a director of members, and is still loading the hosts' processes.
        lease_s: the shortest `self_fence` of its programs and runs, or 0 if it needs no lease.
        machine: the supervisord that it serves, and where that runs.
    """

    number: int
    state: SupvisorsState
    leads: bool = False
    vote: Vote | None = None
    obeyed: int = 0
    unknown: tuple[str, ...] = ()
    ready: bool = False
    heard: tuple[str, ...] = ()
    running: tuple[str, ...] = ()
    fences: tuple[Fence, ...] = ()
    digests: Digests = Digests()
    leaving: Literal["agent", "supervisord"] | None = None
    grace_s: int = 0
    orphaned: bool = False
    follows: bool = False
    late: tuple[str, ...] = ()
    away: tuple[Away, ...] = ()
    absences: tuple[Absence, ...] = ()
    witness: str = ""
    troubles: tuple[str, ...] = ()
    ending: Ending | None = None
    peers: PeerSets | None = None
    absences_sum: int = 0
    roster: tuple[int, int] | None = None
    desired_version: int = 0
    endpoint: tuple[str, int] | None = None
    table_batch: int = 0
    lacks_quorum: bool = False
    is_member: bool = False
    directors_stamp: int = 0
    directors: DirectorRecord | None = None
    is_departing: bool = False
    lease_s: int = 0
    is_starting: bool = False
    machine: Machine | None = None
    removed: tuple[str, ...] = ()

    def repeats(self, other: Heartbeat) -> bool:
        """Return whether another heartbeat has the same content, apart from its numbers."""
        return bool(_CONTENT(self) == _CONTENT(other))


_CONTENT: Final = attrgetter(
    *(each.name for each in fields(Heartbeat) if each.name not in ("number", "table_batch"))
)


@dataclass(frozen=True, slots=True)
class HostLost:
    """A record of the master: a host is lost, and this is what was known of it.

    Attributes:
        address: the host.
        boot: identity of its agent.
        heartbeat: number of the last beat that was heard of that agent; an agent that heard a later one
            knows better.
        at_ns: date of the decision in POSIX ns.
        processes: what it said of its processes last, not what is concluded from its loss.
        left: its supervisord said good-bye, so that what ran there was stopped.
        witness: the secret by which its supervisord proves that it lives, '' when it has none.
    """

    address: str
    boot: str
    heartbeat: int
    at_ns: int
    processes: tuple[ProcessInfo, ...]
    left: bool = False
    witness: str = ""


@dataclass(frozen=True, slots=True)
class HostSets:
    """Hosts that a list leaves out, so that it does not grow with their number.

    Each is a set as in `PeerSets`. A request names those that the asker has. The answer names all
    that the asked agent knows and has not sent; the asker then asks for the next page.

    Attributes:
        lost, silent: of `PeerSnapshot.lost`, and of `PeerSnapshot.silent`.
        roster: the asker wants the roster too.
        member: the requester is this member, and needs only the records of its programs.
        rules_timestamp: of the member's stored rules, which are sent only if they differ.
    """

    lost: str = ""
    silent: str = ""
    roster: bool = False
    member: str = ""
    rules_timestamp: int = 0


@dataclass(frozen=True, slots=True)
class HostRecovered:
    """A record of the master: a host that was lost tells of itself again."""

    address: str


# --- which machine may use a name -------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class NameClaim:
    """An agent asks a director whether its machine may use the name under which it sends this.

    Attributes:
        is_duplicate: it knows that it has been running at the same time as the holder of the name.
    """

    machine: Machine
    is_duplicate: bool = False


#: `checking`: it is not known yet whether the holder is alive. `in_use`: it is alive. `reserved`:
#: it does not respond, and keeps the name until an operator replaces it.
NameDecision = Literal["granted", "checking", "in_use", "reserved"]


@dataclass(frozen=True, slots=True)
class NameVerdict:
    """The response to a `NameClaim`, or to the heartbeat of a machine that does not hold its name.

    Attributes:
        holder: None if the name has none, in which case it is granted.
        is_final: it comes from the master, or from a director whose up-to-date table shows that the
            name was released.
    """

    decision: NameDecision
    claimant: Machine
    holder: Machine | None = None
    is_final: bool = False


NameMessage = NameClaim | NameVerdict


# --- what operators want, and what the master does about it ---------------------------------


@dataclass(frozen=True, slots=True)
class Location:
    """Where a single-instance program is assigned, for the other hosts that have it.

    Attributes:
        stopped_at: the timestamp at which an operator stopped that run on its host, otherwise 0.
    """

    namespec: str
    address: str
    stopped_at: int = 0


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """How far the journal of a director went at some time; a member keeps these.

    Attributes:
        at_ms: by the member's clock, in POSIX ms.
    """

    journal: str
    seq: int
    at_ms: int


@dataclass(frozen=True, slots=True)
class LastKnown:
    """The statuses that a member had when it lost contact with all directors.

    Attributes:
        lives: how far the events of the other hosts had been published; see `Past`.
    """

    addresses: tuple[AddressStatus, ...]
    applications: tuple[ApplicationStatus, ...]
    processes: tuple[ProcessStatus, ...]
    lives: dict[str, list[tuple[str, int]]] = field(default_factory=dict)


#: The requests that reach the master.
RequestAction = Literal[
    "start_application",
    "stop_application",
    "restart_application",
    "start_process",
    "restart_process",
    "stop_process",
    "rolling_restart",
    "move",
    "keep",
    "enable",
    "disable",
    "conciliate",
    "drain",
    "undrain",
    "restart",
    "shutdown",
    "promote",
    "demote",
    "apply_rules",
    "restore",
    "add_address",
    "remove_address",
    "replace_address",
]


@dataclass(frozen=True, slots=True)
class Backup:
    """The stored state of a cluster, without secrets; see `core/operators/backups.py`.

    Attributes:
        cluster_id: see `ClusterRecord.created_ns`.
        taken_ns: when it was made, in POSIX ns.
        desired: only the starts, stops, disables and drains that are in force.
        completed: the runs that have completed and are not to be repeated.
    """

    cluster_id: int
    taken_ns: int
    cluster_name: str = ""
    roster: tuple[RosterEntry, ...] = ()
    directors: tuple[str, ...] = ()
    fences: tuple[Fence, ...] = ()
    absent: tuple[str, ...] = ()
    rules: RulesRecord | None = None
    desired: tuple[DesiredState, ...] = ()
    completed: tuple[Assignment, ...] = ()


@dataclass(frozen=True, slots=True)
class Request:
    """A request of an operator to the master.

    Attributes:
        names: of one application, of processes, of one address, or of nothing, as `verb` says.
        strategy: name of a starting or conciliation strategy, '' for the one of the rules.
        argument: extra arguments of a start; the public key of a host that is promoted.
        at_a_time: how many processes a rolling restart has down at a time.
        by: the ID of the request: the host at which it was issued, and its number there.
        entry: of `add_address`, its host, its port and its key.
        address: the host to which a start, stop, restart, move or keep applies, or '' for any.
        operator: the name that the operator gave, if any.
        rules: for `apply_rules`, the new rules without their timestamp.
        backup: for `restore`.
    """

    verb: RequestAction
    names: tuple[str, ...] = ()
    strategy: str = ""
    argument: str = ""
    at_a_time: int = 1
    by: str = ""
    entry: RosterEntry | None = None
    address: str = ""
    operator: str = ""
    rules: RulesRecord | None = None
    backup: Backup | None = None

    @property
    def is_large(self) -> bool:
        """Whether it may exceed the size limit of a call, so that it travels as a `LargeCall`."""
        return self.rules is not None or self.backup is not None


# --- the assignment table --------------------------------------------------------------------


@dataclass(frozen=True, slots=True, order=True)
class Version:
    """A version of the table. Later versions compare higher.

    Attributes:
        epoch, address, boot: the mastership that wrote it; see `Vote`.
        number: of the batch in that epoch, from 1.
    """

    epoch: int = 0
    number: int = 0
    address: str = ""
    boot: str = ""

    def is_of(self, master: Vote) -> bool:
        """Return whether it was written in this mastership."""
        return (self.epoch, self.address, self.boot) == (master.epoch, master.address, master.boot)


NO_VERSION: Final = Version()


@dataclass(frozen=True, slots=True)
class Batch:
    """The records that turn the version `base` into `version`; without a base, the whole table."""

    base: Version | None = None
    version: Version = NO_VERSION
    records: tuple[TableRecord, ...] = field(default=(), repr=False)  # they contain secrets


@dataclass(frozen=True, slots=True)
class SavedTable:
    """The table on a host's disk, or one write to that disk.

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


@dataclass(frozen=True, slots=True)
class TableProbe:
    """A master asks the directors to promise its epoch and to send their `TableState`.

    Attributes:
        version: the one that they should have, or None while the master loads the table.
    """

    epoch: Vote
    version: Version | None = None


@dataclass(frozen=True, slots=True)
class TableState:
    """What a director has synced to its disk; see `SavedTable`. `disk` is '' without a disk."""

    promise: Vote | None = None
    version: Version = NO_VERSION
    disk: str = ""
    is_lost: bool = False


@dataclass(frozen=True, slots=True)
class TableFetch:
    """A request for the changes since `version`, between the master of `epoch` and a follower."""

    epoch: Vote
    version: Version


@dataclass(frozen=True, slots=True)
class TableUpdate:
    """A new batch of the master of `epoch`, or the response to a `TableFetch`."""

    epoch: Vote
    batch: Batch


@dataclass(frozen=True, slots=True)
class LargeCall:
    """A call that travels like a table message: compressed, in parts, and only from directors."""

    call: Call


TableMessage = TableProbe | TableState | TableFetch | TableUpdate | LargeCall


# --- what happened before --------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class PastWanted:
    """The events of one life of a supervisord after this number are wanted.

    Attributes:
        number: of the question; comes back in the answer.
        boot: identity of that life.
    """

    number: int
    address: str
    boot: str
    after: int


@dataclass(frozen=True, slots=True)
class PastEvent:
    """A process event as it was told to clients.

    Attributes:
        number: of the event in its life of its supervisord.
        exit, restarts, reason: as in `ProcessFacts`.
    """

    number: int
    body: ProcessEvent
    exit: ExitFacts | None = None
    restarts: int = 0
    reason: str = ""

    @classmethod
    def of(cls, number: int, body: ProcessEvent, facts: ProcessFacts | None) -> PastEvent:
        """Return an event that was told with these facts, or with none."""
        if facts is None:
            return cls(number, body)
        return cls(number, body, facts.exit, facts.restarts, facts.reason)

    @property
    def facts(self) -> ProcessFacts:
        """The facts with which it is told."""
        return ProcessFacts.of(self.exit, self.restarts, self.reason)


@dataclass(frozen=True, slots=True)
class Past:
    """The wanted events that an agent has: some of them, in their order.

    Attributes:
        number: of the question.
        lives: of that supervisord, the latest first: boot identity and number of the last event.
    """

    number: int
    address: str
    lives: tuple[tuple[str, int], ...] = ()
    events: tuple[PastEvent, ...] = ()


#: The verbs by which an operator looks after one host.
MaintenanceAction = Literal["reread", "update", "progress", "versions", "check"]
#: What a supervisord can be made to do by an agent: the processes, the whole, and the end of
#: an output of a process. What an agent can be made to do: take a request as the master,
#: merge desired state, measure its host.
#: For `confirm` and `renew`, see `core/orchestration/host_leases.py`.
RpcAction = Literal[
    "start",
    "stop",
    "cancel",
    "restart",
    "shutdown",
    "tail",
    "request",
    "desired",
    "statistics",
    "check_director",
    "confirm",
    "renew",
    MaintenanceAction,
]


@dataclass(frozen=True, slots=True)
class Call:
    """An order of one agent to another one, or to its supervisord.

    Attributes:
        call_id: unique over all agents and their lives.
        namespec: of the process.
        argument: of the verb: extra arguments of a start.
        leader: the mastership by which it is ordered, None for an operator's order.
        agent_boot: identity of the agent that is asked; its successor does not do it.
        heartbeat: number of the last beat that was heard of that agent, which dates the call on
            its own clock.
        timeout_s: how long after that beat it may still be done.
        cause: why a process is started or stopped, in words; see `ProcessInfo.cause`.
        request: what is wanted of the master, with the verb `request`.
        desired: the records to merge, if `verb` is `desired`.
        run: the run that a `start`, `stop` or `cancel` refers to. Without it, a start is a manual
            one, and a stop applies to whichever run is active.
    """

    call_id: str
    verb: RpcAction
    namespec: str
    argument: str
    leader: Vote | None
    agent_boot: str
    heartbeat: int
    timeout_s: int
    cause: str = ""
    request: Request | None = None
    desired: tuple[DesiredState, ...] = ()
    run: RunCommand | None = None


@dataclass(frozen=True, slots=True)
class CallResult:
    """The outcome of a call.

    Attributes:
        fault: name of the fault among Supervisor's `Faults`, '' when it was done.
        text: why not.
        result: what was asked for, with the verb `tail`.
        not_yet: nothing was done, since the agents do not know each other well enough yet.
        unheard: no answer came in time, so that whether it was done is unknown.
        before, after: a long result travels in parts; so many characters stand around this one.
    """

    call_id: str
    fault: str = ""
    text: str = ""
    result: str = ""
    not_yet: bool = False
    unheard: bool = False
    before: int = 0
    after: int = 0
