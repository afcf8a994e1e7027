"""The confirmation prompt, and the options `--yes` and `--dry-run`."""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from supvisors.client.errors import CommandError

YesOption = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]
DryRunOption = Annotated[bool, typer.Option("--dry-run", help="Only show what would change.")]


def ask_user(description: str) -> None:
    """Print a description of an operation, and ask the user to confirm it.

    Raises:
        CommandError: the user declined.
        typer.BadParameter: standard input is not a terminal.
    """
    if not sys.stdin.isatty():
        raise typer.BadParameter("cannot ask for confirmation without a terminal. Hint: pass --yes")
    if not typer.confirm(f"{description} Continue?"):
        raise CommandError("cancelled; nothing was changed")
