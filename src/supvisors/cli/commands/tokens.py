"""`supvisors tokens`: manages the access tokens for this host's HTTP server.

A token is printed only once, and nothing else is printed with it on standard output.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated, Any

import typer

from supvisors.api.roles import Role
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import print_notice
from supvisors.cli.remote.names import JsonOption
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.setup.key_target import key_target_of
from supvisors.cli.show.tables import date_text, open_console, print_table
from supvisors.client.errors import CommandError
from supvisors.storage.tokens import TokenStore, new_token, record_of
from supvisors.text.plain_text import json_text

TokenName = Annotated[
    str, typer.Argument(metavar="NAME", help="Name of the token, shown in the history and in logs.")
]

tokens = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)


@top_level("Manage access", 20)
@tokens.callback()
def _tokens(ctx: typer.Context) -> None:
    """Manage the access tokens for the HTTP API and the web UI.

    Changes take effect within a second. Each token has one of these roles, listed from least to
    most privileged. A role also has all permissions of the less privileged roles.

    \b
      watch    read states, events and metrics
      view     read the output of programs
      operate  start and stop programs, and drain hosts
      admin    fence hosts, change the rules, and manage the whole cluster
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@tokens.command()
def add(
    name: TokenName,
    role: Annotated[
        Role | None,
        typer.Option(help="What the token is allowed to do. The default, watch, is read-only."),
    ] = None,
    days: Annotated[
        int | None,
        typer.Option(metavar="N", min=1, max=36_500, help="Expire the token after N days."),
    ] = None,
    line: Annotated[
        str | None,
        typer.Option(
            "--hash",
            metavar="LINE",
            help=(
                "Copy an existing token, using the output of 'supvisors tokens show' on another "
                "host."
            ),
        ),
    ] = None,
    conf: ConfOption = None,
) -> None:
    """Create a token and print it. It cannot be shown again."""
    if line is not None and (role or days):
        raise typer.BadParameter(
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


@tokens.command("list")
def list_tokens(as_json: JsonOption = False, conf: ConfOption = None) -> None:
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


@tokens.command()
def show(name: TokenName, conf: ConfOption = None) -> None:
    """Print a token's hash, for 'add --hash' on other hosts."""
    with _open_store(conf, name) as store:
        line = store.read(name).line
    print(line)


@tokens.command()
def remove(name: TokenName, conf: ConfOption = None) -> None:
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
