"""The entry point of the core, which dispatches each input to the components that handle it.

Every decision produces a log entry with its reason. The adapters must deliver inputs in the order
described in `Core.handle`; otherwise an assertion fails.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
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
from supvisors.core.iteration import Iteration
from supvisors.core.operators.backups import Backups
from supvisors.core.operators.command import DesiredCommand
from supvisors.core.operators.removal import RemovalPreview
from supvisors.core.orchestration.orchestrator import Orchestrator, Policy
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.inputs import (
    AgentLeaving,
    BusInput,
    CallReceived,
    CallResultReceived,
    DirectCommand,
    ExtraArgsChanged,
    GroupAdded,
    GroupsReset,
    HeartbeatReceived,
    HistoryReceived,
    HolderResponded,
    Input,
    LeaseResult,
    LinkCut,
    LocalResult,
    LocalTick,
    MasterRequest,
    NameMessageReceived,
    NatsLink,
    OtherVersionReceived,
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
from supvisors.core.protocol.messages import (
    Call,
    CallResult,
    Digests,
    HostLost,
    HostSets,
    LargeCall,
)
from supvisors.core.protocol.outputs import (
    FetchHistory,
    FetchStream,
    Output,
    Publish,
    SendCall,
    SendCallResult,
    SendHeartbeat,
    SendTableMessage,
)
from supvisors.core.protocol.records import ClusterRecord, DesiredState
from supvisors.core.publication import StatusPublisher
from supvisors.core.reconciler.model import Application, Cluster
from supvisors.core.replication.streamed import StreamStore
from supvisors.core.replication.table import Table
from supvisors.core.report import SelfReport
from supvisors.core.rulebook import NO_RULES, RuleBook, RulesParser, RulesRestorer
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address, AddressTrigger
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import Process, ProcessOnAddress
from supvisors.core.state.process_table import ProcessTable
from supvisors.core.view import (
    ClusterView,
    LeaseState,
    ProcessExplanation,
    ReachableDirector,
    SlotStatus,
    Statuses,
)
from supvisors.domain.model import AGENT_GROUP, AddressState, AddressStatus, ProcessState, Topology
from supvisors.domain.name_lists import listed
from supvisors.domain.runs import Run

#: Time between two publications of the unchanged status of an address.
ADDRESS_REFRESH_S: Final = 5.0
#: How long peers wait for an agent that exits while its supervisord keeps running.
AGENT_GRACE_S: Final = 15
#: If no input arrives for this many tick periods, the agent itself was paused, because the ticks
#: come from its own timer.
PAUSE_TICKS: Final = 2

_BulkInput = ProcessChanged | StreamRecordReceived | CallResultReceived
_ServiceInput = (
    ProbeReport | HolderResponded | NatsLink | LeaseResult | TableSaved | TableStreamResult
)
#: The outputs that are suppressed while another machine holds this host's name.
_AS_THIS_HOST: Final = (
    SendHeartbeat,
    SendCall,
    SendCallResult,
    SendTableMessage,
    FetchStream,
    FetchHistory,
)


@dataclass(frozen=True, slots=True)
class CoreOptions:
    """The options of `[supvisors]` that the core's decisions depend on.

    Attributes:
        quorum: how many voters an election or a commit needs, or None for the default.
        directors: the addresses that may become master and send commands to other hosts. If it is
            empty, every address may.
        is_batched: heartbeats and snapshots are applied without an iteration for each of them. One
            iteration runs at the next input of another kind, and `deadline` requests an immediate
            `Wake` to ensure that there is one.
        topology: in a star and in NATS mode, an address that is not a director is a member. A
            member's core is created with only its own name and those of the directors.
        endpoint: the host and `internal_port` of this address, which a member reports in NATS mode.
        changed_digests, digests_without_directors: see `Roster`.
        consoles: the members from which operators may control the cluster.
        labels: the tags of this host, by which rules can select it.
        core: the directors of a mesh that vote and may become master; empty for all directors.
        has_guard: the local supervisord has a permit guard.
        auto_fence_s: the value of the `self_fence` `auto`.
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
    labels: tuple[str, ...] = ()
    core: Sequence[str] = ()
    has_guard: bool = False
    auto_fence_s: int = 10


