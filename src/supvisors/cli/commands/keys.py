"""`supvisors keys`: manages the keys that determine which hosts may join the cluster.

No secret key is ever printed. `show` prints only the public key on standard output, so that
scripts can capture it.
"""

from __future__ import annotations

import json
import os
import sys

import click

from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.commands.client_keys import client
from supvisors.cli.commands.key_files import export, import_keys
from supvisors.cli.commands.nats_keys import nats
from supvisors.cli.commands.rotate import rotate
from supvisors.cli.errors import print_notice
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.key_target import KeyTarget, key_target_of
from supvisors.client.errors import CommandError
from supvisors.keys.rotation import KeyRotation
from supvisors.storage.record_file import ROSTER


@top_level("Manage access", 10)
@command_group
def keys() -> None:
    """Manage the keys that authenticate hosts and event clients.

    Agents authenticate each other with keys, unless they all run on loopback addresses. Each host
    creates its own key once, and needs the public keys of all other hosts:

    \b
      supvisors keys init             on each host: create its key
      supvisors keys show             on each host: print its public key
      supvisors keys add HOST KEY     on each host: add every other host's key
      supvisors keys list             show which keys are still missing

    For many hosts, collect the keys in one file: see 'supvisors keys import --help'.

    Adding or removing another host's key takes effect immediately. After 'init', restart the
    agent. To replace a host's key later, use 'supvisors keys rotate'. Keys are stored in the keys
    subdirectory of state_dir.

    Event clients on other hosts have their own keys: see 'supvisors keys client'. For a cluster in
    NATS mode, see 'supvisors keys nats'.
    """


keys.add_command(client)
keys.subcommand("export")(export)
keys.subcommand("import")(import_keys)
keys.subcommand("nats")(nats)
keys.subcommand("rotate")(rotate)

address_argument = click.argument(
    "address", metavar="HOST", help="Name of the host, as in address_list."
)
json_option = click.option("--json", "as_json", is_flag=True, help="Print one JSON object.")


@keys.subcommand("init")
@conf_option
@click.option("--force", is_flag=True, help="Replace the lost key of a cluster's only host.")
def init(conf: str | None = None, force: bool = False) -> None:
    """Create the key of this host. An existing key is never overwritten."""
    target = key_target_of(conf)
    with target.open(create=True) as store:
        if not force and not store.has_own() and _may_have_forgotten_its_cluster(target):
            raise CommandError(
                f"no key was created, because this host has lost its state in "
                f"{target.settings.state_dir} (require_keys is set). With a new key it would form "
                "a second cluster, and run the programs of the other hosts again",
                "restore that directory, or remove this host from the cluster and invite it again "
                "as described in docs/operations.md#rejoining-after-a-loss-of-state. If the "
                "cluster has no other host, add --force",
            )
        public = store.init()
    print_notice(
        f"created {target.store.own_path}; to use the key, run: supervisorctl restart supvisors"
    )
    print_notice(
        f"on each other host, run: supvisors keys add {target.settings.local.name} '{public}'"
    )


def _may_have_forgotten_its_cluster(target: KeyTarget) -> bool:
    """Return whether a host that has had a key would now become master without any other host.

    `supvisors init` lists only the first host in `address_list`. The hosts that join later are in
    its roster, which it still has if an operator has deleted only a compromised key.
    """
    settings = target.settings
    is_only_voter = list(settings.voters or target.names) == [settings.local.name]
    has_roster = os.path.exists(os.path.join(settings.state_dir or "", ROSTER.file_name))
    return settings.require_keys and is_only_voter and not has_roster


@keys.subcommand("show")
@conf_option
@json_option
def show(conf: str | None = None, as_json: bool = False) -> None:
    """Print the public key of this host."""
    target = key_target_of(conf)
    with target.open() as store:
        public = store.public()
    print(json.dumps({"address": target.settings.local.name, "key": public}) if as_json else public)


@keys.subcommand("add")
@address_argument
@click.argument(
    "key",
    metavar="KEY",
    help="The output of 'supvisors keys show' on that host, or - to read it from standard input.",
)
@conf_option
@click.option("--replace", is_flag=True, help="Replace the key if the host already has one.")
def add(address: str, key: str, conf: str | None = None, replace: bool = False) -> None:
    """Add the public key of another host, allowing it to connect.

    Put the key in single quotes, because it contains characters that are special to the shell.
    """
    target = key_target_of(conf)
    key = sys.stdin.read() if key == "-" else key
    if address == target.settings.local.name:
        hint = "a host does not need its own public key; run this command on the other hosts"
        raise CommandError(f"{address} is this host", hint)
    with target.open(create=True) as store:
        store.add(address, key, replace=replace)
    if address not in target.names:
        print_notice(
            f"{address} is not in address_list; the key of that host is stored, but is not used "
            "until you add the host"
        )


@keys.subcommand("remove")
@address_argument
@conf_option
def remove(address: str, conf: str | None = None) -> None:
    """Remove the key of a host. The key is rejected immediately."""
    target = key_target_of(conf)
    with target.open() as store:
        store.remove(address)


@keys.subcommand("list")
@conf_option
@json_option
def list_keys(conf: str | None = None, as_json: bool = False) -> None:
    """Show the key of each host, and pending keys from an unfinished rotation."""
    target = key_target_of(conf)
    local = target.settings.local.name
    with target.open() as store:
        stored = store.peers()
        pending = store.pending_keys()
        if store.has_own():
            stored[local] = store.public()
        if (rotation := KeyRotation(store)).is_begun():
            pending[local] = rotation.pair()[0]
    rows = [
        {
            "address": name,
            "key": stored.get(name),
            "pending": pending.get(name),
            "listed": name in target.names,
        }
        for name in (*target.names, *sorted(set(stored) - set(target.names)))
    ]
    if as_json:
        print(json.dumps({"local": local, "addresses": rows}, indent=2))
        return
    width = max(len(str(row["address"])) for row in rows)
    for row in rows:
        remarks = ("this host", row["address"] == local), ("not in address_list", not row["listed"])
        remark = ", ".join(text for text, applies in remarks if applies)
        line = f"{row['address']:{width}}  {row['key'] or 'no key':40}  {remark}"
        print(line.rstrip())
        if row["pending"]:
            print(f"{row['address']:{width}}  {row['pending']}  pending")
