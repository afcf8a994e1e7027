"""`supvisors keys nats`: creates NATS credentials, and generates the users for the servers.

No secret is printed, and no seed file is overwritten. Nothing is printed for an invalid key file.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import click

from supvisors.bus.nats.nkey import is_nkey, new_seed, public_nkey
from supvisors.bus.nats.server_conf import Role, RoleUser, account
from supvisors.cli.commands.collected_keys import (
    ROLE_PREFIX,
    UNBOUND_WARNING,
    KeyFile,
    collect_hint,
    read_key_file,
)
from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.key_target import load_settings
from supvisors.cli.setup.owner import Owner, acting_as, owner_of
from supvisors.client.errors import CommandError
from supvisors.config import Settings
from supvisors.config.addresslist import is_name
from supvisors.files.exposure import exposed
from supvisors.files.installation import extra_hint
from supvisors.files.reading import read_whole
from supvisors.storage.credentials import FILE_BYTES_MAX, SEED

_COLLECT_HINT: Final = collect_hint("supvisors keys nats --init")
_ADD_ROLES_HINT: Final = (
    "run 'supvisors keys nats --operator operator.nk --reader reader.nk --system system.nk', and "
    "append its output to the hosts' keys"
)
#: Text that matches is treated as an nkey, and not as the name in a TLS certificate.
_KEY_LIKE: Final = re.compile(r"[A-Z0-9]{40,}")


@click.argument(
    "file",
    type=PATH,
    metavar="FILE",
    help="File with a line NAME KEY for each host. Defaults to standard input.",
)
@conf_option
@click.option(
    "--init",
    is_flag=True,
    help="Create this host's credential if it is missing, and print its NAME KEY line.",
)
@click.option(
    "--operator",
    type=PATH,
    metavar="SEED_FILE",
    help="Create a user that can manage the cluster's streams, and print its line.",
)
@click.option(
    "--reader",
    type=PATH,
    metavar="SEED_FILE",
    help="Create a user that can only read the process events, and print its line.",
)
@click.option(
    "--system",
    type=PATH,
    metavar="SEED_FILE",
    help="Create a user that can monitor and replace NATS servers, and print its line.",
)
@click.option(
    "--director",
    multiple=True,
    metavar="HOST",
    help="Also give this host the permissions of a director, so that you can promote it. "
    "Can be repeated.",
)
def nats(
    file: str | None = None,
    conf: str | None = None,
    init: bool = False,
    operator: str | None = None,
    reader: str | None = None,
    system: str | None = None,
    director: Sequence[str] = (),
) -> None:
    """Generate the user accounts for the NATS server configuration.

    Each host gets a NATS user that can publish only under that host's name. Collect the public keys
    of the hosts, and generate the file:

    \b
      for host in $HOSTS; do
        ssh $host supvisors keys nats --init | awk -v host=$host '{print "from=" host, $0}'
      done >> cluster.nkeys
      supvisors keys nats cluster.nkeys > users.new && mv users.new users.conf

    Include users.conf in the configuration of each NATS server. The prefix from=HOST ensures that a
    host can supply only its own key. Keep cluster.nkeys and append to it: a changed key is then
    rejected until you delete the old line.

    For a host that authenticates with a TLS certificate, give the name in the certificate instead
    of a key. A host that is not listed loses access when the NATS servers reload.

    People and tools need their own users. Create them on any machine, and generate the file again:

    \b
      supvisors keys nats --operator operator.nk --reader reader.nk \\
        --system system.nk >> cluster.nkeys

    Each SEED_FILE holds the secret of one user. An existing file is kept.
    """
    if init and file is not None:
        raise click.BadParameter("--init cannot be combined with FILE")

    options = {Role.OPERATOR: operator, Role.READER: reader, Role.SYSTEM: system}
    if seed_files := {role: path for role, path in options.items() if path is not None}:
        if init or file is not None:
            raise click.BadParameter(
                "--operator, --reader and --system cannot be combined with --init or FILE"
            )
        print("\n".join(_role_line(role, path) for role, path in seed_files.items()))
        return

    path, settings = load_settings(conf)
    if not settings.servers:
        hint = "set the cluster option, for example: cluster = nats://n1,nats://n2,nats://n3"
        raise CommandError(f"{path}: [supvisors] cluster lists no NATS servers", hint)

    if init:
        print(settings.local.name, _own_key(path, settings))
    else:
        _print_account(settings, file or "-", future_directors=director)


def _print_account(settings: Settings, file: str, future_directors: Sequence[str]) -> None:
    """Print the NATS account for the keys in a file, and warn about doubtful or missing keys."""
    _warn_if_directors_unreadable(settings)
    directors = list(dict.fromkeys([*settings.directors, *future_directors]))
    known_names = [*directors, *(entry.name for entry in settings.addresses)]
    collected = read_key_file(file, known_names, _COLLECT_HINT, allows_roles=True)
    users = _host_users(collected)
    role_users = _role_users(collected, users)

    # Without the prefix from=HOST, any host could have written any of the lines.
    if len(users) > 1 and not collected.is_bound:
        print_notice(f"warning: {UNBOUND_WARNING}. Hint: {_COLLECT_HINT}")
    if role_users and not collected.is_bound:
        names = ", ".join(f"{user.role} {user.name}" for user in role_users)
        print_notice(
            f"warning: a host may have added one of these users to its output: {names}. Hint: "
            "check that you created each of them"
        )

    print(account(settings.cluster_name, users, directors, role_users), end="")

    if missing := sorted({Role.OPERATOR, Role.SYSTEM} - {user.role for user in role_users}):
        print_notice(
            f"there is no {' or '.join(missing)} user, which you need to maintain the NATS "
            f"servers. Hint: {_ADD_ROLES_HINT}"
        )
    if lacking := [name for name in directors if name not in users]:
        print_notice(
            "the collected lines contain no key for these directors, so "
            f"the NATS servers will reject them: {', '.join(lacking)}. Hint: {_COLLECT_HINT}"
        )


def _warn_if_directors_unreadable(settings: Settings) -> None:
    directory = settings.state_dir
    if directory is not None and os.path.isdir(directory) and not os.access(directory, os.X_OK):
        print_notice(
            f"warning: {directory} cannot be read, so the users ignore any promotion or demotion. "
            "Hint: run this command as root or as the agent's user"
        )


def _own_key(conf: str, settings: Settings) -> str:
    """Return this host's public NATS key, creating its secret (seed) file if it is missing."""
    path = settings.cluster_credentials
    if path is None:
        hint = "set it to a file path, for example: cluster_credentials = %(here)s/nats.nk"
        raise CommandError(f"{conf}: [supvisors] cluster_credentials is not set", hint)
    owner = owner_of(settings) if settings.user is not None else None
    next_step = (
        "collect the line that each host prints, and pass all the lines to 'supvisors keys nats'"
    )
    return _public_key(path, owner, "cluster_credentials", next_step)


