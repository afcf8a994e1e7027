"""A cluster of real cores on lossless links that follow each core's roster."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

import msgspec

from supvisors.bus.validation import check_snapshot
from supvisors.core import ClusterView, Core, CoreOptions, Policy
from supvisors.core.operators.command import Command
from supvisors.core.protocol.inputs import (
    CallReceived,
    CallResultReceived,
    HeartbeatReceived,
    Input,
    LocalTick,
    MasterRequest,
    SnapshotReceived,
    Started,
    StreamRecordReceived,
    TableMessageReceived,
    Wake,
)
from supvisors.core.protocol.messages import Digests, RosterEntry
from supvisors.core.protocol.outputs import (
    AppendRecord,
    CompleteRequest,
    FetchStream,
    Output,
    RosterChanged,
    SendCall,
    SendCallResult,
    SendHeartbeat,
    SendTableMessage,
)
from supvisors.domain.model import ProcessState, Topology
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ConciliationStrategy, ProcessRule
from tests.support.core.commands import command_for
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.taps import Tap

#: How long the ZeroMQ engine keeps the link to a removed host.
FAREWELL_S = 5
WALL_MS = 1_700_000_000_000


def entry(name: str, slot: int = 0, key: str = "") -> RosterEntry:
    """Return a roster entry whose network host name equals its name."""
    return RosterEntry(name, slot, name, 65001, key)


@dataclass
class Node:
    """One host.

    Attributes:
        roster: the roster as saved on its disk.
        unlinked_s: for each removed host, the time at which the link to it closes.
        asks: whether its snapshot requests are delivered.
        receives_table: whether messages about the table are delivered to it.
    """

    core: Core
    tap: Tap
    boot: str
    roster: tuple[RosterEntry, ...]
    is_up: bool = True
    asks: bool = True
    receives_table: bool = True
    unlinked_s: dict[str, float] = field(default_factory=dict)
    outputs: list[Output] = field(default_factory=list)

    def is_linked_to(self, name: str, now: float) -> bool:
        listed = any(each.name == name and not each.removed for each in self.roster)
        return self.is_up and (listed or now < self.unlinked_s.get(name, 0))


class LinkedCluster:
    """A cluster that has started with the given hosts and elected a master.

    Args:
        rules: the rules by namespec; every host has these programs. The default is `shop:web` with
            start sequence 0.
        has_patterns: see `FixedRules`.
        shop: the rule of that application. By default, it has only a start sequence.
    """

    def __init__(
        self,
        *names: str,
        directors: Sequence[str] = (),
        is_star: bool = False,
        consoles: Sequence[str] = (),
        rules: Mapping[str, ProcessRule] | None = None,
        has_patterns: bool = False,
        conciliation: ConciliationStrategy | None = None,
        shop: ApplicationRule | None = None,
    ) -> None:
        self._shop = shop or ApplicationRule(1)
        self._has_patterns = has_patterns
        self._rules = rules or {"shop:web": ProcessRule()}
        self._consoles = consoles
        self._policy = Policy(conciliation=conciliation)
        self.now = 0.0
        self.nodes: dict[str, Node] = {}
        self.done: list[str] = []
        #: The pairs of a host and a peer whose snapshot it does not receive.
        self.withheld_snapshots: set[tuple[str, str]] = set()
        self._directors = directors
        self._topology = Topology.STAR if is_star else Topology.MESH
        self._queue: deque[tuple[str, Input]] = deque()
        for name in names:
            self.start(name, [entry(each, slot) for slot, each in enumerate(names)])
        self.seconds(3)

    def start(self, name: str, roster: Sequence[RosterEntry] | None = None) -> None:
        """Start an agent with `roster`, by default the one that it has saved."""
        before = self.nodes.get(name)
        roster = tuple(self.nodes[name].roster if roster is None else roster)
        if self._topology is Topology.STAR and name not in self._directors:
            known = (name, *self._directors)
            roster = tuple(entry(e.name, e.slot) for e in roster if e.name in known)
        names = [each.name for each in roster]
        boot = f"{name}-{self.now}"
        options = CoreOptions(
            quorum=None,
            directors=self._directors,
            topology=self._topology,
            consoles=self._consoles,
            policy=self._policy,
        )
        rules = FixedRules(self._rules, {"shop": self._shop}, has_patterns=self._has_patterns)
        core = Core(
            names, name, options, rules=rules, incarnation=boot, digests=Digests(" ".join(names))
        )
        own = before.tap if before is not None else self._new_tap(name)
        self.nodes[name] = Node(core, own, boot, roster)
        self.handle_input(name, Started(roster=roster))
        self.handle_input(name, own.loaded())

    def _new_tap(self, name: str) -> Tap:
        parts = (namespec.partition(":") for namespec in self._rules)
        known = {(g, n): ProcessInfo(g, n, ProcessState.STOPPED) for g, _, n in parts}
        return Tap(name, known=known, wall_ns=lambda: self._ms * 1_000_000)

    def seconds(self, count: int) -> None:
        """Advance `count` seconds, with a tick on every host each second."""
        for _ in range(count):
            self.now += 1
            for name in self.nodes:
                self.handle_input(name, LocalTick(name, self._ms, self._ms))
            for name in self.nodes:
                self.handle_input(name, Wake())

    def handle_input(self, name: str, input_: Input) -> None:
        """Pass an input to a host, and deliver all resulting messages."""
        self._queue.append((name, input_))
        while self._queue:
            name, input_ = self._queue.popleft()
            if self.nodes[name].is_up:
                for output in self.nodes[name].core.handle(self.now, input_):
                    self._perform(name, output)

    # --- operator commands -----------------------------------------------------------------

    def ask(self, at: str, wanted: Command) -> str:
        """Send a request at host `at`; return the error message, or '' on success."""
        outputs = self.nodes[at].outputs
        count = len(outputs)
        self.handle_input(at, MasterRequest("1", wanted, wait=False))
        (outcome,) = (each for each in outputs[count:] if isinstance(each, CompleteRequest))
        self.seconds(2)
        return outcome.text

    def add(self, at: str, name: str, **fields: object) -> str:
        """Add a host; return the error message, or '' on success."""
        added = replace(entry(name), **fields)  # type: ignore[arg-type]
        return self.ask(at, command_for("add_address", (name,), entry=added))

    def join(self, at: str, name: str) -> None:
        """Add a host and start it with the roster of `at`."""
        assert self.add(at, name) == ""
        self.start(name, self.nodes[at].roster)
        self.seconds(3)

    def remove(self, at: str, name: str) -> str:
        """Remove a host; return the error message, or '' on success."""
        return self.ask(at, command_for("remove_address", (name,)))

    # --- queries ---------------------------------------------------------------------------

    def view(self, name: str) -> ClusterView:
        return self.nodes[name].core.view()

    def states(self, name: str) -> dict[str, str]:
        """Return the addresses that a host lists, with their states."""
        return {each.address_name: each.state.name for each in self.view(name).addresses}

    def agree(self, *names: str) -> str:
        """Assert that exactly these hosts form a healthy cluster; return their master."""
        for name in names:
            assert self.states(name) == dict.fromkeys(names, "RUNNING"), name
            assert self.view(name).warnings == (), (name, self.view(name).warnings)
            assert self.view(name).supvisors.state.name == "OPERATION", name
        (master,) = {self.view(name).master for name in names}
        assert master in names
        return master

    # --- the links -------------------------------------------------------------------------

    @property
    def _ms(self) -> int:
        return WALL_MS + round(self.now * 1000)

    def _peers(self, name: str) -> list[str]:
        node = self.nodes[name]
        return [
            other
            for other, its in self.nodes.items()
            if other != name
            and node.is_linked_to(other, self.now)
            and its.is_linked_to(name, self.now)
        ]

    def _perform(self, name: str, output: Output) -> None:
        node = self.nodes[name]
        peers = self._peers(name)
        node.outputs.append(output)
        match output:
            case SendHeartbeat(heartbeat):
                received = HeartbeatReceived(name, self._ms, self._ms, node.boot, heartbeat)
                self._queue += ((peer, received) for peer in peers)
            case AppendRecord(record):
                self._queue += ((p, StreamRecordReceived(name, node.boot, record)) for p in peers)
            case FetchStream(address) if (name, address) in self.withheld_snapshots:
                pass
            case FetchStream(address, _, _, None, had) if address in peers and node.asks:
                asked = self.nodes[address]
                if (snapshot := asked.core.peer_list(address, had)) is not None:
                    check_snapshot(
                        msgspec.json.decode(msgspec.json.encode(snapshot), type=type(snapshot))
                    )
                    self._queue.append((name, SnapshotReceived(address, asked.boot, snapshot)))
            case SendCall(address, call) if address in peers:
                self._queue.append((address, CallReceived(name, call)))
            case SendCallResult(address, answer) if address in peers:
                self._queue.append((address, CallResultReceived(name, answer)))
            case _:
                self._keep(name, peers, output)

    def _keep(self, name: str, peers: list[str], output: Output) -> None:
        node = self.nodes[name]
        match output:
            case SendTableMessage(address, message):
                received = TableMessageReceived(name, message)
                peers = [each for each in peers if self.nodes[each].receives_table]
                self._queue += ((peer, received) for peer in peers if address in (None, peer))
            case RosterChanged(entries, changed):
                node.roster = entries
                node.unlinked_s |= {e.name: self.now + FAREWELL_S for e in changed if e.removed}
