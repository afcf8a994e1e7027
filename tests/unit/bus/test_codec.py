"""Envelopes survive a round trip, and any bytes give an envelope or `PeerMessageError`.

Types and ranges are strict, and consecutive versions can decode each other's messages.
"""

from __future__ import annotations

import json
import random
import re
from dataclasses import replace
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.bus.codec import (
    RESPONSE_BYTES_MAX,
    VERSION,
    BusVersionError,
    CallEnvelope,
    CallResultEnvelope,
    Codec,
    Envelope,
    HeartbeatEnvelope,
    NothingYet,
    PeerMessageError,
    RecordEnvelope,
    RecordsReply,
    SnapshotReply,
    StreamRequest,
)
from supvisors.core.protocol.inputs import PeerSnapshot, ProcessChanged
from supvisors.core.protocol.messages import (
    Call,
    CallResult,
    Fence,
    Heartbeat,
    HostLost,
    HostRecovered,
    Vote,
)
from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.model import ExitFacts, ProcessState, SupvisorsState
from supvisors.domain.process_info import ProcessInfo
from tests.stress.fuzz.envelopes import decode_outcome
from tests.stress.fuzz.target import mutate
from tests.support.bus.strategies import envelopes
from tests.support.core.commands import command_for

CODEC = Codec()
EXIT = ExitFacts(1, 2, 3, "why")
CHANGED = ProcessChanged("b", "tap", 7, 8, "g", "n", ProcessState.EXITED, False, 9, EXIT)
INFO = ProcessInfo("g", "n", ProcessState.RUNNING, True, 4, 5, EXIT)
TICK = HeartbeatEnvelope(
    "boot",
    3,
    4,
    Heartbeat(
        5,
        SupvisorsState.OPERATION,
        vote=Vote(6, "a", "vote"),
        reachable=("a",),
        running=("a",),
        fences=(Fence("c", 7, True),),
        grace_s=15,
    ),
)
RECORD = RecordEnvelope("boot", 3, CHANGED)
ASK = StreamRequest(1, "b", "boot", 2)
RECORDS = RecordsReply(1, "b", "boot", 2, (CHANGED, HostRecovered("c")))
LISTED = SnapshotReply(
    1,
    "b",
    "boot",
    2,
    PeerSnapshot("tap", 7, (INFO,), (HostLost("c", "x", 1, 2, (INFO,)),), (CHANGED,)),
)
NOT_YET = NothingYet(1, "b")
ORDER = CallEnvelope(Call("1", "start", "g:n", "-v", Vote(3, "a", "vote"), "boot", 5, 6))
APPLYING = CallEnvelope(
    Call(
        "1",
        "request",
        "",
        "",
        None,
        "boot",
        5,
        6,
        request=command_for("apply_rules", rules=RulesRecord()),
    )
)
OUTCOME = CallResultEnvelope(CallResult("1", "FAILED", "why"))


@pytest.mark.slow
@given(envelopes())
def test_envelope_survives_a_round_trip(envelope: Envelope) -> None:
    assert CODEC.decode(CODEC.encode(envelope)) == envelope


@given(st.binary())
def test_random_bytes_decode_or_raise_peer_message_error(data: bytes) -> None:
    decode_outcome(data)


@pytest.mark.slow
@given(envelopes(), envelopes(), st.randoms(use_true_random=False))
def test_mutated_envelope_decodes_or_raises_peer_message_error(
    envelope: Envelope, other: Envelope, rng: random.Random
) -> None:
    decode_outcome(mutate(CODEC.encode(envelope), [CODEC.encode(other)], rng))


def test_record_is_encoded_under_the_name_of_its_type() -> None:
    assert list(json.loads(CODEC.encode(RECORD))["body"]["record"]) == ["ProcessChanged"]


def mutated(envelope: Envelope, path: str, value: object) -> bytes:
    """Return an envelope with another value at `path`; `...` takes it away."""
    content: dict[str, Any] = json.loads(CODEC.encode(envelope))
    *steps, last = path.split(".")
    at: Any = content
    for step in steps:
        at = at[int(step)] if isinstance(at, list) else at[step]
    key = int(last) if isinstance(at, list) else last
    if value is ...:
        del at[key]
    else:
        at[key] = value
    return json.dumps(content).encode()


