"""The event loop of the agent, which connects the I/O adapters to the decision logic (the core).

Adapters convert I/O into inputs and pass them to `Agent.handle`. It calls `Core.handle`, and passes
each output to the adapter that executes it. `agent/factory.py` builds the agent.
"""

from __future__ import annotations

import asyncio
import dataclasses
import os
import signal
import time
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec
import zmq

from supvisors import __version__
from supvisors.agent import handlers
from supvisors.agent.backup_file import BackupFile
from supvisors.agent.handlers.queries import cluster_summary, metrics
from supvisors.agent.handlers.rules_apply import adopt_rules
from supvisors.agent.handlers.targets import HTTP_SERVER
from supvisors.agent.input_trace import InputTrace
from supvisors.agent.machine.own_machine import OwnMachine
from supvisors.agent.machine.statistics import LocalStatistics
from supvisors.agent.membership.director_role import check_director
from supvisors.agent.membership.invitations import JoinService
from supvisors.agent.network.peers import PeerBus
from supvisors.agent.serving.alarms import Alarms
from supvisors.agent.serving.command_log import logged
from supvisors.agent.serving.command_runner import CommandRunner, Invocation, Reply
from supvisors.agent.serving.control_socket import ControlSocket
from supvisors.agent.serving.http_watch import PROBE_PERIOD_S, HttpWatch
from supvisors.agent.serving.router import Router
from supvisors.agent.stored_rules.rules_source import RulesSource
from supvisors.agent.stored_rules.section_rules import SectionWatch
from supvisors.agent.supervisord.local_actions import LocalActions
from supvisors.agent.supervisord.maintenance import HostMaintenance
from supvisors.agent.supervisord.orphan_keeper import OrphanKeeper, OrphanProbeServer
from supvisors.agent.supervisord.permit_link import PermitLink
from supvisors.agent.supervisord.supervisord_watch import SupervisordWatch
from supvisors.agent.supervisord.tap_frames import CallFrame, HelloFrame, reports_in
from supvisors.agent.supervisord.tap_link import TapLink
from supvisors.api.control_socket import AgentMetrics, ClusterSummary, SummaryUpdate
from supvisors.api.roles import CALLER_NAME
from supvisors.api.table import ROUTED
from supvisors.bus import ResponseCallback
from supvisors.bus.engine import EventStore
from supvisors.bus.validation import is_valid_saved_report
from supvisors.config import Settings
from supvisors.core import ClusterView, Core
from supvisors.core.protocol.inputs import (
    AgentLeaving,
    ExtraArgsChanged,
    Input,
    LocalTick,
    NatsLink,
    ProcessChanged,
    ProcessListLoaded,
    TableSaved,
    TapRecord,
    Wake,
)
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import (
    CompleteRequest,
    ConfigurePermits,
    DirectorsChanged,
    EventOutput,
    InstructPlugin,
    LogEntry,
    Output,
    Persist,
    PersistRules,
    PublishLoss,
    PublishSurvival,
    RosterChanged,
    RunLocal,
    SaveTable,
)
from supvisors.core.protocol.records import DirectorRecord
from supvisors.core.view import ProcessExplanation
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.file_limit import near_limits
from supvisors.daemon.log import Log
from supvisors.daemon.receive_guard import ReceiveGuard
from supvisors.domain.model import PRESENT_STATES, ProcessState, Topology
from supvisors.domain.notice import Notice
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import Instructions
from supvisors.domain.sections import GroupSections
from supvisors.publisher import HOST
from supvisors.publisher.service import EventService
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.directory_lock import StateDirLock
from supvisors.storage.record_file import ALARMS
from supvisors.storage.roster_file import with_directors, with_roster
from supvisors.storage.saved_records import SavedRecords
from supvisors.storage.table_file import TableWriter
from supvisors.supervision import event_marker
from supvisors.supervision.fence_guard import renew_guards

if TYPE_CHECKING:
    from supvisors.agent.checks.service import HealthChecks

