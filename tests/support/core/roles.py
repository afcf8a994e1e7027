"""Runs alpha's core as a director or a member among scripted peers."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Final

from supvisors.core import Core, CoreOptions, PeerLimits
from supvisors.core.protocol.inputs import Input, LeaseResult, NatsLink, Started
from supvisors.core.protocol.messages import Heartbeat, LeaseValue, RosterEntry
from supvisors.core.protocol.outputs import LeaseOutput, Output, ReadLease, TableStreamOutput
from supvisors.core.rulebook import NO_RULES, RuleBook
from supvisors.domain.model import SupvisorsState, Topology
from tests.support.core.stage import LOCAL, USUAL, Peer, Stage
from tests.support.core.taps import Tap, tap
from tests.support.sim.storage import Stream

DIRECTORS: Final = (LOCAL, "beta", "gamma")
UP = NatsLink(is_up=True)
DOWN = NatsLink(is_up=False)


@dataclass
class Key:
    """A fake of the lease key in its NATS bucket."""

    revision: int = 0
    value: LeaseValue | None = None

    def perform(self, operation: LeaseOutput) -> LeaseResult:
        """Perform a read or a compare-and-set write."""
        if isinstance(operation, ReadLease):
            return LeaseResult(operation.number, "done", self.revision, self.value)
        if operation.revision != self.revision:
            return LeaseResult(operation.number, "refused")
        self.revision = self.revision + 1
        self.value = operation.value
        return LeaseResult(operation.number, "done", self.revision)


@dataclass
class RoleStage(Stage):
    """A `Stage` with fake NATS servers that respond immediately.

    Attributes:
        own: the supervisord of alpha.
        answers: whether lease operations get a response. If not, they are added to `unanswered`.
    """

    own: Tap = field(default_factory=lambda: tap(LOCAL, web="STOPPED"))
    key: Key = field(default_factory=Key)
    stream: Stream = field(default_factory=Stream)
    answers: bool = True
    unanswered: list[LeaseOutput] = field(default_factory=list)

    def handle_input(self, input_: Input) -> list[Output]:
        outputs = super().handle_input(input_)
        for operation in [o for o in outputs if isinstance(o, LeaseOutput | TableStreamOutput)]:
            if isinstance(operation, TableStreamOutput):
                outputs += self.handle_input(self.stream.perform(operation))
            elif self.answers:
                outputs += self.handle_input(self.key.perform(operation))
            else:
                self.unanswered.append(operation)
        return outputs

    def silence(self, *names: str) -> None:
        """Stop the heartbeats of the given peers."""
        for name in names:
            self.peers[name].heartbeats = False

    def set_heartbeat(self, name: str, **fields: object) -> None:
        """Change fields of a peer's future heartbeats."""
        self.peers[name].heartbeat = replace(self.peers[name].heartbeat, **fields)  # type: ignore[arg-type]


def _stage(names: tuple[str, ...], options: CoreOptions, rules: RuleBook = NO_RULES) -> RoleStage:
    heartbeat = Heartbeat(0, SupvisorsState.OPERATION, ready=True, reachable=(LOCAL,))
    peers = {
        name: Peer(name, heartbeat, tap(name, web="STOPPED")) for name in names if name != LOCAL
    }
    made = RoleStage(Core(names, LOCAL, options, rules=rules, incarnation="1"), peers)
    roster = tuple(RosterEntry(name, slot, name, 65001) for slot, name in enumerate(names))
    made.handle_input(Started(roster=roster))
    if options.topology is Topology.NATS:
        made.handle_input(UP)
    made.handle_input(made.own.loaded())
    return made


def director(
    topology: Topology,
    member_count: int = 2,
    limits: PeerLimits = USUAL,
    quorum: int | None = 1,
    *,
    rules: RuleBook = NO_RULES,
    consoles: tuple[str, ...] = (),
) -> RoleStage:
    """Return alpha as the master in epoch 1, with beta, gamma, and the members m0, m1 and so on."""
    names = (*DIRECTORS, *(f"m{number}" for number in range(member_count)))
    options = CoreOptions(limits, quorum, DIRECTORS, topology=topology, consoles=consoles)
    made = _stage(names, options, rules)
    made.seconds(1)
    for peer in made.peers.values():
        made.handle_input(peer.fetched())
    made.seconds(1)
    if topology is not Topology.NATS:
        made.follow()
    made.seconds(limits.inactivity_ticks + 1)
    made.follow()
    assert (made.core.view().master, made.core.view().epoch) == (LOCAL, 1)
    made.forget()
    return made


def member(topology: Topology, rules: RuleBook = NO_RULES) -> RoleStage:
    """Return alpha as a member of the directors beta, gamma and delta, with no master yet."""
    names = ("beta", "gamma", "delta")
    made = _stage((*names, LOCAL), CoreOptions(directors=names, topology=topology), rules)
    made.seconds(6)
    return made