LEAVING = {"address": "b", "boot": "tap", "seq": 1, "mode": "reload"}
REMOVED = {"address": "b", "boot": "tap", "seq": 1, "group": "g"}
ADDED = REMOVED | {"processes": []}
NAMELESS = {"group": "g", "name": "", "state": 0}
EXIT_PATH = "body.record.ProcessChanged.exit"


@pytest.mark.parametrize(
    ("envelope", "path", "value"),
    [
        (TICK, "body.boot", ""),
        (TICK, "body.seq", -1),
        (TICK, "body.sent_ms", -1),
        (TICK, "body.sent_ms", 2**63),
        (TICK, "body.heartbeat.number", -1),
        (TICK, "body.heartbeat.grace_s", -1),
        (TICK, "body.heartbeat.reachable", [""]),
        (TICK, "body.heartbeat.running", ["a", ""]),
        (TICK, "body.heartbeat.vote.epoch", -1),
        (TICK, "body.heartbeat.vote.address", ""),
        (TICK, "body.heartbeat.vote.boot", ""),
        (TICK, "body.heartbeat.fences.0.address", ""),
        (TICK, "body.heartbeat.fences.0.generation", -1),
        (RECORD, "body.boot", ""),
        (RECORD, "body.seq", 0),
        (RECORD, "body.record", {}),
        (RECORD, "body.record.Found", {"address": "a"}),
        (RECORD, "body.record.ProcessChanged.address", ""),
        (RECORD, "body.record.ProcessChanged.boot", ""),
        (RECORD, "body.record.ProcessChanged.seq", -1),
        (RECORD, "body.record.ProcessChanged.wall_ns", -1),
        (RECORD, "body.record.ProcessChanged.pid", -1),
        (RECORD, "body.record.ProcessChanged.group", ""),
        (RECORD, "body.record.ProcessChanged.name", ""),
        (RECORD, f"{EXIT_PATH}.code", -1),
        (RECORD, f"{EXIT_PATH}.signal", -1),
        (RECORD, f"{EXIT_PATH}.run_time_ms", -1),
        (RECORD, "body.record", {"SupervisordLeaving": LEAVING | {"boot": ""}}),
        (RECORD, "body.record", {"SupervisordLeaving": LEAVING | {"seq": -1}}),
        (RECORD, "body.record", {"GroupRemoved": REMOVED | {"seq": -1}}),
        (RECORD, "body.record", {"GroupRemoved": REMOVED | {"group": ""}}),
        (RECORD, "body.record", {"GroupAdded": ADDED | {"seq": -1}}),
        (RECORD, "body.record", {"GroupAdded": ADDED | {"group": ""}}),
        (RECORD, "body.record", {"GroupAdded": ADDED | {"processes": [NAMELESS]}}),
        (RECORD, "body.record", {"GroupsReset": ADDED | {"seq": -1}}),
        (RECORD, "body.record", {"GroupsReset": ADDED | {"processes": [NAMELESS]}}),
        (ASK, "body.number", -1),
        (ASK, "body.address", ""),
        (ASK, "body.after", -1),
        (RECORDS, "body.boot", ""),
        (RECORDS, "body.after", -1),
        (RECORDS, "body.records.1.Found.address", ""),
        (LISTED, "body.boot", ""),
        (LISTED, "body.seq", -1),
        (LISTED, "body.peer_list.tap_seq", -1),
        (LISTED, "body.peer_list.processes.0.pid", -1),
        (LISTED, "body.peer_list.processes.0.event_ns", -1),
        (LISTED, "body.peer_list.processes.0.name", ""),
        (LISTED, "body.peer_list.processes.0.exit.code", -1),
        (LISTED, "body.peer_list.lost.0.address", ""),
        (LISTED, "body.peer_list.recent.0.name", ""),
        (LISTED, "body.peer_list.lost.0.beat", -1),
        (LISTED, "body.peer_list.lost.0.processes.0.group", ""),
        (NOT_YET, "body.address", ""),
        (ORDER, "body.call.call_id", ""),
        (ORDER, "body.call.namespec", ""),
        (ORDER, "body.call.agent_boot", ""),
        (ORDER, "body.call.heartbeat", -1),
        (ORDER, "body.call.timeout_s", -1),
        (ORDER, "body.call.leader.epoch", -1),
        (APPLYING, "body.call.request.rules.applied_ns", -1),
        (OUTCOME, "body.answer.call_id", ""),
    ],
)
def test_rejects_an_envelope_with_an_invalid_value(
    envelope: Envelope, path: str, value: object
) -> None:
    with pytest.raises(PeerMessageError) as caught:
        CODEC.decode(mutated(envelope, path, value))
    exceeds_field_limit = re.search(r"^Expected .* ([<>]= \d|matching regex)", caught.value.detail)
    assert caught.value.reason == "invalid value" or exceeds_field_limit


