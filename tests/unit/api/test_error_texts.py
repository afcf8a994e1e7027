"""Errors of the API name parameters, because its callers have no command-line options."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

import supvisors
from supvisors.client.commands import CommandFailed, Commands

SOURCES = Path(supvisors.__file__).parent
#: A hint may quote a whole command, which anyone can run.
COMMAND = re.compile(r"\b(supvisors |(start|stop) \{|curl)[^']*")
#: These modules respond only to `supvisors cluster join`, or run a command themselves.
EXEMPT = {"invitations.py", "enrolment.py", "__main__.py", "maintenance.py"}


def texts(node: ast.AST) -> Iterator[str]:
    """Yield the strings in a syntax tree, without docstrings and with {} for formatted values."""
    match node:
        case ast.Expr(ast.Constant()):
            return
        case ast.Constant(str(text)):
            yield text
        case ast.JoinedStr(parts):
            yield "".join(str(p.value) if isinstance(p, ast.Constant) else "{}" for p in parts)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from texts(child)


@pytest.mark.slow
def test_servers_name_an_option_only_as_part_of_a_whole_command() -> None:
    found = [
        (path.name, text)
        for package in ("agent", "api", "core", "plugin", "web")
        for path in (SOURCES / package).rglob("*.py")
        if path.name not in EXEMPT
        for text in texts(ast.parse(path.read_text()))
        if re.search(r"--[a-z{]", COMMAND.sub("", text))
    ]
    assert found == []


def test_python_client_names_its_parameter_if_the_file_is_missing(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="'target'"):
        Commands(tmp_path / "missing.conf")
