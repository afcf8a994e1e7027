"""Asking the operator whether something is meant.

Must not touch: what is asked.
Tests: tests/cli/test_hosts.py.
"""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from supvisors.cli.errors import CommandError

YesOption = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask.")]


def ask_user(what: str) -> None:
    """Ask whether that is wanted.

    Raises:
        CommandError: it is not.
        typer.BadParameter: there is nobody to ask.
    """
    if not sys.stdin.isatty():
        raise typer.BadParameter("nobody can be asked here whether that is meant: say --yes")
    if not typer.confirm(f"{what} Go on?"):
        raise CommandError("nothing was done")
