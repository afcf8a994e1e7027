"""wire/README.md agrees with the code."""

from __future__ import annotations

import re
from typing import Final

import msgspec
import pytest

from supvisors.domain import model
from supvisors.domain.model import ProcessFacts
from supvisors.wire import HEADERS, Reason
from supvisors.wire.dialect2 import Meta, PageMeta, Positions
from supvisors.wire.schema import TABLE, SchemaRow
from tests.support.wire.vectors import SCHEMAS, WIRE, load

PAGE: Final = (WIRE / "README.md").read_text(encoding="utf-8")
SECTIONS: Final = dict(re.findall(r"^#+ ([^\n]+)\n(.*?)(?=^#|\Z)", PAGE, re.M | re.S))
TYPES: Final = {
    "integer": "integer",
    "string": "string",
    "boolean": "boolean",
    "array": "list of strings",
}


def table(section: str) -> list[list[str]]:
    """Cells of the rows of the first table of a section, without head and back-ticks."""
    rows = [line for line in SECTIONS[section].splitlines() if line.startswith("|")]
    return [[cell.strip(" `") for cell in row.strip("|").split("|")] for row in rows[2:]]


def number(text: str) -> int:
    base, _, rest = text.partition("^")
    return int(base) ** int(rest.removesuffix("-1")) - 1 if rest else int(text)


@pytest.mark.parametrize("row", TABLE, ids=lambda row: row.header)
def test_documented_keys_types_and_ranges_match_the_schemas(row: SchemaRow) -> None:
    lines = table(f"`{row.header}`")
    assert tuple(line[0] for line in lines) == row.keys
    for key, documented, _ in lines:
        entry = load(SCHEMAS / f"{row.header}.json")["properties"][key]
        kind, _, interval = documented.partition(", ")
        assert kind == TYPES[entry["type"]]
        ends = [number(end) for end in interval.strip("[]").split(";")] if interval else []
        assert ends == ([entry["minimum"], entry["maximum"]] if "maximum" in entry else [])


@pytest.mark.parametrize(
    ("header", "states"),
    [
        ("supvisors", model.SupvisorsState),
        ("address", model.AddressState),
        ("application", model.ApplicationState),
        ("process", model.ProcessState),
        ("health", model.HealthState),
    ],
)
def test_documented_state_codes_match_the_enums(
    header: str, states: type[model.SupvisorsState]
) -> None:
    documented = re.findall(r"\b([A-Z_]{4,}) (\d+)\b", SECTIONS[f"`{header}`"])
    assert documented == [(state.name, str(state.value)) for state in states]


def test_documented_headers_match_the_code() -> None:
    assert tuple(line[0] for line in table("Messages")) == HEADERS


def test_documented_error_reasons_match_the_code() -> None:
    assert [line[0] for line in table("Reasons")] == list(Reason)


@pytest.mark.parametrize(
    ("section", "kind"),
    [("Metadata", Meta), ("Publisher position", Positions), ("Pages", PageMeta)],
)
def test_documented_dialect_2_keys_match_the_structs(
    section: str, kind: type[msgspec.Struct]
) -> None:
    keys = [key for line in table(section) for key in line[0].replace("`", "").split(", ")]
    assert tuple(keys) == kind.__struct_fields__


def test_all_process_facts_are_documented() -> None:
    documented = SECTIONS["Metadata"].partition("\n`facts` has these keys:")[2]
    assert all(f"`{key}`" in documented for key in ProcessFacts.__slots__)


def test_all_vector_flags_are_documented() -> None:
    flags = load(SCHEMAS / "vectors.json")["$defs"]["case"]["properties"]["flags"]["items"]["enum"]
    assert all(f"`{flag}`:" in SECTIONS["Vectors"] for flag in flags)
