"""The table holds agent, XML-RPC, supervisorctl, REST, OpenAPI, command line and pages together."""

from __future__ import annotations

import inspect

import pytest

from supvisors.agent import handlers
from supvisors.api.table import ROUTED, SPECS
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.supervisorctl.commands import COMMANDS as OF_SUPERVISORCTL
from supvisors.web.routes.openapi import document
from supvisors.web.routes.table import OTHER_ROUTES
from tests.architecture.tree import ROOT
from tools import command_methods

#: `supvisors status` shows these, as parts of `get_status`.
PARTS_OF_OTHERS = {
    "get_all_process_info",
    "get_supvisors_state",
    "get_application_info",
    "get_warnings",
    "get_master_address",
}


def test_all_doors_have_the_same_commands() -> None:
    assert handlers.COMMANDS.keys() == SPECS.keys()
    assert {name for name in vars(SupvisorsRPCInterface) if name[0] != "_"} == SPECS.keys()
    assert {
        n for row in OF_SUPERVISORCTL.values() for n in (row.method, row.one) if n
    } == SPECS.keys()
    operations = {op["operationId"] for ops in document()["paths"].values() for op in ops.values()}
    assert operations - {row.name for row in OTHER_ROUTES} == SPECS.keys() - {"open_session"}
    words = "".join(path.read_text() for path in (ROOT / "src/supvisors/cli").rglob("*.py"))
    assert {name for name in SPECS if f'"{name}"' not in words} == PARTS_OF_OTHERS


@pytest.mark.parametrize("name", SPECS)
def test_all_doors_have_the_same_parameters(name: str) -> None:
    _, *of_agent = inspect.signature(handlers.COMMANDS[name]).parameters.values()
    _, *of_xmlrpc = inspect.signature(getattr(SupvisorsRPCInterface, name)).parameters.values()
    for row, agent, xmlrpc in zip(SPECS[name].parameters, of_agent, of_xmlrpc, strict=True):
        assert row.kind.__name__ in agent.annotation
        assert row.name in xmlrpc.name
        assert xmlrpc.default in (row.default, inspect.Parameter.empty)
    for command in (row for row in OF_SUPERVISORCTL.values() if row.method == name):
        assert len(command.params.split()) == len(of_agent)


def test_xmlrpc_guards_all_that_needs_more_than_watch() -> None:
    for name, spec in SPECS.items():
        is_open = "self._inform(" in inspect.getsource(getattr(SupvisorsRPCInterface, name))
        assert is_open == (spec.role == "watch"), name


def test_the_python_client_is_made_from_the_table() -> None:
    assert command_methods.TARGET.read_text() == command_methods.source(), "run 'make fmt'"


def test_the_pages_have_every_command() -> None:
    http, xmlrpc = ((ROOT / "docs" / name).read_text() for name in ("http-api.md", "xml-rpc.md"))
    for name, spec in ROUTED.items():
        assert f"| `{spec.method} {spec.path}` | {spec.role} | `{name}` |" in http
    assert [name for name in SPECS if f"`{name}(" not in xmlrpc] == []