NO_DIGESTS: Final = Digests()
DEFAULT_CORE_OPTIONS: Final = CoreOptions()


class Core:
    """Makes all decisions of an agent: `handle` receives an input and returns outputs.

    Args:
        names: the address list.
        local: the name of this agent's address, which is one of `names`.
        rules: the local rules file, which applies unless the cluster has stored rules.
        why_not_hosts: returns why the active rules do not allow a number of hosts, or ''.
        incarnation: the ID of this run of the agent.
        digests: hashes of the options and rules that must be identical on all hosts.
        probe_secret: the secret with which the local supervisord answers liveness probes, or '' if
            it answers none.
    """

    def __init__(
        self,
        names: Sequence[str],
        local: str,
        options: CoreOptions = DEFAULT_CORE_OPTIONS,
        *,
        rules: RuleBook = NO_RULES,
        parse_rules: RulesParser = lambda _record: None,
        restore_rules: RulesRestorer = lambda _record, _previous: None,
        why_not_hosts: Callable[[int], str] = lambda _count: "",
        incarnation: str = "",
        digests: Digests = NO_DIGESTS,
        probe_secret: str = "",
    ) -> None:
        self._addresses = AddressTable(names, local)
        self._outbox = Outbox()
        self._clock = Clock()
        self._processes = ProcessTable(self._addresses, rules, self._clock)
        self._publisher = StatusPublisher(self._processes, self._outbox)
        shared = Shared(
            self._addresses,
            self._processes,
            self._publisher,
            self._outbox,
            self._clock,
            options.labels,
            options.auto_fence_s,
        )

        coordinator = Coordinator(
            shared,
            incarnation,
            options.limits,
            Mastership(
                options.quorum, options.directors, options.topology, options.consoles, options.core
            ),
            Roster(local, digests, options.changed_digests, options.digests_without_directors),
            self._host_lost,
        )
        self._coordinator = coordinator

        self._rules = ActiveRules(shared, coordinator, digests.rules, parse_rules)
        orchestrator = Orchestrator(
            shared,
            coordinator,
            options.policy,
            self._rules,
            probe_secret,
            why_not_hosts,
            restore_rules,
            has_guard=options.has_guard,
        )
        self._orchestrator = orchestrator

        self._sequencer = EventSequencer(
            shared,
            lambda: coordinator.membership.observers,
            has_stream=coordinator.lease is not None,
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
            shared, coordinator, self._tap, orchestrator, probe_secret, options.endpoint
        )
        is_member = coordinator.directors.is_member
        self._member = (
            MemberState(shared, coordinator, orchestrator.desired, self._rules)
            if is_member
            else None
        )

        self._iteration = Iteration(
            shared, coordinator, self._sequencer, orchestrator, self._tap, self._report
        )

        self._membership = coordinator.membership
        self._system_state = coordinator.system_state
        self._local = self._addresses.local
        self._lease = coordinator.lease
        self._limits = options.limits
        self._is_batched = options.is_batched

        #: The peers whose inputs were applied since the last iteration, and when the first arrived.
        self._batch: set[str] = set()
        self._batch_s = 0.0
        self._refresh_due_s: float | None = None
        self._due_s: float | None = None
        self._left = False

    # --- entry points ----------------------------------------------------------------------

    def handle(self, now: float, input_: Input) -> list[Output]:
        """Apply an input, and return the outputs that the adapters must execute in order.

        Args:
            now: monotonic time in seconds, from a clock that also runs while the machine is
                suspended.

        Raises:
            AssertionError: the inputs are out of order. `Started` must come first and
                `AgentLeaving` last. A process snapshot must precede its records, which must have no
                gaps.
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
            self._detect_pause(now - before_s)
        self._membership.advance()

        if self._lease is not None and self._lease.has_expired:  # this agent was frozen
            self._due_s = None
            self._finish_iteration()

        input_ = self._coordinator.directors.filter(input_)
        if isinstance(input_, HeartbeatReceived) and self._handle_if_unchanged(input_):
            # This can only postpone the deadline, and an early `Wake` is harmless.
            return self._outbox.drain()

        self._due_s = None
        if self._is_batched and isinstance(input_, HeartbeatReceived | SnapshotReceived):
            self._add_to_batch(input_)
            return self._outbox.drain()
        if self._batch and not isinstance(input_, Wake):
            self._finish_iteration()

        if self._is_bulk_input(input_):
            self._handle_bulk_input(input_)
            return self._outbox.drain()

        self._dispatch(now, input_)
        if not self._left:
            self._finish_iteration(is_tick=isinstance(input_, LocalTick))
        return self._outbox.drain()

    def _finish_iteration(self, *, is_tick: bool = False) -> None:
        self._batch.clear()
        self._iteration.finish(is_tick=is_tick)

    def _add_to_batch(self, input_: HeartbeatReceived | SnapshotReceived) -> None:
        # Otherwise the peer's previous input would be overwritten before it was evaluated.
        if input_.address in self._batch:
            self._finish_iteration()
        if not self._batch:
            self._batch_s = self._clock.now
        self._batch.add(input_.address)
        self._handle_bus_input(input_)

    def _is_bulk_input(self, input_: Input) -> TypeGuard[_BulkInput]:
        """Return whether an input arrives in bursts, so that decisions can wait for the last."""
        if isinstance(input_, StreamRecordReceived):
            # `stop --all` writes a record for each application, and the sender's next heartbeat
            # waits behind them. A record without a name is the drain of a host, which comes alone.
            if isinstance(input_.record, DesiredState):
                return bool(input_.record.name)
            return isinstance(input_.record, ProcessChanged)
        if isinstance(input_, CallResultReceived) and not input_.answer.fault:
            # The result of a run command triggers no decision. For other calls it is enough to
            # decide when few of them are still pending.
            calls = self._coordinator.calls
            return calls.is_run_command(input_.answer.call_id) or calls.load > MANY_CALLS
        return isinstance(input_, ProcessChanged)

    def _handle_bulk_input(self, change: _BulkInput) -> None:
        if isinstance(change, ProcessChanged):
            self._tap.handle(change)
        else:
            self._handle_bus_input(change)
        # The events go out first; `deadline` then schedules the reconciliation.
        self._orchestrator.respond()
        if not self._is_batched and self._orchestrator.has_work:
            self._finish_iteration()

    def _handle_if_unchanged(self, received: HeartbeatReceived) -> bool:
        peer = self._addresses.peer(received.address)
        if peer is None or received.heartbeat.ended or received.heartbeat.crashed_pids:
            return False
        return self._membership.handle_if_unchanged(peer, received)

    def _dispatch(self, now: float, input_: Input) -> None:
        match input_:
            case Started():
                self._start(now, input_)
            case Wake():
                self._refresh(now)
            case AgentLeaving(with_supervisord=with_supervisord):
                self._leave(now, with_supervisord or self._has_shut_down())
            case SetFence() | SetAbsence() | ExtraArgsChanged() | RecoverQuorum():
                self._handle_operator_input(input_)
            case DirectCommand() | MasterRequest() | RemoteQuery():
                self._orchestrator.handle_request(input_)
            case LocalTick():
                self._tick(input_)
            case _ if isinstance(input_, _ServiceInput):
                self._handle_service_input(input_)
            case _ if isinstance(input_, BusInput):
                self._handle_bus_input(input_)
            case _:
                self._handle_local_input(input_)

    def deadline(self) -> float | None:
        """Return the monotonic time at which the core next needs a `Wake` input, or None."""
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
        """This agent's copy of the master's records of where each program was started."""
        return self._coordinator.table

    @property
    def is_partial(self) -> bool:
        """Whether the cluster view is incomplete, because some hosts have not reported.

        Only hosts that may be running programs count.
        """
        return self._member is not None or self._coordinator.is_starting or not self.is_confirmed

    @property
    def is_confirmed(self) -> bool:
        """Whether clients may receive the statuses of processes and applications.

        Before that, a program on a host that has not reported yet appears as STOPPED.
        """
        return self._iteration.is_confirmed

    @property
    def rules(self) -> RuleBook:
        """The active rules."""
        return self._processes.rules

    @property
    def own_name(self) -> OwnName:
        """The component that tracks whether this machine, or a clone, owns the host name.

        The transport between agents reads it to decide whose messages to deliver.
        """
        return self._coordinator.own_name

    def ips(self) -> dict[str, str]:
        """Return the IP address that each host has last reported."""
        return self._coordinator.ips()

    @property
    def cluster_id(self) -> str:
        """The ID of the cluster for event clients, or '' if this host's table does not have it."""
        record = self._coordinator.table.stored.get(ClusterRecord().key)
        return f"{record.created_ns:x}" if isinstance(record, ClusterRecord) else ""

    @property
    def is_removed(self) -> bool:
        """Whether this host was removed from the cluster."""
        return self._coordinator.roster.has_left

    @property
    def backups(self) -> Backups:
        """The component that makes backups and previews restores.

        A real restore is requested with the input `MasterRequest`.
        """
        return self._orchestrator.backups

    @property
    def is_shutting_down(self) -> bool:
        """Whether the local supervisord is stopping its programs in order to exit."""
        return self._tap.leaving == "shutdown"

    @property
    def may_exit(self) -> bool:
        """Whether this host can finish shutting down, because the quorum no longer needs it."""
        return self._coordinator.may_exit

    @property
    def is_handing_over(self) -> bool:
        """Whether this host is shutting down, and the other of its pair cannot yet go on alone."""
        return self._coordinator.quorum.is_pair and not self.may_exit

    def peer_list(self, address: str, had: HostSets | None = None) -> PeerSnapshot | None:
        """Return the snapshot of a host's processes for a peer, or None if it is not ready.

        Args:
            address: the local address, or that of a reachable peer.
            had: the lost and silent hosts that the requester already has. The snapshot contains one
                page of the remaining ones, or all of them if this is None.
        """
        return self._report.peer_list(address, had)

    def view(self) -> ClusterView:
        """Return the whole cluster state. The cost grows with the number of processes."""
        return self._report.view()

    def brief_view(self) -> ClusterView:
        """Return the view for the cluster summary, which is cheap while most processes are healthy.

        It may lack `processes`, and the `infos` and start intents of regular processes.
        """
        return self._report.view(is_brief=True)

    def application_view(self, name: str) -> ClusterView:
        """Return the view for a command about one application, which is cheap in a large cluster.

        It has no warnings, and only this application's `infos`, `intents` and `plans`.
        """
        return self._report.application_view(name)

    @property
    def revision(self) -> int:
        """A number that changes with the reconciler's outcomes, even if no event is published."""
        return self._orchestrator.views.revision

    def statuses(self) -> Statuses:
        """Return the master's name and the last published statuses. Cheaper than `view()`."""
        return self._report.statuses()

    def lease(self) -> LeaseState | None:
        """Return the master lease in NATS as this host last saw it, or None if it has seen none."""
        return self._report.lease()

    def addresses(self) -> tuple[AddressStatus, ...]:
        """Return the published status of each host, without building the whole cluster view."""
        return self._report.addresses()

    def directors(self) -> tuple[ReachableDirector, ...]:
        """Return the directors whose heartbeats arrive on time."""
        return self._report.directors()

    @property
    def director_names(self) -> tuple[str, ...]:
        """The directors, reachable or not; empty if every host is one."""
        return self._coordinator.directors.names

    def infos(self, named: str) -> tuple[ProcessOnAddress, ...]:
        """Return each host's report on one process, without building the whole cluster view."""
        return self._report.infos(named)

    def standing(self, name: str) -> Standing:
        """Return a host's membership status: admitted, unconfirmed, fenced or removed.

        This agent serves another host's requests only if that host is admitted.
        """
        return self._coordinator.standing(name)

    def preview_removal(self, names: Sequence[str]) -> list[RemovalPreview]:
        """Return for each host whether it can be removed, and which programs that affects."""
        return self._orchestrator.removals.preview(names)

    def why(self, named: str) -> ProcessExplanation | None:
        """Return the explanation of a process's state, or None if no host has that namespec."""
        return self._orchestrator.views.why(named)

    def why_application(self, name: str) -> dict[str, SlotStatus | None]:
        """Return the status of each process of an application; empty for an unknown name."""
        return self._orchestrator.views.why_application(name)

    def may_run_unreported(self, namespec: str) -> bool:
        """Return whether a pause lets a self-fenced program run on a host that is unreachable."""
        return self._orchestrator.views.may_run_unreported(namespec)

    def local_run(self, namespec: str) -> Run | None:
        """Return the last run of a program on this host, or None if it has had none."""
        return self._tap.run(namespec)

    def has_unmet_requires(self, namespec: str) -> bool:
        """Return whether a local program's `requires` is unmet, so that no liveness failure counts.

        A member has the master's last response, and only for the programs that may have a liveness
        check or a memory limit.
        """
        if self._member is not None:
            return namespec in self._member.unmet_requires
        return self._orchestrator.control_loop.requirements.is_unmet(
            namespec, self._addresses.local.name
        )

    def snapshot(self, command: DesiredCommand | None = None) -> tuple[Cluster, list[Application]]:
        """Return the cluster and the applications that the master would pass to `reconcile()`.

        If `command` is given, the result includes the changes that it would make.

        Raises:
            RequestRejectedError: the master would reject the command.
        """
        return self._orchestrator.snapshot(command)

    # --- startup, shutdown and timers ------------------------------------------------------

    def _start(self, now: float, started: Started) -> None:
        assert not self._left, "the agent started again after it left"
        self._outbox.emit(Publish(self._system_state.status))

        self._coordinator.enrolment.load(started.roster)
        self._coordinator.roster.missing = started.missing_hosts
        self._coordinator.director_changes.load(started.directors)
        self._coordinator.load_table(started.table if self._member is None else None)
        self._coordinator.last_reports.load(started.reports)

        self._publish_addresses(now)
        if self._coordinator.topology is Topology.NATS:
            self._membership.link(NatsLink(is_up=False))
        self._membership.start(started.fences)

        self._rules.load(started.rules)
        self._orchestrator.desired.load(started.desired)

        incarnations = started.journal_incarnations
        if self._member is not None:
            self._member.load_table(started.table)
            # A member receives the events of other hosts from a director.
            incarnations = {self._local.name: incarnations.get(self._local.name, ())}
        self._sequencer.load(incarnations)
        self._coordinator.absences.load(started.absences)

    def _handle_operator_input(
        self, command: SetFence | SetAbsence | ExtraArgsChanged | RecoverQuorum
    ) -> None:
        if isinstance(command, ExtraArgsChanged):
            self._orchestrator.desired.limit_arguments(command.extra_args)
        elif isinstance(command, RecoverQuorum):
            self._recover()
        elif isinstance(command, SetAbsence):
            self._coordinator.absences.write(command.address, True, self._clock.wall_ns)
        else:
            self._membership.set_fenced(self._addresses[command.address], command.fenced)

    def _recover(self) -> None:
        missing = [e.name for e in self._addresses.peers if e.state is not AddressState.RUNNING]
        why = f"to continue without {listed(missing)}" if missing else ""
        self._outbox.note("recovery requested", ("why", why), code="recovery_requested")
        self._orchestrator.pair_jobs.write_off_partner()
        self._coordinator.recover()

    def _detect_pause(self, passed_s: float) -> None:
        """Postpone the peers' timeouts after this agent was paused, so that none is declared lost.

        See docs/internals/semantics.md, section 3.
        """
        if passed_s <= PAUSE_TICKS * self._limits.tick_period_s or self._addresses.is_alone:
            return
        pause_s = passed_s - self._limits.tick_period_s
        self._outbox.note(
            "the agent was unresponsive for a while (suspended, or starved of CPU)",
            ("pause_s", round(pause_s, 1)),
            level="warn",
            code="agent_paused",
        )
        self._membership.postpone(pause_s)

    def _publish_addresses(self, now: float) -> None:
        self._refresh_due_s = now + ADDRESS_REFRESH_S
        for address in self._addresses:
            self._publisher.address(address)

    def _refresh(self, now: float) -> None:
        if self._refresh_due_s is not None and now >= self._refresh_due_s:
            self._publish_addresses(now)

    def _has_shut_down(self) -> bool:
        """Return whether supervisord is shutting down, and has stopped its programs.

        An agent that exits before its turn, for example to change its role, must not announce the
        end of programs that are still stopping. Once it is the agent's turn, only unmanaged
        programs such as event listeners may be left.
        """
        local = self._local
        alive = [each for each in self._processes.known_to(local) if each.is_alive_at(local)]
        own = (each.infos[local].state for each in alive if each.group == AGENT_GROUP)
        is_last = ProcessState.STOPPING in own and not any(each.managed for each in alive)
        return self._tap.leaving == "shutdown" and (is_last or not alive)

    def _leave(self, now: float, with_supervisord: bool) -> None:
        self._left = True
        self._refresh_due_s = None
        if self._tap.leaving == "shutdown" and not self._addresses.is_alone:
            self._coordinator.absences.write(self._local.name, True, self._clock.wall_ns)

        heartbeat = self._report.heartbeat(self._coordinator.heartbeats.next_number)
        if self._lease is not None:
            self._lease.resign()
            heartbeat = replace(heartbeat, leads=False)
        self._coordinator.heartbeats.leave_notice(
            now,
            heartbeat,
            "supervisord" if with_supervisord else "agent",
            0 if with_supervisord else AGENT_GRACE_S,
        )

        self._coordinator.last_reports.save_all()
        if not self._system_state.move(StateTrigger.AGENT_LEFT) and self._tap.leaving is None:
            reason = (
                "the agent is exiting while supervisord keeps running; the Supvisors state is "
                "unchanged"
            )
            self._outbox.note(reason, ("state", self._system_state.state.name))

    # --- inputs from the local supervisord -------------------------------------------------

    def _tick(self, tick: LocalTick) -> None:
        self._clock.set_wall_time(tick.local_ms)
        self._coordinator.absences.mark_self_present(self._clock.wall_ns)
        self._coordinator.own_name.tick(tick.machine)
        self._tap.heartbeat(tick)
        self._streams.apply_ended((*self._tap.ended, *self._coordinator.probes.ended_runs()))
        self._streams.apply_crashes(self._addresses.local, tick.crashed_pids)
        (self._member or self._streams).tick()
        self._orchestrator.acknowledgements.tick(tick.silent_guards)

    def _handle_local_input(
        self, input_: ProcessListLoaded | TapRecord | SupervisordDied | LocalResult
    ) -> None:
        if isinstance(input_, LocalResult):
            result = CallResult(
                input_.call_id,
                input_.fault,
                input_.text,
                input_.result,
                is_outcome_unknown=input_.is_outcome_unknown,
            )
            self._coordinator.calls.done(result)
            return

        self._tap.handle(input_)
        if self._member is not None and isinstance(
            input_, GroupAdded | GroupsReset | ProcessListLoaded
        ):
            self._member.invalidate()

        match input_:
            case GroupsReset():
                self._system_state.move(StateTrigger.RELOADED)
            case SupervisordDied() if self._tap.leaving is not None:
                self._orchestrator.stop_orphans()
            case SupervisordLeaving(mode=mode) if self._addresses.is_alone:
                self._system_state.move(LEAVING[mode])

    # --- inputs from peers and services ----------------------------------------------------

    def _handle_service_input(self, input_: _ServiceInput) -> None:
        store = self._coordinator.store
        if isinstance(input_, ProbeReport):
            self._coordinator.probes.handle_report(input_)
        elif isinstance(input_, HolderResponded):
            self._coordinator.holders.handle_probe_response(input_.address)
        elif isinstance(input_, NatsLink):
            self._membership.link(input_)
        elif isinstance(input_, TableSaved):
            (self._member or store).finish_write(is_saved=input_.is_saved)
        elif not isinstance(input_, LeaseResult):
            assert isinstance(store, StreamStore), "only NATS mode has a stream"
            store.handle_result(input_)
        elif self._lease is not None:
            self._lease.handle_result(input_)

    def _handle_unknown_sender(self, input_: BusInput) -> None:
        # a response from the NATS event stream
        if isinstance(input_, HistoryReceived) and input_.address == self._local.name:
            self._sequencer.handle_history(self._local, input_.past)
            return
        if self._member is not None:
            self._handle_unknown_sender_as_member(input_)
            return
        self._coordinator.enrolment.notify_if_removed(input_.address)
        is_applicant = (
            isinstance(input_, HeartbeatReceived)
            and self._lease is not None
            and self._coordinator.enrolment.note_applicant(input_.address, input_.heartbeat)
        )
        if not is_applicant:
            self._membership.drop(input_.address, "the sender is not in address_list")

    def _handle_unknown_sender_as_member(self, input_: BusInput) -> None:
        if isinstance(input_, HeartbeatReceived) and self._coordinator.topology is Topology.NATS:
            self._coordinator.director_changes.adopt_from_unknown_host(input_.heartbeat.directors)
        # A host sends as a director until it learns of its demotion.
        if all(address.name != input_.address for address in self._addresses.slots):
            self._membership.drop(input_.address, "the sender is not in address_list")

    def _handle_message(
        self, peer: Address, received: TableMessageReceived | NameMessageReceived
    ) -> None:
        if isinstance(received, NameMessageReceived):
            self._coordinator.own_name.receive(peer, received.message)
            return
        if not self._coordinator.directors.may_send(received) or peer.state in ISOLATED_STATES:
            return
        if self._coordinator.holders.is_in_doubt(peer):
            return  # it may come from a clone, whose disk has the ID of the real voter
        if isinstance(received.message, LargeCall):
            self._handle_call(peer, received.message.call)
        else:
            self._coordinator.store.receive(peer, received.message)

    def _handle_call(self, peer: Address, call: Call) -> None:
        if self._coordinator.calls.accept(peer, call, self._coordinator.leadership.followed_vote):
            self._orchestrator.serve(call)
            if self._member is not None and call.action == "desired" and not call.desired:
                self._member.fetch_now()

    def _handle_bus_input(self, input_: BusInput) -> None:
        peer = self._addresses.peer(input_.address)
        if peer is None:
            self._handle_unknown_sender(input_)
            return
        self._coordinator.changed |= peer.as_set
        if self._coordinator.handle_removal_notice(peer, input_) and self._member is not None:
            self._member.invalidate()  # a response will show that it has been added again
        if isinstance(input_, OtherVersionReceived):
            self._coordinator.probes.note_other_version(peer)
        self._dispatch_peer_input(peer, input_)

    def _dispatch_peer_input(self, peer: Address, input_: BusInput) -> None:
        match input_:
            case RemovalReported() | OtherVersionReceived():
                pass
            case HeartbeatReceived() if self._member is not None:
                self._membership.heartbeat(peer, input_)
                self._member.mark_checked(peer)
            case HeartbeatReceived():
                self._membership.heartbeat(peer, input_)
                self._streams.fetch(peer)
                if peer.is_followed:
                    self._streams.apply_ended(input_.heartbeat.ended)
                    self._streams.apply_crashes(peer, input_.heartbeat.crashed_pids)
            case SnapshotReceived() if self._member is not None:
                self._member.handle_response(input_)
            case TableMessageReceived() | NameMessageReceived():
                self._handle_message(peer, input_)
            case LinkCut():
                self._membership.step(peer, AddressTrigger.LINK_CLOSED)
            case CallReceived():
                self._handle_call(peer, input_.call)
            case CallResultReceived():
                self._coordinator.calls.handle_result(peer, input_.answer)
            case _:
                self._streams.handle(peer, input_, self._coordinator.leadership.leads)

    def _host_lost(self, address: Address, _lost: HostLost, _processes: list[Process]) -> None:
        self._coordinator.changed |= address.as_set
