"""`supvisors cluster add`, `remove`, `invite`, `join` and `leave`: who belongs to the site.

Must not touch: what may be added or removed, which the master decides.
Invariants: standard output of `invite` is the line and nothing else.
Tests: tests/live/test_site_roster.py.
"""

from __future__ import annotations

import json
import sys
from typing import Annotated

import typer

from supvisors.cli.commands.setup_options import (
    ExampleOption,
    NameOption,
    ReloadOption,
    parse_place,
)
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import complain
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import AddressArgument, JsonOption


def add(
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="The name of the new host in the cluster.")
    ],
    place: Annotated[
        str,
        typer.Argument(
            metavar="HOST[:PORT]",
            help="The new host's network address and internal_port. The default port is that of "
            "this host.",
        ),
    ],
    key: Annotated[
        str,
        typer.Argument(
            metavar="[KEY]",
            help="The new host's public key, as 'supvisors keys show' prints it on that host. Use "
            "- to read the key from standard input.",
            show_default=False,
        ),
    ] = "",
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Add a host that you have configured by hand to the running cluster.

    Every host saves the new host's name, address and key. If NAME is already in the cluster, its
    key is replaced. The new host also needs a configuration and the keys of the other hosts.
    'supvisors cluster invite' is easier, because it sets up all of this for you.
    """
    host, port = parse_place(place)
    key = sys.stdin.read().strip() if key == "-" else key
    done = server.call(conf, "add_address", name, host, port, key)
    confirm("add_address", done, f"{name} was added to the cluster", as_json)


def remove(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Remove a host from the running cluster.

    The command fails if a program that the rules manage may still be running on that host, so run
    'supvisors drain' first. All other hosts delete the key of the removed host.
    """
    done = server.call(conf, "remove_address", address)
    confirm("remove_address", done, f"{address} was removed from the cluster", as_json)


def replace(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Let another machine take the name of a host that is dead.

    The next machine that uses the name joins the cluster as that host, and is given its programs.
    You can start that machine before or after this command. The command fails while the old
    machine's supervisord responds. Make sure that the old machine is off and not merely cut off
    from the network, because its programs would otherwise run twice.
    """
    done = server.call(conf, "replace_address", address)
    confirm("replace_address", done, f"another machine may now join as {address}", as_json)


def invite(
    minutes: Annotated[
        int,
        typer.Option(min=1, max=10_080, help="The number of minutes until the invitation expires."),
    ] = 60,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Print an invitation with which one new host can join the cluster.

    Pass the invitation to 'supvisors cluster join' on the new host, for example:

    \b
      supvisors cluster invite | ssh HOST supvisors cluster join -

    Keep the invitation secret, because anyone who has it can add a host. It works only once, and
    it becomes invalid if the agent on this host restarts.
    """
    line = server.call(conf, "invite", minutes)
    print(json.dumps({"command": "invite", "result": line}) if as_json else line)
    if not as_json and sys.stdout.isatty():
        complain(
            f"within {minutes} minutes, run 'supvisors cluster join LINE' on the new host, where "
            "LINE is the line above"
        )


def join(
    line: Annotated[
        str,
        typer.Argument(
            metavar="LINE",
            help="The invitation that 'supvisors cluster invite' printed. Use - to read it from "
            "standard input.",
        ),
    ],
    name: NameOption = None,
    place: Annotated[
        str | None,
        typer.Option(
            "--at",
            metavar="HOST[:PORT]",
            help="The network address at which other hosts reach this one. The default is the IP "
            "address from which this host reaches the inviting host.",
        ),
    ] = None,
    conf: ConfOption = None,
    example: ExampleOption = False,
    reload: ReloadOption = False,
) -> None:
    """Join this host to a cluster, using an invitation.

    This command creates the host's key, registers the host with the cluster, and saves the
    cluster's keys, options and rules. It adds Supvisors to the Supervisor configuration, in a
    separate file if the configuration includes a directory. 'supvisors cluster leave' undoes this.
    """
    from supvisors.cli.commands.joining import join_site
    from supvisors.config import AddressEntry

    asked = AddressEntry(name or "", *parse_place(place))
    invitation = sys.stdin.read() if line == "-" else line
    join_site(invitation, asked, conf, example=example, reload=reload)


def leave(
    force: Annotated[
        bool,
        typer.Option("--force", help="Continue even if the cluster refuses to remove this host."),
    ] = False,
    conf: ConfOption = None,
) -> None:
    """Remove this host from its cluster, and undo the changes of 'supvisors cluster join'."""
    from supvisors.cli.commands.joining import leave_site

    leave_site(conf, force=force)
