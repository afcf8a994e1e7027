"""The JSON schemas and the codec accept the same messages."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

import pytest
from hypothesis import given
from jsonschema import Draft202012Validator

from supvisors import wire
from supvisors.domain.model import Body
from tests.support.wire.strategies import bent, bodies
from tests.support.wire.vectors import CASES, SCHEMAS, Case, load


@cache
def validator(schema: str) -> Any:
    content = load(SCHEMAS / schema)
    Draft202012Validator.check_schema(content)
    return Draft202012Validator(content)


def schema_accepts(schema: str, instance: object) -> bool:
    is_valid: bool = validator(schema).is_valid(instance)
    return is_valid


def codec_accepts(header: str, raw: bytes) -> bool:
    try:
        wire.decode((header.encode(), raw))
    except wire.WireError:
        return False
    return True


JUDGED = [case for case in CASES if "beyond_schema" not in case.flags]
BEYOND = [case for case in CASES if "beyond_schema" in case.flags]


@pytest.mark.parametrize("case", JUDGED, ids=str)
def test_the_schema_agrees_with_each_vector(case: Case) -> None:
    assert case.schema is not None
    assert schema_accepts(case.schema, json.loads(case.frames[1])) is case.valid


@pytest.mark.parametrize("case", BEYOND, ids=str)
def test_vectors_flagged_beyond_schema_are_not_caught_by_the_schema(case: Case) -> None:
    """Otherwise the flag hides a schema that is too loose."""
    if case.schema is None:
        assert case.reason in ("frame_count", "unknown_header", "not_utf8", "bad_json")
    else:
        assert schema_accepts(case.schema, json.loads(case.frames[1]))


@pytest.mark.slow
@given(bodies())
def test_every_encoded_body_matches_its_schema(body: Body) -> None:
    header, raw = wire.encode(body)
    assert schema_accepts(f"{header.decode()}.json", json.loads(raw))


@pytest.mark.slow
@given(bent())
def test_codec_and_json_schema_accept_the_same_messages(
    message: tuple[str, dict[str, Any]],
) -> None:
    header, fields = message
    raw = json.dumps(fields).encode()
    assert codec_accepts(header, raw) is schema_accepts(f"{header}.json", fields)
