"""A simulated host: a supervisord, its agent, their clocks and their disk.

A frozen process loses no timers and no messages. They are all delivered late when it thaws, with
the incoming messages either before or after its own timers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Any, Final, Literal, Protocol

from supvisors.bus import Interest, LocalAgent
from supvisors.core import ClusterView, Core, CoreOptions
from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.protocol.inputs import (
    AgentLeaving,
    BusInput,
    Input,
    LocalResult,
    LocalTick,
    ProcessListLoaded,
    Started,
    SupervisordDied,
    TableSaved,
    TapRecord,
    Wake,
)
from supvisors.core.protocol.messages import (
    Absence,
    Digests,
    EventHistory,
    Fence,
    Heartbeat,
    HistoryQuery,
    HostLost,
    RosterEntry,
    Vote,
)
from supvisors.core.protocol.outputs import (
    AppendRecord,
    ConfigurePermits,
    CutLink,
    DirectorsChanged,
    EventGap,
    EventsBegin,
    FetchHistory,
    FetchStream,
    InstructPlugin,
    LeaseOutput,
    MonitorProbes,
    Output,
    Persist,
    PersistAbsences,
    PersistDesiredState,
    PersistFences,
    PersistReports,
    PersistRules,
    ProbeHolders,
    ProbeTarget,
    Publish,
    ReadLease,
    ReadTableStream,
    RestoreLink,
    RosterChanged,
    RunLocal,
    SaveTable,
    SendCall,
    SendCallResult,
    SendHeartbeat,
    SendNameMessage,
    SendTableMessage,
    TableStreamOutput,
    WriteLease,
    WriteTableStream,
)
from supvisors.core.protocol.records import NO_STORED_RULES, DesiredState, DirectorRecord, Machine
from supvisors.core.rulebook import RuleBook, RulesParser, RulesRestorer
from supvisors.domain.model import HealthState, Topology
from supvisors.domain.process_info import ProcessInfo
from supvisors.journal.recall import EventRing
from supvisors.supervision.permits.issuer import StandingPermit
from tests.support.bus.memory_bus import MemoryTransport
from tests.support.checker.history import Configuration, Ending, FaultKind, History
from tests.support.sim.invariant import InvariantError
from tests.support.sim.permits import Guard, Guards
from tests.support.sim.recorder import HostRecorder
from tests.support.sim.releases import DeployingSupervisord, Files, restore_rules
from tests.support.sim.scheduler import Action, Scheduler
from tests.support.sim.storage import Disk
from tests.support.sim.supervisord import PluginFiles, Supervisord
from tests.support.sim.workload import PLAIN, Key, Workload

WALL_BEGIN_S: Final = 1_700_000_000.0
#: The plugin's watchdog replaces an agent that sent no heartbeat for three TICK_5 events.
WATCHDOG_S: Final = 15.0
#: How long an agent takes to start, at least and at most.
AGENT_START_S: Final = (0.1, 0.5)
#: The longest delay of a command to supervisord, and of its response.
LINK_S: Final = 0.02
#: How many process events the journal of a host holds.
JOURNAL_EVENTS: Final = 100_000
#: The most wake-ups that a core may request for the same instant.
WAKES_MAX: Final = 20
#: For how long a host that shuts down may need a standing permit.
SHUTDOWN_S: Final = 15.0
#: An agent that shuts down waits for up to a second to leave the voters, in this many steps.
EXIT_WAITS: Final = 20
#: One of two hosts waits this many times as long.
HANDOVER_FACTOR: Final = 5
#: As in `agent/agent.py`.
ROLE_RESTART_DELAY_S: Final = 1.0

TakeFact = Callable[[BusInput], None]


class Net(Protocol):
    """The interface of the network that a host uses."""

    def attach(self, address: str, peers: Sequence[str], agent: LocalAgent) -> MemoryTransport: ...


class Servers(Protocol):
    """The interface of the NATS servers that an agent uses, apart from messaging."""

    def connect(self, agent: Agent) -> None: ...

    def lease(self, agent: Agent, operation: LeaseOutput) -> None: ...

    def table_stream(self, agent: Agent, operation: TableStreamOutput) -> None: ...

    def store(self, agent: Agent, event: Publish) -> None: ...

    def read_history(self, agent: Agent, wanted: HistoryQuery) -> None: ...


class Listener(Protocol):
    """An observer of the agents, for the invariants and the trace."""

    def before(self, agent: Agent, input_: Input) -> None: ...

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None: ...


@dataclass
class Setting:
    """The configuration of a host.

    Attributes:
        addresses: the address list in this host's configuration.
        limits: the options for failure detection.
        workload: its programs and rules.
        make_core: creates the core of its agents. Tests of the simulator pass broken cores.
        servers: the NATS servers, or None outside NATS mode.
        clock_rate: the seconds that its monotonic clock counts in one true second.
        ip: the IP address with which it boots first, or '' if it reports no `Machine`.
    """

    address: str
    addresses: tuple[str, ...]
    limits: PeerLimits
    workload: Workload = PLAIN
    make_core: type[Core] = Core
    topology: Topology = Topology.MESH
    directors: tuple[str, ...] = ()
    servers: Servers | None = None
    clock_rate: float = 1.0
    ip: str = ""
    core: tuple[str, ...] = ()

    @property
    def interest(self) -> Interest:
        """The broadcasts that its agent subscribes to."""
        if self.topology is Topology.MESH:
            return Interest.ALL
        return Interest.DIRECTOR if self.address in self.directors else Interest.MEMBER

    @property
    def is_member(self) -> bool:
        """Whether it knows only itself and the directors."""
        return self.interest is Interest.MEMBER


class Pause:
    """Defers the timers and messages of a process while it is frozen.

    Attributes:
        spans: the start and end of each frozen period, in seconds.
    """

    def __init__(self, rng: Random, scheduler: Scheduler) -> None:
        self._rng = rng
        self._scheduler = scheduler
        self._depth = 0
        self._is_frozen = False
        self.spans: list[tuple[float, float]] = []
        self._since_s = 0.0
        self._timers: list[Action] = []
        self._arrivals: list[Action] = []

    @property
    def frozen(self) -> bool:
        return self._is_frozen

    @property
    def held(self) -> bool:
        """Whether a `thaw` is still to come."""
        return self._depth > 0

    @property
    def last(self) -> bool:
        """Whether the next `thaw` ends the pause."""
        return self._depth == 1

    def timer(self, action: Action) -> None:
        """Run the action of a timer, or defer it while frozen."""
        self._perform(self._timers, action)

    def arrival(self, action: Action) -> None:
        """Handle an incoming message, or defer it while frozen."""
        self._perform(self._arrivals, action)

    def _perform(self, kept: list[Action], action: Action) -> None:
        if self.frozen:
            kept.append(action)
        else:
            action()

    def freeze(self) -> None:
        """Defer all actions until each call has been matched by a `thaw`."""
        if not self.frozen:
            self._is_frozen = True
            self._since_s = self._scheduler.now_s
        self._depth += 1

    def thaw(self) -> None:
        """Run the deferred actions, before or after the messages that wait in the network."""
        if self._depth:
            self._depth -= 1
        if self._depth or not self.frozen:
            return
        if self._rng.random() < 0.3:
            self._resume()
        else:
            self._scheduler.schedule(0.0, self._resume)

    def _resume(self) -> None:
        if self._depth or not self._is_frozen:
            return
        self._is_frozen = False
        self.spans.append((self._since_s, self._scheduler.now_s))
        kept = [*self._arrivals, *self._timers]
        self._timers = []
        self._arrivals = []
        for action in kept:
            action()


class Agent:
    """One incarnation of an agent: its core, its transport and its timers.

    Attributes:
        alive: it has neither exited nor been killed.
        connected: it has received the process snapshot of its supervisord.
        last_heartbeat: the last heartbeat that it sent, None before the first.
        attended: the supervisords that it monitors with liveness probes.
    """

    def __init__(self, host: Host, boot: str, net: Net, listener: Listener) -> None:
        self.host = host
        self.boot = boot
        self.alive = True
        self.started_s = host.scheduler.now_s
        setting = host.setting
        rules, parse_rules, restorer = host.read_rules()
        self.core = setting.make_core(
            setting.addresses,
            host.address,
            CoreOptions(
                setting.limits,
                setting.workload.quorum,
                setting.directors,
                setting.workload.policy,
                is_batched=True,
                topology=setting.topology,
                core=setting.core,
                has_guard=host.guard is not None,
                labels=setting.workload.labels.get(host.address, ()),
                consoles=host.cluster
                or [name for name in setting.addresses if name not in setting.directors],
            ),
            incarnation=boot,
            digests=Digests(addresses=" ".join(setting.addresses), rules=host.rules_file),
            rules=rules,
            parse_rules=parse_rules,
            restore_rules=restorer,
            probe_secret=host.secret,
        )
        self.pause = Pause(host.rng, host.scheduler)
        self.connected = False
        self.last_heartbeat: Heartbeat | None = None
        self.attended: tuple[ProbeTarget, ...] = ()
        self.probed_holders: tuple[ProbeTarget, ...] = ()
        self._listener = listener
        self._woken_at: float | None = None
        self._wake_number = 0
        self._wakes = 0
        self._last_wake_s = -1.0
        self._busy = False
        self._waiting: list[Input] = []
        self._view: ClusterView | None = None
        peers = [name for name in host.setting.addresses if name != host.address]
        local = LocalAgent(
            boot,
            self.core.peer_list,
            self.handle_input,
            self._recall,
            interest=setting.interest,
            directors=setting.directors,
            names=self.core.own_name,
        )
        self.bus = net.attach(host.address, peers, local)
        self._servers = setting.servers
        if host.roster and setting.servers is not None:  # NATS needs no link to each host
            for name in host.cluster:
                self.bus.add(name)

    @property
    def view(self) -> ClusterView:
        """The view of its core after the last loop iteration."""
        if self._view is None:
            self._view = self.core.view()
        return self._view

    # --- main loop -------------------------------------------------------------------------

    def handle_input(self, input_: Input) -> None:
        """Pass an input to the core, and execute the outputs."""
        if not self.alive:
            return
        self._waiting.append(input_)
        if self._busy:
            return
        self._busy = True
        while self._waiting:
            self._run_iteration(self._waiting.pop(0))
        self._busy = False
        self._arm()

    def _run_iteration(self, input_: Input) -> None:
        now = self.host.monotonic_s
        if isinstance(input_, Wake) and self._woken_at is not None:
            now = max(now, self._woken_at)  # allow for rounding errors
        self._listener.before(self, input_)
        self._view = None
        outputs = self.core.handle(now, input_)
        for output in outputs:
            self._perform(output)
        self._listener.after(self, input_, outputs)

    def _perform(self, output: Output) -> None:
        match output:
            case SendHeartbeat(heartbeat):
                self.last_heartbeat = heartbeat
                self.bus.send_heartbeat(heartbeat)
            case AppendRecord(record):
                self.bus.record(record)
            case RestoreLink(address):
                self.bus.join(address)
            case MonitorProbes(held):
                self.attended = held
            case (
                PersistFences()
                | PersistDesiredState()
                | PersistAbsences()
                | PersistReports()
                | PersistRules()
            ):
                self.host.save(output)
            case RunLocal() | InstructPlugin() | ConfigurePermits():
                self.host.perform(self, output)
            case Publish() | EventsBegin() | EventGap():
                self._note(output)
            case (
                FetchStream()
                | SendCall()
                | FetchHistory()
                | SendCallResult()
                | ReadLease()
                | WriteLease()
            ):
                self._send(output)
            case _:
                self._perform_other(output)

    def _perform_other(self, output: Output) -> None:
        match output:
            case CutLink(address):
                self.bus.disconnect(address)
            case SendTableMessage(address, message):
                self.bus.send_table(address, message)
            case SendNameMessage(address, name_message):
                self.bus.send_name_message(address, name_message)
            case ProbeHolders(holders):
                self.probed_holders = holders
            case RosterChanged(entries):
                self.host.roster = entries
                for entry in entries:
                    self.bus.add(entry.name)
            case DirectorsChanged():
                self._adopt_directors(output)
            case SaveTable(saved):
                self.host.disk.write(saved, self._saved)
            case ReadTableStream() | WriteTableStream():
                assert self._servers is not None, "only NATS mode has a stream"
                self._servers.table_stream(self, output)

    def _adopt_directors(self, changed: DirectorsChanged) -> None:
        self.host.directors = changed.record
        self.bus.set_directors(changed.record.names)
        for entry in changed.added:
            self.bus.add(entry.name)
        self.later(ROLE_RESTART_DELAY_S, self._restart_in_new_role)

    def _restart_in_new_role(self) -> None:
        host = self.host
        has_new_role = host.setting.is_member == (host.address in self.core.director_names)
        is_served = host.supervisord is not None and not host.supervisord.is_dead
        if has_new_role and is_served and host.agent is self:
            host.stop_agent()
            host.scheduler.schedule(host.rng.uniform(*AGENT_START_S), host.start_agent)

    def _saved(self, is_saved: bool) -> None:
        self.pause.arrival(lambda: self.handle_input(TableSaved(is_saved)))

    def _note(self, output: Publish | EventsBegin | EventGap) -> None:
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                self.host.journal.skip_to((address, boot, number))
            case Publish() if output.source is not None:
                self.host.journal.add(output)
                if self._servers is not None and output.source[0] == self.host.address:
                    self._servers.store(self, output)

    def _recall(self, wanted: HistoryQuery, answer: Callable[[EventHistory], None]) -> None:
        answer(self.host.journal.read(wanted))

    def _send(
        self, output: FetchStream | SendCall | FetchHistory | SendCallResult | LeaseOutput
    ) -> None:
        match output:
            case ReadLease() | WriteLease():
                assert self._servers is not None, "only NATS mode has a lease"
                self._servers.lease(self, output)
            case FetchHistory(self.host.address, wanted):
                assert self._servers is not None, "only NATS mode has a durable stream"
                self._servers.read_history(self, wanted)
            case FetchStream(address, boot, whole, via, had):
                self.bus.fetch(address, boot, whole, via, had)
            case SendCall(address, call):
                self.bus.call(address, call)
            case FetchHistory(address, wanted):
                self.bus.request_history(address, wanted)
            case SendCallResult(address, answer):
                self.bus.send_call_result(address, answer)

    def _arm(self) -> None:
        deadline = self.core.deadline()
        if deadline == self._woken_at or not self.alive:
            return
        self._woken_at = deadline
        self._wake_number += 1
        if deadline is not None:
            number = self._wake_number
            delay_s = max(0.0, deadline - self.host.monotonic_s)
            self.later(delay_s, lambda: self._wake(number))

    def _wake(self, number: int) -> None:
        if number == self._wake_number:
            self._count_wakes()
            self.handle_input(Wake())
            if number == self._wake_number:  # the core wants to be woken at the same time again
                self._woken_at = None
                self._arm()

    def _count_wakes(self) -> None:
        now_s = self.host.scheduler.now_s
        self._wakes = self._wakes + 1 if now_s == self._last_wake_s else 0
        self._last_wake_s = now_s
        if self._wakes > WAKES_MAX:
            what = f"{self.host.address} keeps requesting a wake-up at {self.core.deadline()}"
            raise InvariantError("the core does not busy-loop on wake-ups", what)

    def later(self, delay_s: float, action: Action) -> None:
        """Schedule an action by the agent's clock. It is skipped if the agent has exited."""
        true_s = delay_s / self.host.setting.clock_rate
        self.host.scheduler.schedule(true_s, lambda: self._due(action))

    def _due(self, action: Action) -> None:
        if self.alive:
            self.pause.timer(action)

    @property
    def vote(self) -> Vote | None:
        """The vote in its last heartbeat."""
        return self.last_heartbeat.vote if self.last_heartbeat is not None else None

    # --- its pauses ------------------------------------------------------------------------

    def freeze(self) -> None:
        """Suspend the agent until each call has been matched by a `thaw`."""
        self.pause.freeze()
        self.bus.freeze()

    def thaw(self) -> None:
        """Undo one `freeze`."""
        if self.pause.last:
            self.bus.thaw()
        self.pause.thaw()

    # --- lifecycle -------------------------------------------------------------------------

    def start(self) -> None:
        """Start publishing, sending heartbeats and reading from supervisord."""
        host = self.host
        self.handle_input(
            Started(
                host.fences,
                host.desired,
                host.journal.incarnations,
                host.absences,
                table=host.disk.cached,
                reports=host.reports,
                rules=host.stored_rules,
                roster=host.initial_roster(),
                directors=host.directors,
            )
        )
        self.tick()
        self.host.connect(self)
        if self._servers is not None:
            self._servers.connect(self)

    def tick(self) -> None:
        """Send a heartbeat, and schedule the next one."""
        ms = self.host.wall_ns // 1_000_000
        host = self.host
        silent = host.guard.silent if host.guard is not None else ()
        tick = LocalTick(host.address, ms, ms, machine=host.machine, silent_guards=silent)
        self.handle_input(tick)
        self.later(self.host.setting.limits.tick_period_s, self.tick)

    def leave(self, *, with_supervisord: bool = False) -> None:
        """Shut down, on SIGTERM or after the last program of a dead supervisord has exited."""
        self.handle_input(AgentLeaving(with_supervisord))
        self.end()

    def end(self) -> None:
        """Exit: gracefully if `leave` was called first, otherwise as after `kill -9`."""
        if self.alive:
            self.alive = False
            if self.host.agent in (self, None):
                self.host.recorder.agent_down()
            self.bus.close()


