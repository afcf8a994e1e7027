"""`supvisors what-if`: dry runs.

Must not touch: what would happen; the agent tells that.
Tests: tests/web/test_cluster.py.
"""

from __future__ import annotations

from typing import Annotated

import typer

from supvisors.api.results import DryRunBody
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.names import AddressArgument, JsonOption, NameArgument
from supvisors.cli.show.tables import open_console, print_table
from supvisors.shared.plain_text import json_text, printable

what_if = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)


@what_if.callback()
def _what_if(ctx: typer.Context) -> None:
    """Preview the effect of a command or of a host failure.

    It is a dry run: nothing is changed. It assumes that every start and stop succeeds.
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@what_if.command()
def start(
    name: NameArgument,
    strategy: Annotated[
        str, typer.Option(metavar="NAME", show_default=False, help="As with 'supvisors start'.")
    ] = "",
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show in which order and where it would start."""
    _show(server.call(conf, "plan_start", name, strategy), as_json)


@what_if.command()
def stop(name: NameArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Show in which order it would stop."""
    _show(server.call(conf, "plan_stop", name), as_json)


@what_if.command()
def restart(
    name: NameArgument,
    strategy: Annotated[
        str, typer.Option(metavar="NAME", show_default=False, help="As with 'supvisors restart'.")
    ] = "",
    rolling: Annotated[
        int | None, typer.Option(min=1, metavar="N", help="So many processes at a time.")
    ] = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show the stops and starts of a restart."""
    if rolling is None:
        _show(server.call(conf, "plan_restart", name, strategy), as_json)
    elif strategy:
        raise typer.BadParameter(
            "--rolling goes without --strategy: each process stays on its host"
        )
    else:
        named = name if ":" in name else f"{name}:*"
        _show(server.call(conf, "plan_rolling_restart", named, rolling), as_json)


@what_if.command()
def conciliate(
    strategy: Annotated[
        str, typer.Argument(metavar="STRATEGY", help="As with 'supvisors conciliate'.")
    ],
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show which copies a conciliation would stop."""
    _show(server.call(conf, "plan_conciliate", strategy), as_json)


@what_if.command()
def drain(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Show where the programs of a host would move."""
    _show(server.call(conf, "plan_drain", address), as_json)


@what_if.command()
def loss(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Show the failover after a power cut of a host."""
    _show(server.call(conf, "plan_loss", address), as_json)


def _show(found: DryRunBody, as_json: bool) -> None:
    rows = [(str(o["step"]), o["verb"], o["namespec"], o["address"]) for o in found["orders"]]
    lines = [] if rows else ["nothing would be started or stopped"]
    lines += [f"down afterwards: {', '.join(found['down'])}"] if found["down"] else []
    lines += [f"problem: {text}" for text in found["problems"]]
    lines += [f"note: {text}" for text in found["notes"]]
    with until_reader_leaves():
        if as_json:
            print(json_text(found, indent=2))
            return
        print_table(open_console(), ("STEP", "ORDER", "PROCESS", "ADDRESS"), rows, is_first=True)
        for line in lines:
            print(printable(line))
