"""Runs hundreds of members in one process, each with a real core and its own connection.

Their supervisords are simulated. `tests/support/live/large_cluster.py` starts this program and
sends it one line of JSON per command. The response is one line too.
"""

from __future__ import annotations

import asyncio
import gc
import json
import secrets
import ssl
import sys
import time
from asyncio import sslproto
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import zmq

from supvisors import __version__
from supvisors.agent.network.engines import interest_of, make_engine
from supvisors.agent.network.event_outbox import EventOutbox
from supvisors.bus import Bus, LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.nats import client
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.config import Settings, digests, parse_settings, shared_options
from supvisors.core import Core, CoreOptions
from supvisors.core.protocol.inputs import (
    Input,
    LocalResult,
    LocalTick,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    Started,
    Wake,
)
from supvisors.core.protocol.messages import Digests, EventHistory, HistoryQuery, PublishedEvent
from supvisors.core.protocol.outputs import (
    AppendRecord,
    FetchStream,
    Output,
    Publish,
    RunLocal,
    SendCallResult,
    SendHeartbeat,
)
from supvisors.daemon.file_limit import raise_limit
from supvisors.daemon.host_facts import host_facts
from supvisors.daemon.log import Log
from supvisors.domain.model import AddressState, AddressStatus, ProcessEvent, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.journal.recall import PAGE_EVENTS
from supvisors.keys import Keys
from supvisors.storage.roster_file import initial_roster
from supvisors.supervision.runs.tracker import RunTracker

PROCESSES: Final = 30
#: The number of members to create before yielding to the event loop.
AT_ONCE: Final = 50
#: Hundreds of members share one thread, so their TLS handshakes would exceed the usual 2 s.
HANDSHAKE_TIMEOUT_S: Final = 60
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
    """The event loop logic of an agent, without tap, event port and journal.

    Args:
        keys: the member's keys in a star, or None in NATS mode.
        has_probe: announce a liveness probe whose port refuses connections.
        state: the initial state of its processes.
        programs_of: another member, whose programs it has instead of its own.

    Attributes:
        silent_count: how often it has marked a director as SILENT.
    """

    def __init__(
        self,
        settings: Settings,
        keys: Keys | None,
        log: Log,
        has_probe: bool,
        state: ProcessState,
        programs_of: str = "",
    ) -> None:
        self.name = settings.local.name
        self._settings = settings
        self._loop = asyncio.get_running_loop()
        self._boot = secrets.token_hex(16)
        self._timer: asyncio.TimerHandle | None = None
        self._silent: set[str] = set()
        self._history: list[PublishedEvent] = []
        self._runs = RunTracker(self._boot, time.time_ns)
        self._seq = 0
        self._outbox: EventOutbox | None = None
        self.silent_count = 0
        self.is_dead = False
        incarnation = secrets.token_hex(8)
        roster = initial_roster(settings, ())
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
            probe_secret=secrets.token_hex(32) * has_probe,
        )
        agent = LocalAgent(
            incarnation,
            self._core.peer_list,
            self._step,
            self._recall,
            handle_nats=self._step,
            interest=interest_of(settings),
        )
        self._bus = self._join_nats(agent, log) if keys is None else self._join(agent, keys, log)
        infos = tuple(
            ProcessInfo(*_process(programs_of or self.name, index), state, pid=index + 1)
            for index in range(PROCESSES)
        )
        self._step(Started(roster=roster))
        self._step(ProcessListLoaded(self.name, self._boot, 0, infos))
        self._loop.call_later(secrets.randbelow(1000) / 1000, self._tick)

    @property
    def events(self) -> int:
        """The number of events that this member has published."""
        return len(self._history)

    def change(self) -> None:
        """Publish the next process event."""
        self._publish(*nth_event(self.name, self.events + 1))

    def _run_command(self, command: RunLocal) -> None:
        self._step(LocalResult(command.call_id, "", ""))
        namespec = command.namespec
        group, _, name = namespec.partition(":")
        if command.run is None:
            return
        if command.action == "start" and self._runs.start_by_command(namespec, command.run) is None:
            self._publish(group, name, ProcessState.STARTING)
            self._runs.running(namespec)
            self._publish(group, name, ProcessState.RUNNING)
        elif command.action == "stop" and self._runs.stop_by_command(namespec, command.run):
            self._publish(group, name, ProcessState.STOPPING)
            self._runs.gone(namespec)
            self._publish(group, name, ProcessState.STOPPED)
        self._runs.cancel(namespec, command.run)
        if reports := self._runs.programs.take_changes():
            self._seq += 1
            self._step(ReportsChanged(self.name, self._boot, self._seq, reports))

    def _publish(self, group: str, name: str, state: ProcessState) -> None:
        number = self.events + 1
        self._seq += 1
        source = self.name, self._boot, self._seq, time.time_ns()
        report = self._runs.programs.take_change(f"{group}:{name}")
        self._step(
            ProcessChanged(*source, group, name, state, pid=number, number=number, report=report)
        )

    def die(self) -> None:
        """Disconnect without a leave notice, just after a heartbeat, which is the slowest case."""
        self._tick()
        self.is_dead = True
        self._bus.close()

    def _join_nats(self, agent: LocalAgent, log: Log) -> Bus:
        engine, store = make_engine(self._settings, zmq.Context.instance(), None, agent, log)
        assert store is not None
        self._outbox = EventOutbox(self.name, store, dict, self._recall, None, log)
        return engine.bus

    def _join(self, agent: LocalAgent, keys: Keys, log: Log) -> Bus:
        ends = {e.name: Endpoint(e.name, e.host, e.port or 0) for e in self._settings.known}
        context: zmq.Context[Any] = zmq.Context()
        local = LocalLinkConfig(
            context, ends.pop(self.name), CurveSecurity(context, keys, self.name, log)
        )
        return ZmqTransport(local, list(ends.values()), agent, log)

    def _recall(self, wanted: HistoryQuery, answer: Callable[[EventHistory], None]) -> None:
        events = self._history[wanted.after : wanted.after + PAGE_EVENTS]
        answer(EventHistory(wanted.number, self.name, ((self._boot, self.events),), tuple(events)))

    def _tick(self) -> None:
        ms = time.time_ns() // 1_000_000
        self._step(LocalTick(self.name, ms, ms))
        self._loop.call_later(1.0, self._tick)

    def _step(self, input_: Input) -> None:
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
        self._step(Wake())

    def _perform(self, output: Output) -> None:
        match output:
            case SendHeartbeat(heartbeat):
                self._bus.send_heartbeat(heartbeat)
            case AppendRecord(record):
                self._bus.record(record)
            case FetchStream(address, incarnation, whole, via, had):
                self._bus.fetch(address, incarnation, whole, via, had)
            case SendCallResult(address, answer):
                self._bus.send_call_result(address, answer)
            case RunLocal():
                self._loop.call_soon(self._run_command, output)
            case Publish(ProcessEvent() as body, (_, boot, number)):
                self._history.append(PublishedEvent(number, body))
                if self._outbox is not None:
                    self._outbox.add(boot, self._history[-1])
            case Publish(AddressStatus(name, AddressState.SILENT)):
                self.silent_count += name not in self._silent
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
    return Member(settings, keys, log, False, state, own["programs_of"])


