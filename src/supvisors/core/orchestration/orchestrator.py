"""Decides and executes starts and stops, by running `reconcile()` after every change.

Every agent except a member keeps the outcomes up to date, because it shows them. Only the master
writes them to the table and sends their commands.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from supvisors.core import rejections
from supvisors.core.cluster.acknowledgements import Acknowledgements
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.peer_rpc import ignore_result
from supvisors.core.cluster.system_state import ENDING, StateTrigger
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.deployment.deployments import Deployments
from supvisors.core.deployment.handover import DeploymentHandover
from supvisors.core.deployment.standbys import Standbys
from supvisors.core.explain.deployments import log_milestones
from supvisors.core.explain.views import Views
from supvisors.core.operators.backups import HOSTS_ONLY, Backups
from supvisors.core.operators.forwarding import RequestForwarder, Written
from supvisors.core.operators.local_stops import missed_stop
from supvisors.core.operators.removal import HostRemovals
from supvisors.core.operators.requests import (
    MASTERLESS,
    MasterNotReadyError,
    RequestRejectedError,
    Requests,
    cause_of,
)
from supvisors.core.operators.waiting import WaitingRequests
from supvisors.core.orchestration.cleanup import Cleanup
from supvisors.core.orchestration.desired_exchange import DesiredExchange
from supvisors.core.orchestration.instructions import HostInstructions
from supvisors.core.orchestration.pair_jobs import PairJobs
from supvisors.core.orchestration.permits import HostPermits
from supvisors.core.orchestration.revocations import Revocations
from supvisors.core.orchestration.scheduler import Scheduler
from supvisors.core.orchestration.sender import CommandSender
from supvisors.core.orchestration.system_stop import SystemStop, ending_after
from supvisors.core.plausibility import is_plausible_backup, is_plausible_table_record
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest, RemoteQuery
from supvisors.core.protocol.messages import Call, ClusterStop, Request, Vote
from supvisors.core.protocol.records import (
    MARK_KINDS,
    NO_STORED_RULES,
    ClusterRecord,
    DesiredState,
    Key,
    RulesRecord,
    is_pattern_scope,
    slot_key,
)
from supvisors.core.reconciler.model import Application, Cluster
from supvisors.core.replication.table import TABLE_INCOMPLETE
from supvisors.core.rulebook import RulesRestorer
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.history import remember
from supvisors.core.state.process import Process
from supvisors.domain.model import (
    ConciliationStrategy,
    ExtraArgs,
    ProcessInfo,
    StartingStrategy,
    SupvisorsState,
    application_of,
)
from supvisors.domain.permits import Fencing
from supvisors.domain.runs import BY_SHUTDOWN

_ORDERED_STOPS: Final = ("stop_application", "stop_all_applications")
#: The directors store the rules of their files by themselves, and a restore builds on those.
_WITH_INCOMPLETE_TABLE: Final = ("restore", "accept_table", "apply_rules")
_STOP_TRIGGERS: Final = {
    "restart": StateTrigger.RESTART_ORDERED,
    "shutdown": StateTrigger.SHUTDOWN_ORDERED,
}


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

    Attributes:
        ending: the request to restart or shut down the cluster, or None. A follower copies it from
            the master's heartbeat.
    """

    def __init__(  # noqa: PLR0915 - it only creates the components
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
        self._why_not_hosts = why_not_hosts
        self._shared = shared
        self._coordinator = coordinator
        self._table = coordinator.table
        self._leadership = coordinator.leadership
        self._is_member = coordinator.directors.is_member
        self.rules = rules

        self.desired = DesiredStates(shared, self._table, policy.extra_args)
        self._exchange = DesiredExchange(shared, coordinator, self.desired, self._table)
        #: The applications that may have processes to which a count has yet to be applied.
        self._to_scale: set[str] = set()
        self._cleanup = Cleanup(shared, self._table, self.desired)

        self._hosts = Hosts(shared, coordinator, self.desired, probe_secret, has_guard=has_guard)
        self.acknowledgements = Acknowledgements(shared, coordinator, has_guard=has_guard)
        self._permits = HostPermits(shared, coordinator, self._hosts)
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

        self._requests = Requests(shared, self.desired, self.slots, self.control_loop)
        self.backups = Backups(
            shared,
            coordinator,
            desired=self.desired,
            rules=rules,
            slots=self.slots,
            control_loop=self.control_loop,
            restore_rules=restore_rules,
        )
        self._forwarder = RequestForwarder(
            shared,
            coordinator,
            desired=self.desired,
            requests=self._requests,
            waiting=WaitingRequests(
                shared, coordinator, self.desired, self.slots, self.control_loop
            ),
            rules=rules,
            execute=self._execute,
        )

        self._system_stop = SystemStop(shared, coordinator.calls, self._own_epoch)
        self.ending: ClusterStop | None = None
        self._epoch: Vote | None = None
        self._led_epoch: Vote | None = None
        #: Whether this agent, as the current master, knows enough about the hosts to act.
        self._has_taken_over = False
        self._was_two_hosts = False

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
        parts = self._exchange, self._permits, self.acknowledgements
        if not any(part.handle_call(call) for part in parts):
            self._forwarder.serve(call)

    def respond(self) -> None:
        """Collect state changes, update the plugin, and answer the requests that have finished.

        Called after every input.
        """
        self._collect_changes()
        self._instructions.advance()
        self._forwarder.respond()

    def translate(self, request: Request) -> list[DesiredState]:
        """Return the desired state that a request would write, without writing it.

        Raises:
            RequestRejectedError: the request cannot be carried out.
        """
        return self._requests.translate(request, self.desired.new_timestamp())

    def snapshot(self, extra: Sequence[DesiredState] = ()) -> tuple[Cluster, list[Application]]:
        """Return the cluster and all applications as the master passes them to `reconcile()`.

        The desired state records in `extra` are treated as if they had been written.
        """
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

    def _execute(self, request: Request) -> Written:
        """Carry out a request as the master, and return the records that it has written."""
        self._reconcile()
        self._check_can_execute(request)
        self._check_rules_allow(request)

        if request.is_large or request.action in ("cancel_deployment", "accept_table"):
            return self._store_document(request)

        records = []
        if request.action == "restart" or request.action == "shutdown":
            self.ending = ClusterStop(
                request.action, cause_of(request, self.desired.new_timestamp())
            )
        elif request.action == "remove_address":
            self.removals.execute(request)
        elif request.action == "add_address":
            why_not = self._coordinator.director_changes.why_busy(request.names[0])
            if why_not := why_not or self._coordinator.enrolment.handle_request(request):
                raise RequestRejectedError("FAILED", why_not)
        elif request.action in ("promote", "demote", "replace_address"):
            self._change_host(request)
        elif request.action == "accept":
            self._accept(request.names[0], request.argument)
        elif request.action == "conciliate":
            self._conciliate(ConciliationStrategy(request.strategy))
        else:
            if request.action in _ORDERED_STOPS and self._table.obstacle:
                # An ordered stop needs commits, but each host can stop its programs by itself.
                groups = request.names or filter(
                    self.slots.is_managed, self.control_loop.applications
                )
                members = self._shared.processes.members
                names = tuple(process.namespec for group in groups for process in members(group))
                request = replace(
                    request,
                    action="stop_process",
                    names=names,
                    is_for_all=not request.names,
                    is_for_application=bool(request.names),
                )
            records = self.translate(request)
            self.desired.write(records)
        return records

    def _store_document(self, request: Request) -> Written:
        """Write the rules, the backup or the deployment of a request to the table."""
        if not self._table.is_writable:
            raise MasterNotReadyError

        if request.backup is not None:
            if not is_plausible_backup(request.backup, self._shared.clock.wall_ns):
                text = "the backup is dated too far in the future. Hint: check the master's clock"
                raise RequestRejectedError("FAILED", text)
            return self.backups.restore(
                request.backup, is_hosts_only=request.argument == HOSTS_ONLY
            )

        if request.action == "accept_table":
            return self._table.accept_as_complete()
        if request.action == "begin_deployment":
            return self.deployments.begin(request, partial(self._store_rules, request))
        if request.action == "cancel_deployment":
            return self.deployments.cancel(request)
        if request.action == "adopt_deployment":
            return self._adopt_deployment(request)
        return self._store_rules(request)

    def _adopt_deployment(self, request: Request) -> Written:
        assert request.deployment is not None, "the bus checks it"
        wall_ns = self._shared.clock.wall_ns
        has_valid_marks = all(is_plausible_table_record(mark, wall_ns) for mark in request.marks)
        if not has_valid_marks or not is_plausible_table_record(request.deployment, wall_ns):
            text = "the update is dated too far in the future. Hint: check the hosts' clocks"
            raise RequestRejectedError("FAILED", text)
        return self.deployments.adopt(request)

    def _store_rules(self, request: Request) -> list[RulesRecord]:
        # A repair that needs no new rules must not follow a reversal that has just changed them.
        latest = self._table.get(NO_STORED_RULES.key)
        previous = latest.timestamp if isinstance(latest, RulesRecord) else 0
        if request.replaces not in (None, previous):
            raise MasterNotReadyError("the rules have just been changed by another command")

        rules = request.rules
        if rules is None:
            return []

        # Only rules that an earlier master has stored have a timestamp already.
        timestamp = rules.timestamp or max(previous + 1, self.desired.new_timestamp())
        record = replace(rules, timestamp=timestamp)
        if timestamp > previous and is_plausible_table_record(record, self._shared.clock.wall_ns):
            self._table.write(record)
        return [record]

    def _check_can_execute(self, request: Request) -> None:
        if request.action in MASTERLESS:
            return

        state = self._coordinator.system_state.state
        if state in ENDING or self.ending is not None:
            text = "the cluster is shutting down or restarting and accepts no more commands"
            raise RequestRejectedError("SHUTDOWN_STATE", text)
        if self._coordinator.membership.is_nats_down:
            raise MasterNotReadyError("no NATS server responds")

        if request.action in _ORDERED_STOPS:
            return

        if self._table.problem:
            raise RequestRejectedError("FAILED", f"nothing can be stored: {self._table.problem}")
        if self._table.is_incomplete and request.action not in _WITH_INCOMPLETE_TABLE:
            raise RequestRejectedError("FAILED", str(TABLE_INCOMPLETE))
        if self._leadership.has_rival:
            text = "two hosts are both acting as master and are deciding which one remains"
            raise MasterNotReadyError(text)
        if state is SupvisorsState.INITIALIZATION:
            raise MasterNotReadyError("the cluster is still initialising")

        # The caller's host applies new rules when it receives them, which is before their commit.
        if not request.is_large and not self._table.is_committed(NO_STORED_RULES.key):
            raise MasterNotReadyError("new rules are being stored")

    def _check_rules_allow(self, request: Request) -> None:
        """Reject the addition or removal of hosts if it would make the active rules invalid."""
        if request.action in ("add_address", "remove_address"):
            hosts = set(self._shared.addresses.names)
            change = hosts.union if request.action == "add_address" else hosts.difference
            if why_not := self._why_not_hosts(len(change(request.names))):
                raise RequestRejectedError("FAILED", why_not)

    def _change_host(self, request: Request) -> None:
        """Store a host's promotion or demotion, or free its name for another machine."""
        coordinator = self._coordinator
        if not self._table.is_writable:
            raise MasterNotReadyError
        if request.action == "replace_address":
            peer = self._shared.addresses.peer(request.names[0])
            is_lost = peer is not None and coordinator.detector.is_certain(peer)
            why_not = coordinator.holders.replace(request.names[0], is_lost=is_lost)
        else:
            why_not = coordinator.director_changes.handle_request(request)
        if why_not:
            raise RequestRejectedError("FAILED", why_not)

    def _accept(self, host: str, group: str) -> None:
        if not self._table.is_writable:
            raise MasterNotReadyError
        if not self.standbys.accept(host, group):
            scope = f" for {group}" if group else ""
            text = f"{host} is not outdated{scope}: there is nothing to accept"
            raise RequestRejectedError("FAILED", text)

    def _conciliate(self, strategy: ConciliationStrategy) -> None:
        conflicts = sorted(process.namespec for process in self._shared.processes.conflicts)
        if not conflicts:
            raise RequestRejectedError("FAILED", rejections.NO_CONFLICT)
        if strategy is ConciliationStrategy.USER:
            raise RequestRejectedError("INCORRECT_PARAMETERS", rejections.USER_STRATEGY)
        if not self.control_loop.may_act:
            raise MasterNotReadyError
        for namespec in conflicts:
            self.control_loop.mark_program(namespec)
        self._reconcile(strategy)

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

    def _follow_rules(self) -> None:
        self.rules.follow_table()
        if not self.rules.take_change():
            return
        self.slots.rules_at = self.rules.stored.timestamp
        self.desired.raise_timestamp(self.slots.rules_at)
        self.desired.version += 1  # members fetch the rules together with the desired state
        reports = self._shared.reports
        for host in self._shared.addresses.names:  # more programs may be managed now
            self._exchange.handle_reports((name, host) for name in reports.of_host(host))
        if not self._is_member:
            self.control_loop.mark_all()
            for host in self._shared.addresses.names:  # `expected_loading` may have changed
                self.control_loop.update_load(host)

    def _send_later_rules(self) -> None:
        """Send the master the stored rules that it has missed."""
        master = self._leadership.master
        if master and self._table.is_current and not self._leadership.leads and self.rules.is_ahead:
            request = Request("apply_rules", rules=self.rules.stored)
            self._coordinator.calls.call(master, "request", "", "", ignore_result, request=request)

    def _follow_default_fence(self) -> None:
        """Give `auto` to the programs that cannot be suspended, if the others are suspended."""
        by_fencing = {Fencing.PERMITS: self._shared.auto_fence_s, Fencing.NONE: 0}
        fence_s = by_fencing.get(self.acknowledgements.common_fencing)
        for namespec in self._shared.processes.set_default_fence(fence_s):
            if not self._is_member:
                self.control_loop.mark_program(namespec)

    def _collect_changes(self) -> None:
        self._follow_rules()
        self._follow_default_fence()
        for address, namespec in self._shared.processes.take_listed():
            self._handle_listing_change(address, namespec)

        self._collect_table_changes()

        if self._shared.reports.has_changes:
            changes = self._shared.reports.take_changes()
            self._exchange.handle_reports(changes)
            self.views.suspensions.follow(changes)
            if not self._is_member:
                for namespec, host in changes:
                    self.standbys.note_report(namespec, host)
                    self.control_loop.mark(self.slots.key_at(namespec, host))
                    self._mark_address_rivals(namespec)

        if self.desired.has_changes:
            records = self.desired.take_changes()
            if not self._is_member:
                for record in records:
                    self._handle_desired_change(record)

    def _collect_table_changes(self) -> None:
        if self._table.has_changes:
            keys = self._table.take_changes()
            self._exchange.handle_table_changes(keys)
            for key in keys:
                self._handle_table_change(key)
            if any(kind in ("deployment", "step", *MARK_KINDS) for kind, _, _ in keys):
                self._handover.follow_table()

        for group, host, is_removal in self.slots.marks.take_changes():
            for process in self._shared.processes.members(group):
                self.control_loop.mark(self.slots.key_at(process.namespec, host))
            if is_removal:
                self._announce_removed_groups(host)

    def _handle_listing_change(self, address: Address, namespec: str) -> None:
        """Handle a program that a host has added to its process list, changed or removed."""
        self._cleanup.note_listed(namespec, address.name)
        if self._is_member:
            return

        self.slots.forget_candidates(namespec)
        self.slots.marks.note_change(application_of(namespec), address.name)
        self.slots.floating_addresses.note_listed(namespec, address.name)
        self._to_scale.add(application_of(namespec))
        self.control_loop.mark(self.slots.key_at(namespec, address.name))
        self.control_loop.follow_start_mode(namespec)
        self.control_loop.update_load(address.name)

    def _announce_removed_groups(self, host: str) -> None:
        """Pass on a change of the groups that a host must not start. Directors read the table."""
        if host == self._shared.addresses.local.name:
            self.desired.set_removed_groups(self.slots.marks.removed_groups(host))
        elif not self._coordinator.directors.includes(host):
            self.desired.version += 1  # members fetch their removed groups with the desired state

    def _handle_table_change(self, key: Key) -> None:
        kind, name, _ = key
        if kind in MARK_KINDS:
            self.slots.marks.note_change(name, key[2])
        elif kind == "slot":
            self._mark_address_rivals(name)
            outcome = self.control_loop.get(key)
            may_act = self.control_loop.may_act
            if may_act and outcome is not None and outcome.slot.assignment == self._table.get(key):
                self.views.show_fenced_runs(outcome.slot)
                self._sender.release(key)
            else:
                self._keep_local_stop(key)
                self.control_loop.mark(key)
        elif kind == "application" and not self.control_loop.may_act:
            self.control_loop.mark_application(name)
        elif kind in ("deployment", "step"):
            self.deployments.follow_table(key)
            self.views.revision += 1
        elif kind == "host":
            self._follow_host(key[2])

            # A host may have become silent before a new director has received its first table.
            host = self._shared.addresses.set_of([key[2]])
            is_unknown = host.intersects(self._coordinator.losses.unknown)
            if is_unknown or self._hosts.has_other_stored_labels(key[2]):
                self._coordinator.changed |= host

    def _keep_local_stop(self, key: Key) -> None:
        """Pass on a `supervisorctl stop` on this host that another master's table lacks."""
        if not self._coordinator.may_have_two_masters:
            return

        before = self.control_loop.get(key)
        assignment = self.slots.assignment(key)
        report = self._shared.reports.of(key[1]).get(self._shared.addresses.local.name)
        if before is None or assignment is None or report is None:
            return

        if stop := missed_stop(before.slot, assignment, report):
            self.desired.write([stop])

    def _mark_address_rivals(self, namespec: str) -> None:
        """Evaluate the programs of other groups that wait for a program's floating address."""
        for _, rival in self.slots.floating_addresses.rivals(namespec):
            self.control_loop.mark_program(rival)

    def _handle_desired_change(self, record: DesiredState) -> None:
        if not record.name:
            self._coordinator.changed |= self._shared.addresses.set_of([record.address])
        elif record.address:
            self.control_loop.mark(slot_key(record.name, record.address))
        elif is_pattern_scope(record.name):
            for name in self.control_loop.applications:
                self.control_loop.mark_application(name)
        elif ":" in record.name:
            self.control_loop.mark_program(record.name)
            self.views.follow_scale(record.name)
            self._to_scale.add(application_of(record.scale.subject))
        else:
            self.control_loop.mark_application(record.name)

    def _follow_host(self, name: str) -> None:
        self.acknowledgements.follow(name)
        self._revocations.follow(name)

    def _permit_s_of(self, address: Address) -> int:
        if address is self._shared.addresses.local:
            return self.permit_s
        return address.heartbeat.permit_s if address.heartbeat is not None else 0

    def _forget_removed_hosts(self) -> None:
        removed = self._hosts.forget_removed()
        for name in removed:
            self._permits.forget(name)
            self._follow_host(name)
            self._coordinator.holders.release(name)
            self.control_loop.mark_host(name)
        if removed and self._table.is_writable:
            self.standbys.forget_removed_hosts()

    def _refresh_hosts(self, *, is_tick: bool) -> None:
        addresses = self._shared.addresses
        changed = self._coordinator.changed | addresses.local.as_set | self._hosts.added()
        self._coordinator.changed = NO_ADDRESSES
        if is_tick and (self._led_epoch is not None or self.control_loop.has_slots):
            changed |= self._hosts.in_transition
            if (master := self._leadership.master) is not None:  # see `Host.cut_from`
                changed |= master.report.unreachable & self._coordinator.membership.usable

        has_removals = len(self._hosts.by_name) > len(addresses)
        if self._leadership.followed_vote != self._epoch or has_removals:
            self._epoch = self._leadership.followed_vote
            changed = addresses.all

        self._forget_removed_hosts()

        # A witness has joined or left, which turns self-fencing on or off.
        if self._was_two_hosts != self._coordinator.is_two_hosts:
            self._was_two_hosts = self._coordinator.is_two_hosts
            self.control_loop.mark_all()

        examined = addresses.of(changed & addresses.all)
        for address in examined:
            labels = self._hosts.get(address.name).labels
            if self._hosts.refresh(address):
                if labels != self._hosts.get(address.name).labels:
                    self.slots.forget_labels(address)
                self.control_loop.mark_host(address.name)
            self._permits.handle_permit_request(address, self._permit_s_of(address))
            self._follow_host(address.name)

        for namespec in self.slots.take_shifted():
            self.desired.affected.add(namespec)
            self.control_loop.mark_program(namespec)

        self._hosts.introduce_from_table(changed & self._coordinator.losses.unknown)
        if self._has_taken_over and self._table.is_writable:
            self._hosts.write_records(examined)

    # --- one loop iteration ----------------------------------------------------------------

    def advance(
        self, state: SupvisorsState, *, may_act: bool, stays: bool, is_tick: bool
    ) -> StateTrigger | None:
        """Decide and send starts and stops, and return a cluster state transition or None.

        Args:
            may_act: this host knows no rival master and is not cut off from the cluster.
            stays: the local supervisord is neither shutting down nor about to complete a reload.
        """
        self._follow_leadership(state)
        self._collect_changes()
        self._exchange.advance(is_tick=is_tick)
        self._clean_up(is_tick=is_tick)
        if self._is_member:
            return None

        # Bring the input of `reconcile()` up to date.
        if is_tick:
            self._send_later_rules()
            self._handover.tick()
        self._refresh_hosts(is_tick=is_tick)
        self._advance_permits(is_tick=is_tick)

        # Every director reconciles, so that it can explain the state. Only the master acts.
        leads = self._led_epoch is not None and stays and state is not SupvisorsState.INITIALIZATION
        has_table = self._table.is_writable and not self._table.is_incomplete
        acts = leads and may_act and has_table and self._take_over()
        if acts and (is_tick or not self.control_loop.may_act):
            self.pair_jobs.account()
        self._decide(may_act=acts, is_tick=is_tick)

        if is_tick and acts:
            for name in self.standbys.tick():
                self.control_loop.mark_application(name)
        if is_tick and acts and self.control_loop.is_up_to_date and self.ending is None:
            self._scheduler.advance()
        if is_tick and stays and state not in ENDING and self.control_loop.is_up_to_date:
            self.pair_jobs.run_due()
        self._sender.send()
        self.deployments.advance(may_act=acts and self.ending is None, is_tick=is_tick)

        self.views.advance(is_current=self._has_current_table(), is_tick=is_tick)
        for progress in self.deployments.take_changed():
            log_milestones(self._shared.outbox, progress)
        return self._next_state(state) if leads else None

    def _decide(self, *, may_act: bool, is_tick: bool) -> None:
        self._revocations.revoke(may_act=may_act, is_tick=is_tick)
        self._reconcile_as(may_act=may_act)
        if self.ending is not None and self.slots.ending is None:
            # A crash has just ended the cluster, which overrides the commands of the first call.
            self._reconcile_as(may_act=may_act)
        self._revocations.restore()

    def _advance_permits(self, *, is_tick: bool) -> None:
        self._permits.advance(is_tick=is_tick)
        self.acknowledgements.advance()
        self.slots.fencing = self.acknowledgements.fencing

        # The master has learned when the permits of its predecessors end, which changes how long
        # it waits for each silent host.
        if self.slots.inherited_s != self._permits.inherited_s:
            self.slots.inherited_s = self._permits.inherited_s
            for address in self._shared.addresses.of(self._hosts.not_reporting):
                self.control_loop.mark_host(address.name)

    def _has_current_table(self) -> bool:
        """Return whether the statuses that this agent derives are those of the master."""
        if self._leadership.master is None or self._table.is_incomplete:
            return False

        # A follower often lacks the latest batch for a moment, which must not interrupt a start.
        is_lagging = self.views.is_current and self._led_epoch is None and not self._table.problem
        return self._table.is_current or is_lagging

    def _clean_up(self, *, is_tick: bool) -> None:
        """Delete the records of removed programs, if it is certain that no host has them."""
        if self._is_member:
            if is_tick and self._shared.addresses.local.stream.boot and self._cleanup.is_due():
                self._cleanup.clean_member()
        elif not (self._has_taken_over and self._table.is_writable and self._hosts.all_report):
            self._cleanup.postpone()
        elif is_tick and self._cleanup.is_due():
            self._cleanup.clean_table()

    def _reconcile_as(self, *, may_act: bool) -> None:
        """Reconcile; evaluate everything after a change of this host's role or of `ending`."""
        ending = self.ending.cause if self.ending is not None else None
        if may_act != self.control_loop.may_act or ending != self.slots.ending:
            self.control_loop.may_act = may_act
            self.slots.ending = ending
            self._sender.clear()
            self.control_loop.mark_all()
        self._reconcile()

    def _reconcile(self, conciliation: ConciliationStrategy | None = None) -> None:
        self._collect_changes()
        self.control_loop.may_act &= self._table.is_writable

        if self.control_loop.may_act and not self.control_loop.is_up_to_date:
            self.desired.apply_pattern_stops(self.control_loop.queued)
            if self._to_scale:
                for program, scale in list(self.desired.counts.items()):
                    if application_of(program) in self._to_scale:
                        self.desired.merge(self.slots.scaled(scale))
            self._to_scale.clear()
            if self.desired.has_changes:
                self._collect_changes()

        if changed := self.control_loop.advance(conciliation):
            self._sender.update(changed)
            self._scheduler.update(changed)
            self.views.update(changed)

        if self.control_loop.requirements.take_liveness_news():
            self.desired.version += 1  # members fetch the unmet entries with the desired state
        if (crashes := self.control_loop.take_endings()) and self.ending is None:
            self.ending = ending_after(crashes, self._shared, self._table)

    def _own_epoch(self) -> Vote | None:
        return self._leadership.vote if self._leadership.leads else None

    def _follow_leadership(self, state: SupvisorsState) -> None:
        master = self._leadership.master
        if master is not None and not self._leadership.leads and master.heartbeat is not None:
            self.ending = master.heartbeat.ending
        led_epoch = self._own_epoch()
        if led_epoch == self._led_epoch:
            return
        if self._led_epoch is None and state not in ENDING:
            self.ending = None  # A newly started agent must not repeat the restart or shutdown.
        self._led_epoch = led_epoch
        self._has_taken_over = False
        if self.ending is not None:
            self._system_stop.step_down(self.ending)
        self._system_stop.reset()

    def _take_over(self) -> bool:
        """Return whether a new master has received enough reports from the hosts to act."""
        if self._has_taken_over or self._hosts.awaits_followers:
            return self._has_taken_over
        coordinator = self._coordinator
        if coordinator.lease is not None and coordinator.enrolment.admit_from_table(self._table):
            return False
        is_cold_start = self._hosts.is_cold_start()
        if is_cold_start is not None:
            self._write_cluster_record(is_cold_start=is_cold_start)
            self._hosts.write_records(self._shared.addresses)
            self._has_taken_over = True
        return self._has_taken_over

    def _write_cluster_record(self, *, is_cold_start: bool) -> None:
        stored = self._table.get(ClusterRecord().key)
        first = ClusterRecord(created_ns=self._shared.clock.wall_ns)
        record = stored if isinstance(stored, ClusterRecord) else first
        record = replace(record, cold_starts=record.cold_starts + is_cold_start)
        if record != stored:
            self._table.write(record)

    def _next_state(self, state: SupvisorsState) -> StateTrigger | None:
        control_loop = self.control_loop
        is_known = control_loop.may_act and control_loop.is_up_to_date
        if state in ENDING:
            if self.ending is None:  # the previous master was ending, but no request has survived
                return StateTrigger.CALLED_OFF
            has_stopped = is_known and not control_loop.is_stopping and not self._table.has_writes
            self._system_stop.advance(self.ending, has_stopped=has_stopped)
            return None
        if self.ending is not None:
            return _STOP_TRIGGERS[self.ending.action]
        if state is SupvisorsState.DEPLOYMENT:
            return StateTrigger.STARTS_DONE if is_known and not control_loop.is_starting else None
        has_conflicts = bool(self._shared.processes.conflicts)
        return StateTrigger.CONFLICTS if has_conflicts else StateTrigger.CONFLICTS_OVER
