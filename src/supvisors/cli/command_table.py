"""The table of all commands, with the module and the help line of each.

A command's module is imported only when the command is run, which keeps `--help` and shell
completion fast.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Final, NamedTuple

import typer

from supvisors.cli.remote.several import several


class CommandRow(NamedTuple):
    """The table entry of one command.

    Attributes:
        module: the module that defines the command, relative to `supvisors.cli`. The function or
            `Typer` object has the name of the command, with `_` in place of `-`.
        help: the one-line description in the output of `--help`.
    """

    module: str
    help: str


#: The commands by task and name, in the order of the help.
GROUPS: Final = {
    "Set up": {
        "demo": CommandRow("demo.demo", "Run a temporary demo cluster on this machine."),
        "init": CommandRow("commands.init", "Set up Supvisors on the first host of a cluster."),
        "check": CommandRow("commands.check", "Check a supervisord.conf for errors."),
        "rules": CommandRow("commands.rules", "Show, check or change the rules of applications."),
        "migrate": CommandRow("commands.migrate", "Convert a configuration of classic Supvisors."),
        "version": CommandRow("commands.version", "Show the installed version of Supvisors."),
    },
    "Monitor": {
        "status": CommandRow(
            "commands.status", "Show the state of all hosts and programs, and any warnings."
        ),
        "top": CommandRow("commands.top", "Monitor and control the cluster in a full-screen view."),
        "ui": CommandRow("commands.http_server", "Open the web UI in a browser and sign in."),
        "events": CommandRow("commands.events", "Print state changes as they happen."),
        "stats": CommandRow("commands.stats", "Show the CPU, memory, disk and network usage."),
    },
    "Control programs": {
        "start": CommandRow("commands.control", "Start programs or applications."),
        "stop": CommandRow("commands.control", "Stop programs or applications."),
        "restart": CommandRow("commands.control", "Restart programs or applications."),
        "move": CommandRow("commands.control", "Move a program to another host."),
        "disable": CommandRow("commands.programs", "Prevent a program from being started."),
        "enable": CommandRow("commands.programs", "Allow a disabled program to start again."),
    },
    "Troubleshoot": {
        "tail": CommandRow(
            "commands.tail", "Show the end of a program's log. 'logs' does the same."
        ),
        "why": CommandRow("commands.why", "Explain why a program is in its current state."),
        "history": CommandRow(
            "commands.history", "Show past host failures, elections and operator commands."
        ),
        "what-if": CommandRow(
            "commands.what_if", "Preview the effect of a command or of a host failure."
        ),
        "conciliate": CommandRow(
            "commands.conflicts", "Resolve conflicts by stopping duplicate copies of programs."
        ),
        "debug": CommandRow("commands.debug", "Investigate a bug, or record and replay events."),
    },
    "Manage hosts": {
        "cluster": CommandRow(
            "commands.hosts", "Add, remove, update, check, restart or shut down hosts."
        ),
        "drain": CommandRow(
            "commands.hosts", "Move programs off a host, for example before maintenance."
        ),
        "undrain": CommandRow("commands.hosts", "Allow programs to start on a drained host again."),
        "fence": CommandRow(
            "commands.fence", "Disconnect a host from the cluster until it is unfenced."
        ),
        "unfence": CommandRow("commands.fence", "Allow a fenced host to rejoin the cluster."),
        "absent": CommandRow("commands.fence", "Mark a host as switched off on purpose."),
    },
    "Manage access": {
        "keys": CommandRow(
            "commands.keys", "Manage the keys that authenticate hosts and event clients."
        ),
        "tokens": CommandRow(
            "commands.tokens", "Manage the access tokens for the HTTP API and the web UI."
        ),
    },
    "Integrate with other tools": {
        "hooks": CommandRow(
            "commands.http_server", "List or test the notification hooks of this host."
        ),
    },
}
COMMANDS: Final = {name: row for rows in GROUPS.values() for name, row in rows.items()}
#: Other names that are accepted for a command. They have no line of their own in the help.
ALIASES: Final = {"logs": "tail"}
#: The commands and subcommands that no longer exist, and the replacement of each.
REMOVED: Final = {
    "page": "ui",
    "record": "debug record",
    "replay": "debug replay",
    "loglevel": "debug loglevel",
    "cluster reread": "cluster update --dry-run",
    "facts": "why",
    "plans": "status --plans",
    "conflicts": "status --conflicts",
    "availability": "status --availability",
    "site": "cluster",
    "rules reload": "rules apply",
}
#: Commands whose function takes one name, and is wrapped to accept several names.
_MULTI_NAME_COMMANDS: Final = frozenset(
    "start stop restart why enable disable drain undrain fence unfence absent".split()
)

#: A function that returns its exit status (None for success), or a `Typer` with subcommands.
Command = Callable[..., int | None] | typer.Typer


def import_command(name: str) -> Command:
    """Import a command's module, and return the command."""
    module = import_module(f"supvisors.cli.{COMMANDS[name].module}")
    command = getattr(module, name.replace("-", "_"))
    return several(command) if name in _MULTI_NAME_COMMANDS else command
