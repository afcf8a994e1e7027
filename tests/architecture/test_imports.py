"""Imports follow the table in `imports.py`, the core is pure, and every module is used."""

from __future__ import annotations

import ast
import graphlib
from importlib import import_module

import pytest

from supvisors.agent import handlers
from supvisors.cli.command_table import COMMANDS
from tests.architecture.imports import (
    ALLOWED,
    dead_modules,
    forbidden_imports,
    imports,
    row_of,
)
from tests.architecture.rules import UNKNOWN_TO_CORE, impurities
from tests.support.tree import packages, sources

#: Modules that are loaded from outside the package, and what loads them.
ENTRIES = {
    "supvisors": "every import of the package",
    "supvisors.agent.__main__": "the plugin, as the program of the agent",
    "supvisors.cli": "the console command",
    "supvisors.cli.__main__": "python -m supvisors.cli",
    "supvisors.floating_ip": "the console command supvisors-ip",
    "supvisors.web.__main__": "the plugin, as the program of the HTTP server",
    "supvisors.web.hooks.post": "the HTTP server, for each webhook request",
    "supvisors.client.subscriber": "the clients of the event interface",
    "supvisors.plugin": "supervisord, by its option supervisor.rpcinterface_factory",
    "supvisors.supervisorctl": "supervisorctl, by its option supervisor.ctl_factory",
    "supvisors.supvisorsctl": "supervisorctl, by that option in a classic configuration",
    "supvisors.utils": "the clients of the event interface",
    **{each.__module__: "the agent, by a command's name" for each in handlers.COMMANDS.values()},
}


def test_imports_follow_the_table() -> None:
    modules = sources()
    assert [
        fault
        for module, source in modules.items()
        for fault in forbidden_imports(module, source, modules)
    ] == []


def test_only_commands_import_lazily_and_only_modules_that_they_name_in_an_import() -> None:
    """A daemon outlives an upgrade, after which it would load a module of the other version."""
    declaring = {name: text for name, text in sources().items() if "__lazy_modules__" in text}
    assert declaring
    for name, text in declaring.items():
        assert name.startswith("supvisors.cli."), name
        nodes = ast.parse(text).body
        imported = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
        imported |= {node.names[0].name for node in nodes if isinstance(node, ast.Import)}
        assert set(import_module(name).__lazy_modules__) <= imported, name


def test_no_modules_import_each_other() -> None:
    modules = sources()
    graph = {
        module: {imported for _, imported in imports(source, modules)}
        for module, source in modules.items()
    }
    graphlib.TopologicalSorter(graph).prepare()  # its CycleError names the modules


def test_the_table_names_only_existing_modules() -> None:
    modules = sources()
    assert [name for name in ALLOWED if f"supvisors.{name}" not in modules] == []


def test_import_table_has_a_row_for_every_package() -> None:
    rows = {name for name in ALLOWED if not name.startswith(("core.", "api."))}
    inner_rows = {"agent.dump", "agent.handlers", "cli.recording", "domain.schedule"}
    assert rows == {*packages(), *inner_rows, "plugin.environment.reading"}


def test_rows_only_refer_to_earlier_rows() -> None:
    order = list(ALLOWED)
    upward = {
        (name, row_of(imported))
        for name, allowed in ALLOWED.items()
        for imported in allowed.internal
        if order.index(row_of(imported)) > order.index(name)
    }
    assert upward == set()


