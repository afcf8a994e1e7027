"""The command table keeps the agent, all its interfaces and the documentation consistent."""

from __future__ import annotations

import inspect
from contextlib import suppress
from operator import methodcaller
from types import UnionType
from typing import Union, get_args, get_origin, get_type_hints
from unittest.mock import Mock

import pytest
from supervisor.xmlrpc import Faults, RPCError, SystemNamespaceRPCInterface

from supvisors.agent import handlers
from supvisors.api.control_socket import ClusterSummary
from supvisors.api.results import ControlBody, SummaryBody
from supvisors.api.table import ROUTED, SPECS
from supvisors.plugin.rpc.access import LOCAL, RpcAccess
from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.supervisorctl.commands import COMMANDS as OF_SUPERVISORCTL
from supvisors.web.routes.openapi import document
from supvisors.web.routes.table import OTHER_ROUTES
from tests.support.tree import ROOT
from tools import api_reference, command_methods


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
    for row, agent in zip(SPECS[name].parameters, of_agent, strict=True):
        assert agent.annotation == " | ".join(kind.__name__ for kind in row.kinds)
    for command in (row for row in OF_SUPERVISORCTL.values() if row.method == name):
        assert SPECS[name].required_count <= len(command.params.split()) <= len(of_agent)


@pytest.mark.parametrize("name", SPECS)
def test_handler_returns_the_result_type_of_its_row(name: str) -> None:
    declared = get_type_hints(handlers.COMMANDS[name])["return"]
    wrappers = (
        handlers.Immediate,
        handlers.Deferred,
        handlers.Computation,
        handlers.ForHttpServer,
        handlers.FromDisk,
        handlers.Survey,
    )
    for each in get_args(declared) if get_origin(declared) in (Union, UnionType) else [declared]:
        result = get_args(each)[0] if get_origin(each) in (*wrappers, handlers.Parallel) else each
        if each is handlers.Verified:
            result = ControlBody
        assert result == (SPECS[name].result or bool)


def test_summary_message_has_every_key_of_the_summary() -> None:
    assert set(ClusterSummary.__struct_fields__) == {"agent", *get_type_hints(SummaryBody)}


def test_read_only_xmlrpc_forwards_only_commands_of_the_role_watch() -> None:
    for name, spec in SPECS.items():
        calls = Mock()
        interface = SupvisorsRPCInterface(calls, RpcAccess(LOCAL, "read-only", is_unix=True))
        with suppress(RPCError):
            getattr(interface, name)(*("" for _ in spec.parameters))
        assert calls.forward.called == (spec.role == "watch"), name


def test_command_without_a_handler_is_an_import_error_that_names_the_fix() -> None:
    with pytest.raises(ImportError, match=r"one function get_uptime.* agent/handlers/"):
        handlers.find_handlers(["get_uptime"])


@pytest.mark.parametrize("params", [(), ("",), ("", "a:b", "", True, 1)])
def test_xmlrpc_call_with_a_wrong_parameter_count_shows_the_signature(
    params: tuple[object, ...],
) -> None:
    interface = SupvisorsRPCInterface(PendingCalls(str, lambda: None), RpcAccess())
    with pytest.raises(RPCError) as error:
        methodcaller("start_process", *params)(interface)
    assert error.value.code == Faults.INCORRECT_PARAMETERS
    assert "start_process(strategy, namespec, args='', wait=True)" in error.value.text


def test_supervisor_reads_the_signature_and_help_of_each_xmlrpc_method() -> None:
    interface = SupvisorsRPCInterface(PendingCalls(str, lambda: None), RpcAccess())
    system = SystemNamespaceRPCInterface([("supvisors", interface)])
    assert system.methodSignature("supvisors.get_history") == ["array", "int"]
    assert system.methodSignature("supvisors.why") == ["struct", "string"]
    assert system.methodSignature("supvisors.drain") == ["boolean", "string", "boolean"]
    for name, spec in SPECS.items():
        assert system.methodHelp(f"supvisors.{name}").startswith(spec.summary)
        assert len(system.methodSignature(f"supvisors.{name}")) == 1 + len(spec.parameters)


def test_generated_reference_tables_are_up_to_date() -> None:
    for page in api_reference.PAGES:
        assert page.read_text() == api_reference.source(page), "run 'make fmt'"


def test_generated_python_client_is_up_to_date() -> None:
    assert command_methods.TARGET.read_text() == command_methods.source(), "run 'make fmt'"


def test_the_documentation_lists_every_command() -> None:
    http, xmlrpc = ((ROOT / "docs" / name).read_text() for name in ("http-api.md", "xml-rpc.md"))
    for name, spec in ROUTED.items():
        assert f"| `{spec.method} {spec.path}` | {spec.role} | `{name}` |" in http
    assert [name for name in SPECS if f"`{name}(" not in xmlrpc] == []


def test_defaults_are_added_only_if_all_required_parameters_are_given() -> None:
    spec = SPECS["plan_stop"]
    assert spec.with_defaults(["web"]) == ["web", ""]
    assert spec.with_defaults([]) == []
    assert spec.with_defaults(["web", "a", "b"]) == ["web", "a", "b"]
