"""The message reference lists exactly the keys, states and causes that the agent publishes."""

from __future__ import annotations

import json
import re
from dataclasses import fields

import pytest

from supvisors.domain import model
from supvisors.wire import HEADERS
from tests.support.tree import ROOT

PAGE = (ROOT / "docs/messages.md").read_text()
STATES = {
    "supvisors": model.SupvisorsState,
    "address": model.AddressState,
    "application": model.ApplicationState,
    "process": model.ProcessState,
    "event": model.ProcessState,
    "health": model.HealthState,
    "alarm": model.AlarmState,
}


def names(cell: str) -> list[str]:
    return re.findall(r"`(\w+)`", cell)


def table(heading: str) -> dict[str, str]:
    """Return the last cell of each row of a table, by each name in the first cell."""
    rows = PAGE.partition(heading)[2].partition("\n\n")[0].splitlines()[2:]
    cells = [row.strip("| ").split(" | ") for row in rows]
    return {name: row[-1] for row in cells for name in names(row[0])}


@pytest.mark.parametrize("header", HEADERS)
def test_reference_has_the_keys_and_states_of_each_header(header: str) -> None:
    schema = json.loads((ROOT / f"wire/schema/{header}.json").read_text())
    assert names(table("| Header | Published when")[header]) == schema["required"]
    states = ", ".join(f"{state.name} {state.value}" for state in STATES[header])
    assert table("| Header | States")[header] == states


def test_reference_has_every_fact_and_cause() -> None:
    assert table("| Key |").keys() == {field.name for field in fields(model.ProcessFacts)}
    assert list(table("| Cause |")) == [code.value for code in model.CauseCode if code]
