"""A fake tap that produces the process snapshots and numbered records of one supervisord."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from supvisors.core import Core, CoreOptions, PeerLimits
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    HeartbeatReceived,
    Input,
    LocalTick,
    PeerSnapshot,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    SnapshotReceived,
    Started,
    StreamRecordReceived,
    SupervisordLeaving,
    TapRecord,
    Wake,
)
from supvisors.core.protocol.messages import Heartbeat
from supvisors.core.protocol.outputs import LogEntry, Output, Publish
from supvisors.domain.model import Body, ExitFacts, HealthState, ProcessState, SupvisorsState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import BY_COMMAND, BY_NOTHING, ProcessCause, RunCommand
from supvisors.supervision.runs.tracker import RunTracker
from tests.support.core.fixed_rules import FixedRules

AGENT_BOOT = "agent of a peer"
#: Heartbeat numbers, which only have to increase.
_numbers = itertools.count(1)
#: Limits under which no peer ever times out.
PATIENT = PeerLimits(tick_period_s=1e6)
SPAWNED = (ProcessState.STARTING, ProcessState.RUNNING, ProcessState.STOPPING)
AWAKE = (ProcessState.STARTING, ProcessState.RUNNING, ProcessState.BACKOFF)


@dataclass
class Tap:
    """A simulated supervisord that follows the tap protocol.

    Attributes:
        runs: the real run tracker. `change` drives it as the plugin does, and begins a local run
            for a process that starts without an admitted command.
        asks_before_restart: its owner asks the tracker whether an exit is followed by a restart,
            so `change` must not count that exit again.
    """

    address: str
    boot: str = "b1"
    seq: int = 0
    number: int = 0
    known: dict[tuple[str, str], ProcessInfo] = field(default_factory=dict)
    wall_ns: Callable[[], int] = field(default=lambda: 0, compare=False)
    is_connected: Callable[[], bool] = field(default=lambda: True, compare=False)
    monotonic_s: Callable[[], float] = field(default=lambda: 0.0, compare=False)
    asks_before_restart: bool = False
    runs: RunTracker = field(init=False, compare=False)

    def __post_init__(self) -> None:
        self.runs = RunTracker(self.boot, self.wall_ns, self.is_connected, self.monotonic_s)
        for info in self.known.values():
            self.track(info)
        self.runs.programs.take_changes()

    def command(
        self, action: str, namespec: str, run: RunCommand | None, cause: ProcessCause = BY_NOTHING
    ) -> bool:
        """Pass an agent's command to the tracker; return whether to start or stop the process."""
        group, _, name = namespec.partition(":")
        if action == "cancel" or (group, name) not in self.known:
            if run is not None:
                self.runs.cancel(namespec, run)
            return False
        if action == "self_fence":
            assert run is not None
            if self.runs.permit.may_change(namespec, run):
                self.runs.permit.change(namespec, run)
            return False
        if action == "stop":
            return self.runs.stop_by_command(namespec, run)
        if run is None:
            return self.runs.start_manually(namespec) is None
        return self.runs.start_by_command(namespec, run) is None

    def changed_reports(self) -> ReportsChanged | None:
        """Return a record for the reports that no other record has carried, if there are any."""
        reports = self.runs.programs.take_changes()
        return ReportsChanged(self.address, self.boot, self.next(), reports) if reports else None

    def health(self, namespec: str, state: HealthState, reason: str = "") -> ReportsChanged:
        """Return the record for a new result of the health checks of a program."""
        run = self.runs.run(namespec)
        assert run is not None
        is_failing = state in (HealthState.LATE, HealthState.UNHEALTHY)
        run = replace(run, health=state, health_reason=reason, is_failing=is_failing)
        self.runs.adopt(namespec, run)
        return ReportsChanged(
            self.address, self.boot, self.next(), self.runs.programs.take_changes()
        )

    def track(self, info: ProcessInfo) -> None:
        """Report the new state of a process to the tracker."""
        runs = self.runs
        name = info.namespec
        if info.state in AWAKE and not runs.is_active(name):
            runs.gone(name)
            if info.why != BY_COMMAND or runs.start_manually(name) is not None:
                runs.adopt(name)
        match info.state:
            case ProcessState.STARTING:
                runs.respawn(name)
                runs.spawned(name)
            case ProcessState.RUNNING:
                runs.running(name)
            case ProcessState.STOPPING | ProcessState.STOPPED if not runs.health.is_restarting(
                name
            ):
                runs.stop_locally(name)
            case ProcessState.EXITED if not (info.again and self.asks_before_restart):
                runs.exited(name, is_expected=info.expected, autorestarts=info.again)
            case ProcessState.FATAL:
                runs.gave_up(name, info.exit.spawn_error if info.exit else "")
        if info.state not in SPAWNED:
            runs.reaped(name)
            runs.gone(name)

    def next(self) -> int:
        self.seq += 1
        return self.seq

    def heartbeat(self, ms: int = 1_000) -> LocalTick:
        return LocalTick(self.address, remote_ms=ms, local_ms=ms + 1)

    def loaded(self, lost: tuple[int, int] | None = None) -> ProcessListLoaded:
        return ProcessListLoaded(
            self.address,
            self.boot,
            self.seq,
            tuple(self.known.values()),
            lost,
            self.number,
            self.runs.programs.reports(),
            self.runs.conditions.leaving,
        )

    def change(
        self,
        group: str,
        name: str,
        state: ProcessState,
        *,
        wall_ns: int = 0,
        pid: int = 0,
        expected: bool = True,
        exit_facts: ExitFacts | None = None,
        cause: ProcessCause = BY_NOTHING,
        restarts: int = 0,
        again: bool = False,
    ) -> ProcessChanged:
        before = self.known.get((group, name)) or ProcessInfo(group, name, state)
        self.known[group, name] = ProcessInfo(
            group,
            name,
            state,
            expected,
            pid if state in SPAWNED else 0,
            wall_ns,
            exit_facts or before.exit,
            cause,
            restarts,
            again,
            index=before.index,
            program=before.program,
            timing=before.timing,
            kind=before.kind,
            digest=before.digest,
            floating_ip=before.floating_ip,
        )
        self.track(self.known[group, name])
        self.number += 1
        return ProcessChanged(
            self.address,
            self.boot,
            self.next(),
            wall_ns,
            group,
            name,
            state,
            expected,
            pid,
            exit_facts,
            cause,
            restarts,
            again,
            self.number,
            self.runs.programs.take_change(f"{group}:{name}"),
        )

    def add(self, group: str, infos: Iterable[ProcessInfo]) -> GroupAdded:
        added = tuple(infos)
        self._forget(group)
        self.known |= {(info.group, info.name): info for info in added}
        return GroupAdded(self.address, self.boot, self.next(), group, added)

    def remove(self, group: str, *, caller: Hashable = None) -> GroupRemoved:
        names = [info.namespec for info in self.known.values() if info.group == group]
        self.runs.remove(names, caller)
        for name in names:
            self.runs.gone(name)
        self._forget(group)
        reports = self.runs.programs.take_changes()
        return GroupRemoved(self.address, self.boot, self.next(), group, reports)

    def reset(self, infos: Iterable[ProcessInfo]) -> GroupsReset:
        self.known = {(info.group, info.name): info for info in infos}
        self.runs.reloaded()
        for report in self.runs.programs.reports():
            self.runs.gone(report.namespec)
        self.runs.programs.take_changes()
        processes = tuple(self.known.values())
        return GroupsReset(
            self.address, self.boot, self.next(), processes, self.runs.programs.reports()
        )

    def leaving(self, mode: Literal["shutdown", "reload"]) -> SupervisordLeaving:
        for name in self.runs.leave(mode):
            self.runs.gone(name)
        return SupervisordLeaving(self.address, self.boot, self.next(), mode)

    def reboot(self, boot: str) -> None:
        """Become a new supervisord that has the same programs and has started none."""
        self.boot = boot
        self.seq = 0
        self.number = 0
        self.known = {
            key: ProcessInfo(
                *key,
                ProcessState.STOPPED,
                index=info.index,
                program=info.program,
                digest=info.digest,
                floating_ip=info.floating_ip,
                kind=info.kind,
                timing=info.timing,
            )
            for key, info in self.known.items()
        }
        self.runs = RunTracker(boot, self.wall_ns, self.is_connected)

    def _forget(self, group: str) -> None:
        self.known = {key: info for key, info in self.known.items() if key[0] != group}


