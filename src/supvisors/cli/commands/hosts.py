"""`supvisors drain`, `undrain` and `site`: one host, or all of them.

Must not touch: what moves where.
Invariants: nobody ends a whole site by mistake: the operator is asked, or has said --yes.
Tests: tests/cli/test_hosts.py.
"""

from __future__ import annotations

import typer

from supvisors.cli.commands import fleet, roster
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm, order
from supvisors.cli.remote.names import AddressArgument, JsonOption, NoWaitOption
from supvisors.cli.show.question import YesOption, ask_user

cluster = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)
for _verb in (roster.add, roster.remove, roster.invite, roster.join, roster.leave):
    cluster.command()(_verb)
for _asks in (fleet.reread, fleet.update, fleet.versions, fleet.check):
    cluster.command()(_asks)


def drain(
    address: AddressArgument,
    no_wait: NoWaitOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Move programs off a host, for example before maintenance.

    Programs that the rules manage are moved one after the other: each is stopped there, then
    started on another host. One that fits nowhere else runs on, and is named, with exit status 1.
    So does one that has a copy on every host. What no rule names is left alone.

    Nothing is started there any more, over restarts too, until 'supvisors undrain ADDRESS'.
    """
    order(
        conf,
        "drain",
        [address],
        done=f"{address} is drained, until 'supvisors undrain {address}'",
        ordered=f"the drain of {address} is ordered",
        concerns=lambda _plan: True,
        wait=not no_wait,
        as_json=as_json,
    )


def undrain(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Allow programs to start on a drained host again."""
    done = server.call(conf, "undrain", address)
    confirm("undrain", done, f"{address} is drained no more", as_json)


@cluster.callback()
def _cluster(ctx: typer.Context) -> None:
    """Add, remove, update, check, restart or shut down hosts."""
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@cluster.command("restart")
def restart(yes: YesOption = False, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Stop everything in the order of the rules, then restart every supervisord."""
    _end("restart", "restarted", yes, as_json, conf)


@cluster.command("shutdown")
def shutdown(yes: YesOption = False, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Stop everything in the order of the rules, then shut every supervisord down."""
    _end("shutdown", "shut down", yes, as_json, conf)


def _end(method: str, participle: str, yes: bool, as_json: bool, conf: str | None) -> None:
    where = server.find_server(conf)
    if not yes:
        names = [body["address_name"] for body in server.ask(where, "get_all_addresses_info")]
        ask_user(
            f"Every program is stopped, then supervisord of {', '.join(names)} is {participle}."
        )
    result = server.ask(where, method)
    confirm(method, result, f"all hosts are being {participle}: see 'supvisors status'", as_json)
