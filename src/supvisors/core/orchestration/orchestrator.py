"""Decides and executes starts and stops, by running `reconcile()` after every change.

Every agent except a member keeps the outcomes up to date, because it shows them. Only the master
writes them to the table and sends their commands.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from supvisors.core.cluster.acknowledgements import Acknowledgements
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.peer_rpc import ignore_result
from supvisors.core.cluster.system_state import ENDING, StateTrigger
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import SLOTS_PER_COMMAND, SLOTS_PER_ITERATION, ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.deployment.deployments import Deployments
from supvisors.core.deployment.standbys import Standbys
from supvisors.core.explain.deployments import log_milestones
from supvisors.core.explain.views import Views
from supvisors.core.operators.backups import Backups
from supvisors.core.operators.command import DesiredCommand
from supvisors.core.operators.commands.rules_apply import ApplyRules
from supvisors.core.operators.components import Components
from supvisors.core.operators.direct_commands import DirectCommands
from supvisors.core.operators.forwarding import RequestForwarder
from supvisors.core.operators.removal import HostRemovals
from supvisors.core.operators.start_checks import StartChecks
from supvisors.core.orchestration.changes import Changes
from supvisors.core.orchestration.cleanup import Cleanup
from supvisors.core.orchestration.desired_exchange import DesiredExchange
from supvisors.core.orchestration.handover import DeploymentHandover
from supvisors.core.orchestration.host_updates import HostUpdates
from supvisors.core.orchestration.instructions import HostInstructions
from supvisors.core.orchestration.mastership import Mastership
from supvisors.core.orchestration.pair_jobs import PairJobs
from supvisors.core.orchestration.revocations import Revocations
from supvisors.core.orchestration.scheduler import Scheduler
from supvisors.core.orchestration.sender import CommandSender
from supvisors.core.orchestration.system_stop import ending_after
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest, RemoteQuery
from supvisors.core.protocol.messages import Call
from supvisors.core.protocol.records import Key, slot_key
from supvisors.core.reconciler.model import Application, Cluster
from supvisors.core.rulebook import RulesRestorer
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import AddressSet
from supvisors.core.state.history import remember
from supvisors.core.state.process import Process
from supvisors.domain.model import SupvisorsState, application_of
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ConciliationStrategy, ExtraArgs, StartingStrategy
from supvisors.domain.runs import BY_SHUTDOWN


@dataclass(frozen=True, slots=True)
class Policy:
    """The options of `[supvisors]` by which processes are started and conflicts are resolved.

    Attributes:
        conciliation: None if the option is not set.
        extra_args: the hosts that may add arguments to programs whose rules do not specify this.
    """

    starting: StartingStrategy = StartingStrategy.CONFIG
    conciliation: ConciliationStrategy | None = None
    extra_args: ExtraArgs = ExtraArgs.ALL


class Orchestrator:
    """Owns and drives the components of the core that start and stop processes.

    Args:
        probe_secret: the secret with which the local supervisord answers liveness probes, or '' if
            it answers none.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        policy: Policy,
        rules: ActiveRules,
        probe_secret: str,
        why_not_hosts: Callable[[int], str],
        restore_rules: RulesRestorer,
        *,
        has_guard: bool = False,
    ) -> None:
        self._shared = shared
        self._coordinator = coordinator
        self._table = coordinator.table
        self._leadership = coordinator.leadership
        self._is_member = coordinator.directors.is_member
        self.rules = rules

        self.desired = DesiredStates(shared, self._table, policy.extra_args)
        self._exchange = DesiredExchange(shared, coordinator, self.desired, self._table)
        self._cleanup = Cleanup(shared, self._table, self.desired)

        self._hosts = Hosts(shared, coordinator, self.desired, probe_secret, has_guard=has_guard)
        self.acknowledgements = Acknowledgements(shared, coordinator, has_guard=has_guard)
        self.slots = Slots(
            shared,
            coordinator,
            self.desired,
            self._hosts.by_name,
            policy.starting,
            policy.conciliation,
        )
        self._instructions = HostInstructions(
            shared, coordinator, self.desired, rules, self.slots.is_allowed
        )

        self.control_loop = ControlLoop(shared, self._table, self._hosts, self.slots)
        self._revocations = Revocations(
            shared,
            coordinator,
            desired=self.desired,
            hosts=self._hosts,
            control_loop=self.control_loop,
            acknowledgements=self.acknowledgements,
        )
        self.removals = HostRemovals(shared, coordinator, self._hosts, self.control_loop)
        self._sender = CommandSender(shared, coordinator, self.desired)
        self._scheduler = Scheduler(
            shared, self._table, self.desired, self.slots, self.control_loop
        )
        self.pair_jobs = PairJobs(
            shared,
            coordinator,
            desired=self.desired,
            slots=self.slots,
            control_loop=self.control_loop,
            scheduler=self._scheduler,
        )

        self.views = Views(
            shared, self.desired, self.slots, self.control_loop, self._scheduler.statuses
        )

        self.standbys = Standbys(shared, self._table, self.desired, self.slots)
        self.deployments = Deployments(
            shared,
            coordinator,
            desired=self.desired,
            rules=rules,
            hosts=self._hosts,
            slots=self.slots,
            control_loop=self.control_loop,
            restore_rules=restore_rules,
            standbys=self.standbys,
        )

        self._handover = DeploymentHandover(coordinator, self.deployments)

        self.backups = Backups(
            shared,
            coordinator,
            desired=self.desired,
            rules=rules,
            slots=self.slots,
            control_loop=self.control_loop,
            restore_rules=restore_rules,
        )
        self.mastership = Mastership(shared, coordinator, self._hosts, self.control_loop)
        self._host_updates = HostUpdates(
            shared,
            coordinator,
            desired=self.desired,
            hosts=self._hosts,
            slots=self.slots,
            control_loop=self.control_loop,
            standbys=self.standbys,
            mastership=self.mastership,
            instructions=self._instructions,
            acknowledgements=self.acknowledgements,
            revocations=self._revocations,
        )
        self._changes = Changes(
            shared,
            coordinator,
            desired=self.desired,
            rules=rules,
            slots=self.slots,
            control_loop=self.control_loop,
            exchange=self._exchange,
            cleanup=self._cleanup,
            views=self.views,
            standbys=self.standbys,
            deployments=self.deployments,
            handover=self._handover,
            sender=self._sender,
            host_updates=self._host_updates,
        )

        self._components = Components(
            clock=shared.clock,
            addresses=shared.addresses,
            processes=shared.processes,
            coordinator=coordinator,
            leadership=self._leadership,
            table=self._table,
            desired=self.desired,
            rules=rules,
            slots=self.slots,
            control_loop=self.control_loop,
            checks=StartChecks(shared, self.desired, self.slots, self.control_loop),
            direct=DirectCommands(shared, coordinator.calls, self.desired),
            deployments=self.deployments,
            standbys=self.standbys,
            backups=self.backups,
            removals=self.removals,
            why_not_hosts=why_not_hosts,
            reconcile=self._reconcile,
            end_cluster=self.mastership.end_cluster,
            is_ending=lambda: self.mastership.ending is not None,
        )
        self._forwarder = RequestForwarder(self._components, shared.outbox)

    @property
    def has_work(self) -> bool:
        """Whether a state change has not been evaluated yet, so that `advance` must run."""
        is_outdated = not self.control_loop.is_up_to_date or self._revocations.has_work
        return is_outdated or self._table.has_changes

    @property
    def due_s(self) -> float | None:
        """The monotonic time at which `advance` must next be called, or None if never."""
        if self.has_work:
            return self._shared.clock.now
        dues_s = (self.control_loop.due_s, self._sender.due_s, self.deployments.due_s)
        return min((at_s for at_s in dues_s if at_s is not None), default=None)

    @property
    def permit_s(self) -> int:
        """The shortest `self_fence` timeout of the local programs, or 0 if none has one.

        A program with this timeout is stopped when its host loses contact with the master.
        """
        return self._instructions.permit_s

    # --- operators and peers ---------------------------------------------------------------

    def handle_request(self, request: DirectCommand | MasterRequest | RemoteQuery) -> None:
        """Handle an operator's request that was issued on this host."""
        match request:
            case DirectCommand():
                self._forwarder.start_here(request)
            case MasterRequest():
                self._reconcile()
                self._forwarder.forward(request)
            case RemoteQuery():
                self._forwarder.query(request)

    def serve(self, call: Call) -> None:
        """Pass a peer's validated call to the component that handles its action."""
        parts = self._exchange, self._host_updates.permits, self.acknowledgements
        if not any(part.handle_call(call) for part in parts):
            self._forwarder.serve(call)

    def respond(self) -> None:
        """Collect state changes, update the plugin, and answer the requests that have finished.

        Called after every input.
        """
        self._changes.collect()
        self._instructions.advance()
        self._forwarder.respond()

    def snapshot(self, command: DesiredCommand | None) -> tuple[Cluster, list[Application]]:
        """Return the input of `reconcile()` for all applications, after a command if there is one.

        Raises:
            RequestRejectedError: the command cannot be carried out.
        """
        extra = command.plan(self._components, self.desired.new_timestamp()) if command else []
        hosts = dict(self.slots.hosts)
        keys: dict[str, dict[Key, None]] = {
            name: {outcome.slot.key: None for outcome in self.control_loop.of_application(name)}
            for name in self.control_loop.applications
        }

        for record in extra:
            key = slot_key(record.name, record.address)
            if not record.name:
                drain = record.stop if record.is_stopped else None
                hosts[record.address] = replace(hosts[record.address], drain=drain)
            elif record.address and self.slots.exists(key, extra):
                keys.setdefault(application_of(record.name), {})[key] = None

        timestamp = max([self.desired.timestamp, *(record.timestamp for record in extra)])
        cluster = replace(self.slots.cluster(may_act=True), hosts=hosts, timestamp=timestamp)
        return cluster, [
            self.control_loop.application(name, sorted(keys[name]), extra) for name in sorted(keys)
        ]

    def show_last_known(self, hosts: AddressSet) -> None:
        """Use the saved process states of hosts that have not reported, until they do."""
        self._hosts.introduce_from_table(hosts)

    def stop_orphans(self) -> None:
        """Stop the local processes, because supervisord died while it was stopping them."""
        local = self._shared.addresses.local
        for process in self._shared.processes.known_to(local):
            if local in process.awake:
                name = process.namespec
                self._coordinator.calls.call(
                    local, "stop", name, "", ignore_result, cause=BY_SHUTDOWN
                )

    # --- changes of the input --------------------------------------------------------------

    def changed(
        self, address: Address, process: Process, before: ProcessInfo | None, info: ProcessInfo
    ) -> None:
        """Add a process event to the history of the process, and update the host's loading."""
        remember(process, address, before, info)
        if process.managed and not self._is_member:
            self.control_loop.update_load(address.name)
        if process.group in self.control_loop.requirements.index.applications:
            self.control_loop.mark(self.slots.key_at(process.namespec, address.name))

    def _send_later_rules(self) -> None:
        """Send the master the stored rules that it has missed."""
        master = self._leadership.master
        if master and self._table.is_current and not self._leadership.leads and self.rules.is_ahead:
            request = ApplyRules(self.rules.stored)
            self._coordinator.calls.call(master, "request", "", "", ignore_result, request=request)

    # --- one loop iteration ----------------------------------------------------------------

    def advance(
        self, state: SupvisorsState, *, may_act: bool, stays: bool, is_tick: bool
    ) -> StateTrigger | None:
        """Decide and send starts and stops, and return a cluster state transition or None.

        Args:
            may_act: this host knows no rival master and is not cut off from the cluster.
            stays: the local supervisord is neither shutting down nor about to complete a reload.
        """
        self.mastership.follow_leadership(state)
        self._changes.collect()
        self._exchange.advance(is_tick=is_tick)
        self._clean_up(is_tick=is_tick)
        if self._is_member:
            return None

        # Bring the input of `reconcile()` up to date.
        if is_tick:
            self._send_later_rules()
            self._handover.tick()
        self._host_updates.refresh(is_tick=is_tick)
        self._host_updates.advance_permits(is_tick=is_tick)

        # Every director reconciles, so that it can explain the state. Only the master acts.
        leads = (
            self.mastership.led_epoch is not None
            and stays
            and state is not SupvisorsState.INITIALIZATION
        )
        has_table = self._table.is_writable and not self._table.is_incomplete
        acts = leads and may_act and has_table and self.mastership.take_over()
        if acts and (is_tick or not self.control_loop.may_act):
            self.pair_jobs.account()
        self._decide(may_act=acts, is_tick=is_tick)

        if is_tick and acts:
            for name in self.standbys.tick():
                self.control_loop.mark_application(name)
        if is_tick and acts and self.control_loop.is_up_to_date and self.mastership.ending is None:
            self._scheduler.advance()
        if is_tick and stays and state not in ENDING and self.control_loop.is_up_to_date:
            self.pair_jobs.run_due()
        self._sender.send()
        self.deployments.advance(may_act=acts and self.mastership.ending is None, is_tick=is_tick)

        self.views.advance(is_current=self._has_current_table(), is_tick=is_tick)
        for progress in self.deployments.take_changed():
            log_milestones(self._shared.outbox, progress)
        return self.mastership.next_state(state) if leads else None

    def _decide(self, *, may_act: bool, is_tick: bool) -> None:
        self._revocations.revoke(may_act=may_act, is_tick=is_tick)
        self._reconcile_as(may_act=may_act)
        if self.mastership.ending is not None and self.slots.ending is None:
            # A crash has just ended the cluster, which overrides the commands of the first call.
            self._reconcile_as(may_act=may_act)
        self._revocations.restore()

    def _has_current_table(self) -> bool:
        """Return whether the statuses that this agent derives are those of the master."""
        if self._leadership.master is None or self._table.is_incomplete:
            return False

        # A follower often lacks the latest batch for a moment, which must not interrupt a start.
        is_lagging = (
            self.views.is_current and self.mastership.led_epoch is None and not self._table.problem
        )
        return self._table.is_current or is_lagging

    def _clean_up(self, *, is_tick: bool) -> None:
        """Delete the records of removed programs, if it is certain that no host has them."""
        if self._is_member:
            if is_tick and self._shared.addresses.local.stream.boot and self._cleanup.is_due():
                self._cleanup.clean_member()
        elif not (
            self.mastership.has_taken_over and self._table.is_writable and self._hosts.all_report
        ):
            self._cleanup.postpone()
        elif is_tick and self._cleanup.is_due():
            self._cleanup.clean_table()

    def _reconcile_as(self, *, may_act: bool) -> None:
        """Reconcile; evaluate everything after a change of this host's role or of `ending`."""
        ending = self.mastership.ending.cause if self.mastership.ending is not None else None
        if may_act != self.control_loop.may_act or ending != self.slots.ending:
            self.control_loop.may_act = may_act
            self.slots.ending = ending
            self._sender.clear()
            self.control_loop.mark_all()
        self._reconcile(budget=SLOTS_PER_ITERATION)

    def _reconcile(
        self, conciliation: ConciliationStrategy | None = None, budget: int = SLOTS_PER_COMMAND
    ) -> None:
        self._changes.collect()
        self.control_loop.may_act &= self._table.is_writable

        if self.control_loop.may_act and not self.control_loop.is_up_to_date:
            self.desired.apply_pattern_stops(self.control_loop.queued)
            self._changes.apply_counts()
            if self.desired.has_changes:
                self._changes.collect()

        if changed := self.control_loop.advance(budget, conciliation):
            self._sender.update(changed)
            self._scheduler.update(changed)
            self.views.update(changed)

        if self.control_loop.requirements.take_liveness_news():
            self.desired.version += 1  # members fetch the unmet entries with the desired state
        if (crashes := self.control_loop.take_endings()) and self.mastership.ending is None:
            self.mastership.ending = ending_after(crashes, self._shared, self._table)
