"""Three simulated hosts that run the shop, and a record of what happens on them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random
from typing import Final

from supvisors.agent.serving.alarms import PERIOD_S as ALARM_PERIOD_S
from supvisors.core import PeerLimits
from supvisors.core.explain.health import AlarmWatch
from supvisors.core.protocol.inputs import Input, ProcessChanged, RequestId
from supvisors.core.protocol.outputs import CompleteRequest, Output, Publish, PublishLoss
from supvisors.domain.model import (
    PRESENT_STATES,
    AlarmStatus,
    ApplicationStatus,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
)
from supvisors.domain.rules import ProcessRule
from tests.simulation.pairs.files import JOB, RELEASED, STORE, WEB, WORKERS, Release
from tests.simulation.pairs.hosts import HOSTS, ConfiguredHost, key_of
from tests.support.bus.memory_bus import Network
from tests.support.sim.health import CHECK_PERIOD_S, READINESS, Checks
from tests.support.sim.host import Agent, Setting
from tests.support.sim.liveness import POLL_INTERVAL_S, SimulatedProbes
from tests.support.sim.network_conditions import NetworkConditions
from tests.support.sim.scheduler import Action, Scheduler
from tests.support.sim.workload import Program, Workload

JOB_RUNTIME_S: Final = 20.0
#: How often a wait tests its condition.
POLL_S: Final = 0.25

_SERVER: Final = Program(autostart=1.0, autorestart="unexpected", stop_time_s=(0.1, 0.5))
_JOB: Final = Program(exits=True, runtime_s=(JOB_RUNTIME_S, JOB_RUNTIME_S), stop_time_s=(0.1, 0.5))


@dataclass(frozen=True)
class Change:
    """A true state change of a process.

    Attributes:
        is_failure: the program has a fault on this host, or the host is shutting down.
    """

    at_s: float
    host: str
    namespec: str
    state: ProcessState
    is_failure: bool


@dataclass(frozen=True)
class Alert:
    """A message that reports a new FATAL state, failure or alarm to subscribers."""

    at_s: float
    application: str
    text: str


class Cluster:
    """The hosts with their real cores, without the invariants and the checker of `World`.

    Args:
        release: the content of the hosts' files when they boot.
        worker_stop_s: how long a worker takes to stop, or 0 for as long as other programs.

    Attributes:
        timeline: everything that a reader needs to understand a failure, as lines.
        console_host: the host that the operator and the subscriber use. It never reboots.
        responses: the console's responses to requests.
        busy_until_s: until when a planned event keeps the cluster from being settled.
    """

    def __init__(self, release: Release, worker_stop_s: float = 0.0) -> None:
        self.scheduler = Scheduler()
        self.changes: list[Change] = []
        self.alerts: list[Alert] = []
        self.timeline: list[str] = []
        self.responses: dict[RequestId, CompleteRequest] = {}
        self.busy_until_s = 0.0
        self._failures: set[str] = set()
        self._alarm_watch = AlarmWatch()
        self._alarms: tuple[AlarmStatus, ...] = ()

        rng = Random(1)
        conditions = NetworkConditions(rng)
        network = Network(self.scheduler.schedule, conditions.delays_s)
        workload = _workload(worker_stop_s)
        self.hosts: dict[str, ConfiguredHost] = {}
        for name in HOSTS:
            setting = Setting(name, HOSTS, PeerLimits(), workload)
            host = ConfiguredHost(
                setting, self.scheduler, rng, network, self, on_change=self._note_change
            )
            host.files.written = release
            self.hosts[name] = host
        self.console_host = self.hosts[HOSTS[-1]]
        network.wall_ms = lambda address: self.hosts[address].wall_ns // 1_000_000

        checked = dict.fromkeys((STORE, WEB), ProcessRule(readiness=READINESS))
        checks = Checks(1, self.scheduler, self.hosts, replace(workload, process_rules=checked))
        probes = SimulatedProbes(rng, self.scheduler, conditions.is_cut, self.hosts)
        self._every(CHECK_PERIOD_S, lambda: checks.poll(may_hang=False))
        self._every(POLL_INTERVAL_S, probes.poll)
        for host in self.hosts.values():
            host.start_supervisord()

    @property
    def now_s(self) -> float:
        return self.scheduler.now_s

    @property
    def console(self) -> Agent:
        agent = self.console_host.agent
        assert agent is not None, "it has started, and never exits"
        return agent

    def working(self) -> dict[str, set[tuple[str, int]]]:
        """Return the host and the PID of each working copy, by namespec."""
        found: dict[str, set[tuple[str, int]]] = {}
        for name, host in self.hosts.items():
            for namespec, pid in host.working().items():
                found.setdefault(namespec, set()).add((name, pid))
        return found

    def host_of(self, namespec: str) -> str:
        """Return the host on which a process works."""
        ((host, _),) = self.working()[namespec]
        return host

    def note(self, text: str) -> None:
        """Add a line to the timeline."""
        self.timeline.append(f"{self.now_s:7.2f}  {text}")

    # --- time ------------------------------------------------------------------------------

    def pass_time(self, duration_s: float) -> None:
        self.scheduler.run(self.now_s + duration_s)

    def wait(self, condition: Callable[[], object], limit_s: float, poll_s: float = POLL_S) -> bool:
        """Run until a condition is met, and return False if it is not within the limit."""
        until_s = self.now_s + limit_s
        while not condition():
            if self.now_s >= until_s:
                return False
            self.pass_time(poll_s)
        return True

    def _every(self, period_s: float, action: Action) -> None:
        def again() -> None:
            action()
            self.scheduler.schedule(period_s, again)

        self.scheduler.schedule(period_s, again)

    # --- what the processes do -------------------------------------------------------------

    def _note_change(self, host: ConfiguredHost, change: ProcessChanged) -> None:
        namespec = f"{change.group}:{change.name}"
        supervisord = host.configured
        is_failure = bool(host.symptoms.get(key_of(namespec))) or supervisord.leaving is not None
        self.changes.append(Change(self.now_s, host.address, namespec, change.state, is_failure))

        is_start = change.state is ProcessState.STARTING and namespec in RELEASED
        release = f" with release {supervisord.loaded.number}" if is_start else ""
        self.note(f"{host.address}: {namespec} {change.state.name}{release}")

    # --- what a subscriber receives --------------------------------------------------------

    def before(self, agent: Agent, input_: Input) -> None:
        """Ignore the inputs of the cores."""

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        """Record the responses and the published failures of the console's core."""
        if agent.host is not self.console_host:
            return

        for output in outputs:
            match output:
                case CompleteRequest():
                    self.responses[output.request] = output
                case Publish(ProcessEvent(group, name, ProcessState.FATAL)):
                    self._alert(group, f"event {group}:{name} FATAL")
                case Publish(ProcessStatus(group, name, state)):
                    is_fatal = state is ProcessState.FATAL
                    self._track(group, f"process {group}:{name} FATAL", is_present=is_fatal)
                case Publish(ApplicationStatus(name, _, major, minor)):
                    self._track(name, f"application {name} major_failure", is_present=major)
                    self._track(name, f"application {name} minor_failure", is_present=minor)
                case PublishLoss(lost):
                    for info in (each for each in lost.processes if each.state in PRESENT_STATES):
                        self._alert(info.group, f"event {info.namespec} FATAL")

    def watch_alarms(self) -> None:
        """Derive the alarms from now on, as `agent/serving/alarms.py` does."""
        self._every(ALARM_PERIOD_S, self._assess)

    def _assess(self) -> None:
        core = self.console.core
        view = core.brief_view() if core.is_confirmed else None
        raised = self._alarm_watch.assess(self.now_s, view, self._alarms)
        if raised is None:
            return

        for alarm in (each for each in raised if each not in self._alarms):
            name = alarm.application_name
            self._alert(name, f"alarm {name} {alarm.state.name}")
        self._alarms = raised

    def _track(self, application: str, text: str, *, is_present: bool) -> None:
        """Record a failure in a status, unless the previous status already had it."""
        if not is_present:
            self._failures.discard(text)
        elif text not in self._failures:
            self._failures.add(text)
            self._alert(application, text)

    def _alert(self, application: str, text: str) -> None:
        self.alerts.append(Alert(self.now_s, application, text))
        self.note(f"published: {text}")


def _workload(worker_stop_s: float) -> Workload:
    """Return how the programs behave. Their definitions and rules are in `files.py`."""
    worker = replace(_SERVER, stop_time_s=(worker_stop_s,) * 2) if worker_stop_s else _SERVER
    programs = {STORE: _SERVER, WEB: _SERVER, **dict.fromkeys(WORKERS, worker), JOB: _JOB}
    programs["blog:blog"] = _SERVER
    return Workload(
        programs={key_of(name): each for name, each in programs.items()},
        released=tuple(map(key_of, RELEASED)),
    )