#: The interval between heartbeats to supervisord, which does not depend on `tick_period`.
HEARTBEAT_PERIOD_S = 1.0
#: How long the agent waits after a stop signal to receive supervisord's last records, and while
#: the quorum needs its vote.
LAST_RECORDS_TIMEOUT_S = 1.0
#: How much longer one of two hosts waits to give up its vote. If it left before that, the other
#: would need an operator to continue.
HANDOVER_TIMEOUT_S = 4.0
#: The delay between a change of this host's role and the restart, so that pending responses and
#: heartbeats are still sent.
ROLE_RESTART_DELAY_S = 1.0

#: A tick may be this late before the time since the previous one counts as unobserved.
TICK_DELAY_MAX_S = 10.0

#: The exit status when supervisord has died or cannot be reached.
EXIT_GONE = 1


@dataclasses.dataclass(slots=True)
class CurrentConfig:
    """The configuration that the agent shares with its adapters.

    Attributes:
        settings: replaced whenever the roster or the directors change.
        roster: replaced whenever a host is added, changed or removed.
        saved_directors: the record that was loaded from `state_dir` at start-up, if any.
        missing_hosts: see `Started`.
    """

    settings: Settings
    roster: tuple[RosterEntry, ...]
    saved_directors: DirectorRecord | None
    missing_hosts: tuple[str, ...]


