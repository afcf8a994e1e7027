"""`supvisors keys`: which hosts may join the system.

Must not touch: what a key is and where it lies (`supvisors.keys`).
Invariants: no secret key is printed. Standard output of `show` is the public key and nothing
else.
Tests: tests/cli/test_keys.py.
"""

from __future__ import annotations

import json
import sys
from typing import Annotated

import typer

from supvisors.cli.commands.client_keys import client
from supvisors.cli.commands.key_files import export, take
from supvisors.cli.commands.nats_keys import nats
from supvisors.cli.commands.rotate import rotate
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.key_target import site_of, tell
from supvisors.cli.errors import CommandError
from supvisors.keys.change import KeyRotation

keys = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)
keys.add_typer(client, name="client")
keys.command("export")(export)
keys.command("import")(take)
keys.command("nats")(nats)
keys.command("rotate")(rotate)

AddressArgument = Annotated[
    str, typer.Argument(metavar="ADDRESS", help="Its name, as address_list has it.")
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print one JSON object.")]


@keys.callback()
def _keys(ctx: typer.Context) -> None:
    """Manage the keys that authenticate hosts and event clients.

    Agents that are not all on loopback know each other by keys. Each host makes its own, once,
    and is told the keys of the others:

    \b
      supvisors keys init             on each host: make its key
      supvisors keys show             on each host: print it, to be told to the others
      supvisors keys add ADDRESS KEY  on each host, for each other one
      supvisors keys list             see who lacks one

    For many hosts, collect the keys in one file: see 'supvisors keys import --help'.

    A key of another host acts at once, as does its removal. The first own key acts when the
    agent starts again; 'supvisors keys rotate' gives a host another one later. Keys lie in the
    directory keys of state_dir. Clients on other hosts that hear events have keys of their own:
    see 'supvisors keys client'. For a site on NATS servers see 'supvisors keys nats'.
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@keys.command("init")
def init(conf: ConfOption = None) -> None:
    """Make the key of this host. An existing one is never overwritten."""
    site = site_of(conf)
    with site.open(makes=True) as store:
        public = store.init()
    tell(f"made {site.store.own_path}; start the agent again: supervisorctl restart supvisors")
    tell(f"on each other host: supvisors keys add {site.settings.local.name} '{public}'")


@keys.command("show")
def show(conf: ConfOption = None, as_json: JsonOption = False) -> None:
    """Print the public key of this host."""
    site = site_of(conf)
    with site.open() as store:
        public = store.public()
    print(json.dumps({"address": site.settings.local.name, "key": public}) if as_json else public)


@keys.command("add")
def add(
    address: AddressArgument,
    key: Annotated[
        str,
        typer.Argument(
            metavar="KEY", help="What 'supvisors keys show' prints there; - to read it from stdin."
        ),
    ],
    conf: ConfOption = None,
    replace: Annotated[
        bool, typer.Option("--replace", help="Replace the key if the host already has one.")
    ] = False,
) -> None:
    """Let an address in, by its public key.

    Write the key between single quotes, since it has characters that a shell would read.
    """
    site = site_of(conf)
    key = sys.stdin.read() if key == "-" else key
    if address == site.settings.local.name:
        cure = "add it on the other hosts; 'supvisors keys init' has made it here"
        raise CommandError(f"{address} is this host", cure)
    with site.open(makes=True) as store:
        store.add(address, key, replace=replace)
    if address not in site.names:
        tell(f"{address} is not in address_list, so its key is not used before it is there")


@keys.command("remove")
def remove(address: AddressArgument, conf: ConfOption = None) -> None:
    """Shut an address out: its key is not taken any more, from now on."""
    site = site_of(conf)
    with site.open() as store:
        store.remove(address)


@keys.command("list")
def list_keys(conf: ConfOption = None, as_json: JsonOption = False) -> None:
    """Show the key of each host, and pending keys from an unfinished rotation."""
    site = site_of(conf)
    local = site.settings.local.name
    with site.open() as store:
        held, pending = store.peers(), store.coming()
        if store.has_own():
            held[local] = store.public()
        if (rotation := KeyRotation(store)).is_begun():
            pending[local] = rotation.pair()[0]
    rows = [
        {
            "address": name,
            "key": held.get(name),
            "pending": pending.get(name),
            "listed": name in site.names,
        }
        for name in (*site.names, *sorted(set(held) - set(site.names)))
    ]
    if as_json:
        print(json.dumps({"local": local, "addresses": rows}, indent=2))
        return
    width = max(len(str(row["address"])) for row in rows)
    for row in rows:
        remarks = ("this host", row["address"] == local), ("not in address_list", not row["listed"])
        remark = ", ".join(words for words, holds in remarks if holds)
        line = f"{row['address']:{width}}  {row['key'] or 'no key':40}  {remark}"
        print(line.rstrip())
        if row["pending"]:
            print(f"{row['address']:{width}}  {row['pending']}  pending")
