"""Runs a whole cluster in memory, with real cores and planned faults.

Two things check a run. `Watch` checks membership, epochs and events after every step of every
agent. The checker in `tests/support/checker/` checks all starts and stops from the recorded
history.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final

from supvisors.core import Core
from supvisors.core.cluster.system_state import ENDING
from supvisors.core.protocol.inputs import Input, RecoverQuorum, SetFence
from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.outputs import AppendRecord, CompleteRequest, Output, Publish
from supvisors.core.replication.quorum import VOTERS_MIN
from supvisors.domain.model import AddressState, AddressStatus, Topology
from supvisors.domain.runs import ProgramKind
from tests.support.bus.memory_bus import DeliveryRule
from tests.support.checker import history as recorded
from tests.support.checker.check import check
from tests.support.checker.report import Report
from tests.support.sim.clones import CloneNetwork, Clones
from tests.support.sim.deployments import Deployer
from tests.support.sim.director_changes import DirectorChanges
from tests.support.sim.durability import Durability
from tests.support.sim.equivalence import check_equivalence, is_reconciled
from tests.support.sim.expected_state import conflicts, differences, unexplained, unfinished
from tests.support.sim.failure_detection import ISOLATED_STATES
from tests.support.sim.faults import HIDES_ALL, HIDES_HOSTS, Fault, Plan
from tests.support.sim.health import CHECK_PERIOD_S, Checks
from tests.support.sim.host import Agent, Host, Setting
from tests.support.sim.incidents import Incident, end_s
from tests.support.sim.invariant import InvariantError
from tests.support.sim.liveness import POLL_INTERVAL_S, SimulatedProbes
from tests.support.sim.network_conditions import NetworkConditions
from tests.support.sim.operators import Operators
from tests.support.sim.permits import Guards
from tests.support.sim.placements import give_nodes
from tests.support.sim.published import PublishedCheck
from tests.support.sim.recovery import breakdown, outage, permanent_breakdowns
from tests.support.sim.scheduler import Action, Scheduler
from tests.support.sim.supervisord import Supervisord
from tests.support.sim.trace import Trace
from tests.support.sim.watch import Watch
from tests.support.sim.workload import EDITED, Key, Workload

DEADLINES: Final = recorded.Deadlines(stop_s=20.0, settle_s=90.0)
#: A run ends only when no managed program has started or ended for this long.
UNCHANGED_S: Final = 15.0
#: While the checker reports unfinished work, it is asked again at this interval, up to a limit.
RECHECK_S: Final = 7.0
PATIENCE_S: Final = 1500.0
#: All agents must agree within this time after the last fault or the last `unfence`.
CONVERGENCE_S: Final = 30.0
#: The extra time if a host stays down, because the others first wait for it.
ABSENCE_S: Final = 20.0
#: How much longer it may take where plans and repair are under way.
PLANS_S: Final = 150.0
#: How long the agents must continue to agree.
STEADY_S: Final = 8.0
#: The delay from the end of the faults until an operator lifts fences, and between the commands.
UNFENCE_DELAY_S: Final = 10.0
UNFENCE_SPREAD_S: Final = 3.0
SAMPLE_S: Final = 0.25
#: The time between the recovery of the two directions of a broken link.
SPREAD_S: Final = 0.5
PROGRAM_EVENT_INTERVAL_S: Final = 0.4
#: The time between two test records in the table.
PROBE_S: Final = 2.0


class World:
    """One simulation. `generator.py` creates the random ones.

    Args:
        seed: determines the delays of messages, and all else that the plan leaves to chance.
        make_core: the class of the cores, which mutation tests replace.
        trace: receives every input and output; None for no trace.
        only: the indexes of the faults in `Plan.faults` that are injected; None for all.
        has_machines: hosts report their machines, which distinguishes them from their clones.

    Attributes:
        history: the input of the checker.
        reports: its results, one for each time that the cluster has settled.
        is_healed: the faults and the random commands have ended.
    """

    is_healed = False
    #: How long a fault may act after its end.
    _aftermath_s = 0.5
    #: For how many ticks agents may differ again once they have agreed.
    _relapse_ticks = 1.5

    def __init__(  # noqa: PLR0915 - it only creates the parts
        self,
        plan: Plan,
        workload: Workload,
        *,
        seed: int = 1,
        make_core: type[Core] = Core,
        trace: Trace | None = None,
        only: Collection[int] | None = None,
        has_machines: bool = False,
    ) -> None:
        self.plan = plan
        self.workload = workload
        self._rng = Random(seed)
        self._only = only
        self._trace = trace
        self.scheduler = Scheduler()
        self.conditions = NetworkConditions(self._rng)
        self.hosts: dict[str, Host] = {}
        self.history = self._empty_history()
        self.reports: list[Report] = []
        self._fences: recorded.Fault | None = None
        self._declared: set[HostLost] = set()
        delays_s = self._make_network()
        self.operators = Operators(
            rng=self._rng,
            scheduler=self.scheduler,
            hosts=self.hosts,
            workload=self.workload,
            history=self.history,
            network=delays_s,
            may_end_cluster=not (plan.gentle or plan.has_broken_programs),
        )
        self.watch = self._make_watch()
        self.published = PublishedCheck(self.scheduler, self.hosts, self.workload, self.history)
        self.durability = Durability(self.hosts)
        self.director_changes = DirectorChanges(
            seed,
            plan=self.plan,
            scheduler=self.scheduler,
            hosts=self.hosts,
            operators=self.operators,
            history=self.history,
        )
        network = CloneNetwork(self.scheduler.schedule, delays_s)
        network.wall_ms = lambda address: self.hosts[address].wall_ns // 1_000_000
        for name, addresses in self.plan.lists.items():
            setting = self._placed(
                Setting(
                    name, addresses, self.plan.limits, self.workload, make_core, core=self.plan.core
                )
            )
            if has_machines:
                setting = replace(setting, ip=f"10.0.0.{len(self.hosts) + 1}")
            self.hosts[name] = Host(setting, self.scheduler, self._rng, network, self, self.history)
            self.hosts[name].secret = "secret"
            self.history.clock_offsets.append((0.0, self.hosts[name].skew_s))
        self.guards = self._connect_guards()
        self.probes = SimulatedProbes(self._rng, self.scheduler, self.conditions.is_cut, self.hosts)
        self.clones = Clones(seed, self.scheduler, network, self.hosts, self.probes, self.plan)
        self._checks = Checks(seed, self.scheduler, self.hosts, self.workload)
        self.deployer = Deployer(self.scheduler, self.hosts, self.operators, self.history)

    def _connect_guards(self) -> Guards:
        guards = Guards(self.hosts, self.conditions.is_cut)
        if any(rule.suspends or rule.self_fence for rule in self.workload.process_rules.values()):
            for host in self.hosts.values():
                host.guards = guards
        return guards

    def _empty_history(self) -> recorded.History:
        return recorded.History(
            self._configuration(),
            breakdowns=list(permanent_breakdowns(self.workload, tuple(self.plan.lists))),
            storms=[recorded.Interval(0.0)] if self.plan.is_storm else [],
        )

    def _configuration(self) -> recorded.Configuration:
        return recorded.Configuration(
            hosts=tuple(self.plan.lists),
            programs=self.workload.process_rules,
            applications=self.workload.application_rules,
            directors=self.plan.directors,
            core=self.plan.core,
            quorum=self.workload.quorum,
            conciliation=self.workload.policy.conciliation,
            deadlines=DEADLINES,
            nodes=self.workload.nodes,
            starting=self.workload.policy.starting,
            labels=self.workload.labels,
            indexes=self.workload.indexes,
            has_patterns=self.workload.has_patterns,
            sections={
                ":".join(key): recorded.Section(
                    self.workload.section(key),
                    is_one_shot=program.kind is ProgramKind.ONE_SHOT,
                    is_exit_final=not program.timing.has_autorestart,
                    stop_wait_s=program.timing.stopwaitsecs,
                )
                for key, program in self.workload.programs.items()
            },
        )

    def _make_network(self) -> DeliveryRule:
        """Return the function that delays or drops each message."""
        return self.conditions.delays_s

    def _make_watch(self) -> Watch:
        return Watch(self.plan, self.scheduler, self.conditions, self.hosts)

    def _placed(self, setting: Setting) -> Setting:
        """Return the setting of a host with its place in this world."""
        return setting

    # --- the run ---------------------------------------------------------------------------

    def run(self) -> None:
        """Inject the faults, let the cluster settle, and check it.

        Raises:
            InvariantError: membership, epochs or events went wrong, or the agents do not agree.
            AssertionError: a core failed one of its own assertions.
        """
        self._trace_plan()
        self._schedule_boots()
        for index, fault in enumerate(self.plan.faults):
            if self._only is None or index in self._only:
                self.scheduler.schedule(fault.at_s, partial(self.inject, fault))
        self._every(SAMPLE_S, self.watch.sample)
        self._every(SAMPLE_S, self.published.sample)
        self._every(SAMPLE_S, self.operators.notice_disconnections)
        self._every(PROGRAM_EVENT_INTERVAL_S, self._apply_program_event)
        self._every(PROBE_S, self._probe)
        self._every(POLL_INTERVAL_S * min(1.0, self.plan.limits.tick_period_s), self.probes.poll)
        if self.workload.command_interval_s:
            self.scheduler.schedule(self._pause_s, self._operate)
        self._every(SAMPLE_S, self.clones.sample)
        self._every(CHECK_PERIOD_S, lambda: self._checks.poll(may_hang=not self.is_healed))
        if self.workload.released:
            self._every(SAMPLE_S, self.deployer.sample)
        self._play()
        self._recover()
        for incident in self.plan.later_incidents:
            self._play_incident(incident)
            self._recover()
        self._play_final_events()
        for host in self.hosts.values():
            if host.agent is not None and is_reconciled(host.agent):
                check_equivalence(host.agent)
        if names := unexplained(self.hosts, self.workload, self.history):
            raise InvariantError("a warning names each program that is down", ", ".join(names))
        if self.published.error is not None:
            raise self.published.error

    def _recover(self) -> None:
        """End the faults, check the cluster, and resolve any conflict that awaits an operator."""
        self._heal()
        self._check()
        if conflicts(self.hosts, self.workload):
            self.operators.issue(self._rng.choice(self._live_hosts()), recorded.Action.CONCILIATE)
            self._check()

    def _play_incident(self, incident: Incident) -> None:
        now_s = self.scheduler.now_s
        self.plan = replace(self.plan, heal_s=now_s + end_s(incident))
        for fault in incident:
            due = replace(fault, at_s=now_s + fault.at_s)
            self.scheduler.schedule(fault.at_s, partial(self.inject, due))
        self.scheduler.run(self.plan.heal_s)

    def _play_final_events(self) -> None:
        """Disturb the settled cluster once or twice more, and check it each time."""
        if self.workload.edited_rules:
            self._change_rules()
        if self.plan.final_event or self.workload.edited_rules:
            self._inject_final_event()
            self._check()
        if self.plan.absent and self.plan.has_late_return:
            self._bring_back(self.hosts[self.plan.absent])
            self._check()

    def _check(self) -> None:
        """Wait for the end of all outages, and check the cluster once it has settled."""
        self.deployer.wait()
        ends_s = [each.end_s for each in self.history.breakdowns if each.end_s < recorded.NEVER]
        self.scheduler.run(max(ends_s, default=0.0))
        self._converge()
        self.settle()

    def _change_rules(self) -> None:
        """Apply the edited rules, and leave time for any stop that they wrongly cause."""
        host = next(name for name in self._live_hosts() if not self.hosts[name].setting.is_member)
        change = recorded.RulesChange(self.scheduler.now_s, self.workload.edited_rules)
        self.history.rules_changes.append(change)
        self.hosts[host].rules_file = EDITED
        self.operators.apply_rules(host)
        self.scheduler.run(self.scheduler.now_s + STEADY_S)

    def _bring_back(self, host: Host) -> None:
        self.plan = replace(self.plan, absent="")
        host.abandoned = False
        self._revive(host)

    def _schedule_boots(self) -> None:
        """Prepare the rosters, and schedule the first start of each supervisord."""
        give_nodes(self.hosts)
        if any(fault.kind == "change role" for fault in self.plan.all_faults):
            for host in self.hosts.values():
                host.give_roster(tuple(self.hosts))
        for name, start_s in self.plan.starts_s.items():
            self.scheduler.schedule(start_s, self.hosts[name].start_supervisord)

    def _play(self) -> None:
        """Run until the faults and the commands end."""
        self.scheduler.run(self.plan.heal_s)

    def _live_hosts(self) -> list[str]:
        return [name for name in self.hosts if name != self.plan.absent]

    def _inject_final_event(self) -> None:
        busy = [name for name in self._live_hosts() for _ in self._programs_on(name)]
        host = self._rng.choice(busy or self._live_hosts())
        now_s = self.scheduler.now_s
        match self.plan.final_event:
            case "command":
                self.inject(Fault(now_s, "command", (self._rng.choice(self._live_hosts()), host)))
            case "crash":
                self.inject(Fault(now_s, "crash", (host,)))
            case "host loss":
                self.abandon(host)
            case "shutdown":
                self.abandon(host, is_orderly=True)
            case "sick host":
                self.inject(Fault(now_s, "sick host", (host,), recorded.NEVER))
            case "outage":
                running = self._programs_on(host)
                self.inject(outage(self._rng, self.workload, running, list(self.hosts), now_s))

    def settle(self) -> None:
        """Run until nothing changes and nothing is left to do, or the checker's time is up."""
        began_s = self.scheduler.now_s
        while self.workload.has_rules:
            self.scheduler.run(max(self.scheduler.now_s, self._unchanged_until_s()))
            waited_s = self.scheduler.now_s - began_s
            if self.scheduler.now_s < self._unchanged_until_s() and waited_s < DEADLINES.settle_s:
                continue
            self.deployer.record_hosts()
            report = check(self.history, self.scheduler.now_s)

            # A run that has failed anyway, and still does not settle, is not worth waiting for.
            final = [each for each in report.violations if not each.is_open]
            if final and waited_s >= DEADLINES.settle_s:
                report.violations = final
            if waited_s >= PATIENCE_S or report.violations == final:
                self.reports.append(report)
                return
            self.scheduler.run(self.scheduler.now_s + RECHECK_S)

    def _unchanged_until_s(self) -> float:
        """Return when the cluster will have been calm and unchanged for long enough."""
        calm_s = DEADLINES.recovery_s + 2 * DEADLINES.message_s
        times_s = [at_s + calm_s for f in self.history.faults for at_s in (f.start_s, f.end_s)]
        # An application with a program that cannot work may never stop changing.
        lasting = [each for each in self.history.breakdowns if each.end_s == recorded.NEVER]
        broken = {recorded.application_of(each.program) for each in lasting}
        times_s += [each.start_s + calm_s for each in lasting]
        for run in self.history.runs:
            is_managed = run.program in self.workload.process_rules
            if is_managed and recorded.application_of(run.program) not in broken:
                group, _, name = run.program.partition(":")
                is_working = self.workload.program((group, name)).exits and run.ending is None
                changed_s = self.scheduler.now_s if is_working else run.start_s
                times_s += [changed_s + UNCHANGED_S, run.end_s + UNCHANGED_S]
        times_s += [command.issued_s + UNCHANGED_S for command in self.history.commands]
        times_s.append(self._checks.busy_until_s + UNCHANGED_S)
        return max(at_s for at_s in times_s if at_s < recorded.NEVER)

    def before(self, agent: Agent, input_: Input) -> None:
        """Observe an input before a core receives it."""
        self.watch.before(agent, input_)

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        """Observe the outputs of a core."""
        now_s = self.scheduler.now_s
        if self._trace is not None:
            self._trace.add_iteration(now_s, agent.host.address, agent.boot, input_, outputs)
        self.watch.after(agent, input_, outputs)
        self.durability.after(agent)
        self.director_changes.after(agent, outputs)
        for output in outputs:
            match output:
                case CompleteRequest():
                    self.operators.responded(agent, output)
                case AppendRecord(HostLost(left=False) as lost) if lost not in self._declared:
                    self._declared.add(lost)
                    self.history.losses.append(
                        recorded.HostLoss(lost.address, self._lost_s(agent, lost))
                    )
                case Publish(AddressStatus(state=state)) if state in ISOLATED_STATES:
                    self._note_fence()
        if not self.plan.is_storm:
            self.published.after(agent, outputs)

    def _lost_s(self, agent: Agent, lost: HostLost) -> float:
        """Return since when a master may have treated a host as dead that it now declares lost."""
        # A new master replaces the programs of a fenced host at once. If it has never received
        # their states, it has nothing to declare until a peer reports that host.
        if self._fences is not None and not lost.processes:
            states = {each.address_name: each.state for each in agent.core.addresses()}
            if states[lost.address] in ISOLATED_STATES:
                return max(self._fences.start_s, agent.started_s)
        return self.scheduler.now_s

    def _note_fence(self) -> None:
        """Record that hosts are fenced from now until the operator lifts all fences."""
        if self._fences is None:
            kind = recorded.FaultKind.FENCED
            self._fences = recorded.Fault(kind, tuple(self.hosts), self.scheduler.now_s)
            self.history.faults.append(self._fences)

    def _every(self, period_s: float, action: Action) -> None:
        def again() -> None:
            action()
            self.scheduler.schedule(period_s, again)

        self.scheduler.schedule(period_s, again)

    def _probe(self) -> None:
        is_safe = (
            self.plan.topology is not Topology.MESH
            or not self.history.configuration.allows_two_masters
        )
        if is_safe and not self.is_healed:
            self.durability.write()

    def _apply_program_event(self) -> None:
        host = self._rng.choice(list(self.hosts.values()))
        if not self.is_healed and host.supervisord is not None and not host.frozen:
            host.supervisord.apply_random_event()

    @property
    def _pause_s(self) -> float:
        return self._rng.expovariate(1 / self.workload.command_interval_s)

    def _operate(self) -> None:
        if not self.is_healed:
            self.operators.issue_random()
            self.scheduler.schedule(self._pause_s, self._operate)

    def _trace_plan(self) -> None:
        if self._trace is not None:
            kind = "gentle" if self.plan.gentle else "wild"
            self._trace.remark(f"{kind} {self.plan.limits} heal={self.plan.heal_s:.2f}")
            self._trace.remark(f"absent in the end: {self.plan.absent or 'none'}")
            for name, addresses in self.plan.lists.items():
                start_s = self.plan.starts_s[name]
                self._trace.remark(f"{name} starts at {start_s:.2f}, list {' '.join(addresses)}")
            for index, fault in enumerate(self.plan.faults):
                left_out = self._only is not None and index not in self._only
                self._trace.remark(f"fault {index}{' (left out)' * left_out}: {fault}")

    # --- faults ----------------------------------------------------------------------------

    def inject(self, fault: Fault) -> None:
        """Inject a fault now. The hosts record their own downtimes for the checker."""
        now_s = self.scheduler.now_s
        if self._trace is not None:
            self._trace.happened(now_s, f"FAULT {fault}")
        if fault.kind in HIDES_ALL | HIDES_HOSTS:
            hosts = tuple(self.hosts) if fault.kind in HIDES_ALL else fault.who
            until_s = min(now_s + fault.for_s + 2 * SPREAD_S, self.plan.heal_s)
            kind = recorded.FaultKind.UNREACHABLE
            self.history.faults.append(recorded.Fault(kind, hosts, now_s, until_s))
        getattr(self, f"_fault_{fault.kind.replace(' ', '_')}")(fault)

    def _later(self, fault: Fault, action: Callable[[Host], None]) -> None:
        host = self.hosts[fault.who[0]]
        self.scheduler.schedule(fault.for_s, lambda: action(host))

    def _cut(self, fault: Fault, links: list[tuple[str, str]]) -> None:
        self.conditions.cut(links)
        for link in links:  # they are not all back at the same moment
            delay_s = fault.for_s + self._rng.uniform(0.0, SPREAD_S)
            self.scheduler.schedule(delay_s, partial(self.conditions.restore, [link]))

    def _fault_cut_one_way(self, fault: Fault) -> None:
        sender, receiver = fault.who
        self._cut(fault, [(sender, receiver)])

    def _fault_cut(self, fault: Fault) -> None:
        one, other = fault.who
        self._cut(fault, [(one, other), (other, one)])

    def _fault_partition(self, fault: Fault) -> None:
        others = [name for name in self.hosts if name not in fault.who]
        self._cut(fault, [pair for a in fault.who for b in others for pair in ((a, b), (b, a))])

    _fault_cut_off = _fault_partition

    def _conditions(self, fault: Fault, name: str, fair: float) -> None:
        setattr(self.conditions, name, fault.value)
        self.scheduler.schedule(fault.for_s, lambda: setattr(self.conditions, name, fair))

    def _fault_loss(self, fault: Fault) -> None:
        self._conditions(fault, "loss", 0.0)

    def _fault_twice(self, fault: Fault) -> None:
        self._conditions(fault, "twice", 0.0)

    def _fault_slow(self, fault: Fault) -> None:
        self._conditions(fault, "delay_s", 0.001)
        self.conditions.spread_s = fault.value
        self.scheduler.schedule(fault.for_s, lambda: setattr(self.conditions, "spread_s", 0.01))

    def _fault_clock(self, fault: Fault) -> None:
        host = self.hosts[fault.who[0]]
        host.skew_s += fault.value
        self.history.clock_offsets.append((self.scheduler.now_s, host.skew_s))

    def _fault_command(self, fault: Fault) -> None:
        host, subject = fault.who
        self.operators.issue_random(host, self._programs_on(subject))

    def _programs_on(self, host: str) -> list[str]:
        """Return the managed programs that are alive on a host."""
        alive = [r for r in self.history.runs if r.host == host and r.end_s == recorded.NEVER]
        return [run.program for run in alive if run.program in self.workload.process_rules]

    def _on_program(self, fault: Fault, act: Callable[[Supervisord, Key], None]) -> None:
        """Act on the program that a fault names, or else on one that runs on its host."""
        host, *names = fault.who
        managed = self._programs_on(host)
        if fault.kind == "start manually" or not managed:
            managed = list(self.workload.process_rules)
        group, _, name = self._rng.choice(names or managed).partition(":")
        self.hosts[host].when_awake(lambda supervisord: act(supervisord, (group, name)))

    def _fault_cannot_start(self, fault: Fault) -> None:
        """Make a program unable to work on some hosts, in the way that the fault names."""
        program, *names = fault.who
        group, _, name = program.partition(":")
        key = group, name
        now_s = self.scheduler.now_s
        self.history.breakdowns.append(
            recorded.Breakdown(program, tuple(names), now_s, now_s + fault.for_s)
        )
        for host in (self.hosts[each] for each in names):
            symptoms = host.symptoms.setdefault(key, [])
            symptoms.append(fault.kind)
            self.scheduler.schedule(fault.for_s, partial(symptoms.remove, fault.kind))
            if fault.kind != "hangs":
                host.when_awake(lambda supervisord: supervisord.crash(key))

    _fault_crashes_soon = _fault_hangs = _fault_cannot_start

    def _fault_sick_host(self, fault: Fault) -> None:
        """Make a program unable to work on a host, preferably one that runs there."""
        running = self._programs_on(fault.who[0])
        self.inject(
            breakdown(self._rng, self.workload, running, fault.who, fault.at_s, fault.for_s)
        )

    def _fault_change_role(self, _fault: Fault) -> None:
        self.director_changes.issue_random()

    def _fault_crash(self, fault: Fault) -> None:
        self._on_program(fault, Supervisord.crash)

    def _fault_start_manually(self, fault: Fault) -> None:
        self._on_program(fault, Supervisord.start_manually)

    def _fault_stop_manually(self, fault: Fault) -> None:
        self._on_program(fault, Supervisord.stop_manually)

    def _fault_update(self, fault: Fault) -> None:
        self._on_program(fault, lambda supervisord, key: supervisord.update(key[0]))

    def _fault_restart_all_agents(self, fault: Fault) -> None:
        """Restart the agents of all hosts, except those that the fault names."""
        for name in (name for name in self.hosts if name not in fault.who):
            for_s = fault.for_s * self._rng.uniform(0.8, 1.0)
            self._fault_restart_agent(replace(fault, who=(name,), for_s=for_s))

    _fault_restart_other_agents = _fault_restart_all_agents

    def _fault_reboot(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].reboot(fault.for_s)

    def _fault_freeze_host(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].freeze()
        self._later(fault, Host.thaw)

    def _fault_freeze_supervisord(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].freeze_supervisord()
        self._later(fault, Host.thaw_supervisord)

    def _fault_freeze_agent(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].freeze_agent(fault.for_s)

    def _fault_kill_agent(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].kill_agent()
        self._later(fault, Host.start_agent)

    def _fault_restart_agent(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].stop_agent()
        self._later(fault, Host.start_agent)

    def _fault_lose_power(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].lose_power()
        self._later(fault, Host.start_supervisord)

    def _fault_kill_supervisord(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].kill_supervisord(orphan_s=self._rng.uniform(0.0, 1.5))
        self._later(fault, Host.start_supervisord)

    def _fault_lose_supervisord(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].lose_supervisord()
        self._later(fault, Host.start_supervisord)

    def _fault_shut_down(self, fault: Fault) -> None:
        self.hosts[fault.who[0]].stop_supervisord("shutdown", spare_agent=False)
        self._later(fault, Host.start_supervisord)

    def _fault_reload(self, fault: Fault) -> None:
        spare = self._rng.random() < 0.5
        self.hosts[fault.who[0]].stop_supervisord("reload", spare_agent=spare)

    def _fault_fence(self, fault: Fault) -> None:
        self._set_fence_at(self.hosts[fault.who[0]], fault.who[1], fenced=True)

    def _fault_unfence(self, fault: Fault) -> None:
        self._set_fence_at(self.hosts[fault.who[0]], fault.who[1], fenced=False)

    def _set_fence(self, agent: Agent | None, address: str, fenced: bool) -> None:
        if agent is not None:
            agent.pause.arrival(lambda: agent.handle_input(SetFence(address, fenced)))

    def _set_fence_at(self, host: Host, address: str, fenced: bool) -> None:
        self._set_fence(host.agent, address, fenced)

    # --- the end ---------------------------------------------------------------------------

    def _heal(self) -> None:
        if self._trace is not None:
            self._trace.happened(self.scheduler.now_s, "HEALED")
        self.conditions.clear()
        self.is_healed = True
        if self._is_indispensable(self.plan.absent):
            self.plan = replace(self.plan, absent="")

        for host in self.hosts.values():
            host.thaw_all()
            if host.address != self.plan.absent:
                self._revive(host)
        if self.plan.absent:
            self.abandon(self.plan.absent, is_orderly=self.plan.is_absence_orderly)
        if self.plan.fences:
            self.scheduler.run(self.scheduler.now_s + UNFENCE_DELAY_S)
            self._await_agents()
            self._unfence()
            self._unfence()  # a second check may find a fence that was set in the meantime
            self._note_fence()  # a host that stays down may still be fenced, which is harmless
            assert self._fences is not None
            self._fences.end_s = self.scheduler.now_s

    def _is_indispensable(self, name: str) -> bool:
        """Return whether changes of the directors have left only this voter and one other.

        A promoted host becomes a voter only once it has saved the table, so not while it is down.
        """
        agents = (host.agent for host in self.hosts.values() if host.agent is not None)
        return bool(self.director_changes.records) and any(
            name in agent.view.voters and len(agent.view.voters) < VOTERS_MIN for agent in agents
        )

    def _await_agents(self) -> None:
        """Run until a cluster restart or shutdown is over, because fences are lifted at agents."""
        began_s = self.scheduler.now_s
        while self.scheduler.now_s < max(
            began_s, self._slow_stop_s()
        ) + DEADLINES.settle_s and not all(
            (agent := self.hosts[name].agent) is not None
            and agent.connected
            and agent.view.supvisors.state not in ENDING
            for name in self._live_hosts()
        ):
            self.scheduler.run(self.scheduler.now_s + UNFENCE_DELAY_S)

    def abandon(self, name: str, *, is_orderly: bool = False) -> None:
        """Cut the power of a host, or shut it down if possible, and do not start it again."""
        self.plan = replace(self.plan, absent=name)
        host = self.hosts[name]
        host.abandoned = True
        supervisord = host.supervisord
        if is_orderly and supervisord and not supervisord.leaving and not supervisord.is_dead:
            host.stop_supervisord("shutdown", spare_agent=False)
        else:
            host.lose_power()
            if len(self.history.configuration.voters) == 2 and self.workload.quorum is None:
                self._confirm_off(name)

    def _confirm_off(self, name: str) -> None:
        """As the operator of two hosts, run `cluster recover` once the other one asks for it."""
        if self.plan.absent != name:
            return
        for host in self.hosts.values():
            if host.agent is not None and host.agent.view.needs_recovery:
                host.agent.handle_input(RecoverQuorum())
                return
        self.scheduler.schedule(1.0, partial(self._confirm_off, name))

    def _revive(self, host: Host) -> None:
        """Start whatever is missing on a host, once any shutdown in progress has finished."""
        host.start_supervisord()
        host.start_agent()
        if host.supervisord is None or host.supervisord.leaving is not None or not host.agent:
            self.scheduler.schedule(0.5, lambda: self._revive(host))

    def _unfence(self) -> None:
        """Lift each fence once on each side, at one of the agents that do not fence each other."""
        asked: set[str] = set()
        for host in self.hosts.values():
            if host.agent is None or host.address in asked:
                continue
            isolated_addresses = self.watch.isolated_addresses(host.agent)
            if not isolated_addresses:
                continue  # a host that reaches both sides may see no fence between them
            asked |= self._side_of(host)
            for address in isolated_addresses:
                delay_s = self._rng.uniform(0.0, UNFENCE_SPREAD_S)
                self.scheduler.schedule(
                    delay_s, partial(self._set_fence_at, host, address, fenced=False)
                )
        self.scheduler.run(self.scheduler.now_s + UNFENCE_SPREAD_S)

    def _side_of(self, host: Host) -> set[str]:
        """Return the addresses that a host sees RUNNING, and that see it so."""
        assert host.agent is not None, "a host without an agent is on no side of a partition"
        side = {host.address}
        for other in self.hosts.values():
            if other.agent is not None and other is not host:
                seen = self.watch.state_of(host.agent, other.address)
                sees = self.watch.state_of(other.agent, host.address)
                if seen is AddressState.RUNNING and sees is AddressState.RUNNING:
                    side.add(other.address)
        return side

    def _converge(self) -> None:
        healed_s = self.scheduler.now_s
        # wait for the last messages of the absent host, which a pause may have delayed
        self.scheduler.run(healed_s + self._aftermath_s)
        limit_s = CONVERGENCE_S + (ABSENCE_S if self.plan.absent else 0.0)
        limit_s += PLANS_S if self.workload.has_rules else 0.0
        while faults := self._differences() or self._unfinished():
            if self.scheduler.now_s - max(healed_s, self._slow_stop_s()) > limit_s:
                rule = "convergence" if self._differences() else "every plan and command finishes"
                raise InvariantError(rule, f"after {limit_s:.0f} s still: {'; '.join(faults)}")
            self.scheduler.run(self.scheduler.now_s + 0.5)
        until_s = self.scheduler.now_s + STEADY_S
        while self.scheduler.now_s < until_s:
            self.scheduler.run(self.scheduler.now_s + 1.0)
            if faults := self._lasting_differences():
                raise InvariantError("convergence", f"it did not last: {'; '.join(faults)}")

    def _slow_stop_s(self) -> float:
        """Return the last time at which a program was taking long to stop."""
        now_s = self.scheduler.now_s
        return max((min(run.end_s, now_s) for run in self.history.slow_stops(now_s)), default=0.0)

    def _unfinished(self) -> list[str]:
        numbers = self.watch.numbers
        return unfinished(self.hosts, self.operators) or numbers.missing(self.plan.absent)

    def _differences(self) -> list[str]:
        found = self.director_changes.differences(self.plan.absent)
        return found or differences(self.hosts, self.plan.absent, self.workload, self.history)

    def _lasting_differences(self) -> list[str]:
        """Return the differences that persist after a heartbeat, when agents check for replicas."""
        until_s = self.scheduler.now_s + self._relapse_ticks * self.plan.limits.tick_period_s
        while (faults := self._differences()) and self.scheduler.now_s < until_s:
            self.scheduler.run(self.scheduler.now_s + 0.1)
        return faults
