"""`supvisors cluster add`, `remove`, `replace`, `invite`, `join` and `leave`.

These commands change which hosts belong to the cluster. `invite` prints only the invitation on
standard output, so that it can be piped to `join`.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence

import click

from supvisors.cli.commands.setup_options import (
    example_option,
    name_option,
    parse_host_port,
    reload_option,
    web_option,
)
from supvisors.cli.errors import print_error
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import address_argument, complete_address, json_option
from supvisors.cli.setup.conf_option import Web, conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import yes_option


@click.argument("name", metavar="NAME", help="The name of the new host in the cluster.")
@click.argument(
    "place",
    metavar="HOST[:PORT]",
    help="The new host's network address and internal_port. The default port is that of "
    "this host. Omit both for a removed host that returns at its previous address.",
)
@click.argument(
    "key",
    metavar="KEY",
    help="The new host's public key, as 'supvisors keys show' prints it on that host. Use "
    "- to read the key from standard input.",
)
@json_option
@conf_option
def add(
    name: str, place: str = "", key: str = "", as_json: bool = False, conf: str | None = None
) -> None:
    """Add a host that you have configured by hand to the running cluster.

    Every host saves the new host's name, address and key. If NAME is already in the cluster, its
    key is replaced. The new host also needs a configuration and the keys of the other hosts.
    'supvisors cluster invite' is easier, because it sets up all of this for you.

    This command also lets a removed host return. If the host was fenced, it stays fenced.
    """
    host, port = parse_host_port(place or None)
    key = sys.stdin.read().strip() if key == "-" else key
    with waiting_for("the cluster to store the change"):
        server.connect(conf).add_address(name, host, port=port, key=key)
    print_result("add_address", True, f"{name} was added to the cluster", as_json)


@click.argument(
    "names",
    nargs=-1,
    metavar="HOST",
    help="The hosts to remove.",
    shell_complete=complete_address,
)
@click.option("--dead", is_flag=True, help="Remove all hosts that were lost or shut down.")
@click.option(
    "--older-than",
    metavar="DURATION",
    help="With --dead, remove only hosts that have been silent for this long, such as "
    "30m, 12h or 7d.",
)
@click.option("--dry-run", is_flag=True, help="Show what would be removed, and change nothing.")
@yes_option
@json_option
@conf_option
def remove(
    names: Sequence[str] = (),
    dead: bool = False,
    older_than: str | None = None,
    dry_run: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Remove hosts from the running cluster.

    The command fails, and removes no host, if a program that the rules manage is running on one of
    them. Run 'supvisors drain' first. A lost host can be removed, with a warning about the programs
    that were running on it. All other hosts revoke the key of a removed host.

    With --dead, the command lists the dead hosts and asks for confirmation. It skips directors,
    hosts that you have fenced, and hosts whose supervisord still responds.
    """
    from supvisors.cli.commands.removal import remove_hosts

    if bool(names) == dead:
        raise click.BadParameter("give either the names of hosts or --dead")
    if older_than is not None and not dead:
        raise click.BadParameter("--older-than requires --dead")
    agent = server.connect(conf)
    remove_hosts(agent, names, older_than, dry_run=dry_run, yes=yes, as_json=as_json)


@address_argument
@json_option
@conf_option
def replace(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Let another machine take the name of a host that is dead.

    The next machine that uses the name joins the cluster as that host, and is given its programs.
    You can start that machine before or after this command. The command fails while the old
    machine's supervisord responds. Make sure that the old machine is off and not merely cut off
    from the network, because its programs would otherwise run twice.
    """
    with waiting_for("the cluster to store the change"):
        server.connect(conf).replace_address(address)
    print_result("replace_address", True, f"another machine may now join as {address}", as_json)


@click.argument(
    "name",
    metavar="NAME",
    help="The name of the new host. Without it, that host chooses any name that is not in "
    "use or reserved for a director or console.",
)
@click.option(
    "--minutes",
    metavar="N",
    type=click.IntRange(min=1, max=10_080),
    help="The number of minutes until the invitation expires.",
)
@json_option
@conf_option
def invite(
    name: str = "", minutes: int = 60, as_json: bool = False, conf: str | None = None
) -> None:
    """Print an invitation with which one new host can join the cluster.

    Pass the invitation to 'supvisors cluster join' on the new host, for example:

    \b
      supvisors cluster invite NAME | ssh HOST supvisors cluster join -

    Keep the invitation secret, because anyone who has it can add a host. It works only once, and
    it becomes invalid if the agent on this host restarts.
    """
    line = server.connect(conf).invite(minutes=minutes, name=name)
    print(json.dumps({"command": "invite", "result": line}) if as_json else line)
    if not as_json and sys.stdout.isatty():
        print_error(
            f"within {minutes} minutes, run 'supvisors cluster join LINE' on the new host, where "
            "LINE is the line above"
        )


@click.argument(
    "line",
    metavar="LINE",
    help="The invitation that 'supvisors cluster invite' printed. Use - to read it from "
    "standard input.",
)
@name_option
@click.option(
    "--at",
    "place",
    metavar="HOST[:PORT]",
    help="The network address at which other hosts reach this one. The default is the IP "
    "address from which this host reaches the inviting host.",
)
@conf_option
@example_option
@reload_option
@web_option
def join(
    line: str,
    name: str | None = None,
    place: str | None = None,
    conf: str | None = None,
    example: bool = False,
    reload: bool = False,
    web: Web | None = None,
) -> None:
    """Join this host to a cluster, using an invitation.

    This command creates the host's key, registers the host with the cluster, and saves the
    cluster's keys, options and rules. It adds Supvisors to the Supervisor configuration, in a
    separate file if the configuration includes a directory. 'supvisors cluster leave' undoes this.
    """
    from supvisors.cli.commands.joining import join_cluster
    from supvisors.config import AddressEntry

    requested = AddressEntry(name or "", *parse_host_port(place))
    invitation = sys.stdin.read() if line == "-" else line
    join_cluster(invitation, requested, conf, example=example, reload=reload, web=web)


@click.option(
    "--force",
    is_flag=True,
    help="Continue even if the cluster refuses to remove this host, or if the host would "
    "start a second copy of a program.",
)
@conf_option
def leave(force: bool = False, conf: str | None = None) -> None:
    """Remove this host from its cluster, and undo the changes of 'supvisors cluster join'.

    The command refuses while this host's files have a group with failover that would then start
    here by itself, beside the cluster's copy. Remove such groups from the files first.
    """
    from supvisors.cli.commands.joining import leave_cluster

    leave_cluster(conf, force=force)