def _role_line(role: Role, path: str) -> str:
    """Return the line with the role, name and public key of a NATS user such as an operator.

    The user's secret (seed) file at `path` is created if it is missing.
    """
    name = Path(path).stem
    if not is_name(name):
        raise CommandError(
            f"--{role} {path}: the file's name is not a valid user name",
            f"use letters, digits and hyphens, for example: --{role} {role}.nk",
        )
    next_step = "append the printed line to the hosts' keys, and generate the users again"
    return f"{ROLE_PREFIX}{role} {name} {_public_key(path, None, f'--{role}', next_step)}"


def _public_key(path: str, owner: Owner | None, option: str, next_step: str) -> str:
    """Return the public key for a NATS secret (seed) file, creating the file if it is missing."""
    try:
        if not os.path.lexists(path):
            _write_seed(path, new_seed(), owner)
            print_notice(f"created {path}; {next_step}")
        with acting_as(owner):
            found = SEED.search(read_whole(os.path.realpath(path), FILE_BYTES_MAX))
        return public_nkey(found[0].strip() if found else b"")
    except ImportError as error:
        problem = "creating or reading a NATS key requires nkeys, which is not installed"
        raise CommandError(problem, extra_hint("nats")) from error
    except ValueError as error:
        hint = f"the file is never overwritten, so remove it or set {option} to another path"
        raise CommandError(
            f"{path} does not contain an nkey user seed (NATS secret key)", hint
        ) from error
    except OSError as error:
        hint = f"set {option} to a file in an existing directory that the file's user can read"
        raise CommandError(f"cannot create or read {path} ({error.strerror})", hint) from error


