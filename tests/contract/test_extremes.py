"""Every integer of every message at its extremes: the agent lives on, and peers understand it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import is_dataclass, replace
from typing import Any, Final, get_args, get_type_hints

import msgspec
import pytest

from supvisors.bus.codec import (
    CallEnvelope,
    CallResultEnvelope,
    Envelope,
    HeartbeatEnvelope,
    NothingYet,
    PastReply,
    PastRequest,
    RecordEnvelope,
    RecordsReply,
    RelayReply,
    RelayRequest,
    SnapshotReply,
    StreamRequest,
)
from supvisors.bus.validation import NUMBER_MAX
from supvisors.core.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    ProcessChanged,
    SetFence,
    SetIntent,
    StreamRecord,
    SupervisordLeaving,
)
from supvisors.core.messages import (
    Absence,
    Call,
    CallResult,
    Fence,
    HostLost,
    Intent,
    Past,
    PastEvent,
    PastWanted,
    PlanRemainder,
    PlanStatus,
    RemainingStep,
    Request,
    RosterEntry,
    StateOverride,
    Vote,
)
from supvisors.model import ExitFacts, ProcessEvent, ProcessInfo
from supvisors.model import ProcessState as S
from tests.contract.member import BOOT, NAME, Member

EXTREMES: Final = (-NUMBER_MAX - 1, 0, 2**31, 2**53 - 1, NUMBER_MAX)
#: A field of a message: the names of its class and of itself.
Field = tuple[str, str]


def samples() -> list[Any]:
    """Return valid envelopes that have every integer: a snapshot, and those that may follow it."""
    peer = Member(0).site.peers[NAME]
    snapshot = peer.fetched().peer_list
    head = (NAME, snapshot.tap_boot, snapshot.tap_seq + 1)
    end = ExitFacts(1, 9, 5)
    infos = (ProcessInfo("shop", "web", S.RUNNING, pid=7, event_ns=1, exit=end),)
    rest = PlanRemainder((RemainingStep("start", ("shop:web",), 1),), (("shop:load", NAME, 1),))
    records: tuple[StreamRecord, ...] = (
        ProcessChanged(*head, 1, "shop", "web", S.EXITED, exit=end, number=1),
        GroupAdded(*head, "shop", infos),
        GroupRemoved(*head, "shop"),
        GroupsReset(*head, ()),
        SupervisordLeaving(*head, "reload"),
        HostLost("beta", BOOT, 1, 1, ()),
        Intent("process", "shop:web", "stopped", 1, NAME),
        PlanStatus("plan", "start", heard=(("beta", BOOT, 1),), rest=rest),
        StateOverride("shop:web", S.FATAL, "why", 1, NAME),
    )
    beat = replace(
        peer.beat,
        number=peer.number + 1,
        vote=Vote(1, NAME, BOOT),
        fences=(Fence("beta", 1, True, NAME),),
        absences=(Absence("alpha", True, 1, NAME),),
        roster=(0, 0),
        endpoint=("localhost", 7000),
    )
    entry = RosterEntry("delta", 3, "localhost", 7000, "", 2, NAME)
    request = Request("rolling_restart", ("shop:web",), by=f"{NAME}#1")
    event = PastEvent(1, ProcessEvent("shop", "web", S.RUNNING, True, 1, 7, NAME))
    return [
        SnapshotReply(1, NAME, BOOT, 0, snapshot),
        SnapshotReply(1, NAME, BOOT, 0, replace(snapshot, roster=(entry,))),
        HeartbeatEnvelope(BOOT, 0, 1, beat),
        *(RecordEnvelope(BOOT, 1, record) for record in records),
        StreamRequest(1, "alpha", BOOT, 0),
        RecordsReply(1, NAME, BOOT, 0, records[:1]),
        NothingYet(1, NAME),
        CallEnvelope(Call("1", "request", "", "", None, BOOT, 2, 5, request=request)),
        CallResultEnvelope(CallResult("1")),
        PastRequest(PastWanted(1, "alpha", BOOT, 0)),
        PastReply(Past(1, NAME, ((BOOT, 1),), (event,))),
        RelayRequest(1, msgspec.Raw(b"{}")),
        RelayReply(1, msgspec.Raw(b"{}")),
    ]


def fields_of(kind: Any) -> dict[str, Any]:
    """Return the types of the fields of a message by name; none of any other type."""
    is_struct = isinstance(kind, type) and issubclass(kind, msgspec.Struct)
    return get_type_hints(kind) if is_struct or is_dataclass(kind) else {}


def integers(kind: Any, field: Field = ("", "")) -> Iterator[Field]:
    """Yield the fields that hold integers, by the types alone."""
    if kind is int:
        yield field
    for part in get_args(kind):
        yield from integers(part, field)
    for name, hint in fields_of(kind).items():
        yield from integers(hint, (kind.__name__, name))


def bent(value: Any, field: Field = ("", "")) -> Iterator[tuple[Field, Any]]:
    """Yield a value again and again, each time with one of its integers at one extreme."""
    if type(value) is int:
        yield from ((field, extreme) for extreme in EXTREMES)
    elif isinstance(value, tuple) and value:
        for found, last in bent(value[-1], field):  # tuples of several types end in their integer
            yield found, (*value[:-1], last)
    kind: Any = type(value)
    parts = {name: getattr(value, name) for name in fields_of(kind)}
    for name, part in parts.items():
        for found, other in bent(part, (kind.__name__, name)):
            yield found, kind(**parts | {name: other})


SAMPLES: Final = samples()


def after(envelope: Any) -> Member:
    """Return a site that has heard an envelope."""
    member = Member(0)
    if not isinstance(envelope, SnapshotReply):
        member.say(SAMPLES[0])
    member.say(envelope)
    return member


def test_the_samples_have_every_integer() -> None:
    assert {field for sample in SAMPLES for field, _ in bent(sample)} == set(integers(Envelope))


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda s: type(getattr(s, "record", s)).__name__)
def test_no_extreme_does_harm(sample: Any) -> None:
    """`Member` raises where the core fails, or says anything that peers or clients refuse."""
    assert after(sample).dropped == {}
    for _, envelope in bent(sample):
        member = after(envelope)
        member.rest(5)  # until the statuses of addresses are published again
        # these count on from the highest numbers that are known
        member.turn(SetFence("beta", fenced=False))
        member.turn(SetIntent(1, "process", ("shop:web",), "disabled"))
        member.rest(1)
