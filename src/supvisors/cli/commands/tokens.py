"""`supvisors tokens`: manages the access tokens for this host's HTTP server.

A token is printed only once, and nothing else is printed with it on standard output.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import click

from supvisors.api.roles import Role
from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import print_notice
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.key_target import key_target_of
from supvisors.cli.show.tables import date_text, open_console, print_table
from supvisors.client.errors import CommandError
from supvisors.storage.tokens import TokenStore, new_token, record_of
from supvisors.text.plain_text import json_text

token_argument = click.argument(
    "name", metavar="NAME", help="Name of the token, shown in the history and in logs."
)


@top_level("Manage access", 20)
@command_group
def tokens() -> None:
    """Manage the access tokens for the HTTP API and the web UI.

    Changes take effect within a second. Each token has one of these roles, listed from least to
    most privileged. A role also has all permissions of the less privileged roles.

    \b
      watch    read states, events and metrics
      view     read the output of programs
      operate  start and stop programs, and drain hosts
      admin    fence hosts, change the rules, and manage the whole cluster
    """


@tokens.subcommand()
@token_argument
@click.option(
    "--role",
    type=click.Choice(Role, case_sensitive=False),
    help="What the token is allowed to do. The default, watch, is read-only.",
)
@click.option(
    "--days",
    type=click.IntRange(min=1, max=36_500),
    metavar="N",
    help="Expire the token after N days.",
)
@click.option(
    "--hash",
    "line",
    metavar="LINE",
    help="Copy an existing token, using the output of 'supvisors tokens show' on another host.",
)
@conf_option
def add(
    name: str,
    role: Role | None = None,
    days: int | None = None,
    line: str | None = None,
    conf: str | None = None,
) -> None:
    """Create a token and print it. It cannot be shown again."""
    if line is not None and (role or days):
        raise click.BadParameter(
            "--hash cannot be combined with --role or --days, because the value of --hash "
            "already contains the role and the expiry date"
        )
    token, record = new_token(
        name, role or Role.WATCH, int(time.time()) + days * 86_400 if days else 0
    )
    with _open_store(conf, name, create=True) as store:
        record = record if line is None else record_of(name, line)
        store.add(record)
    if line is None:
        print(token, flush=True)
    print_notice(
        f"the token {name} has the role {record.role} on this host; only its hash is stored, so "
        "the token cannot be shown again"
    )


@tokens.subcommand("list")
@json_option
@conf_option
def list_tokens(as_json: bool = False, conf: str | None = None) -> None:
    """List the tokens with their roles and expiry dates."""
    with _open_store(conf, "") as store:
        found = [_entry(store, name) for name in store.names()]
    rows = [
        (e["name"], e["role"], date_text(e["expires_ms"]) or "never", e["problem"]) for e in found
    ]
    if as_json:
        print(json_text(found, indent=2))
    elif rows:
        print_table(open_console(), ("NAME", "ROLE", "EXPIRES", "PROBLEM"), rows, is_first=True)
    else:
        print("no tokens. Hint: create one with 'supvisors tokens add NAME'")


@tokens.subcommand()
@token_argument
@conf_option
def show(name: str, conf: str | None = None) -> None:
    """Print a token's hash, for 'add --hash' on other hosts."""
    with _open_store(conf, name) as store:
        line = store.read(name).line
    print(line)


@tokens.subcommand()
@token_argument
@conf_option
def remove(name: str, conf: str | None = None) -> None:
    """Revoke a token on this host, and close the streams that use it."""
    with _open_store(conf, name) as store:
        store.remove(name)
    print(f"removed the token {name} from this host")


def _entry(store: TokenStore, name: str) -> dict[str, Any]:
    try:
        record = store.read(name)
    except (OSError, ValueError) as error:
        return {
            "name": name,
            "role": "",
            "expires_ms": 0,
            "problem": f"{error}. Hint: remove this token",
        }
    problem = "expired" if record.is_expired else ""
    return {
        "name": name,
        "role": record.role,
        "expires_ms": record.expires_s * 1000,
        "problem": problem,
    }


@contextmanager
def _open_store(conf: str | None, name: str, *, create: bool = False) -> Iterator[TokenStore]:
    """Yield the token store with its owner's permissions, and raise errors as `CommandError`."""
    target = key_target_of(conf, "tokens")
    store = TokenStore(str(target.settings.state_dir))
    with target.open(create=create):
        try:
            yield store
        except FileExistsError as error:
            hint = f"choose another name, or run 'supvisors tokens remove {name}'"
            raise CommandError(f"a token named {name} already exists", hint) from error
        except FileNotFoundError as error:
            known = ", ".join(store.names()) or "none"
            raise CommandError(f"no token is named '{name}'; existing tokens: {known}") from error
        except OSError as error:
            hint = (
                "run the command as root or as the agent's user, and check that the disk is "
                "writable and not full"
            )
            raise CommandError(
                f"cannot access the token directory {store.directory} ({error.strerror})", hint
            ) from error
        except ValueError as error:
            raise CommandError(f"the token '{name}' is invalid: {error}") from error