class Host:
    """One simulated host.

    Attributes:
        supervisord, agent: None while it is not running.
        truth: every tap record of all supervisords of this host, in order.
        states: the time of each boot and tap record, and the state and health of every process.
        fences, desired, absences, reports: the records that its agent saved.
        cluster, roster: all hosts and the saved roster; both are empty unless roles can change.
        directors: the saved record, which replaces those of `setting` when an agent starts.
        plugin_files: the files in `state_dir` that its plugin reads.
        journal: the process events that its agents published.
        skew_s: how far its wall clock is ahead.
        known_keys: the group and name of every process that it ever had.
        abandoned: the host is never started again.
        secret: for the liveness probes of its supervisord; '' if probes are not simulated.
        has_power: the machine is on, with or without a supervisord.
        rules_file: the contents of its rules file, represented by their digest.
        stored_rules: the rules that its agent has saved.
        symptoms: how each program fails that cannot work on this host at the moment.
        files: the release in its configuration files.
    """

    cluster: tuple[str, ...] = ()
    roster: tuple[RosterEntry, ...] = ()
    directors: DirectorRecord | None = None
    fences: tuple[Fence, ...] = ()
    desired: tuple[DesiredState, ...] = ()
    absences: tuple[Absence, ...] = ()
    reports: tuple[HostLost, ...] = ()
    stored_rules = NO_STORED_RULES

    def __init__(  # noqa: PLR0915 - it only assigns attributes
        self,
        setting: Setting,
        scheduler: Scheduler,
        rng: Random,
        net: Net,
        listener: Listener,
        history: History | None = None,
    ) -> None:
        history = history or History(Configuration(hosts=(), programs={}, applications={}))
        self.recorder = HostRecorder(history, setting.address, scheduler)
        self.setting = setting
        self.scheduler = scheduler
        self.rng = rng
        self.address = setting.address
        self._net = net
        self._listener = listener
        self.supervisord: Supervisord | None = None
        self.agent: Agent | None = None
        self._last_agent: Agent | None = None
        self.truth: list[TapRecord] = []
        self.states: list[tuple[float, dict[Key, tuple[ProcessInfo, HealthState]]]] = []
        self.plugin_files = PluginFiles()
        #: The network of the permit guards, which a world sets if its rules need them.
        self.guards: Guards | None = None
        self.guard: Guard | None = None
        self.standing_permits: dict[str, StandingPermit] = {}
        self._link_free_s = 0.0
        self.journal = EventRing(JOURNAL_EVENTS)
        self.disk = Disk(scheduler)
        self.skew_s = rng.uniform(-2.0, 2.0)
        self.known_keys: set[tuple[str, str]] = set()
        self.abandoned = False
        self.secret = ""
        self.has_power = True
        self.ip = setting.ip
        self.hardware = setting.ip.replace(".", ":")
        self.rules_file = ""
        self.symptoms: dict[Key, list[str]] = {}
        self.files = Files(self.recorder, self.symptoms, setting.workload.released)
        self._up_s = float(rng.randrange(10, 100_000))
        self._cursor: tuple[str, int] | None = None
        self._pause = Pause(rng, scheduler)

    @property
    def machine(self) -> Machine | None:
        """The machine identity that its agent reports."""
        return Machine(self.secret, self.ip, 65001, self.hardware) if self.ip else None

    @property
    def monotonic_s(self) -> float:
        """Time since this host came up, its pauses included."""
        return self._up_s + self.scheduler.now_s * self.setting.clock_rate

    @property
    def wall_ns(self) -> int:
        """The time on its wall clock."""
        return round((WALL_BEGIN_S + self.scheduler.now_s + self.skew_s) * 1e9)

    def give_roster(self, cluster: tuple[str, ...]) -> None:
        """Give the agents a roster with endpoints, which a promotion or a demotion needs."""
        self.cluster = cluster
        nodes = self.setting.workload.nodes
        self.roster = tuple(
            RosterEntry(n, slot, nodes.get(n, n), 65001 + (10 * slot if nodes else 0))
            for slot, n in enumerate(cluster)
        )

    def initial_roster(self) -> tuple[RosterEntry, ...]:
        """Return the roster with which an agent starts. A member's has no stamps."""
        if not self.setting.is_member:
            return self.roster
        known = (entry for entry in self.roster if entry.name in self.setting.addresses)
        return tuple(replace(entry, stamp=0, by="") for entry in known)

    def _restore_saved_role(self) -> None:
        if self.directors is not None:
            names = self.directors.names
            known = (
                n for n in self.cluster if self.address in names or n in (self.address, *names)
            )
            self.setting = replace(self.setting, directors=names, addresses=tuple(known))

    def read_rules(self) -> tuple[RuleBook, RulesParser, RulesRestorer]:
        """Return the rules file for a new core, and its functions for stored rules."""
        rules_of = self.setting.workload.rules_of
        return rules_of(self.rules_file), lambda record: rules_of(record.digest), restore_rules

    def save(self, output: Persist) -> None:
        """Save records for its agent."""
        match output:
            case PersistFences(fences):
                self.fences = fences
            case PersistDesiredState(records):
                self.desired = records
            case PersistAbsences(absences):
                self.absences = absences
            case PersistReports(reports):
                self.reports = reports
            case PersistRules(record):
                self.stored_rules = record

    # --- supervisord -----------------------------------------------------------------------

    def start_supervisord(self, known: Iterable[ProcessInfo] | None = None) -> None:
        """Start supervisord and its agent, unless supervisord is running.

        Args:
            known: its processes; None for a random choice.
        """
        orphans = {}
        if self.supervisord is not None and self.supervisord.is_dead:
            orphans = self.supervisord.orphans()
            known = tuple(self.supervisord.tap.known.values())  # it adopts the running processes
            self.stop_agent()
            self.supervisord = None
        if self.supervisord is not None or self.abandoned:
            return
        self.has_power = True
        self.recorder.booted()
        if self.secret:
            self.secret = self._identity()
        incarnation: list[Supervisord] = []

        def schedule(delay_s: float, action: Action) -> None:
            self.scheduler.schedule(delay_s, lambda: due(action))

        def due(action: Action) -> None:
            if self.supervisord is incarnation[0]:
                self._pause.timer(lambda: action() if self.supervisord is incarnation[0] else None)

        incarnation.append(
            self._make_supervisord(
                address=self.address,
                boot=self._identity(),
                workload=self.setting.workload,
                files=self.plugin_files,
                symptoms=self.symptoms,
                is_connected=lambda: self.agent is not None and self.agent.connected,
                orphans=orphans,
                recorder=self.recorder,
                rng=self.rng,
                schedule=schedule,
                wall_ns=lambda: self.wall_ns,
                monotonic_s=lambda: self.monotonic_s,
                on_record=self._on_tap_record,
                known=known,
            )
        )
        self.supervisord = incarnation[0]
        if self.guards is not None:
            self.guard = Guard(self, self.supervisord, self.guards)
        self.supervisord.finish()
        self._record_states(self.supervisord)
        self._cursor = None
        schedule(self.rng.uniform(*AGENT_START_S), self.start_agent)

    def _make_supervisord(self, **arguments: Any) -> Supervisord:
        if self.setting.workload.released:
            return DeployingSupervisord(self.files, **arguments)
        return Supervisord(**arguments)

    def lose_supervisord(self) -> None:
        """Kill only supervisord. Its agent manages the orphaned processes."""
        supervisord = self.supervisord
        agent = self.agent
        if supervisord is None or supervisord.leaving or supervisord.is_dead:
            return
        if agent is None or not agent.connected:
            self.kill_supervisord()
            return
        self.recorder.begin(FaultKind.ORPHANED)
        supervisord.die()
        agent.pause.arrival(lambda: agent.handle_input(SupervisordDied()))
        self._end_if_idle(supervisord)

    def _end_if_idle(self, supervisord: Supervisord) -> None:
        """Shut down the agent of a dead supervisord once no process runs any more."""
        agent = self.agent
        if self.supervisord is supervisord and supervisord.idle and agent is not None:
            agent.pause.arrival(lambda: agent.leave(with_supervisord=True))
            self.agent = None
            self.supervisord = None
            self.recorder.exited(Ending.POWER_LOST)

    def kill_supervisord(self, orphan_s: float = 0.0) -> None:
        """Kill supervisord. Its orphaned agent exits when it notices."""
        self.supervisord = None
        self.recorder.exited(Ending.POWER_LOST)
        agent = self.agent
        if agent is not None:
            self.scheduler.schedule(orphan_s, agent.end)
            self.agent = None

    def lose_power(self) -> None:
        """Kill all processes at once."""
        self.has_power = False
        self.disk.lose_power()
        self.kill_agent()
        self.kill_supervisord()

    def stop_supervisord(self, mode: Literal["shutdown", "reload"], spare_agent: bool) -> None:
        """Stop or reload supervisord gracefully: first the programs, then the agent.

        Args:
            spare_agent: a reload leaves the agent alive.
        """
        supervisord = self.supervisord
        if supervisord is not None and not supervisord.leaving and not supervisord.is_dead:
            self.recorder.agent_down()
            if self.guard is not None and mode == "shutdown":
                self.guard.shut_down(SHUTDOWN_S)
            supervisord.leave(mode)
            self._stop_rest(supervisord, mode, spare_agent)

    def _stop_rest(
        self,
        supervisord: Supervisord,
        mode: Literal["shutdown", "reload"],
        spare_agent: bool,
        waits: float = EXIT_WAITS,
    ) -> None:
        if self.supervisord is not supervisord:
            return
        if not supervisord.idle:
            again = lambda: self._stop_rest(supervisord, mode, spare_agent)  # noqa: E731
            self.scheduler.schedule(0.2, lambda: self._pause.timer(again))
            return
        agent = self.agent
        if agent is not None and waits > 0 and not agent.core.may_exit:
            used = 1 / HANDOVER_FACTOR if agent.core.is_handing_over else 1
            retry = partial(self._stop_rest, supervisord, mode, spare_agent, waits - used)
            self.scheduler.schedule(1.0 / EXIT_WAITS, lambda: self._pause.timer(retry))
            return
        if agent is not None and not spare_agent:
            agent.pause.arrival(agent.leave)
            self.agent = None
        if mode == "shutdown":
            supervisord.save_ended_runs()
            self.supervisord = None
            self.recorder.exited(Ending.SHUT_DOWN)
            return
        supervisord.reset()
        if self.agent is None:
            delay_s = self.rng.uniform(*AGENT_START_S)
            self.scheduler.schedule(delay_s, self.start_agent)
        else:
            self.recorder.end(FaultKind.AGENT_DOWN)

    def when_awake(self, action: Callable[[Supervisord], None]) -> None:
        """Call a function with the supervisord, if there is one, as soon as it is not frozen."""
        self._pause.timer(lambda: action(self.supervisord) if self.supervisord else None)

    def perform(self, agent: Agent, output: RunLocal | InstructPlugin | ConfigurePermits) -> None:
        """Deliver an agent's command to supervisord, its guard, or the agent's orphan keeper."""
        if isinstance(output, ConfigurePermits):
            if self.guard is not None:
                self.guard.configure(output.config)
            return
        if isinstance(output, InstructPlugin):
            self.plugin_files.instructions = output.instructions
            if (supervisord := self.supervisord) is not None:
                self._send(partial(supervisord.instruct, output.instructions))
            return
        if output.action in ("check_director", "promise"):
            result = self._perform_without_supervisord(output)
            agent.later(LINK_S, lambda: agent.handle_input(result))
            return
        incarnation = self.supervisord

        def act() -> None:
            if incarnation is None or self.supervisord is not incarnation:
                return
            if output.action in ("reread", "deploy", "examine"):
                assert isinstance(incarnation, DeployingSupervisord), "only these hosts have files"
                done = incarnation.respond(output)
            else:
                fault = self._execute(incarnation, output)
                done = LocalResult(output.call_id, fault, fault and "reported by supervisord")
            delay_s = self.rng.uniform(0.0, LINK_S)
            self.scheduler.schedule(
                delay_s, lambda: agent.pause.arrival(lambda: agent.handle_input(done))
            )

        self._send(act)

    def _perform_without_supervisord(self, output: RunLocal) -> LocalResult:
        if output.action == "check_director":
            return LocalResult(output.call_id)
        assert self.guard is not None, "the master asks only the hosts that have a guard"
        left = self.guard.promise(output.argument)
        return LocalResult(output.call_id, "" if left else "FAILED", result=left)

    def _send(self, action: Action) -> None:
        """Deliver a line to the plugin. The connection keeps the lines in order."""
        now_s = self.scheduler.now_s
        self._link_free_s = max(self._link_free_s + 1e-6, now_s + self.rng.uniform(0.0, LINK_S))
        self.scheduler.schedule(self._link_free_s - now_s, lambda: self._pause.timer(action))

    def _execute(self, incarnation: Supervisord, output: RunLocal) -> str:
        match output.action:
            case "start" | "stop" | "cancel":
                group, _, name = output.namespec.partition(":")
                return incarnation.execute(output.action, (group, name), output.cause, output.run)
            case "self_fence":
                assert output.run is not None
                incarnation.change_self_fence(output.namespec, output.run)
            case "renew":
                incarnation.renew(float(output.argument))
            case "restart":
                self.stop_supervisord("reload", spare_agent=False)
            case "shutdown":
                self.reboot(self.rng.uniform(4.0, 15.0))
        return ""

    def reboot(self, downtime_s: float) -> None:
        """Shut supervisord down in order, and start it again some time after it has exited."""
        supervisord = self.supervisord

        def wait_for_exit() -> None:
            if supervisord and self.supervisord is supervisord and supervisord.leaving:
                self.scheduler.schedule(0.2, wait_for_exit)
            else:
                self.scheduler.schedule(downtime_s, self.start_supervisord)

        if supervisord is not None:
            self.stop_supervisord("shutdown", spare_agent=False)
            wait_for_exit()

    def _record_states(self, supervisord: Supervisord) -> None:
        self.known_keys.update(supervisord.tap.known)
        states = {}
        for key, info in supervisord.tap.known.items():
            run = supervisord.runs.run(info.namespec)
            states[key] = info, run.health if run is not None else HealthState.NONE
        self.states.append((self.scheduler.now_s, states))

    def _on_tap_record(self, record: TapRecord) -> None:
        self.truth.append(record)
        if self.supervisord is not None:
            self._record_states(self.supervisord)
        if self.agent is not None and self.agent.connected:
            self._deliver_to_agent(self.agent, record)
        if self.supervisord is not None and self.supervisord.is_dead:
            self.scheduler.schedule(0.0, partial(self._end_if_idle, self.supervisord))

    # --- the agent -------------------------------------------------------------------------

    def start_agent(self) -> None:
        """Let supervisord, when it is not frozen, start an agent unless one runs."""
        self._pause.timer(self._start_agent)

    def _start_agent(self) -> None:
        if self.supervisord is None or self.supervisord.is_dead:
            return
        if self.agent is None:
            if self._last_agent is not None:  # it received SIGTERM while frozen
                self._last_agent.end()
            self._restore_saved_role()
            agent = Agent(self, self._identity(), self._net, self._listener)
            self.agent = agent
            self._last_agent = agent
            agent.start()

    def connect(self, agent: Agent) -> None:
        """Send a new agent the tap records after its cursor."""
        if self.supervisord is None or agent is not self.agent:
            return
        loaded, records = self.supervisord.read(self._cursor)
        for input_ in (loaded, *records):
            self._deliver_to_agent(agent, input_)
        agent.connected = True
        if not self.supervisord.leaving:
            self.recorder.end(FaultKind.AGENT_DOWN)

    def kill_agent(self) -> None:
        """Kill the agent without restarting it."""
        if self.agent is not None:
            self.agent.end()
            self.agent = None

    def stop_agent(self) -> None:
        """Stop the agent as SIGTERM does, without restarting it."""
        agent = self.agent
        if agent is not None:
            self.recorder.agent_down()
            agent.pause.arrival(agent.leave)
            self.agent = None

    def _deliver_to_agent(self, agent: Agent, input_: ProcessListLoaded | TapRecord) -> None:
        def deliver() -> None:
            if agent.alive:
                agent.handle_input(input_)
                self._cursor = (input_.boot, input_.seq)

        agent.pause.arrival(deliver)

    # --- pauses ----------------------------------------------------------------------------

    def freeze(self) -> None:
        """Suspend all processes on this host."""
        self._pause.freeze()
        if self.agent is not None:
            self.agent.freeze()

    def thaw(self) -> None:
        """Undo one `freeze`."""
        agent = self.agent
        self._pause.thaw()
        if agent is not None:
            agent.thaw()

    def freeze_supervisord(self) -> None:
        """Freeze supervisord, but not its agent."""
        self._pause.freeze()

    def thaw_supervisord(self) -> None:
        """Undo one `freeze_supervisord`."""
        self._pause.thaw()

    def thaw_all(self) -> None:
        """Resume all processes, however often they were frozen."""
        agent = self.agent
        while self._pause.held:
            self._pause.thaw()
        while agent is not None and agent.pause.held:
            agent.thaw()

    def freeze_agent(self, for_s: float) -> None:
        """Freeze only the agent. The plugin's watchdog eventually replaces it."""
        agent = self.agent
        if agent is None:
            return
        agent.freeze()
        if for_s < WATCHDOG_S:
            self.scheduler.schedule(for_s, agent.thaw)
        else:
            self.scheduler.schedule(WATCHDOG_S, lambda: self._replace(agent))

    def _replace(self, agent: Agent) -> None:
        if self.agent is agent and agent.pause.frozen:
            self.kill_agent()
            self.start_agent()

    @property
    def is_frozen(self) -> bool:
        """Whether its supervisord is frozen, with the whole host or alone."""
        return self._pause.frozen

    @property
    def frozen(self) -> bool:
        """Whether the host, or its agent, is frozen."""
        return self._pause.frozen or (self.agent is not None and self.agent.pause.frozen)

    def _identity(self) -> str:
        return f"{self.rng.getrandbits(64):016x}"
