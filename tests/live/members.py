"""Hundreds of members in one process: real cores, each on a connection of its own.

Their supervisords are made up. `tests/live/large_site.py` starts this program, and gives it orders:
one line of JSON for each, which is answered by one line.
"""

from __future__ import annotations

import asyncio
import gc
import json
import secrets
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, Final

import zmq

from supvisors import __version__
from supvisors.agent.engines import interest_of, make_engine
from supvisors.agent.tick_phase import until_next_tick_s
from supvisors.bus import Bus, LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalEnd
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.config import Settings, digests, parse_settings, shared_options
from supvisors.core import Core, CoreOptions
from supvisors.core.inputs import (
    Input,
    LocalResult,
    LocalTick,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    Started,
    Wake,
)
from supvisors.core.messages import Digests, Past, PastEvent, PastWanted
from supvisors.core.outputs import (
    AppendRecord,
    FetchStream,
    Output,
    Publish,
    RunLocal,
    SendCallResult,
    SendHeartbeat,
)
from supvisors.journal.outbox import EventOutbox
from supvisors.journal.recall import PAGE_EVENTS
from supvisors.keys import Keys
from supvisors.model import AddressState, AddressStatus, ProcessEvent, ProcessInfo, ProcessState
from supvisors.shared.run_tracker import RunTracker
from supvisors.storage.roster_file import first_roster
from supvisors.system.file_limit import raise_limit
from supvisors.system.host_facts import host_facts
from supvisors.system.log import Log

PROCESSES: Final = 30
#: Members that are made before those that run have their turn.
AT_ONCE: Final = 50
_RESTART: Final = (
    ProcessState.STOPPING,
    ProcessState.STOPPED,
    ProcessState.STARTING,
    ProcessState.RUNNING,
)


def nth_event(member: str, number: int) -> tuple[str, str, ProcessState]:
    """Return group, name and state of an event of a member: its processes restart in turn."""
    restart, step = divmod(number - 1, len(_RESTART))
    return *_process(member, restart % PROCESSES), _RESTART[step]


def _process(member: str, index: int) -> tuple[str, str]:
    return f"app{index % 5}", f"{member}-{index}"


class Member:
    """The ring of an agent, without tap, event port and journal.

    Args:
        keys: in a star; None on a hub.
        has_witness: it names a witness, whose port refuses.
        state: of its processes at first.

    Attributes:
        verdicts: how often it has shown a director as SILENT.
    """

    def __init__(
        self,
        settings: Settings,
        keys: Keys | None,
        log: Log,
        has_witness: bool,
        state: ProcessState,
    ) -> None:
        self.name = settings.local.name
        self._settings = settings
        self._loop = asyncio.get_running_loop()
        self._boot = secrets.token_hex(16)
        self._timer: asyncio.TimerHandle | None = None
        self._silent: set[str] = set()
        self._past: list[PastEvent] = []
        self._runs = RunTracker(self._boot, time.time_ns)
        self._seq = 0
        self._outbox: EventOutbox | None = None
        self.verdicts = 0
        self.is_dead = False
        incarnation = secrets.token_hex(8)
        roster = first_roster(settings, ())
        options = CoreOptions(
            quorum=None,
            directors=settings.directors,
            is_batched=True,
            topology=settings.topology,
            endpoint=(settings.local.host, settings.internal_port) if settings.servers else None,
        )
        self._core = Core(
            [entry.name for entry in roster],
            self.name,
            options,
            incarnation=incarnation,
            digests=Digests(
                *digests(settings), options=shared_options(settings), version=__version__
            ),
            witness=secrets.token_hex(32) * has_witness,
        )
        agent = LocalAgent(
            incarnation,
            self._core.peer_list,
            self._turn,
            self._recall,
            handle_nats=self._turn,
            interest=interest_of(settings),
        )
        self._bus = self._join_hub(agent, log) if keys is None else self._join(agent, keys, log)
        infos = tuple(
            ProcessInfo(*_process(self.name, index), state, pid=index + 1)
            for index in range(PROCESSES)
        )
        self._turn(Started(roster=roster))
        self._turn(ProcessListLoaded(self.name, self._boot, 0, infos))
        self._loop.call_later(secrets.randbelow(1000) / 1000, self._tick)

    @property
    def events(self) -> int:
        """How many events it has told."""
        return len(self._past)

    def change(self) -> None:
        """Let its next event happen."""
        self._tell(*nth_event(self.name, self.events + 1))

    def _obey(self, order: RunLocal) -> None:
        self._turn(LocalResult(order.call_id, "", ""))
        namespec = order.namespec
        group, _, name = namespec.partition(":")
        if order.run is None:
            return
        if order.verb == "start" and self._runs.start_by_command(namespec, order.run) is None:
            self._tell(group, name, ProcessState.STARTING)
            self._runs.running(namespec)
            self._tell(group, name, ProcessState.RUNNING)
        elif order.verb == "stop" and self._runs.stop_by_command(namespec, order.run):
            self._tell(group, name, ProcessState.STOPPING)
            self._runs.gone(namespec)
            self._tell(group, name, ProcessState.STOPPED)
        self._runs.cancel(namespec, order.run)
        if reports := self._runs.take_changes():
            self._seq += 1
            self._turn(ReportsChanged(self.name, self._boot, self._seq, reports))

    def _tell(self, group: str, name: str, state: ProcessState) -> None:
        number = self.events + 1
        self._seq += 1
        source = self.name, self._boot, self._seq, time.time_ns()
        report = self._runs.take_change(f"{group}:{name}")
        self._turn(
            ProcessChanged(*source, group, name, state, pid=number, number=number, report=report)
        )

    def die(self) -> None:
        """Fall silent without a good-bye."""
        self.is_dead = True
        self._bus.close()

    def _join_hub(self, agent: LocalAgent, log: Log) -> Bus:
        engine, store = make_engine(self._settings, zmq.Context.instance(), None, agent, log)
        assert store is not None
        self._outbox = EventOutbox(self.name, store, dict, self._recall, None, log)
        return engine.bus

    def _join(self, agent: LocalAgent, keys: Keys, log: Log) -> Bus:
        ends = {e.name: Endpoint(e.name, e.host, e.port or 0) for e in self._settings.known}
        context: zmq.Context[Any] = zmq.Context()
        local = LocalEnd(context, ends.pop(self.name), CurveSecurity(context, keys, self.name, log))
        return ZmqTransport(local, list(ends.values()), agent, log)

    def _recall(self, wanted: PastWanted, answer: Callable[[Past], None]) -> None:
        events = self._past[wanted.after : wanted.after + PAGE_EVENTS]
        answer(Past(wanted.number, self.name, ((self._boot, self.events),), tuple(events)))

    def _tick(self) -> None:
        ms = time.time_ns() // 1_000_000
        self._turn(LocalTick(self.name, ms, ms))
        self._loop.call_later(until_next_tick_s(1.0, time.time(), None), self._tick)

    def _turn(self, input_: Input) -> None:
        if self.is_dead:
            return
        for output in self._core.handle(self._loop.time(), input_):
            self._perform(output)
        due_s = self._core.deadline()
        if self._timer is not None and self._timer.when() != due_s:
            self._timer.cancel()
            self._timer = None
        if self._timer is None and due_s is not None:
            self._timer = self._loop.call_at(due_s, self._wake)

    def _wake(self) -> None:
        self._timer = None
        self._turn(Wake())

    def _perform(self, output: Output) -> None:
        match output:
            case SendHeartbeat(heartbeat):
                self._bus.tick(heartbeat)
            case AppendRecord(record):
                self._bus.record(record)
            case FetchStream(address, incarnation, whole, via, had):
                self._bus.fetch(address, incarnation, whole, via, had)
            case SendCallResult(address, answer):
                self._bus.answer(address, answer)
            case RunLocal():
                self._loop.call_soon(self._obey, output)
            case Publish(ProcessEvent() as body, (_, boot, number)):
                self._past.append(PastEvent(number, body))
                if self._outbox is not None:
                    self._outbox.take(boot, self._past[-1])
            case Publish(AddressStatus(name, AddressState.SILENT)):
                self.verdicts += name not in self._silent
                self._silent.add(name)
            case Publish(AddressStatus(name)):
                self._silent.discard(name)


