"""No message from a member can crash an agent or separate it from its peers."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from supvisors.bus.codec import (
    CallEnvelope,
    Codec,
    HistoryReply,
    PeerMessageError,
    RecordEnvelope,
    SnapshotReply,
)
from supvisors.core.plausibility import WAIT_MAX_S
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
)
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.messages import (
    Absence,
    Call,
    EventHistory,
    Fence,
    PublishedEvent,
    RpcAction,
    Vote,
)
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, Machine
from supvisors.domain.model import ExitFacts, ProcessEvent, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import (
    PROGRAMS_MAX,
    REPORTS_MAX,
    SELF_FENCE_MAX_S,
    ProcessCause,
    ProgramReport,
)
from tests.support.bus.member import BOOT, NAME, Member
from tests.support.core.commands import command_for
from tests.support.core.stage import LOCAL

SEEDS = range(8)
TOO_FAR = "invalid value: a counter or timestamp is too far in the future"
NOT_ITS_OWN = (
    "invalid value: the sender claimed that a command or an "
    "operator's request came from another host"
)


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_random_messages_neither_crash_the_core_nor_corrupt_its_output(seed: int) -> None:
    member = Member(seed)
    for number in range(100):
        member.send()
        if number % 7 == 0:
            member.rest(1)
    member.rest(5)
    assert member.cluster.core.view().addresses


@pytest.mark.parametrize(
    "fields",
    [
        {"followed_epoch": NUMBER_MAX},
        {"vote": Vote(NUMBER_MAX, NAME, BOOT), "leads": True},
        {"fences": (Fence("beta", NUMBER_MAX, fenced=True),)},
        {"absences": (Absence(LOCAL, absent=True, stamp=NUMBER_MAX, by=NAME),)},
    ],
)
def test_heartbeat_with_a_maximum_counter_is_rejected(fields: dict[str, object]) -> None:
    member = Member(0)
    member.heartbeat(**fields)
    assert member.dropped == {TOO_FAR: 1}


def test_excessive_grace_period_or_call_timeout_is_rejected() -> None:
    member = Member(0)
    member.heartbeat(leaving="agent", grace_s=WAIT_MAX_S + 1)
    call = Call("gamma-1", "stop", "shop:web", "", None, BOOT, 1, WAIT_MAX_S + 1)
    member.send_envelope(CallEnvelope(call))
    assert member.dropped == {TOO_FAR: 2}


def test_a_permit_longer_than_any_self_fence_is_rejected() -> None:
    member = Member(0)
    member.heartbeat(permit_s=SELF_FENCE_MAX_S + 1)
    assert sum(member.dropped.values()) == 1


@pytest.mark.parametrize(
    "fields",
    [
        {"cause": ProcessCause(text="x" * 60_000)},
        {"cause": ProcessCause(details="x" * 60_000)},
        {"cause": ProcessCause(previous_address="x" * 60_000)},
        {"name": "x" * 60_000},
        {"state": ProcessState.EXITED, "exit": ExitFacts(spawn_error="x" * 60_000)},
    ],
)
def test_event_with_an_oversized_text_is_rejected(fields: dict[str, Any]) -> None:
    member = Member(0)
    change = ProcessChanged(NAME, "tap-1", 1, 0, "shop", "web", ProcessState.RUNNING)
    member.send_envelope(RecordEnvelope(BOOT, 1, replace(change, **fields)))
    (reason,) = member.dropped
    assert reason.endswith("too long")


@pytest.mark.parametrize("ip", ["..", ":", "1.2.3", "f" * 64, "fe80::1%lo", "256.0.0.1"])
def test_heartbeat_with_a_malformed_ip_address_is_rejected(ip: str) -> None:
    member = Member(0)
    for valid in ("", "10.0.0.1", "fd00::1"):
        member.heartbeat(machine=Machine("run", valid, 7000))
    assert not member.dropped
    member.heartbeat(machine=Machine("run", ip, 7000))
    assert sum(member.dropped.values()) == 1


def invented(count: int) -> tuple[ProcessInfo, ...]:
    return tuple(ProcessInfo("made", f"p{n}", ProcessState.STOPPED) for n in range(count))


def reported(count: int) -> tuple[ProgramReport, ...]:
    return tuple(ProgramReport(f"made:p{n}", 1) for n in range(count))


@pytest.mark.parametrize(
    "envelope",
    [
        lambda: SnapshotReply(1, NAME, BOOT, 0, PeerSnapshot("t", 0, invented(PROGRAMS_MAX + 1))),
        lambda: RecordEnvelope(BOOT, 1, GroupsReset(NAME, "t", 1, invented(PROGRAMS_MAX + 1))),
        lambda: RecordEnvelope(BOOT, 1, GroupsReset(NAME, "t", 1, (), reported(REPORTS_MAX + 1))),
        lambda: RecordEnvelope(
            BOOT, 1, GroupAdded(NAME, "t", 1, "made", invented(PROGRAMS_MAX + 1))
        ),
    ],
    ids=["snapshot", "reload", "reports", "added group"],
)
def test_list_with_too_many_programs_is_rejected(envelope: Callable[[], Any]) -> None:
    member = Member(0)
    member.send_envelope(envelope())
    (reason,) = member.dropped
    assert reason.startswith("invalid value")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("field", "entry", "count"),
    [
        (b"processes", b'{"group":"made","name":"up","state":0}', 100_000),
        (b"desired", b'{"name":"made"}', 250_000),
        (b"unmet_requires", b'"a:b"', 2_000_000),
    ],
)
def test_huge_list_is_rejected_before_it_is_decoded(field: bytes, entry: bytes, count: int) -> None:
    codec = Codec()
    data = codec.encode(SnapshotReply(1, NAME, BOOT, 0, PeerSnapshot("t", 0, ())))
    data = data.replace(b"[]", b'[],"%s":[%s]' % (field, b",".join([entry] * count)))
    tracemalloc.start()
    try:
        with pytest.raises(PeerMessageError):
            codec.decode(data)
        assert tracemalloc.get_traced_memory()[1] < 3 * len(data)
    finally:
        tracemalloc.stop()


_ONE_MORE = ProcessInfo("one", "more", ProcessState.STOPPED)
_ITS_REPORT = ProgramReport("one:more")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("is_about_reports", "make_record"),
    [
        (False, lambda *at: ProcessChanged(*at, 0, "one", "more", ProcessState.STOPPED)),  # type: ignore[call-arg]
        (False, lambda *at: GroupAdded(*at, "one", (_ONE_MORE,))),  # type: ignore[call-arg]
        (True, lambda *at: ReportsChanged(*at, (_ITS_REPORT,))),  # type: ignore[call-arg]
        (True, lambda *at: GroupRemoved(*at, "one", (_ITS_REPORT,))),  # type: ignore[call-arg]
    ],
    ids=["event", "added group", "report", "removed group"],
)
def test_member_at_the_limit_cannot_add_a_program(
    is_about_reports: bool, make_record: Callable[..., Any]
) -> None:
    member = Member(0)
    tap = member.cluster.taps[NAME]
    full = PeerSnapshot(tap.boot, tap.seq, invented(PROGRAMS_MAX))
    if is_about_reports:
        full = replace(full, processes=(), reports=reported(REPORTS_MAX))
    member.send_envelope(SnapshotReply(1, NAME, BOOT, 0, full))
    core = member.cluster.core
    known = core.peer_list(NAME)
    assert known is not None
    assert (len(known.processes), known.reports) == (len(full.processes), full.reports)

    member.send_envelope(RecordEnvelope(BOOT, 1, make_record(NAME, tap.boot, tap.next())))
    assert not core.infos("one:more")
    assert core.peer_list(NAME) is None, "an incomplete list must not count as current"

    member.heartbeat()
    smaller = PeerSnapshot(tap.boot, tap.seq, (_ONE_MORE,))
    member.send_envelope(SnapshotReply(2, NAME, BOOT, 1, smaller))
    assert core.infos("one:more")


def test_desired_state_with_a_far_future_timestamp_is_rejected() -> None:
    member = Member(0)
    intent_record = DesiredState("shop:web", stop=Cause(NUMBER_MAX))
    member.send_envelope(RecordEnvelope(BOOT, 1, intent_record))
    call = Call("gamma-1", "desired", "", "", None, BOOT, 1, 5, desired=(intent_record,))
    member.send_envelope(CallEnvelope(replace(call, heartbeat=1)))
    assert member.dropped == {TOO_FAR: 2}
    assert member.cluster.core.view().intents == () or all(
        intent.stamp < NUMBER_MAX for intent in member.cluster.core.view().intents
    )


def call(action: RpcAction, by: str, **fields: Any) -> CallEnvelope:
    """Return a call that alpha gets in time, with the name of an operator of this address."""
    cause = Cause(0, CauseKind.STOP, f"{by}#1", subject="shop:web")
    return CallEnvelope(
        replace(
            Call(
                "1",
                action,
                "shop:web",
                "",
                None,
                BOOT,
                2,
                5,
                ProcessCause(text="any wording"),
                command=cause,
            ),
            **fields,
        )
    )


@pytest.mark.parametrize(
    "make_envelope",
    [
        lambda by: call("stop", by),
        lambda by: call("start", by, argument="--other"),
        lambda by: call("stop", NAME, leader=Vote(1, by, BOOT)),
        lambda by: call("request", NAME, request=command_for("shutdown", by=f"{by}#1")),
    ],
    ids=["stop", "start", "as master", "request"],
)
def test_command_in_the_name_of_another_host_is_rejected(
    make_envelope: Callable[[str], Any],
) -> None:
    for by, dropped in ((LOCAL, {NOT_ITS_OWN: 1}), ("beta", {NOT_ITS_OWN: 1}), (NAME, {})):
        member = Member(0)
        member.send_envelope(make_envelope(by))
        assert member.dropped == dropped, by


def test_replicated_records_may_name_another_host_as_their_author() -> None:
    member = Member(0)
    member.heartbeat(fences=(Fence("delta", 0, fenced=True, by="beta"),))
    stop = DesiredState("shop:web", stop=Cause(10**9, CauseKind.STOP, "beta#1"))
    snapshot = replace(member.cluster.peers[NAME].fetched().peer_list, desired=(stop,))
    member.send_envelope(SnapshotReply(1, NAME, BOOT, 0, snapshot))
    assert member.dropped == {}
    assert [intent.by for intent in member.cluster.core.view().intents] == ["beta"]


@pytest.mark.parametrize(
    "fields", [{"pid": 2**31}, {"now_s": 2**53}, {"state": ProcessState.FATAL}]
)
def test_history_event_that_clients_would_reject_is_dropped(fields: dict[str, Any]) -> None:
    member = Member(0)
    body = replace(ProcessEvent("shop", "web", ProcessState.RUNNING, True, 1, 7, NAME), **fields)
    member.send_envelope(HistoryReply(EventHistory(1, NAME, events=(PublishedEvent(1, body),))))
    assert len(member.dropped) == 1


@pytest.mark.parametrize("command", [None, Cause(0, CauseKind.CLUSTER_END, f"{NAME}#1")])
def test_text_of_a_cause_does_not_prove_its_author(command: Cause | None) -> None:
    member = Member(0)
    member.send_envelope(
        call("stop", NAME, cause=ProcessCause(text=f"operator {NAME}#1: stop"), command=command)
    )
    assert member.dropped == {NOT_ITS_OWN: 1}
