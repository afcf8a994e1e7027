"""The verbs of the command line: what each is called, and where it lives.

Must not touch: what a command does.
Invariants: a command's file is imported only when it is run, so that `--help` and completion are
quick.
Tests: tests/cli/test_main.py; tests/architecture/test_imports.py reads the table as imports.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Final, NamedTuple

import typer

from supvisors.cli.remote.several import several


class CommandRow(NamedTuple):
    """One command.

    Attributes:
        module: below `supvisors.cli`; the command has its own name there, with `_` for `-`.
        help: its line in the help.
    """

    module: str
    help: str


#: By name, in the order of the help.
COMMANDS: Final = {
    "demo": CommandRow("demo.demo", "Show Supvisors at work, on hosts of its own."),
    "check": CommandRow("commands.check", "Find what is wrong with a supervisord.conf."),
    "events": CommandRow("commands.events", "Show events as they are published."),
    "status": CommandRow(
        "commands.status", "Show what all hosts and their programs do, and what is wrong."
    ),
    "top": CommandRow("commands.top", "Watch and control the whole site on one screen."),
    "start": CommandRow("commands.control", "Start an application or processes."),
    "stop": CommandRow("commands.control", "Stop an application or processes."),
    "restart": CommandRow(
        "commands.control", "Stop an application or processes, then start them again."
    ),
    "why": CommandRow("commands.why", "Show why a program is as it is."),
    "facts": CommandRow(
        "commands.why", "Show exit code, signal, run time and restarts of a program."
    ),
    "tail": CommandRow("commands.tail", "Show the end of what a program wrote."),
    "stats": CommandRow(
        "commands.stats", "Show CPU, memory, disks and network of hosts and programs."
    ),
    "history": CommandRow("commands.history", "Show what happened to the system, and why."),
    "plans": CommandRow(
        "commands.plans", "Show what is being started and stopped, and how far it is."
    ),
    "what-if": CommandRow("commands.what_if", "Show what an order or the loss of a host would do."),
    "enable": CommandRow("commands.programs", "Let a program be started again."),
    "disable": CommandRow("commands.programs", "Let nobody start a program until it is enabled."),
    "conflicts": CommandRow(
        "commands.conflicts", "Show the programs that run more often than their rules want."
    ),
    "conciliate": CommandRow("commands.conflicts", "Resolve all conflicts."),
    "rules": CommandRow("commands.rules", "Show, check or reload the rules of applications."),
    "drain": CommandRow(
        "commands.hosts", "Move the programs of a host elsewhere, and start none there."
    ),
    "undrain": CommandRow(
        "commands.hosts", "Let programs be started on a host again that was drained."
    ),
    "fence": CommandRow("commands.fence", "Shut an address out of the system."),
    "unfence": CommandRow("commands.fence", "Let an address that was fenced come back."),
    "absent": CommandRow(
        "commands.fence", "Say that a host is switched off, so that nobody waits for it."
    ),
    "cluster": CommandRow(
        "commands.hosts", "Add, remove, update, check, restart or shut down hosts."
    ),
    "keys": CommandRow("commands.keys", "Say by their keys who may join the system."),
    "page": CommandRow("commands.door", "Open the HTTP door in a browser, signed in."),
    "tokens": CommandRow("commands.tokens", "Say by tokens who may call the HTTP door."),
    "hooks": CommandRow("commands.door", "List or test the hooks of this host."),
    "record": CommandRow("commands.record", "Record what clients are told."),
    "replay": CommandRow("commands.replay", "Publish a recording, to test a client with."),
}
#: Other names that are accepted for a command. The help does not list them.
ALIASES: Final = {"site": "cluster"}
#: These are written for one name, and take several.
_SEVERAL: Final = frozenset(
    "start stop restart why facts enable disable drain undrain fence unfence absent".split()
)

#: A function returns its exit status, None for success; a `Typer` holds commands of its own.
Command = Callable[..., int | None] | typer.Typer


def command_of(name: str) -> Command:
    """Import a command."""
    module = import_module(f"supvisors.cli.{COMMANDS[name].module}")
    command = getattr(module, name.replace("-", "_"))
    return several(command) if name in _SEVERAL else command
