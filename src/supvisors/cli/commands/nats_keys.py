"""`supvisors keys nats`: the credential of a host, and the users of a site for its servers.

Must not touch: servers; the permissions of a host (`bus/nats/server_conf.py`); `state_dir`.
Invariants: no secret is printed, and no seed overwritten. A file with a mistake prints nothing.
Tests: tests/cli/test_keys_nats.py.
"""

from __future__ import annotations

import os
import re
from typing import Annotated, Final

import typer

from supvisors.bus.nats.nkey import is_nkey, new_seed, public_nkey
from supvisors.bus.nats.server_conf import account
from supvisors.cli.commands.collected_keys import (
    UNBOUND_WARNING,
    KeyFile,
    collect_hint,
    read_key_file,
)
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.key_target import settings_in, tell
from supvisors.cli.conf.owner import Owner, acting_as, owner_of
from supvisors.cli.errors import CommandError
from supvisors.config import Settings
from supvisors.config.addresslist import is_name
from supvisors.shared.exposure import exposed
from supvisors.shared.files import read_whole
from supvisors.shared.installation import extra_hint
from supvisors.state.credentials import FILE_BYTES_MAX, SEED

_AGAIN: Final = collect_hint("supvisors keys nats --init")
#: What is meant as an nkey, and not as the name in a certificate.
_KEY_LIKE: Final = re.compile(r"[A-Z0-9]{40,}")


def nats(
    file: Annotated[
        str | None,
        typer.Argument(
            metavar="[FILE]", help="A line NAME KEY for each host; - or none for stdin."
        ),
    ] = None,
    conf: ConfOption = None,
    init: Annotated[
        bool, typer.Option("--init", help="Make the credential of this host, and print its line.")
    ] = False,
) -> None:
    """Print the users of the site, for the configuration of its NATS servers.

    Each host may then speak under its own name alone:

    \b
      for host in $HOSTS; do
        ssh $host supvisors keys nats --init | awk -v host=$host '{print "from=" host, $0}'
      done >> site.nkeys
      supvisors keys nats site.nkeys > users.new && mv users.new users.conf

    The servers include users.conf. The prefix from=HOST lets a host supply only its own key. Keep
    site.nkeys and append to it: a changed key is then rejected until you delete the old line.

    The name in the certificate of a host may stand for its key. A host without a line is shut
    out when the servers reload.
    """
    if init and file is not None:
        raise typer.BadParameter("--init reads no file")
    path, settings = settings_in(conf)
    if not settings.servers:
        cure = "write for example: cluster = nats://n1,nats://n2,nats://n3"
        raise CommandError(f"{path}: [supvisors] names no NATS server", cure)
    if init:
        print(settings.local.name, _own_key(path, settings))
        return
    known_names = [*settings.directors, *(entry.name for entry in settings.addresses)]
    collected = read_key_file(file or "-", known_names, _AGAIN)
    users = _users(collected)
    if len(users) > 1 and not collected.is_bound:
        tell(f"warning: {UNBOUND_WARNING}; {_AGAIN}")
    print(account(settings.cluster_name, users, settings.directors), end="")
    if lacking := [name for name in settings.directors if name not in users]:
        tell(f"these directors have no line, and are shut out: {', '.join(lacking)}; {_AGAIN}")


def _own_key(conf: str, settings: Settings) -> str:
    """Return the public key of this host, whose seed is made unless it is there."""
    path = settings.cluster_credentials
    if path is None:
        cure = "write for example: cluster_credentials = %(here)s/nats.nk"
        raise CommandError(f"{conf}: [supvisors] has no cluster_credentials", cure)
    owner = owner_of(settings) if settings.user is not None else None
    try:
        if not os.path.lexists(path):
            _write(path, new_seed(), owner)
            tell(f"made {path}; give the line of each host to 'supvisors keys nats'")
        with acting_as(owner):
            found = SEED.search(read_whole(os.path.realpath(path), FILE_BYTES_MAX))
        return public_nkey(found[0].strip() if found else b"")
    except ImportError as error:
        problem = "creating or reading a NATS key requires nkeys, which is not installed"
        raise CommandError(problem, extra_hint("nats")) from error
    except ValueError as error:
        cure = "it is never overwritten, so remove it or name another file"
        raise CommandError(f"{path} has no nkey seed of a user", cure) from error
    except OSError as error:
        cure = "name a file in a directory that is there, and that the agent's user may read"
        raise CommandError(f"{path} cannot be made or read ({error.strerror})", cure) from error


def _write(path: str, seed: bytes, owner: Owner | None) -> None:
    """Make the file: as root where only root may write, else with the rights of its user."""
    is_roots = owner is not None and exposed(path, ()) is None
    with acting_as(None if is_roots else owner):
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            with open(descriptor, "wb") as stream:
                if owner is not None and is_roots:
                    os.fchown(descriptor, owner.uid, owner.gid)
                stream.write(seed + b"\n")
                stream.flush()
                os.fsync(descriptor)
        except OSError:
            os.unlink(path)
            raise


def _users(collected: KeyFile) -> dict[str, str]:
    """Return address -> its key, or the name in its certificate.

    Raises:
        CommandError: with the line that is wrong.
    """
    users: dict[str, str] = {}
    names: dict[str, str] = {}
    for line in collected.lines:
        name, user = line.name, line.value
        if problem := _problem(name, user):
            raise CommandError(f"{line.where}: {problem}", _AGAIN)
        if users.setdefault(name, user) != user:
            fix = f"if you recreated the credential of {name}, delete its old lines; else {_AGAIN}"
            raise CommandError(f"{line.where}: {name} has another key further up", fix)
        if names.setdefault(user, name) != name:
            raise CommandError(f"{line.where}: this is the key of {names[user]} too", _AGAIN)
    return users


def _problem(name: str, user: str) -> str:
    """Return what is wrong with one line, without its words: they may be a secret."""
    if any(SEED.search(word.encode(errors="replace")) for word in (name, *user.split())):
        return "this is a secret seed, which should not leave its host"
    if not is_name(name) or not user or not user.isprintable():
        return "this is not the name of an address and its key"
    if _KEY_LIKE.match(user) and not is_nkey(user):
        return "this key is cut or mistyped"
    return ""
