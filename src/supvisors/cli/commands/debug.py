"""`supvisors debug`: tools for bug reports and for testing event clients."""

from __future__ import annotations

import click

from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.commands.record import record
from supvisors.cli.commands.replay import replay
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.parsing import complete_from
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import complete_address, json_option
from supvisors.cli.setup.conf_option import conf_option


@top_level("Troubleshoot", 60)
@command_group
def debug() -> None:
    """Investigate a bug, or record and replay events."""


debug.subcommand()(record)
debug.subcommand()(replay)


@debug.subcommand()
@conf_option
def dump(conf: str | None = None) -> None:
    """Print everything from which the master decides starts and stops.

    The output is TOML. It contains the hosts, the rules, the operators' commands, the assignments
    and the hosts' reports. It contains no keys, tokens, command lines or extra arguments. Attach it
    to a bug report, so that the decision can be reproduced.
    """
    text = server.connect(conf).get_dump()
    with suppress_broken_pipe():
        print(text, end="")


@debug.subcommand()
@click.argument(
    "level",
    metavar="LEVEL",
    help="The lowest level to log: critical, error, warn, info or debug.",
    shell_complete=complete_from(["critical", "error", "warn", "info", "debug"]),
)
@click.option(
    "--host",
    "--address",
    "address",
    metavar="HOST",
    help="The host whose agent to change. The default is this host.",
    shell_complete=complete_address,
)
@json_option
@conf_option
def loglevel(level: str, address: str = "", as_json: bool = False, conf: str | None = None) -> None:
    """Change the log level of a host's agent.

    The level applies until the agent restarts. To keep it, set loglevel in [supvisors].
    """
    server.connect(conf).change_log_level(level, address=address)
    text = f"the log level of {address or 'this host'} is {level.lower()}"
    print_result("change_log_level", True, text, as_json)