@pytest.mark.parametrize(
    ("envelope", "path", "value"),
    [
        (TICK, "v", ...),
        (TICK, "since", ...),
        (TICK, "body", ...),
        (TICK, "body.kind", "tock"),
        (TICK, "body.seq", True),
        (TICK, "body.seq", 1.0),
        (TICK, "body.seq", "1"),
        (TICK, "body.boot", None),
        (TICK, "body.heartbeat.state", 7),
        (TICK, "body.heartbeat.state", True),
        (TICK, "body.heartbeat.leads", 1),
        (TICK, "body.heartbeat.reachable", "a"),
        (TICK, "body.heartbeat.leaving", "home"),
        (RECORD, "body.record.ProcessChanged.state", 11),
        (RECORD, "body.record.ProcessChanged.address", ...),
        (LISTED, "body.peer_list.processes", {}),
        (ORDER, "body.call.action", "paint"),
        (ORDER, "body.call.timeout_s", True),
    ],
)
def test_rejects_an_envelope_with_a_missing_field_or_wrong_type(
    envelope: Envelope, path: str, value: object
) -> None:
    assert reason(mutated(envelope, path, value)) == "invalid message format"


def reason(data: bytes) -> str:
    with pytest.raises(PeerMessageError) as caught:
        CODEC.decode(data)
    return caught.value.reason


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\xff",
        b"{",
        b"null",
        b"[]",
        b"[" * 100_000,
        b'{"x":' + b"[" * 100_000,
        b'{"body":{"kind":"not yet","number":1,"address":"\xff"}}',
    ],
)
def test_rejects_data_that_is_not_a_json_envelope(data: bytes) -> None:
    assert reason(data) == "invalid message format"


def test_rejects_an_oversized_message() -> None:
    assert reason(b" " * (RESPONSE_BYTES_MAX + 1)) == "message too long"


# --- versions --------------------------------------------------------------------------------

ALL = [TICK, RECORD, ASK, RECORDS, LISTED, NOT_YET, ORDER, APPLYING, OUTCOME]


@pytest.mark.parametrize("version", [VERSION - 1, VERSION + 1])
@pytest.mark.parametrize("envelope", ALL, ids=lambda envelope: type(envelope).__name__)
def test_rejects_an_envelope_of_another_version(version: int, envelope: Envelope) -> None:
    with pytest.raises(BusVersionError) as caught:
        CODEC.decode(Codec(version).encode(envelope))
    assert caught.value.version == version


def test_reads_a_newer_version_that_declares_itself_compatible() -> None:
    content = json.loads(CODEC.encode(TICK)) | {"v": VERSION + 1}
    content["new"] = content["body"]["new"] = content["body"]["heartbeat"]["new"] = {"x": [1]}
    assert CODEC.decode(msgspec.json.encode(content)) == TICK


def test_an_omitted_field_has_its_default() -> None:
    data = mutated(TICK, "body.heartbeat.grace_s", ...)
    assert CODEC.decode(data) == msgspec.structs.replace(
        TICK, heartbeat=replace(TICK.heartbeat, grace_s=0)
    )


@pytest.mark.parametrize("head", [b'"v":2,"since":1', b'"v":99,"since":98'])
def test_an_unknown_message_of_another_version_is_a_version_error(head: bytes) -> None:
    assert reason(b'{%s,"body":{"kind":"hologram"}}' % head) == "incompatible protocol version"


@pytest.mark.parametrize("head", [(1, 0), (1, -1), (0, 1), (1, 2), (2**63, 1)])
def test_rejects_an_invalid_range_of_versions(head: tuple[int, int]) -> None:
    content = json.loads(CODEC.encode(TICK)) | {"v": head[0], "since": head[1]}
    assert reason(msgspec.json.encode(content)) == "invalid value"


def test_snapshot_omits_the_default_values_of_its_processes() -> None:
    snapshot = PeerSnapshot("tap", 1, (ProcessInfo("g", "n", ProcessState.RUNNING),))
    body = json.loads(CODEC.encode(SnapshotReply(1, "a", "boot", 2, snapshot)))["body"]
    assert body["peer_list"]["processes"] == [{"group": "g", "name": "n", "state": 20}]