def _member(plan: dict[str, Any], name: str, log: Log) -> Member:
    own = plan["members"][name]
    options = {**plan["options"], "address_list": f"{plan['directors']}, {own['entry']}"}
    options.update(plan["security"].get(name, {}))
    settings, _ = parse_settings(
        options, {}, where=lambda _: ("", 0), identifier=name, host=plan["host"]
    )
    keys = Keys(own["public"], own["secret"], plan["keys"], {}) if plan["keys"] else None
    state = ProcessState.STOPPED if plan["is_managed"] else ProcessState.RUNNING
    return Member(settings, keys, log, plan["has_witness"], state)


async def _tell(members: list[Member], count: int, seconds: float) -> None:
    """Let so many events happen, at even distances, and at one member after the other."""
    living = [member for member in members if not member.is_dead]
    began_s = time.monotonic()
    for index in range(count):
        if (wait_s := began_s + seconds * index / count - time.monotonic()) > 0:
            await asyncio.sleep(wait_s)
        living[index % len(living)].change()


async def _run(plan: dict[str, Any], names: list[str]) -> None:
    loop = asyncio.get_running_loop()
    log = Log()
    orders = asyncio.StreamReader()
    log.set_level("error")
    await loop.connect_read_pipe(partial(asyncio.StreamReaderProtocol, orders), sys.stdin)
    members: dict[str, Member] = {}
    for count, name in enumerate(names, 1):
        members[name] = _member(plan, name, log)
        if count % AT_ONCE == 0:
            await asyncio.sleep(0)
    while line := await orders.readline():
        match json.loads(line):
            case ["die", name] if name in members:
                members[name].die()
            case ["tell", count, seconds]:
                await _tell(list(members.values()), count, seconds)
        counts = {name: (member.events, member.verdicts) for name, member in members.items()}
        print(json.dumps(counts), file=sys.__stdout__, flush=True)


def main(path: str, *names: str) -> None:
    """Let these members of a plan run, until the standard input ends."""
    raise_limit()
    sys.stdout = sys.stderr  # the log, and no answer
    gc.set_threshold(100_000)  # a collection would stop hundreds of hosts at once
    bytearray(1 << 20)  # else malloc asks the system anew for the buffer of each read
    asyncio.run(_run({**json.loads(Path(path).read_text()), "host": host_facts()}, list(names)))


if __name__ == "__main__":
    main(*sys.argv[1:])
