"""The confirmation prompt, and the options `--yes` and `--dry-run`."""

from __future__ import annotations

import sys

import click

from supvisors.client.errors import CommandError

yes_option = click.option("--yes", "-y", is_flag=True, help="Do not ask for confirmation.")
dry_run_option = click.option("--dry-run", is_flag=True, help="Only show what would change.")


def ask_user(description: str) -> None:
    """Print a description of an operation, and ask the user to confirm it.

    Raises:
        CommandError: the user declined.
        click.BadParameter: standard input is not a terminal.
    """
    if not sys.stdin.isatty():
        raise click.BadParameter("cannot ask for confirmation without a terminal. Hint: pass --yes")
    if not click.confirm(f"{description} Continue?"):
        raise CommandError("cancelled; nothing was changed")
