"""Checks that an agent marks a host as SILENT or isolated only with sufficient evidence.

Wrongly declaring a host dead is the worst error that Supvisors can make, so each such state must be
justified by the inputs of the agent that publishes it (semantics, section 3).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from supvisors.core.cluster.liveness_probes import PROBE_TICKS
from supvisors.core.protocol.inputs import HeartbeatReceived, Input, ProbeReport, SetFence, Started
from supvisors.core.protocol.messages import Absence, Fence, Heartbeat
from supvisors.domain.model import AddressState
from tests.support.core.heartbeats import long_form
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent
from tests.support.sim.invariant import InvariantError
from tests.support.sim.scheduler import Scheduler

S = AddressState

ISOLATED_STATES: Final = frozenset({S.ISOLATING, S.ISOLATED})
DEAD: Final = ISOLATED_STATES | {S.SILENT}
#: Allows for rounding errors in sums of floats.
SLACK_S: Final = 0.001


@dataclass
class PeerEvidence:
    """The evidence that one agent has about one address.

    Attributes:
        received_s: when the last heartbeat arrived; before the first, when the agent started.
        was_s: since when the agent has published the current state of the address.
        state: that state.
        heartbeat: the last heartbeat.
        grace_s: the end of the grace period that a leave notice of the peer's agent began.
        left: the last heartbeat was a leave notice of the peer's supervisord.
        is_dead: a liveness probe has reported the supervisord gone since the last heartbeat.
    """

    received_s: float
    was_s: float
    state: AddressState = S.UNKNOWN
    heartbeat: Heartbeat | None = None
    boot: str = ""
    grace_s: float = 0.0
    left: bool = False
    is_dead: bool = False


@dataclass
class AgentEvidence:
    """The evidence that one agent has about all addresses.

    Attributes:
        fenced: the addresses that were ever reported to it as fenced.
        away: the addresses that a master or a replicated record reported as absent.
    """

    of: dict[str, PeerEvidence] = field(default_factory=dict)
    fenced: set[str] = field(default_factory=set)
    away: set[str] = field(default_factory=set)


class FailureDetectionCheck:
    """Compares the failure detection of each agent with the inputs that it received."""

    def __init__(self, plan: Plan, scheduler: Scheduler) -> None:
        self._plan = plan
        self._scheduler = scheduler
        self._limits = plan.limits
        self._evidence: dict[str, AgentEvidence] = {}

    # --- inputs ----------------------------------------------------------------------------

    def record_input(self, agent: Agent, input_: Input, was: AddressState | None) -> None:
        """Record the evidence in an input.

        Args:
            was: the state that the agent publishes for the input's sender.
        """
        match input_:
            case Started(fences, absences=absences):
                self._fences(agent, fences)
                self._absences(agent, absences)
            case SetFence(address, fenced):
                if fenced:
                    self._of(agent).fenced.add(address)
            case ProbeReport(address, "gone"):
                self._peer_evidence(agent, address).is_dead = True
            case HeartbeatReceived(heartbeat=Heartbeat() as received):
                # A promoted host knows more hosts than its configuration lists.
                is_director = bool(self._plan.directors) and not received.is_member
                names = tuple(self._plan.lists) if is_director else self._plan.lists[input_.address]
                heartbeat = long_form(received, input_.address, names)
                self._fences(agent, heartbeat.fences)
                self._absences(agent, heartbeat.absences)
                self._of(agent).away.update(away.address for away in heartbeat.away)
                if was not in ISOLATED_STATES:
                    self._record_heartbeat(agent, input_, heartbeat)

    def _record_heartbeat(
        self, agent: Agent, ticked: HeartbeatReceived, heartbeat: Heartbeat
    ) -> None:
        peer_evidence = self._peer_evidence(agent, ticked.address)
        peer_evidence.received_s = self._scheduler.now_s
        peer_evidence.boot = ticked.incarnation
        peer_evidence.heartbeat = heartbeat
        peer_evidence.left = heartbeat.leaving == "supervisord"
        peer_evidence.grace_s = 0.0
        peer_evidence.is_dead = False
        if heartbeat.leaving == "agent":
            peer_evidence.grace_s = (
                self._scheduler.now_s + heartbeat.grace_s / agent.host.setting.clock_rate
            )

    def _fences(self, agent: Agent, fences: tuple[Fence, ...]) -> None:
        evidence = self._of(agent)
        for fence in fences:
            if fence.fenced:
                evidence.fenced.add(fence.address)

    def _absences(self, agent: Agent, absences: tuple[Absence, ...]) -> None:
        self._of(agent).away.update(each.address for each in absences if each.absent)

    # --- outputs ---------------------------------------------------------------------------

    def check_state(self, agent: Agent, address: str, was: AddressState, now: AddressState) -> None:
        """Check a state that an agent publishes for an address."""
        if was is now:
            return
        peer_evidence = self._peer_evidence(agent, address)
        if now in DEAD:
            why = self._why_not(agent, address, peer_evidence, was, now)
            if why:
                what = f"{agent.host.address} published {address} {was.name} → {now.name}, but"
                raise InvariantError("no false death", f"{what} {why}")
        peer_evidence.was_s = self._scheduler.now_s
        peer_evidence.state = now

    def _first_wait_s(self, address: str) -> float:
        """Return how long an agent must wait for the first heartbeat of a host."""
        limits = self._limits
        if self._is_outside_core(address):
            return min(limits.synchro_timeout_s, limits.inactivity_s)
        return limits.synchro_timeout_s

    def _is_outside_core(self, address: str) -> bool:
        return bool(self._plan.core) and address not in self._plan.core

    def _why_not(
        self,
        agent: Agent,
        address: str,
        peer_evidence: PeerEvidence,
        was: AddressState,
        now: AddressState,
    ) -> str:
        if address == agent.host.address:
            incarnation = agent.host.supervisord
            return (
                "" if incarnation is None or incarnation.is_dead else "it is the agent's own host"
            )
        if now is S.SILENT and (
            peer_evidence.left
            or (peer_evidence.heartbeat is not None and peer_evidence.heartbeat.orphaned)
        ):
            return ""
        is_late_console = was is S.UNKNOWN and self._is_outside_core(address)
        if self._plan.gentle and not self._plan.may_be_silent and not is_late_console:
            return "no fault of a gentle plan may make a host look dead"
        evidence = self._of(agent)
        if now in ISOLATED_STATES and evidence.fenced & {address, agent.host.address}:
            return ""
        if now is S.ISOLATED and was is S.ISOLATING:
            return ""
        match was:
            case S.UNKNOWN if address in evidence.away:
                return ""
            case S.UNKNOWN:
                wait_s = self._first_wait_s(address)
                return self._since(agent, peer_evidence.was_s, wait_s, "the wait began")
            case S.CHECKING:
                since_s = min(peer_evidence.received_s, peer_evidence.was_s)
                return self._since(agent, since_s, self._limits.inactivity_s, "it was checked")
            case S.RUNNING:
                return self._why_not_running(agent, address, peer_evidence)
        return ""

    def _why_not_running(self, agent: Agent, address: str, peer_evidence: PeerEvidence) -> str:
        if self._scheduler.now_s < peer_evidence.grace_s - SLACK_S:
            return "its agent announced a restart"
        limits = self._limits
        limit_s = (
            PROBE_TICKS * limits.tick_period_s if peer_evidence.is_dead else limits.inactivity_s
        )
        too_early = self._since(
            agent, peer_evidence.received_s, limit_s, "its last heartbeat arrived"
        )
        return too_early or self._reachable_by_others(agent, address, peer_evidence.is_dead)

    def _since(self, agent: Agent, since_s: float, limit_s: float, what: str) -> str:
        """Return an error if the agent has been awake for less than a timeout."""
        rate = agent.host.setting.clock_rate
        passed_s = (self._scheduler.now_s - since_s) * rate
        for begin_s, end_s in agent.pause.spans:
            pause_s = (end_s - max(begin_s, since_s)) * rate
            if pause_s > 2 * self._limits.tick_period_s:
                passed_s -= pause_s - self._limits.tick_period_s
        if passed_s >= limit_s - SLACK_S:
            return ""
        return f"{what} only {passed_s:.3f} s ago"

    def _reachable_by_others(self, agent: Agent, address: str, is_dead: bool) -> str:
        """Return an error if a peer that has long been RUNNING can still reach the address.

        Args:
            is_dead: a liveness probe reported it gone, so only its most recent heartbeats matter.
        """
        for name, reporter in self._of(agent).of.items():
            heartbeat = reporter.heartbeat
            fresh_s = self._scheduler.now_s - reporter.received_s
            if name == address or heartbeat is None or fresh_s > 1.5 * self._limits.tick_period_s:
                continue
            directors = agent.core.director_names
            if directors and (name not in directors or heartbeat.is_member):
                continue  # a member's report does not keep a director alive
            reaches = address in heartbeat.reachable and agent.host.address in heartbeat.reachable
            reaches = reaches and not (is_dead and address in heartbeat.late)
            runs = address in heartbeat.running and agent.host.address in heartbeat.running
            settled = self._scheduler.now_s - reporter.was_s > self._limits.inactivity_s
            if reaches and runs and settled and reporter.state is S.RUNNING:
                return f"{name} can still reach it"
        return ""

    def _of(self, agent: Agent) -> AgentEvidence:
        return self._evidence.get(agent.boot) or self._evidence.setdefault(
            agent.boot, AgentEvidence()
        )

    def _peer_evidence(self, agent: Agent, address: str) -> PeerEvidence:
        of = self._of(agent).of
        return of.get(address) or of.setdefault(
            address, PeerEvidence(agent.started_s, agent.started_s)
        )
