"""A real master core among any number of simulated peers, for measuring costs."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final

from supvisors.bus.codec import Codec, HeartbeatEnvelope
from supvisors.core import Core, CoreOptions
from supvisors.core.protocol.inputs import (
    CallResultReceived,
    HeartbeatReceived,
    Input,
    LocalResult,
    LocalTick,
    MasterRequest,
    PeerSnapshot,
    ProcessChanged,
    SnapshotReceived,
    Started,
    StreamRecordReceived,
    TableMessageReceived,
    Wake,
)
from supvisors.core.protocol.messages import (
    CallResult,
    Digests,
    Heartbeat,
    HostLost,
    PeerSets,
    TableState,
    Vote,
)
from supvisors.core.protocol.outputs import AppendRecord, Output, RunLocal, SendCall, SendHeartbeat
from supvisors.domain.model import ProcessState, SupvisorsState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import RunCommand
from tests.support.core.commands import command_for
from tests.support.core.stage import acknowledgements
from tests.support.core.taps import Tap

PROCESSES: Final = 30
WALL_MS: Final = 1_800_000_000_000
BOOT: Final = "0123456789abcdef"
SECRET: Final = "5" * 64
#: The digests have the same lengths as in a real cluster.
DIGESTS: Final = Digests(
    "0123456789ab.0123456789ab",
    "0123456789ab",
    "0123456789ab",
    tuple(f"option_{n} = its value" for n in range(8)),
    "0.1.0",
)

#: Takes the name of a step and the step, which it calls once.
Probe = Callable[[str, Callable[[], list[Output]]], list[Output]]


class AllManaged:
    """Rules by which every program is started, once or on every host."""

    applications = ()
    patterns = ("",)
    group_rules = ()
    has_fencing = False
    labels = ()

    def __init__(self, single: bool) -> None:
        strategy = RunningFailureStrategy.RESTART_PROCESS
        self._rule = ProcessRule(start_sequence=1, single=single, running_failure_strategy=strategy)

    def is_managed(self, application: str) -> bool:
        return True

    def application(self, name: str) -> ApplicationRule:
        return ApplicationRule(start_sequence=1)

    def process(self, application: str, name: str) -> ProcessRule:
        return self._rule


class CoreWithManyPeers:
    """A cluster in OPERATION in which each host runs `PROCESSES` managed programs.

    Args:
        probe: wraps each step that is measured.
        is_same: whether all hosts run the same programs instead of their own.
        group: returns the application of a host's n-th program.
        is_running: whether the programs already run. If not, `deploy` starts them.
        director_count: how many hosts are directors, or 0 for all.
    """

    def __init__(
        self,
        size: int,
        probe: Probe,
        *,
        is_same: bool = False,
        group: Callable[[str, int], str] = lambda _host, number: f"app{number % 5}",
        is_running: bool = True,
        director_count: int = 0,
    ) -> None:
        self._group = group
        self._voter_count = director_count or size
        self._state = ProcessState.RUNNING if is_running else ProcessState.STOPPED
        self._orders: deque[tuple[str, str, str, str, RunCommand | None]] = deque()
        self.names = [f"host{n:04}" for n in range(size)]
        self._probe = probe
        self._is_same = is_same
        self.core = Core(
            self.names,
            self.names[0],
            CoreOptions(quorum=None, directors=self.names[:director_count], is_batched=True),
            rules=AllManaged(single=not is_same),
            incarnation=BOOT,
            digests=DIGESTS,
            probe_secret=SECRET,
        )
        self._now = 0.0
        self._number = 0
        self._seq = 0
        self._taps = {
            name: Tap(name, BOOT, known={(i.group, i.name): i for i in self._infos(name)})
            for name in self.names
        }
        self.most_orders = 0
        self._live_peers = self.names[1:]
        self._heartbeat = Heartbeat(
            0,
            SupvisorsState.OPERATION,
            vote=Vote(1, self.names[0], BOOT),
            followed_epoch=1,
            ready=True,
            digests=replace(DIGESTS, options=()),
            probe_secret=SECRET,
            peers=PeerSets(),
        )
        self.last_heartbeat = self._heartbeat
        self._states: deque[TableState] = deque()
        self._start()

    def _start(self) -> None:
        self._handle(Started())
        self._handle(self._taps[self.names[0]].loaded())
        self._second()
        for name in self._live_peers:
            listed = PeerSnapshot(
                BOOT,
                0,
                self._infos(name),
                tap_number=0,
                reports=self._taps[name].runs.programs.reports(),
            )
            fact = SnapshotReceived(name, BOOT, listed)
            self._probe("list", partial(self._decide, fact))
        if self._state is ProcessState.STOPPED:
            return
        for _ in range(6):  # a master must have had the quorum this long before it declares a loss
            self._second()
            self._settle()
        assert self.last_heartbeat.leads
        assert self.last_heartbeat.state is SupvisorsState.OPERATION

    # --- steps -----------------------------------------------------------------------------

    def ticks(self, count: int) -> None:
        """Advance `count` seconds in which nothing changes."""
        for _ in range(count):
            self._second(tick="tick", heartbeat="unchanged beat")

    def changed_heartbeats(self) -> None:
        """Let every peer report the last host as late, and then as on time."""
        self._heartbeat = replace(self._heartbeat, peers=PeerSets(late=str(len(self.names) - 1)))
        self._second(heartbeat="changed beat")
        self._heartbeat = replace(self._heartbeat, peers=PeerSets())
        self._number += 1
        for name in self._live_peers:
            self._probe(
                "changed beat, decided alone", partial(self._decide, self._heartbeat_of(name))
            )

    def events(self, count: int) -> None:
        """Stop and start a local process and a process of a peer."""
        for _ in range(count):
            self._seq += 1
            state = (ProcessState.RUNNING, ProcessState.STOPPING)[self._seq % 2]
            own, other = (self._change(name, state) for name in self.names[:2])
            self._probe("own event", partial(self._handle, own))
            record = StreamRecordReceived(other.address, BOOT, other)
            self._probe("event of a peer", partial(self._handle, record))

    def restart(self) -> int:
        """Restart a fifth of all processes; return how many commands that took.

        The measured step is one command with its response and its process state changes.
        """
        request = command_for("restart_application", ("app0",))
        self._handle(MasterRequest(1, request, wait=False))
        return self._execute_all()

    def deploy(self) -> int:
        """Let the rules start everything; return how many commands that took."""
        for _ in range(2):
            self._second()
        return self._execute_all()

    def crash(self, host_index: int = 1) -> int:
        """Let a process of a peer crash and be repaired; return how many commands that took."""
        host = self.names[host_index]
        group, name = self._process(host, 1)
        change = self._taps[host].change(
            group, name, ProcessState.EXITED, wall_ns=WALL_MS * 1_000_000, expected=False
        )
        self._handle(StreamRecordReceived(host, BOOT, change))
        return self._execute_all()

    def autorestart(self) -> None:
        """Let Supervisor restart a process of a peer, which needs no decision."""
        host = self.names[1]
        group, name = self._process(host, 2)
        for state in (ProcessState.EXITED, ProcessState.STARTING, ProcessState.RUNNING):
            again = state is ProcessState.EXITED
            change = self._taps[host].change(group, name, state, pid=1, again=again)
            self._handle(StreamRecordReceived(host, BOOT, change))
            self._settle()

    def _execute_all(self) -> int:
        """Execute all pending commands together, as under load, until none is left."""
        call_ids = set()  # a call that is repeated under its ID is still one command
        self._settle()
        while self._orders:
            self.most_orders = max(self.most_orders, len(self._orders))
            for _ in range(len(self._orders)):
                order = self._orders.popleft()
                call_ids.add(order[1])
                self._probe("order", partial(self._execute, *order))
            self._settle()
        return len(call_ids)

    def _settle(self) -> None:
        """Run all wake-ups that are due, and commit the master's batches."""
        self.commit()
        while (due_s := self.core.deadline()) is not None and due_s <= self._now:
            self._handle(Wake())
            self.commit()

    def _execute(
        self, host: str, call_id: str, action: str, namespec: str, run: RunCommand | None
    ) -> list[Output]:
        is_here = host == ""
        (group, _, name) = namespec.partition(":")
        answer = CallResultReceived(host, CallResult(call_id))
        outputs = self._handle(LocalResult(call_id, "", "") if is_here else answer)
        state = ProcessState.RUNNING if action == "start" else ProcessState.STOPPED
        tap = self._taps[host or self.names[0]]
        change = (
            tap.change(group, name, state, wall_ns=WALL_MS * 1_000_000 + tap.seq + 1, pid=1)
            if tap.command(action, namespec, run)
            else tap.changed_reports()
        )
        if change is None:
            return outputs
        return outputs + self._handle(
            change if is_here else StreamRecordReceived(host, BOOT, change)
        )

    def loss(self) -> None:
        """Silence the last live host. The measured step is the tick that declares it lost."""
        self._live_peers.pop()
        for _ in range(3):
            self._second()
        unreachable_mask = (1 << len(self.names)) - (1 << len(self._live_peers) + 1)
        self._heartbeat = replace(
            self._heartbeat, peers=PeerSets(unreachable=f"x{unreachable_mask:x}")
        )
        self._second()
        outputs = self._second(tick="loss")
        records = [output.record for output in outputs if isinstance(output, AppendRecord)]
        assert [type(record) for record in records] == [HostLost], records

    @property
    def heartbeat_bytes(self) -> int:
        """The encoded size of the core's last heartbeat, in bytes."""
        return len(Codec().encode(HeartbeatEnvelope(BOOT, 100_000, WALL_MS, self.last_heartbeat)))

    # --- parts -----------------------------------------------------------------------------

    def _second(self, tick: str = "", heartbeat: str = "") -> list[Output]:
        """Advance one second and return the outputs of the tick."""
        self._now += 1.0
        self._number += 1
        ms = WALL_MS + round(self._now * 1000)
        outputs = self._step(tick, LocalTick(self.names[0], ms, ms))
        for name in self._live_peers:
            self._step(heartbeat, self._heartbeat_of(name))
        self._handle(Wake())
        return outputs + self.commit()

    def commit(self) -> list[Output]:
        """Let the peers acknowledge the batches of the table; return what follows from that."""
        outputs: list[Output] = []
        while self._states:
            state = self._states.popleft()
            for name in self._live_peers[: self._voter_count - 1]:
                outputs += self._handle(TableMessageReceived(name, state))
        return outputs

    def _step(self, name: str, input_: Input) -> list[Output]:
        return self._probe(name, partial(self._handle, input_)) if name else self._handle(input_)

    def _handle(self, input_: Input) -> list[Output]:
        outputs = self.core.handle(self._now, input_)
        self.core.deadline()  # the agent calls this after every input
        self._states += acknowledgements(outputs)
        self._orders += _orders(outputs)
        if outputs and isinstance(outputs[-1], SendHeartbeat):
            self.last_heartbeat = outputs[-1].heartbeat
        return outputs

    def _decide(self, fact: Input) -> list[Output]:
        return self._handle(fact) + self._handle(Wake())

    def _heartbeat_of(self, name: str) -> HeartbeatReceived:
        ms = WALL_MS + round(self._now * 1000)
        return HeartbeatReceived(name, ms, ms, BOOT, replace(self._heartbeat, number=self._number))

    def _infos(self, host: str) -> tuple[ProcessInfo, ...]:
        is_running = self._state is ProcessState.RUNNING
        return tuple(
            ProcessInfo(*self._process(host, n), self._state, pid=(n + 1) * is_running, event_ns=1)
            for n in range(PROCESSES)
        )

    def _change(self, host: str, state: ProcessState) -> ProcessChanged:
        wall_ns = WALL_MS * 1_000_000 + self._seq
        group, name = self._process(host, 0)
        return self._taps[host].change(group, name, state, wall_ns=wall_ns, pid=1)

    def _process(self, host: str, number: int) -> tuple[str, str]:
        return self._group(host, number), f"p{number}" if self._is_same else f"{host}-{number}"


def _orders(outputs: list[Output]) -> Iterator[tuple[str, str, str, str, RunCommand | None]]:
    """Yield (host, call ID, action, namespec, run) per command; the master's host is ''."""
    for output in outputs:
        if isinstance(output, RunLocal):
            yield "", output.call_id, output.action, output.namespec, output.run
        elif isinstance(output, SendCall):
            call = output.call
            yield output.address, call.call_id, call.action, call.namespec, call.run
