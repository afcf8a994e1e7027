"""Asking the operator whether something is meant."""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from supvisors.cli.errors import CommandError

YesOption = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]
DryRunOption = Annotated[bool, typer.Option("--dry-run", help="Only show what would change.")]


def ask_user(what: str) -> None:
    """Ask whether that is wanted.

    Raises:
        CommandError: it is not.
        typer.BadParameter: there is nobody to ask.
    """
    if not sys.stdin.isatty():
        raise typer.BadParameter("cannot ask for confirmation without a terminal. Hint: pass --yes")
    if not typer.confirm(f"{what} Continue?"):
        raise CommandError("cancelled; nothing was changed")
