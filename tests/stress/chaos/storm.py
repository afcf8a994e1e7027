"""Runs storms against a testbed, and checks the cluster after each one.

A storm has three phases: faults with concurrent commands; commands in the calm period after the
cluster has recovered; and commands that restore the initial state. Some storms then have lasting
faults, during which the services must come back without a command.
"""

from __future__ import annotations

import pickle
import signal
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from tests.stress.chaos.checks import Blackout, Check, Finding, Observation, findings
from tests.stress.chaos.clients import Client
from tests.stress.chaos.commands import (
    UNDO,
    PlannedCommand,
    RpcAction,
    calm_commands,
    storm_commands,
)
from tests.stress.chaos.faults import (
    Kind,
    LastingFault,
    PlannedFault,
    host_faults,
    lasting_faults,
    member_faults,
    role_faults,
    server_faults,
)
from tests.stress.chaos.health import ErrorLogs, Usage, usage_of
from tests.stress.chaos.host import UNAVAILABLE
from tests.stress.chaos.testbed import HOSTILE, Engine, Layout, Testbed, testbed_in_namespaces
from tests.stress.chaos.workload import APPLICATIONS, DEADLINES, STOPPED_PROGRAM
from tests.support.checker.check import check
from tests.support.checker.history import NEVER, FaultKind, History, Interval
from tests.support.checker.report import Report
from tests.support.live.cluster import pause
from tests.support.live.harness import wait_for
from tests.support.live.netns_nats import SERVERS

#: The cluster has settled when nothing has been left to wait for during this time.
STABLE_S: Final = 2.0
POLL_S: Final = 0.7


@dataclass(frozen=True)
class Storm:
    """The faults and commands of one storm."""

    seed: int
    number: int
    faults: Sequence[PlannedFault]
    commands: Sequence[PlannedCommand]
    calm_commands: Sequence[PlannedCommand]
    lasting_faults: Sequence[LastingFault] = ()

    @classmethod
    def generate(
        cls,
        seed: int,
        number: int,
        layout: Layout,
        kinds: Sequence[Kind],
        actions: Sequence[RpcAction],
        *,
        run_s: float,
    ) -> Storm:
        voters = layout.directors or layout.hosts
        faults = host_faults(seed, number, layout.hosts, kinds)
        if layout.engine is Engine.NATS:
            faults += server_faults(seed, number, SERVERS, layout.hosts, kinds)
        if layout.engine is not Engine.MESH:
            faults += member_faults(seed, number, layout.hosts[3:], kinds)
            # Directors are trusted, so a member that floods is not promoted.
            flooding = {fault.host for fault in faults if fault.kind is Kind.FLOOD}
            faults += role_faults(
                seed, number, [h for h in layout.hosts if h not in flooding], kinds
            )
        return cls(
            seed,
            number,
            faults,
            storm_commands(seed, number, layout.hosts, actions),
            calm_commands(seed, number, layout.hosts, actions),
            lasting_faults(seed, number, layout.hosts, voters=voters, kinds=kinds, run_s=run_s),
        )


@dataclass
class Verdict:
    """The result of all checks, for the whole life of a cluster so far."""

    history: History
    now_s: float
    report: Report
    findings: list[Finding]

    @property
    def failures(self) -> list[str]:
        return [*map(str, self.report.violations), *map(str, self.findings)]

    @property
    def is_pending(self) -> bool:
        """Whether waiting could still change the result for the better."""
        permanent = (Check.ARGUMENTS, Check.INTERNAL_ERRORS, Check.RESOURCES)
        return any(violation.is_open for violation in self.report.violations) or any(
            finding.check not in permanent for finding in self.findings
        )


