"""The agent: one process per address, a program of the supervisord that it serves.

`agent/startup.py` turns the options into what is composed here.
"""

from __future__ import annotations

import asyncio
import dataclasses
import os
import secrets
import signal
import time
from functools import partial

import msgspec
import zmq

from supvisors import __version__
from supvisors.agent import handlers
from supvisors.agent.backup_file import BackupFile
from supvisors.agent.command_runner import CommandRunner, Invocation
from supvisors.agent.control_socket import ControlSocket, ControlSocketServices, order_facts
from supvisors.agent.director_role import check_director, with_public_keys
from supvisors.agent.engines import interest_of, make_engine
from supvisors.agent.handlers.queries import board, metrics
from supvisors.agent.input_limits import input_limit
from supvisors.agent.input_trace import InputTrace
from supvisors.agent.join import JoinService
from supvisors.agent.liveness_monitor import LivenessMonitor
from supvisors.agent.local_actions import LocalActions
from supvisors.agent.maintenance import HostMaintenance
from supvisors.agent.orphan_keeper import OrphanKeeper, OrphanProbeServer
from supvisors.agent.own_machine import OwnMachine
from supvisors.agent.peers import PeerBus
from supvisors.agent.router import Router, RouterServices
from supvisors.agent.rules_source import RulesSource
from supvisors.agent.startup import (
    StartupError,
    keys_in,
    lock_state_dir,
    make_room,
    open_engine,
    open_events,
    open_log,
    read_directors,
    read_roster,
    read_rules,
    read_settings,
    security_of,
)
from supvisors.agent.statistics import LocalStatistics
from supvisors.agent.tap_frames import CallFrame, HelloFrame
from supvisors.agent.tap_link import TapLink
from supvisors.agent.tick_phase import until_next_tick_s
from supvisors.api.control_socket import AgentMetrics, ClusterSummary, SummaryUpdate
from supvisors.api.roles import CALLER_NAME
from supvisors.api.table import ROUTED
from supvisors.bus import Answered, LocalAgent, NatsFact
from supvisors.config import Settings, digests, shared_options
from supvisors.core import ClusterView, Core, CoreOptions, PeerLimits, Policy
from supvisors.core.inputs import (
    AgentLeaving,
    BusFact,
    ExtraArgsChanged,
    HolderResponded,
    Input,
    LocalTick,
    NatsLink,
    PeerSnapshot,
    ProbeReport,
    ProcessChanged,
    ProcessListLoaded,
    TableSaved,
    TapRecord,
    Wake,
)
from supvisors.core.messages import Digests, HostSets
from supvisors.core.outputs import (
    CompleteRequest,
    DirectorsChanged,
    EventOutput,
    InstructPlugin,
    LogEntry,
    Output,
    Persist,
    PersistRules,
    RosterChanged,
    RunLocal,
    SaveTable,
)
from supvisors.core.view import Why
from supvisors.model import ProcessInfo, ProcessState, Topology
from supvisors.publisher import HOST
from supvisors.rules import ClusterRules
from supvisors.storage.roster_file import with_directors, with_roster
from supvisors.storage.saved_records import SavedRecords
from supvisors.storage.table_file import TableWriter
from supvisors.system.file_limit import near_limits
from supvisors.system.log import Log
from supvisors.system.mapped_position import MappedPosition
from supvisors.system.receive_guard import ReceiveGuard

#: From binding the event port to the first publication, so that subscribers that wait for
#: the port hear INITIALIZATION.
FIRST_PUBLICATION_DELAY_S = 0.3
#: Supervisord hears from the agent this often, whatever `tick_period` is.
HEARTBEAT_PERIOD_S = 1.0
#: How long an agent that is told to end waits for the last records, and to leave the voters.
LAST_RECORDS_TIMEOUT_S = 1.0
#: From a change of this host's role to the restart, so that responses and heartbeats still leave.
ROLE_RESTART_DELAY_S = 1.0

EXIT_GONE = 1


