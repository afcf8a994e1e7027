"""Every `supvisors` command that a message, a help text or the web UI quotes exists."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.command_table import ALIASES, COMMANDS, load_command
from tests.support.tree import ROOT

QUOTED = re.compile(r"(?:['`]|<code>|\n  +(?=.*  ))supvisors\s+([a-z].*?)(?:['`<|]|  |$)", re.M)


def texts(file: Path) -> Iterator[str]:
    """Yield the strings of a Python file, with X for each interpolated value, or another file."""
    if file.suffix != ".py":
        yield file.read_text()
        return
    for node in ast.walk(ast.parse(file.read_text())):
        parts = node.values if isinstance(node, ast.JoinedStr) else [node]
        yield "".join(str(each.value) if isinstance(each, ast.Constant) else " X" for each in parts)


def exists(line: str) -> bool:
    """Return whether the command, the subcommands and the long options of a line exist."""
    name, *words = line.split()
    if name not in COMMANDS.keys() | ALIASES:
        return False
    command: Any = load_command(ALIASES.get(name, name))
    while hasattr(command, "commands") and words and re.match("[a-z]", words[0]):
        if (command := command.commands.get(words.pop(0))) is None:
            return False
    options = {option for each in command.params for option in each.opts + each.secondary_opts}
    return set(re.findall(r"--[a-z-]+", line)) <= {"--help", *options}


@pytest.mark.parametrize("line", ["plans", "cluster reread", "status --plan"])
def test_an_unknown_command_subcommand_or_option_is_detected(line: str) -> None:
    (quoted,) = QUOTED.findall(f"Hint: run 'supvisors {line}' again")
    assert not exists(quoted)


@pytest.mark.slow
def test_every_quoted_command_exists() -> None:
    quoted = {
        (str(file.relative_to(ROOT)), line)
        for pattern in ("src/**/*.py", "ui/src/**/*.ts*")
        for file in ROOT.glob(pattern)
        for text in texts(file)
        for line in QUOTED.findall(text)
    }
    assert len(quoted) > 100
    assert sorted((file, line) for file, line in quoted if not exists(line)) == []
