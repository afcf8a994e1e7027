"""`supvisors keys client`: manages which clients on other hosts may receive events.

No secret key is ever printed. `make` and `show` print only the public key on standard output, so
that scripts can capture it.
"""

from __future__ import annotations

import json

import click

from supvisors.cli.command_group import command_group
from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.key_target import as_command_error, key_target_of
from supvisors.keys import KeyKind, make_pair_file, public_of_file


@command_group
def client() -> None:
    """Manage the keys of event clients that run on other hosts.

    \b
      supvisors keys client make FILE      on the client: create its key pair
      supvisors keys client show FILE      on the client: print its public key
      supvisors keys client add NAME KEY   on this host: authorize the client
      supvisors keys client list           on this host: list authorized clients

    This host must have the event_host option set and a key of its own. The client also needs this
    host's public key, which 'supvisors keys show' prints. A client key only allows receiving
    events; it cannot be used to join the cluster.
    """


name_argument = click.argument("name", metavar="NAME", help="A name that identifies the client.")


@client.subcommand("make")
@click.argument("file", type=PATH, metavar="FILE", help="New file to store the secret key in.")
def make(file: str) -> None:
    """Create a key pair for a client, and print the public key."""
    with as_command_error():
        print(make_pair_file(file))


@client.subcommand("show")
@click.argument(
    "file", type=PATH, metavar="FILE", help="A file created by 'supvisors keys client make'."
)
def show(file: str) -> None:
    """Print the public key that matches the secret key in FILE."""
    with as_command_error():
        print(public_of_file(file))


@client.subcommand("add")
@name_argument
@click.argument(
    "key", metavar="KEY", help="The public key printed by 'supvisors keys client make'."
)
@conf_option
@click.option("--replace", is_flag=True, help="Replace the key if the client already has one.")
def add(name: str, key: str, conf: str | None = None, replace: bool = False) -> None:
    """Add the public key of a client, allowing it to receive events.

    Put the key in single quotes, because it contains characters that are special to the shell.
    """
    target = key_target_of(conf)
    with target.open(create=True) as store:
        store.add(name, key, KeyKind.CLIENT, replace=replace)
    if target.settings.event_host is None:
        print_notice(
            "the key is stored, but clients on other hosts cannot connect until you set event_host"
        )


@client.subcommand("remove")
@name_argument
@conf_option
def remove(name: str, conf: str | None = None) -> None:
    """Remove the key of a client, and disconnect the client."""
    target = key_target_of(conf)
    with target.open() as store:
        store.remove(name, KeyKind.CLIENT)


@client.subcommand("list")
@conf_option
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object.")
def list_keys(conf: str | None = None, as_json: bool = False) -> None:
    """List the authorized clients and their public keys."""
    target = key_target_of(conf)
    with target.open() as store:
        stored = store.others(KeyKind.CLIENT)
    if as_json:
        rows = [{"name": name, "key": key} for name, key in stored.items()]
        print(json.dumps({"clients": rows}, indent=2))
        return
    width = max(map(len, stored), default=0)
    for name, key in stored.items():
        print(f"{name:{width}}  {key}")
