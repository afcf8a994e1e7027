"""Dialect 2: test vectors, schemas and arbitrary input."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator
from referencing import Registry, Resource

from supvisors import wire
from supvisors.domain.model import Body, ProcessEvent, ProcessFacts, ProcessState, ProcessStatus
from supvisors.wire import Reason, WireError, body_as_dict, dialect2, header_of
from supvisors.wire.dialect2 import (
    HeartbeatMessage,
    Live,
    Message,
    Meta,
    Page,
    PageMeta,
    Position,
    Positions,
    RemovedMessage,
    SnapshotMessage,
    encode_heartbeat,
    encode_live,
    encode_page,
    encode_record,
    encode_removed,
    encode_snapshot,
    encode_statuses,
    process_item,
)
from supvisors.wire.dialect2_decode import decode
from supvisors.wire.requests import (
    ALWAYS_SEQUENCED,
    HEARTBEAT_TOPIC,
    MARK,
    REMOVED,
    SEQUENCED,
    TOPICS,
)
from tests.support.wire.strategies import bodies
from tests.support.wire.vectors import SCHEMAS, WIRE, load

FILES: Final = sorted((WIRE / "vectors" / "dialect2").glob("*.json"))
STATUS_HEADERS: Final = tuple(header for header in wire.HEADERS if header != "event")


@dataclass(frozen=True)
class Case:
    """One test vector. `schemas` names the schemas of its second and third frames."""

    id: str
    schemas: tuple[str | None, str | None]
    frames: tuple[bytes, ...]
    decoded: dict[str, Any] | None
    reason: str | None
    flags: frozenset[str]

    def __str__(self) -> str:
        return self.id


CASES: Final = [
    Case(
        case["id"],
        tuple(content["schemas"]),
        tuple(frame["text"].encode() for frame in case["frames"]),
        case.get("decoded"),
        case.get("reason"),
        frozenset(case["flags"]),
    )
    for content in map(load, FILES)
    for case in content["cases"]
]
VALID: Final = [case for case in CASES if case.decoded is not None]
INVALID: Final = [case for case in CASES if case.decoded is None]


def plain(value: Any) -> Any:
    """A value with every key, as plain JSON."""
    if isinstance(value, msgspec.Struct):
        fields = msgspec.structs.asdict(value).items()
        return {k: plain(v) for k, v in fields if v is not msgspec.UNSET or k == "sources"}
    return {} if value is msgspec.UNSET else json.loads(msgspec.json.encode(value))


def as_decoded(message: Message) -> dict[str, Any]:
    """A message as the vectors write it."""
    match message:
        case Live(header, meta, body):
            fields = {"header": header, "meta": plain(meta), "body": body_as_dict(body)}
            return {"kind": "live", **fields}
        case RemovedMessage(meta, gone):
            return {"kind": "removed", "meta": plain(meta), "removed": plain(gone)}
        case HeartbeatMessage(positions):
            return {"kind": "beat", "stand": plain(positions)}
        case SnapshotMessage(topic, positions, statuses):
            lists: dict[str, list[Any]] = {header: [] for header in STATUS_HEADERS}
            for body, facts in statuses:
                fields = body_as_dict(body)
                header = header_of(body)
                lists[header].append(
                    {"body": fields, "facts": plain(facts)} if header == "process" else fields
                )
            return {
                "kind": "snapshot",
                "topic": topic.decode(),
                "stand": plain(positions),
                "statuses": lists,
            }
        case Page(topic, page, records):
            told_records = [
                {**plain_record(record), "body": body_as_dict(record.body)} for record in records
            ]
            fields = {"topic": topic.decode(), "meta": plain(page), "records": told_records}
            return {"kind": "page", **fields}


def plain_record(record: dialect2.RecordMessage) -> dict[str, Any]:
    return {key: plain(getattr(record, key)) for key in ("seq", "t", "id", "facts")}


def encoded(message: Message) -> list[bytes]:
    """Encode the message again with the encoders that publishers use."""
    match message:
        case Live(header, meta, body):
            return encode_live(header, meta, wire.encode(body)[1])
        case RemovedMessage(meta, gone):
            return encode_removed(meta, gone)
        case HeartbeatMessage(positions):
            return encode_heartbeat(positions)
        case SnapshotMessage(topic, positions, statuses):
            asked = topic.decode().rpartition("|")[2].split(",")
            items: dict[str, list[bytes]] = {h: [] for h in STATUS_HEADERS if h in asked}
            for body, facts in statuses:
                data = wire.encode(body)[1]
                header = header_of(body)
                items[header].append(process_item(data, facts) if header == "process" else data)
            return encode_snapshot(topic, positions, encode_statuses(items))
        case Page(topic, page, records):
            return encode_page(
                topic,
                page,
                [encode_record(r.seq, r.t, r.id, r.facts, wire.encode(r.body)[1]) for r in records],
            )


@pytest.mark.parametrize("case", VALID, ids=str)
def test_a_valid_vector_decodes_to_its_expected_value(case: Case) -> None:
    assert as_decoded(decode(case.frames)) == case.decoded


@pytest.mark.parametrize("case", VALID, ids=str)
def test_a_canonical_vector_is_reencoded_byte_for_byte(case: Case) -> None:
    same = tuple(encoded(decode(case.frames))) == case.frames
    assert same is ("not_canonical" not in case.flags)


@pytest.mark.parametrize("case", INVALID, ids=str)
def test_an_invalid_vector_is_rejected_with_its_reason(case: Case) -> None:
    with pytest.raises(WireError) as caught:
        decode(case.frames)
    assert caught.value.reason == case.reason
    assert caught.value.detail


def validator(definition: str) -> Any:
    resources = [
        (name, Resource.from_contents(load(SCHEMAS / name)))
        for name in [f"{header}.json" for header in wire.HEADERS]
    ]
    schema = load(SCHEMAS / "dialect2.json")
    Draft202012Validator.check_schema(schema)
    base = "urn:supvisors:event-interface:dialect2"
    del schema["$id"]
    registry: Any = Registry().with_resources([*resources, (base, Resource.from_contents(schema))])
    return Draft202012Validator({**schema, "$ref": f"#/$defs/{definition}"}, registry=registry)


def matches_schema(case: Case) -> bool:
    for definition, raw in zip(case.schemas, case.frames[1:], strict=False):
        if definition is None:
            continue
        try:
            value = json.loads(raw)
        except ValueError:
            return False
        if not validator(definition).is_valid(value):
            return False
    return True


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES, ids=str)
def test_the_schema_agrees_with_each_vector(case: Case) -> None:
    """A schema cannot detect errors in the message as a whole, so those vectors are skipped."""
    if case.reason in ("frame_count", "unknown_header"):
        return
    if case.reason is not None and "contradicts" in case.id:
        return
    if "beyond_schema" in case.flags:
        assert matches_schema(case)
    else:
        assert matches_schema(case) is (case.decoded is not None)


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_each_vector_file_matches_the_vector_schema(path: Any) -> None:
    schema = load(SCHEMAS / "vectors2.json")
    Draft202012Validator.check_schema(schema)
    Draft202012Validator(schema).validate(load(path))


def test_vector_ids_are_unique_and_cover_every_message_kind_and_dialect_2_error() -> None:
    assert len({case.id for case in CASES}) == len(CASES)
    kinds = {case.decoded["kind"] for case in VALID if case.decoded}
    assert kinds == {"live", "removed", "beat", "snapshot", "page"}
    assert {Reason.BAD_META, Reason.BAD_CONTENT} < {case.reason for case in INVALID}


def test_metadata_structs_have_the_keys_of_the_schema() -> None:
    definitions = load(SCHEMAS / "dialect2.json")["$defs"]
    for name, kind in [
        ("meta", Meta),
        ("event_meta", Meta),
        ("facts", ProcessFacts),
        ("position", Position),
        ("stand", Positions),
        ("page", PageMeta),
        ("removed", dialect2.Gone),
    ]:
        assert tuple(definitions[name]["properties"]) == tuple(kind.__annotations__)
    assert tuple(definitions["stand"]["properties"]["seqs"]["required"]) == ALWAYS_SEQUENCED


TOPICS_AND_NOISE: Final = st.one_of(
    st.sampled_from(
        [*TOPICS.values(), REMOVED, HEARTBEAT_TOPIC, b"\x01snap|a|0|process", b"\x01replay|a|0|j|1"]
    ),
    st.binary(max_size=30).map(lambda tail: MARK + tail),
    st.binary(max_size=30),
)
PIECES: Final = st.one_of(
    st.binary(max_size=40),
    st.sampled_from([frame for case in CASES for frame in case.frames[1:]]),
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.text(max_size=5),
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner),
        max_leaves=8,
    ).map(lambda value: json.dumps(value).encode()),
)


@pytest.mark.slow
@given(TOPICS_AND_NOISE, st.lists(PIECES, max_size=4))
def test_arbitrary_frames_give_a_message_or_a_wire_error(
    topic: bytes, rest: Sequence[bytes]
) -> None:
    try:
        message = decode([topic, *rest])
    except WireError:
        return
    assert decode(encoded(message)) == message


@pytest.mark.slow
@given(bodies())
def test_every_body_round_trips_in_a_live_message(body: Body) -> None:
    source = ("a", "b", 1) if isinstance(body, ProcessEvent) else None
    meta = Meta(2, "s", 1, 2, source, ProcessFacts(reason="why"))
    header, data = wire.encode(body)
    message = decode(encode_live(header.decode(), meta, data))
    assert message == Live(header.decode(), meta, wire.decode((header, data)))


def test_text_that_is_not_utf8_is_escaped() -> None:
    event = ProcessEvent("web", "nginx", ProcessState.FATAL, True, 1, 0, "alpha")
    meta = Meta(2, "s", 1, 2, ("a", "b", 1), ProcessFacts(spawn_error="no \udce9"))
    message = decode(encode_live("event", meta, wire.encode(event)[1]))
    assert isinstance(message, Live)
    assert message.meta.facts == ProcessFacts(spawn_error="no \\udce9")


@pytest.mark.parametrize(
    "facts",
    [
        ProcessFacts(exit_code=2**31),
        ProcessFacts(signal=-(2**31) - 1),
        ProcessFacts(run_time_ms=-1),
        ProcessFacts(restarts=2**53),
    ],
)
def test_out_of_range_process_details_are_rejected_in_live_snapshot_and_replay_messages(
    facts: ProcessFacts,
) -> None:
    source = ("a", "b", 1)
    status = ProcessStatus("g", "p", ProcessState.STOPPED)
    event = wire.encode(ProcessEvent("g", "p", ProcessState.STOPPED, True, 1, 0, "a"))[1]
    items = {"process": [process_item(wire.encode(status)[1], facts)]}
    positions = Positions(2, "s", 1, dict.fromkeys(SEQUENCED, 0))
    page = PageMeta(2, "s", 1, Position("j", 1), next=1)
    for frames in (
        encode_live("event", Meta(2, "s", 1, 1, source, facts), event),
        encode_snapshot(b"\x01snap|a|0|process", positions, encode_statuses(items)),
        encode_page(b"\x01replay|a|0|j|1", page, [encode_record(1, 1, source, facts, event)]),
    ):
        with pytest.raises(WireError, match="out of range"):
            decode(frames)
