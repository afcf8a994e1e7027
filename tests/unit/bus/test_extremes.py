"""Extreme integers in any message neither crash an agent nor corrupt its output."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final, get_args

import msgspec
import pytest

from supvisors.bus.codec import (
    CallEnvelope,
    CallResultEnvelope,
    Envelope,
    HeartbeatEnvelope,
    HistoryReply,
    HistoryRequest,
    NothingYet,
    RecordEnvelope,
    RecordsReply,
    RelayReply,
    RelayRequest,
    SnapshotReply,
    StreamRequest,
    TablePart,
)
from supvisors.core.operators.command import Command
from supvisors.core.operators.commands.programs import RollingRestart
from supvisors.core.operators.commands.rules_apply import ApplyRules
from supvisors.core.operators.commands.scale import Scale
from supvisors.core.operators.commands.update import BeginUpdate
from supvisors.core.operators.decoding import COMMANDS
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    MasterRequest,
    ProcessChanged,
    ReportsChanged,
    SetFence,
    StreamRecord,
    SupervisordLeaving,
)
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.messages import (
    Absence,
    Backup,
    Batch,
    Call,
    CallResult,
    ClusterStop,
    EventHistory,
    Fence,
    HistoryQuery,
    HostLost,
    HostSets,
    LargeCall,
    Location,
    PublishedEvent,
    Receipt,
    Request,
    RosterEntry,
    TableFetch,
    TableMessage,
    TableProbe,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.protocol.records import (
    ApplicationRecord,
    Assignment,
    Cause,
    CauseKind,
    ClusterRecord,
    Departure,
    Deployment,
    DesiredState,
    Director,
    DirectorRecord,
    HostRecord,
    HostStep,
    JobRecord,
    Machine,
    ReleaseMark,
    RulesRecord,
    RunRecord,
)
from supvisors.domain.model import ExitFacts, ProcessEvent
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import Origin, Phase, ProgramReport, Run, RunCommand
from supvisors.storage.table_format import encode_message
from tests.support.bus.anything import fields_of
from tests.support.bus.member import BOOT, NAME, Member
from tests.support.core.commands import command_for

pytestmark = pytest.mark.slow

EXTREMES: Final = (-NUMBER_MAX - 1, 0, 2**31, 2**53 - 1, NUMBER_MAX)
#: A field of a message: the names of its class and of itself.
Field = tuple[str, str]


def carrying(command: Command) -> Call:
    return Call("1", "request", "", "", None, BOOT, 2, 5, request=command)


def samples() -> list[Any]:
    """Return valid envelopes that have every integer: a snapshot, and those that may follow it."""
    cluster = Member(0).cluster
    peer = cluster.peers[NAME]
    snapshot = peer.fetched().peer_list
    head = (NAME, snapshot.tap_boot, snapshot.tap_seq + 1)
    end = ExitFacts(1, 9, 5)
    infos = (ProcessInfo("shop", "web", S.RUNNING, pid=7, event_ns=1, exit=end, index=1),)
    run = Run(snapshot.tap_boot, 3, Origin.MANUAL, 1, phase=Phase.RUNNING, has_started=True)
    running = (ProgramReport("shop:web", 3, run),)
    stopped = replace(run, phase=Phase.STOPPED_LOCALLY, is_alive=False, stopped_at=1)
    ended = (ProgramReport("shop:each", 3, stopped),)
    records: tuple[StreamRecord, ...] = (
        ProcessChanged(*head, 1, "shop", "web", S.EXITED, exit=end, number=1),
        ProcessChanged(*head, 1, "shop", "web", S.RUNNING, pid=7, number=1, report=running[0]),
        ReportsChanged(*head, running),
        ReportsChanged(*head, ended),
        GroupAdded(*head, "shop", infos),
        GroupRemoved(*head, "shop", ended),
        GroupsReset(*head, (), ended),
        SupervisordLeaving(*head, "reload"),
        HostLost("beta", BOOT, 1, 1, ()),
        DesiredState("shop:web", stop=Cause(1)),
    )
    heartbeat = replace(
        peer.heartbeat,
        number=peer.number + 1,
        vote=Vote(1, NAME, BOOT),
        fences=(Fence("beta", 1, True, NAME),),
        absences=(Absence("alpha", True, 1, NAME),),
        roster=(0, 0),
        endpoint=("localhost", 7000),
        ending=ClusterStop("restart", Cause(1, request=f"{NAME}#1")),
        permit_s=10,
        crashed_pids=(7,),
    )
    command = RunCommand(cluster.taps["alpha"].boot, 3)
    entry = RosterEntry("delta", 3, "localhost", 7000, "", 2, NAME)
    location = Location("shop:web", NAME, stopped_at=1)
    rolling = RollingRestart(("shop:web",), by=f"{NAME}#1")
    scale = Scale(("shop:web",), by=f"{NAME}#1")
    event = PublishedEvent(1, ProcessEvent("shop", "web", S.RUNNING, True, 1, 7, NAME))
    return [
        SnapshotReply(1, NAME, BOOT, 0, snapshot),
        SnapshotReply(1, NAME, BOOT, 0, replace(snapshot, roster=(entry,))),
        SnapshotReply(1, NAME, BOOT, 0, replace(snapshot, locations=(location,))),
        SnapshotReply(1, NAME, BOOT, 0, replace(snapshot, removed_groups=(("shop", 1),))),
        HeartbeatEnvelope(BOOT, 0, 1, heartbeat),
        *(RecordEnvelope(BOOT, 1, record) for record in records),
        StreamRequest(1, "alpha", BOOT, 0),
        StreamRequest(1, "alpha", BOOT, None, HostSets(member=NAME, rules_timestamp=1)),
        RecordsReply(1, NAME, BOOT, 0, records[:1]),
        NothingYet(1, NAME),
        *(CallEnvelope(carrying(command)) for command in (rolling, scale)),
        CallEnvelope(
            Call(
                "1",
                "start",
                "shop:web",
                "",
                None,
                BOOT,
                2,
                5,
                command=Cause(0, CauseKind.START, f"{NAME}#1"),
                run=command,
            )
        ),
        CallEnvelope(Call("1", "renew", "", "", Vote(1, NAME, BOOT), BOOT, 2, 5)),
        CallResultEnvelope(CallResult("1", receipt=Receipt(1))),
        HistoryRequest(HistoryQuery(1, "alpha", BOOT, 0)),
        HistoryReply(EventHistory(1, NAME, ((BOOT, 1),), (event,))),
        RelayRequest(1, msgspec.Raw(b"{}")),
        RelayReply(1, msgspec.Raw(b"{}")),
        TablePart(1, 0, 1, encode_message(TableState())),
        *table_messages(),
    ]


def table_messages() -> list[TableMessage]:
    """Return valid table messages that have every integer."""
    master = Vote(1, "alpha", BOOT)
    rival = Vote(2, NAME, BOOT)
    version = Version(2, 1, NAME, BOOT)
    records = (
        Assignment(
            "shop:web",
            "",
            RunRecord(NAME, "tap-1", 1, next_self_fence_s=10, departure=Departure(NAME, 1)),
        ),
        ApplicationRecord("shop", jobs=(JobRecord("shop:report"),)),
        ClusterRecord(),
        RulesRecord(1),
        HostRecord(NAME, "tap-1", machine=Machine("run", "127.0.0.1", 7000)),
        DirectorRecord(1, (Director(NAME, "localhost", 7000),)),
        Deployment(1, 1),
        HostStep(1, NAME),
        ReleaseMark("shop", NAME, 1),
    )
    restore = command_for("restore", by=f"{NAME}#1", backup=Backup(1, 2, rules=RulesRecord(1)))
    return [
        TableProbe(rival, version),
        TableState(master, Version(1, 1, "alpha", BOOT), "disk"),
        TableFetch(master, version),
        LargeCall(carrying(restore)),
        LargeCall(carrying(ApplyRules(RulesRecord(), 1, by=f"{NAME}#1"))),
        LargeCall(carrying(BeginUpdate(Deployment(1, 1), replaces=1, by=f"{NAME}#1"))),
        *(TableUpdate(rival, Batch(None, version, (record,))) for record in records),
    ]


def integers(kind: Any, field: Field = ("", "")) -> Iterator[Field]:
    """Yield the fields that hold integers, by the types alone."""
    if kind is int:
        yield field
    for part in COMMANDS.values() if kind is Request else get_args(kind):
        yield from integers(part, field)
    for name, hint in fields_of(kind).items():
        yield from integers(hint, (kind.__name__, name))


def mutated(
    value: Any, field: Field = ("", ""), extremes: tuple[int, ...] = EXTREMES
) -> Iterator[tuple[Field, Any]]:
    """Yield copies of a value, each with one integer replaced by one extreme."""
    if type(value) is int:
        yield from ((field, extreme) for extreme in extremes)
    elif isinstance(value, tuple) and value:
        for found, last in mutated(value[-1], field, extremes):  # mixed tuples end in their integer
            yield found, (*value[:-1], last)
    kind: Any = type(value)
    parts = {name: getattr(value, name) for name in fields_of(kind)}
    for name, part in parts.items():
        for found, other in mutated(part, (kind.__name__, name), extremes):
            yield found, kind(**parts | {name: other})


SAMPLES: Final = samples()


def after(envelope: Any) -> Member:
    """Return a member that has sent the envelope."""
    member = Member(0)
    if not isinstance(envelope, SnapshotReply):
        member.send_envelope(SAMPLES[0])
    if isinstance(envelope, TableMessage):
        envelope = TablePart(1, 0, 1, encode_message(envelope))
    member.send_envelope(envelope)
    return member


def test_samples_cover_every_integer_field() -> None:
    expected = {*integers(Envelope), *integers(TableMessage)}
    assert {field for sample in SAMPLES for field, _ in mutated(sample)} == expected


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda s: type(getattr(s, "record", s)).__name__)
def test_extreme_integer_neither_crashes_the_core_nor_corrupts_its_output(sample: Any) -> None:
    """`Member` raises where the core fails, or says anything that peers or clients refuse."""
    assert after(sample).dropped == {}
    for _, envelope in mutated(sample):
        member = after(envelope)
        member.rest(5)  # until the statuses of addresses are published again
        # these count on from the highest numbers that are known
        member.handle_input(SetFence("beta", fenced=False))
        member.handle_input(MasterRequest(1, command_for("disable", ("shop:web",))))
        member.rest(1)


def test_out_of_range_run_and_command_numbers_are_rejected_and_counted() -> None:
    """No later run or command could exceed such a number."""
    kinds = ("Run", "RunCommand", "ProgramReport", "Location")
    member = Member(0)
    checked = set()
    for sample in SAMPLES:
        if isinstance(sample, TableMessage):
            continue
        for field, envelope in mutated(sample, extremes=(-1, NUMBER_MAX)):
            if field[0] in kinds or field == ("Cause", "timestamp"):
                member.dropped.clear()
                member.send_envelope(envelope)
                assert sum(member.dropped.values()) == 1, (field, envelope)
                checked.add(field[0])
    assert checked == {*kinds, "Cause"}
