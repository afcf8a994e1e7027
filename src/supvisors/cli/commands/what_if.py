"""`supvisors what-if`: previews the starts and stops that a command or a failure would cause."""

from __future__ import annotations

from typing import Annotated

import typer

from supvisors.api.results import DryRunBody
from supvisors.base.plain_text import json_text, printable
from supvisors.cli.commands.control import LOCAL, check_placement
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import (
    AddressArgument,
    AddressOption,
    AnyOption,
    JsonOption,
    KeepOption,
    NameArgument,
    StartAllOption,
    StopAllOption,
    as_namespec,
)
from supvisors.cli.remote.targets import check_selection, connected, is_application, resolve
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import Server

what_if = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)


@what_if.callback()
def _what_if(ctx: typer.Context) -> None:
    """Preview the effect of a command or of a host failure.

    This is a dry run that changes nothing. It assumes that every start and stop succeeds.
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@what_if.command()
def start(
    name: NameArgument = "",
    is_all: StartAllOption = False,
    pattern: AnyOption = None,
    here: Annotated[
        bool, typer.Option("--here", help="For an application or --any: --strategy LOCAL.")
    ] = False,
    strategy: Annotated[
        str, typer.Option(metavar="STRATEGY", show_default=False, help="See 'supvisors start'.")
    ] = "",
    address: AddressOption = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show where and in which order programs would start."""
    check_selection(name, {"--all": is_all, "--any": pattern is not None})
    check_placement(strategy, address, here=here, is_all=is_all, is_any=pattern is not None)
    strategy = LOCAL if here else strategy
    if is_all:
        found = server.call(conf, "plan_start_all")
    elif pattern is not None:
        found = server.call(conf, "plan_start_any", pattern, strategy)
    elif address is not None:
        found = _on_host(conf, name, "start", address, "ALREADY_STARTED")
    else:
        with connected(conf, programs=[name]) as supervisord:
            if here and not is_application(supervisord, name):
                raise typer.BadParameter(f"--here needs an application, and {name} is not one")
            target = resolve(supervisord, name)
            found = _dry_run(supervisord, "ALREADY_STARTED", "plan_start", target, strategy)
    _show(found, as_json)


@what_if.command()
def stop(
    name: NameArgument = "",
    is_all: StopAllOption = False,
    address: AddressOption = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show in which order programs would stop."""
    check_selection(name, {"--all": is_all})
    if is_all:
        if address is not None:
            raise typer.BadParameter("--all cannot be combined with --address")
        _show(server.call(conf, "plan_stop_all"), as_json)
        return
    if address is not None:
        _show(_on_host(conf, name, "stop", address, "NOT_RUNNING"), as_json)
        return
    with connected(conf, programs=[name]) as supervisord:
        target = resolve(supervisord, name, to_stop=True)
        _show(_dry_run(supervisord, "NOT_RUNNING", "plan_stop", target), as_json)


@what_if.command()
def restart(
    name: NameArgument,
    strategy: Annotated[
        str, typer.Option(metavar="STRATEGY", show_default=False, help="See 'supvisors restart'.")
    ] = "",
    rolling: Annotated[
        int | None, typer.Option(min=1, metavar="N", help="Restart N processes at a time.")
    ] = None,
    address: AddressOption = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show the stops and starts that a restart would cause."""
    if address is not None:
        if strategy or rolling is not None:
            raise typer.BadParameter("--address cannot be combined with --strategy or --rolling")
        _show(_on_host(conf, name, "restart", address), as_json)
        return
    if rolling is not None and strategy:
        raise typer.BadParameter(
            "--rolling cannot be combined with --strategy, because each process stays on its host"
        )
    with connected(conf, programs=[name]) as supervisord:
        if rolling is None:
            found = server.call_rpc(
                supervisord, "plan_restart", resolve(supervisord, name), strategy
            )
        else:
            found = server.call_rpc(supervisord, "plan_rolling_restart", as_namespec(name), rolling)
    _show(found, as_json)


@what_if.command()
def move(
    name: NameArgument, host: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None
) -> None:
    """Show the stops and starts that a move would cause."""
    _show(_on_host(conf, name, "move", host), as_json)


@what_if.command()
def conciliate(
    strategy: Annotated[
        str, typer.Argument(metavar="STRATEGY|NAME", help="See 'supvisors conciliate'.")
    ],
    keep: KeepOption = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show which copies 'supvisors conciliate' would stop."""
    if keep is None:
        _show(server.call(conf, "plan_conciliate", strategy), as_json)
    else:
        _show(_on_host(conf, strategy, "keep", keep), as_json)


@what_if.command()
def drain(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Show where the programs of a host would move."""
    with connected(conf, hosts=[address]) as supervisord:
        _show(server.call_rpc(supervisord, "plan_drain", address), as_json)


@what_if.command()
def loss(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Show which programs would fail over if a host lost power."""
    with connected(conf, hosts=[address]) as supervisord:
        _show(server.call_rpc(supervisord, "plan_loss", address), as_json)


def _on_host(
    conf: str | None, name: str, action: str, host: str, ignored_fault: str | None = None
) -> DryRunBody:
    with connected(conf, programs=[name], hosts=[host]) as supervisord:
        return _dry_run(supervisord, ignored_fault, "plan_on_host", as_namespec(name), action, host)


def _dry_run(
    supervisord: Server, ignored_fault: str | None, method: str, *params: str
) -> DryRunBody:
    """Ask the agent which starts and stops a command would cause, and return them.

    If the call fails with the XML-RPC fault `ignored_fault`, return an empty preview with the error
    as a note.
    """
    try:
        found: DryRunBody = server.call_rpc(supervisord, method, *params)
    except CommandError as error:
        if ignored_fault is None or error.fault != ignored_fault:
            raise
        return {"steps": [], "down": [], "problems": [], "notes": [str(error)]}
    return found


def _show(found: DryRunBody, as_json: bool) -> None:
    rows = [(str(o["step"]), o["verb"], o["namespec"], o["address"]) for o in found["steps"]]
    lines = [] if rows else ["nothing would be started or stopped"]
    lines += [f"not running afterwards: {', '.join(found['down'])}"] if found["down"] else []
    lines += [f"problem: {text}" for text in found["problems"]]
    lines += [f"note: {text}" for text in found["notes"]]
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
            return
        print_table(open_console(), ("STEP", "ACTION", "PROCESS", "HOST"), rows, is_first=True)
        for line in lines:
            print(printable(line))
