"""The invariants that must hold after every loop iteration of every agent.

Two hosts are *settled* while each has one live agent, neither is frozen or publishes the other as
dead, and no message between them can be lost. Hosts that have been settled for `SETTLED_S` have had
enough time to discover each other, to detect failed hosts, and to vote.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import permutations
from typing import Final

from supvisors.core.protocol.inputs import (
    HeartbeatReceived,
    Input,
    ProcessChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
    TableSaved,
)
from supvisors.core.protocol.messages import Vote
from supvisors.core.protocol.outputs import (
    DirectorsChanged,
    Output,
    PersistDesiredState,
    Publish,
    RunLocal,
    SendCall,
    SendHeartbeat,
)
from supvisors.core.protocol.records import CauseKind
from supvisors.domain.model import (
    PID_STATES,
    AddressState,
    AddressStatus,
    ApplicationStatus,
    Body,
    CauseCode,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
    SupvisorsStatus,
)
from tests.support.core.reference_model import Folded
from tests.support.sim.equivalence import check_equivalence, is_reconciled
from tests.support.sim.event_numbers import EventNumberCheck
from tests.support.sim.failure_detection import DEAD, ISOLATED_STATES, FailureDetectionCheck
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError
from tests.support.sim.network_conditions import NetworkConditions
from tests.support.sim.scheduler import Scheduler
from tests.support.sim.storage import Decision

#: How long hosts must be settled before two masters among them are one too many.
SETTLED_S: Final = 20.0
#: The number of ticks within which all followers must confirm their master's new epoch.
FOLLOWED_TICKS: Final = 1.5
#: The statuses are compared after every iteration that publishes, and after every so many others.
STATUSES_EVERY: Final = 25
#: An iteration that changes a process or the table has this weight in `Watch.equivalence_every`.
EVENTFUL_WEIGHT: Final = 10


@dataclass
class AgentObservations:
    """The state that one agent has published to its clients, and the inputs that it received.

    Attributes:
        next_event: by address, the position in its tap records where the next event is expected.
        gone: applications that have had no process since they were last published.
        follows: the vote by which it follows a master, or None.
        followed: the highest mastership that it has ever followed.
        unexamined: the weight of the iterations since the last full evaluation.
        quorum_size: at the beginning of the current iteration.
        committed: the decisions that a quorum had stored before more voters raised its size.
    """

    folded: Folded = field(default_factory=Folded)
    next_event: dict[str, int] = field(default_factory=dict)
    gone: set[str] = field(default_factory=set)
    suspended: set[tuple[str, str]] = field(default_factory=set)
    follows: Vote | None = None
    followed: Vote | None = None
    turns: int = 0
    unexamined: int = 0
    quorum_size: int = 1
    committed: set[Decision] = field(default_factory=set)
    was: AddressState | None = None


class Watch:
    """Checks the invariants after every loop iteration of every agent."""

    def __init__(
        self,
        plan: Plan,
        scheduler: Scheduler,
        conditions: NetworkConditions,
        hosts: Mapping[str, Host],
    ) -> None:
        self._plan = plan
        self._scheduler = scheduler
        self._conditions = conditions
        self._hosts = hosts
        self._failure_detection = FailureDetectionCheck(plan, scheduler)
        self.numbers = EventNumberCheck(hosts)
        self._observations: dict[str, AgentObservations] = {}
        self._restless: dict[tuple[str, str], float] = {}
        self._boots: dict[str, str] = {}
        #: A full evaluation costs as much as ten iterations, so only some tests do it after each.
        self.equivalence_every = 200
        self.masters: dict[int, Vote] = {}
        self._left_s: dict[Vote, float] = {}

    # --- queries ---------------------------------------------------------------------------

    def state_of(self, agent: Agent, address: str) -> AddressState | None:
        """Return the state of an address as an agent has published it last."""
        status = self._of(agent).folded.addresses.get(address)
        return status.state if status is not None else None

    def isolated_addresses(self, agent: Agent) -> list[str]:
        """Return the addresses that an agent publishes as isolated."""
        return [a for a in self._hosts if self.state_of(agent, a) in ISOLATED_STATES]

    # --- iterations ------------------------------------------------------------------------

    def before(self, agent: Agent, input_: Input) -> None:
        """Record an input before the core handles it."""
        address = getattr(input_, "address", None)
        observed = self._of(agent)
        observed.was = None
        observed.quorum_size = _quorum_size(agent)
        if (
            isinstance(
                input_, HeartbeatReceived | StreamRecordReceived | SnapshotReceived | StreamGap
            )
            and address is not None
        ):
            observed.was = self.state_of(agent, address)
        self._failure_detection.record_input(agent, input_, observed.was)
        if agent.core._batch:  # this iteration also decides on the reports of other peers
            observed.was = None

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        """Check the outputs of a loop iteration."""
        observed = self._of(agent)
        publications = [output for output in outputs if isinstance(output, Publish)]
        bodies = [each.body for each in publications]
        self._keep_commits(agent, observed)
        if observed.was in ISOLATED_STATES:
            self._isolated_changes_nothing(agent, input_, bodies)
        for published in publications:
            self._check_published(agent, observed, published)
        for output in outputs:
            if isinstance(output, SendHeartbeat):
                self._check_heartbeat(agent, observed)
            elif isinstance(output, DirectorsChanged) and agent.host.setting.is_member:
                # Clients get the state of a former director through the relay, like any member's.
                known = {*output.record.names, agent.host.address}
                for name in observed.folded.addresses.keys() - known:
                    del observed.folded.addresses[name]
            elif isinstance(output, SendCall | RunLocal) and not _is_pair_job(
                agent, output, outputs
            ):
                self._is_committed(agent, output)
        observed.turns += 1
        if bodies or observed.turns % STATUSES_EVERY == 0:
            self._folds_to_view(agent, observed)
        is_eventful = isinstance(input_, TableSaved) or any(
            isinstance(body, ProcessEvent) for body in bodies
        )
        observed.unexamined += EVENTFUL_WEIGHT if is_eventful else 1
        if observed.unexamined >= self.equivalence_every and is_reconciled(agent):
            observed.unexamined = 0
            check_equivalence(agent)
            agent.view  # noqa: B018 - an operator may ask at any moment, which must not raise
        self.numbers.after(agent, outputs)

    def _is_committed(self, agent: Agent, output: SendCall | RunLocal) -> None:
        """Check that a command for a run is sent only once that decision is durable."""
        host = agent.host.address
        command = output.call if isinstance(output, SendCall) else output
        if isinstance(output, SendCall):
            host = output.address
        elif agent.boot not in output.call_id or is_own_decision(agent, output):
            return
        if command.run is None or command.action not in ("start", "stop"):
            return
        run = command.run
        decision = Decision(command.action, command.namespec, host, run.incarnation, run.run_id)
        if not self._is_durable(agent, decision):
            raise InvariantError("a command follows its commit", f"{agent.host.address} {decision}")

    def _is_durable(self, agent: Agent, decision: Decision) -> bool:
        copies = sum(decision in host.disk.decisions for host in self._hosts.values())
        return decision in self._of(agent).committed or copies >= _quorum_size(agent)

    def _keep_commits(self, agent: Agent, observed: AgentObservations) -> None:
        """Record what is committed when the quorum grows, because a command may be sent later."""
        if _quorum_size(agent) > observed.quorum_size:
            copies = Counter(each for host in self._hosts.values() for each in host.disk.decisions)
            observed.committed.update(
                each for each, n in copies.items() if n >= observed.quorum_size
            )

    def _isolated_changes_nothing(self, agent: Agent, input_: Input, bodies: list[Body]) -> None:
        address = getattr(input_, "address", "")
        states = {b.address_name: b.state for b in bodies if isinstance(b, AddressStatus)}
        if states.get(address, AddressState.ISOLATED) not in ISOLATED_STATES:
            return  # it is isolated no longer
        changed = [b for b in bodies if not isinstance(b, SupvisorsStatus | AddressStatus)]
        if self._hosts[agent.host.address].setting.workload.has_rules:  # a plan may have been due
            changed = [b for b in changed if isinstance(b, ProcessEvent)]
        if changed:
            what = f"{agent.host.address} published {changed[0]} because of {input_}"
            raise InvariantError("an isolated address changes nothing", what)

    def _check_published(self, agent: Agent, observed: AgentObservations, output: Publish) -> None:
        body = output.body
        before = observed.folded.last(body)
        if isinstance(body, ProcessEvent):
            self._event_is_next(agent, observed, body)
            return
        is_news = _follow_suspension(observed, output)
        if before == body and not (is_news or _may_be_repeated(observed, body)):
            raise InvariantError("nothing is repeated", f"{agent.host.address} repeated {body}")
        observed.folded.fold(body)
        if isinstance(body, ProcessStatus) and not _has_members(observed, body.application_name):
            observed.gone.add(body.application_name)
        if isinstance(body, AddressStatus):
            was = before.state if isinstance(before, AddressStatus) else AddressState.UNKNOWN
            self._failure_detection.check_state(agent, body.address_name, was, body.state)
            if body.state in DEAD:
                for pair in permutations((agent.host.address, body.address_name)):
                    self._restless[pair[0], pair[1]] = self._scheduler.now_s

    def _event_is_next(
        self, agent: Agent, observed: AgentObservations, event: ProcessEvent
    ) -> None:
        """Find an event in the tap records of its host, after the previously published one."""
        truth = self._hosts[event.address].truth
        at = observed.next_event.get(event.address, 0)
        while at < len(truth) and not _is_event_of_record(truth[at], event):
            at += 1
        if at == len(truth):
            what = f"{agent.host.address} published {event} twice, out of order or without a record"
            raise InvariantError("events come in order and once", what)
        observed.next_event[event.address] = at + 1

    def _folds_to_view(self, agent: Agent, observed: AgentObservations) -> None:
        view = agent.core.statuses()
        folded = observed.folded
        processes = [
            status
            for _, status in sorted(folded.processes.items())
            if status.state is not ProcessState.UNKNOWN or status.addresses
        ]
        known = [s for s in view.processes if s.state is not ProcessState.UNKNOWN or s.addresses]
        groups = {status.application_name for status in view.processes}
        applications = [a for n, a in sorted(folded.applications.items()) if n in groups]
        pairs = [
            (folded.supvisors, view.supvisors),
            (sorted(folded.addresses.values(), key=_name), sorted(view.addresses, key=_name)),
            (processes, known),
            (applications, list(view.applications)),
            (set(folded.health.values()), set(view.health)),
        ]
        for published, shown in pairs:
            if published != shown:
                what = f"{agent.host.address} published {published}, but shows {shown}"
                raise InvariantError("published messages add up to the view", what)

    # --- masters ---------------------------------------------------------------------------

    def _check_heartbeat(self, agent: Agent, observed: AgentObservations) -> None:
        """Check which master an agent follows, at each of its heartbeats."""
        vote = agent.vote
        master = agent.core.statuses().master
        if master is not None and (vote is None or vote.address != master):
            what = f"{agent.host.address} follows {master} but votes for {vote}"
            raise InvariantError("an agent follows only the master that it votes for", what)
        if self._plan.core and not {master, *agent.view.voters} <= {None, *self._plan.core}:
            what = f"{agent.host.address} has the master {master}, and voters {agent.view.voters}"
            raise InvariantError("only the core votes and becomes master", what)
        observed.follows = vote if master is not None else None
        if observed.follows is None:
            return
        self._epoch_does_not_fall(agent, observed, observed.follows)
        before = observed.followed
        observed.followed = observed.follows
        if (
            before is not None
            and before != observed.follows
            and before.address == agent.host.address
        ):
            self._left_s[before] = self._scheduler.now_s
        first = self.masters.setdefault(observed.follows.epoch, observed.follows)
        if self._plan.gentle and first != observed.follows:
            raise InvariantError("an epoch has one master", f"{first} and {observed.follows}")

    def _epoch_does_not_fall(
        self, agent: Agent, observed: AgentObservations, follows: Vote
    ) -> None:
        before = observed.followed
        if before is None or before == follows:
            return
        same = (before.address, before.boot) == (follows.address, follows.boot)
        if follows.epoch < before.epoch or (same and follows.epoch == before.epoch):
            what = f"{agent.host.address} followed {before}, and now {follows}"
            raise InvariantError("epochs only rise", what)

    def sample(self) -> None:
        """Check the invariants of the whole cluster. This is called at regular intervals."""
        self._record_unsettled()
        masters = dict(self._followed_masters())
        for (one, first), (other, second) in permutations(masters.items(), 2):
            if first.address not in masters or second.address not in masters:
                continue
            if first == second or self._is_followed_soon(first, second):
                continue
            circle = {one, other, first.address, second.address}
            if all(self._is_settled(a, b) for a, b in permutations(sorted(circle), 2)):
                what = f"{one} follows {first}, {other} follows {second}"
                raise InvariantError("a settled view has one master", what)

    def _is_followed_soon(self, first: Vote, second: Vote) -> bool:
        """Return whether both masterships belong to one master that has just begun a new epoch.

        A master that meets another one and wins takes an epoch above both (`Leadership`). Its
        followers learn that from its next heartbeat, and confirm it in theirs. An epoch that the
        master never had, or left longer ago, is a different mastership.
        """
        if (first.address, first.boot) != (second.address, second.boot):
            return False
        left_s = self._left_s.get(min(first, second, key=lambda vote: vote.epoch))
        limit_s = FOLLOWED_TICKS * self._plan.limits.tick_period_s
        return left_s is not None and self._scheduler.now_s - left_s < limit_s

    def _followed_masters(self) -> Iterator[tuple[str, Vote]]:
        for name, host in self._hosts.items():
            follows = self._of(host.agent).follows if host.agent is not None else None
            if follows is not None:
                yield name, follows

    def _record_unsettled(self) -> None:
        now_s = self._scheduler.now_s
        bad = {name for name, host in self._hosts.items() if self._is_unsettled(name, host)}
        for pair in permutations(self._hosts, 2):
            if pair[0] in bad or pair[1] in bad or self._conditions.is_bad(*pair):
                self._restless[pair] = now_s
            elif self._is_apart(*pair):
                self._restless[pair] = now_s

    def _is_unsettled(self, name: str, host: Host) -> bool:
        boot = host.agent.boot if host.agent is not None else ""
        changed = self._boots.get(name) != boot
        self._boots[name] = boot
        incarnation = host.supervisord
        leaves = incarnation is None or incarnation.leaving is not None or incarnation.is_dead
        return changed or not boot or host.frozen or leaves

    def _is_apart(self, one: str, other: str) -> bool:
        """Whether one of them publishes the other as dead."""
        first = self._hosts[one].agent
        second = self._hosts[other].agent
        assert first is not None, "a host without an agent is not settled"
        assert second is not None, "a host without an agent is not settled"
        return self.state_of(first, other) in DEAD or self.state_of(second, one) in DEAD

    def _is_settled(self, one: str, other: str) -> bool:
        since_s = self._restless.get((one, other), 0.0)
        return self._scheduler.now_s - since_s >= SETTLED_S

    def _of(self, agent: Agent) -> AgentObservations:
        return self._observations.get(agent.boot) or self._observations.setdefault(
            agent.boot, AgentObservations()
        )


def _is_pair_job(agent: Agent, output: Output, outputs: list[Output]) -> bool:
    """Return whether one of two hosts starts a job alone, after it has saved the due time."""
    if not (isinstance(output, RunLocal) and agent.core._coordinator.lacks_partner):
        return False
    return any(
        record.name == output.namespec and record.start.kind is CauseKind.SCHEDULE
        for earlier in outputs[: outputs.index(output)]
        if isinstance(earlier, PersistDesiredState)
        for record in earlier.records
    )


def _quorum_size(agent: Agent) -> int:
    return agent.core._coordinator.quorum.size


def is_own_decision(agent: Agent, command: RunLocal) -> bool:
    """Return whether an agent stops a program because it knows of its stop, as any host may."""
    desired = agent.core._orchestrator.desired
    return command.action == "stop" and any(
        desired.get(command.namespec, replica).is_stopped for replica in ("", agent.host.address)
    )


def _is_event_of_record(record: object, event: ProcessEvent) -> bool:
    if not isinstance(record, ProcessChanged):
        return False
    pid = record.pid if record.state in PID_STATES else 0
    return (
        record.group,
        record.name,
        record.state,
        record.wall_ns // 10**9,
        pid,
    ) == (event.group, event.name, event.state, event.now_s, event.pid)


def _name(status: AddressStatus) -> str:
    return status.address_name


def _has_members(observed: AgentObservations, application: str) -> bool:
    return any(
        status.state is not ProcessState.UNKNOWN or status.addresses
        for (group, _), status in observed.folded.processes.items()
        if group == application
    )


def _follow_suspension(observed: AgentObservations, output: Publish) -> bool:
    """Return whether a status reports the beginning or the end of a suspension."""
    if not isinstance(status := output.body, ProcessStatus):
        return False
    key = status.application_name, status.process_name
    is_suspended = output.facts is not None and output.facts.cause == CauseCode.SUSPENDED
    if is_suspended == (key in observed.suspended):
        return False
    observed.suspended ^= {key}
    return True


def _may_be_repeated(observed: AgentObservations, body: Body) -> bool:
    """Return whether a message may be a repetition: it has a timestamp or a new application."""
    match body:
        case AddressStatus():
            return True
        case ApplicationStatus(name):
            was_gone = name in observed.gone
            if _has_members(observed, name):
                observed.gone.discard(name)
            return was_gone
    return False
