"""The command line calls the agent only through `AgentClient`, so that mypy checks every call."""

from __future__ import annotations

import ast
from pathlib import Path

from supvisors import cli

UNTYPED = ("supervisord.call", "._call", "ServerProxy")


def is_untyped(node: ast.AST) -> bool:
    if isinstance(node, ast.ImportFrom):
        return any(f"{node.module}.{each.name}".endswith(UNTYPED) for each in node.names)
    return isinstance(node, ast.Attribute) and ast.unparse(node).endswith(UNTYPED)


def test_only_the_methods_of_supervisord_itself_are_called_by_name() -> None:
    found = [
        (file.name, getattr(statement, "name", "import"))
        for file in Path(cli.__file__).parent.rglob("*.py")
        for statement in ast.parse(file.read_text()).body
        if any(map(is_untyped, ast.walk(statement)))
    ]
    assert sorted(found) == [("server.py", "call_supervisor")]
