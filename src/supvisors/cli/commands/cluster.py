"""The command group `supvisors cluster`."""

from __future__ import annotations

from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.commands import backup, directors, fleet, recover, roster, shutdown, update


@top_level("Manage hosts", 10)
@command_group
def cluster() -> None:
    """Add, remove, update, check, restart or shut down hosts."""


for _subcommand in (
    roster.add,
    roster.remove,
    roster.replace,
    roster.invite,
    roster.join,
    roster.leave,
    directors.promote,
    directors.demote,
    update.update,
    fleet.versions,
    fleet.check,
    backup.backup,
    backup.restore,
    update.accept,
    shutdown.restart,
    shutdown.shutdown,
    recover.recover,
):
    cluster.subcommand()(_subcommand)