async def _publish(members: list[Member], count: int, seconds: float) -> None:
    """Publish `count` events evenly over `seconds`, from each member in turn."""
    living = [member for member in members if not member.is_dead]
    began_s = time.monotonic()
    for index in range(count):
        if (wait_s := began_s + seconds * index / count - time.monotonic()) > 0:
            await asyncio.sleep(wait_s)
        living[index % len(living)].change()


async def _run(plan: dict[str, Any], names: list[str]) -> None:
    loop = asyncio.get_running_loop()
    log = Log()
    commands = asyncio.StreamReader()
    log.set_level("error")
    await loop.connect_read_pipe(partial(asyncio.StreamReaderProtocol, commands), sys.stdin)
    members: dict[str, Member] = {}
    for count, name in enumerate(names, 1):
        members[name] = _member(plan, name, log)
        if count % AT_ONCE == 0:
            await asyncio.sleep(0)
    while line := await commands.readline():
        match json.loads(line):
            case ["die", *victims]:
                for name in members.keys() & victims:
                    members[name].die()
            case ["publish", count, seconds]:
                await _publish(list(members.values()), count, seconds)
        counts = {name: (member.events, member.silent_count) for name, member in members.items()}
        print(json.dumps(counts), file=sys.__stdout__, flush=True)


def main(path: str, *names: str) -> None:
    """Run the named members of a plan file until standard input is closed."""
    raise_limit()
    vars(client).update(CONNECT_TIMEOUT_S=HANDSHAKE_TIMEOUT_S)
    # A TLS context and a read buffer of 256 KiB for each member would dominate the launch.
    sslproto.SSLProtocol.max_size = 1 << 14
    vars(ssl).update(create_default_context=cache(ssl.create_default_context))
    sys.stdout = sys.stderr  # keeps the log out of the responses
    gc.set_threshold(100_000)  # a collection would stop hundreds of hosts at once
    bytearray(1 << 20)  # otherwise malloc needs a system call for each read buffer
    asyncio.run(_run({**json.loads(Path(path).read_text()), "host": host_facts()}, list(names)))


if __name__ == "__main__":
    main(*sys.argv[1:])
