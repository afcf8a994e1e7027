"""`supvisors cluster add`, `remove`, `invite`, `join` and `leave`: who belongs to the site.

Must not touch: what may be added or removed, which the master decides.
Invariants: standard output of `invite` is the line and nothing else.
Tests: tests/live/test_site_roster.py.
"""

from __future__ import annotations

import json
import re
import sys
from typing import Annotated

import typer

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import complain
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import AddressArgument, JsonOption

_PLACE = re.compile(r"(?P<host>\[[^\[\]]+\]|[^:\[\]]+)(?::(?P<port>[1-9][0-9]{0,4}))?")


def add(
    name: Annotated[str, typer.Argument(metavar="NAME", help="What the site calls the host.")],
    place: Annotated[
        str, typer.Argument(metavar="HOST[:PORT]", help="Its internal_port; by default ours.")
    ],
    key: Annotated[
        str,
        typer.Argument(
            metavar="[KEY]",
            help="What 'supvisors keys show' prints there; - to read it from stdin.",
            show_default=False,
        ),
    ] = "",
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Add a host to the site, while all agents run.

    All hosts keep the entry and the key. A name that belongs to the site gets this key instead of
    the one that it had. The new host needs a configuration and the keys of the others; with
    'supvisors cluster invite' it gets both by itself.
    """
    host, port = _place(place)
    key = sys.stdin.read().strip() if key == "-" else key
    done = server.call(conf, "add_address", name, host, port, key)
    confirm("add_address", done, f"{name} belongs to the site", as_json)


def remove(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Take a host out of the site, while all agents run.

    No managed program may run there: see 'supvisors drain'. All hosts forget its key.
    """
    done = server.call(conf, "remove_address", address)
    confirm("remove_address", done, f"{address} belongs to the site no more", as_json)


def invite(
    minutes: Annotated[int, typer.Option(min=1, max=10_080, help="How long it counts.")] = 60,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Print a line by which one new host joins the site.

    The line is a secret, and counts once. It counts no more when this agent starts again.
    """
    line = server.call(conf, "invite", minutes)
    print(json.dumps({"command": "invite", "result": line}) if as_json else line)
    if not as_json:
        complain(f"on the new host, within {minutes} minutes: supvisors cluster join LINE")


def join(
    line: Annotated[
        str,
        typer.Argument(
            metavar="LINE", help="What 'supvisors cluster invite' printed; - to read it from stdin."
        ),
    ],
    name: Annotated[
        str | None,
        typer.Option(help="What the site calls this host; by default supervisord's identifier."),
    ] = None,
    place: Annotated[
        str | None,
        typer.Option(
            "--at",
            metavar="HOST[:PORT]",
            help="Where the others reach it; by default at the address that reaches the director.",
        ),
    ] = None,
    conf: ConfOption = None,
) -> None:
    """Let this host join the site that has invited it.

    It makes its key, is added to the site, and gets the keys, the options and the rules of the
    others. Marked lines are added to its configuration. 'supvisors cluster leave' undoes that.
    """
    from supvisors.cli.commands.joining import join_site

    host, port = _place(place) if place is not None else ("", 0)
    join_site(sys.stdin.read() if line == "-" else line, name or "", host, port, conf)


def leave(
    force: Annotated[
        bool, typer.Option("--force", help="Go on although the site has not removed this host.")
    ] = False,
    conf: ConfOption = None,
) -> None:
    """Let this host leave its site, and undo what 'supvisors cluster join' did."""
    from supvisors.cli.commands.joining import leave_site

    leave_site(conf, force=force)


def _place(text: str) -> tuple[str, int]:
    """Return host and port, which is 0 where none is written."""
    match = _PLACE.fullmatch(text)
    if match is None:
        raise typer.BadParameter(f"{text!r} is not of the form host, host:port or [IPv6]:port")
    return match["host"].strip("[]"), int(match["port"] or 0)
