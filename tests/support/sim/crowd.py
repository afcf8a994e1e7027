"""Many real cores on an in-memory network, where handling a message takes time."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from supvisors.bus import LocalAgent
from supvisors.core import Core, CoreOptions
from supvisors.core.protocol.inputs import Input, LocalTick, ProcessListLoaded, Started, Wake
from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.outputs import (
    AppendRecord,
    FetchStream,
    Output,
    Publish,
    SendHeartbeat,
    SendTableMessage,
)
from supvisors.domain.model import AddressState, AddressStatus, ProcessState
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.runs import BY_AUTORESTART
from tests.support.bus.memory_bus import Network
from tests.support.sim.scheduler import Scheduler

PROCESSES: Final = 30
DELAY_S: Final = 0.001
#: It takes nearly 250 bytes in a snapshot, which omits default values.
_PROCESS = ProcessInfo(
    "",
    "",
    ProcessState.RUNNING,
    event_ns=1_700_000_000 * 10**9,
    why=BY_AUTORESTART,
    restarts=1,
    timing=Timing(5, 5, 30),
    program="background_worker",
)


@dataclass
class Counts:
    """Statistics over all agents.

    Attributes:
        list_bytes: the total size of the responses that each agent has sent.
        longest: the size of the largest response.
        silent: the hosts that some agent published as SILENT.
        lost: the hosts that were declared lost.
    """

    list_bytes: Counter[str] = field(default_factory=Counter)
    longest: int = 0
    silent: set[str] = field(default_factory=set)
    lost: set[str] = field(default_factory=set)


class SlowNetwork(Network):
    """A network on which each agent handles one message at a time, and snapshots take long.

    Attributes:
        byte_s: how long an agent needs for one byte of a response, by address.
    """

    def __init__(self, scheduler: Scheduler, counts: Counts) -> None:
        super().__init__(scheduler.schedule, self._delay)
        self.byte_s: dict[str, float] = {}
        self._scheduler = scheduler
        self._counts = counts
        self._busy_until_s: dict[str, float] = {}

    def answer(self, sender: str, receiver: str, data: bytes) -> None:
        self._counts.list_bytes[sender] += len(data)
        self._counts.longest = max(self._counts.longest, len(data))
        begin_s = max(self._scheduler.now_s, self._busy_until_s.get(receiver, 0.0))
        self._busy_until_s[receiver] = begin_s + len(data) * self.byte_s.get(receiver, 0.0)
        super().answer(sender, receiver, data)

    def _delay(self, _sender: str, receiver: str) -> tuple[float]:
        return (DELAY_S + max(0.0, self._busy_until_s.get(receiver, 0.0) - self._scheduler.now_s),)


class CrowdAgent:
    """One core and its transport."""

    def __init__(self, name: str, crowd: Crowd) -> None:
        self.name = name
        self._crowd = crowd
        self._scheduler = crowd.scheduler
        boot = f"{crowd.scheduler.performed:08x}{name}"
        options = CoreOptions(quorum=crowd.quorum, is_batched=True)
        self.core = Core(crowd.names, name, options, incarnation=boot)
        peers = [other for other in crowd.names if other != name]
        self.bus = crowd.network.attach(
            name, peers, LocalAgent(boot, self.core.peer_list, self._handle_input)
        )
        self.is_paused = False
        self._due_s: float | None = None
        infos = tuple(
            replace(_PROCESS, group=f"app{n % 5}", name=f"{name}-{n}", pid=n + 1)
            for n in range(PROCESSES)
        )
        self._handle_input(Started())
        self._handle_input(ProcessListLoaded(name, "tap", 0, infos))
        self._tick()

    def running(self) -> int:
        """Return how many addresses it shows as RUNNING."""
        return sum(status.state is AddressState.RUNNING for status in self.core.addresses())

    def _tick(self) -> None:
        ms = round(self._scheduler.now_s * 1000)
        self._handle_input(LocalTick(self.name, ms, ms))
        self._scheduler.schedule(1.0, self._tick)

    def _handle_input(self, input_: Input) -> None:
        if self.is_paused:
            return
        for output in self.core.handle(self._scheduler.now_s, input_):
            self._perform(output)
        due_s = self.core.deadline()
        if due_s is not None and due_s != self._due_s:
            self._due_s = due_s
            delay_s = max(0.0, due_s - self._scheduler.now_s)
            self._scheduler.schedule(delay_s, partial(self._wake, due_s))

    def _wake(self, due_s: float) -> None:
        if due_s == self._due_s:
            self._due_s = None
            self._handle_input(Wake())

    def _perform(self, output: Output) -> None:
        match output:
            case SendHeartbeat(heartbeat):
                self.bus.send_heartbeat(heartbeat)
            case AppendRecord(record):
                if isinstance(record, HostLost):
                    self._crowd.counts.lost.add(record.address)
                self.bus.record(record)
            case Publish(body=AddressStatus(state=AddressState.SILENT) as status):
                self._crowd.counts.silent.add(status.address_name)
            case SendTableMessage(address, message):
                self.bus.send_table(address, message)
            case FetchStream(address, boot, whole, via, had):
                self.bus.fetch(address, boot, whole, via, had)


class Crowd:
    """A cluster whose agents all start within one second.

    Args:
        quorum: None for the majority.
    """

    def __init__(self, size: int, quorum: int | None = None) -> None:
        self.scheduler = Scheduler()
        self.counts = Counts()
        self.quorum = quorum
        self.network = SlowNetwork(self.scheduler, self.counts)
        self.names = [f"host{n:03}" for n in range(size)]
        self.agents: dict[str, CrowdAgent] = {}
        for number, name in enumerate(self.names):
            self.scheduler.schedule(number / size, partial(self.start, name))

    def start(self, name: str) -> None:
        """Start the agent of an address, replacing the previous one."""
        if name in self.agents:
            self.kill(name)
        self.agents[name] = CrowdAgent(name, self)

    def kill(self, name: str) -> None:
        """Kill an agent and its host."""
        agent = self.agents.pop(name)
        agent.is_paused = True
        agent.bus.close()

    def freeze(self, name: str, for_s: float) -> None:
        """Suspend an agent, as SIGSTOP does, and resume it later."""
        agent = self.agents[name]
        agent.is_paused = True
        agent.bus.freeze()

        def thaw() -> None:
            agent.is_paused = False
            agent.bus.thaw()

        self.scheduler.schedule(for_s, thaw)

    def run(self, for_s: float) -> None:
        """Let time pass."""
        self.scheduler.run(self.scheduler.now_s + for_s)

    def run_until_all_run(self, limit_s: float) -> None:
        """Let time pass until every agent shows every agent as RUNNING."""
        until_s = self.scheduler.now_s + limit_s
        self.run(1.0)
        while any(agent.running() != len(self.agents) for agent in self.agents.values()):
            assert self.scheduler.now_s < until_s, "some agents do not show all hosts as RUNNING"
            self.run(1.0)
