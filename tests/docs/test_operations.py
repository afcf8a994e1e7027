"""The page on operations: its commands exist, its runbook is whole, and its playbook works."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from typing import Any

import pytest
import typer
from supervisor.supervisorctl import DefaultControllerPlugin

from supvisors.cli.command_table import command_of
from supvisors.model import AddressState, SupvisorsState
from tests.docs.test_many_hosts import run
from tests.live.cluster import LONG
from tests.live.harness import serving

TEXT = (Path(__file__).parents[2] / "docs" / "operations.md").read_text()


def commands(program: str) -> list[list[str]]:
    """Return the words behind a program, wherever the page shows it."""
    found = re.findall(
        rf"(?:^|`|command: ){program} ([^`\n]+)", TEXT.replace("{{ etc }}", ""), re.M
    )
    return [line.split() for line in sorted(set(found))]


@pytest.mark.parametrize("words", commands("supvisors"), ids=" ".join)
def test_the_command_line_takes_it(words: list[str]) -> None:
    name, *rest = words
    app = command_of(name)
    if not isinstance(app, typer.Typer):
        function, app = app, typer.Typer()
        app.command()(function)
    command: Any = typer.main.get_command(app)
    while rest and rest[0] in getattr(command, "commands", ()):
        command = command.commands[rest.pop(0)]
    assert not hasattr(command, "commands"), f"there is no {rest}"
    command.make_context(name, rest)


def test_supervisorctl_has_its_words() -> None:
    for word, *_ in commands("supervisorctl"):
        assert hasattr(DefaultControllerPlugin, f"do_{word}")


def test_every_state_has_its_row() -> None:
    rows = re.findall(r"^\| ([A-Z_]+) \|", TEXT.partition("## Runbook")[2], re.M)
    assert rows == [state.name for state in (*SupvisorsState, *AddressState)]


@pytest.mark.slow
@pytest.mark.skipif(not LONG, reason="Ansible takes its time: make live-long")
def test_the_playbook_puts_programs_in_force(tmp_path: Path) -> None:
    (book,) = re.findall(r"^```yaml\n(.*?)^```$", TEXT, re.M | re.S)
    (tmp_path / "site.yml").write_text(book)
    (tmp_path / "programs.conf").write_text("[program:radio]\ncommand = sleep 1000\n")
    local = f"ansible_connection=local ansible_python_interpreter={sys.executable}"
    (tmp_path / "hosts").write_text(f"[supvisors]\nalpha {local}\n")
    with serving(tmp_path, "[include]\nfiles = conf.d/*.conf\n") as site:
        words = ("-i", "hosts", "site.yml", "--tags", "programs", "-e", f"etc={tmp_path}")
        status, said = run(tmp_path, "ansible-playbook", *words)
        assert status == 0, said
        assert "changed=2" in said
        assert site.info("radio")["statename"] == "RUNNING"
