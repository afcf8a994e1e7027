"""The generated command reference, and the options that all commands share."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors import __version__
from supvisors.cli.application import app
from supvisors.cli.command_table import GROUPS
from tests.support.cli.stub import Stub, serving
from tools import command_index, command_reference


def call(*words: str) -> object:
    return app(list(words), prog_name="supvisors", standalone_mode=False)


def test_the_committed_reference_is_current() -> None:
    is_current = command_reference.TARGET.read_text() == command_reference.source()
    assert is_current, "docs/commands.md is out of date: run 'make fmt' to regenerate it"


@pytest.mark.slow
def test_the_committed_index_is_current() -> None:
    assert command_index.TARGET.read_text() == command_index.source(), "run 'make fmt'"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ('@top_level("Monitor", 1)\ndef new(): "Help."\n' * 2, "also declared"),
        ('@top_level("Other", 1)\ndef new(): "Help."', "unknown heading"),
        ('@top_level("Monitor", 1)\ndef new(): pass', "no help"),
    ],
)
def test_the_index_rejects_an_invalid_declaration(tmp_path: Path, text: str, error: str) -> None:
    (tmp_path / "new.py").write_text(text)
    with pytest.raises(SystemExit, match=error):
        command_index.source(tmp_path)


def test_the_reference_has_nested_commands_options_and_defaults() -> None:
    page = command_reference.source()
    assert "#### `supvisors keys client add`" in page
    rows = [line for line in page.splitlines() if line.startswith("| `--healthy-time SECONDS`")]
    assert ["default: 10" in row for row in rows] == [True, True]


def test_help_groups_the_commands_by_task(capsys: pytest.CaptureFixture[str]) -> None:
    call("--help-all")
    blocks = [block.splitlines() for block in capsys.readouterr().out.split("\n\n")]
    listed = {title: [line.split()[0] for line in lines] for title, *lines in blocks}
    for title, rows in GROUPS.items():
        assert listed[f"{title}:"] == list(rows)


@pytest.mark.parametrize(
    ("words", "command"),
    [
        ("status", "status"),
        ("keys client add", "keys client add"),
        ("logs", "tail"),
    ],
)
def test_short_help_works_for_subcommands_and_aliases(
    words: str, command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    call(*words.split(), "-h")
    assert capsys.readouterr().out.startswith(f"Usage: supvisors {command} ")


def test_version_is_also_a_command(capsys: pytest.CaptureFixture[str]) -> None:
    call("-c", "unused.conf", "version")
    assert capsys.readouterr().out == f"supvisors {__version__}\n"


@pytest.mark.parametrize(
    "line",
    [
        "-c CONF cluster shutdown --yes",
        "cluster -c CONF shutdown --yes",
        "-c missing.conf cluster shutdown --yes -c CONF",
    ],
)
def test_the_configuration_may_precede_the_command(line: str, tmp_path: Path) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        call(*(conf if word == "CONF" else word for word in line.split()))
    assert stub.asked == [("shutdown",)]
