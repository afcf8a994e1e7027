"""What must hold where directors lead members, beside all that `watch.py` asks.

Holds: `StarWatch`.
Must not touch: the run, but for ending it with `Broken`; the opinion of a core on its lease.

A second copy of a single process is explained by three things alone:
  - somebody started it without the master;
  - the master shows the host of the first copy as isolated;
  - master and host could not talk at some time in the last `APART_S`: a line was cut, or one of
    them was frozen or had no agent.
In a gentle seed, which has the outages of servers and of the bucket, only the first one does.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import permutations
from typing import Final

from supvisors.core.inputs import CallReceived, HeartbeatReceived, HubLink, Input
from supvisors.core.messages import HostLost, Vote
from supvisors.core.outputs import (
    AppendRecord,
    LogEntry,
    Output,
    Publish,
    RunLocal,
    SendCall,
    SendHeartbeat,
)
from supvisors.model import AddressState, AddressStatus, ProcessState
from tests.sim.broken import Broken
from tests.sim.deaths import SHUT_OUT
from tests.sim.faults import Plan
from tests.sim.host import Agent, Host
from tests.sim.hub import Hub
from tests.sim.scheduler import Scheduler
from tests.sim.steering import Steering
from tests.sim.trace import Trace
from tests.sim.watch import Watch
from tests.sim.weather import Weather

#: How long after two hosts can talk again one may still act on what it missed of the other.
APART_S: Final = 10.0
_AWAKE: Final = (ProcessState.STARTING, ProcessState.RUNNING, ProcessState.BACKOFF)


@dataclass
class _Seen:
    """What was seen of one agent.

    Attributes:
        linked_s: since when it knows that it has a server, by its clock; None while it has none.
        silent_s: since when it shows each address as SILENT.
        left: the addresses whose last beat was the good-bye of a supervisord.
        taken: the mastership of the last order that it took.
    """

    linked_s: float | None = None
    silent_s: dict[str, float] = field(default_factory=dict)
    left: set[str] = field(default_factory=set)
    taken: Vote | None = None


class StarWatch(Watch):
    """Looks on at every turn of directors and members.

    Attributes:
        hub: None in a star.
    """

    def __init__(
        self,
        plan: Plan,
        scheduler: Scheduler,
        weather: Weather,
        hosts: Mapping[str, Host],
        steering: Steering,
        trace: Trace | None,
        hub: Hub | None,
    ) -> None:
        super().__init__(plan, scheduler, weather, hosts, steering, trace)
        self.hub = hub
        self._seen: dict[str, _Seen] = {}
        self._apart_s: dict[tuple[str, str], float] = {}

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        seen = self._seen.get(agent.boot) or self._seen.setdefault(agent.boot, _Seen())
        if isinstance(input_, HeartbeatReceived) and input_.beat.leaving == "supervisord":
            seen.left.add(input_.address)
        if isinstance(input_, HubLink) and input_.is_up:
            seen.linked_s = agent.host.monotonic_s
        super().after(agent, input_, outputs)
        for output in outputs:
            if isinstance(output, RunLocal) and isinstance(input_, CallReceived):
                self._takes(agent, seen, input_, output)
            if agent.host.setting.is_member:
                self._only_follows(agent, output)
            if self.hub is not None:
                self._on_hub(self.hub, agent, seen, output, outputs)
        if isinstance(input_, HubLink) and not input_.is_up:
            seen.linked_s = None  # not sooner: this turn has also decided what came before it

    def _takes(self, agent: Agent, seen: _Seen, asked: CallReceived, order: RunLocal) -> None:
        leader = asked.call.leader
        if leader is None or order.call_id != asked.call.call_id:
            return
        before, seen.taken = seen.taken, leader
        if before is None or before == leader:
            return
        # directors that all begin anew, and do not hear this host, may use a number again
        former = self._hosts[before.address].agent
        is_gone = former is None or former.boot != before.boot
        if leader.epoch < before.epoch or (leader.epoch == before.epoch and not is_gone):
            what = f"{agent.host.address} took an order of {before}, and now one of {leader}"
            raise Broken("a host takes the orders of one master", what)

    def _only_follows(self, member: Agent, output: Output) -> None:
        match output:
            case SendHeartbeat(beat) if beat.leads:
                raise Broken("a member only follows", f"{member.host.address} leads")
            case AppendRecord(HostLost() as lost):
                raise Broken("a member only follows", f"{member.host.address} said {lost}")

    # --- on a hub --------------------------------------------------------------------------

    def _on_hub(
        self, hub: Hub, agent: Agent, seen: _Seen, output: Output, outputs: list[Output]
    ) -> None:
        match output:
            case SendHeartbeat(beat) if beat.leads:
                self._holds(hub, agent, "says that it leads")
            case SendCall(call=call) if call.leader is not None:
                self._holds(hub, agent, f"orders {call.verb} {call.namespec}")
            case RunLocal(verb="start" | "stop") if agent.boot in output.call_id:
                if not output.cause.startswith("operator"):
                    self._holds(hub, agent, f"orders {output.verb} {output.namespec} of itself")
            case LogEntry(reason="plan begins") if seen.linked_s is None:
                # one that is under way goes on, on the master's own host, while the lease lasts
                raise Broken("without a server no plan begins", f"{agent.host.address}: {output}")
            case Publish(AddressStatus() as status):
                self._shows(agent, seen, status)
            case AppendRecord(HostLost() as lost) if _is_declared(lost, outputs):
                self._declares(hub, agent, seen, lost)

    def _holds(self, hub: Hub, agent: Agent, deed: str) -> None:
        """Only one agent has written the key last, so that no two pass this at one instant."""
        if hub.bucket.holder != agent.boot:
            what = f"{agent.host.address} {deed}, and the key is {hub.bucket.value}"
            raise Broken("one director holds the lease", what)

    def _shows(self, agent: Agent, seen: _Seen, status: AddressStatus) -> None:
        name = status.address_name
        if status.state is not AddressState.SILENT:
            seen.silent_s.pop(name, None)
        elif name not in seen.silent_s:
            seen.silent_s[name] = self._scheduler.now_s
            if name not in seen.left and name != agent.host.address:
                self._may_judge(agent, seen, f"shows {name} SILENT")

    def _may_judge(self, agent: Agent, seen: _Seen, deed: str) -> None:
        limit_s = self._plan.limits.inactivity_s - 1e-6
        if seen.linked_s is None or agent.host.monotonic_s < seen.linked_s + limit_s:
            what = f"{agent.host.address} {deed}, and has a server since {seen.linked_s}"
            raise Broken("nobody is judged while the hub is away or just back", what)

    def _declares(self, hub: Hub, agent: Agent, seen: _Seen, lost: HostLost) -> None:
        is_follower = agent.view.master != agent.host.address  # it testifies
        if is_follower or lost.left or lost.address not in seen.silent_s:
            return
        deed = f"declares {lost.address} lost"
        self._holds(hub, agent, deed)
        self._may_judge(agent, seen, deed)
        verdict_s, sent_s = seen.silent_s[lost.address], hub.bucket.accepted_s[agent.boot]
        if sent_s < verdict_s:
            what = f"{agent.host.address} {deed}: SILENT at {verdict_s:.2f}, renewed {sent_s:.2f}"
            raise Broken("a loss needs a renewal after the verdict", what)

    # --- second copies ---------------------------------------------------------------------

    def sample(self) -> None:
        """Take note of who cannot talk."""
        away = {name for name, host in self._hosts.items() if self._is_restless(name, host)}
        for pair in permutations(self._hosts, 2):
            if away.intersection(pair) or not self._is_joined(*pair):
                self._apart_s[pair] = self._scheduler.now_s

    def _is_joined(self, one: str, other: str) -> bool:
        if self.hub is not None:
            return self.hub.is_joined(one, other)
        return not (self._weather.is_cut(one, other) or self._weather.is_cut(other, one))

    def did(self, host: Host, order: RunLocal, fault: str) -> None:
        super().did(host, order, fault)
        name, master = order.namespec, self._hosts[order.call_id.partition("-")[0]]
        if order.verb != "start" or fault or name in self._steering.from_outside:
            return
        group, _, program = name.partition(":")
        for other in self._hosts.values() if host.setting.site.is_single(name) else ():
            info = other.supervisord.tap.known.get((group, program)) if other.supervisord else None
            runs = other is not host and info is not None and info.state in _AWAKE
            if runs and not self._is_explained(master, other):
                what = f"{name} is started at {host.address} and is at {other.address}"
                raise Broken("a second copy is explained", f"{what}: {order.cause}")

    def _is_explained(self, master: Host, first: Host) -> bool:
        self.sample()
        apart_s = self._apart_s.get((master.address, first.address), -APART_S)
        if master.agent is None or self._scheduler.now_s < apart_s + APART_S:
            return True
        return self.state_of(master.agent, first.address) in SHUT_OUT


def _is_declared(lost: HostLost, outputs: list[Output]) -> bool:
    """Tell whether a loss is new; a new master also repeats those of the one before."""
    notes = (o for o in outputs if isinstance(o, LogEntry) and o.reason == "host lost")
    return any(("address", lost.address) in note.facts for note in notes)