@pytest.mark.parametrize(
    ("module", "line"),
    [
        ("supvisors.utils", "import os"),
        ("supvisors.domain.model", "from supvisors.core import Core"),
        ("supvisors.core.state.process_table", "import time"),
        ("supvisors.core.state.process_table", "from time import monotonic"),
        ("supvisors.core.state.process_table", "import asyncio"),
        ("supvisors.core.state.process_table", "import logging"),
        ("supvisors.core.state.process_table", "import os"),
        ("supvisors.core.state.process_table", "import random"),
        ("supvisors.core.state.process_table", "import socket"),
        ("supvisors.core.state.process_table", "import threading"),
        ("supvisors.core.state.process_table", "import zmq"),
        ("supvisors.core.state.process_table", "from supvisors import wire"),
        (
            "supvisors.core.state.process_table",
            "def late():\n    from supvisors.wire import encode",
        ),
        ("supvisors.wire.dialect1", "import socket"),
        ("supvisors.wire", "from supvisors.core.protocol.inputs import Started"),
        ("supvisors.config.settings", "import sys"),
        ("supvisors.config", "import msgspec"),
        ("supvisors.plugin.tap.tap", "import msgspec"),
        ("supvisors.plugin.tap.tap", "import zmq"),
        ("supvisors.plugin.tap.tap", "from supvisors.domain.model import ProcessState"),
        ("supvisors.bus.codec", "from supvisors.core.core import Core"),
        ("supvisors.agent.supervisord.tap_link", "from supvisors.plugin import records"),
        ("supvisors.core.state.process_table", "from supvisors.core import cluster"),
        ("supvisors.publisher", "from supvisors.core import Core"),
        ("supvisors.client.subscriber", "from supvisors.agent.supervisord.tap_link import Link"),
        ("supvisors.client.subscriber", "import supvisors.agent"),
        ("supvisors.cli.commands.check", "from supvisors.core import Core"),
        ("supvisors.cli.commands.check", "from supvisors.plugin import tap"),
        ("supvisors.cli.commands.check", "import supvisors.agent as a"),
        ("supvisors.cli.commands.check", "from ..agent import main"),
        ("supvisors.cli.commands.check", "import requests"),
        ("supvisors", "import os"),
        ("supvisors.attic", "import os"),
    ],
)
def test_a_forbidden_import_is_reported(module: str, line: str) -> None:
    assert len(forbidden_imports(module, line, [*sources(), "supvisors.plugin.tap.tap"])) == 1


@pytest.mark.parametrize(
    ("module", "line"),
    [
        ("supvisors.core.state.process_table", "from supvisors.core.state import process"),
        ("supvisors.plugin.tap.tap", "from supervisor import events"),
        ("supvisors.cli.commands.check", "from supvisors.plugin.config.config_hook import collect"),
        ("supvisors.cli.commands.check", "from supvisors.plugin.config import config_hook"),
        ("supvisors.cli.commands.check", "from supvisors import __version__"),
    ],
)
def test_an_allowed_import_is_not_reported(module: str, line: str) -> None:
    assert forbidden_imports(module, line, sources()) == []


def test_the_core_is_pure() -> None:
    assert [
        fault
        for module, source in sources().items()
        if module.startswith("supvisors.core")
        for fault in impurities(module, source)
    ] == []


@pytest.mark.parametrize("name", sorted(UNKNOWN_TO_CORE))
def test_a_forbidden_builtin_in_the_core_is_reported(name: str) -> None:
    assert impurities(
        "supvisors.core.cluster.system_state", f"def f(x):\n    return {name}(x)"
    ) == [f"supvisors.core.cluster.system_state:2: {name}"]


def test_hash_is_allowed_only_inside_a_hash_method() -> None:
    source = "class A:\n    def {}(self):\n        return {}(self.bits)"
    assert impurities("a", source.format("__hash__", "hash")) == []
    assert impurities("a", source.format("__hash__", "id")) == ["a:3: id"]
    assert impurities("a", source.format("key", "hash")) == ["a:3: hash"]


def test_every_module_is_imported_or_an_entry_point() -> None:
    commands = [f"supvisors.cli.{row.module}" for row in COMMANDS.values()]
    assert dead_modules(sources(), [*ENTRIES, *commands]) == []


def test_every_listed_entry_point_exists() -> None:
    assert set(sources()) >= set(ENTRIES)


def test_an_unused_module_is_reported() -> None:
    tree = {"a": "from a import b", "a.b": "import a.c.d", "a.c": "", "a.c.d": "", "a.e": ""}
    assert dead_modules(tree, {"a"}) == ["a.e"]
