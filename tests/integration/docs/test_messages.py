"""The page "The event interface" has exactly the published headers, keys, states and causes."""

from __future__ import annotations

import json
import re
from dataclasses import fields

import pytest

from supvisors import utils
from supvisors.domain import model
from supvisors.wire import HEADERS
from tests.support.tree import ROOT

PAGE = (ROOT / "docs/event-interface.md").read_text()
STATES = {
    "supvisors": model.SupvisorsState,
    "address": model.AddressState,
    "application": model.ApplicationState,
    "process": model.ProcessState,
    "event": model.ProcessState,
    "health": model.HealthState,
    "alarm": model.AlarmState,
}
SECTIONS = {header: f"### {header.capitalize()} status" for header in HEADERS}
SECTIONS["event"] = "### Process event"


def names(cell: str) -> list[str]:
    return re.findall(r"`(\w+)`", cell)


def table(heading: str) -> dict[str, str]:
    """Return the last cell of each row of a table, by each name in the first cell."""
    rows = PAGE.partition(heading)[2].partition("|---|\n")[2].partition("\n\n")[0].splitlines()
    cells = [row.strip("| ").split(" | ") for row in rows]
    return {name: row[-1] for row in cells for name in names(row[0])}


@pytest.mark.parametrize("header", HEADERS)
def test_reference_has_the_keys_and_states_of_each_header(header: str) -> None:
    schema = json.loads((ROOT / f"wire/schema/{header}.json").read_text())
    assert list(table(SECTIONS[header])) == schema["required"]
    states = ", ".join(f"{state.name} {state.value}" for state in STATES[header])
    assert table(SECTIONS[header])["state" if header == "event" else "statecode"] == states


def test_reference_has_the_constant_of_each_header() -> None:
    listed = re.findall(r"^\| `(\w+)` \| `(\w+_HEADER)` \|", PAGE, re.M)
    assert [header for header, _ in listed] == list(HEADERS)
    assert all(getattr(utils, constant) == header for header, constant in listed)


def test_reference_has_every_fact_and_cause() -> None:
    assert table("### Facts").keys() == {field.name for field in fields(model.ProcessFacts)}
    assert list(table("| Cause |")) == [code.value for code in model.CauseCode if code]
