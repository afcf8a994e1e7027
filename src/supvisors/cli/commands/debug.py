"""`supvisors debug`: collects information for bug reports."""

from __future__ import annotations

import typer

from supvisors.cli.conf.conf_option import ConfOption
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server

debug = typer.Typer(add_completion=False, rich_markup_mode=None, no_args_is_help=True)


@debug.callback()
def _group() -> None:
    """Collect information for a bug report."""


@debug.command()
def dump(conf: ConfOption = None) -> None:
    """Print everything from which the master decides starts and stops.

    The output is TOML. It contains the hosts, the rules, the operators' commands, the assignments
    and the hosts' reports. It contains no keys, tokens, command lines or extra arguments. Attach it
    to a bug report, so that the decision can be reproduced.
    """
    text = server.call(conf, "get_dump")
    with suppress_broken_pipe():
        print(text, end="")