def _write_seed(path: str, seed: bytes, owner: Owner | None) -> None:
    """Create a seed file that belongs to `owner`.

    Root creates the file if only root can write to its directory. Otherwise it is created with the
    owner's permissions, because another user could redirect the path.
    """
    creates_as_root = owner is not None and exposed(path, ()) is None
    with acting_as(None if creates_as_root else owner):
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            with open(descriptor, "wb") as stream:
                if owner is not None and creates_as_root:
                    os.fchown(descriptor, owner.uid, owner.gid)
                stream.write(seed + b"\n")
                stream.flush()
                os.fsync(descriptor)
        except OSError:
            os.unlink(path)
            raise


def _host_users(collected: KeyFile) -> dict[str, str]:
    """Return the nkey or the certificate name of each host, by host name.

    Raises:
        CommandError: a line is invalid, or conflicts with another one.
    """
    users: dict[str, str] = {}
    names: dict[str, str] = {}
    for line in collected.lines:
        name = line.name
        user = line.value
        if problem := _line_problem(name, user):
            raise CommandError(f"{line.where}: {problem}", _COLLECT_HINT)
        if users.setdefault(name, user) != user:
            fix = (
                f"if you recreated the credential of {name}, delete its old lines; otherwise "
                f"{_COLLECT_HINT}"
            )
            raise CommandError(
                f"{line.where}: an earlier line gives a different key for {name}", fix
            )
        if names.setdefault(user, name) != name:
            raise CommandError(
                f"{line.where}: the same key is also listed for {names[user]}", _COLLECT_HINT
            )
    return users


def _role_users(collected: KeyFile, hosts: Mapping[str, str]) -> list[RoleUser]:
    """Return the operator, reader and system users of NATS that a key file lists.

    Raises:
        CommandError: a line is invalid, or conflicts with another line.
    """
    users: dict[tuple[str, str], RoleUser] = {}
    owners = {key: name for name, key in hosts.items()}
    for line in collected.role_lines:
        name, _, key = line.value.partition(" ")
        if line.name not in tuple(Role) or not is_name(name) or not key:
            problem = f"expected {ROLE_PREFIX}ROLE NAME KEY, where ROLE is one of {', '.join(Role)}"
            raise CommandError(f"{line.where}: {problem}", _ADD_ROLES_HINT)
        if problem := _line_problem(name, key):
            raise CommandError(f"{line.where}: {problem}", _ADD_ROLES_HINT)
        user = RoleUser(Role(line.name), name, key.strip())
        label = f"the {user.role} user {name}"
        if users.setdefault((user.role, name), user) != user:
            raise CommandError(
                f"{line.where}: an earlier line gives a different key for {label}",
                "if you recreated this credential, delete its old line",
            )
        if owners.setdefault(user.key, label) != label:
            raise CommandError(
                f"{line.where}: the same key is also listed for {owners[user.key]}",
                "create a separate credential for each user",
            )
    return list(users.values())


def _line_problem(name: str, user: str) -> str:
    """Return why a line is invalid, or ''. The line is not quoted, because it may be a secret."""
    if any(SEED.search(word.encode(errors="replace")) for word in (name, *user.split())):
        return "the line contains a secret seed, which must stay on its host"
    if not is_name(name) or not user or not user.isprintable():
        return "expected a host name followed by its key"
    if _KEY_LIKE.match(user) and not is_nkey(user):
        return "the key is truncated or mistyped"
    return ""
