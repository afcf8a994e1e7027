"""`supvisors drain` and `undrain`, and the `supvisors cluster` command group.

To prevent accidents, restarting or shutting down the cluster requires a confirmation or `--yes`.
"""

from __future__ import annotations

from collections.abc import Callable

import click

from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.commands import backup, directors, fleet, roster, update
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result, requested, with_progress
from supvisors.cli.remote.names import address_argument, json_option, no_wait_option
from supvisors.cli.remote.planned_move import confirm_move, print_new_hosts
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user, yes_option
from supvisors.client.supervisord import AgentClient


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
):
    cluster.subcommand()(_subcommand)


@top_level("Manage hosts", 20, several=True)
@address_argument
@no_wait_option
@yes_option
@json_option
@conf_option
def drain(
    address: str,
    no_wait: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Move programs off a host, for example before maintenance.

    Programs that have rules are stopped on the host and then started on another. A colocated
    application moves as a whole. Programs without rules are not affected.

    A scheduled job finishes its run first, and its colocated application moves after that.

    A program keeps running on the host if no other host can run it, if it is disabled or paused, or
    if its rule requires a copy on every host. The command lists these and exits with status 1.

    A program that cannot start on any other host returns. The command then exits with status 1
    too, and the host must not be switched off.

    It warns if self-fenced applications would stop once the drained hosts are switched off.

    If a program would start on an outdated or unfit host, the command asks for confirmation.
    Without a terminal it then fails, unless you pass --yes.

    Supvisors places no programs on the host until you run 'supvisors undrain HOST', even after a
    restart.
    """
    agent = server.connect(conf)
    planned = confirm_move(agent, lambda: agent.plan_drain(address), yes=yes)
    with_progress(agent, lambda: agent.drain(address, wait=not no_wait), f"drain of {address}")
    if planned and not (no_wait or as_json):
        print_new_hosts(agent, planned)

    done = f"{address} is drained, until 'supvisors undrain {address}'"
    print_result("drain", True, requested(f"drain of {address}") if no_wait else done, as_json)


@top_level("Manage hosts", 30, several=True)
@address_argument
@json_option
@conf_option
def undrain(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Allow programs to start on a drained host again."""
    with waiting_for("the cluster to store the change"):
        server.connect(conf).undrain(address)
    print_result("undrain", True, f"{address} is no longer drained", as_json)


@cluster.subcommand("accept")
@address_argument
@click.argument("group", metavar="GROUP", help="Accept only this group.")
@json_option
@conf_option
def accept(address: str, group: str = "", as_json: bool = False, conf: str | None = None) -> None:
    """Accept the definitions of a host that has missed an update.

    Use this if the host is meant to differ from the others. The warning ends, and the host is an
    ordinary standby until it misses another update. It may also start a group again that the other
    hosts have removed.
    """
    with waiting_for("the master to accept the command"):
        server.connect(conf).accept_outdated(address, group=group)
    scope = f" for {group}" if group else ""
    print_result("accept_outdated", True, f"{address} is no longer outdated{scope}", as_json)


@cluster.subcommand("restart")
@yes_option
@json_option
@conf_option
def restart(yes: bool = False, as_json: bool = False, conf: str | None = None) -> None:
    """Stop all programs in order, then restart supervisord on every host."""
    _restart_or_shut_down(AgentClient.restart, "restarted", yes, as_json, conf)


@cluster.subcommand("shutdown")
@yes_option
@json_option
@conf_option
def shutdown(yes: bool = False, as_json: bool = False, conf: str | None = None) -> None:
    """Stop all programs in order, then shut down supervisord on every host."""
    _restart_or_shut_down(AgentClient.shutdown, "shut down", yes, as_json, conf)


@cluster.subcommand("recover")
@yes_option
@json_option
@conf_option
def recover(yes: bool = False, as_json: bool = False, conf: str | None = None) -> None:
    """Restore service after a majority of the voters is switched off or lost.

    The directors that this host can reach become the only voters, and continue with the newest
    assignment table that one of them has. Changes that only the lost hosts had stored are lost.

    First make sure that the missing hosts are switched off. If they are only disconnected, both
    sides will run the programs. Run this command on one director only.

    With two hosts, this is how you confirm that the other host is off. This host then takes over
    its programs.

    In NATS mode, a majority is not needed. If all directors are lost, the hosts in this host's
    'directors' option become the directors.

    If too few hosts could read their assignment table, the master starts nothing until you run this
    command or restore a backup. Programs whose stop or disable was lost then start.
    """
    agent = server.connect(conf)
    if not yes:
        hosts = agent.get_all_addresses_info()
        missing = [each["address_name"] for each in hosts if each["statename"] != "RUNNING"]
        ask_user(
            f"The cluster will continue without {', '.join(missing)}. Recent changes may be lost, "
            "and programs will run twice if a missing host is still running."
            if missing
            else "All hosts are running. The cluster will continue with the newest assignment "
            "table that it finds. Recent changes may be lost, so stopped or disabled programs may "
            "start."
        )
    with waiting_for("the reachable directors to respond"):
        agent.recover_quorum()
    text = "the cluster continues with the reachable hosts. Hint: see 'supvisors status'"
    print_result("recover_quorum", True, text, as_json)


def _restart_or_shut_down(
    method: Callable[[AgentClient], None],
    participle: str,
    yes: bool,
    as_json: bool,
    conf: str | None,
) -> None:
    agent = server.connect(conf)
    if not yes:
        names = [body["address_name"] for body in agent.get_all_addresses_info()]
        hosts = ", ".join(names)
        ask_user(f"All programs will be stopped, and supervisord will be {participle} on {hosts}.")
    with waiting_for("the master to accept the command"):
        method(agent)
    text = f"all hosts are being {participle}. Hint: see 'supvisors status'"
    print_result(method.__name__, True, text, as_json)
