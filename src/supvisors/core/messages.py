"""The messages between agents: the values inside heartbeats, records and snapshots.

Must not touch: bytes (the bus turns these into envelopes), behaviour.
Tests: tests/core/, tests/contract/.
"""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import Final, Literal

from supvisors.core.records import TableRecord
from supvisors.model import (
    ExitFacts,
    ProcessEvent,
    ProcessFacts,
    ProcessInfo,
    ProcessState,
    StartingStrategy,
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
    """

    holder: str
    boot: str
    token: int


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
        reload: identity of the reload by which the rules came in force, '' when the agent began
            with them.
    """

    addresses: str = ""
    settings: str = ""
    rules: str = ""
    options: tuple[str, ...] = ()
    version: str = ""
    reload: str = ""


@dataclass(frozen=True, slots=True)
class Ending:
    """An operator has everything restarted or shut down.

    Attributes:
        request: identity of the request, as the master took it.
        by: the author: the entry address and the number of the request there.
    """

    verb: Literal["restart", "shutdown"]
    request: str
    by: str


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
        intents: as the master of members, a number that changes when they may lack an intent.
        endpoint: as a member on a hub, its host and its `internal_port`, for its witness.
        intents_sum: as a director, a checksum of its intents; else 0.
        table_batch: as the master, the number of its latest batch of the table; otherwise 0.
        lacks_quorum: it is a director, and reaches too few voters to be a candidate.
        is_departing: its supervisord is shutting down, and the rest of the cluster is not.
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
    intents: int = 0
    endpoint: tuple[str, int] | None = None
    intents_sum: int = 0
    table_batch: int = 0
    lacks_quorum: bool = False
    is_departing: bool = False

    def repeats(self, other: Heartbeat) -> bool:
        """Tell whether it says what another one does, whatever their numbers and `intents_sum`."""
        return bool(_CONTENT(self) == _CONTENT(other))


_CONTENT: Final = attrgetter(
    *(
        each.name
        for each in fields(Heartbeat)
        if each.name not in ("number", "table_batch", "intents_sum")
    )
)


@dataclass(frozen=True, slots=True)
class HostLost:
    """A record of the master: a host is lost, and this is what was known of it.

    Attributes:
        address: the host.
        boot: identity of its agent.
        beat: number of the last beat that was heard of that agent; an agent that heard a later one
            knows better.
        at_ns: date of the decision in POSIX ns.
        processes: what it said of its processes last, not what is concluded from its loss.
        left: its supervisord said good-bye, so that what ran there was stopped.
        witness: the secret by which its supervisord proves that it lives, '' when it has none.
    """

    address: str
    boot: str
    beat: int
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
        member: the asker is this member, and wants only the intents that concern it.
    """

    lost: str = ""
    silent: str = ""
    roster: bool = False
    member: str = ""


@dataclass(frozen=True, slots=True)
class HostRecovered:
    """A record of the master: a host that was lost tells of itself again."""

    address: str


# --- what operators want, and what the master does about it ---------------------------------

#: What is wanted of a process, or, as `drained` and `auto`, of an address.
#: `auto`: rules decide. `started`: it was started by a plan or an operator. `stopped`: an
#: operator stopped it, and nothing but an operator starts it again. `disabled`: the same, and
#: operators are refused until it is enabled.
Wanted = Literal["auto", "started", "stopped", "disabled", "drained"]


@dataclass(frozen=True, slots=True)
class Intent:
    """A register: what is wanted of a process or an address. The highest stamp wins, then `by`.

    Attributes:
        kind: of what `name` is the name: a namespec, or an address.
        stamp: hybrid time: POSIX ns, and above every stamp that its writer had seen.
        by: address whose agent wrote it.
        why: in words, for `why`.
        argument: extra arguments of a process, until it is stopped; see `Intents.argument`.
        at: the member whose stop by Supervisor's own command the master has adopted, else ''.
        begun: of `started`, the stamp at which its plan began, and later wishes beat it. Of such a
            wish that was written again, the same. Else 0.
    """

    kind: Literal["process", "address"]
    name: str
    wanted: Wanted
    stamp: int
    by: str
    why: str = ""
    argument: str = ""
    at: str = ""
    begun: int = 0


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """How far the journal of a director went at some time; a member keeps these.

    Attributes:
        at_ms: by the member's clock, in POSIX ms.
    """

    journal: str
    seq: int
    at_ms: int


#: What only a master does.
RequestVerb = Literal[
    "start_application",
    "stop_application",
    "restart_application",
    "start_process",
    "restart_process",
    "rolling_restart",
    "conciliate",
    "drain",
    "restart",
    "shutdown",
    "reload_rules",
    "add_address",
    "remove_address",
]


@dataclass(frozen=True, slots=True)
class Request:
    """A request of an operator to the master.

    Attributes:
        names: of one application, of processes, of one address, or of nothing, as `verb` says.
        strategy: name of a starting or conciliation strategy, '' for the one of the rules.
        argument: extra arguments of a start.
        at_a_time: how many processes a rolling restart has down at a time.
        by: the author, for reasons: the entry address and the number of the request.
        entry: of `add_address`, its host, its port and its key.
    """

    verb: RequestVerb
    names: tuple[str, ...] = ()
    strategy: str = ""
    argument: str = ""
    at_a_time: int = 1
    by: str = ""
    entry: RosterEntry | None = None


@dataclass(frozen=True, slots=True)
class RemainingStep:
    """One step of a plan that is not over.

    Attributes:
        names: namespecs.
        rank: of the rule by which they come together, None for none.
        where: of some of them, the only addresses that are meant.
    """

    verb: Literal["start", "stop"]
    names: tuple[str, ...]
    rank: int | None = None
    where: tuple[tuple[str, tuple[str, ...]], ...] = ()


@dataclass(frozen=True, slots=True)
class PlanRemainder:
    """The rest of a plan, for the master that may have to go on with it.

    Attributes:
        steps: the one under way, then those to come.
        known: of each loader under way, what had been heard last when its turn came: namespec,
            address, date in POSIX ns. Whatever is told of another date came since.
        strategy, by_hand, is_careful, is_automatic, is_given_up, begun: as in `Plan`.
        homes: where some of them should start again, by namespec.
        faults: what went wrong so far, in words.
    """

    steps: tuple[RemainingStep, ...]
    known: tuple[tuple[str, str, int], ...] = ()
    strategy: StartingStrategy | None = None
    by_hand: bool = False
    is_careful: bool = False
    is_automatic: bool = False
    is_given_up: bool = False
    homes: tuple[tuple[str, str], ...] = ()
    faults: tuple[str, ...] = ()
    begun: int = 0


@dataclass(frozen=True, slots=True)
class PlanStatus:
    """A record of the master: a plan begins, comes forward, or is over.

    Attributes:
        plan_id: unique; for a plan that was requested the `call_id` of the request.
        verb: which way it goes now.
        application: the application that it starts or stops as a whole, '' for single processes.
        waiting: namespecs whose turn has not come.
        active: namespecs of those under way.
        why: what it is made for.
        over: it has come to its end: well when `fault` is ''.
        fault: name of the fault among Supervisor's `Faults`.
        text: what went wrong.
        heard: for a finished plan, the last record that the master had applied of each peer that
            the plan concerned. Each is a name, the boot of its supervisord and a number.
        rest: what the next master needs to go on with it, None when that makes its own.
        is_left: of one that is over, only for this master is it so: the next one goes on with it.
    """

    plan_id: str
    verb: Literal["start", "stop"]
    application: str = ""
    waiting: tuple[str, ...] = ()
    active: tuple[str, ...] = ()
    why: str = ""
    over: bool = False
    fault: str = ""
    text: str = ""
    heard: tuple[tuple[str, str, int], ...] = ()
    rest: PlanRemainder | None = None
    is_left: bool = False


@dataclass(frozen=True, slots=True)
class StateOverride:
    """A record of the master: the state of a process that runs nowhere is this one.

    It counts until anything newer is heard of the process.

    Attributes:
        namespec: of the process.
        state: None when the decision is taken back.
        why: in words: a start that timed out, no address that fits, too many restarts.
        after_ns, after: date and address of the newest info of the process that the master knew.
    """

    namespec: str
    state: ProcessState | None
    why: str = ""
    after_ns: int = 0
    after: str = ""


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
        is_lost: the host had a table, which was damaged, and has not received another one.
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


TableMessage = TableProbe | TableState | TableFetch | TableUpdate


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
UpkeepVerb = Literal["reread", "update", "progress", "versions", "check"]
#: What a supervisord can be made to do by an agent: the processes, the whole, and the end of
#: an output of a process. What an agent can be made to do: read its rules anew and hold them, take
#: a request as the master, keep registers before it answers, measure its host.
Verb = Literal[
    "start",
    "stop",
    "cancel",
    "restart",
    "shutdown",
    "tail",
    "read_rules",
    "request",
    "intend",
    "statistics",
    UpkeepVerb,
]


@dataclass(frozen=True, slots=True)
class Call:
    """An order of one agent to another one, or to its supervisord.

    Attributes:
        call_id: unique over all agents and their lives.
        namespec: of the process.
        argument: of the verb: extra arguments of a start; for which reload rules are read.
        leader: the mastership by which it is ordered, None for an operator's order.
        agent_boot: identity of the agent that is asked; its successor does not do it.
        beat: number of the last beat that was heard of that agent, which dates the call on
            its own clock.
        timeout_s: how long after that beat it may still be done.
        cause: why a process is started or stopped, in words; see `ProcessInfo.cause`.
        request: what is wanted of the master, with the verb `request`.
        intents: the registers to keep, with the verb `intend`.
        run: the run that a `start`, `stop` or `cancel` refers to. Without it, a start is a manual
            one, and a stop applies to whichever run is active.
    """

    call_id: str
    verb: Verb
    namespec: str
    argument: str
    leader: Vote | None
    agent_boot: str
    beat: int
    timeout_s: int
    cause: str = ""
    request: Request | None = None
    intents: tuple[Intent, ...] = ()
    run: RunCommand | None = None


@dataclass(frozen=True, slots=True)
class CallResult:
    """The outcome of a call.

    Attributes:
        fault: name of the fault among Supervisor's `Faults`, '' when it was done.
        text: why not.
        result: what was asked for, with the verb `tail`; the digest of the rules that were read;
            what became of a reload.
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
