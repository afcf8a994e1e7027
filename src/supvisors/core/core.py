"""The entry point of the core: it hands each input to the parts that it concerns.

Invariants: every decision gives a note that says why; inputs come in the order that the
adapters promise, else an assertion fails.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final, TypeGuard

from supvisors.core.clock import Clock
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator, Mastership
from supvisors.core.cluster.directors import Standing
from supvisors.core.cluster.identity import OwnName
from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.cluster.peer_rpc import MANY_CALLS
from supvisors.core.cluster.roster import Roster
from supvisors.core.cluster.system_state import LEAVING, StateTrigger
from supvisors.core.ingest.event_sequencer import EventSequencer
from supvisors.core.ingest.local_tap import LocalTap
from supvisors.core.ingest.member_state import MemberState
from supvisors.core.ingest.peer_streams import PeerStreams
from supvisors.core.ingest.process_changes import ProcessChangeHandler
from supvisors.core.inputs import (
    AgentLeaving,
    BusFact,
    CallReceived,
    CallResultReceived,
    DirectCommand,
    ExtraArgsChanged,
    GroupAdded,
    GroupsReset,
    HeartbeatReceived,
    HolderResponded,
    Input,
    LeaseResult,
    LinkCut,
    LocalResult,
    LocalTick,
    MasterRequest,
    NameMessageReceived,
    NatsLink,
    PastReceived,
    PeerSnapshot,
    ProbeReport,
    ProcessChanged,
    ProcessListLoaded,
    RecoverQuorum,
    RemoteQuery,
    RemovalReported,
    SetAbsence,
    SetFence,
    SnapshotReceived,
    Started,
    StreamRecordReceived,
    SupervisordDied,
    SupervisordLeaving,
    TableMessageReceived,
    TableSaved,
    TableStreamResult,
    TapRecord,
    Wake,
)
from supvisors.core.iteration import Turn
from supvisors.core.messages import (
    Call,
    CallResult,
    Digests,
    HostLost,
    HostSets,
    LargeCall,
    Request,
)
from supvisors.core.operators.backups import Backups
from supvisors.core.operators.removal import RemovalPreview
from supvisors.core.orchestrator import Orchestrator, Policy
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import (
    FetchPast,
    FetchStream,
    Output,
    Publish,
    SendCall,
    SendCallResult,
    SendHeartbeat,
    SendTableMessage,
)
from supvisors.core.publication import StatusPublisher
from supvisors.core.reconciler.model import Application, Cluster
from supvisors.core.replication.streamed import StreamStore
from supvisors.core.replication.table import Table
from supvisors.core.report import SelfReport
from supvisors.core.rulebook import NO_RULES, RuleBook, RulesParser
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address, AddressTrigger
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import Process, ProcessOnAddress
from supvisors.core.state.process_table import ProcessTable
from supvisors.core.view import (
    ClusterView,
    LeaseState,
    ReachableDirector,
    Statuses,
    Why,
)
from supvisors.model import AddressStatus, Topology

#: Time between two publications of the unchanged status of an address.
ADDRESS_REFRESH_S: Final = 5.0
#: How long nobody shall judge an agent that was told to end under a living supervisord.
AGENT_GRACE_S: Final = 15
#: Without an input for this many ticks, this agent did not run: the ticks are its own timer's.
PAUSE_TICKS: Final = 2

_Flood = ProcessChanged | StreamRecordReceived | CallResultReceived
_FromOutside = (
    ProbeReport | HolderResponded | NatsLink | LeaseResult | TableSaved | TableStreamResult
)
#: What a machine must not send while its name belongs to another one.
_AS_THIS_HOST: Final = (
    SendHeartbeat,
    SendCall,
    SendCallResult,
    SendTableMessage,
    FetchStream,
    FetchPast,
)


@dataclass(frozen=True, slots=True)
class CoreOptions:
    """The options of `[supvisors]` that decisions depend on.

    Attributes:
        quorum: how many voters an election or a commit needs, None for the default.
        directors: the addresses that may lead and give orders to others, none for every one.
        is_batched: beats and lists are only taken. One decision about all of them follows at the
            next other input, and `deadline` asks for a `Wake` at once.
        topology: in a star and on a hub, an address that is no director is a member. The core of a
            member is made with the names of the directors and its own alone.
        endpoint: host and `internal_port` of this address, which a member on a hub tells.
        changed_digests, digests_without_directors: see `Roster`.
        consoles: the members whose operators give orders.
    """

    limits: PeerLimits = field(default_factory=PeerLimits)
    quorum: int | None = 1
    directors: Sequence[str] = ()
    policy: Policy = field(default_factory=Policy)
    is_batched: bool = False
    topology: Topology = Topology.MESH
    endpoint: tuple[str, int] | None = None
    changed_digests: Digests | None = None
    consoles: Sequence[str] = ()
    digests_without_directors: Digests | None = None


NO_DIGESTS: Final = Digests()
USUAL_OPTIONS: Final = CoreOptions()


class Core:
    """Every decision: it takes an input and returns outputs.

    Args:
        names: of the address list.
        local: the one of them whose agent this is.
        rules: those of the local rules file, which apply unless the cluster has stored rules.
        incarnation: identity of this life of the agent.
        digests: of the options and rules that must be the same everywhere.
        witness: the secret by which our supervisord proves that it lives, '' when it has none.
    """

    def __init__(
        self,
        names: Sequence[str],
        local: str,
        options: CoreOptions = USUAL_OPTIONS,
        *,
        rules: RuleBook = NO_RULES,
        parse_rules: RulesParser = lambda _record: None,
        incarnation: str = "",
        digests: Digests = NO_DIGESTS,
        witness: str = "",
    ) -> None:
        self._addresses = AddressTable(names, local)
        self._outbox = Outbox()
        self._clock = Clock()
        processes = ProcessTable(self._addresses, rules)
        self._publisher = StatusPublisher(processes, self._outbox)
        shared = Shared(self._addresses, processes, self._publisher, self._outbox, self._clock)
        self._coordinator = coordinator = Coordinator(
            shared,
            incarnation,
            options.limits,
            Mastership(options.quorum, options.directors, options.topology, options.consoles),
            Roster(local, digests, options.changed_digests, options.digests_without_directors),
            self._host_lost,
        )
        self._processes = processes
        self._rules = ActiveRules(shared, coordinator.table, digests.rules, parse_rules)
        self._orchestrator = orchestrator = Orchestrator(
            shared, coordinator, options.policy, self._rules, witness
        )
        self._sequencer = EventSequencer(
            shared, lambda: coordinator.membership.judges, has_stream=coordinator.lease is not None
        )
        changes = ProcessChangeHandler(shared, self._sequencer, orchestrator)
        self._streams = PeerStreams(
            shared,
            coordinator,
            changes,
            orchestrator.desired,
            options.limits,
        )
        self._tap = LocalTap(shared, coordinator.membership, changes)
        self._report = SelfReport(
            shared, coordinator, self._tap, orchestrator, witness, options.endpoint
        )
        is_member = coordinator.directors.is_member
        self._member = (
            MemberState(shared, coordinator, orchestrator.desired, self._rules)
            if is_member
            else None
        )
        self._turn = Turn(
            shared, coordinator, self._sequencer, orchestrator, self._tap, self._report
        )
        self._membership = coordinator.membership
        self._system_state = coordinator.system_state
        self._local = self._addresses.local
        self._lease = coordinator.lease
        self._limits = options.limits
        self._is_batched = options.is_batched
        #: the peers whose facts wait for a decision, and since when
        self._batch: set[str] = set()
        self._batch_s = 0.0
        self._refresh_due_s: float | None = None
        self._due_s: float | None = None
        self._left = False

    # --- entry points ----------------------------------------------------------------------

    def handle(self, now: float, input_: Input) -> list[Output]:
        """Take note of what happened; return what shall be done, in this order.

        Args:
            now: monotonic time in s, which goes on while the machine is suspended.

        Raises:
            AssertionError: an adapter broke a promise: `Started` is the first input and
                `AgentLeaving` the last; a list, then records without a hole.
        """
        outputs = self._handle(now, input_)
        if self._coordinator.own_name.is_suspended:
            return [output for output in outputs if not isinstance(output, _AS_THIS_HOST)]
        return outputs

    def _handle(self, now: float, input_: Input) -> list[Output]:
        started = self._refresh_due_s is not None
        assert started != isinstance(input_, Started), f"{input_} came out of its turn"
        before_s = self._clock.now
        self._clock.advance(now)
        if started:
            self._notice_pause(now - before_s)
        self._membership.advance()
        if self._lease is not None and self._lease.has_run_out:  # this agent was frozen
            self._due_s = None
            self._settle()
        input_ = self._coordinator.directors.filter(input_)
        if isinstance(input_, HeartbeatReceived) and self._take_if_unchanged(input_):
            # it puts a deadline off at most, and an early `Wake` does no harm
            return self._outbox.take()
        self._due_s = None
        if self._is_batched and isinstance(input_, HeartbeatReceived | SnapshotReceived):
            self._add_to_batch(input_)
            return self._outbox.take()
        if self._batch and not isinstance(input_, Wake):
            self._settle()
        if self._is_of_a_flood(input_):
            self._take_change(input_)
            return self._outbox.take()
        self._take(now, input_)
        if not self._left:
            self._settle(is_tick=isinstance(input_, LocalTick))
        return self._outbox.take()

    def _settle(self, *, is_tick: bool = False) -> None:
        self._batch.clear()
        self._turn.finish(is_tick=is_tick)

    def _add_to_batch(self, fact: HeartbeatReceived | SnapshotReceived) -> None:
        if fact.address in self._batch:  # else its word before would be passed over
            self._settle()
        if not self._batch:
            self._batch_s = self._clock.now
        self._batch.add(fact.address)
        self._hear_peer(fact)

    def _is_of_a_flood(self, input_: Input) -> TypeGuard[_Flood]:
        """Tell whether an input is one of many, from each of which hardly anything follows."""
        if isinstance(input_, StreamRecordReceived):
            return isinstance(input_.record, ProcessChanged)
        if isinstance(input_, CallResultReceived) and not input_.answer.fault:
            # The response to a run command decides nothing. Of other calls, one of the last does.
            calls = self._coordinator.calls
            return calls.is_run_command(input_.answer.call_id) or calls.load > MANY_CALLS
        return isinstance(input_, ProcessChanged)

    def _take_change(self, change: _Flood) -> None:
        if isinstance(change, ProcessChanged):
            self._tap.hear(change)
        else:
            self._hear_peer(change)
        # The events go out first; `deadline` then schedules the reconciliation.
        self._orchestrator.respond()
        if not self._is_batched and self._orchestrator.has_work:
            self._settle()

    def _take_if_unchanged(self, received: HeartbeatReceived) -> bool:
        peer = self._addresses.peer(received.address)
        if peer is None:
            return False
        return self._membership.take_if_unchanged(peer, received)

    def _take(self, now: float, input_: Input) -> None:
        match input_:
            case Started():
                self._start(now, input_)
            case Wake():
                self._refresh(now)
            case AgentLeaving(with_supervisord=ends):
                self._agent_leaves(now, ends or self._tap.leaving == "shutdown")
            case SetFence() | SetAbsence() | ExtraArgsChanged() | RecoverQuorum():
                self._order(input_)
            case DirectCommand() | MasterRequest() | RemoteQuery():
                self._orchestrator.take(input_)
            case LocalTick():
                self._tick(input_)
            case _ if isinstance(input_, _FromOutside):
                self._hear_outside(input_)
            case _ if isinstance(input_, BusFact):
                self._hear_peer(input_)
            case _:
                self._hear(input_)

    def deadline(self) -> float | None:
        """Return when `Wake` is next wanted, on the clock of `now`; None for never."""
        if self._left:
            return None
        if self._batch:
            return self._batch_s
        if self._due_s is not None:
            return self._due_s
        due = (
            self._refresh_due_s,
            self._membership.due_s,
            self._coordinator.heartbeats.due_s,
            self._coordinator.calls.due_s,
            self._lease.due_s if self._lease is not None else None,
            self._coordinator.store.due_s,
            self._sequencer.due_s,
            self._orchestrator.due_s,
        )
        self._due_s = min((at_s for at_s in due if at_s is not None), default=None)
        return self._due_s

    @property
    def table(self) -> Table:
        """This agent's copy of the assignment table."""
        return self._coordinator.table

    @property
    def is_partial(self) -> bool:
        """Whether the statuses lack the reports of hosts that may be running programs."""
        return self._member is not None or self._coordinator.is_starting

    @property
    def rules(self) -> RuleBook:
        """The active rules."""
        return self._processes.rules

    @property
    def own_name(self) -> OwnName:
        """For the bus, which asks whose messages it may deliver."""
        return self._coordinator.own_name

    @property
    def is_removed(self) -> bool:
        """Whether this host was removed from the cluster."""
        return self._coordinator.roster.has_left

    @property
    def backups(self) -> Backups:
        """Makes backups and previews restores. A restore itself is a `MasterRequest`."""
        return self._orchestrator.backups

    @property
    def may_exit(self) -> bool:
        """Whether the voters need this host no longer, if it is shutting down."""
        return self._coordinator.store.may_exit

    def peer_list(self, address: str, had: HostSets | None = None) -> PeerSnapshot | None:
        """Return what a peer that fetches is answered, None when that is nothing yet.

        Args:
            address: ours, or a peer's that we hear.
            had: the lost and silent hosts that the asker has; it gets one page of the others. None
                gives all at once.
        """
        return self._report.peer_list(address, had)

    def view(self) -> ClusterView:
        """Return all that is known now. The cost grows with the number of processes."""
        return self._report.view()

    def statuses(self) -> Statuses:
        """Return the part of `view()` that needs no diagnosis, at a fraction of the cost."""
        return self._report.statuses()

    def lease(self) -> LeaseState | None:
        """Return `view().lease`, without the cost of the whole view."""
        return self._report.lease()

    def addresses(self) -> tuple[AddressStatus, ...]:
        """Return `view().addresses`, without the cost of a view."""
        return self._report.addresses()

    def directors(self) -> tuple[ReachableDirector, ...]:
        """Return the directors whose beats come here in time."""
        return self._report.directors()

    @property
    def director_names(self) -> tuple[str, ...]:
        """All directors, whether they are reachable or not; empty if every host may lead."""
        return self._coordinator.directors.names

    def infos(self, named: str) -> tuple[ProcessOnAddress, ...]:
        """Return the part of `view().infos` that is about one process, without that cost."""
        return self._report.infos(named)

    def standing(self, name: str) -> Standing:
        """Return whether this director may serve the requests of a host."""
        return self._coordinator.standing(name)

    def preview_removal(self, names: Sequence[str]) -> list[RemovalPreview]:
        """Return what removing each of these hosts of the cluster would mean."""
        return self._orchestrator.removals.preview(names)

    def why(self, named: str) -> Why | None:
        """Return all that is known of a process, by its namespec; None when nobody knows it."""
        return self._orchestrator.views.why(named)

    def snapshot(self, request: Request | None = None) -> tuple[Cluster, list[Application]]:
        """Return the master's input of `reconcile()`, as it would be after a request if given.

        Raises:
            RequestRejectedError: the master would reject the request.
        """
        records = self._orchestrator.translate(request) if request is not None else []
        return self._orchestrator.snapshot(records)

    # --- the agent and its time ------------------------------------------------------------

    def _start(self, now: float, started: Started) -> None:
        assert not self._left, "the agent started again after it left"
        self._outbox.emit(Publish(self._system_state.status))
        self._coordinator.enrolment.load(started.roster)
        self._coordinator.director_changes.load(started.directors)
        self._coordinator.load_table(started.table if self._member is None else None)
        self._coordinator.last_reports.load(started.reports)
        self._tell_addresses(now)
        if self._coordinator.topology is Topology.HUB:
            self._membership.link(NatsLink(is_up=False))
        self._membership.start(started.fences)
        self._rules.load(started.rules)
        self._orchestrator.desired.load(started.desired)
        told = started.told
        if self._member is not None:
            self._member.load_table(started.table)
            told = {self._local.name: told.get(self._local.name, ())}  # a director has the others
        self._sequencer.load(told)
        self._coordinator.absences.load(started.absences)

    def _order(self, order: SetFence | SetAbsence | ExtraArgsChanged | RecoverQuorum) -> None:
        if isinstance(order, ExtraArgsChanged):
            self._orchestrator.desired.limit_arguments(order.extra_args)
        elif isinstance(order, RecoverQuorum):
            self._coordinator.recover()
        elif isinstance(order, SetAbsence):
            self._coordinator.absences.write(order.address, True, self._clock.wall_ns)
        else:
            self._membership.order(self._addresses[order.address], order.fenced)

    def _notice_pause(self, passed_s: float) -> None:
        """A freeze of ours is nobody's death (semantics, section 3)."""
        if passed_s <= PAUSE_TICKS * self._limits.tick_period_s or self._addresses.is_alone:
            return
        pause_s = passed_s - self._limits.tick_period_s
        self._outbox.note(
            "the agent was unresponsive for a while (suspended, or starved of CPU)",
            ("pause_s", round(pause_s, 1)),
            level="warn",
        )
        self._membership.postpone(pause_s)

    def _tell_addresses(self, now: float) -> None:
        self._refresh_due_s = now + ADDRESS_REFRESH_S
        for address in self._addresses:
            self._publisher.address(address)

    def _refresh(self, now: float) -> None:
        if self._refresh_due_s is not None and now >= self._refresh_due_s:
            self._tell_addresses(now)

    def _agent_leaves(self, now: float, ends: bool) -> None:
        self._left = True
        self._refresh_due_s = None
        if self._tap.leaving == "shutdown" and not self._addresses.is_alone:
            self._coordinator.absences.write(self._local.name, True, self._clock.wall_ns)
        heartbeat = self._report.heartbeat(self._coordinator.heartbeats.next_number)
        if self._lease is not None:
            self._lease.resign()
            heartbeat = replace(heartbeat, leads=False)
        self._coordinator.heartbeats.leave_notice(
            now, heartbeat, "supervisord" if ends else "agent", 0 if ends else AGENT_GRACE_S
        )
        self._coordinator.last_reports.save_all()
        if not self._system_state.move(StateTrigger.AGENT_LEFT) and self._tap.leaving is None:
            reason = (
                "the agent is exiting while supervisord keeps running; the Supvisors state is "
                "unchanged"
            )
            self._outbox.note(reason, ("state", self._system_state.state.name))

    # --- what the local supervisord says ---------------------------------------------------

    def _tick(self, tick: LocalTick) -> None:
        self._clock.set_date(tick.local_ms)
        self._coordinator.absences.be_there(self._clock.wall_ns)
        self._coordinator.own_name.tick(tick.machine)
        self._tap.heartbeat(tick)
        (self._member or self._streams).tick()

    def _hear(self, said: ProcessListLoaded | TapRecord | SupervisordDied | LocalResult) -> None:
        if isinstance(said, LocalResult):
            answer = CallResult(
                said.call_id, said.fault, said.text, said.result, unheard=said.unheard
            )
            self._coordinator.calls.done(answer)
            return
        self._tap.hear(said)
        if self._member is not None and isinstance(
            said, GroupAdded | GroupsReset | ProcessListLoaded
        ):
            self._member.invalidate()
        match said:
            case GroupsReset():
                self._system_state.move(StateTrigger.RELOADED)
            case SupervisordDied() if self._tap.leaving is not None:
                self._orchestrator.stop_orphans()
            case SupervisordLeaving(mode=mode) if self._addresses.is_alone:
                self._system_state.move(LEAVING[mode])

    # --- what peers say --------------------------------------------------------------------

    def _hear_outside(self, told: _FromOutside) -> None:
        store = self._coordinator.store
        if isinstance(told, ProbeReport):
            self._coordinator.witnesses.hear(told)
        elif isinstance(told, HolderResponded):
            self._coordinator.holders.take_probe_response(told.address)
        elif isinstance(told, NatsLink):
            self._membership.link(told)
        elif isinstance(told, TableSaved):
            (self._member or store).finish_write(is_saved=told.is_saved)
        elif not isinstance(told, LeaseResult):
            assert isinstance(store, StreamStore), "only NATS mode has a stream"
            store.take(told)
        elif self._lease is not None:
            self._lease.hear(told)

    def _hear_stranger(self, fact: BusFact) -> None:
        if isinstance(fact, PastReceived) and fact.address == self._local.name:  # from the stream
            self._sequencer.answered(self._local, fact.past)
            return
        if self._member is not None:
            self._hear_stranger_as_member(fact)
            return
        self._coordinator.enrolment.notify_if_removed(fact.address)
        is_applicant = (
            isinstance(fact, HeartbeatReceived)
            and self._lease is not None
            and self._coordinator.enrolment.note_applicant(fact.address, fact.heartbeat)
        )
        if not is_applicant:
            self._membership.drop(fact.address, "the sender is not in address_list")

    def _hear_stranger_as_member(self, fact: BusFact) -> None:
        if isinstance(fact, HeartbeatReceived) and self._coordinator.topology is Topology.HUB:
            self._coordinator.director_changes.hear_unknown(fact.heartbeat.directors)
        # A host sends as a director until it learns of its demotion.
        if all(address.name != fact.address for address in self._addresses.slots):
            self._membership.drop(fact.address, "the sender is not in address_list")

    def _take_message(
        self, peer: Address, received: TableMessageReceived | NameMessageReceived
    ) -> None:
        if isinstance(received, NameMessageReceived):
            self._coordinator.own_name.receive(peer, received.message)
            return
        if not self._coordinator.directors.may_send(received) or peer.state in SHUT_OUT:
            return
        if self._coordinator.holders.is_in_doubt(peer):
            return  # it may come from a clone, whose disk has the ID of the real voter
        if isinstance(received.message, LargeCall):
            self._take_call(peer, received.message.call)
        else:
            self._coordinator.store.receive(peer, received.message)

    def _take_call(self, peer: Address, call: Call) -> None:
        if self._coordinator.calls.accept(peer, call, self._coordinator.leadership.obeys):
            self._orchestrator.serve(call)

    def _hear_peer(self, fact: BusFact) -> None:
        peer = self._addresses.peer(fact.address)
        if peer is None:
            self._hear_stranger(fact)
            return
        self._coordinator.changed |= peer.bit
        if self._coordinator.take_removal_notice(peer, fact) and self._member is not None:
            self._member.invalidate()  # a response will show that it has been added again
        self._take_fact(peer, fact)

    def _take_fact(self, peer: Address, fact: BusFact) -> None:
        match fact:
            case RemovalReported():
                pass
            case HeartbeatReceived() if self._member is not None:
                self._membership.heartbeat(peer, fact)
                self._member.greet(peer)
            case HeartbeatReceived():
                self._membership.heartbeat(peer, fact)
                self._streams.fetch(peer)
            case SnapshotReceived() if self._member is not None:
                self._member.take(fact)
            case TableMessageReceived() | NameMessageReceived():
                self._take_message(peer, fact)
            case LinkCut():
                self._membership.step(peer, AddressTrigger.LINK_CUT)
            case CallReceived():
                self._take_call(peer, fact.call)
            case CallResultReceived():
                self._coordinator.calls.answered(peer, fact.answer)
            case _:
                self._streams.hear(peer, fact, self._coordinator.leadership.leads)

    def _host_lost(self, address: Address, _lost: HostLost, _processes: list[Process]) -> None:
        self._coordinator.changed |= address.bit