@dataclass
class Runner:
    """Runs storms against one cluster while event clients follow it.

    Attributes:
        usages: what the agents used at the end of the last storm's faults.
    """

    testbed: Testbed
    usages: Sequence[Usage] = ()
    _clients: list[Client] = field(default_factory=list)
    _late_client: Client | None = None
    _storms: list[Interval] = field(default_factory=list)

    def __post_init__(self) -> None:
        hosts = self.testbed.hosts
        self._logs = ErrorLogs({name: host.supervisord.directory for name, host in hosts.items()})

    def prepare(self) -> Verdict:
        """Start the clients, wait for the programs, and stop the one that has to stay stopped."""
        hosts = self.testbed.layout.hosts
        for number in range(max(len(hosts), 3)):
            host = hosts[number % len(hosts)]
            self._clients.append(self._start_client(f"client{number}-{host}", host))
        wait_for(lambda: all(each.has_joined() for each in self._clients), "the clients join")
        verdict = self.settle()
        if not verdict.failures:
            self.issue([PlannedCommand(RpcAction.STOP_PROCESS, hosts[0], STOPPED_PROGRAM)])
        return verdict

    def run(self, storm: Storm) -> Verdict:
        """Run the phases of a storm, up to the first one that ends with a failure."""
        self._storms.append(Interval(time.monotonic()))
        with self.testbed.hostile_member(storm.seed + storm.number):
            try:
                with self.testbed.clone(storm.faults):
                    self._inject(storm)
            except AssertionError as error:  # a host did not come back, or a clone got in
                return self._aborted(error)
            supervisords = [host.supervisord for host in self.testbed.hosts.values()]
            self.usages = list(filter(None, map(usage_of, supervisords)))
        verdict = self.settle(not_before_s=time.monotonic() + DEADLINES.recovery_s)
        self._storms[-1].end_s = verdict.now_s
        if not verdict.failures:
            self.issue(storm.calm_commands)
            verdict = self.settle()
        if not verdict.failures:
            self._restore(storm)
            verdict = self.settle(expects_no_warnings=True)
        if storm.lasting_faults and not verdict.failures:
            try:
                verdict = self._run_lasting_faults(storm)
            except AssertionError as error:  # a host did not come back, or rejected the rules
                return self._aborted(error)
        return verdict

    def issue(self, commands: Sequence[PlannedCommand]) -> None:
        """Issue commands and wait for their results. The checker reports a missing result."""
        self.testbed.operators.begin(commands)
        until_s = time.monotonic() + DEADLINES.settle_s
        while self.testbed.operators.is_busy and time.monotonic() < until_s:
            pause(0.05)

    def settle(self, *, not_before_s: float = 0.0, expects_no_warnings: bool = False) -> Verdict:
        """Wait until nothing is pending, or until the cluster has used up its time."""
        pause(not_before_s - STABLE_S - time.monotonic())
        pending_s = time.monotonic()
        give_up_s = pending_s + DEADLINES.settle_s + DEADLINES.recovery_s
        while True:
            verdict = self.check(expects_no_warnings=expects_no_warnings)
            if verdict.is_pending or self.testbed.operators.is_busy:
                pending_s = verdict.now_s
            if verdict.now_s > min(pending_s + STABLE_S, give_up_s):
                return verdict
            pause(POLL_S)

    def check(self, *, expects_no_warnings: bool = False) -> Verdict:
        """Run the checker and all other checks once."""
        statuses = {name: self._status(name) for name in self.testbed.live_hosts}
        history = replace(self.testbed.history(), storms=self._storms)
        now_s = time.monotonic()
        warnings = {
            name: [warning for warning in status["warnings"] if HOSTILE not in warning]
            for name, status in statuses.items()
            if status and expects_no_warnings
        }
        seen = Observation(
            processes=self.testbed.monitor.processes(),
            supervised=[(run.host, run.program) for run in history.runs if run.end_s == NEVER],
            statuses=statuses,
            warnings=warnings,
            clients=[client.log() for client in self._all_clients() if client.host in statuses],
            blackouts=self._blackouts(history),
            errors=self._logs.errors(),
            usages=self.usages,
        )
        found = findings(seen)
        if not self.testbed.is_network_whole():
            found.append(Finding(Check.MEMBERSHIP, "the NATS servers have not recovered"))
        return Verdict(history, now_s, check(history, now_s), found)

    def save(self, verdict: Verdict) -> None:
        """Save the arguments of `check` and the state of the sockets next to the logs."""
        data = pickle.dumps((verdict.history, verdict.now_s))
        (self.testbed.directory / "history.pickle").write_bytes(data)
        self.testbed.save_sockets()

    def close(self) -> None:
        with ExitStack() as stack:
            for client in self._all_clients():
                stack.callback(client.kill)

    def _inject(self, storm: Storm) -> None:
        """Run the first phase. One client is suspended, one is killed, and one joins late."""
        start_s = time.monotonic()
        suspended, killed, *_ = self._clients
        suspended.send(signal.SIGSTOP)
        killed.kill()
        if self._late_client is not None:
            self._late_client.kill()

        def inject(fault: PlannedFault) -> None:
            pause(start_s + fault.at_s - time.monotonic())
            self.testbed.inject(fault)

        affected = [fault.host for fault in storm.faults if fault.host in self.testbed.hosts]
        self.testbed.operators.begin(storm.commands)
        with ThreadPoolExecutor(len(storm.faults) or 1) as pool:
            injected = pool.map(inject, storm.faults)
            host = (affected or self.testbed.layout.hosts)[-1]
            self._late_client = self._start_client(f"late-{start_s:.0f}-{host}", host)
            list(injected)
        suspended.send(signal.SIGCONT)
        killed.start()

    def _run_lasting_faults(self, storm: Storm) -> Verdict:
        """Add one fault after another, and require the cluster to settle while they last."""
        # Each lasting fault after the first overlaps the earlier ones. New rules are no such fault.
        overlapping = [f for f in storm.lasting_faults if f.kind is not Kind.RULES_APPLIED][1:]
        overlap = Interval(NEVER)
        self._storms.append(overlap)

        for fault in storm.lasting_faults:
            if fault in overlapping:
                overlap.start_s = min(overlap.start_s, time.monotonic())
            self.testbed.begin(fault)
            if (verdict := self.settle()).failures:
                return verdict
        self.testbed.repair()
        verdict = self.settle(not_before_s=time.monotonic() + DEADLINES.recovery_s)
        overlap.end_s = verdict.now_s
        if not verdict.failures:
            self._restore(replace(storm, commands=(), calm_commands=()))
            verdict = self.settle(expects_no_warnings=True)
        return verdict

    def _aborted(self, error: AssertionError) -> Verdict:
        verdict = self.check()
        verdict.findings.append(Finding(Check.MEMBERSHIP, str(error)))
        return verdict

    def _restore(self, storm: Storm) -> None:
        """Correct the clocks, and have every program with a start sequence run, except one."""
        for each in self.testbed.hosts.values():
            each.clock.set(0)
        hosts = self.testbed.layout.hosts
        host = hosts[storm.number % len(hosts)]
        given = (*storm.commands, *storm.calm_commands)
        undo = [PlannedCommand(UNDO[c.action], host, c.target) for c in given if c.action in UNDO]
        self.issue([*dict.fromkeys(undo), PlannedCommand(RpcAction.APPLY_RULES, host)])
        if undo:  # programs may start now, and a restart is rejected until they have
            self.settle()
        self.issue(
            [
                PlannedCommand(RpcAction.RESTART_APPLICATION, host, application, operator=operator)
                for operator, application in enumerate(APPLICATIONS)
            ]
        )
        self.issue([PlannedCommand(RpcAction.STOP_PROCESS, host, STOPPED_PROGRAM)])

    def _blackouts(self, history: History) -> list[Blackout]:
        """Return each death of a supervisord, together with the agent outage that preceded it."""
        blackouts = []
        for name, host in self.testbed.hosts.items():
            outages = [
                fault
                for fault in history.faults
                if fault.kind is FaultKind.AGENT_DOWN and name in fault.hosts
            ]
            for at_s in host.deaths_s:
                starts_s = [each.start_s for each in outages if each.start_s <= at_s <= each.end_s]
                blackouts.append(Blackout(name, min([at_s, *starts_s]), at_s))
        return blackouts

    def _status(self, name: str) -> Any:
        with suppress(*UNAVAILABLE):
            return self.testbed.hosts[name].supervisord.rpc().supvisors.get_status()
        return None

    def _start_client(self, name: str, host: str) -> Client:
        client = Client(name, self.testbed.net, host, self.testbed.directory)
        client.start()
        return client

    def _all_clients(self) -> list[Client]:
        return [*self._clients, *filter(None, [self._late_client])]


@contextmanager
def running_cluster(directory: Path, layout: Layout) -> Iterator[Runner]:
    """Boot a cluster in network namespaces, and remove it afterwards."""
    with testbed_in_namespaces(directory, layout) as testbed:
        runner = Runner(testbed)
        try:
            yield runner
        finally:
            runner.close()
