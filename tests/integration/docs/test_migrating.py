"""Our side of the tables in the migration guide agrees with the code."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest
from supervisor.xmlrpc import Faults

from supvisors.agent.handlers import CommandRejectedError, perform
from supvisors.core.view import Intent
from supvisors.domain.model import AddressState, SupvisorsState, SupvisorsStatus
from tests.support.agent.contexts import VIEW, context_for
from tests.support.tree import ROOT

PAGE = (ROOT / "docs/classic-supvisors.md").read_text()


def rows(title: str) -> list[list[str]]:
    """Return the cells of the table whose first column has this title."""
    table = PAGE.partition(f"\n| {title} |")[2].partition("\n\n")[0]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines()[2:]]


def test_the_table_of_keys_has_exactly_the_keys_of_our_messages() -> None:
    listed: dict[str, set[str]] = {}
    for header, classic, ours in rows("Header"):
        keys = listed.setdefault(header.strip("`"), set())
        if not ours.startswith("None."):
            keys.update(re.findall(r"`(\w+)`", classic if ours == "The same." else ours))
    headers = ("supvisors", "address", "application", "process", "event")
    schemas = {name: (ROOT / f"wire/schema/{name}.json").read_text() for name in headers}
    assert listed == {name: set(json.loads(text)["properties"]) for name, text in schemas.items()}


def test_the_table_of_states_has_exactly_our_codes() -> None:
    for column, states in (2, AddressState), (4, SupvisorsState):
        listed = {int(row[0]): row[column] for row in rows("Code") if row[column]}
        assert listed == {state.value: state.name for state in states}


def test_the_table_of_faults_has_the_faults_that_commands_return() -> None:
    start = ("start_process", ["", "web:web_1", "", True])
    ending = SupvisorsStatus(SupvisorsState.SHUTTING_DOWN)
    disabled = (Intent("process", "web:web_1", "disabled", 1, "alpha"),)
    calls: dict[str, tuple[Any, ...]] = {
        "The cluster is not in operation": (context_for(VIEW, master=None), *start),
        "The cluster is restarting or shutting down": (context_for(VIEW, supvisors=ending), *start),
        "The application is not in the rules": (
            context_for(VIEW),
            "stop_application",
            ["web", True],
        ),
        "The process is disabled": (context_for(VIEW, intents=disabled), *start),
        "The strategy or log level is unknown": (context_for(VIEW), "conciliate", [6]),
    }
    for cause, _, ours in rows("Cause"):
        with pytest.raises(CommandRejectedError) as raised:
            perform(*calls.pop(cause))
        assert ours == f"{getattr(Faults, raised.value.fault)} {raised.value.fault}"
    assert not calls