def tap(address: str = "alpha", **states: str) -> Tap:
    """Return a tap whose list has processes of the group `shop`, given as name=STATE."""
    infos = [ProcessInfo("shop", name, ProcessState[state]) for name, state in states.items()]
    return Tap(address, known={(info.group, info.name): info for info in infos})


def as_received(local: str, input_: Input) -> Input:
    """Convert an input that occurs on any host to the input that the core on `local` gets."""
    address = getattr(input_, "address", local)
    if address == local:
        return input_
    if isinstance(input_, LocalTick):
        heartbeat = Heartbeat(
            next(_numbers), SupvisorsState.OPERATION, ready=True, reachable=(local,)
        )
        return HeartbeatReceived(address, input_.remote_ms, input_.local_ms, AGENT_BOOT, heartbeat)
    if isinstance(input_, ProcessListLoaded):
        listed = PeerSnapshot(input_.boot, input_.seq, input_.processes)
        listed = replace(listed, tap_number=input_.number)
        listed = replace(
            listed, reports=input_.reports, leaving=input_.leaving, reports_seq=input_.reports_seq
        )
        return SnapshotReceived(address, AGENT_BOOT, listed)
    assert isinstance(input_, TapRecord)
    return StreamRecordReceived(address, AGENT_BOOT, input_)


def started(
    *taps: Tap, rules: Mapping[str, ProcessRule] | None = None, addresses: tuple[str, ...] = ()
) -> Core:
    """Return a core, started at time 0, that has each tap's heartbeat and snapshot."""
    listed = addresses or tuple(tap.address for tap in taps)
    core = Core(listed, listed[0], CoreOptions(PATIENT), rules=FixedRules(rules))
    core.handle(0.0, Started())
    for each in taps:
        core.handle(0.0, as_received(listed[0], each.heartbeat()))
        core.handle(0.0, as_received(listed[0], each.loaded()))
    core.handle(0.0, Wake())
    return core


def bodies(outputs: Iterable[Output]) -> list[Body]:
    """Return the bodies of the published messages."""
    return [output.body for output in outputs if isinstance(output, Publish)]


def notes(outputs: Iterable[Output], *levels: str) -> list[LogEntry]:
    """Return the log entries of the given levels, by default info and warn."""
    wanted = levels or ("info", "warn")
    return [note for note in outputs if isinstance(note, LogEntry) and note.level in wanted]
