"""`supvisors debug`: tools for bug reports and for testing event clients."""

from __future__ import annotations

from typing import Annotated

import typer

from supvisors.cli.command_table import top_level
from supvisors.cli.commands.record import record
from supvisors.cli.commands.replay import replay
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import JsonOption, complete_address
from supvisors.cli.setup.conf_option import ConfOption

debug = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)
debug.command()(record)
debug.command()(replay)


@top_level("Troubleshoot", 60)
@debug.callback()
def _debug(ctx: typer.Context) -> None:
    """Investigate a bug, or record and replay events."""
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@debug.command()
def dump(conf: ConfOption = None) -> None:
    """Print everything from which the master decides starts and stops.

    The output is TOML. It contains the hosts, the rules, the operators' commands, the assignments
    and the hosts' reports. It contains no keys, tokens, command lines or extra arguments. Attach it
    to a bug report, so that the decision can be reproduced.
    """
    text = server.connect(conf).get_dump()
    with suppress_broken_pipe():
        print(text, end="")


@debug.command()
def loglevel(
    level: Annotated[
        str,
        typer.Argument(
            metavar="LEVEL",
            show_default=False,
            help="The lowest level to log: critical, error, warn, info or debug.",
            autocompletion=lambda: ["critical", "error", "warn", "info", "debug"],
        ),
    ],
    address: Annotated[
        str,
        typer.Option(
            "--host",
            "--address",
            metavar="HOST",
            show_default=False,
            help="The host whose agent to change. The default is this host.",
            autocompletion=complete_address,
        ),
    ] = "",
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Change the log level of a host's agent.

    The level applies until the agent restarts. To keep it, set loglevel in [supvisors].
    """
    server.connect(conf).change_log_level(level, address=address)
    text = f"the log level of {address or 'this host'} is {level.lower()}"
    print_result("change_log_level", True, text, as_json)
