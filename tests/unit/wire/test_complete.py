"""Every part of the protocol has a schema, test vectors and a row in the table."""

from __future__ import annotations

from enum import IntEnum
from typing import get_args

import msgspec
import pytest

from supvisors import utils, wire
from supvisors.domain import model
from supvisors.wire import Reason
from supvisors.wire.schema import TABLE, SchemaRow
from tests.support.wire.vectors import CASES, FILES, INVALID, SCHEMAS, VALID, Case, load

by_header = pytest.mark.parametrize("row", TABLE, ids=lambda row: row.header)


def cases_of(row: SchemaRow, cases: list[Case]) -> list[Case]:
    return [case for case in cases if case.schema == f"{row.header}.json"]


def states_of(row: SchemaRow) -> type[IntEnum]:
    kinds = [field.type for field in msgspec.structs.fields(row.form)]
    (states,) = [kind for kind in kinds if isinstance(kind, type) and issubclass(kind, IntEnum)]
    return states


def test_message_table_lists_every_body_type_and_every_header_once() -> None:
    assert {row.body for row in TABLE} == set(get_args(model.Body))
    constants = [value for name, value in vars(utils).items() if name.endswith("_HEADER")]
    assert sorted(wire.HEADERS) == sorted(constants)
    assert len({row.form for row in TABLE}) == len(TABLE)


def test_no_header_is_a_prefix_of_another_header() -> None:
    """ZeroMQ filters by prefix, so no header may begin with another; 0x01 is reserved."""
    names = [*wire.HEADERS, "removed", "beat", "snap", "replay"]
    for header in names:
        assert [other for other in names if other.startswith(header)] == [header]
        assert not header.startswith("\x01")


def test_schema_and_vector_files_correspond_to_the_headers() -> None:
    others = {"vectors", "vectors2", "dialect2", "transcript"}
    assert {path.stem for path in SCHEMAS.glob("*.json")} == {*wire.HEADERS, *others}
    assert {path.stem for path in FILES} == {*wire.HEADERS, "message"}
    for path in FILES:
        expected = f"../schema/{path.name}" if path.stem in wire.HEADERS else None
        assert load(path)["schema"] == expected


@by_header
def test_json_schema_and_message_struct_have_the_same_keys_in_the_same_order(
    row: SchemaRow,
) -> None:
    schema = load(SCHEMAS / f"{row.header}.json")
    assert tuple(schema["properties"]) == tuple(schema["required"]) == row.keys
    assert all(entry["description"] for entry in schema["properties"].values())


@by_header
def test_every_message_key_has_test_vectors_for_missing_null_and_valid_values(
    row: SchemaRow,
) -> None:
    refused = {case.id for case in cases_of(row, INVALID)}
    for key in row.keys:
        slug = key.replace("_", "-")
        assert f"{row.header}-missing-{slug}" in refused
        assert f"{row.header}-{slug}-null" in refused
    assert f"{row.header}-extra-key" in refused
    assert f"{row.header}-duplicate-key" in refused
    for case in cases_of(row, VALID):
        assert case.decoded is not None
        assert set(case.decoded) == set(row.keys)


@by_header
def test_every_state_code_has_a_test_vector(row: SchemaRow) -> None:
    key = "state" if "state" in row.keys else "statecode"
    seen = {case.decoded[key] for case in cases_of(row, VALID) if case.decoded}
    assert seen == {state.value for state in states_of(row)}


@by_header
def test_both_values_of_every_boolean_have_a_vector(row: SchemaRow) -> None:
    for field in msgspec.structs.fields(row.form):
        if field.type is bool:
            seen = {case.decoded[field.name] for case in cases_of(row, VALID) if case.decoded}
            assert seen == {False, True}, field.name


@by_header
def test_every_numeric_range_has_test_vectors_at_and_just_beyond_its_limits(row: SchemaRow) -> None:
    for key, entry in load(SCHEMAS / f"{row.header}.json")["properties"].items():
        if "maximum" not in entry:
            continue
        seen = {case.decoded[key] for case in cases_of(row, VALID) if case.decoded}
        assert {entry["minimum"], entry["maximum"]} <= seen, key
        raws = [case.frames[1] for case in cases_of(row, INVALID) if case.reason == "out_of_range"]
        for beyond in (entry["minimum"] - 1, entry["maximum"] + 1):
            assert any(f'"{key}":{beyond}'.encode() in raw for raw in raws), (key, beyond)


def test_every_decoding_error_reason_has_a_test_vector() -> None:
    assert {case.reason for case in INVALID} == set(Reason) - {Reason.BAD_META, Reason.BAD_CONTENT}
    schema = load(SCHEMAS / "vectors.json")
    assert schema["$defs"]["case"]["properties"]["reason"]["enum"] == list(Reason)


def test_every_vector_has_a_comment() -> None:
    assert all(case.comment.endswith((".", "?")) for case in CASES)
