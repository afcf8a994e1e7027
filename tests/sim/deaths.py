"""When an agent may say that a host is gone.

Source: semantics, section 3. A false death is the worst that Supvisors can tell, so that each
SILENT and each isolation must have its reason in what that very agent was told.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from supvisors.core.cluster.liveness_probes import ASK_TICKS
from supvisors.core.inputs import HeartbeatReceived, Input, ProbeReport, SetFence, Started
from supvisors.core.messages import Absence, Fence, Heartbeat
from supvisors.model import AddressState
from tests.core.beats import long_form
from tests.sim.faults import Plan
from tests.sim.host import Agent
from tests.sim.invariant import InvariantError
from tests.sim.scheduler import Scheduler

S = AddressState

SHUT_OUT: Final = frozenset({S.ISOLATING, S.ISOLATED})
DEAD: Final = SHUT_OUT | {S.SILENT}
#: Sums of floats fall short, and a pause shorter than a beat need not be noticed.
SLACK_S: Final = 0.001


@dataclass
class Said:
    """What one agent heard of one address, and when.

    Attributes:
        received_s: when its last beat came, the start of the listening agent before the first.
        was_s: since when the listener publishes its state.
        heartbeat: its last beat.
        grace_s: until when a good-bye of its agent protects it.
        left: its supervisord said good-bye since its last other beat.
        is_dead: its witness was gone since then.
    """

    received_s: float
    was_s: float
    heartbeat: Heartbeat | None = None
    boot: str = ""
    grace_s: float = 0.0
    left: bool = False
    is_dead: bool = False


@dataclass
class Told:
    """What one agent was told.

    Attributes:
        fenced: addresses that somebody told it are fenced, ever.
        away: addresses that a master, or a register, told it are not there.
    """

    of: dict[str, Said] = field(default_factory=dict)
    fenced: set[str] = field(default_factory=set)
    away: set[str] = field(default_factory=set)


class Deaths:
    """The judge of judges."""

    def __init__(self, plan: Plan, scheduler: Scheduler) -> None:
        self._plan = plan
        self._scheduler = scheduler
        self._limits = plan.limits
        self._told: dict[str, Told] = {}

    # --- what is heard ---------------------------------------------------------------------

    def heard(self, agent: Agent, input_: Input, was: AddressState | None) -> None:
        """Take note of an input.

        Args:
            was: the state of the address that it comes from, as the agent publishes it.
        """
        match input_:
            case Started(fences, absences=absences):
                self._fences(agent, fences)
                self._absences(agent, absences)
            case SetFence(address, fenced):
                if fenced:
                    self._of(agent).fenced.add(address)
            case ProbeReport(address, "gone"):
                self._said(agent, address).is_dead = True
            case HeartbeatReceived(heartbeat=Heartbeat() as said):
                # A promoted host knows more hosts than its configuration lists.
                is_director = bool(self._plan.directors) and not said.is_member
                names = tuple(self._plan.lists) if is_director else self._plan.lists[input_.address]
                heartbeat = long_form(said, input_.address, names)
                self._fences(agent, heartbeat.fences)
                self._absences(agent, heartbeat.absences)
                self._of(agent).away.update(away.address for away in heartbeat.away)
                if was not in SHUT_OUT:
                    self._beat(agent, input_, heartbeat)

    def _beat(self, agent: Agent, ticked: HeartbeatReceived, heartbeat: Heartbeat) -> None:
        said = self._said(agent, ticked.address)
        said.received_s = self._scheduler.now_s
        said.boot = ticked.incarnation
        said.heartbeat = heartbeat
        said.left = heartbeat.leaving == "supervisord"
        said.grace_s = 0.0
        said.is_dead = False
        if heartbeat.leaving == "agent":
            said.grace_s = self._scheduler.now_s + heartbeat.grace_s / agent.host.setting.clock_rate

    def _fences(self, agent: Agent, fences: tuple[Fence, ...]) -> None:
        told = self._of(agent)
        for fence in fences:
            if fence.fenced:
                told.fenced.add(fence.address)

    def _absences(self, agent: Agent, absences: tuple[Absence, ...]) -> None:
        self._of(agent).away.update(each.address for each in absences if each.absent)

    # --- what is told ----------------------------------------------------------------------

    def told(self, agent: Agent, address: str, was: AddressState, now: AddressState) -> None:
        """Judge a state that an agent publishes of an address."""
        if was is now:
            return
        said = self._said(agent, address)
        if now in DEAD:
            why = self._why_not(agent, address, said, was, now)
            if why:
                what = f"{agent.host.address} published {address} {was.name} → {now.name}, but"
                raise InvariantError("no false death", f"{what} {why}")
        said.was_s = self._scheduler.now_s

    def _why_not(
        self, agent: Agent, address: str, said: Said, was: AddressState, now: AddressState
    ) -> str:
        if address == agent.host.address:
            life = agent.host.supervisord
            return "" if life is None or life.is_dead else "it is its own"
        if now is S.SILENT and (
            said.left or (said.heartbeat is not None and said.heartbeat.orphaned)
        ):
            return ""
        if self._plan.gentle and not self._plan.hushed:
            return "nothing that happened in this gentle seed may kill"
        told = self._of(agent)
        if now in SHUT_OUT and told.fenced & {address, agent.host.address}:
            return ""
        if now is S.ISOLATED and was is S.ISOLATING:
            return ""
        match was:
            case S.UNKNOWN if address in told.away:
                return ""
            case S.UNKNOWN:
                return self._since(
                    agent, said.was_s, self._limits.synchro_timeout_s, "it was waited for"
                )
            case S.CHECKING:
                since_s = min(said.received_s, said.was_s)
                return self._since(agent, since_s, self._limits.inactivity_s, "it was checked")
            case S.RUNNING:
                return self._why_not_running(agent, address, said)
        return ""

    def _why_not_running(self, agent: Agent, address: str, said: Said) -> str:
        if self._scheduler.now_s < said.grace_s - SLACK_S:
            return "its agent said that it will be back"
        limits = self._limits
        limit_s = ASK_TICKS * limits.tick_period_s if said.is_dead else limits.inactivity_s
        too_early = self._since(agent, said.received_s, limit_s, "its last beat came")
        return too_early or self._heard_by_others(agent, address, said.is_dead)

    def _since(self, agent: Agent, since_s: float, limit_s: float, what: str) -> str:
        """Return what is wrong when less than a limit has passed while the agent was awake."""
        rate = agent.host.setting.clock_rate
        passed_s = (self._scheduler.now_s - since_s) * rate
        for begin_s, end_s in agent.pause.spans:
            pause_s = (end_s - max(begin_s, since_s)) * rate
            if pause_s > 2 * self._limits.tick_period_s:
                passed_s -= pause_s - self._limits.tick_period_s
        if passed_s >= limit_s - SLACK_S:
            return ""
        return f"{what} only {passed_s:.3f} s ago"

    def _heard_by_others(self, agent: Agent, address: str, is_dead: bool) -> str:
        """Return what is wrong when a peer that is usable for long still hears the address.

        Args:
            is_dead: its witness was gone, so that its last beats are asked for.
        """
        for name, witness in self._of(agent).of.items():
            heartbeat = witness.heartbeat
            fresh_s = self._scheduler.now_s - witness.received_s
            if name == address or heartbeat is None or fresh_s > 1.5 * self._limits.tick_period_s:
                continue
            directors = agent.core.director_names
            if directors and (name not in directors or heartbeat.is_member):
                continue  # the word of a member keeps no director alive
            hears = address in heartbeat.heard and agent.host.address in heartbeat.heard
            hears = hears and not (is_dead and address in heartbeat.late)
            runs = address in heartbeat.running and agent.host.address in heartbeat.running
            settled = self._scheduler.now_s - witness.was_s > self._limits.inactivity_s
            if hears and runs and settled:
                return f"{name} still hears it"
        return ""

    def _of(self, agent: Agent) -> Told:
        return self._told.get(agent.boot) or self._told.setdefault(agent.boot, Told())

    def _said(self, agent: Agent, address: str) -> Said:
        of = self._of(agent).of
        return of.get(address) or of.setdefault(address, Said(agent.started_s, agent.started_s))
