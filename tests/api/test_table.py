"""The command table keeps the agent, all its interfaces and the documentation consistent."""

from __future__ import annotations

import inspect
from contextlib import suppress
from unittest.mock import Mock

import pytest
from supervisor.xmlrpc import RPCError

from supvisors.agent import handlers
from supvisors.api.table import ROUTED, SPECS
from supvisors.plugin.rpc.access import LOCAL, RpcAccess
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.supervisorctl.commands import COMMANDS as OF_SUPERVISORCTL
from supvisors.web.routes.openapi import document
from supvisors.web.routes.table import OTHER_ROUTES
from tests.architecture.tree import ROOT
from tools import command_methods, rpc_help, rpc_interface


def test_all_interfaces_have_the_same_commands() -> None:
    assert handlers.COMMANDS.keys() == SPECS.keys()
    assert {name for name in vars(SupvisorsRPCInterface) if name[0] != "_"} == SPECS.keys()
    assert {
        n for row in OF_SUPERVISORCTL.values() for n in (row.method, row.method_for_name) if n
    } <= SPECS.keys()
    operations = {op["operationId"] for ops in document()["paths"].values() for op in ops.values()}
    assert operations - {row.name for row in OTHER_ROUTES} == SPECS.keys() - {"open_session"}


@pytest.mark.parametrize("name", SPECS)
def test_all_interfaces_have_the_same_parameters(name: str) -> None:
    _, *of_agent = inspect.signature(handlers.COMMANDS[name]).parameters.values()
    _, *of_xmlrpc = inspect.signature(getattr(SupvisorsRPCInterface, name)).parameters.values()
    for row, agent, xmlrpc in zip(SPECS[name].parameters, of_agent, of_xmlrpc, strict=True):
        assert row.kind.__name__ in agent.annotation
        assert row.name in xmlrpc.name
        assert xmlrpc.default in (row.default, inspect.Parameter.empty)
    for command in (row for row in OF_SUPERVISORCTL.values() if row.method == name):
        assert len(command.params.split()) == len(of_agent)


def test_read_only_xmlrpc_forwards_only_commands_of_the_role_watch() -> None:
    for name, spec in SPECS.items():
        calls = Mock()
        interface = SupvisorsRPCInterface(calls, RpcAccess(LOCAL, "read-only", is_unix=True))
        with suppress(RPCError):
            getattr(interface, name)(*("" for _ in spec.parameters))
        assert calls.forward.called == (spec.role == "watch"), name


def test_generated_xmlrpc_interface_is_up_to_date() -> None:
    assert rpc_interface.TARGET.read_text() == rpc_interface.source(), "run 'make fmt'"


def test_xmlrpc_generator_refers_only_to_existing_commands() -> None:
    names = {
        *rpc_help.SUMMARIES,
        *rpc_help.RESULTS,
        *(key.partition(".")[0] for key in rpc_help.PARAMETERS if "." in key),
        *rpc_interface.WITHOUT_DEFAULTS,
    }
    assert names <= SPECS.keys()


def test_generated_python_client_is_up_to_date() -> None:
    assert command_methods.TARGET.read_text() == command_methods.source(), "run 'make fmt'"


def test_the_documentation_lists_every_command() -> None:
    http, xmlrpc = ((ROOT / "docs" / name).read_text() for name in ("http-api.md", "xml-rpc.md"))
    for name, spec in ROUTED.items():
        assert f"| `{spec.method} {spec.path}` | {spec.role} | `{name}` |" in http
    assert [name for name in SPECS if f"`{name}(" not in xmlrpc] == []