class Agent:
    """One agent: its adapters, its core, and the ring between them."""

    def __init__(
        self,
        tap: str,
        position: MappedPosition,
        trace: InputTrace | None,
        log: Log,
        end: asyncio.Future[int],
    ) -> None:
        self._trace = trace
        self._log = log
        self._end = end
        self._loop = asyncio.get_running_loop()
        self._link = TapLink(tap, position, log, self._called, self._gone, end.done)
        self._context = zmq.Context()
        self._timer: asyncio.TimerHandle | None = None
        self._due_s: float | None = None
        self._is_started = False
        self._leaving = False
        #: what the engine has said of its hub before the core could hear it
        self._early_link: NatsLink | None = None
        self._keeper: OrphanKeeper | None = None
        self._table: TableWriter | None = None
        #: supervisord has sent its last record, and this agent exits as soon as the core allows
        self._is_last_to_stop = False
        self._restarts = False
        self._stand_in: OrphanProbeServer | None = None
        self._desk = ControlSocket(
            ControlSocketServices(self._name, self._run, self._board, self._metrics, self._perform)
        )
        self._commands = CommandRunner(
            self._command_context, self._turn, self._desk.call_http_server, lambda: self._registers
        )

    async def serve(self, desk: str | None) -> None:
        """Connect, check the options, open the ports, and let the ring turn.

        Args:
            desk: path of the socket for the door, None without a door.

        Raises:
            TapError: supervisord does not answer.
            StartupError: the options cannot be served; supervisord was told.
        """
        hello = await self._link.open()
        try:
            await self._compose(hello)
        except StartupError as refusal:
            self._link.refuse(str(refusal), is_temporary=refusal.is_temporary)
            await asyncio.sleep(0)  # the line leaves before the process does
            self._link.close()
            raise
        self._link.serves()
        self._machine = OwnMachine(self._peers.witnesses.secret, self._settings_in_use)
        self._runs_as_member = self._settings_in_use.is_member
        self._open_table(self._settings_in_use)
        self._loop.add_signal_handler(signal.SIGTERM, self._told_to_end)
        self._loop.add_signal_handler(signal.SIGINT, self._told_to_end)
        settings = self._settings_in_use
        self._log.write(
            "info",
            "agent ready",
            [
                ("version", __version__),
                ("address", settings.local.name),
                ("event_port", f"{HOST}:{settings.event_port}"),
                ("supervisord_pid", hello.supervisord_pid),
                ("boot", hello.boot),
            ],
        )
        self._beat()
        await asyncio.sleep(FIRST_PUBLICATION_DELAY_S)
        self._is_started = True
        table = self._table.load() if self._table is not None else None
        started = self._registers.load(self._events.told)
        self._turn(
            dataclasses.replace(
                started,
                roster=self._roster,
                table=table,
                rules=self._rules.stored,
                directors=self._saved_directors,
            )
        )
        if self._early_link is not None:
            self._turn(self._early_link)
        self._tick()
        self._link.start(settings.local.name, self._from_tap)
        if desk is not None:
            await self._desk.open(desk)

    async def _compose(self, hello: HelloFrame) -> None:
        settings = read_settings(hello, self._log)
        open_log(settings, hello, self._log)
        self._hello = hello
        self._registers = SavedRecords(settings.state_dir, self._log)
        # before `state_dir` is believed
        written = settings
        found = security_of(settings, hello)
        self._state_lock = lock_state_dir(settings, hello)
        settings, self._saved_directors = read_directors(written, self._registers, self._log)
        settings, self._roster = read_roster(settings, hello, self._registers, self._log)
        self._settings_in_use = settings
        name = settings.local.name
        self._start_guard()
        rules = self._open_rules(settings, hello)
        measure = LocalStatistics(name, settings.statistics, self._local_infos).read
        self._actions = LocalActions(
            self._link,
            self._turn,
            measure,
            HostMaintenance(hello).perform,
            lambda host_count: check_director(self._settings_in_use, host_count, self._log),
        )
        if settings is not written:  # other hosts need other keys
            found = security_of(settings, hello)
        keys = keys_in(found, self._log)
        self._newcomers = JoinService(
            lambda: self._settings_in_use,
            lambda: self._roster,
            self._commands.defer,
            keys is not None,
            self._log,
            stored_rules=self._rules.stored_text,
        )
        make_room(settings, hello, self._context, keys)
        incarnation = secrets.token_hex(8)
        witnesses = LivenessMonitor(settings, hello.witness, self._link, self._from_bus, self._log)
        self._core = Core(
            [entry.name for entry in self._roster],
            name,
            _core_options(settings),
            incarnation=incarnation,
            digests=dataclasses.replace(_digests(settings), rules=rules.digest),
            rules=rules,
            parse_rules=self._rules.rules_for_core,
            witness=witnesses.secret,
        )
        self._events = events = await open_events(settings, hello, keys, self._log)
        agent = LocalAgent(
            incarnation,
            self._peer_list,
            self._from_bus,
            events.recall,
            self._serve_member,
            self._from_hub,
            interest_of(settings),
            settings.directors,
            self._core.own_name,
        )
        engine, store = await open_engine(
            settings, hello, lambda: make_engine(settings, self._context, keys, agent, self._log)
        )
        self._peers = PeerBus(name, engine, store, agent, witnesses)
        services = RouterServices(
            self._core,
            events,
            self._commands.run,
            self._own_board,
            self._perform,
            self._desk.has_door,
            self._desk.changed,
            lambda: self._core.rules,
        )
        self._outlet = Router(services)
        if settings.topology is not Topology.MESH:
            from supvisors.agent.relay.router import RelayRouter  # a mesh starts without it

            self._outlet = RelayRouter(settings, services, self._peers, store, self._log)

    def _open_rules(self, settings: Settings, hello: HelloFrame) -> ClusterRules:
        """Load the stored rules, and return those of the local file."""
        stored = self._registers.load_rules()
        file_rules = read_rules(settings, hello, self._log, is_needed=not stored.timestamp)
        self._rules = RulesSource(lambda: self._settings_in_use, file_rules, stored)
        return file_rules

    def _open_table(self, settings: Settings) -> None:
        def done(is_saved: bool) -> None:
            self._loop.call_soon_threadsafe(self._turn, TableSaved(is_saved))

        if settings.state_dir is not None:
            self._table = TableWriter(settings.state_dir, self._log, done)

    def _start_guard(self) -> None:
        self._guard = ReceiveGuard(lambda *ends: input_limit(self._settings_in_use, *ends))
        self._guard.start(self._guard_failed)

    def _guard_failed(self, error: Exception) -> None:
        context = {
            "message": "the thread that limits how much memory incoming messages use failed",
            "exception": error,
        }
        self._loop.call_soon_threadsafe(self._loop.call_exception_handler, context)

    async def close(self) -> None:
        """Let the last messages leave and close everything."""
        self._guard.close()
        self._link.close()
        self._newcomers.close()
        self._outlet.close()
        await self._peers.close()
        self._registers.close()
        self._events.close()
        self._context.term()
        self._desk.close()

    # --- the ring --------------------------------------------------------------------------

    def _turn(self, input_: Input) -> None:
        if self._end.done():  # what still comes in while we close is our successor's
            return
        now = _now_s()
        outputs = self._core.handle(now, input_)
        for output in outputs:
            self._perform(output)
        if self._trace is not None:
            self._trace.write(now, input_)
        self._set_timer(now)
        if self._is_last_to_stop and self._core.may_exit:
            self._loop.call_soon(self._leave)

    def _perform(self, output: Output) -> None:
        match output:
            case _ if isinstance(output, EventOutput):
                self._outlet.publish(output)
                self._desk.changed()
            case LogEntry():
                self._log.write(output.level, output.reason, output.facts)
                self._events.history.take(output)
                if output.level != "debug":
                    self._desk.changed()
            case _ if isinstance(output, Persist):
                self._persist(output)
            case SaveTable(saved):
                assert self._table is not None, "the core saves only if it has a disk"
                self._table.save(saved)
            case RosterChanged() | DirectorsChanged():
                self._take_membership(output)
            case InstructPlugin(instructions):
                self._link.instruct(instructions)
                self._registers.save_instructions(instructions)
            case RunLocal():
                self._actions.perform(output)
            case CompleteRequest():
                self._commands.complete(output)
            case _:
                self._peers.perform(output)

    def _take_membership(self, changed: RosterChanged | DirectorsChanged) -> None:
        if isinstance(changed, RosterChanged):
            self._take_roster(changed)
        else:
            self._take_directors(changed)

    def _persist(self, output: Persist) -> None:
        self._registers.keep(output)
        if isinstance(output, PersistRules):
            self._rules.take(output.record)

    def _take_roster(self, changed: RosterChanged) -> None:
        self._registers.keep(changed)
        self._roster = changed.entries
        before = self._settings_in_use
        self._settings_in_use = settings = with_roster(before, changed.entries)
        self._peers.perform(changed)
        self._newcomers.look()
        if settings.extra_args is not before.extra_args:
            self._loop.call_soon(self._turn, ExtraArgsChanged(settings.extra_args))

    def _take_directors(self, changed: DirectorsChanged) -> None:
        self._registers.keep(changed)
        self._settings_in_use = with_directors(self._settings_in_use, changed.record)
        self._peers.change_directors(changed)
        self._loop.call_later(ROLE_RESTART_DELAY_S, self._restart_in_new_role)

    @property
    def _has_new_role(self) -> bool:
        return self._settings_in_use.is_member != self._runs_as_member

    def _restart_in_new_role(self) -> None:
        """Restart if this host was promoted or demoted, as soon as the next agent will know."""
        if not self._has_new_role or self._keeper is not None:
            return
        if self._registers.is_role_saved:
            role = "member" if self._settings_in_use.is_member else "director"
            self._log.write("info", "the agent is restarting in its new role", [("role", role)])
            self._restarts = True
            self._leave()
        else:
            self._loop.call_later(ROLE_RESTART_DELAY_S, self._restart_in_new_role)

    @property
    def restarts(self) -> bool:
        """Whether this agent has ended only to start again in another role."""
        return self._restarts and not self._leaving

    def _role_warnings(self) -> tuple[str, ...]:
        if not self._has_new_role or self._registers.is_role_saved:
            return ()
        return (
            "this host was promoted or demoted, but cannot take up its new role, because the role "
            "cannot be saved. Hint: set state_dir, or check its disk",
        )

    def _peer_list(self, address: str, had: HostSets | None = None, /) -> PeerSnapshot | None:
        snapshot = self._core.peer_list(address, had)
        if snapshot is not None and snapshot.roster and had is not None and had.member:
            return with_public_keys(self._settings_in_use, snapshot)
        return snapshot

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
        self._turn(Wake())

    # --- what comes in ---------------------------------------------------------------------

    def _tick(self) -> None:
        settings = self._settings_in_use
        wall_ms = time.time_ns() // 1_000_000
        self._peers.look()
        self._outlet.look()
        self._newcomers.look()
        if self._state_lock is not None:
            self._state_lock.refresh_in_background()
        self._log.retry()
        machine = self._machine.describe(settings)
        self._turn(LocalTick(settings.local.name, wall_ms, wall_ms, self._troubles(), machine))
        count = None if settings.is_member else len(settings.addresses)
        delay_s = until_next_tick_s(settings.tick_period_s, time.time(), count)
        self._loop.call_later(delay_s, self._tick)

    def _beat(self) -> None:
        self._link.heartbeat()
        self._loop.call_later(HEARTBEAT_PERIOD_S, self._beat)

    def _from_tap(self, input_: ProcessListLoaded | TapRecord) -> None:
        self._turn(input_)
        if self._leaving and _is_own_stop(input_):
            self._is_last_to_stop = True
            if self._core.may_exit:
                self._leave()

    def _from_bus(self, fact: BusFact | ProbeReport | HolderResponded) -> None:
        if self._is_started:  # what comes before is told again at the next beat
            self._turn(fact)

    def _from_hub(self, fact: NatsFact) -> None:
        if self._is_started:
            self._turn(fact)
        elif isinstance(fact, NatsLink):
            self._early_link = fact

    def _serve_member(self, member: str, request: bytes, answer: Answered) -> None:
        if self._is_started and not self._end.done():
            self._outlet.serve(member, request, answer)

    def _view(self) -> ClusterView:
        view = self._core.view()
        # A suspended member does not use the directors, which is no fault of the network.
        relay_warnings = () if self._core.own_name.is_suspended else self._outlet.warnings()
        warnings = (*relay_warnings, *view.warnings, *self._troubles())
        warnings = (*warnings, *self._peers.warnings(view), *self._newcomers.warnings())
        warnings = (*warnings, *self._rules.host_warnings())
        return dataclasses.replace(view, warnings=warnings, notes=tuple(self._peers.engine.notes()))

    def _troubles(self) -> tuple[str, ...]:
        """Return what is wrong on this very host, for the operators of all."""
        found = (*self._registers.warnings(), *self._events.warnings(), *near_limits())
        return (
            *found,
            *(self._table.warnings() if self._table is not None else ()),
            *self._rules.file_warnings(),
            *self._guard.warnings(),
            *self._role_warnings(),
            *self._log.warnings(),
            *self._peers.engine.troubles(),
            *self._outlet.troubles(),
            *self._desk.warnings,
            *self._link.warnings,
            *(self._state_lock.warnings() if self._state_lock is not None else ()),
        )

    def _command_context(self) -> handlers.CommandContext:
        settings = self._settings_in_use
        return handlers.CommandContext(
            lambda: self._outlet.completed(self._view()),
            self._core.addresses(),
            self._core.infos,
            self._why,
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
            self._outlet.cluster(),
            newcomers=self._newcomers,
            rules_checker=self._rules,
            preview_removal=self._core.preview_removal,
            backups=BackupFile(self._core.backups, settings.cluster_name),
        )

    def _why(self, namespec: str) -> Why | None:
        found = self._core.why(namespec)
        if found is None or not self._settings_in_use.is_member:
            return found
        about = found.status.application_name, found.status.process_name
        shown = self._outlet.completed(self._core.view()).processes
        status = next(each for each in shown if (each.application_name, each.process_name) == about)
        return dataclasses.replace(found, status=status)

    def _called(self, call: CallFrame) -> None:
        params = [msgspec.json.decode(param) for param in call.params]
        by = call.by if CALLER_NAME.fullmatch(call.by) else ""
        send = partial(self._link.answer, call.id)
        asked = Invocation(call.id, call.method, params, send, by, call.role)
        if by and call.method in ROUTED and ROUTED[call.method].acts:
            self._perform(LogEntry("command received on the unix socket", order_facts(asked)))
        self._run(asked)

    def _run(self, call: Invocation) -> None:
        self._outlet.run(call)

    def _name(self) -> str:
        return self._settings_in_use.local.name

    def _board(self) -> SummaryUpdate:
        return SummaryUpdate(self._outlet.board(), self._settings_in_use.event_port)

    def _own_board(self) -> ClusterSummary:
        return board(self._view(), self._events.stream)

    def _metrics(self) -> AgentMetrics:
        return metrics(
            self._local_infos(), self._events.journal_counts(), self._outlet.nats_metrics()
        )

    def _local_infos(self) -> tuple[ProcessInfo, ...]:
        snapshot = self._core.peer_list(self._name())
        return snapshot.processes if snapshot is not None else ()

    # --- the end ---------------------------------------------------------------------------

    def _told_to_end(self) -> None:
        """Supervisord stops us last: what it has told before is heard before we go."""
        if not self._leaving:
            self._leaving = True
            last_s = LAST_RECORDS_TIMEOUT_S if self._keeper is None else 0
            self._loop.call_later(last_s, self._leave)

    def _leave(self, with_supervisord: bool = False) -> None:
        if not self._end.done():
            self._turn(AgentLeaving(with_supervisord))
            if self._stand_in is not None:
                self._stand_in.close(hands_over=not with_supervisord)
            self._end.set_result(0 if self._keeper is None else EXIT_GONE)

    def _gone(self) -> None:
        """Supervisord died alone: what it left running is looked after until it ends."""
        self._log.write("critical", "supervisord has died")
        local = self._settings_in_use.local.name
        snapshot = self._core.peer_list(local)
        if self._end.done():
            return
        if snapshot is None:  # it never told us what it runs
            self._end.set_result(EXIT_GONE)
            return
        self._stand_in = OrphanProbeServer(
            self._hello.boot, self._peers.witnesses.place(), self._log
        )
        self._keeper = OrphanKeeper(
            local, snapshot, self._turn, self._leave, self._log, self._link.instructions
        )
        self._actions.hand_over(self._keeper)
        self._keeper.begin(self._hello.roll, self._hello.supervisord_pid)


def _core_options(settings: Settings) -> CoreOptions:
    return CoreOptions(
        PeerLimits(
            settings.tick_period_s,
            settings.inactivity_ticks,
            settings.synchro_timeout_s,
            settings.auto_fence,
        ),
        None if settings.quorum_follows else settings.quorum,
        settings.directors,
        Policy(settings.starting_strategy, settings.conciliation_strategy, settings.extra_args),
        is_batched=True,
        topology=settings.topology,
        endpoint=(settings.local.host, settings.internal_port) if settings.servers else None,
        changed_digests=_digests(settings, is_growing=True),
        consoles=settings.consoles,
        digests_without_directors=_digests(dataclasses.replace(settings, directors=())),
    )


def _digests(settings: Settings, *, is_growing: bool = False) -> Digests:
    hashes = digests(settings, is_growing=is_growing)
    options = shared_options(settings, is_growing=is_growing)
    return Digests(*hashes, options=options, version=__version__)


def _now_s() -> float:
    """Time that goes on while the machine is suspended (semantics, section 3), in s."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _is_own_stop(input_: object) -> bool:
    return (
        isinstance(input_, ProcessChanged)
        and input_.pid == os.getpid()
        and input_.state is ProcessState.STOPPING
    )