class Agent:
    """Connects one host's decision logic (the core) to the adapters that perform its I/O.

    Use `factory.start_agent` to create one. It requires a running event loop.

    Args:
        hello: supervisord's first message, with its identity and its `[supvisors]` options.
        event_store: the NATS event stream, or None in the other topologies.
        trace: records all inputs, if tracing is enabled.
        exit_status: receives the exit status of the process when the agent has to exit.
    """

    def __init__(  # noqa: PLR0915 - it only assigns attributes
        self,
        *,
        hello: HelloFrame,
        link: TapLink,
        config: CurrentConfig,
        core: Core,
        records: SavedRecords,
        rules: RulesSource,
        events: EventService,
        peers: PeerBus,
        event_store: EventStore | None,
        zmq_context: zmq.Context[Any],
        guard: ReceiveGuard,
        state_lock: StateDirLock | None,
        trace: InputTrace | None,
        log: Log,
        exit_status: asyncio.Future[int],
    ) -> None:
        settings = config.settings
        self._hello = hello
        self._link = link
        self._config = config
        self._core = core
        self._records = records
        self._rules = rules
        self._events = events
        self._peers = peers
        self._zmq_context = zmq_context
        self._guard = guard
        self._state_lock = state_lock
        self._trace = trace
        self._log = log
        self._exit_status = exit_status
        self._loop = asyncio.get_running_loop()

        self._timer: asyncio.TimerHandle | None = None
        self._due_s: float | None = None
        self._runs_as_member = settings.is_member
        self._restarts = False
        self._is_stopping = False
        #: supervisord has sent its last record, and this agent exits as soon as the core allows
        self._is_last_to_stop = False
        #: It exists only once a local process has health checks.
        self._checks: HealthChecks | None = None
        #: These two exist only after supervisord has died.
        self._orphan_keeper: OrphanKeeper | None = None
        self._orphan_probe_server: OrphanProbeServer | None = None

        self._control_socket = ControlSocket(
            address=settings.local.name,
            run=self._run,
            summary=self._summary_update,
            metrics=self._metrics,
            write_log=self._perform,
        )
        self._http_watch = HttpWatch(
            call=self._control_socket.call_http_server,
            is_connected=self._control_socket.has_client,
            is_running=self._is_http_server_running,
        )
        self._commands = CommandRunner(
            self._command_context, self.handle, self._control_socket.call_http_server, records
        )
        self._sections = SectionWatch(
            self._adopt_rules,
            lambda name: bool(core.infos(name)) if ":" in name else core.rules.is_managed(name),
        )
        self._watch = SupervisordWatch(settings.local.name, hello, link, core, log)
        self._permits = PermitLink(
            hello, lambda: config.settings, peers.liveness.endpoint, self.handle
        )
        self._actions = LocalActions(
            self._watch,
            self.handle,
            LocalStatistics(settings.local.name, settings.statistics, self._local_infos).read,
            HostMaintenance(hello, self._rules.describe_starts, lambda: config.settings).perform,
            lambda count: check_director(config.settings, peers.engine.host_keys(), count, log),
            partial(renew_guards, os.path.dirname(hello.pid_table_path), hello.boot),
            log,
        )
        self._join_service = JoinService(
            lambda: config.settings,
            lambda: config.roster,
            self._commands.defer,
            peers.engine.host_keys,
            log,
            stored_rules=rules.stored_text,
        )
        self._alarm_saver = BackgroundSaver(settings.state_dir, ALARMS, log)
        self._alarms = Alarms(events, self._alarm_saver, self._control_socket.flush_summary)
        self._router = self._make_router(event_store)
        events.describe_with(
            lambda: self._router.relayed_cluster_id() or self._core.cluster_id,
            self._router.is_stale,
        )
        self._machine = OwnMachine(peers.liveness.secret, settings)
        self._table_writer: TableWriter | None = None
        if settings.state_dir is not None:
            self._table_writer = TableWriter(settings.state_dir, log, self._on_table_saved)

    def _make_router(self, event_store: EventStore | None) -> Router:
        if self._config.settings.topology is Topology.MESH:
            return Router(events=self._events, run=self._commands.run, summary=self._local_summary)
        # Imported here to save memory, because a mesh needs nothing of the relay package.
        from supvisors.agent.relay.router import RelayRouter

        return RelayRouter(
            settings=self._config.settings,
            core=self._core,
            events=self._events,
            alarms=self._alarms,
            peers=self._peers,
            store=event_store,
            control_socket=self._control_socket,
            run=self._commands.run,
            summary=self._local_summary,
            write_log=self._perform,
            log=self._log,
        )

    def report_ready(self) -> None:
        """Report to supervisord that the agent is ready, and begin to send it heartbeats."""
        self._link.report_ready()
        self._loop.add_signal_handler(signal.SIGTERM, self._on_stop_signal)
        self._loop.add_signal_handler(signal.SIGINT, self._on_stop_signal)

        settings = self._config.settings
        self._log.write(
            "info",
            "agent ready",
            [
                ("version", __version__),
                ("address", settings.local.name),
                ("event_port", f"{HOST}:{settings.event_port}"),
                ("supervisord_pid", self._hello.supervisord_pid),
                ("boot", self._hello.boot),
            ],
        )

        self._send_heartbeat()

    async def start(self, nats_link: NatsLink | None, control_socket_path: str | None) -> None:
        """Start the core with the saved state, and begin to handle timers, events and commands.

        Args:
            nats_link: the latest state of the NATS connection, if one was reported before now.
            control_socket_path: None if this host has no HTTP server.
        """
        table = self._table_writer.load() if self._table_writer is not None else None
        started = self._records.load(self._events.journal_incarnations)
        is_only_copy_lost = table is not None and table.is_lost and len(self._config.roster) == 1
        stops = self._records.load_stops() if is_only_copy_lost else ()
        self.handle(
            dataclasses.replace(
                started,
                desired=(*started.desired, *stops),
                roster=self._config.roster,
                table=table,
                reports=tuple(filter(is_valid_saved_report, started.reports)),
                rules=self._rules.stored,
                directors=self._config.saved_directors,
                missing_hosts=self._config.missing_hosts,
            )
        )
        if nats_link is not None:
            self.handle(nats_link)

        self._tick()
        self._alarms.watch(lambda: self._router.view_for_alarms(self._core))
        self._link.start(self._name(), self._on_tap_input)
        if control_socket_path is not None:
            await self._control_socket.open(control_socket_path)
            self._probe_http_server()

    def _on_table_saved(self, is_saved: bool) -> None:
        """Report to the core whether the table that assigns programs to hosts was saved to disk.

        This is called in the thread that writes the file, so it hands over to the event loop.
        """
        self._loop.call_soon_threadsafe(self.handle, TableSaved(is_saved))

    async def close(self) -> None:
        """Send the pending messages and close all adapters."""
        if self._checks is not None:
            self._checks.close()
        self._guard.close()
        self._link.close()
        self._permits.close()
        self._join_service.close()
        self._router.close()
        await self._peers.close()
        self._records.close()
        self._alarm_saver.close()
        self._events.close()
        if self._has_all_events() and self._events.is_flushed:
            self._mark_events_complete()
        self._zmq_context.term()
        self._control_socket.close()

    # --- inputs and outputs of the core ----------------------------------------------------

    def handle(self, input_: Input) -> None:
        """Pass one input to the core, and execute the outputs that it returns."""
        if self._exit_status.done():  # the next agent handles what arrives during shutdown
            return

        now = _now_s()
        revision = self._core.revision
        outputs = self._core.handle(now, input_)
        for output in outputs:
            self._perform(output)

        if self._core.is_confirmed:
            self._events.release()
        if self._core.revision != revision:
            self._control_socket.changed()
        if self._checks is not None:
            self._checks.observe(input_)
        if self._trace is not None:
            self._trace.write(now, input_)

        self._set_timer(now)
        self._leave_if_done()

    def _perform(self, output: Output) -> None:
        match output:
            case _ if isinstance(output, EventOutput):
                self._router.publish(output)
                self._events.history.add_crash(output)
                self._control_socket.changed()
            case PublishLoss() | PublishSurvival():
                self._router.publish_fate(output)
            case LogEntry():
                self._write_log(output)
            case _ if isinstance(output, Persist):
                self._persist(output)
            case SaveTable(saved):
                assert self._table_writer is not None, "the core saves only if it has a disk"
                self._table_writer.save(saved)
            case RosterChanged() | DirectorsChanged():
                self._apply_membership(output)
            case InstructPlugin(instructions):
                self._instruct(instructions)
            case RunLocal() | ConfigurePermits():
                self._perform_locally(output)
            case CompleteRequest():
                self._commands.complete(output)
            case _:
                self._peers.perform(output)

    def _perform_locally(self, output: RunLocal | ConfigurePermits) -> None:
        if isinstance(output, ConfigurePermits):
            self._permits.configure(output)
        elif output.action == "promise":
            self._permits.promise(output)
        else:
            self._actions.perform(output)

    def _write_log(self, entry: LogEntry) -> None:
        self._log.write(entry.level, entry.reason, entry.facts)
        self._events.history.add(entry)
        if entry.level != "debug":
            self._control_socket.changed()

    def _instruct(self, instructions: Instructions) -> None:
        self._link.instruct(instructions)
        self._records.save_instructions(instructions)
        if self._checks is not None:
            self._checks.follow_rules()

    def _start_checks(self) -> None:
        # Imported here, so that a host without checks pays nothing for them.
        from supvisors.agent.checks.service import HealthChecks

        supervisord = self._orphan_keeper or self._watch
        host = self._config.settings.local.host
        self._checks = HealthChecks(self._core, supervisord, host, self._log)
        self._link.on_trigger = self._checks.trigger

    def _apply_membership(self, changed: RosterChanged | DirectorsChanged) -> None:
        if isinstance(changed, RosterChanged):
            self._apply_roster(changed)
        else:
            self._apply_directors(changed)

    def _persist(self, output: Persist) -> None:
        self._records.save(output)
        if isinstance(output, PersistRules):
            self._rules.set_stored(output.record)

    def _apply_roster(self, changed: RosterChanged) -> None:
        self._records.save(changed)
        self._config.roster = changed.entries
        before = self._config.settings
        settings = with_roster(before, changed.entries)
        self._config.settings = settings
        self._peers.perform(changed)
        self._join_service.poll()
        if settings.extra_args is not before.extra_args:
            self._loop.call_soon(self.handle, ExtraArgsChanged(settings.extra_args))

    def _apply_directors(self, changed: DirectorsChanged) -> None:
        self._records.save(changed)
        self._config.settings = with_directors(self._config.settings, changed.record)
        self._peers.change_directors(changed)
        self._loop.call_later(ROLE_RESTART_DELAY_S, self._restart_in_new_role)

    @property
    def _has_new_role(self) -> bool:
        return self._config.settings.is_member != self._runs_as_member

    def _restart_in_new_role(self) -> None:
        """Restart the agent once a change of its role (director or member) has been saved."""
        if not self._has_new_role or self._orphan_keeper is not None:
            return
        if self._records.is_role_saved:
            role = "member" if self._config.settings.is_member else "director"
            self._log.write("info", "the agent is restarting in its new role", [("role", role)])
            self._restarts = True
            self._leave()
        else:
            self._loop.call_later(ROLE_RESTART_DELAY_S, self._restart_in_new_role)

    @property
    def restarts(self) -> bool:
        """Whether the agent has stopped only in order to restart in another role."""
        return self._restarts and not self._is_stopping

    def _role_warnings(self) -> tuple[Notice, ...]:
        if not self._has_new_role or self._records.is_role_saved:
            return ()
        return (
            Notice(
                "role_not_saved",
                "this host was promoted or demoted, but cannot take up its new role, because the "
                "role cannot be saved",
                "set state_dir, or check its disk",
            ),
        )

    def _set_timer(self, now: float) -> None:
        due_s = self._core.deadline()
        if due_s == self._due_s and self._timer is not None:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        self._due_s = due_s
        if due_s is not None:
            self._timer = self._loop.call_later(max(0.0, due_s - now), self._wake)

    def _wake(self) -> None:
        self._timer = None
        self.handle(Wake())

    # --- timers, adapter callbacks and commands --------------------------------------------

    def _tick(self) -> None:
        settings = self._config.settings
        wall_ms = wall_clock_ms()
        self._peers.poll()
        self._router.poll()
        self._permits.poll()
        self._join_service.poll()
        if self._state_lock is not None:
            self._state_lock.refresh_in_background()
        self._log.retry()

        if not self._control_socket.has_client():
            self._events.availability.observe(wall_ms, {})
        valid_s = settings.tick_period_s + TICK_DELAY_MAX_S
        self._events.availability.tick(wall_ms, round(1000 * valid_s))

        if self._rules.is_director(self._name()):
            self._sections.adopt(self._link.status.loaded_sections, self._rules.sections)

        machine = self._machine.describe(settings)
        warnings = self._host_warnings()
        stall = self._watch.poll()
        # The core sets its wall clock from this, so the time spent above must not make it lag.
        wall_ms = wall_clock_ms()
        silent = self._permits.status.silent
        self.handle(LocalTick(self._name(), wall_ms, wall_ms, warnings, machine, *stall, silent))
        self._loop.call_later(settings.tick_period_s, self._tick)

    def _send_heartbeat(self) -> None:
        self._link.send_heartbeat()
        self._link.ping()
        self._loop.call_later(HEARTBEAT_PERIOD_S, self._send_heartbeat)

    def _probe_http_server(self) -> None:
        self._http_watch.probe()
        self._loop.call_later(PROBE_PERIOD_S, self._probe_http_server)

    def _is_http_server_running(self) -> bool:
        reports = self._core.infos(HTTP_SERVER)
        name = self._name()
        return any(e.address == name and e.info.state is ProcessState.RUNNING for e in reports)

    def _on_tap_input(self, input_: ProcessListLoaded | TapRecord) -> None:
        self._is_last_to_stop |= _is_own_stop(input_)
        if self._checks is None and any(
            each.run and each.run.health for each in reports_in(input_)
        ):
            self._start_checks()
        self.handle(input_)
        if isinstance(input_, ProcessChanged):
            self._watch.observe(input_)

    def serve_member(self, member: str, request: bytes, respond: ResponseCallback) -> None:
        """Handle a request from a member host, which gets the cluster state through this agent.

        The request is ignored if the agent is exiting.
        """
        if not self._exit_status.done():
            self._router.serve(member, request, respond)

    def _with_own_warnings(self, view: ClusterView) -> ClusterView:
        # A suspended member ignores the directors, so do not warn that they are unreachable.
        relay_warnings = () if self._core.own_name.is_suspended else self._router.warnings()
        shared = (each.reported_by(view.local) for each in self._host_warnings())
        own = (*shared, *self._peers.warnings(view), *self._join_service.warnings())
        own = tuple(each.about(f"host:{view.local}") for each in own)
        notices = (*relay_warnings, *view.notices, *own, *self._rules.host_warnings())
        notes = (*view.notes, *self._peers.engine.notes())
        return dataclasses.replace(view, notices=notices, notes=notes)

    def _host_warnings(self) -> tuple[Notice, ...]:
        """Return the warnings about this host, which are shown on all hosts of the cluster."""
        found = (*self._records.warnings(), *self._events.warnings(), *near_limits())
        return (
            *found,
            *(self._table_writer.warnings() if self._table_writer is not None else ()),
            *self._rules.file_warnings(),
            *self._sections.warnings(
                self._link.status,
                self._rules.sections,
                is_director=self._rules.is_director(self._name()),
            ),
            *self._alarm_saver.warnings(),
            *self._guard.warnings(),
            *self._permits.warnings(),
            *self._role_warnings(),
            *self._log.warnings(),
            *self._peers.host_warnings(),
            *self._router.host_warnings(),
            *self._control_socket.warnings,
            *self._http_watch.warnings(),
            *self._link.status.warnings,
            *(self._checks.warnings() if self._checks is not None else ()),
            *(self._state_lock.warnings() if self._state_lock is not None else ()),
        )

    def _command_context(self) -> handlers.CommandContext:
        settings = self._config.settings
        return handlers.CommandContext(
            lambda: self._router.complete_view(self._with_own_warnings(self._core.view())),
            self._core.addresses(),
            self._core.infos,
            self._explain,
            self._core.snapshot,
            self._core.rules,
            self._events.history.since,
            handlers.Strategies(
                settings.auto_fence,
                settings.starting_strategy,
                settings.conciliation_strategy,
                settings.extra_args,
            ),
            self._events.stream,
            self._router.cluster_info(),
            join_handler=self._join_service,
            rules_checker=self._rules,
            preview_removal=self._core.preview_removal,
            backups=BackupFile(self._core.backups, settings.cluster_name),
            availability=self._events.availability.of,
            why_application=self._core.why_application,
            may_run_unreported=self._core.may_run_unreported,
            read_events=self._events.read_period,
            down_now=self._events.history.down_now,
            local_host=self._name(),
            make_application_view=lambda name: self._router.complete_view(
                self._core.application_view(name)
            ),
        )

    def _explain(self, namespec: str) -> ProcessExplanation | None:
        found = self._core.why(namespec)
        if found is None or not self._config.settings.is_member:
            return found
        process_key = found.status.application_name, found.status.process_name
        shown = self._router.complete_view(self._core.view()).processes
        status = next(
            each for each in shown if (each.application_name, each.process_name) == process_key
        )
        return dataclasses.replace(found, status=status)

    def handle_call(self, call: CallFrame) -> None:
        """Run a command that was received through supervisord's XML-RPC interface."""
        params = [msgspec.json.decode(param) for param in call.params]
        by = call.by if CALLER_NAME.fullmatch(call.by) else ""
        send = partial(self._link.respond, call.id)
        invocation = Invocation(
            call.id,
            call.method,
            params,
            send,
            by,
            call.role,
            is_from_supervisorctl=call.is_from_supervisorctl,
        )

        if by and call.method in ROUTED and ROUTED[call.method].is_mutating:
            invocation = logged(invocation, "command received on the unix socket", self._perform)
        self._run(invocation)

    def _run(self, call: Invocation) -> None:
        self._router.run(call)

    def _adopt_rules(self, groups: GroupSections, reply: Reply) -> None:
        try:
            command = adopt_rules(self._command_context(), groups)
        except handlers.CommandRejectedError as error:
            reply(fault=error.fault, text=error.text)
            return

        if command is None:
            reply(result=True)
        else:
            self._commands.defer(Invocation("adoption", "adoption", (), reply), command)

    def _name(self) -> str:
        return self._config.settings.local.name

    def _summary_update(self) -> SummaryUpdate:
        """Return the summary for the HTTP server, and count its health statuses as availability.

        Computing these statuses is slow, so a host without an HTTP server records no availability.
        Neither does a host without a master and a quorum, because its view may be incomplete.
        """
        summary = self._router.summary()
        health = summary.application_health if summary.master and summary.quorum else {}
        now_ms = wall_clock_ms()
        self._events.availability.observe(now_ms, health)
        planned = (name for plan in summary.plans for name in (*plan["active"], *plan["waiting"]))
        self._events.history.add_outages(now_ms, health, planned)
        port = self._config.settings.event_port if self._events.has_local_port else None
        return SummaryUpdate(summary, port, self._core.ips())

    def _local_summary(self) -> ClusterSummary:
        view = self._router.complete_view(self._with_own_warnings(self._core.brief_view()))
        return cluster_summary(view, self._core.rules, self._events.stream)

    def _metrics(self) -> AgentMetrics:
        return metrics(
            self._core.peer_list(self._name()),
            self._core.rules,
            self._events.journal_counts(),
            self._router.nats_metrics(),
        )

    def _local_infos(self) -> tuple[ProcessInfo, ...]:
        snapshot = self._core.peer_list(self._name())
        return snapshot.processes if snapshot is not None else ()

    # --- shutdown --------------------------------------------------------------------------

    def _on_stop_signal(self) -> None:
        """Begin to shut down, but first wait for the events that supervisord has already sent.

        Supervisord stops the agent last, so these events report the stops of all other programs.
        """
        self._is_stopping = True
        last_s = LAST_RECORDS_TIMEOUT_S if self._orphan_keeper is None else 0
        self._loop.call_later(last_s, self._leave_unless_programs_stop)
        self._leave_if_done()

    def _leave_if_done(self) -> None:
        # The signal and the record of this agent's stop can arrive in either order.
        if self._is_stopping and self._is_last_to_stop and self._core.may_exit:
            self._loop.call_soon(self._leave)

    def _leave_unless_programs_stop(self) -> None:
        """Exit, unless supervisord is shutting down and has yet to send its own stop signal.

        systemd can signal all processes of a service at once. If the agent exited then, no other
        host would learn when the programs have stopped.
        """
        is_early = self._core.is_shutting_down and not self._is_last_to_stop
        if self._orphan_keeper is not None:
            self._leave()
        elif is_early:
            return
        elif self._core.is_handing_over:
            self._loop.call_later(HANDOVER_TIMEOUT_S, self._leave)
        else:
            self._leave()

    def _leave(self, with_supervisord: bool = False) -> None:
        if not self._exit_status.done():
            self.handle(AgentLeaving(with_supervisord))
            if self._orphan_probe_server is not None:
                self._orphan_probe_server.close(hands_over=not with_supervisord)
            self._exit_status.set_result(0 if self._orphan_keeper is None else EXIT_GONE)

    def _has_all_events(self) -> bool:
        """Return whether supervisord is exiting, and only the exit of this agent is to come."""
        is_orderly = self._exit_status.done() and self._exit_status.result() == 0
        if not (is_orderly and self._core.is_shutting_down):
            return False

        # An operator may have stopped the agent just before the shutdown.
        alive = [info.pid for info in self._local_infos() if info.state in PRESENT_STATES]
        return self._is_last_to_stop and alive == [os.getpid()]

    def _mark_events_complete(self) -> None:
        state_dir = self._config.settings.state_dir
        assert state_dir is not None, "the journal is in it"
        try:
            event_marker.mark_complete(state_dir)
        except OSError as error:
            self._log.write(
                "warn",
                "cannot record the orderly shutdown, so clients may be notified of lost events. "
                "Hint: check the disk of state_dir",
                [("why", error)],
            )

    def handle_supervisord_death(self) -> None:
        """Watch the programs that a dead supervisord has left running, until they exit."""
        local = self._config.settings.local.name
        snapshot = self._core.peer_list(local)
        if self._exit_status.done():
            return
        if snapshot is None:  # supervisord died before it sent its process list
            self._exit_status.set_result(EXIT_GONE)
            return

        self._orphan_probe_server = OrphanProbeServer(
            self._hello.boot, self._peers.liveness.endpoint(), self._log
        )
        self._orphan_keeper = OrphanKeeper(
            local,
            snapshot,
            self.handle,
            self._leave,
            self._log,
            self._link.instructions,
            self._link.loaded_checks,
        )

        self._actions.replace_supervisord(self._orphan_keeper)
        if self._checks is not None:
            self._checks.replace_supervisord(self._orphan_keeper)
        self._orphan_keeper.start(self._hello.pid_table_path, self._hello.supervisord_pid)


def _now_s() -> float:
    """Return monotonic seconds that include time spent in suspend (semantics, section 3)."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _is_own_stop(input_: object) -> bool:
    return (
        isinstance(input_, ProcessChanged)
        and input_.pid == os.getpid()
        and input_.state is ProcessState.STOPPING
    )
